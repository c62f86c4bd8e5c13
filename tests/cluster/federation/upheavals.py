"""What happens around a federation in years: the hub moves, and an edge's nodes are drained or lost."""

from __future__ import annotations

import json

from federation.wire.network import addresses
from tests.cluster import conftest as cluster
from tests.cluster.federation import killing, trainings
from tests.cluster.federation.trainings import HUB, Clusters, eventually


def move_hub(clusters: Clusters) -> None:
    """Give the hub the next port, and end the connections to the old one. No edge knows of it yet."""
    host, port = addresses.split(clusters.door)
    change = [{"op": "replace", "path": "/spec/ports/0/nodePort", "value": port + 1}]
    clusters.kubectl(
        HUB, "patch", "service", "hanse-door", "-n", "hanse-system", "--type=json", "-p", json.dumps(change)
    )
    clusters.door = addresses.join(host, port + 1)
    killing.kill_in_pod(clusters, *killing.COORDINATOR, "envoy")


def follow_hub(clusters: Clusters, edge: str) -> None:
    trainings.hanse("join", clusters.door, "--apply", kubeconfig=clusters.lab.kubeconfig(edge))


def add_node(clusters: Clusters, edge: str) -> str:
    """Return the name of the edge's second node, which is ready."""
    return clusters.lab.start_second_node(edge, cluster.print_step)


def drain(clusters: Clusters, edge: str, node: str) -> None:
    """The node stays cordoned."""
    clusters.kubectl(edge, "drain", node, "--ignore-daemonsets", "--delete-emptydir-data", "--force")


def until_agent_on(clusters: Clusters, edge: str, node: str) -> None:
    """Wait until the edge has one agent, which is connected and runs on this node."""

    def agents() -> list[tuple[str, str]]:
        return [
            (pod["spec"].get("nodeName"), trainings.condition(pod["status"], "Ready").get("status", ""))
            for pod in clusters.get(edge, "pods", killing.AGENT[0], "-l", killing.AGENT[1])
        ]

    eventually(lambda: agents() == [(node, "True")], lambda: f"an agent on {node}: {agents()}")
