"""Runs the reconcilers of trainings and clusters in one loop.

They share a loop because trainings compete for the clusters' slots, and each edge gets one list for all
trainings. One *pass* reconciles all that is due. Nothing runs while nothing changes. `wiring` builds the
controller and its parts.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Coroutine, Mapping, Sequence
from typing import Any

from coordinator.models import training_view
from coordinator.operator.controllers import cache, debounce
from coordinator.operator.controllers.cluster_reconciler import ClusterReconciler
from coordinator.operator.controllers.notifier import Notifier
from coordinator.operator.controllers.training_observer import TrainingObserver
from coordinator.operator.controllers.training_reconciler import TrainingReconciler
from coordinator.operator.enrollment import edge_clusters
from coordinator.operator.planning import (
    snapshot,
)
from federation.kube import object_watch, stores
from federation.system import allocator

TRAINING = training_view.KIND
KINDS = (TRAINING, edge_clusters.KIND)


class Controller:
    """Passes changes to the reconcilers, and decides when they run.

    background: what runs beside the loop, such as the watch of the aggregators' workloads.
    """

    def __init__(
        self,
        caches: Mapping[str, cache.Cache],
        notifier: Notifier,
        training_observer: TrainingObserver,
        trainings: TrainingReconciler,
        clusters: ClusterReconciler,
        background: Sequence[Callable[[], Coroutine[Any, Any, None]]],
        now: Callable[[], float],
    ) -> None:
        self._caches = caches
        self._notifier = notifier
        self._training_observer = training_observer
        self._trainings = trainings
        self._clusters = clusters
        self._background = background
        self._now = now
        self._unlisted_kinds = set(KINDS)
        self.passes = 0
        """How many passes have begun."""
        self.is_in_pass = False
        self.pass_seconds = 0.0
        """The total time of the passes that have ended."""

    async def run(self, store: stores.Store | None = None) -> None:
        """Reconcile until cancelled. Aggregators keep running.

        store: the one to watch. Without it, the caller passes each change to `observe`, as kopf does.
        """
        async with asyncio.TaskGroup() as group:
            if store is not None:
                for kind in KINDS:
                    group.create_task(self._watch(store, kind))
            for work in (*self._background, self._run_passes):
                group.create_task(work())

    async def reconcile(self, timer_at: float = 0.0) -> float | None:
        """Run one pass. Return when the next one is due even without a change, in Unix seconds.

        timer_at: the time for which the loop has waited. The clock may be slightly behind it.
        """
        moment = max(self._now(), timer_at)
        if self.passes == 0:
            self._trainings.restore_slots()
            self.notify()
        self.passes += 1
        await self._trainings.reconcile_due(moment)
        if self._trainings.holds_assignments():
            return self._notifier.training_queue.next_at()
        cleanup_at = await self._trainings.finish_pass(moment)
        await self._clusters.reconcile_due(moment)
        queues = self._notifier.training_queue, self._notifier.cluster_queue
        return snapshot.earliest(cleanup_at, *(queue.next_at() for queue in queues))

    def observe(self, change: stores.Change) -> None:
        """Process the change of a resource. The same change may be reported twice."""
        kind = change.object["kind"]
        if change.type == object_watch.LISTED:
            self._unlisted_kinds.discard(kind)
            self.notify()
        elif kind == TRAINING:
            self._training_observer.observe(change)
        else:
            self._clusters.observe(change)

    def notify(self, run_id: str = "") -> None:
        """Reconcile a training because something other than its object has changed.

        run_id: empty for all trainings that are active.
        """
        self._notifier.notify(run_id)

    def notify_report(self, run_id: str) -> None:
        """Reconcile a training because an edge has reported about it, unless it has ended."""
        self._notifier.notify_report(run_id)

    def notify_cluster(self, name: str) -> None:
        """Reconcile a cluster and its trainings, because its session has changed."""
        self._notifier.notify_cluster(name)

    def list_cached(self, kind: str) -> Collection[stores.Object]:
        return self._caches[kind].values()

    async def _watch(self, store: stores.Store, kind: str) -> None:
        async for change in object_watch.follow(store, kind):
            self.observe(change)

    async def _run_passes(self) -> None:
        loop, debouncer, wakeup = asyncio.get_running_loop(), debounce.Debouncer(), self._notifier.wakeup
        due_at: float | None = None
        self.notify()
        while True:
            timer_at = 0.0
            try:
                async with asyncio.timeout(None if due_at is None else max(due_at - self._now(), 0.0)):
                    await wakeup.wait()
                await debouncer.wait(wakeup)
            except TimeoutError:
                timer_at = due_at or 0.0
            wakeup.clear()
            if self._unlisted_kinds:
                continue  # a pass would end the clients and aggregators of trainings that are not cached yet
            clusters = self._caches[edge_clusters.KIND]
            allocator.collect_for(len(clusters))
            began, self.is_in_pass = loop.time(), True
            due_at = await self.reconcile(timer_at)
            took_seconds, self.is_in_pass = loop.time() - began, False
            self.pass_seconds += took_seconds
            debouncer.begin_delay(took_seconds, len(clusters))
