"""A ModelService on a real cluster with metrics-server: its pods follow the load, and its clients need
certificates.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from federation.trust import identity
from hanse.simulation.clusters import objects
from hanse.simulation.lab import interface
from hanse.simulation.local import scenario
from tests.cluster import labs, metrics_server
from tests.cluster.federation import requests_in_a_pod
from tests.cluster.federation.trainings import HUB, Clusters, condition, eventually
from tests.fakes import certificates

pytestmark = pytest.mark.full

ROOT = Path(__file__).resolve().parents[3]
HOSPITALS = ROOT / "simulations" / "hospitals"
REPOSITORY = ROOT / "manifests" / "gitops" / "hub"
NAMESPACE, TRAINING, SERVICE = "cardiology", "hospitals", "heart-risk"
HOST = f"{SERVICE}.{NAMESPACE}.svc"
MOST = 3
LOAD = "load"

WITHOUT_CERTIFICATE = """
import ssl, sys, urllib.error, urllib.request
tls = ssl.create_default_context(cafile="/tls/ca.crt")
tls.check_hostname = False  # it is reached by its address
try:
    urllib.request.urlopen(sys.argv[1], context=tls)
except urllib.error.HTTPError as error:
    print(error.code, error.read().decode())
"""


@pytest.fixture
def hub(clusters: Clusters, kubectl: Path, tmp_path: Path) -> Iterator[labs.Cluster]:
    """The hub's cluster with metrics-server. The owners of the edges offer their patients' data."""
    for edge in scenario.with_edges(scenario.read(HOSPITALS), len(clusters.edges)).edges:
        clusters.apply(edge.name, *objects.edge(edge))
    clusters.discard(TRAINING, namespace=NAMESPACE)
    hub_cluster = labs.Cluster(interface.HUB, clusters.lab.kubeconfig(HUB), kubectl)
    with metrics_server.running(clusters.lab, hub_cluster, tmp_path):
        yield hub_cluster
    clusters.allow_deletion(TRAINING, "-n", NAMESPACE)
    hub_cluster.kubectl("delete", "-k", str(REPOSITORY), "--ignore-not-found")
    hub_cluster.kubectl("delete", "pod", LOAD, "-n", NAMESPACE, "--ignore-not-found")


def secret(name: str, issued: certificates.Issued) -> dict[str, Any]:
    """A Secret as cert-manager makes it."""
    files = {"tls.key": issued.key_pem, "tls.crt": issued.chain_pem, "ca.crt": issued.bundle_pem}
    content = {key: value.decode() for key, value in files.items()}
    metadata = {"name": name, "namespace": NAMESPACE}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": content}


def load(image: str, url: str) -> dict[str, Any]:
    """A pod that asks the model, with a certificate."""
    script = Path(requests_in_a_pod.__file__).read_text()
    container = {
        "name": LOAD,
        "image": image,
        "imagePullPolicy": "Never",
        "command": ["python3", "-c", script, url, HOST, "/tls"],
        "volumeMounts": [{"name": "tls", "mountPath": "/tls"}],
    }
    volume = {"name": "tls", "secret": {"secretName": "client-certificate"}}
    spec = {"restartPolicy": "Never", "containers": [container], "volumes": [volume]}
    metadata = {"name": LOAD, "namespace": NAMESPACE}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


@pytest.mark.promise("The pods of a ModelService follow the load on a cluster, and no request fails")
def test_replicas_follow_the_load(clusters: Clusters, hub: labs.Cluster) -> None:
    """One `kubectl apply -k` trains and serves. Load rises and falls, and meanwhile a newer model takes over.

    All requests use TLS with a client's certificate, and one without gets none of the model's answers.
    """

    def service() -> dict[str, Any]:
        status: dict[str, Any] = hub.get("modelservice", SERVICE, "-n", NAMESPACE).get("status") or {}
        return status

    def serves(replicas: int, after: str = "") -> dict[str, Any] | None:
        """The status, once this many pods answer with a newer model than `after`."""
        status = service()
        is_there = condition(status, "Ready").get("status") == "True" and status["replicas"] == replicas
        return status if is_there and status["model"]["version"] != after else None

    def signalled(name: str) -> None:
        tell = f"import os, signal; os.kill(1, signal.{name})"
        # After SIGTERM, the container may exit before this command does, which kills it.
        hub.kubectl("exec", LOAD, "-n", NAMESPACE, "--", "python3", "-c", tell, check=name != "SIGTERM")

    authority = certificates.Authority()
    own, caller = identity.CoordinatorIdentity("hanse.local"), identity.ClusterIdentity("hanse.local", "ward")
    hub.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}})
    hub.apply(
        secret("server-certificate", authority.server(own, dns=[HOST])),
        secret("client-certificate", authority.client(caller)),
    )
    hub.kubectl("apply", "--server-side", "--force-conflicts", "-k", str(REPOSITORY))
    service_spec = {
        "tls": {"secretName": "server-certificate"},
        "replicas": {"minimum": 1, "maximum": MOST, "cpuUtilization": 30},
        "resources": {"requests": {"cpu": "100m"}},
    }
    patch = ("--type=merge", "-p")
    everyone = {"spec": {"clusters": {"minimum": len(clusters.edges)}}}
    hub.kubectl("patch", "ft", TRAINING, "-n", NAMESPACE, *patch, json.dumps(everyone))
    hub.kubectl("patch", "modelservice", SERVICE, "-n", NAMESPACE, *patch, json.dumps({"spec": service_spec}))
    first = eventually(lambda: serves(1), lambda: f"a model in service: {service()}")
    assert first["url"] == f"https://{HOST}"
    quickly = {"spec": {"behavior": {"scaleDown": {"stabilizationWindowSeconds": 15}}}}
    hub.kubectl("patch", "hpa", SERVICE, "-n", NAMESPACE, *patch, json.dumps(quickly))

    (coordinator,) = clusters.get(HUB, "deployments", "hanse-system")
    image = coordinator["spec"]["template"]["spec"]["containers"][0]["image"]
    address = hub.get("service", SERVICE, "-n", NAMESPACE)["spec"]["clusterIP"]
    url = f"https://{address}/v2/models/{SERVICE}"
    hub.apply(load(image, f"{url}/infer"))
    eventually(lambda: serves(MOST), lambda: f"{MOST} pods under load: {service()}")

    refused = hub.kubectl("exec", LOAD, "-n", NAMESPACE, "--", "python3", "-c", WITHOUT_CERTIFICATE, url)
    assert refused.startswith("403 ")
    assert "clients with a certificate only" in refused

    more_rounds = {"spec": {"app": {"runConfig": {"num-server-rounds": 21}}}}
    hub.kubectl("patch", "ft", TRAINING, "-n", NAMESPACE, *patch, json.dumps(more_rounds))
    second = eventually(
        lambda: serves(MOST, first["model"]["version"]), lambda: f"a newer model: {service()}"
    )

    signalled("SIGUSR1")
    eventually(lambda: serves(1, first["model"]["version"]), lambda: f"one pod at rest: {service()}")
    signalled("SIGTERM")
    summary = json.loads(hub.ended(NAMESPACE, LOAD))
    assert summary["failed"] == 0, summary
    assert summary["versions"].keys() == {first["model"]["version"], second["model"]["version"]}
