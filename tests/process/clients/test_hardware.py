"""Simulated clients get their GPUs, survive a sticky error, and free their models. No GPU is needed."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import safetensors.numpy

from tests.process import federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

SERVER_APP = """
import numpy as np
from flwr.app import ArrayRecord
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg

app = ServerApp()

@app.main()
def main(grid, context):
    FedAvg(fraction_evaluate=0).start(grid, ArrayRecord([np.zeros(2)]), 4)
"""

CLIENT_APP = """
import gc, os, pathlib, weakref
from flwr.app import ArrayRecord, ConfigRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()

@app.train()
def train(message, context):
    count = context.state.setdefault("count", ConfigRecord({"calls": 0}))
    count["calls"] += 1
    work(pathlib.Path(context.run_config["signals"]), context.node_config["name"], count["calls"])
    arrays = ArrayRecord([message.content["arrays"]["0"].numpy() + count["calls"]])
    metrics = MetricRecord({"num-examples": 1})
    return Message(RecordDict({"arrays": arrays, "metrics": metrics}), reply_to=message)
"""

STICKY_ERROR = """
class AcceleratorError(RuntimeError): ...

def work(place, edge, calls):
    if (edge, calls) == ("edge-1", 3) and not list(place.glob("broken-*")):
        (place / f"broken-{os.getpid()}").touch()
    if (place / f"broken-{os.getpid()}").exists():
        raise ValueError("the step has failed") from AcceleratorError()
"""

LARGE_MODEL = """
gc.disable()
models = weakref.WeakSet()

class Model:
    def __init__(self):
        self.itself, self.layers = self, [bytearray(b"w") * 2**20 for _ in range(64)]

def work(place, edge, calls):
    (place / f"models-{len(models)}").touch()
    models.add(Model())
"""

DEVICES = """
def work(place, edge, calls):
    assert os.environ["JAX_ENABLE_X64"] == "1" and "NVIDIA_API_KEY" not in os.environ
    (place / f"gpu {edge} {os.environ['CUDA_VISIBLE_DEVICES']} {os.getpid()}").touch()
"""

ONE_GPU = {"resources": {"limits": {"nvidia.com/gpu": 1}}}


def simulate(place: Path, work: str, *options: str, edges: int = 2, **fields: Any) -> running.Run:
    spec = {
        "app": {"source": {"path": "app"}, "runConfig": {"signals": str(place)}},
        "clusters": {"minimum": edges},
    }
    files = federations.SimulationFiles(
        federations.honest(edges), spec | fields, SERVER_APP, CLIENT_APP + work
    )
    run = running.complete(place, "simulate", files.write(place / "scenario"), *options, as_installed=True)
    assert run.process.returncode == 0, run.diagnostics()
    return run


@pytest.fixture
def two_gpus(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in {"CUDA_VISIBLE_DEVICES": "2,3", "JAX_ENABLE_X64": "1", "NVIDIA_API_KEY": "x"}.items():
        monkeypatch.setenv(name, value)


@pytest.mark.parametrize("mode", ["--no-pool", "--pool", "--masks"])
def test_a_sticky_error_costs_neither_the_edge_nor_its_state(tmp_path: Path, mode: str) -> None:
    simulate(tmp_path, STICKY_ERROR, mode, "--keep", str(tmp_path / "kept"), edges=3)
    assert list(tmp_path.glob("broken-*"))
    model = safetensors.numpy.load_file(tmp_path / "kept/model.safetensors")
    assert list(model["0"]) == pytest.approx([1 + 2 + 3 + 4] * 2, abs=1e-3)


@pytest.mark.linux
def test_earlier_models_are_freed_and_real_peaks_meet_their_limits(tmp_path: Path) -> None:
    small = {"resources": {"limits": {"memory": "20Mi"}}}
    run = simulate(tmp_path, LARGE_MODEL, server=small, client={"overrides": [{"selector": {}, **small}]})
    assert [path.name for path in tmp_path.glob("models-*")] == ["models-0"]
    assert "allow it 20Mi; raise spec.client.overrides[0].resources.limits.memory" in run.stdout
    assert "The aggregator has taken" in run.stdout


@pytest.mark.usefixtures("two_gpus")
def test_clients_take_turns_on_their_gpus(tmp_path: Path) -> None:
    without = {"selector": {"matchLabels": {"hanse.dev/cluster": "edge-1"}}, "resources": {}}
    run = simulate(
        tmp_path, DEVICES, "--clients-per-gpu", "1", edges=4, client=ONE_GPU | {"overrides": [without]}
    )
    first, *others = sorted(tuple(path.name.split()[1:]) for path in tmp_path.glob("gpu *"))
    assert first[:2] == ("edge-1", "-1") and len(others) == 3
    assert sorted(device for device, _ in {entry[1:] for entry in others}) == ["2", "3"]
    assert "NVIDIA_API_KEY" in run.stderr


@pytest.mark.usefixtures("two_gpus")
def test_the_parallel_runs_of_a_sweep_get_different_gpus(tmp_path: Path) -> None:
    simulate(
        tmp_path,
        DEVICES,
        "--clients-per-gpu",
        "1",
        "--sweep",
        "rounds=1,2",
        "--parallel",
        "2",
        client=ONE_GPU,
    )
    processes = {tuple(path.name.split()[2:]) for path in tmp_path.glob("gpu *")}
    assert sorted(device for device, _ in processes) == ["2", "3"]
