"""Queues the trainings and clusters that a change concerns, so that only those are reconciled.

Sessions, workloads and watches call it, always on the event loop's thread.
"""

from __future__ import annotations

import asyncio

from coordinator.models import training_view
from coordinator.operator.controllers.cluster_cache import ClusterCache
from coordinator.operator.controllers.training_cache import TrainingCache
from coordinator.operator.controllers.work_queue import WorkQueue
from federation.kube import stores


class Notifier:
    def __init__(self, trainings: TrainingCache, clusters: ClusterCache) -> None:
        self._trainings = trainings
        self._clusters = clusters
        self.wakeup = asyncio.Event()
        """Set when the controller should begin a pass."""
        self.training_queue = WorkQueue(self.wakeup)
        """Has the ids of runs."""
        self.cluster_queue = WorkQueue(self.wakeup)
        """Has the names of clusters."""

    def notify(self, run_id: str = "") -> None:
        """Queue one training; without an id, all active trainings and clusters."""
        if run_id:
            self.training_queue.add([run_id])
        else:
            self.training_queue.add(self._trainings.active)
            self.cluster_queue.add(self._clusters.views)

    def notify_report(self, run_id: str) -> None:
        """Queue a training about which an edge has reported, unless it is dormant."""
        if run_id in self._trainings.active:
            self.notify(run_id)

    def notify_by_name(self, namespace: str, name: str) -> None:
        if (state := self._trainings.find(stores.Key(training_view.KIND, name, namespace))) is not None:
            self.notify(state.run.id)

    def notify_cluster(self, name: str) -> None:
        """Queue a cluster, and the active trainings whose selector matches it or whose plan names it."""
        self.training_queue.add(self._clusters.selectors.find_trainings(name))
        self.training_queue.add(self._trainings.list_with_cluster(name))
        self.cluster_queue.add([name])
