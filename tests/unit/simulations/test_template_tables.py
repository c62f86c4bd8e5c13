"""What the templates of `hanse new` make of tables: task, columns, files, metrics and answers."""

from __future__ import annotations

import datetime as dt
import json
import re
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from federation.analytics import reading
from federation.analytics.settings import Settings
from federation.analytics.training import (
    model_metrics,
    profiling,
    records,
    schema_inference,
    summaries,
    usage,
)
from federation.apps.errors import NoResult
from federation.models import app_metrics, data_use
from tests.fakes import saved_tables, template_app

app = template_app.app


class Study:
    """Edges whose directories are below `root`, and what the hub makes of their summaries."""

    def __init__(self, root: Path, **config: str) -> None:
        settings = Settings.of(config)
        self.tables = {edge.name: reading.read(edge, settings) for edge in sorted(root.iterdir())}
        texts = {
            edge: profiling.answer(table, settings)["summary"]["json"] for edge, table in self.tables.items()
        }
        self.sent = "".join(texts.values())
        self.summaries = {edge: summaries.JSON.validate_json(text) for edge, text in texts.items()}
        answers = profiling.Profile(schema_inference.infer(self.summaries, settings), self.summaries)
        self.schema = answers.inferred.schema
        self.use = data_use.of_card({data_use.CARD_KEY: usage.document(answers, self.schema, settings)})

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


def test_classes_keep_the_spelling_of_the_tables(tmp_path: Path) -> None:
    write(tmp_path / "north/a.csv", {"y": ["COPD", "Weiß"]})
    write(tmp_path / "south/a.csv", {"y": ["copd", "a/b"]})
    study = Study(tmp_path, classes="COPD, Weiß, a/b")
    targets = [study.schema.targets(table) for table in study.tables.values()]
    assert [{study.schema.classes[target] for target in own} for own in targets] == [
        {"COPD", "Weiß"},
        {"COPD", "a/b"},
    ]


def test_an_umlaut_is_one_category_however_it_is_encoded(tmp_path: Path) -> None:
    write(tmp_path / "north/a.csv", {"ward": ["Süd", "Su\N{COMBINING DIAERESIS}d"]})
    assert Study(tmp_path).schema.texts == {"ward": ["süd"]}


def test_each_column_is_used_or_has_a_reason(tmp_path: Path) -> None:
    columns: dict[str, Iterable[object]] = {
        "mass": [f"{3000 + 10 * row} g" for row in range(30)],
        "dose": ["5 mg", "10 mg"],
        "seen": [f"{day}/03/2024" for day in range(1, 31)],
        "born": [f"{day:02}/02/1980" for day in range(1, 13)],
        "size": [f"{row} {'cm' if row % 2 else 'mm'}" for row in range(30)],
        "remark": [f"Erika {row}" for row in range(30)],
        "empty": [""],
        "town": ["Kiel"],
    }
    write(tmp_path / "north/a.csv", {**columns, "extra": range(15)})
    write(tmp_path / "south/a.csv", columns)

    study = Study(tmp_path, ignore="town", **{"optional-inputs": "extra"})

    assert {name: study.about(name) for name in (*columns, "extra")} == {
        "mass": (True, "numbers in g"),
        "dose": (True, "categories"),
        "seen": (True, "dates; dates are read with the day first"),
        "born": (
            False,
            "at north, a date such as 01/02/2024 may have the day or the month first; write it as 2024-02-01",
        ),
        "size": (False, "at north, it has several units (cm, mm); convert it to one"),
        "remark": (False, "no edge has enough persons with the same text, as with ids and free text"),
        "empty": (False, "no edge has values of enough persons in it"),
        "town": (False, "listed in ignore"),
        "extra": (True, "numbers; missing or nearly empty at south"),
    }
    assert study.schema.numbers["mass"][0] == 3145
    assert dt.date(1970, 1, 1) + dt.timedelta(study.schema.dates["seen"][0]) == dt.date(2024, 3, 15)
    assert "Erika" not in study.sent


def test_sums_beside_categories_reveal_no_rare_row(tmp_path: Path) -> None:
    write(tmp_path / "north/a.csv", {"dose": ["5 mg"] * 29 + ["777 mg"]})
    dose = Study(tmp_path).summaries["north"].columns["dose"]
    assert (dose.categories, dose.numbers) == ({"5 mg": 29}, summaries.Moments(29, 5, 0))


def test_each_file_is_used_or_has_a_reason_and_no_person_is_named(tmp_path: Path) -> None:
    north = tmp_path / "north"
    write(north / "a.csv", {"y": ["ill", "well"] * 14 + ["", "NA"]})
    (north / "notes.txt").write_text("column;meaning\nage;in years\n")
    saved_tables.write_workbook(north / "b.xlsx", {"One": [["May"], ["age", "y"], [3, "ill"], [4, "ill"]]})
    saved_tables.write_workbook(north / "a.xlsx", {"One": [["age", "y"], [3, "ill"]]})
    for name in ("june.rds", "erika-mustermann.pdf", "hans.meier", ".DS_Store", "~$b.xlsx"):
        (north / name).write_text("x")
    for number in range(11):
        write(tmp_path / f"south/patient-{number}.csv", {})

    study = Study(tmp_path)

    assert {(group.names, group.used, group.reason) for group in study.use.files} == {
        (("a.csv",), True, "fewer than 5 rows have no y, and are not used"),
        (("1 file *.xlsx",), True, "the header is in row 2, and what is above it is not used"),
        (("1 file *.xlsx",), False, "taken for a copy of the .csv file with the same name"),
        (("1 file *.txt",), False, "no column y"),
        (
            ("1 file", "1 file *.pdf", "1 file *.rds"),
            False,
            "only CSV, JSON Lines, Parquet and Excel are read",
        ),
        (("11 files *.csv",), True, ""),
    }
    assert len(study.tables["north"]) == 30
    told = study.sent + "".join(usage.for_log(study.tables["north"], study.schema))
    assert not any(name in told for name in ("erika", "meier", "patient-"))


@pytest.mark.parametrize(
    ("labels", "task", "want"),
    [
        (range(10), "", "classification: predicts y, one of 10 classes"),
        (range(20), "", "classification: predicts y, one of 20 classes"),
        (range(26), "", "regression: predicts y, a number"),  # four persons have each
        (range(10), "regression", "regression: predicts y, a number"),
        (range(100), "", "regression: predicts y, a number"),
        ([number + 0.5 for number in range(12)], "", "regression: predicts y, a number"),
        ([f"{number} kg" for number in range(100)], "", "regression: predicts y, a number in kg"),
    ],
)
def test_the_label_decides_the_task(tmp_path: Path, labels: Iterable[object], task: str, want: str) -> None:
    write(tmp_path / "north/a.csv", {"y": labels}, rows=100)
    study = Study(tmp_path, task=task)
    assert study.use.task == want
    assert bool(study.summaries["north"].classes) == want.startswith("classification")


@pytest.mark.parametrize(
    ("labels", "task", "want"),
    [
        ([*range(99), "unknown"], "", "y has text, and a regression needs numbers"),
        ([f"id{number}" for number in range(100)], "", "too many for classes"),
        (range(100), "classification", "too many for classes"),
    ],
)
def test_a_label_that_fits_no_task_is_refused(
    tmp_path: Path, labels: Iterable[object], task: str, want: str
) -> None:
    write(tmp_path / "north/a.csv", {"y": labels}, rows=100)
    with pytest.raises(ValueError, match=want):
        Study(tmp_path, task=task)


def test_the_size_that_a_gate_reports_does_not_change_the_pooled_loss() -> None:
    classes = ["ill", "well"]
    measured = [
        model_metrics.of_classes(np.tile([share, 1 - share], (rows, 1)), np.zeros(rows, int), classes)
        for share, rows in ((0.5, 10), (0.25, 30))
    ]
    for record in measured:
        record["num-examples"] = 200
    expected = -(10 * np.log(0.5) + 30 * np.log(0.25)) / 40
    assert model_metrics.pooled_classes(measured, classes, 0.2)["loss"] == pytest.approx(expected)


def test_a_regression_is_measured_and_served_in_the_labels_unit(app: Any, tmp_path: Path) -> None:
    days = [dt.date(2024, 1, 1) + dt.timedelta(7 * row % 60) for row in range(60)]
    for edge, rows in (("north", 60), ("south", 40)):
        costs = [f"{1000 + 10 * (row % 30) + row % 7} EUR" for row in range(60)]
        write(tmp_path / edge / "a.csv", {"seen": days, "sex": "fm", "y": costs}, rows)
    study = Study(tmp_path)
    schema, tables = study.schema, study.tables.values()
    examples = [(app.features.matrix(table, schema), schema.targets(table)) for table in tables]
    weights = template_app.fitted(app, examples[:1], 0, penalty=0.01)[0]
    predictor = app.serve.load(records.pack(weights, schema))

    def cells(name: str) -> list:
        if name == "age":
            return [number for table in tables for number in table[name].numbers]
        return [table[name].texts[code] for table in tables for code in table[name].codes]

    inputs = {name: np.array(cells(name)) for name in predictor.inputs}
    actual = np.array([float(cell.removesuffix(" EUR")) for cell in cells("y")])
    errors = predictor(inputs)["y"] - actual
    measured = [
        model_metrics.measure(app.model.numbers(weights, inputs), targets, schema, np.arange(len(targets)))
        for inputs, targets in examples
    ]
    pooled = model_metrics.pooled(measured, schema, 0.2)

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


def glucose(seed: int, factor: float = 1) -> list[float]:
    return (np.random.default_rng(seed).normal(6, 1.5, 100).round(1) * factor).round(3).tolist()


def write_edges(root: Path, usual: Mapping[str, Any], odd: Mapping[str, Any]) -> None:
    for edge, columns in (("north", usual), ("south", usual), ("west", {**usual, **odd})):
        write(root / edge / "a.csv", columns, rows=100)


@pytest.mark.promise("An edge whose table disagrees with the others is named before the first round")
@pytest.mark.parametrize(
    ("odd", "warning"),
    [
        ({"glucose": [value + 10 for value in glucose(1)]}, "at west, and 6.1"),
        ({"glucose": ["failed", *glucose(1)[1:]]}, "glucose has cells that are not numbers at west"),
        ({"sex": "mw"}, "sex has f, m at north, south and m, w at west"),
        ({"sex": "fmd"}, None),
        ({"sex": ["male", "female"]}, "sex has f, m at north, south and female, male at west"),
        ({"y": ["ill"]}, "No row of west has the y well."),
        ({"glucose": glucose(1)}, None),
    ],
)
def test_an_edge_that_disagrees_is_named(tmp_path: Path, odd: dict, warning: str | None) -> None:
    usual = {"glucose": glucose(0), "cost": [f"${value}" for value in glucose(2)], "sex": "fm"}
    write_edges(tmp_path, usual | {"y": ["ill", "well"]}, odd)
    warnings = Study(tmp_path).use.warnings
    assert [warning in text for text in warnings] == [True] if warning else not warnings


def follow_advice(root: Path, cause: str, key: str, **config: str) -> Study:
    """Expect a refusal, and return the study with the line for this setting that the refusal gives."""
    with pytest.raises(NoResult, match=re.escape(cause)) as refusal:
        Study(root, **config)
    (value,) = re.findall(rf"`{key}: (.*?)`[ ,]", str(refusal.value))
    return Study(root, **config | {key: json.loads(value)})


@pytest.mark.promise("A table template refuses a code or a unit that it would misread, and gives the remedy")
@pytest.mark.parametrize(
    ("odd", "cause", "key"),
    [
        ({"glucose": [-999] * 9 + glucose(1)[9:]}, "-999 in glucose may stand for a missing value", "gaps"),
        ({"glucose": [-999] * 9 + glucose(1)[9:]}, "-999 in glucose", "numbers"),
        ({"y": [-77] * 9 + glucose(3)[9:]}, "-77 in y", "gaps"),
        ({"y": [-77] * 9 + glucose(3)[9:]}, "-77 in y", "numbers"),
        ({"glucose": glucose(1, 18)}, "glucose seems to be in different units", "numbers"),
        ({"glucose": glucose(1, 0.01)}, "glucose seems to be in different units", "numbers"),
        (
            {"glucose": [value + 20 for value in glucose(1)]},
            "glucose seems to be in different units",
            "numbers",
        ),
        ({"y": glucose(3, 100)}, "y seems to be in different units", "numbers"),
        ({"cost": [f"{value}¥" for value in glucose(1)]}, "in $ at north, south and in ¥ at west", "ignore"),
    ],
)
def test_a_misreading_stops_the_training_until_its_line_is_added(
    tmp_path: Path, odd: dict, cause: str, key: str
) -> None:
    usual = {"glucose": glucose(0), "cost": [f"${value}" for value in glucose(2)], "y": glucose(3)}
    write_edges(tmp_path, usual, odd)
    study = follow_advice(tmp_path, cause, key)
    assert ("cost" in study.schema.inputs) == (key != "ignore")
    if key == "gaps":
        assert [study.schema.numbers["glucose"][0], study.schema.target[0]] == pytest.approx([6, 6], abs=0.3)


def test_the_advised_line_keeps_the_earlier_gaps_and_covers_all_columns(tmp_path: Path) -> None:
    columns = {name: [-200] * 9 + glucose(1)[9:] for name in ("no", "no2", "co", "t:max")}
    write_edges(tmp_path, {**columns, "a:b": [777] * 9 + glucose(2)[9:]}, {})
    study = follow_advice(tmp_path, "777 in a:b", "gaps", gaps="age: 3")
    assert [study.tables["west"][name].is_gap.sum() for name in ("age", "a:b", *columns)] == [4] + [9] * 5


def test_a_code_among_the_classes_is_refused(tmp_path: Path) -> None:
    write(tmp_path / "north/a.csv", {"y": [0, 1, 0, 1, -99]}, rows=100)
    assert follow_advice(tmp_path, "-99 in y", "gaps").schema.classes == ["0", "1"]
    assert Study(tmp_path, classes="0, 1, -99").schema.classes == ["-99", "0", "1"]


def test_a_flag_that_is_rare_at_one_edge_has_no_other_unit(tmp_path: Path) -> None:
    write(tmp_path / "north/a.csv", {"smokes": [0, 1]}, rows=3000)
    write(tmp_path / "south/a.csv", {"smokes": [0] * 499 + [1]}, rows=3000)
    assert "smokes" in Study(tmp_path).schema.numbers


def test_a_few_large_costs_are_no_other_unit(tmp_path: Path) -> None:
    write(tmp_path / "north/a.csv", {"cost": [0] * 90 + list(range(100, 110))}, rows=100)
    write(tmp_path / "south/a.csv", {"cost": [0] * 90 + list(range(100, 108)) + [9000, 20000]}, rows=100)
    assert "cost" in Study(tmp_path).schema.numbers


def test_a_sign_in_a_column_name_is_one_that_the_training_has_seen(tmp_path: Path) -> None:
    write_edges(tmp_path, {"humidity (%)": glucose(0), "load": glucose(2)}, {})
    assert Study(tmp_path).schema.seen.signs == {"humidity (%)": "%"}


def test_clock_times_and_diagnoses_are_no_ids(tmp_path: Path) -> None:
    draw = np.random.default_rng(0)
    heights = draw.integers(150, 200, 24)
    codes = draw.integers(24, size=(4, 600))
    columns = {
        "began": [f"{hour}:30" for hour in codes[0]],
        "icd": [f"J{code}" for code in codes[1]],
        "ticket_no": [f"T{code}" for code in codes[2]],
        "who": [f"P{code}" for code in codes[3]],
        "height": heights[codes[3]],
    }
    write(tmp_path / "north/a.csv", columns, rows=600)
    assert list(Study(tmp_path, person="none").schema.texts) == ["began", "icd"]


def test_rows_of_units_are_compared(tmp_path: Path) -> None:
    for edge, unit in (("north", "mmol/l"), ("south", "mg/dl")):
        rows = "".join(f"{row % 9},{value},{row % 2}\n" for row, value in enumerate(glucose(0)))
        (tmp_path / edge).mkdir()
        (tmp_path / edge / "a.csv").write_text(f"age,glucose,y\nyears,{unit},\n{rows}")
    cause = "glucose is in mmol/l at north and in mg/dl at south; convert it to one unit"
    assert follow_advice(tmp_path, cause, "ignore").schema.inputs == ["age"]


def test_a_label_in_two_spellings_stops_the_training_until_it_is_mapped(tmp_path: Path) -> None:
    write_edges(
        tmp_path, {"glucose": glucose(0), "y": ["yes", "no"]}, {"glucose": [-999, *glucose(1)[:9]], "y": "21"}
    )
    with pytest.raises(ValueError, match="the classes no, yes at north, south and the classes 1, 2 at west"):
        Study(tmp_path)

    study = Study(tmp_path, values="Y: 2=yes, 1=no", gaps="glucose: -999")

    assert (study.schema.classes, study.use.warnings) == (["no", "yes"], ())
    assert study.schema.targets(study.tables["west"])[:2].tolist() == [1, 0]
    assert study.schema.numbers["glucose"][0] == pytest.approx(6, abs=0.3)
    assert Study(tmp_path, classes="1, 2, no, yes", gaps="-999").schema.classes == ["1", "2", "no", "yes"]


def test_a_class_with_another_name_stops_the_training_until_it_is_mapped(tmp_path: Path) -> None:
    write_edges(tmp_path, {"y": ["ill", "well"]}, {"y": ["sick", "well"]})
    with pytest.raises(NoResult, match=r'the classes sick, well at west.*`values: "y: sick=…"`'):
        Study(tmp_path)
    assert Study(tmp_path, values="y: sick=ill").schema.classes == ["ill", "well"]


def test_a_value_is_mapped_once(tmp_path: Path) -> None:
    write(tmp_path / "north/a.csv", {"y": "12"})
    study = Study(tmp_path, values="y: 2=1, 1=0")
    assert study.tables["north"]["y"].numbers[:2].tolist() == [0, 1]


def test_ids_and_row_numbers_are_no_predictors_unless_the_user_asks(tmp_path: Path) -> None:
    columns = {
        "nr": np.random.default_rng(0).permutation(300)[:120],
        "Patient_ID": range(20),
        "card": [f"K-{number}" for number in range(24)],
        "income": np.random.default_rng(0).permutation(90_000)[:120],
        "ward": [3, 7, 11],
    }
    write(tmp_path / "north/a.csv", columns, rows=120)

    guessed, asked = (
        Study(tmp_path),
        Study(tmp_path, numbers="nr", categories="card, ward", person="patient_id"),
    )

    assert guessed.schema.inputs == ["age", "income", "ward"]
    assert "looks like an id or a row number" in guessed.about("nr")[1]
    assert guessed.about("patient_id") == (False, "it names the person, whose rows stay on one side")
    assert (asked.schema.inputs, asked.use.warnings) == (["age", "income", "nr", "card", "ward"], ())
    assert asked.schema.texts["ward"] == ["11", "3", "7"]
    ignoring = Study(tmp_path, ignore="card, nr, patient_id")
    assert ignoring.use.warnings == guessed.use.warnings == ()
    assert "K-1" not in ignoring.sent


def test_an_ignored_id_that_repeats_gets_a_warning(tmp_path: Path) -> None:
    write(tmp_path / "north/a.csv", {"card": [f"K-{number}" for number in range(24)]}, rows=120)
    (warning,) = Study(tmp_path, ignore="card").use.warnings
    assert warning.startswith("card looks like an id that repeats")


@pytest.mark.parametrize(
    ("config", "outcome"),
    [
        ({"ignore": "Treated"}, ["age"]),
        ({"label": "y", "task": "classification"}, ["age", "treated"]),
        ({"label": "age"}, "label in training.yaml contradicts columns.json, which has y"),
        (
            {"task": "regression"},
            "task in training.yaml contradicts columns.json, which has a classification",
        ),
        ({"categories": "age"}, "which has no categories of age"),
        ({"ignore": "age, treated"}, "has no column beside the label"),
    ],
)
def test_the_settings_hold_beside_a_file_of_columns(tmp_path: Path, config: dict, outcome: Any) -> None:
    file = tmp_path / "columns.json"
    file.write_text(
        json.dumps({"label": "Y", "classes": [0, 1], "numbers": {"age": [5, 2], "treated": [0, 1]}})
    )
    if isinstance(outcome, list):
        assert profiling.ask(None, Settings.of(config), file).inferred.schema.inputs == outcome
    else:
        with pytest.raises(ValueError, match=outcome):
            profiling.ask(None, Settings.of(config), file)


@pytest.mark.promise(
    "Columns that seem to be names or addresses stay at the edge unless a training names them"
)
@pytest.mark.parametrize(
    ("name", "values"),
    [
        ("First Name", ["Rosa", "Emil", "Ida"]),
        ("fake_last_name", ["Rosa", "Emil", "Ida"]),
        ("Vorname", ["Rosa", "Emil", "Ida"]),
        ("name2", ["Rosa", "Emil", "Ida"]),
        ("Straße", ["Rosaweg", "Emilweg", "Idaweg"]),
        ("zip_code", [48103, 48071, 48009]),
        ("phone_number", [48103, 48071, 48009]),
    ],
)
def test_a_personal_column_is_left_out_until_it_is_named(tmp_path: Path, name: str, values: list) -> None:
    write(tmp_path / "north/a.csv", {name: values})
    study, key = Study(tmp_path), name.casefold()
    is_used, reason = study.about(key)
    assert not is_used and "of persons" in reason
    assert not any(text in study.sent.casefold() for text in ("rosa", "480", "481"))
    assert any(key in warning and "list it in categories" in warning for warning in study.use.warnings)
    assert len(Study(tmp_path, categories=name).schema.texts[key]) == 3


@pytest.mark.parametrize(
    ("name", "values"),
    [
        ("drug_name", ["aspirin", "heparin"]),
        ("first_name_length", [3, 4, 7]),
        ("sent_email", [0, 1]),
        ("email", ["yes", "no"]),
        ("income_in_zip", [0.25, 0.5, 0.75]),
    ],
)
def test_a_column_that_only_sounds_personal_is_used(tmp_path: Path, name: str, values: list) -> None:
    write(tmp_path / "north/a.csv", {name: values})
    assert name in Study(tmp_path).schema.inputs


def test_patients_who_share_a_last_name_are_not_one_person(tmp_path: Path) -> None:
    write(tmp_path / "north/a.csv", {"patient_id": range(30), "last_name": ["Lind", "Berg", "Moos"]})
    assert Study(tmp_path).tables["north"].persons.count == 30


def test_a_class_that_looks_like_a_gap_is_named_and_can_be_listed(tmp_path: Path) -> None:
    write(tmp_path / "north/a.csv", {"y": ["Europe", "NA", "Asia"]})
    assert (
        "10 rows have no y, and are not used; NA in y counts as a missing"
        in Study(tmp_path).about("a.csv")[1]
    )
    assert sorted(Study(tmp_path, classes="Europe, NA, Asia").schema.classes) == ["Asia", "Europe", "NA"]


def test_the_metrics_of_many_classes_fit_the_limits_and_are_those_of_all_rows() -> None:
    generator, classes = np.random.default_rng(0), [f"class {number}" for number in range(77)]
    targets = np.arange(770) % 77
    guesses = np.where(generator.random(770) < 0.6, targets, generator.integers(77, size=770))
    replies = [
        model_metrics.of_classes(np.eye(77)[guesses[rows]], targets[rows], classes)
        for rows in (slice(100), slice(100, None))
    ]
    pooled = model_metrics.pooled_classes(replies, classes, 0.2)

    assert not any(app_metrics.record(metrics).left_out for metrics in (*replies, pooled))
    recalls = [(guesses[targets == place] == place).mean() for place in range(77)]
    precisions = [(targets[guesses == place] == place).mean() for place in range(77)]
    assert [pooled[f"recall/{name}"] for name in classes] == pytest.approx(recalls)
    assert pooled["f1"] == pytest.approx(np.mean(2 / (1 / np.array(recalls) + 1 / np.array(precisions))))
