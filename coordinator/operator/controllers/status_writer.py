"""Writes a training's status, and records an Event for each change that users should see."""

from __future__ import annotations

from collections.abc import Sequence

from coordinator.models import training_status
from coordinator.operator.controllers.final_statuses import FinalStatuses
from coordinator.operator.controllers.training_cache import TrainingCache, TrainingState
from coordinator.operator.controllers.work_queue import WorkQueue
from coordinator.operator.kube import events
from coordinator.operator.planning import (
    desired,
    run_identity,
    snapshot,
    status,
    status_events,
)
from federation.kube import errors, stores
from federation.system import failpoints
from federation.telemetry import logs

_log = logs.get_logger(__name__)


class StatusWriter:
    def __init__(
        self,
        store: stores.Store,
        recorder: events.Recorder,
        trainings: TrainingCache,
        final_statuses: FinalStatuses,
        queue: WorkQueue,
    ) -> None:
        self._store = store
        self._recorder = recorder
        self._trainings = trainings
        self._final_statuses = final_statuses
        self._queue = queue

    async def update(self, state: TrainingState, snap: snapshot.Snapshot, plan: desired.DesiredState) -> bool:
        """Write the status of a plan if it has changed. Return False after a conflict."""
        previous, rendered = snap.training.status, status.render(snap, plan)
        # An API server may fill in defaults or drop fields, so the last write is compared too.
        if rendered == previous or state.last_write == (rendered, previous) or state.is_deleted:
            return True
        run = state.run
        await self._final_statuses.save(state, rendered)
        if not await self.replace(state, rendered, based_on=run):
            return False
        if _has_transition(previous, rendered):
            self._queue.add([run.id])  # the planner reads the phase and the conditions
        await self.record_events(state, status_events.between(previous, rendered))
        if rendered.phase != previous.phase:
            _log.info(
                "training changed phase",
                training=state.full_name,
                previous=str(previous.phase or ""),
                state=str(rendered.phase),
                reason=training_status.explanation(rendered).reason,
            )
        return True

    async def replace(
        self, state: TrainingState, new_status: status.Status, *, based_on: run_identity.Run
    ) -> bool:
        """Replace the status of the same run. Return False if the object has changed since `based_on`."""
        try:
            stored = await self._store.replace_status(
                *state.key, new_status.manifest(defaults=False), stores.version_of(based_on.resource)
            )
        except (errors.Conflict, errors.NotFound):
            return False
        failpoints.reach("coordinator.status-written")
        stored_run = self._trainings.read_run(stored)
        state.last_write = new_status, stored_run.status
        # The watch's report of this write is then no change, and causes no further reconcile.
        self._trainings.update("MODIFIED", stored_run)
        return True

    async def record_events(self, state: TrainingState, records: Sequence[status_events.Record]) -> None:
        for event in records:
            type_ = "Warning" if event.warning else "Normal"
            try:
                await self._recorder.record(
                    state.key, state.run.object_uid, type_, event.reason, event.message
                )
            except errors.KubernetesError as error:
                _log.warning("event not recorded", error=str(error), training=state.full_name)
                return


def _has_transition(previous: status.Status, current: status.Status) -> bool:
    """Return whether the phase or a condition has changed, apart from its message."""
    previous_conditions, current_conditions = (
        [(entry.type, entry.status, entry.reason) for entry in conditions]
        for conditions in (previous.conditions, current.conditions)
    )
    return previous.phase != current.phase or previous_conditions != current_conditions
