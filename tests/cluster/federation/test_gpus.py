"""An edge whose node offers a GPU and has no driver, as after a mistake in its setup."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from tests.cluster.federation import trainings
from tests.cluster.federation.trainings import NAMESPACE, Clusters

pytestmark = [pytest.mark.cluster, pytest.mark.full]

GPU = "nvidia.com/gpu"


@pytest.fixture(scope="module")
def edge(clusters: Clusters) -> Iterator[str]:
    name = clusters.edges[0]
    node = clusters.kubectl(name, "get", "nodes", "-o", "name").split()[0]

    def offer_gpus(count: str) -> None:
        patch = json.dumps({"status": {"capacity": {GPU: count}, "allocatable": {GPU: count}}})
        clusters.kubectl(name, "patch", node, "--subresource=status", "-p", patch)

    offer_gpus("1")
    yield name
    offer_gpus("0")


def test_the_doctor_finds_it_before_any_training(clusters: Clusters, edge: str) -> None:
    options = ("-o", "json", "--timeout", "10m")
    findings = json.loads(trainings.hanse("doctor", *options, kubeconfig=clusters.lab.kubeconfig(edge)))
    (finding,) = (finding for finding in findings if finding["name"] == "GPUs")
    assert finding["result"] == "warning" and "driver does not load" in finding["found"]


@pytest.mark.promise("A client that cannot use its GPU says why, and does not train on the CPU")
@pytest.mark.parametrize(
    "rule",
    [{}, {"release": {"arrays": ["weights", "bias"], "maximumArrayBytes": 248}}],
    ids=["plain", "release"],
)
def test_the_status_names_the_cause(clusters: Clusters, edge: str, rule: dict) -> None:
    name = f"gpu-{len(rule)}"
    clusters.offer(edge, name, rules=[{"name": name, "effect": "Allow", "datasets": [name], **rule}])
    declared = json.dumps({"spec": {"declare": {"examples": 100}}})  # a release needs the count
    clusters.kubectl(edge, "patch", "edgedataset", name, "-n", "hanse", "--type=merge", "-p", declared)
    client = {"resources": {"limits": {GPU: "1"}}, "maximumRestarts": 0}
    clusters.train(name, clusters={"minimum": 1}, client=client)
    status = clusters.until(
        name,
        lambda status: (
            trainings.of_cluster(status, edge).get("reason") == "GpuNotUsable" or trainings.over(status)
        ),
    )
    clusters.discard(name, namespace=NAMESPACE)
    entry = trainings.of_cluster(status, edge)
    assert entry.get("reason") == "GpuNotUsable" and "driver does not load" in entry["message"], status
    assert "model" not in status
