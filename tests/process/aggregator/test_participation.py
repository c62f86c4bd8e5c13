"""A training is Completed only if clusters have done its work, also with one edge."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from coordinator.models.training_view import Training
from hanse.results import live_status
from tests.process import deaths, federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

ONE_EDGE_IS_ENOUGH = {"clusters": {"minimum": 1}, **federations.WITH_DROPOUTS}
RETURNS_AT_ONCE = """
from flwr.serverapp import ServerApp
app = ServerApp()

@app.main()
def main(grid, context):
    pass
"""
IGNORES_ERRORS = """
import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, Message, RecordDict
from flwr.serverapp import ServerApp
app = ServerApp()

@app.main()
def main(grid, context):
    arrays = ArrayRecord({"weights": Array(np.zeros((4, 3), np.float32))})
    content = RecordDict({"arrays": arrays, "config": ConfigRecord({"server-round": 1})})
    for node in grid.get_node_ids():
        grid.send_and_receive([Message(content, node, "train")])
"""


def with_one_edge(tmp_path: Path, behaviour: str = "honest", **apps: str) -> Path:
    files = federations.SimulationFiles({"zurich": {"behaviour": behaviour}}, ONE_EDGE_IS_ENOUGH, **apps)
    files.write(tmp_path / "scenario")
    return tmp_path / "scenario"


@pytest.mark.promise("A training in which nobody has trained is not Completed")
@pytest.mark.parametrize("server_app", [federations.SERVER_APP, IGNORES_ERRORS], ids=["FedAvg", "own loop"])
def test_the_only_edge_fails(server_app: str, tmp_path: Path) -> None:
    run = running.simulate(tmp_path, with_one_edge(tmp_path, "raises", server_app=server_app))

    assert (run.report["state"], run.report["reason"]) == ("Failed", "ClientAppFailed"), run.diagnostics()
    assert run.process.returncode == 1
    assert not run.report.get("model")


def test_a_server_app_that_asks_nobody_fails(tmp_path: Path) -> None:
    run = running.simulate(tmp_path, with_one_edge(tmp_path, server_app=RETURNS_AT_ONCE))

    assert (run.report["state"], run.report["reason"]) == ("Failed", "NoClusterAsked"), run.diagnostics()


def test_an_evaluation_that_always_fails_is_shown(tmp_path: Path) -> None:
    """The model is trained. But its loss in training must not pass for its quality."""
    failing = federations.CLIENT_APP.replace("    total = sum(", "    1 / 0\n    total = sum(")
    run = running.Run(tmp_path, "simulate", with_one_edge(tmp_path, client_app=failing))

    assert run.wait() == 0, run.diagnostics()
    assert "No cluster has evaluated the model of round 2" in run.stdout
    as_json = running.Run(tmp_path, "models", "list", "-o", "json")
    assert as_json.wait() == 0
    assert [model["metricsPhase"] for model in json.loads(as_json.stdout)] == ["Train"]
    as_table = running.Run(tmp_path, "models", "list")
    assert as_table.wait() == 0
    assert "not evaluated; in training: loss=0.5" in as_table.stdout


@pytest.mark.promise("A training in which nobody has trained is not Completed")
def test_replies_without_examples_train_nothing(tmp_path: Path) -> None:
    run = running.simulate(tmp_path, with_one_edge(tmp_path, "no-examples"))

    assert (run.report["state"], run.report["reason"]) == ("Failed", "NoExamples"), run.diagnostics()
    assert not run.report.get("model")


def test_an_edge_whose_updates_never_count_is_in_a_condition(tmp_path: Path) -> None:
    """Its evaluations count. The aggregator is killed after the last update, so the next one must know it."""
    edges = {"basel": {"behaviour": "nan"}, "bern": {"behaviour": "nan", "from-round": 2}, "zurich": {}}
    scenario = federations.SimulationFiles(edges, ONE_EDGE_IS_ENOUGH).write(tmp_path / "scenario")
    plan = deaths.Plan(tmp_path, {"aggregator.app-ended": 1})

    run = running.complete(
        tmp_path, "simulate", scenario, "--keep", tmp_path / "kept", environment=plan.environment
    )

    assert run.process.returncode == 0, run.diagnostics()
    status = Training(live_status.read(tmp_path / "kept")["training"]).status
    condition = status.condition("Contributed")
    assert (condition.status, condition.reason) == ("False", "NoUpdateCounted")
    assert condition.message.startswith("No update of basel has counted")
    assert condition.message in run.stdout
