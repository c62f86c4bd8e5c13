"""`hanse new` makes a project for texts, and its app divides an edge's rows. Nothing here needs torch."""

from __future__ import annotations

import csv
import importlib
import json
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from typer import testing

from federation.analytics.disclosure.limits import Withheld
from federation.analytics.settings import Settings
from federation.apps import bundle, config, owner_settings
from hanse.apps.packages import needs
from hanse.cli import root
from hanse.projects.scaffolding import templates
from hanse.simulation.local import scenario

APP = templates.Template.TEXT.directories[0] / "app"
HEADER = ("Ward", "Patient_ID", "Note", "Reply", "Urgency")
ROWS = [
    (
        f"w{number % 2}",
        f"p{number // 4}",
        f'Visit {number}: "sore", tired;\nno fever',
        f"Rest {number} days",
        urgency,
    )
    for number, urgency in enumerate(["High", "low"] * 4 + ["High", "High", "low", "low"] * 58)
]


def save(file: Path, rows: list[Any], **dialect: Any) -> Path:
    with file.open("w", encoding="utf-8-sig", newline="") as stream:
        csv.writer(stream, **dialect).writerows([HEADER, *rows])
    return file


def new(place: Path, *words: object) -> testing.Result:
    table = save(place / "notes.csv", ROWS)
    return testing.CliRunner().invoke(
        root.app, list(map(str, ["new", place / "p", "--partition", table, *words]))
    )


@pytest.fixture
def divide(monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[..., Any]]:
    monkeypatch.syspath_prepend(APP)
    rows, options = (importlib.import_module(f"text.{name}") for name in ("rows", "options"))

    def call(file: Path, columns: dict[str, Any] | None = None, **overrides: str) -> Any:
        run_config = (
            config.load(APP).defaults
            | {"text": "note", "label": "urgency", "classes": "high,low"}
            | overrides
        )
        settings = Settings.of(run_config, {owner_settings.COLUMNS: json.dumps(columns or {})})
        return rows.divide(str(file), settings, options.Options.parse(run_config))

    yield call
    for name in [name for name in sys.modules if name.partition(".")[0] == "text"]:
        del sys.modules[name]


def test_a_table_gives_a_classifier_with_its_classes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    result = new(Path(), "--by", "ward", "--text", "Note", "--label", "Urgency")
    assert result.exit_code == 0, result.output
    plan = scenario.read(tmp_path / "p")
    assert [edge.name for edge in plan.edges] == ["w0", "w1"]
    assert plan.training.spec.app.run_config["classes"] == "High,low"


def test_an_answer_gives_a_language_model_whose_base_is_declared(tmp_path: Path) -> None:
    assert new(tmp_path, "--text", "Note", "--answer", "Reply").exit_code == 0
    (model,) = needs.read(tmp_path / "p/app").models
    assert (
        config.load(tmp_path / "p/app").defaults["base-model"] == model.name == "HuggingFaceTB/SmolLM2-135M"
    )


def test_a_local_base_model_becomes_declared_files_without_its_optimizer(tmp_path: Path) -> None:
    (tmp_path / "base").mkdir()
    for name in ("config.json", "model.safetensors", "pytorch_model.bin", "optimizer.pt", "modeling.py"):
        (tmp_path / "base" / name).write_text("{}")
    assert new(tmp_path, "--text", "Note", "--base", tmp_path / "base").exit_code == 0
    assert set(bundle.declared_files(tmp_path / "p/app")) == {
        "base-model/config.json",
        "base-model/model.safetensors",
    }
    assert not needs.read(tmp_path / "p/app").models


@pytest.mark.parametrize(
    ("words", "cause"),
    [
        (["--text", "Letter"], "has no such column"),
        (["--text", "Note", "--label", "Reply"], "tune a language model with --answer"),
        (["--text", "Note", "--label", "Urgency", "--answer", "Reply"], "leave out --label"),
        (["--text", "Note", "--answer", "Replies"], "--answer Replies: "),
        (["--text", "Patient_ID", "--person", "Patient_ID"], "is the column of the persons"),
        (["--answer", "Reply"], "with --text COLUMN"),
        (["--text", "Urgency"], "name what to learn"),
        (["--text", "Note", "--base", "no such model"], "want a folder, or a model of Hugging Face"),
        (["--base", "org/name"], "add --text COLUMN"),
    ],
)
def test_a_wrong_option_leaves_nothing(tmp_path: Path, words: list[str], cause: str) -> None:
    result = new(tmp_path, *words)
    assert (result.exit_code, cause in " ".join(result.stderr.split())) == (2, True), result.output
    assert not (tmp_path / "p").exists()


@pytest.mark.parametrize("columns", [{}, {"person": "patient_id"}], ids=["recognised", "the owner's"])
@pytest.mark.parametrize("delimiter", [",", ";"])
def test_a_persons_texts_stay_whole_and_on_one_side(
    divide: Callable[..., Any], tmp_path: Path, columns: dict[str, str], delimiter: str
) -> None:
    division = divide(save(tmp_path / "a.csv", ROWS, delimiter=delimiter), columns)
    patients = {row[2]: row[1] for row in ROWS}
    training, held_out = (
        {patients[text] for text in side.texts} for side in (division.training, division.held_out)
    )
    assert held_out and not training & held_out
    assert len(division.training.texts) + len(division.held_out.texts) == len(ROWS)


@pytest.mark.parametrize(("persons", "held_out_persons"), [(7, 0), (12, 5)])
def test_a_small_edge_loses_no_text(
    divide: Callable[..., Any], tmp_path: Path, persons: int, held_out_persons: int
) -> None:
    rows = ROWS[: 4 * persons]
    division = divide(save(tmp_path / "a.csv", rows), {"person": "patient_id"})
    assert len(set(division.held_out.persons)) == held_out_persons
    assert (len(division.training.texts) + len(division.held_out.texts), division.unused) == (len(rows), 0)


def test_rows_without_a_text_or_a_listed_class_are_counted_and_a_rare_class_stays(
    divide: Callable[..., Any], tmp_path: Path
) -> None:
    odd = [("w0", "p0", "", "", "low"), ("w0", "p1", "Cough", "", "other"), ("w0", "p2", "Rash", "", "rare")]
    assert divide(save(tmp_path / "a.csv", ROWS + odd), classes="high,low,rare").unused == 2


def test_a_column_that_the_owner_denies_is_not_read(divide: Callable[..., Any], tmp_path: Path) -> None:
    with pytest.raises(Withheld, match="does not let templates use reply"):
        divide(save(tmp_path / "a.csv", ROWS), {"deny": ["reply"]}, label="", answer="reply")


@pytest.mark.parametrize(
    ("batch_size", "edge_count", "share", "factor"),
    [(8, 1, 8, 1), (36, 4, 9, 2), (8, 100, 2, 2), (1, 3, 1, 1)],
)
@pytest.mark.usefixtures("divide")  # it makes the app importable
def test_edges_share_a_batch_and_one_edge_trains_as_it_is_told(
    batch_size: int, edge_count: int, share: int, factor: int
) -> None:
    run_config = config.load(APP).defaults | {"answer": "reply", "batch-size": batch_size}
    options = importlib.import_module("text.options").Options.parse(run_config)
    shared = options.share_batch(edge_count)
    assert (shared.batch_size, shared.learning_rate) == (share, factor * options.learning_rate)


def create_from(file: Path) -> testing.Result:
    words = [
        "new",
        file.parent / "p",
        "--partition",
        file,
        "--by",
        "ward",
        "--text",
        "note",
        "--label",
        "urgency",
    ]
    return testing.CliRunner().invoke(root.app, list(map(str, words)))


def list_texts(division: Any) -> list[str]:
    return sorted([*division.training.texts, *division.held_out.texts])


def test_json_lines_give_the_same_texts_as_csv(tmp_path: Path, divide: Callable[..., Any]) -> None:
    file = tmp_path / "notes.jsonl"
    file.write_text("".join(json.dumps(dict(zip(HEADER, row, strict=True))) + "\n" for row in ROWS))
    assert list_texts(divide(file)) == sorted(row[2] for row in ROWS)

    assert create_from(file).exit_code == 0
    part = tmp_path / "p/edges/w0/data/data.csv"
    assert part.read_text().startswith(",".join(HEADER))
    assert list_texts(divide(part)) == sorted(row[2] for row in ROWS if row[0] == "w0")


def test_a_long_text_is_read(tmp_path: Path, divide: Callable[..., Any]) -> None:
    text = "sore, tired\n" * 20_000 + "well"
    assert text in list_texts(divide(save(tmp_path / "a.csv", [("w0", "p0", text, "", "low"), *ROWS])))


def test_a_text_that_no_edge_could_read_is_refused_at_once(tmp_path: Path) -> None:
    rows = [*ROWS * 5, ("w0", "p0", "x" * 1_000_001, "", "low")]
    assert "a cell of note has more than 1,000,000" in create_from(save(tmp_path / "a.csv", rows)).output


@pytest.mark.parametrize("count", [77, 400])
def test_many_classes_are_accepted(tmp_path: Path, divide: Callable[..., Any], count: int) -> None:
    rows = [
        (f"w{number % 2}", "", f"Text {number}", "", f"question {number // 4}") for number in range(4 * count)
    ]
    assert create_from(save(tmp_path / "a.csv", rows)).exit_code == 0

    overrides = scenario.read(tmp_path / "p").training.spec.app.run_config
    classes = (config.load(tmp_path / "p/app").defaults | overrides)["classes"]
    assert len(classes.split(",")) == count
    assert len(list_texts(divide(tmp_path / "p/edges/w0/data", classes=classes))) == 2 * count


def test_a_class_that_looks_like_a_gap_is_named_and_can_be_listed(
    tmp_path: Path, divide: Callable[..., Any]
) -> None:
    rows = [(*row[:4], "NA" if number % 5 == 0 else row[4]) for number, row in enumerate(ROWS)]
    file = save(tmp_path / "a.csv", rows)
    assert "NA in urgency counts as a missing value; if it is a class" in " ".join(
        create_from(file).output.split()
    )
    assert (divide(file).unused, divide(file, classes="high,low,NA").unused) == (48, 0)
