"""`hanse models` for the results of simulations."""

import hashlib
import json
import shutil
from pathlib import Path
from typing import Any

import pytest
from typer import testing

from federation.models import round_history
from hanse.cli import root
from hanse.common.session.session import Session
from hanse.hub.storage import models
from hanse.results import earlier_runs, model_cards


def invoke(*arguments: str) -> testing.Result:
    return testing.CliRunner().invoke(root.app, ["models", *arguments])


def card(auc: float, rate: float, **changes: Any) -> dict[str, Any]:
    return {
        "training": "lab/heart", "round": 2, "sha256": "ab" * 32, "app_digest": "sha256:" + "cd" * 32,
        "dataset": "heart", "examples": {"zurich": 10},
        "metrics": [
            {"round": number, "phase": "Evaluate", "values": {"auc": auc * number / 2}} for number in (1, 2)
        ],
        "configuration": {"runConfig": {"lr": rate, "rounds": 2}, "versions": {"hanse": "0.1.0"}},
        **changes,
    }  # fmt: skip


@pytest.fixture
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A directory with two runs, one of an older release, and one run without a model."""
    monkeypatch.chdir(tmp_path)
    parent = {"training": "lab/base", "round": 4, "sha256": "ef" * 32}
    kept_round = {"round": 2, "rounds": 3, "why": "Its auc is the largest of 3 evaluated rounds."}
    cards = {"heart-1": card(0.7, 0.1), "heart-2": card(0.8, 0.3, parent=parent, kept=kept_round)}
    for name, content in cards.items():
        (earlier_runs.RUNS / name).mkdir(parents=True)
        (earlier_runs.RUNS / name / "card.json").write_text(json.dumps(content))
    (earlier_runs.RUNS / "heart-3").mkdir()
    comparison = earlier_runs.RUNS / "compare-heart"
    comparison.mkdir()
    (comparison / "card.json").write_text(json.dumps(card(0.9, 0.1)))
    (comparison / earlier_runs.STATISTICS_FILE).write_text("{}")
    return tmp_path


def test_list_and_describe(here: Path) -> None:
    """Runs with a model, and where a model comes from."""
    listed = json.loads(invoke("list", "-o", "json").stdout)
    assert sorted((entry["run"], entry["metrics"]["auc"]) for entry in listed) == [
        ("heart-1", 0.7),
        ("heart-2", 0.8),
    ]
    assert "heart-2" in invoke("list").stdout
    printed = invoke("describe", "heart-2").stdout
    assert "heart-2: round 2 of 3\n" in printed
    assert f"lab/base, round 4 (sha256 {'ef' * 32})" in printed
    assert "Its auc is the largest of 3 evaluated rounds." in printed
    migrated = card(0.7, 0.1, kept_metrics={"Evaluate": {"metrics": {"auc": 0.7}}})
    assert json.loads(invoke("describe", "hanse-runs/heart-1", "-o", "json").stdout) == migrated


def test_rounds_and_models_find_the_same_simulation(here: Path) -> None:
    """By its directory, by its name, or by its training's name; both say which one the last means."""
    for name in ("heart-1", "heart-2"):
        (earlier_runs.RUNS / name / round_history.FILE).write_text(
            round_history.to_line(round_history.Round(int(name[-1]))) + "\n"
        )
    for typed, number in (("heart-1", 1), ("hanse-runs/heart-1", 1), ("heart", 2)):
        rounds = testing.CliRunner().invoke(root.app, ["trainings", "rounds", typed, "-o", "json"])
        assert [record["round"] for record in json.loads(rounds.stdout)] == [number]
        described = invoke("describe", typed, "-o", "json")
        assert json.loads(described.stdout)["configuration"]["runConfig"]["lr"] == {1: 0.1, 2: 0.3}[number]
        assert described.stderr == rounds.stderr
        assert ("hanse-runs/heart-2" in rounds.stderr) == (typed == "heart")
    for typed, want in (("hanse-runs/heart-9", "no such simulation"), ("heart-3", "pass the directory of a")):
        for command in (["trainings", "rounds"], ["models", "describe"]):
            refused = testing.CliRunner().invoke(root.app, [*command, typed])
            assert (refused.exit_code, want in refused.stderr) == (2, True)


def test_compare_shows_what_differs(here: Path) -> None:
    compared = json.loads(invoke("compare", "heart-1", "heart-2", "-o", "json").stdout)
    assert compared["metrics"] == {"Evaluate.auc": [0.7, 0.8]}
    assert compared["settings"]["runConfig.lr"] == [0.1, 0.3]
    assert compared["settings"]["from.training"] == [None, "lab/base"]
    assert not {"runConfig.rounds", "dataset", "app", "clusters"} & compared["settings"].keys()
    printed = invoke("compare", "heart-1", "heart-2").stdout
    assert "runConfig.lr" in printed
    assert "the settings are the same" in invoke("compare", "heart-1", "heart-1").stdout


def test_text_of_others_stays_text() -> None:
    """A card comes from an app's run: it cannot write to the terminal."""
    lines = "\n".join(model_cards.description("x", card(0.7, 0.1, dataset="\x1b[31mred")))
    assert "\x1b" not in lines


def test_a_word_that_is_no_command_is_a_training(here: Path) -> None:
    """`hanse models NAMESPACE/NAME --to DIR` fetches, with its options in any order."""
    for typed in (["lab/heart", "--to", "x"], ["--to", "x", "lab/heart"], ["fetch", "lab/heart"]):
        result = invoke(*typed, "--kubeconfig", "none")
        assert (result.exit_code, result.stderr) == (2, "hanse: --kubeconfig none: no such file\n")


@pytest.fixture
def simulated(here: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The only run, with a model and a file of its ServerApp, on a machine without a cluster."""
    monkeypatch.setenv("HOME", str(here))
    monkeypatch.delenv("KUBECONFIG", raising=False)
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    shutil.rmtree(earlier_runs.RUNS)
    run = earlier_runs.RUNS / "heart-20270101-090000-1"
    (run / "files").mkdir(parents=True)
    (run / "files" / "scales.txt").write_text("3")
    (run / "model.safetensors").write_bytes(b"weights")
    content = card(0.7, 0.1, sha256=hashlib.sha256(b"weights").hexdigest(), files={})
    (run / "card.json").write_text(json.dumps(content))
    (run / "report.json").write_text(json.dumps({"training": "lab/heart", "state": "Completed"}))
    return run


@pytest.mark.parametrize("typed", ["heart", "lab/heart", "hanse-runs/heart-20270101-090000-1"])
def test_fetch_copies_a_simulation_if_there_is_no_cluster(typed: str, simulated: Path) -> None:
    Path("out").mkdir()
    Path("out/model.safetensors").write_bytes(b"older")

    result = invoke(typed, "--to", "out", "-o", "json")

    assert json.loads(result.stdout)["files"] == ["out/files/scales.txt"], result.output
    assert Path("out/model.safetensors").read_bytes() == b"weights"
    assert Path("out/files/scales.txt").read_text() == "3"
    assert [path.read_bytes() for path in Path("out").glob("*/model.safetensors")] == [b"older"]
    assert (simulated / "model.safetensors").read_bytes() == b"weights"


def test_fetch_takes_only_a_path_for_a_simulation_if_there_is_a_cluster(
    simulated: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    contexts = [{"name": "hub", "context": {"cluster": "hub", "user": "me", "namespace": "lab"}}]
    Path("config").write_text(json.dumps({"current-context": "hub", "contexts": contexts}))
    monkeypatch.setenv("KUBECONFIG", "config")

    for name in ("heart", "lab/heart", simulated.name):
        assert models.find_simulation(Session(), name, "") is None
    assert invoke(str(simulated)).exit_code == 0
    assert Path("heart-2/model.safetensors").read_bytes() == b"weights"


def test_fetch_takes_no_simulation_for_a_hub_whose_kubeconfig_is_missing(
    simulated: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBECONFIG", "typo")

    result = invoke("lab/heart", "--to", "out")

    assert result.exit_code == 2 and "there is no kubeconfig at typo" in result.stderr
    assert not Path("out").exists()


def test_fetch_refuses_a_changed_model_and_keeps_the_run_as_a_target(simulated: Path) -> None:
    assert invoke("heart", "--to", str(simulated)).exit_code == 0
    assert (simulated / "model.safetensors").read_bytes() == b"weights"

    (simulated / "model.safetensors").write_bytes(b"changed")
    result = invoke("heart", "--to", "out")
    assert result.exit_code == 1
    assert "does not match the SHA-256" in result.stderr
    assert not list(Path("out").iterdir())


def test_fetch_sets_the_files_of_an_earlier_simulation_aside_with_its_model(simulated: Path) -> None:
    invoke("heart", "--to", "out")
    (simulated / "model.safetensors").write_bytes(b"newer")
    (simulated / "files" / "scales.txt").write_text("4")
    (simulated / "card.json").write_text(
        json.dumps(card(0.7, 0.1, sha256=hashlib.sha256(b"newer").hexdigest()))
    )
    invoke("heart", "--to", "out")

    assert Path("out/files/scales.txt").read_text() == "4"
    assert [path.read_text() for path in Path("out").glob("*/files/scales.txt")] == ["3"]


def test_internal_sums_are_only_in_json(here: Path) -> None:
    values = {"auc": 0.5, "hanse.rows": 9, "hanse.cubes.accuracy": 2}
    metrics = [{"round": 2, "phase": phase, "values": values} for phase in ("Train", "Evaluate")]
    lists = {"Evaluate": {"lists": {"hanse.positives": [1, 2]}}}
    for name in ("heart-1", "heart-2"):
        content = card(0.5, 0.1, metrics=metrics, kept_metrics=lists)
        (earlier_runs.RUNS / name / "card.json").write_text(json.dumps(content))

    for command in (("compare", "heart-1", "heart-2"), ("describe", "heart-1")):
        printed = invoke(*command).stdout
        assert "Evaluate.auc" in printed
        assert "hanse." not in printed
        assert "hanse.rows" in invoke(*command, "-o", "json").stdout
