"""`hanse runs`, and what `--sweep` accepts."""

import json
import math
import shlex
from pathlib import Path

import pytest
from typer import testing

from hanse.cli import root
from tests.fakes import finished_runs


def command(line: str) -> testing.Result:
    return testing.CliRunner().invoke(root.app, shlex.split(line))


def listed(options: str) -> str:
    return "".join(run["run"] for run in json.loads(command(f"runs list -o json {options}").stdout))


@pytest.fixture
def study(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    finished_runs.write("a", {"steps": 10, "solver": "adam", "seed": 1}, {"auc": 0.7, "loss": 0.2})
    finished_runs.write("b", {"steps": 9, "solver": "sgd", "seed": 1}, {"auc": 0.9, "loss": 0.3})
    finished_runs.write("c", {"steps": 100, "solver": "adamw", "seed": 1}, {"auc": math.nan}, "Failed")


def test_runs_are_sorted_and_filtered_by_metrics_and_settings(study: None) -> None:
    expected = {
        "--sort auc": "bac",
        "--sort AUC --reverse": "abc",
        "--sort Evaluate.auc": "bac",
        "--sort loss": "abc",
        "--sort steps": "bac",
        "--where 'auc > 0.8'": "b",
        "--where 'steps>=10' --where state=completed": "a",
        "--where spec.app.runConfig.steps=1e1": "a",
        "--where solver~ADAM": "ac",
    }
    assert {options: listed(options) for options in expected} == expected


def test_the_manifest_decides_which_value_is_the_best(study: None) -> None:
    finished_runs.write("d", {}, {"auc": 0.1}, model={"keep": {"metric": "auc", "mode": "Min"}})
    assert listed("--sort auc") == "dabc"


@pytest.mark.parametrize(
    ("metric", "order", "note"),
    [
        ("neg_log_loss", "ed", "assumes from the name that higher neg_log_loss is better"),
        ("mean_poisson_deviance", "de", "assumes from the name that lower mean_poisson_deviance is better"),
        ("dose", "ed", "does not know the metric dose, and guesses that higher dose is better; if not, add"),
    ],
)
def test_a_ranking_says_which_direction_it_assumed(study: None, metric: str, order: str, note: str) -> None:
    finished_runs.write("d", {}, {metric: 1})
    finished_runs.write("e", {}, {metric: 2})
    assert listed(f"--sort {metric}").startswith(order)
    assert note in command(f"runs list --sort {metric}").stderr


def test_settings_that_differ_are_columns_and_a_damaged_run_is_named(study: None) -> None:
    Path("hanse-runs/c/report.json").write_text('{"metrics": 3}')
    result = command("runs list")
    assert result.stdout.splitlines()[0].split() == ["RUN", "STATE", "STEPS", "SOLVER", "AUC", "LOSS", "AGE"]
    assert "hanse-runs/c has damaged" in result.stderr


def test_commands_find_a_run_by_its_name_and_its_tags(study: None) -> None:
    command("runs edit a --name 'Zürich only' --tag paper --tag draft --note 'Keep it.'")
    edited = command("runs edit 'Zürich only' --untag draft -o json")

    assert json.loads(edited.stdout) == {"name": "Zürich only", "note": "Keep it.", "tags": ["paper"]}
    assert (listed("--tag paper"), listed("--tag draft")) == ("a", "")
    compared = [line.split() for line in command("runs compare 'Zürich only' b").stdout.splitlines()]
    assert ["Evaluate.auc", "0.700", "0.900"] in compared


def test_damaged_notes_are_not_overwritten(study: None) -> None:
    Path("hanse-runs/a/notes.json").write_text('{"note": "an hour of thought",}')
    assert "is damaged" in command("runs edit a --tag paper").stderr
    assert "an hour" in Path("hanse-runs/a/notes.json").read_text()


@pytest.mark.parametrize(
    ("line", "sentence"),
    [
        ("runs list --sort auk", "did you mean auc?"),
        ("runs list --where auc", "in quotes"),
        ("runs list --where 'auc>0,8'", "not a number"),
        ("runs edit a --name '\x1b[2J'", "unprintable"),
        (f"simulate --tag {'x' * 101}", "100 characters"),
        ("simulate --sweep learning-rate", "NAME=A,B"),
        ("simulate --sweep learning-rate=0,1,0,3", "point for decimals"),
        ("simulate --sweep learning_rate=1,2", "did you mean 'learning-rate'"),
        ("simulate --sweep learning-rate=0.1,fast", "a string"),
        ("simulate --sweep a=1,2 --sweep a=3", "given twice"),
        ("simulate --sweep a=1,2 --keep kept", "for one run"),
        ("simulate" + "".join(f" --sweep {name}=1,2,3,4" for name in "abcde"), "1,024 runs"),
    ],
)
def test_a_mistake_is_one_sentence_and_starts_nothing(study: None, line: str, sentence: str) -> None:
    result = command(line)
    assert result.exit_code == 2
    assert sentence in result.stderr
    assert len(list(Path("hanse-runs").iterdir())) == 3


def test_a_noisy_metric_is_listed_with_its_interval(study: None) -> None:
    report = finished_runs.write("d", {}, {"auc": 0.6}) / "report.json"
    noise = {"bern": {"auc": {"deviation": 0.1, "minimum": 0, "maximum": 1}}}
    report.write_text(json.dumps(json.loads(report.read_text()) | {"privacy": {"noise": noise}}))
    table = command("runs list").stdout
    assert "0.600 (noisy, 95 %: 0.404 to 0.796)" in table
    assert table.count("noisy") == 1
