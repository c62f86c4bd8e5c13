"""The training that is injured, as the manifests that a hub and its edges take."""

from __future__ import annotations

import dataclasses
import shutil
from pathlib import Path

from hanse.simulation.local import scenario
from tests.chaos import faults
from tests.fakes import written

APP = Path(__file__).resolve().parent / "app"
NAMESPACE, NAME = "lab", "chaos"

MAXIMUM_RESTARTS = 10
"""More than any plan needs: what ends a training is never that it was injured too often."""


@dataclasses.dataclass(frozen=True)
class Places:
    """Where a run keeps what."""

    root: Path

    @property
    def failpoints(self) -> Path:
        """The plan of its places, and their visits. Its path marks the run's processes."""
        return self.root / "failpoints"

    @property
    def calls(self) -> Path:
        """A line for each call of a client's app."""
        return self.root / "calls"

    @property
    def logs(self) -> Path:
        """What coordinator and agents say."""
        return self.root / "logs"

    @property
    def models(self) -> Path:
        return self.root / "models"

    @property
    def coordinator(self) -> Path:
        """The coordinator's configuration, and its state directory."""
        return self.root / "coordinator"

    @property
    def aggregator_logs(self) -> list[Path]:
        """What aggregators say, all that ran."""
        return sorted((self.coordinator / "state" / "logs").glob("aggregator-*"))

    @property
    def aggregators(self) -> Path:
        """Where the aggregator works; its journal is there."""
        return self.coordinator / "state" / "aggregators"

    def edge(self, name: str) -> Path:
        """An agent's configuration, and its state directory."""
        return self.root / "edges" / name

    def client_logs(self, name: str) -> list[Path]:
        """What an edge's clients say, all that ran there."""
        return sorted((self.edge(name) / "state" / "logs").glob("client-*.log"))

    def gate_log(self, name: str) -> Path:
        return self.edge(name) / "state" / "logs" / "gate.log"

    def clients(self, name: str) -> Path:
        """Where the clients of an edge keep their work."""
        return self.edge(name) / "state" / "clients"


def write(places: Places, shape: faults.Shape) -> scenario.Scenario:
    """Write the manifests; return what a simulation reads in them. Raises: SimulationError, ManifestError."""
    directory = places.root / "scenario"
    names = [f"edge-{number}" for number in range(1, shape.edges + 1)]
    spec = {
        "app": {
            "source": {"path": str(_app(places, shape))},
            "runConfig": {
                "num-server-rounds": shape.rounds,
                "model-bytes": shape.model_bytes,
                "fraction": _fraction(shape),
                "calls": str(places.calls),
            },
        },
        "dataset": "nothing",
        "clusters": {"minimum": shape.edges},
        "round": {"deadlineSeconds": 600},
        "server": {"maximumRestarts": MAXIMUM_RESTARTS},
        "client": {"maximumRestarts": MAXIMUM_RESTARTS},
    }
    if shape.declared:
        fractions = dict.fromkeys(("fraction-train", "fraction-evaluate"), _fraction(shape))
        parameters = STRATEGY_PARAMETERS | fractions
        spec["strategy"] = {"name": "FedAdam", "rounds": shape.rounds, "parameters": parameters}
    clusters = [written.resource("EdgeCluster", name, None, {"acceptance": "Accepted"}) for name in names]
    directory.mkdir(parents=True)
    written.write(
        directory / "hub.yaml", [written.resource("FederatedTraining", NAME, NAMESPACE, spec), *clusters]
    )
    rule = {
        "name": "chaos",
        "effect": "Allow",
        "trainings": [{"namespace": NAMESPACE, "name": "*"}],
        "datasets": ["nothing"],
    }
    notes = written.resource("ConfigMap", "nothing", "hanse") | {
        "apiVersion": "v1",
        "data": {"note": "no data"},
    }
    for name in names:
        edge = directory / scenario.EDGES / name
        edge.mkdir(parents=True)
        dataset = {
            "name": "nothing",
            "volume": {"configMap": {"name": "nothing"}},
            "mountPath": "/data",
            "nodeConfig": {"name": name},
        }
        resources = [
            written.resource("EdgeDataset", "nothing", "hanse", dataset),
            notes,
            written.resource("EdgePolicy", "chaos", "hanse", {"rules": [rule]}),
        ]
        written.write(edge / "edge.yaml", resources)
    return scenario.read(directory)


FIRST_MODEL = """from counting.server_app import first_model


def arrays():
    return first_model({model_bytes})
"""
STRATEGY_PARAMETERS = {
    "min-available-nodes": 2,
    "initial-arrays": "counting.declared:arrays",
}
"""What the ServerApp says to its FedAdam, for the manifest that names it."""


def _fraction(shape: faults.Shape) -> float:
    """Flower rounds the size of a sample down."""
    return (shape.asked + 0.5) / shape.edges if shape.sampled else 1.0


def _app(places: Places, shape: faults.Shape) -> Path:
    """Return the app's directory: a copy without its ServerApp where the manifest names the strategy."""
    if not shape.declared:
        return APP
    copied = places.root / "app"
    shutil.copytree(APP, copied, ignore=shutil.ignore_patterns("__pycache__"))
    project = copied / "pyproject.toml"
    lines = project.read_text(encoding="utf-8").splitlines(keepends=True)
    project.write_text("".join(line for line in lines if not line.startswith("serverapp")), encoding="utf-8")
    (copied / "counting" / "declared.py").write_text(
        FIRST_MODEL.format(model_bytes=shape.model_bytes), encoding="utf-8"
    )
    return copied
