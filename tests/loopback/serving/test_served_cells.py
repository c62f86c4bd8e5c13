"""A row gets the same prediction in training, from the server, in Python, in MLflow and in a file."""

from __future__ import annotations

import asyncio
import csv
import datetime as dt
import importlib
import io
import json
import logging
import random
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import aiohttp
import numpy as np
import pytest

import hanse
from coordinator.tracker import model_loader
from federation.analytics.reader import batches
from federation.models import stored_models
from federation.serving import pyfunc, server
from tests.fakes import table_models, template_app, terminal

app = template_app.app
DAY = dt.date(2023, 1, 1)


@pytest.fixture(autouse=True)
def _restore_path(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "path", list(sys.path))


def ask(app: Any, model: table_models.TableModel, *requests: object) -> list[Any]:
    """Return the server's answer to each request."""

    async def send() -> list[Any]:
        loaded = server.load(stored_models.open_model(model.directory), Path(app.model.__file__).parents[1])
        answers = []
        async with server.serving(loaded) as url, aiohttp.ClientSession() as session:
            for request in requests:
                async with session.post(f"{url}{loaded.path}/infer", json=request) as answer:
                    answers.append(await answer.json())
        return answers

    return asyncio.run(send())


def draw_table(seed: int, path: Path) -> tuple[list[dict[str, str]], dict[str, str]]:
    """Write a messy table, and return its rows as a CSV reader gives them, and its settings."""
    draw = random.Random(seed)
    mark, separator = draw.choice([(".", ","), (".", "\t"), (",", ";")])
    date_form = draw.choice(["%d/%m/%Y", "%m/%d/%Y", "%d-%m-%y %H:%M", "%d.%m.%Y", "%Y-%m-%d", "%d %b %Y"])
    money, unit = draw.choice(["${}", "{} €", "CHF {}", "({})", "{}%"]), draw.choice(["{} kg", "{}kg"])

    def number(decimals: int) -> str:
        return f"{draw.uniform(1, 99):.{decimals}f}".replace(".", mark)

    cells: dict[str, Callable[[], str]] = {
        "Seen On": lambda: format(DAY + dt.timedelta(draw.randrange(700)), date_form),
        "Größe": lambda: number(draw.choice([1, 3, 3])),
        "Net  Weight": lambda: unit.format(number(draw.choice([1, 3]))),
        "Spend": lambda: money.format(number(2)),
        "Sugar": lambda: draw.choice(["0", "-999", "<2", *(str(draw.randrange(60, 99)) for _ in range(20))]),
        "Grade": lambda: draw.choice(["1", "2", "02", "3"]),
        "Region": lambda: draw.choice(["NA", "EU", "eu", "Asia"]),
        "Smoker": lambda: draw.choice(["True", "false", "y"]),
    }
    header = [draw.choice(["{}", " {}", "{} "]).format(draw.choice([name, name.upper()])) for name in cells]
    header += ["Patient ID", "Branch", "Cost"]
    rows = []
    for index in range(120):
        row = [
            draw.choice(["", "n/a", "?", "NA"]) if draw.random() < 0.06 else cell() for cell in cells.values()
        ]
        row = [draw.choice(["{}", "{}", " {} "]).format(cell) for cell in row]
        rows.append([*row, f"P{index:04}", draw.choice("ab"), number(2)])
    with path.open("w", encoding=draw.choice(["utf-8", "utf-8-sig"] * 2), newline="") as file:
        csv.writer(file, delimiter=separator).writerows([header, *rows])
    settings = {
        "ignore": "branch",
        "categories": "grade",
        "gaps": "-999; sugar: 0",
        "values": "grade: 1=0, 2=1; region: NA=America; smoker: y=true",
    }
    return [dict(zip(header, row, strict=True)) for row in rows], settings


@pytest.fixture(scope="module")
def mlflow_loader(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    """The module that MLflow imports from a logged model's own copy of Hanse."""
    loader, code = model_loader.loader(with_tables=True), tmp_path_factory.mktemp("code")
    for name, content in loader.files.items():
        (code / name).parent.mkdir(parents=True, exist_ok=True)
        (code / name).write_bytes(content)
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(code)
        yield importlib.import_module(loader.module)


@pytest.mark.promise("A row of a table gets the prediction of its training, however the model is queried")
@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(n, marks=pytest.mark.slow) for n in range(2, 12))])
def test_each_way_gives_a_row_the_prediction_of_the_evaluation(
    app: Any, mlflow_loader: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    rows, settings = draw_table(seed, tmp_path / "rows.csv")
    model = table_models.store(app, tmp_path / "rows.csv", tmp_path / "run", **settings)
    assert len(model.schema.inputs) == 8
    (tmp_path / "run/report.json").write_text('{"state": "Completed"}')
    tensors = [
        {"name": name, "datatype": "BYTES", "shape": [len(rows)], "data": [row[name] for row in rows]}
        for name in rows[0]
    ]
    as_rows, as_tensors = ask(app, model, rows, {"inputs": tensors})
    # In parts of a few rows, most cells with two meanings are decided by another part.
    monkeypatch.setattr(batches, "_BATCH_CELLS", 1)
    monkeypatch.setattr(batches, "_MIN_BATCH_ROWS", 7)
    scored = terminal.hanse("predict", tmp_path / "run", tmp_path / "rows.csv")
    assert scored.exit_code == 0, scored.output

    predictions = {
        "rows": [row["cost"] for row in as_rows],
        "tensors": as_tensors["outputs"][0]["data"],
        "file": [float(row["predicted cost"]) for row in csv.DictReader(io.StringIO(scored.stdout))],
        "python": hanse.run(tmp_path / "run").predict(rows)["cost"],
        "mlflow": mlflow_loader.Model(tmp_path / "run").predict(rows)["cost"],
    }
    for way, predicted in predictions.items():
        np.testing.assert_allclose(predicted, model.evaluated, rtol=1e-9, err_msg=way)


@pytest.fixture(scope="module")
def stays(app: Any, tmp_path_factory: pytest.TempPathFactory) -> table_models.TableModel:
    place = tmp_path_factory.mktemp("stays")
    lines = [
        f"S{row},{DAY + dt.timedelta(row * 3)},{60 + row % 31} kg,{row % 2 + 1},{row % 3 == 0},{row % 7 // 6}"
        for row in range(100)
    ]
    (place / "rows.csv").write_text("\n".join(["stay id,seen,weight,sex,smoker,died", *lines]))
    settings = {"categories": "sex", "values": "sex: 1=0, 2=1", "threshold": 0.2}
    return table_models.store(app, place / "rows.csv", place / "run", **settings)


@pytest.mark.parametrize(
    ("rows", "error"),
    [
        (
            [{"seen": "2023-05-01"}, {"seen": "01/02/2023"}],
            'row 2: seen "01/02/2023" may be 2023-01-02 or 2023-02-01; write it in the ISO form, YYYY-MM-DD',
        ),
        ([{"seen": day} for day in ("13/02/2023", "02/13/2023", "01/02/2023")], "row 3: seen"),
        ([{"weight": "1,250 kg"}], 'row 1: weight "1,250 kg" may be 1250 kg or 1.25 kg'),
        ([{"weight": "1,250"}], 'row 1: weight "1,250" may be 1250 or 1.25'),
        ([{"weight": 70}, {"weight": "150 lb"}], 'row 2: weight "150 lb" is not in kg; convert it'),
        ([{"weight": 70}, {"weight": "7o5"}], "row 2: weight '7o5' is not a number; correct it"),
        ({"weight": "heavy"}, "row 1: weight 'heavy' is not a number"),
        ([{"seen": "2023-13-45"}], "row 1: seen '2023-13-45' is not a date"),
        ([{"wieght": 70}], "row 1: the model has no input wieght"),
        ([{"stay id": "S1"}], "no input is given"),
        ([{"weight": [1, 2]}], "input weight needs one number or string for each row"),
        ({"weight": 10**400}, "a value is too large"),
        ({"weight": [1, 2], "sex": [1]}, "all inputs need the same number of rows"),
    ],
)
def test_a_request_that_cannot_be_read_gets_its_cause(app: Any, stays: Any, rows: object, error: str) -> None:
    assert ask(app, stays, rows)[0]["error"].startswith(error)


def test_numbers_and_booleans_are_categories_and_a_bound_is_a_gap_with_a_warning(
    app: Any, stays: Any
) -> None:
    typed, written, wordy, missing = ask(
        app,
        stays,
        [{"sex": 2, "smoker": True, "weight": 70.125}],
        [{"sex": "2.0", "smoker": "TRUE", "weight": "70.125"}],
        [{"weight": "<2 kg", "seen": "none"}],
        [{"weight": ""}],
    )
    assert typed == written
    assert "warning" not in typed[0]
    assert wordy[0].pop("warning").count("so the model takes it for a gap") == 2
    assert wordy == missing


def test_python_refuses_a_typo_and_a_file_has_its_warning_next_to_the_prediction(
    stays: Any, mlflow_loader: Any, tmp_path: Path
) -> None:
    with pytest.raises(ValueError, match="row 1: weight '7o5' is not a number"):
        mlflow_loader.Model(stays.directory).predict([{"weight": "7o5"}])
    (tmp_path / "new.csv").write_text("weight,sex\n7o5,1\n,1\n")
    scored = terminal.hanse("predict", stays.directory, tmp_path / "new.csv")
    typo, missing = csv.DictReader(io.StringIO(scored.stdout))
    assert "1 of them with a warning" in scored.stderr
    assert "'7o5' is not a number" in typo["warning"]
    assert typo["probability"] == missing["probability"]


def test_the_form_offers_the_spelling_of_the_file(app: Any, stays: Any) -> None:
    loaded = server.load(stored_models.open_model(stays.directory), Path(app.model.__file__).parents[1])
    assert stays.schema.texts["sex"] == ["0", "1"]
    assert loaded.predictor.choices["sex"] == ["0", "2"]  # 1 would be read as 0


@pytest.mark.parametrize(("positive", "place"), [("", 1), ("0", 0)])
def test_only_the_setting_adds_the_probability_of_the_positive_class(
    app: Any, stays: Any, tmp_path: Path, positive: str, place: int
) -> None:
    table = stays.directory.with_name("rows.csv")
    rows = list(csv.DictReader(table.read_text().splitlines()))
    model = table_models.store(
        app, table, tmp_path / "run", positive=positive, **{"positive-probability": True}
    )
    (answers,) = ask(app, model, rows)
    assert [row["positive_probability"] for row in answers] == pytest.approx(model.evaluated[:, place])
    assert [row["probability"] for row in answers] == pytest.approx(model.evaluated.max(axis=1))
    assert ask(app, stays, rows[:1])[0][0].keys() == {"died", "probability"}


class Frame(dict):
    """The part of a pandas.DataFrame without missing values that the loader uses."""

    iloc = index = None

    def __init__(self, columns: dict, index: None = None) -> None:
        super().__init__(columns)

    def astype(self, _: type) -> Frame:
        return self

    def notna(self) -> None:
        return None

    def where(self, *_: object) -> Frame:
        return self

    def to_dict(self, _: str) -> dict:
        return dict(self)


def test_a_data_frame_keeps_spaced_columns_and_warns_of_missing_ones(
    stays: Any, caplog: pytest.LogCaptureFixture
) -> None:
    model = pyfunc.Model(stays.directory)
    with caplog.at_level(logging.WARNING):
        spaced = model.predict(Frame({" Weight": [80], "sex ": [2], "remark": ["x"]}))
    assert spaced["probability"] == model.predict({"weight": [80], "sex": [2]})["probability"]
    assert caplog.messages == ["the data frame has no column for these inputs: smoker, seen"]


def test_an_edge_skips_the_columns_of_its_own_tables(app: Any, stays: Any, tmp_path: Path) -> None:
    model = table_models.store(app, stays.directory.with_name("rows.csv"), tmp_path / "run")
    card = json.loads((model.directory / "card.json").read_text())
    (model.directory / "card.json").write_text(json.dumps(card | {"data_use": {}, "table_columns": ["bed"]}))
    known, unknown = ask(app, model, [{"Bed": 4, "weight": 70}], [{"stay id": "S1", "weight": 70}])
    assert "died" in known[0]
    assert "has no input stay id" in unknown["error"]
