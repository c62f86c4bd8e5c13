"""An edge on an emulated Raspberry Pi trains with x86 peers. Its agent, gate and client are all aarch64."""

from __future__ import annotations

import contextlib
import json
import platform
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import load_file

from edge_agent.gate import gate_key
from tests.fakes import emulated_arm, waiting
from tests.process import federations, hubs, masked
from tests.process import machines as sites

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.machine]

EDGES = ("edge-1", "edge-2", "edge-3")

CLIENT_APP = '''
"""Fits a softmax regression to synthetic rows, and writes down its architecture."""

import pathlib
import platform

import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()


@app.train()
def train(message, context):
    name = context.node_config["name"]
    pathlib.Path("PLACE", f"{name}.architecture").write_text(platform.machine())
    rows = np.random.default_rng(list(name.encode())).standard_normal((500, 4), np.float32)
    classes = np.eye(3, dtype=np.float32)[rows[:, :3].argmax(1)]
    weights, bias = (message.content["arrays"][key].numpy() for key in ("weights", "bias"))
    for _ in range(20):
        scores = np.exp(rows @ weights + bias)
        error = scores / scores.sum(1, keepdims=True) - classes
        weights, bias = weights - rows.T @ error / len(rows), bias - error.mean(0)
    arrays = ArrayRecord({"weights": Array(weights), "bias": Array(bias)})
    metrics = MetricRecord({"num-examples": 10})
    return Message(RecordDict({"arrays": arrays, "metrics": metrics}), reply_to=message)
'''


def train(place: Path, first_python: Path | None) -> dict[str, np.ndarray]:
    """Return the model after three rounds of secure aggregation, which needs all three edges."""
    app = CLIENT_APP.replace("PLACE", str(place))
    scenario = sites.write_training(
        place / "scenario", rounds=3, edges=3, client_app=app, privacy=masked.PRIVACY
    )
    keys = {edge: gate_key.fingerprint(place / f"{edge}-state" / "gate") for edge in EDGES}
    members = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "hanse-known-members"},
        "data": keys,
    }
    with contextlib.ExitStack() as stack:
        hub = stack.enter_context(contextlib.closing(sites.Hub(place / "hub", scenario, EDGES)))
        for edge, python in zip(EDGES, (first_python, None, None), strict=True):
            resources = scenario / "edges" / edge
            federations.write_yaml(resources / "members.yaml", members)
            federations.write_yaml(resources / "policy.yaml", federations.policy([masked.RULE]))
            agent = hub.do(hubs.start_agent(place, resources, hub.endpoints, hub.tokens[edge], place, python))
            stack.callback(lambda agent=agent: hub.do(agent.stop(10)))

        def describe() -> str:
            return f"{json.dumps(hub.status())}\n{(place / 'edge-1.log').read_text()[-4000:]}"

        waiting.until(lambda: hub.status().get("phase") in ("Completed", "Failed"), describe)
        assert [entry["state"] for entry in hub.status()["clusters"]] == ["Completed"] * 3, describe()
        return load_file(hub.model())


@pytest.mark.full
@pytest.mark.skipif(platform.machine() != "x86_64", reason="the peers must be x86")
@pytest.mark.promise("An Arm edge trains with x86 peers under secure aggregation")
def test_an_arm_edge_gives_the_model_of_an_x86_one(tmp_path_factory: pytest.TempPathFactory) -> None:
    alike, mixed = (tmp_path_factory.mktemp("m") for _ in range(2))
    expected = train(alike, None)
    model = train(mixed, emulated_arm.install_python(mixed))

    architectures = [(mixed / f"{edge}.architecture").read_text() for edge in EDGES]
    assert architectures == ["aarch64", "x86_64", "x86_64"]
    assert np.diag(expected["weights"]).min() > 1, "the model has learned which column decides"
    for name, values in expected.items():
        np.testing.assert_allclose(model[name], values, rtol=0, atol=1e-5)
