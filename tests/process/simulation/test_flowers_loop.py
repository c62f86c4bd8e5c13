"""Flower's own round loop in whole trainings: the order of replies, early stops, clipping and removals."""

import json
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import load_file

from federation.system import forkserver
from tests.fakes import earlier_releases
from tests.process import deaths, federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

SERVER = """
import numpy as np
from flwr.app import Array, ArrayRecord
from flwr.serverapp import ServerApp, strategy as strategies

app = ServerApp()


class Wrapper:
    def __init__(self, inner):
        self.inner, self.get_node_ids = inner, inner.get_node_ids

    def push_messages(self, messages):
        return [self.inner.push_messages([message])[0] for message in messages]

    def pull_messages(self, ids):
        return self.inner.pull_messages(ids)


@app.main()
def main(grid, context):
    arrays = ArrayRecord({"w": Array(np.zeros(64, np.float32))})
    average = strategies.FedAvg(fraction_evaluate=0.0)
    MAIN
"""
CLIENT = """
import pathlib
import time

import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()


@app.train()
def train(message, context):
    number, name = context.node_config["number"], context.node_config["name"]
    if signals := context.run_config["signals"]:
        while context.node_config["is-last"] and len(list(pathlib.Path(signals).iterdir())) < 2:
            time.sleep(0.05)
        time.sleep(1.5 * context.node_config["is-last"])  # longer than Flower's pause between two pulls
        pathlib.Path(signals, name).touch()
    step = STEP
    arrays = ArrayRecord({"w": Array(message.content["arrays"]["w"].numpy() + step)})
    metrics = MetricRecord({"num-examples": 10 + number, "loss": 0.5, "accuracy": 0.75})
    return Message(RecordDict({"arrays": arrays, "metrics": metrics}), reply_to=message)
"""
UNIT_STEP = "np.full(64, 1 / 8, np.float32)"
"""Its norm is 1."""
ADAPTIVE = """strategies.DifferentialPrivacyServerSideAdaptiveClipping(
        average, 1e-4, 3, clipped_count_stddev=1e-3
    ).start(grid, arrays, 10)"""


def write(place: Path, main: str, step: str = UNIT_STEP, last: int = -1, **settings) -> Path:
    edges = {f"edge-{number}": {"number": number, "is-last": number == last} for number in range(3)}
    spec = {"clusters": {"minimum": 3}}
    apps = SERVER.replace("MAIN", main), CLIENT.replace("STEP", step)
    return federations.SimulationFiles(edges, spec, *apps, **settings).write(place / "study")


def read_weights(run: running.Run) -> np.ndarray:
    assert run.report["state"] == "Completed", run.diagnostics()
    return load_file(run.report["model"]["path"])["w"]


@pytest.mark.promise("The model does not depend on which edge replies last")
def test_the_model_is_the_same_whichever_edge_is_last_and_behind_an_apps_own_grid(tmp_path) -> None:
    step, models = "np.random.default_rng(number).normal(size=64).astype(np.float32)", set()
    for last, grid in enumerate(["grid", "Wrapper(grid)", "grid"]):
        place = tmp_path / str(last)
        (place / "signals").mkdir(parents=True)
        project = write(place, f"average.start({grid}, arrays, 1)", step, last)
        run = running.simulate(place, project, "--no-pool", "--set", f"signals={place / 'signals'}")
        models.add(read_weights(run).tobytes())
    assert len(models) == 1


def test_an_apps_own_grid_works_with_secure_aggregation(tmp_path) -> None:
    run = running.simulate(tmp_path, write(tmp_path, "average.start(Wrapper(grid), arrays, 2)"), "--masks")
    np.testing.assert_allclose(read_weights(run), 2 / 8, atol=1e-4)


def test_should_stop_remembers_its_rounds_after_a_restart(tmp_path) -> None:
    main = """seen = []
    average.start(grid, arrays, 9, should_stop=lambda number, _: seen.append(number) or sum(seen) >= 10)"""
    plan = deaths.Plan(tmp_path, {"aggregator.batch-sent": 3}, deaths.EACH_ROUND)
    run = running.simulate(tmp_path, write(tmp_path, main), "--pool", environment=plan.environment)
    plan.assert_reached()
    np.testing.assert_allclose(read_weights(run), 4 / 8, rtol=1e-6)
    assert "ended after 4 of 9 rounds" in run.report["message"]
    assert "never released" not in run.report["message"]


@pytest.mark.promise("An early stop releases no metric that a rule keeps for the last round")
def test_an_early_stop_releases_no_late_metric_and_the_advised_rounds_do(tmp_path) -> None:
    release = {"arrays": ["w"], "maximumArrayBytes": 4096, "metricNames": ["loss", "accuracy"]}
    release |= {"maximumReplies": 20, "replyIntervalSeconds": 0}
    policies = {
        f"edge-{number}": [federations.allow_all() | {"release": release | changes}]
        for number, changes in enumerate([{}, {"eachRoundMetrics": ["loss"]}, {"metrics": "EachRound"}])
    }
    main = "average.start(grid, arrays, 7, should_stop=lambda number, _: number == 2)"
    pyproject = federations.PYPROJECT + "num-server-rounds = 5\n"
    project = write(tmp_path, main, pyproject=pyproject, policies=policies)

    def list_releasing(run: running.Run) -> set[str]:
        lines = (Path(run.report["model"]["path"]).parent / "rounds.jsonl").read_text().splitlines()
        replies = (json.loads(line)["phases"]["Train"]["clusters"].items() for line in lines)
        return {
            name for entries in replies for name, reply in entries if "accuracy" in reply.get("metrics", ())
        }

    stopped = running.simulate(tmp_path, project)
    assert "At edge-0, edge-1, the metrics that leave only in round 5 were never" in stopped.report["message"]
    assert "train for 2 rounds" in stopped.report["message"]
    assert list_releasing(stopped) == {"edge-2"}
    advised = running.simulate(tmp_path, project, "--set", "num-server-rounds=2")
    assert "never released" not in advised.report["message"]
    assert list_releasing(advised) == {"edge-0", "edge-1", "edge-2"}


def test_adaptive_clipping_raises_a_bound_that_clips_every_update(tmp_path) -> None:
    """Andrew et al. 2021: with the rate 0.2 and the median as its target, it grows by exp(0.1) a round."""
    run = running.simulate(tmp_path, write(tmp_path, ADAPTIVE), "--pool")
    assert np.linalg.norm(read_weights(run)) == pytest.approx(
        0.1 * np.exp(0.1 * np.arange(10)).sum(), rel=0.01
    )


def test_flower_1_42_runs_an_app_unless_it_clips_adaptively(tmp_path) -> None:
    variables = {
        "PYTHONPATH": f"{earlier_releases.install_earlier_flower()}:{running.ROOT}",
        "XDG_CACHE_HOME": str(tmp_path / "cache"),
        forkserver.VARIABLE: "",
    }
    plain = write(tmp_path / "plain", "average.start(grid, arrays, 2)")
    run = running.simulate(tmp_path, plain, "--pool", environment=variables)
    np.testing.assert_allclose(read_weights(run), 2 / 8, rtol=1e-6)
    assert run.report["configuration"]["versions"]["flwr"] == "1.42.0"
    assert "has failed" not in run.report["message"], "it passes the whole self-test"

    refused = running.simulate(tmp_path, write(tmp_path / "clips", ADAPTIVE), "--pool", environment=variables)
    assert refused.report["state"] == "Failed", refused.diagnostics()
    assert 'Require "flwr>=1.46"' in refused.report["message"]


def test_an_integer_array_under_flowers_clipping_gets_the_fix(tmp_path) -> None:
    main = """arrays["num_batches_tracked"] = Array(np.zeros(1, np.int64))
    strategies.DifferentialPrivacyServerSideFixedClipping(average, 0.1, 1.0, 3).start(grid, arrays, 1)"""
    project = write(tmp_path, main)
    client = project / "app/tiny/client_app.py"
    client.write_text(
        client.read_text().replace('ArrayRecord({"w"', 'ArrayRecord({**message.content["arrays"], "w"')
    )
    run = running.simulate(tmp_path, project, "--pool")
    assert "eep integer arrays such as num_batches_tracked out of" in run.report["message"], run.diagnostics()

    server = project / "app/tiny/server_app.py"
    server.write_text(server.read_text().replace(main.splitlines()[0], ""))
    assert running.simulate(tmp_path, project, "--pool").report["state"] == "Completed"
