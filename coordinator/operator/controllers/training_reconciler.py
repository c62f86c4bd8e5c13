"""The reconciler of FederatedTrainings. Start reading in `TrainingReconciler.reconcile`.

It is level-triggered: it compares the current state with the desired one, and never acts on an event. So a
repeated notification has no effect. `coordinator.operator.planning` makes all decisions.
"""

from __future__ import annotations

import asyncio
import dataclasses
from collections.abc import Callable, Collection

from coordinator.models import training_status
from coordinator.operator.controllers.aggregator_control import AggregatorControl
from coordinator.operator.controllers.assignment_sender import AssignmentSender
from coordinator.operator.controllers.follow_ups import FollowUps
from coordinator.operator.controllers.restorer import Restorer
from coordinator.operator.controllers.scheduler import Scheduler
from coordinator.operator.controllers.snapshot_reader import SnapshotReader
from coordinator.operator.controllers.status_writer import StatusWriter
from coordinator.operator.controllers.training_cache import TrainingCache, TrainingState
from coordinator.operator.controllers.ttl_controller import TtlController
from coordinator.operator.controllers.work_queue import CONFLICT_SECONDS, RETRY_SECONDS, WorkQueue
from coordinator.operator.planning import (
    desired,
    prerequisites,
    snapshot,
)
from federation.api.statuses import reasons
from federation.kube import errors, stores
from federation.runtime import interface as runtimes
from federation.telemetry import logs

_log = logs.get_logger(__name__)


@dataclasses.dataclass(frozen=True)
class Result:
    """What one reconcile asks of the controller.

    requeue_at: when to reconcile again even without a change, in Unix seconds.
    holds_assignments: the plan is provisional. Each edge gets all its assignments in one list, so no list
        is sent until this training is reconciled again.
    """

    requeue_at: float | None = None
    holds_assignments: bool = False


class TrainingReconciler:
    """Reconciles the trainings of one hub, one at a time."""

    def __init__(
        self,
        trainings: TrainingCache,
        queue: WorkQueue,
        restorer: Restorer,
        snapshots: SnapshotReader,
        scheduler: Scheduler,
        assignments: AssignmentSender,
        aggregators: AggregatorControl,
        statuses: StatusWriter,
        follow_ups: FollowUps,
        ttl_controller: TtlController,
        now: Callable[[], float],
    ) -> None:
        self._trainings = trainings
        self._queue = queue
        self._restorer = restorer
        self._snapshots = snapshots
        self._scheduler = scheduler
        self._assignments = assignments
        self._aggregators = aggregators
        self._statuses = statuses
        self._follow_ups = follow_ups
        self._ttl_controller = ttl_controller
        self._now = now

    async def reconcile(self, state: TrainingState, *, may_defer: bool) -> Result:
        """Bring one training to its desired state. For `may_defer`, see `scheduler`."""
        # 1. A completed training that was created again gets its status back.
        if not await self._restorer.restore_final_status(state):
            return Result(requeue_at=self._now() + CONFLICT_SECONDS)

        # 2. Gather a snapshot, and plan.
        if (planned := await self._plan(state, may_defer=may_defer)) is None:
            return Result()
        snap, plan = planned
        training, now = snap.training, self._now()

        # 3. Apply the plan to the edges' assignments and to the aggregator. An edge deletes the state of a
        # withdrawn assignment, so the last withdrawal waits until the status has recorded the end.
        has_ended = plan.stage is desired.Stage.ENDED
        is_last_withdrawal = has_ended and not plan.assignments
        if not is_last_withdrawal:
            self._assignments.replace(training.uid, plan.assignments)
        has_new_aggregator = await self._aggregators.apply(snap, plan)
        if has_new_aggregator and _was_running(training):
            return Result(requeue_at=now, holds_assignments=True)  # plan again, with that aggregator

        # 4. Write the status. A new leader keeps the old one until the aggregator has reconnected.
        reconnect_deadline = self._aggregators.find_reconnect_deadline(training)
        expects_reports = plan.aggregator_wanted or plan.stage is desired.Stage.STOPPING
        if reconnect_deadline > now and expects_reports and _was_running(training):
            return Result(requeue_at=reconnect_deadline, holds_assignments=True)
        if not await self._statuses.update(state, snap, plan):
            # Withdrawing the assignments would drop the edges' reports, which the final status needs.
            return Result(requeue_at=now + CONFLICT_SECONDS, holds_assignments=has_ended)
        if is_last_withdrawal:
            self._assignments.replace(training.uid, {})
        if snap.aggregator.progress.finished is not None:
            await self._aggregators.confirm_end(snap, plan)

        # 5. Follow up. No watch reports that an app's source is repaired, so that is polled.
        if not has_ended and (seconds := prerequisites.recheck_seconds(training.app)) is not None:
            return Result(requeue_at=now + seconds)
        follow_up_at = await self._follow_ups.apply(state, training)
        return Result(
            snapshot.earliest(follow_up_at, reconnect_deadline if reconnect_deadline > now else None)
        )

    async def _plan(
        self, state: TrainingState, *, may_defer: bool
    ) -> tuple[snapshot.Snapshot, desired.DesiredState] | None:
        """Return the training's snapshot and plan; None if it is deferred, or was deleted meanwhile."""
        snap = None if state.is_deleted else await self._snapshots.gather(state.run)
        if snap is None or state.is_deleted:
            return None
        if (planned := self._scheduler.plan(snap, may_defer=may_defer)) is not None:
            _, state.plan = planned
            self._trainings.update_flags(state, snap.training)
        return planned

    # ---- the steps of the controller's pass ----

    def restore_slots(self) -> None:
        """Give running trainings their slots again, before a new leader plans the waiting ones."""
        for state in self._trainings.states.values():
            training = snapshot.read_training(state.run, snapshot.UNREAD_APP)
            self._trainings.update_flags(state, training)
            self._scheduler.restore_slots(training)

    async def reconcile_due(self, moment: float) -> None:
        """Reconcile each training that is due at this time, in Unix seconds."""
        await self._restorer.prune_records()
        due = self._sort_states(self._queue.take(moment))
        may_compete = sum(not state.has_ended for state in due) > 1
        for state in due:
            await self._reconcile_and_requeue(state, may_defer=may_compete)
        for state in self._sort_states(self._scheduler.decide_deferred()):
            await self._reconcile_and_requeue(state, may_defer=False)
        self._scheduler.finish_pass()
        # After an error, a training's running aggregator may not be adopted yet.
        if not any(state.has_reconcile_error for state in self._trainings.active.values()):
            self._aggregators.deny_unknown()

    def holds_assignments(self) -> bool:
        return any(state.holds_assignments for state in self._trainings.active.values())

    async def finish_pass(self, moment: float) -> float | None:
        """Apply what depends on the plans of all trainings. Return when to do so again, in Unix seconds."""
        self._assignments.send()
        self._aggregators.stop_all_except(self._trainings.runnable)
        return await self._ttl_controller.delete_surplus(moment)

    def _sort_states(self, run_ids: Collection[str]) -> list[TrainingState]:
        """Put ended trainings last, so that after a restart the running ones do not wait for them."""
        states = (self._trainings.states[run_id] for run_id in run_ids if run_id in self._trainings.states)
        return sorted(states, key=lambda state: (state.has_ended, stores.list_order(state.key)))

    async def _reconcile_and_requeue(self, state: TrainingState, *, may_defer: bool) -> None:
        await asyncio.sleep(0)  # let sessions and heartbeats run between the plans
        if state.is_deleted:
            return
        self._trainings.active[state.run.id] = state
        try:
            state = await self._restorer.restore_run(state)
            result = await self.reconcile(state, may_defer=may_defer)
        except Exception as error:
            # One training's app or edges, or an unreachable API server, must not stop all other trainings.
            is_expected = isinstance(error, errors.KubernetesError | runtimes.RuntimeUnavailable)
            _log.warning(
                "training not reconciled",
                error=str(error),
                exc_info=None if is_expected else error,
                training=state.full_name,
            )
            state.has_reconcile_error, state.holds_assignments = True, False
            requeue_at: float | None = self._now() + RETRY_SECONDS
        else:
            state.has_reconcile_error, state.holds_assignments = False, result.holds_assignments
            requeue_at = snapshot.earliest(result.requeue_at, state.plan.recheck_at if state.plan else None)
        if not state.is_deleted:
            self._queue.add_at(state.run.id, requeue_at)
            if self._is_finished(state):
                self._trainings.make_dormant(state)

    def _is_finished(self, state: TrainingState) -> bool:
        """Return whether only an event about this very training, or its timer, can change its plan."""
        is_pending = state.has_reconcile_error or state.holds_assignments
        if not state.has_ended or is_pending or self._aggregators.exists(state.run.id):
            return False
        return self._restorer.is_recorded(state)


def _was_running(training: snapshot.Training) -> bool:
    """Return whether the status shows progress that a plan without the aggregator's report would erase."""
    is_blocked = training.has_begun and training_status.is_blocked(training.status)
    return training.status.phase == reasons.TrainingPhase.RUNNING or is_blocked
