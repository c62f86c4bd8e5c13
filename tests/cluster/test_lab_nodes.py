"""An edge's second node: policies and volumes hold across nodes, and the node can be lost and return."""

from __future__ import annotations

from typing import Any

import pytest

from hanse.simulation.lab.bare import provider
from tests.cluster import labs
from tests.cluster.conftest import print_step

pytestmark = pytest.mark.full

NAMESPACE = "two-nodes"


def pod_on(node: str, name: str, script: str) -> dict[str, Any]:
    pod = labs.shell_pod(
        name,
        script,
        labels={"is": name},
        nodeName=node,
        volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "shared"}}],
        container={"volumeMounts": [{"name": "data", "mountPath": "/data"}]},
    )
    pod["metadata"]["namespace"] = NAMESPACE
    return pod


def namespaced(api_version: str, kind: str, name: str, **spec: Any) -> dict[str, Any]:
    metadata = {"name": name, "namespace": NAMESPACE}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}


def test_a_second_node_shares_network_and_volumes_and_can_be_lost(lab: labs.TestLab) -> None:
    if not isinstance(lab.lab, provider.Bare):
        pytest.skip("only the bare provider has second nodes")
    edge = lab.edges[1]
    second = lab.lab.start_second_node(edge.name, print_step)

    def readiness() -> str:
        conditions = edge.get("node", second)["status"]["conditions"]
        return str(next(entry["status"] for entry in conditions if entry["type"] == "Ready"))

    try:
        edge.namespace(NAMESPACE)
        size = {"requests": {"storage": "1Gi"}}
        edge.apply(
            namespaced(
                "v1", "PersistentVolumeClaim", "shared", accessModes=["ReadWriteOnce"], resources=size
            ),
            namespaced("v1", "Service", "server", selector={"is": "server"}, ports=[{"port": 8000}]),
            namespaced(
                "networking.k8s.io/v1",
                "NetworkPolicy",
                "only-the-friend",
                podSelector={"matchLabels": {"is": "server"}},
                ingress=[{"from": [{"podSelector": {"matchLabels": {"is": "friend"}}}]}],
            ),
        )
        labs.wait_for(
            lambda: edge.get("pvc", "shared", "-n", NAMESPACE)["spec"].get("volumeName"), "a volume"
        )
        serve = "echo kept > /data/file; while true; do echo answer | nc -l -p 8000; done"
        dial = (
            f"nc -w 3 {edge.get('service', 'server', '-n', NAMESPACE)['spec']['clusterIP']} 8000 </dev/null"
        )
        edge.apply(
            pod_on(second, "server", serve),
            pod_on(edge.name, "friend", f"until {dial} 2>/dev/null; do sleep 1; done; cat /data/file"),
        )
        assert edge.ended(NAMESPACE, "friend").endswith("kept\n")
        edge.apply(pod_on(edge.name, "stranger", f"sleep 2; {dial} 2>/dev/null || echo closed"))
        assert edge.ended(NAMESPACE, "stranger") == "closed\n"

        lab.lab.stop_second_node(edge.name)
        labs.wait_for(lambda: readiness() == "Unknown", "the loss of the node")
        lab.lab.start_second_node(edge.name, print_step)
        assert readiness() == "True"
    finally:
        lab.lab.stop_second_node(edge.name)
        edge.kubectl("delete", "node", second)
        edge.kubectl("delete", "namespace", NAMESPACE, "--wait=false")
