"""Collects the assignments of all trainings, and sends each edge its complete list.

An edge ends the client of a training that is not in its list, and deletes that client's state. So lists are
sent only at the end of a pass, when each training is planned.
"""

from __future__ import annotations

from collections.abc import Mapping

from coordinator.operator.sessions import links
from federation.system import failpoints
from federation.wire.messages.assignments import Assignment


class AssignmentSender:
    def __init__(self, agents: links.AgentLinks) -> None:
        self._agents = agents
        self._by_run: dict[str, Mapping[str, Assignment]] = {}
        self._by_cluster: dict[str, dict[str, Assignment]] = {}
        self._changed_clusters: set[str] = set()

    def replace(self, run_id: str, assignments: Mapping[str, Assignment]) -> None:
        """Set the assignments of one run, by cluster. Nothing is sent yet."""
        previous = self._by_run.pop(run_id, {})
        if assignments:
            self._by_run[run_id] = assignments
        for cluster in {*previous, *assignments}:
            if previous.get(cluster) == assignments.get(cluster):
                continue
            self._changed_clusters.add(cluster)
            if cluster in assignments:
                self._by_cluster.setdefault(cluster, {})[run_id] = assignments[cluster]
            else:
                del self._by_cluster[cluster][run_id]

    def send(self) -> None:
        """Send the lists that have changed. The first call also lets all other agents get an empty one."""
        failpoints.reach("coordinator.edges-assigned")
        for cluster in sorted(self._changed_clusters):
            assignments = self._by_cluster[cluster].values()
            self._agents.assign(
                cluster, sorted(assignments, key=lambda assignment: (assignment.namespace, assignment.name))
            )
        self._changed_clusters.clear()
        self._agents.release()
