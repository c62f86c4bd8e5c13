"""Plans a training within the slots that it gets at the edges.

An edge runs a limited number of trainings at once, and `planning.edge_queues` decides which. If each training
took free slots when it is planned, the order of planning would decide instead. So in a pass with several
trainings, one whose demand has changed is *deferred*: it is planned again when all demands are known.
"""

from __future__ import annotations

from collections.abc import Callable, Collection

from coordinator.operator.controllers.work_queue import WorkQueue
from coordinator.operator.planning import (
    demands,
    desired,
    edge_queues,
    snapshot,
)


class Scheduler:
    def __init__(
        self,
        slots: edge_queues.EdgeQueues,
        training_queue: WorkQueue,
        cluster_queue: WorkQueue,
        now: Callable[[], float],
    ) -> None:
        self._slots = slots
        self._training_queue = training_queue
        self._cluster_queue = cluster_queue
        self._now = now
        self._deferred: set[str] = set()

    def restore_slots(self, training: snapshot.Training) -> None:
        """Give a training the slots that its status shows. A new leader does so before it plans any."""
        if (demand := demands.of_status(training)) is not None:
            self._slots.restore_slots(training.uid, demand)
        if (started_at := training.status.started_at) is not None:
            self._slots.restore_turn(training.namespace, training.placed_before(), started_at.timestamp())

    def plan(
        self, snap: snapshot.Snapshot, *, may_defer: bool
    ) -> tuple[snapshot.Snapshot, desired.DesiredState] | None:
        """Return the snapshot with the training's waits for slots, and its plan; None if it is deferred."""
        run_id = snap.training.uid
        plan = desired.plan(snap)  # as if each edge had a free slot
        needs_decision = self._slots.submit(run_id, demands.of_plan(snap, plan))
        if needs_decision and may_defer:
            self._deferred.add(run_id)
            return None
        if not may_defer:
            self._enqueue(self._grant_slots() - {run_id})
        if waits := self._slots.waits(run_id):
            snap = demands.with_waits(snap, plan, waits, has_slots=bool(self._slots.held_slots(run_id)))
            plan = desired.plan(snap)
        return snap, plan

    def decide_deferred(self) -> set[str]:
        """Grant slots now that all demands are known. Return the ids of the runs to plan again."""
        deferred, self._deferred = self._deferred, set()
        return deferred | self._grant_slots()

    def finish_pass(self) -> None:
        """Grant the slots that have become free meanwhile. Their trainings are planned in the next pass."""
        self._enqueue(self._grant_slots())

    def release_slots(self, run_id: str) -> None:
        self._slots.submit(run_id, None)

    def _grant_slots(self) -> frozenset[str]:
        """Give free slots away. Return the ids of the runs whose plans change with that."""
        changes = self._slots.admit(self._now())
        self._cluster_queue.add_to_current_pass(changes.clusters)
        return changes.trainings

    def _enqueue(self, run_ids: Collection[str]) -> None:
        if run_ids:
            self._training_queue.add(run_ids)
