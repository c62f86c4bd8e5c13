"""The guide on sensor data: the example trains on clusters, and an edge serves its forecast."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cluster import labs
from tests.cluster.federation import conftest, probes, projects, trainings
from tests.cluster.federation.trainings import HUB, Clusters

pytestmark = [pytest.mark.cluster, pytest.mark.torch, pytest.mark.full]

EXAMPLE = Path(__file__).resolve().parents[3] / "simulations" / "sensors"
EDGE, NAMESPACE, DASHBOARD = "office", "operations", "dashboard"
REQUEST = """
import json, sys, urllib.request
body = json.dumps([{"readings": [70.0] * 48}]).encode()
print(urllib.request.urlopen(sys.argv[1], body).read().decode())
"""


@pytest.fixture
def plant(machine: object, kubectl: Path) -> Iterator[Clusters]:
    """A hub with one edge, because each cluster unpacks several GB of PyTorch."""
    yield from conftest.federated("sensors", (EDGE,), kubectl)


def test_an_edge_serves_the_examples_forecast(plant: Clusters, kubectl: Path, tmp_path: Path) -> None:
    project = shutil.copytree(EXAMPLE, tmp_path / "sensors")
    manifest = project / "training.yaml"
    manifest.write_text(manifest.read_text().replace("minimum: 2", "minimum: 1"))
    edge = labs.Cluster(EDGE, plant.lab.kubeconfig(EDGE), kubectl)

    edge.kubectl("apply", "--server-side", "-k", str(project / "edges" / EDGE))
    automatic = json.dumps([{"op": "add", "path": "/spec/rules/0/approval", "value": "Automatic"}])
    edge.kubectl("patch", "edgepolicy", "operations", "-n", "hanse", "--type", "json", "-p", automatic)
    projects.hanse("teams", "create", NAMESPACE, "--kubeconfig", plant.lab.kubeconfig(HUB))
    projects.hanse("apply", manifest, "--yes", "--kubeconfig", plant.lab.kubeconfig(HUB))
    assert plant.status("sensors", NAMESPACE)["phase"] == "Completed"
    plant.kubectl(HUB, "apply", "--server-side", "-f", str(project / "service.yaml"))

    def read_service() -> dict:
        return plant.get(HUB, "modelservice", NAMESPACE)[0].get("status") or {}

    trainings.eventually(
        lambda: [entry.get("version") for entry in read_service().get("clusters") or ()] == ["5"],
        lambda: f"the edge serves version 5: {read_service()}",
    )
    address = edge.get("service", f"model-{NAMESPACE}-forecast", "-n", "hanse")["spec"]["clusterIP"]
    container = {
        "name": DASHBOARD,
        "image": probes.image_on(plant, EDGE),
        "imagePullPolicy": "Never",
        "command": ["python3", "-c", REQUEST, f"http://{address}/v2/models/forecast/infer"],
    }
    namespace = {"name": DASHBOARD, "labels": {"hanse.dev/asks-models": "true"}}
    edge.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": namespace})
    pod = {"restartPolicy": "OnFailure", "containers": [container]}
    metadata = {"name": DASHBOARD, "namespace": DASHBOARD}
    edge.apply({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod})

    (answer,) = json.loads(edge.ended(DASHBOARD, DASHBOARD))
    assert answer["forecast"] == pytest.approx([70.0] * 6)  # a steady sensor stays steady
