"""A ModelService that answers at the hub and at each edge, on real clusters."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from hanse.simulation.clusters import objects
from hanse.simulation.lab import interface
from hanse.simulation.local import scenario
from tests.cluster import labs
from tests.cluster.federation import probes, requests_in_a_pod
from tests.cluster.federation.trainings import Clusters, condition, eventually

pytestmark = pytest.mark.full

ROOT = Path(__file__).resolve().parents[3]
HOSPITALS = ROOT / "simulations" / "hospitals"
REPOSITORY = ROOT / "manifests" / "gitops" / "hub"
NAMESPACE, TRAINING, SERVICE, LOAD = "cardiology", "hospitals", "heart-risk", "load"
AT_EDGES = {
    "apiVersion": "hanse.dev/v1alpha1",
    "kind": "ModelService",
    "metadata": {"name": SERVICE, "namespace": NAMESPACE},
    "spec": {"clusters": {}, "rollout": {"metric": "auc", "maximumLoss": "0.05"}},
}


@pytest.fixture
def places(clusters: Clusters, kubectl: Path, tmp_path: Path) -> Iterator[dict[str, labs.Cluster]]:
    """The clusters by name. One `kubectl apply -k` on the hub has created a training and its service."""
    for edge in scenario.with_edges(scenario.read(HOSPITALS), len(clusters.edges)).edges:
        clusters.apply(edge.name, *objects.edge(edge))
    by_name = {
        name: labs.Cluster(name, clusters.lab.kubeconfig(name), kubectl)
        for name in (interface.HUB, *clusters.edges)
    }
    overlay = {
        "resources": [os.path.relpath(REPOSITORY, tmp_path.resolve())],
        "patches": [{"path": "service.yaml"}],
    }
    (tmp_path / "kustomization.yaml").write_text(yaml.safe_dump(overlay))
    (tmp_path / "service.yaml").write_text(yaml.safe_dump(AT_EDGES))
    hub = by_name[interface.HUB]
    clusters.discard(TRAINING, namespace=NAMESPACE)
    hub.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}})
    hub.kubectl("apply", "--server-side", "--force-conflicts", "-k", str(tmp_path))
    yield by_name
    clusters.allow_deletion(TRAINING, "-n", NAMESPACE)
    hub.kubectl("delete", "-k", str(tmp_path), "--ignore-not-found")
    for cluster in by_name.values():
        cluster.kubectl("delete", "namespace", LOAD, "--ignore-not-found")


def start_load(clusters: Clusters, cluster: labs.Cluster, service: tuple[str, str]) -> None:
    """Ask the model from a pod of another namespace, which may ask models. service: namespace and name."""
    address = cluster.get("service", service[1], "-n", service[0])["spec"]["clusterIP"]
    script = Path(requests_in_a_pod.__file__).read_text()
    container = {
        "name": LOAD,
        "image": probes.image_on(clusters, cluster.name),
        "imagePullPolicy": "Never",
        "command": ["python3", "-c", script, f"http://{address}/v2/models/{SERVICE}/infer"],
    }
    labels = {"hanse.dev/asks-models": "true"}
    spec = {"restartPolicy": "Never", "containers": [container]}
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": LOAD, "labels": labels}})
    cluster.apply(
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": LOAD, "namespace": LOAD}, "spec": spec}
    )


@pytest.mark.promise("A better model takes over at the hub and at edges without a failed request")
def test_each_site_answers_with_the_best_model(clusters: Clusters, places: dict[str, labs.Cluster]) -> None:
    """The next model takes over everywhere under load, and a worse one nowhere."""
    hub = places[interface.HUB]

    def service() -> dict[str, Any]:
        status: dict[str, Any] = hub.get("modelservice", SERVICE, "-n", NAMESPACE).get("status") or {}
        return status

    def answer(version: str, reason: str) -> bool:
        """Whether all answer with this version, and the service has this reason."""
        status = service()
        versions = {cluster["name"]: cluster.get("version") for cluster in status.get("clusters") or ()}
        versions[interface.HUB] = (status.get("model") or {}).get("version")
        is_ready = condition(status, "Ready").get("reason") == reason
        return is_ready and versions == dict.fromkeys(places, version)

    def train_again(**configuration: float) -> None:
        changed = {"spec": {"app": {"runConfig": configuration}}}
        hub.kubectl("patch", "ft", TRAINING, "-n", NAMESPACE, "--type=merge", "-p", json.dumps(changed))

    def waited(version: str, reason: str) -> None:
        eventually(lambda: answer(version, reason), lambda: f"version {version}, {reason}: {service()}")

    waited("20", "Serving")
    hub.kubectl(
        "patch", "modelservice", SERVICE, "-n", NAMESPACE, "--type=merge",
        "-p", json.dumps({"spec": {"allowedNamespaces": [LOAD]}}),
    )  # fmt: skip
    waited("20", "Serving")
    start_load(clusters, hub, (NAMESPACE, SERVICE))
    for edge in clusters.edges:
        start_load(clusters, places[edge], ("hanse", f"model-{NAMESPACE}-{SERVICE}"))
    train_again(**{"num-server-rounds": 21})
    waited("21", "Serving")
    train_again(**{"num-server-rounds": 2, "learning-rate": -0.3})
    waited("21", "KeptOlderVersion")

    for place in places.values():
        tell = "import os, signal; os.kill(1, signal.SIGTERM)"
        # The container may exit before this command does, which kills it.
        place.kubectl("exec", LOAD, "-n", LOAD, "--", "python3", "-c", tell, check=False)
        summary = json.loads(place.ended(LOAD, LOAD))
        assert summary["failed"] == 0, (place.name, summary)
        assert summary["versions"].keys() == {"20", "21"}
