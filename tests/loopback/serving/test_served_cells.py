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
import re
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
from federation.analytics.training import serving
from federation.analytics.training.schema import Schema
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
    """A model without a record of its training, as 0.12.0 stored it."""
    place = tmp_path_factory.mktemp("stays")
    lines = [
        f"S{row},{DAY + dt.timedelta(row * 3)},{60 + row % 31} kg,{row % 2 + 1},{row % 3 == 0},{row % 7 // 6}"
        for row in range(100)
    ]
    (place / "rows.csv").write_text("\n".join(["stay id,seen,weight,sex,smoker,died", *lines]))
    settings = {"categories": "sex", "values": "sex: 1=0, 2=1", "threshold": 0.2}
    return table_models.store(app, place / "rows.csv", place / "run", Schema.without_training, **settings)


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
        ({"weight": "<2 kg"}, "row 1: weight '<2 kg' is a limit that this model cannot read; replace it"),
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


def test_numbers_and_booleans_are_categories_and_a_word_for_no_value_is_a_gap_with_a_warning(
    app: Any, stays: Any
) -> None:
    typed, written, wordy, missing = ask(
        app,
        stays,
        [{"sex": 2, "smoker": True, "weight": 70.125}],
        [{"sex": "2.0", "smoker": "TRUE", "weight": "70.125"}],
        [{"weight": "inf", "seen": "none"}],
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
    (tmp_path / "new.csv").write_text("weight,sex,smoker,seen\n7o5,1,,\n,1,,\n")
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


class Series(np.ndarray):
    """The part of a pandas.Series without missing values that the loader uses."""

    def to_numpy(self, dtype: type | None = None, *, copy: bool = False) -> np.ndarray:
        return np.array(self, dtype)

    def isna(self) -> Series:
        return np.zeros(len(self), bool).view(Series)

    def duplicated(self) -> np.ndarray:
        return np.array([value in list(self[:place]) for place, value in enumerate(self)])


class Frame(dict):
    """The same for a pandas.DataFrame."""

    iloc = index = None

    def __init__(self, columns: dict, index: None = None) -> None:
        super().__init__({name: np.array(values).view(Series) for name, values in columns.items()})
        self.columns = np.array(list(columns)).view(Series)


def test_a_data_frame_keeps_spaced_columns_and_warns_of_missing_ones(
    stays: Any, caplog: pytest.LogCaptureFixture
) -> None:
    model = pyfunc.Model(stays.directory)
    with caplog.at_level(logging.WARNING):
        spaced = model.predict(Frame({" Weight": [80], "sex ": [2], "remark": ["x"]}))
    assert spaced["probability"][0] == model.predict({"weight": [80], "sex": [2]})["probability"]
    assert caplog.messages == ["the data frame has no column for these inputs: smoker, seen"]


@pytest.mark.parametrize("kind", [float, int, str])
def test_a_masked_cell_is_a_gap(stays: Any, kind: type) -> None:
    model = pyfunc.Model(stays.directory)
    weights = np.ma.array(np.array([140, 60], kind), mask=[True, False])
    masked, plain = (model.predict({"weight": column})["probability"] for column in (weights, [None, 60]))
    assert masked.tolist() == plain.tolist() != model.predict({"weight": [140, 60]})["probability"].tolist()


def test_an_edge_skips_the_columns_of_its_own_tables(app: Any, stays: Any, tmp_path: Path) -> None:
    model = table_models.store(
        app, stays.directory.with_name("rows.csv"), tmp_path / "run", Schema.without_training
    )
    card = json.loads((model.directory / "card.json").read_text())
    (model.directory / "card.json").write_text(json.dumps(card | {"data_use": {}, "table_columns": ["bed"]}))
    known, unknown = ask(app, model, [{"Bed": 4, "weight": 70}], [{"stay id": "S1", "weight": 70}])
    assert "died" in known[0]
    assert "has no input stay id" in unknown["error"]


# ---- a model with a record of its training ----

PLANT = {"load": 40, "heat": 20.5, "share": "12%", "mode": "run", "grade": 0.1, "seen": "2023-02-01"}


def store_plant(app: Any, place: Path, change: Callable[[Schema], Schema] | None = None) -> Any:
    """Only `heat` has missing values, as the code -99.9, and only `share` has a sign."""
    lines = [
        f"{row % 53},{-99.9 if row % 9 == 0 else 15 + row % 11},{row % 37}%,{('run', 'idle')[row % 2]},"
        f"{(0.1, 0.7)[row % 3 == 0]},{DAY + dt.timedelta(row)},{row * 7 % 61}.5"
        for row in range(100)
    ]
    (place / "rows.csv").write_text("\n".join([",".join([*PLANT, "wear"]), *lines]))
    settings = {"gaps": "heat: -99.9", "categories": "grade"}
    return table_models.store(app, place / "rows.csv", place / "run", change, **settings)


@pytest.fixture(scope="module")
def plant(app: Any, tmp_path_factory: pytest.TempPathFactory) -> table_models.TableModel:
    return store_plant(app, tmp_path_factory.mktemp("plant"))


def score(model: table_models.TableModel, place: Path, *rows: dict) -> tuple[int, list[dict[str, str]]]:
    with (place / "new.csv").open("w", newline="") as file:
        csv.writer(file).writerows([rows[0], *(row.values() for row in rows)])
    scored = terminal.hanse("predict", model.directory, place / "new.csv")
    return scored.exit_code, list(csv.DictReader(io.StringIO(scored.stdout)))


@pytest.mark.promise("A prediction uses only cells of a kind that the training has seen")
@pytest.mark.parametrize(
    ("cells", "error"),
    [
        *(({"load": gap}, "load has no value, but") for gap in ("", "NA", "none", "inf")),
        ({"load": ">1.000"}, "load '>1.000' is a limit that this model cannot read"),
        ({"load": "<2%"}, "load '2%' has %"),
        ({"mode": ""}, "mode has no value, but"),
        ({"heat": "warm"}, "heat 'warm' is not a number; correct it, or leave it empty"),
        ({"load": "high"}, "load 'high' is not a number; replace it with a number"),
        ({"mode": "R"}, "the model does not know the mode 'r'; use one of idle, run"),
        ({"grade": 0.2}, "the model does not know the grade '0.2'"),
        ({"load": "40%"}, "load '40%' has %, which the training's cells lacked"),
        ({"share": "$12"}, "share '$12' has $"),
        ({"seen": 44958}, "seen is a number"),
    ],
)
def test_a_cell_that_the_training_has_not_seen_is_its_rows_error_in_each_way(
    app: Any, plant: Any, tmp_path: Path, cells: dict, error: str
) -> None:
    rows = [PLANT, PLANT | cells]
    assert ask(app, plant, rows)[0]["error"].startswith(f"row 2: {error}")
    with pytest.raises(ValueError, match=re.escape(f"row 2: {error}")):
        pyfunc.Model(plant.directory).predict(rows)
    exit_code, (good, bad) = score(plant, tmp_path, *rows)
    assert (exit_code, bool(good["wear"]), good["error"], bad["wear"]) == (1, True, "", "")
    assert bad["error"].startswith(error)


def test_a_new_model_scores_a_limit_as_its_number(app: Any, plant: Any, tmp_path: Path) -> None:
    rows = [PLANT | {"load": 90}, PLANT | {"load": ">90"}]
    (as_number, as_limit), (_, scored) = ask(app, plant, rows)[0], score(plant, tmp_path, *rows)[1]
    assert as_limit == as_number and float(scored["wear"]) == pytest.approx(as_number["wear"])


def test_a_model_of_the_version_before_refuses_only_the_row_with_a_limit(app: Any, tmp_path: Path) -> None:
    model = store_plant(app, tmp_path, lambda schema: schema.model_copy(update={"censored": None}))
    exit_code, (good, bad) = score(model, tmp_path, PLANT, PLANT | {"heat": ">90"})
    assert (exit_code, good["error"], bad["wear"]) == (1, "", "")
    assert bad["error"].endswith("replace it with a number")


def test_an_omitted_input_is_a_missing_value(app: Any, plant: Any) -> None:
    without_heat, without_load = (
        {key: PLANT[key] for key in PLANT.keys() - {name}} for name in ("heat", "load")
    )
    omitted, coded, refused = ask(app, plant, [without_heat], [PLANT | {"heat": -99.9}], without_load)
    assert omitted == coded == [{"wear": omitted[0]["wear"]}]
    assert refused["error"].startswith("the model needs the input load")


def test_without_summaries_gaps_and_unknown_categories_get_warnings(app: Any, tmp_path: Path) -> None:
    model = store_plant(app, tmp_path, lambda schema: schema.model_copy(update={"seen": None}))
    exit_code, rows = score(model, tmp_path, PLANT | {"load": ""}, PLANT | {"mode": "R"})
    assert (exit_code, [row["warning"][:17] for row in rows]) == (
        0,
        ["load has no value", "the model does no"],
    )
    assert "load has no value" in ask(app, model, {"heat": 20})[0]["parameters"]["warning"]


def test_a_file_needs_each_column_once_and_whole_lines(plant: Any, tmp_path: Path) -> None:
    header, line = ",".join(PLANT), ",".join(map(str, PLANT.values()))
    for text, exit_code, cause in (
        (f"{header.replace('heat', 'heat c')}\n{line}\n", 2, "no column for the model's inputs heat"),
        (f"{header},Heat\n{line},3\n", 2, "has two columns heat"),
        (f"{header},note\n{line},a\n{line},b\n{line}\n", 1, "row 3: 6 values for 7 columns"),
    ):
        (tmp_path / "new.csv").write_text(text)
        scored = terminal.hanse("predict", plant.directory, tmp_path / "new.csv")
        assert (scored.exit_code, cause in " ".join(scored.stderr.split())) == (exit_code, True), (
            scored.output
        )


def test_an_empty_column_stands_for_an_input_that_a_file_does_not_have(
    app: Any, plant: Any, tmp_path: Path
) -> None:
    without_heat = {name: value for name, value in PLANT.items() if name != "heat"}
    assert score(plant, tmp_path, without_heat) == (2, [])
    exit_code, (scored,) = score(plant, tmp_path, without_heat | {"heat": ""})
    ((coded,),) = ask(app, plant, [PLANT | {"heat": -99.9}])
    assert (exit_code, float(scored["wear"])) == (0, pytest.approx(coded["wear"]))


def test_a_data_frame_needs_each_column(plant: Any) -> None:
    frame = Frame({name.replace("heat", "heat c"): [value] for name, value in PLANT.items()})
    with pytest.raises(ValueError, match="the data frame has no column heat"):
        pyfunc.Model(plant.directory).predict(frame)


@pytest.mark.parametrize("shape", [[2], [2, 1]])
@pytest.mark.parametrize("data_type", ["FP16", "FP32", "FP64"])
def test_tensors_of_any_precision_meet_gaps_and_categories(
    app: Any, plant: Any, data_type: str, shape: list[int]
) -> None:
    rows = [PLANT | {"heat": -99.9}, PLANT | {"grade": 0.7}]
    tensors = [
        {"name": name, "shape": shape, "data": [row[name] for row in rows]}
        | {"datatype": "BYTES" if isinstance(value, str) else data_type}
        for name, value in PLANT.items()
    ]
    as_rows, as_tensors = ask(app, plant, rows, {"inputs": tensors})
    assert as_tensors["outputs"][0]["data"] == [row["wear"] for row in as_rows]


def test_many_rows_get_the_same_answers_in_parts(plant: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    rows = list(csv.DictReader(plant.directory.with_name("rows.csv").read_text().splitlines()))
    monkeypatch.setattr(serving, "_FEATURES_AT_ONCE", 70)
    np.testing.assert_allclose(pyfunc.Model(plant.directory).predict(rows)["wear"], plant.evaluated)
