"""What a report has, and what it keeps out."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest
from typer import testing

from coordinator.models.runs import Notes
from federation.apps import bundle
from hanse.cli import root
from hanse.results import run_notes
from tests.fakes import histories
from tests.process import federations

MARKUP = '<script src="x"></script>'


def report(*arguments: object) -> testing.Result:
    return testing.CliRunner().invoke(root.app, ["report", *map(str, arguments)], catch_exceptions=False)


def test_a_report_is_one_file_with_the_apps_words_as_text(tmp_path: Path) -> None:
    project = f"{federations.PYPROJECT}\n[tool.hanse]\nnot-for = ['Children.', '{MARKUP}']\n"
    packed = bundle.pack(federations.SimulationFiles({}, pyproject=project).write(tmp_path / "study") / "app")
    run = tmp_path / "run"
    histories.end(run, 4, kept_round=2)
    histories.append(run, histories.without_the_weakest())
    card = {
        "round": 2,
        "sha256": histories.SHA256,
        "app_digest": packed.digest,
        "examples": histories.EXAMPLES,
    }
    (run / "card.json").write_text(json.dumps(card))
    (run / "app.fab").write_bytes(packed.data)
    (run / "files").mkdir()
    (run / "files/roc.svg").write_text(f"<svg>{MARKUP}</svg>")
    (run / "files/errors.csv").write_text("name\nErika\n")
    run_notes.change(run, lambda _: Notes(name=MARKUP))

    printed = json.loads(report(run, "--no-alone", "-o", "json").stdout)
    assert printed.keys() == {"path", "summary", "metric", "clusters"}
    page = (run / "report.html").read_text()
    for text in (
        "Children.\n&lt;script",
        "<td>0.260",
        "zurich</th><td>93",
        "learning-rate: 0.3",
        "errors.csv",
    ):
        assert text in page
    assert not re.search("<script|href=|Erika", page)
    assert re.findall(r'<img src="([^;]*)', page) == ["data:image/svg+xml"]


def test_the_report_of_a_failure_quotes_no_error(tmp_path: Path) -> None:
    members = [{"name": "zurich", "state": "Failed", "message": "'Erika' is not a number"}]
    histories.status(tmp_path, phase="Failed", members=members)
    assert report(tmp_path).exit_code == 0
    page = (tmp_path / "report.html").read_text()
    assert "There is no model." in page
    assert "Erika" not in page


def test_a_report_replaces_no_file_of_another_kind(tmp_path: Path) -> None:
    histories.end(tmp_path, 1)
    assert report(tmp_path, "--to", tmp_path / "model.safetensors").exit_code == 2
    assert (tmp_path / "model.safetensors").read_bytes() == b"the model"


@pytest.mark.parametrize(
    ("names", "want"),
    [
        (["coef"], "48 numbers from round 1."),
        (["coef", "columns"], "48 numbers from round 1, and 431 bytes in columns."),
        (["columns"], "431 bytes in columns, from round 1."),
    ],
)
def test_the_bytes_of_a_description_are_no_numbers(tmp_path: Path, names: list[str], want: str) -> None:
    histories.end(tmp_path, 1)
    arrays = {"coef": {"shape": [3, 16], "dtype": "float32"}, "columns": {"shape": [431], "dtype": "uint8"}}
    card = {"round": 1, "sha256": histories.SHA256, "arrays": {name: arrays[name] for name in names}}
    (tmp_path / "card.json").write_text(json.dumps(card))
    assert report(tmp_path, "--no-alone").exit_code == 0
    assert f"<dd>{want}" in (tmp_path / "report.html").read_text()
