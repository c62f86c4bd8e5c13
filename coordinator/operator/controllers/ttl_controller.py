"""Deletes trainings that have ended, after their TTL or beyond the hub's history limit. Their models stay.

A training with `retrainPolicy: OnChange` keeps its object, and loses only its logs and its history of rounds.
"""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Callable

from coordinator.models import last_copy, model_uses, training_view
from coordinator.operator.aggregators import aggregator_workloads
from coordinator.operator.aggregators.exports import Exports
from coordinator.operator.controllers.aggregator_control import AggregatorControl
from coordinator.operator.controllers.training_cache import TrainingCache, TrainingState
from coordinator.operator.controllers.work_queue import RETRY_SECONDS
from coordinator.operator.kube import round_history
from coordinator.operator.planning import (
    runs,
    snapshot,
)
from coordinator.operator.storage import (
    previous_logs,
)
from federation.api import training as training_api
from federation.kube import errors, stores
from federation.runtime import pods
from federation.telemetry import logs

_log = logs.get_logger(__name__)

IN_USE_SECONDS = 60.0
"""After how long a training is looked at again whose time is over, but which is still needed."""

EXPORT_SECONDS = 86_400.0
"""How long after its end a training stays for an experiment tracker that fails."""


class TtlController:
    """Decides how long an ended training lives.

    history_limit: how many finished trainings are kept in each namespace; None for all.
    """

    def __init__(
        self,
        store: stores.Store,
        trainings: TrainingCache,
        aggregators: AggregatorControl,
        exports: Exports,
        history_limit: int | None,
        now: Callable[[], float],
    ) -> None:
        self._store = store
        self._trainings = trainings
        self._aggregators = aggregators
        self._exports = exports
        self._history_limit = history_limit
        self._now = now
        self._checked_revision = -1
        """The cache's `history_revision` for which the surplus was last computed."""
        self._check_at: float | None = None

    async def expire(self, state: TrainingState, training: snapshot.Training) -> float | None:
        """Delete a finished training whose time is over. Return when to look again, in Unix seconds."""
        expires_at = runs.expires_at(training)
        if expires_at is None or expires_at > self._now():
            return expires_at
        keeps_object = runs.retrains_on_change(training.spec)
        if self._awaits_export(state) or (not keeps_object and self._is_needed(state)):
            return self._now() + IN_USE_SECONDS
        if not keeps_object:
            await self._delete(state)
        elif not state.is_history_deleted:
            with contextlib.suppress(errors.NotFound):
                await self._store.delete(*previous_logs.key_of(training.namespace, training.name))
            await self.delete_history(state)
        return None

    async def delete_surplus(self, moment: float) -> float | None:
        """Delete finished trainings beyond the limit. Return when to look again, if one is left.

        moment: the time of the pass, in Unix seconds.
        """
        if self._history_limit is None:
            return None
        is_due = self._check_at is not None and self._check_at <= moment
        if is_due or self._checked_revision != self._trainings.history_revision:
            self._checked_revision = self._trainings.history_revision
            self._check_at = await self._delete_beyond(self._history_limit)
        return self._check_at

    async def _delete_beyond(self, limit: int) -> float | None:
        ended = {state.key: state for state in self._trainings.states.values() if state.has_ended}
        resources = [state.run.resource for state in ended.values()]
        again_at = None
        for namespace, name in runs.surplus(resources, limit):
            state = ended[stores.Key(training_view.KIND, name, namespace)]
            if self._awaits_export(state) or self._is_needed(state):
                again_at = self._now() + IN_USE_SECONDS
                continue
            try:
                await self._delete(state)
            except errors.KubernetesError as error:
                _log.warning("finished training not deleted", error=str(error), training=state.full_name)
                again_at = self._now() + RETRY_SECONDS
        return again_at

    async def delete_history(self, state: TrainingState) -> None:
        """Delete a run's log and its history of rounds. The journal of a failed run stays for a retry."""
        namespace = state.key.namespace
        with contextlib.suppress(errors.NotFound):
            log_name = pods.log_name(aggregator_workloads.workload_name(state.run.id))
            await self._store.delete("ConfigMap", log_name, namespace)
        with contextlib.suppress(errors.NotFound):
            for number in itertools.count():
                part_name = round_history.part_name(state.run.object_uid, number)
                await self._store.delete("ConfigMap", part_name, namespace)
        state.is_history_deleted = True

    def _awaits_export(self, state: TrainingState) -> bool:
        """Return whether the last export to its experiment tracker is incomplete. A deletion would end it."""
        ended_at = state.run.status.completed_at
        is_recent = ended_at is not None and self._now() < ended_at.timestamp() + EXPORT_SECONDS
        return is_recent and self._exports.is_incomplete(state.run.id)

    def _is_needed(self, state: TrainingState) -> bool:
        """Return whether only its journal has its rounds, or another training may yet start from it."""
        spec, _ = training_api.read_spec(state.run.resource["spec"])
        return last_copy.must_keep_journal(spec, state.run.status) or any(
            key.namespace == state.key.namespace and model_uses.first_training(resource) == state.key.name
            for key, resource in self._trainings.resources.items()
        )

    async def _delete(self, state: TrainingState) -> None:
        """Delete a finished training, but not a newer one with the same name."""
        if state.is_deleted or not snapshot.is_over(state.run.status):
            return
        if self._aggregators.exists(state.run.id):
            return  # its end triggers the next reconcile
        _log.info("finished training deleted", training=state.full_name)
        state.is_expired = True
        with contextlib.suppress(errors.NotFound, errors.Conflict):
            await self._store.delete(*state.key, uid=state.run.object_uid)
