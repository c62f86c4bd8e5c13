"""What can happen to a training on real clusters: to its programs, pods and nodes, on the hub and on an edge.

Every fault fails where there was nothing to hit. It is over when the clusters answer again; the training may
still have to recover.
"""

from __future__ import annotations

import contextlib
import signal
import threading
from collections.abc import Iterator

from tests.cluster.federation import counting, killing, trainings
from tests.cluster.federation.trainings import HUB, Clusters, condition, eventually, of_cluster

CUT_SECONDS = 120.0


@contextlib.contextmanager
def link_cut(clusters: Clusters, edge: str) -> Iterator[None]:
    """Cut an edge's link for two minutes, while the test continues. Afterwards restore it."""
    clusters.lab.cut(edge)
    back = threading.Timer(CUT_SECONDS, clusters.lab.restore, [edge])
    back.start()
    try:
        yield
        back.join()
    finally:
        back.cancel()
        clusters.lab.restore(edge)


class Injector:
    """One training, and the edge that is hit."""

    def __init__(self, clusters: Clusters, training: str) -> None:
        self.clusters, self.training = clusters, training
        self.edge = clusters.edges[0]
        self.client = counting.Victim(clusters, self.edge, training)
        self._aggregator = (HUB, trainings.NAMESPACE, f"hanse.dev/training={training}")

    # -- processes and pods ------------------------------------------------------------------------------

    def aggregator_process(self) -> None:
        killing.kill_in_pod(self.clusters, *self._aggregator, "coordinator.aggregator")

    def aggregator_pod(self) -> None:
        killing.delete_pods(self.clusters, *self._aggregator)

    def coordinator_process(self) -> None:
        killing.kill_in_pod(self.clusters, *killing.COORDINATOR, killing.SETTINGS)

    def coordinator_pod(self) -> None:
        killing.delete_pods(self.clusters, *killing.COORDINATOR)

    def agent_process(self) -> None:
        killing.kill_in_pod(self.clusters, self.edge, *killing.AGENT, killing.SETTINGS)

    def gate_process(self) -> None:
        killing.kill_in_pod(self.clusters, self.edge, *killing.AGENT, "edge_agent.gate")

    def agent_pod(self) -> None:
        killing.delete_pods(self.clusters, self.edge, *killing.AGENT)

    def client_process(self) -> None:
        self.client.kill()

    def client_pod(self) -> None:
        self.client.delete()

    def other_processes(self) -> None:
        """Kill all but the client. The gate ends with its agent, whose container it shares."""
        self.aggregator_process()
        self.agent_process()
        self.coordinator_process()

    def other_pods(self) -> None:
        """Delete all but the client's."""
        self.aggregator_pod()
        self.agent_pod()
        self.coordinator_pod()

    def client_without_a_node(self) -> None:
        """Delete the client's pod while no node accepts another one, until the status shows it."""
        self.clusters.kubectl(self.edge, "cordon", self.edge)
        try:
            self.client.delete()
            self.clusters.until(
                self.training, lambda status: of_cluster(status, self.edge).get("reason") == "Unschedulable"
            )
        finally:
            self.clusters.kubectl(self.edge, "uncordon", self.edge)

    # -- Kubernetes --------------------------------------------------------------------------------------

    def hub_api_server(self) -> None:
        killing.kill_program(self.clusters, HUB, "kube-apiserver")
        self._answers(HUB)

    def edge_api_server(self) -> None:
        killing.kill_program(self.clusters, self.edge, "kube-apiserver")
        self._answers(self.edge)

    def kubelet_killed(self) -> None:
        killing.kill_program(self.clusters, self.edge, "kubelet.yaml")

    def kubelet_stopped(self) -> None:
        """Stop the kubelet until the cluster considers the node lost. If a client crashes meanwhile, it is
        not restarted.
        """
        killing.kill_program(self.clusters, self.edge, "kubelet.yaml", signal.SIGSTOP)
        try:
            self.client_process()
            eventually(lambda: not self._node_is_ready(), "end of the node's heartbeats")
        finally:
            killing.kill_program(self.clusters, self.edge, "kubelet.yaml", signal.SIGCONT)
        eventually(self._node_is_ready, "the node")

    def edge_drained(self) -> None:
        self._drain(self.edge)

    def hub_drained(self) -> None:
        """A hub of one node has no place for a second coordinator, which its PodDisruptionBudget would wait
        for.
        """
        self._drain(HUB, "--disable-eviction")

    def _drain(self, cluster: str, *options: str) -> None:
        """Drain a cluster's only node, as an operator does for maintenance, and make it schedulable again."""
        flags = ("--ignore-daemonsets", "--delete-emptydir-data", "--force")
        try:
            self.clusters.kubectl(cluster, "drain", cluster, *flags, *options)
        finally:
            self.clusters.kubectl(cluster, "uncordon", cluster)

    def _answers(self, cluster: str) -> None:
        """Wait until an API server answers."""
        look = ("get", "--raw", "/readyz")
        eventually(
            lambda: self.clusters.kubectl(cluster, *look, check=False) == "ok", f"{cluster}'s API server"
        )

    def _node_is_ready(self) -> bool:
        (node,) = self.clusters.get(self.edge, "nodes", "")
        return bool(condition(node["status"], "Ready")["status"] == "True")
