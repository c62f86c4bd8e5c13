"""An app that seeds its generators once gives the same model after a crash and after `--resume`."""

from __future__ import annotations

import random
import signal
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import load_file

from tests.process import deaths, federations
from tests.process.conftest import Starter

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.full]

ROUNDS = 4

SEEDED = """
import pathlib, random, time

import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

random.seed(1)
np.random.seed(2)
app, rng, changes = ClientApp(), np.random.default_rng(3), []


@app.train()
def train(message, context):
    hold = pathlib.Path(context.run_config["signals"], "hold")
    while message.content["config"]["server-round"] == 3 and hold.exists():
        hold.with_name(context.node_config["name"]).touch()
        time.sleep(0.01)
    changes.append(np.float32(random.random() + np.random.random() + rng.random()))
    arrays = {key: Array(array.numpy() + changes[-1]) for key, array in message.content["arrays"].items()}
    records = {"arrays": ArrayRecord(arrays), "metrics": MetricRecord({"num-examples": 1})}
    return Message(RecordDict(records), reply_to=message)
"""


@pytest.mark.promise("A restarted client draws the random numbers of an unbroken one")
@pytest.mark.parametrize("layout", ["--no-pool", pytest.param("--pool", marks=pytest.mark.full)])
def test_a_crash_and_a_resume_change_no_random_number(tmp_path: Path, start: Starter, layout: str) -> None:
    """A client is killed between an answer and its reply. Later both are interrupted in a message."""
    signals, results = tmp_path / "signals", tmp_path / "results"
    signals.mkdir()
    (signals / "hold").touch()
    config = {"rounds": ROUNDS, "fraction-evaluate": 0.0, "signals": str(signals)}
    spec = {"app": {"source": {"path": "app"}, "runConfig": config}, "clusters": {"minimum": 2}}
    edges = federations.honest(2)
    scenario = federations.SimulationFiles(edges, spec, client_app=SEEDED).write(tmp_path / "scenario")
    plan = deaths.Plan(tmp_path, {"client.app-answered": 3})
    user = {"XDG_STATE_HOME": str(tmp_path / "user-state")}
    first = start(
        "simulate", scenario, layout, "--keep", results, "-o", "json", environment=user | plan.environment
    )
    first.until(lambda: "round 2" in first.stderr, "the second round")
    first.until(lambda: all((signals / edge).exists() for edge in edges), "the third round")
    first.signal(signal.SIGINT)
    assert first.wait() == 130, first.diagnostics()
    plan.assert_reached()
    (signals / "hold").unlink()

    second = start("simulate", results, "--resume", "-o", "json", environment=user)

    assert second.wait() == 0, second.diagnostics()
    generators = random.Random(1), np.random.RandomState(2), np.random.default_rng(3)
    expected = sum(generator.random() for generator in generators for _ in range(ROUNDS))
    assert load_file(second.report["model"]["path"])["bias"] == pytest.approx(expected, rel=1e-5)
    assert "its other variables are reset" in second.stderr
    assert "edge-1, edge-2: a restart of the ClientApp has reset tiny.client_app.changes;" in second.stderr
