"""Records completed trainings, so that they do not train again when their object is created again.

A backup restores a FederatedTraining without its status, and a GitOps tool creates it again after its
`ttlSecondsAfterFinished`. So a record of each completed training remains: a ConfigMap in its namespace. It is
deleted when a user deletes the training, or by `record_expiry`.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import Mapping
from typing import Any

from coordinator.models import training_status
from coordinator.operator.controllers.training_cache import TrainingState
from coordinator.operator.planning import (
    snapshot,
)
from coordinator.operator.storage import (
    cluster_objects,
    finished_records,
    record_expiry,
)
from federation.api import training as training_api
from federation.api.statuses import reasons
from federation.kube import errors, stores
from federation.telemetry import logs

_log = logs.get_logger(__name__)

_LIFETIME_FIELDS = frozenset(
    {
        "ttlSecondsAfterFinished",
        "retrainPolicy",
        "retry",
        "discardRun",
        "suspend",
        "stop",
        "activeDeadlineSeconds",
        "preRunningDeadlineSeconds",
    }
)
"""Fields that do not affect what is trained."""

_RECREATION_NOTE = (
    " This is the status of an earlier training of the same name and spec. To train again, delete this "
    "object and create it again."
)


class FinalStatuses:
    def __init__(self, store: stores.Store) -> None:
        self._store = store
        self._deletions: dict[stores.Key, asyncio.Task[None]] = {}

    async def load(self, state: TrainingState) -> training_status.Status | None:
        """Return the recorded status if a new object has the name and the spec of a completed training.

        Raises: KubernetesError, so that the training does not start before this is known.
        """
        resource, record_key = state.run.resource, _build_record_key(state)
        if state.run.status.phase is not None or state.lacks_final_status:
            return None
        if record_key in self._deletions:  # a user has just deleted the earlier object, to train again
            await asyncio.wait({self._deletions[record_key]})
        config_map = await stores.find(self._store, *record_key) or {}
        if config_map:
            with contextlib.suppress(errors.NotFound):
                await record_expiry.mark_used(self._store, config_map)
        with contextlib.suppress(KeyError, TypeError, ValueError):  # there is no record, or it was edited
            record = json.loads(config_map["data"][finished_records.KEY])
            recorded = training_api.read_status(record["status"])
            if snapshot.is_over(recorded) and _read_task(record["spec"]) == _read_task(resource["spec"]):
                return _adapt_to_new_object(recorded, resource["metadata"]["generation"])
        state.lacks_final_status = True
        return None

    async def save(self, state: TrainingState, new_status: training_status.Status) -> None:
        """Record a training if this status completes it. A refusal of the API server is only logged.

        Raises: KubernetesError after a transient error. Without its record, the training could run again.
        """
        completed = reasons.TrainingPhase.COMPLETED
        if new_status.phase != completed or state.run.status.phase == completed:
            return
        record_key = _build_record_key(state)
        content = {"spec": state.run.resource["spec"], "status": new_status.manifest(defaults=False)}
        data = {finished_records.KEY: json.dumps(content)}
        try:
            with contextlib.suppress(errors.NotFound):
                await self._store.delete(*record_key)
            await self._store.create(cluster_objects.manifest(record_key, "record") | {"data": data})
        except (errors.Forbidden, errors.Invalid, errors.NotFound) as error:
            _log.warning("completed training not recorded", uid=state.run.id, error=str(error))

    def on_training_deleted(self, state: TrainingState) -> None:
        """Delete the record, unless the hub itself has deleted the training."""
        if state.is_expired or not snapshot.is_over(state.run.status):
            return
        record_key = _build_record_key(state)
        task = self._deletions[record_key] = asyncio.create_task(self._delete(state))
        task.add_done_callback(lambda _: self._deletions.pop(record_key, None))

    async def _delete(self, state: TrainingState) -> None:
        try:
            with contextlib.suppress(errors.NotFound):
                await self._store.delete(*_build_record_key(state))
        except errors.KubernetesError as error:
            _log.warning("record not removed", training=state.full_name, error=str(error))


def _adapt_to_new_object(recorded: training_status.Status, generation: int) -> training_status.Status:
    observed = {"observed_generation": generation}
    conditions = tuple(
        entry.model_copy(update={**observed, "message": f"{entry.message}{_RECREATION_NOTE}"})
        if entry.type == reasons.TrainingCondition.COMPLETED
        else entry
        for entry in recorded.conditions
    )
    # Users can edit the record, so it must not choose the run's id.
    return recorded.model_copy(
        update={**observed, "conditions": conditions, "run": None, "original_uid": None}
    )


def _build_record_key(state: TrainingState) -> stores.Key:
    return finished_records.key_of(state.key.namespace, state.key.name)


def _read_task(spec: Mapping[str, Any]) -> training_api.FederatedTrainingSpec:
    """Return the part of the spec that affects the training, with the defaults of this version."""
    return training_api.FederatedTrainingSpec.model_validate(
        {name: value for name, value in spec.items() if name not in _LIFETIME_FIELDS}
    )
