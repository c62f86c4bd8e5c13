"""The reconciler of EdgeClusters.

A change of a cluster takes effect at once: on its slots, its certificates, and the trainings that select it.
Its status is written at the end of a pass, because it shows the slots that the trainings have got.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from typing import Any

from coordinator.operator.controllers.cluster_cache import ClusterCache
from coordinator.operator.controllers.notifier import Notifier
from coordinator.operator.controllers.revoker import Revoker
from coordinator.operator.controllers.work_queue import RETRY_SECONDS
from coordinator.operator.enrollment import edge_clusters
from coordinator.operator.planning import (
    edge_queues,
)
from coordinator.operator.sessions import links
from federation.api import cluster as cluster_api
from federation.kube import errors, stores
from federation.telemetry import logs
from federation.wire import denials

_log = logs.get_logger(__name__)

RECREATION_SECONDS = 2.0
"""How long a deleted cluster keeps its session. `kubectl replace --force` creates it again a moment later,
and an agent that connected in between would be denied permanently.
"""


class ClusterReconciler:
    def __init__(
        self,
        clusters: ClusterCache,
        notifier: Notifier,
        statuses: edge_clusters.StatusWriter,
        slots: edge_queues.EdgeQueues,
        revoker: Revoker,
        agents: links.AgentLinks,
        now: Callable[[], float],
    ) -> None:
        self._clusters = clusters
        self._notifier = notifier
        self._statuses = statuses
        self._slots = slots
        self._revoker = revoker
        self._agents = agents
        self._now = now

    def observe(self, change: stores.Change) -> None:
        """Process one change. A repeated or outdated one has no effect, and a heartbeat queues nothing."""
        previous = self._clusters.resources.get(stores.key_of(change.object))
        for effect in self._clusters.resources.observe(change):
            name = effect.object["metadata"]["name"]
            if effect.type == "DELETED":
                self._clusters.set_view(name, None)
                self._end_session_later(name)
            else:
                self._clusters.set_view(name, cluster_api.read_cluster(effect.object))
            if effect.type != "MODIFIED" or not edge_clusters.only_use_changed(previous, effect.object):
                self._apply_change(name, effect.object["spec"])
            elif not edge_clusters.only_heartbeat_changed(previous, effect.object):
                self._notifier.cluster_queue.add([name])  # no plan depends on what has changed

    async def reconcile_due(self, moment: float) -> None:
        """Write the status of each cluster that is due at this time, in Unix seconds."""
        queue = self._notifier.cluster_queue
        for name in sorted(queue.take(moment)):
            try:
                requeue_at = await self._statuses.write(name, self._slots.running_by_team(name))
            except errors.KubernetesError as error:
                _log.warning("cluster's status not written", error=str(error), cluster=name)
                requeue_at = self._now() + RETRY_SECONDS
            queue.add_at(name, requeue_at)

    def _apply_change(self, name: str, spec: Mapping[str, Any]) -> None:
        cluster = self._clusters.views.get(name)  # None if it was deleted
        self._slots.configure(name, spec)
        self._clusters.selectors.set_labels(name, None if cluster is None else cluster.selectable_labels)
        self._notifier.notify_cluster(name)  # a training that its old labels matched has it in its plan
        is_expelled = cluster is not None and cluster.acceptance == cluster_api.Acceptance.EXPELLED
        self._revoker.on_cluster_changed(name, is_expelled=is_expelled)

    def _end_session_later(self, name: str) -> None:
        """Make a deleted cluster's agent reconnect. It is then denied, unless the cluster exists again."""
        reason = denials.denial(denials.Reason.BUSY, detail=f"EdgeCluster {name} was deleted or made again")
        asyncio.get_running_loop().call_later(RECREATION_SECONDS, self._agents.end_session, name, reason)
