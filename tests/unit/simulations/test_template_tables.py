"""What the templates of `hanse new` make of tables: task, columns, files, metrics and answers."""

from __future__ import annotations

import datetime as dt
import importlib
import json
import sys
import types
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

import numpy as np
import pytest

import hanse
from federation.models import data_use
from tests.fakes import linear_model, saved_tables

MODULES = ("agreement", "data", "data_use", "metrics", "model", "reading", "records", "serve", "summaries")


@pytest.fixture(scope="module")
def app(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    """The modules of a new project."""
    directory = hanse.new(tmp_path_factory.mktemp("template") / "study", template="sklearn") / "app"
    linear_model.put_into(directory)
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(directory)
        yield types.SimpleNamespace(**{name: importlib.import_module(f"tabular.{name}") for name in MODULES})
    for name in [name for name in sys.modules if name.partition(".")[0] == "tabular"]:
        del sys.modules[name]


class Study:
    """Edges whose directories are below `root`, and what the hub makes of their summaries."""

    def __init__(self, app: Any, root: Path, task: str = "", ignored: Iterable[str] = ()) -> None:
        self.tables = {edge.name: app.reading.read(str(edge)) for edge in sorted(root.iterdir())}
        self.sent = json.dumps(
            {
                edge: app.summaries.summarize(table, table.rows, task, list(ignored))
                for edge, table in self.tables.items()
            }
        )
        self.columns, remarks = app.agreement.agree(json.loads(self.sent))
        document = app.data_use.document(self.columns, remarks, json.loads(self.sent), [])
        self.use = data_use.of_card({data_use.CARD_KEY: document})

    def about(self, name: str) -> tuple[bool, str]:
        (group,) = (group for group in (*self.use.columns, *self.use.files) if name in group.names)
        return group.used, group.reason


def write(path: Path, columns: Mapping[str, Iterable[object]], rows: int = 30) -> None:
    """Write these columns, repeated up to `rows`. Without `y`, two classes are the last column."""
    cells = {name: list(values) for name, values in {"age": range(30), **columns}.items()}
    cells.setdefault("y", ["ill", "well"])
    lines = [";".join(str(values[row % len(values)]) for values in cells.values()) for row in range(rows)]
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("\n".join([";".join(cells), *lines]), "utf-8")


def test_classes_keep_the_spelling_of_the_tables(app: Any, tmp_path: Path) -> None:
    write(tmp_path / "north/a.csv", {"y": ["COPD", "Weiß"]})
    write(tmp_path / "south/a.csv", {"y": ["copd", "a/b"]})
    study = Study(app, tmp_path)
    targets = [app.data.examples(table.rows, study.columns)[1] for table in study.tables.values()]
    assert [{study.columns["classes"][target] for target in own} for own in targets] == [
        {"COPD", "Weiß"},
        {"COPD", "a/b"},
    ]


def test_an_umlaut_is_one_category_however_it_is_encoded(app: Any, tmp_path: Path) -> None:
    write(tmp_path / "north/a.csv", {"ward": ["Süd", "Su\N{COMBINING DIAERESIS}d"]})
    assert Study(app, tmp_path).columns["texts"] == {"ward": ["süd"]}


def test_each_column_is_used_or_has_a_reason(app: Any, tmp_path: Path) -> None:
    columns: dict[str, Iterable[object]] = {
        "mass": [f"{3000 + 10 * row} g" for row in range(30)],
        "dose": ["5 mg", "10 mg"],
        "seen": [f"{day}/03/2024" for day in range(1, 31)],
        "born": [f"{day:02}/02/1980" for day in range(1, 13)],
        "size": [f"{row} {'cm' if row % 2 else 'mm'}" for row in range(30)],
        "name": [f"Erika {row}" for row in range(30)],
        "empty": [""],
        "town": ["Kiel"],
    }
    write(tmp_path / "north/a.csv", {**columns, "extra": range(30), "height": ["1,5 m", "1,250 m", "2 m"]})
    write(tmp_path / "south/a.csv", {**columns, "height": [f"{150 + row} cm" for row in range(30)]})

    study = Study(app, tmp_path, ignored=["town"])

    assert {name: study.about(name) for name in (*columns, "extra", "height")} == {
        "mass": (True, "numbers in g"),
        "dose": (True, "categories"),
        "seen": (True, "dates; dates are read with the day first"),
        "born": (
            False,
            "at north, a date such as 01/02/2024 may have the day or the month first; write it as 2024-02-01",
        ),
        "size": (False, "at north, it has several units (cm, mm); convert it to one"),
        "name": (False, "no text occurs in 5 rows of one edge, as with ids and free text"),
        "empty": (False, "no edge has 5 values in it"),
        "town": (False, "listed in ignore"),
        "extra": (True, "numbers; missing or nearly empty at south"),
        "height": (False, "the edges have it in cm and in m; convert it to one unit"),
    }
    assert study.columns["numbers"]["mass"][0] == 3145
    assert dt.date(1970, 1, 1) + dt.timedelta(study.columns["dates"]["seen"][0]) == dt.date(2024, 3, 15)
    assert "Erika" not in study.sent


def test_sums_beside_categories_reveal_no_rare_row(app: Any, tmp_path: Path) -> None:
    write(tmp_path / "north/a.csv", {"dose": ["5 mg"] * 29 + ["777 mg"]})
    dose = json.loads(Study(app, tmp_path).sent)["north"]["columns"]["dose"]
    assert (dose["categories"], dose["numbers"]) == ({"5 mg": 29}, [29, 145, 725])


def test_each_file_is_used_or_has_a_reason_and_no_person_is_named(app: Any, tmp_path: Path) -> None:
    north = tmp_path / "north"
    write(north / "a.csv", {"y": ["ill", "well"] * 14 + ["", "NA"]})
    (north / "notes.txt").write_text("column;meaning\nage;in years\n")
    saved_tables.write_workbook(north / "b.xlsx", {"One": [["May"], ["age", "y"], [3, "ill"], [4, "ill"]]})
    saved_tables.write_workbook(north / "a.xlsx", {"One": [["age", "y"], [3, "ill"]]})
    for name in ("june.sav", "erika-mustermann.pdf", "hans.meier", ".DS_Store", "~$b.xlsx"):
        (north / name).write_text("x")
    for number in range(11):
        write(tmp_path / f"south/patient-{number}.csv", {})

    study = Study(app, tmp_path)

    assert {(group.names, group.used, group.reason) for group in study.use.files} == {
        (("a.csv",), True, "fewer than 5 rows have no y, and are not used"),
        (("b.xlsx",), True, "the header is in row 2, and what is above it is not used"),
        (("a.xlsx",), False, "taken for a copy of the .csv file with the same name"),
        (("notes.txt",), False, "no column y"),
        (("june.sav", "1 file", "1 file *.pdf"), False, "only CSV, Parquet and Excel are read"),
        (("11 files *.csv",), True, ""),
    }
    assert len(study.tables["north"].rows) == 30
    told = study.sent + "".join(app.data_use.for_log(study.tables["north"], study.columns))
    assert not any(name in told for name in ("erika", "meier", "patient-"))


@pytest.mark.parametrize(
    ("labels", "task", "want"),
    [
        (range(10), "", "classification: predicts y, one of 10 classes"),
        (range(26), "", "classification: predicts y, one of 26 classes"),
        (range(10), "regression", "regression: predicts y, a number"),
        (range(100), "", "regression: predicts y, a number"),
        ([number + 0.5 for number in range(12)], "", "regression: predicts y, a number"),
        ([f"{number} kg" for number in range(100)], "", "regression: predicts y, a number in kg"),
    ],
)
def test_the_label_decides_the_task(
    app: Any, tmp_path: Path, labels: Iterable[object], task: str, want: str
) -> None:
    write(tmp_path / "north/a.csv", {"y": labels}, rows=100)
    study = Study(app, tmp_path, task)
    assert study.use.task == want
    assert ("classes" in study.sent) == want.startswith("classification")


@pytest.mark.parametrize(
    ("labels", "task", "want"),
    [
        ([*range(99), "unknown"], "", "y has text, and a regression needs numbers"),
        ([f"id{number}" for number in range(100)], "", "too many for classes"),
        (range(100), "classification", "too many for classes"),
    ],
)
def test_a_label_that_fits_no_task_is_refused(
    app: Any, tmp_path: Path, labels: Iterable[object], task: str, want: str
) -> None:
    write(tmp_path / "north/a.csv", {"y": labels}, rows=100)
    with pytest.raises(ValueError, match=want):
        Study(app, tmp_path, task)


def test_the_size_that_a_gate_reports_does_not_change_the_pooled_loss(app: Any) -> None:
    classes = ["ill", "well"]
    measured = [
        app.metrics.confusion.measure(np.tile([share, 1 - share], (rows, 1)), np.zeros(rows, int), classes)
        for share, rows in ((0.5, 10), (0.25, 30))
    ]
    for record in measured:
        record["num-examples"] = 200
    expected = -(10 * np.log(0.5) + 30 * np.log(0.25)) / 40
    assert app.metrics.confusion.pooled(measured, classes)["loss"] == pytest.approx(expected)


def test_a_regression_is_measured_and_served_in_the_labels_unit(app: Any, tmp_path: Path) -> None:
    days = [dt.date(2024, 1, 1) + dt.timedelta(7 * row % 60) for row in range(60)]
    for edge, rows in (("north", 60), ("south", 40)):
        costs = [f"{1000 + 10 * (row % 30) + row % 7} EUR" for row in range(60)]
        write(tmp_path / edge / "a.csv", {"seen": days, "sex": "fm", "y": costs}, rows)
    study = Study(app, tmp_path)
    examples = [app.data.examples(table.rows, study.columns) for table in study.tables.values()]
    weights = app.model.train(app.model.new(examples[0][0].shape[1], 0, {}), *examples[0], {}, 0)
    predictor = app.serve.Predictor(app.records.pack(weights, study.columns))
    rows = [row for table in study.tables.values() for row in table.rows]
    inputs = {name: np.array([row[name] for row in rows]) for name in predictor.inputs}

    actual = np.array([float(row["y"].removesuffix(" EUR")) for row in rows])
    errors = predictor(inputs)["y"] - actual
    measured = [app.metrics.measure(weights, *own, study.columns) for own in examples]
    pooled = app.metrics.pooled(measured, study.columns)

    assert np.abs(errors).mean() < 10
    assert [pooled[name] for name in ("mae", "rmse", "r2")] == pytest.approx(
        [
            np.abs(errors).mean(),
            np.sqrt(np.square(errors).mean()),
            1 - np.square(errors).mean() / actual.var(),
        ],
        rel=1e-3,
    )
    assert list(predictor.warnings(inputs)) == []
    assert list(predictor.warnings({"sex": np.array(["F", "x"]), "seen": np.array(["1924-01-01", ""])})) == [
        (0, "seen 1924-01-01 is far from the model's data, around 2024-01-30"),
        (1, "the model does not know the sex 'x', and takes it for a gap"),
    ]
    with pytest.raises(ValueError, match="seen needs a date such as 2024-01-30"):
        predictor({"seen": np.array(["01/02/2024"])})
