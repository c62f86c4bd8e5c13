"""What follows the end of a training: its object is deleted, trains again, or stays completed.

A backup restores a FederatedTraining without its status, and a GitOps tool creates it again after it was
deleted because of its `ttlSecondsAfterFinished`. So a record of each completed training remains: a ConfigMap
in its namespace. It is deleted when a user deletes the training, or by `record_expiry`.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import json
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from coordinator.operator.planning import runs, snapshot
from coordinator.operator.storage import cluster_objects, finished_records, previous_logs, record_expiry
from coordinator.operator.trainings import aggregator_workloads, exports
from federation.api import reasons
from federation.api import training as api
from federation.kube import errors, round_history, stores
from federation.models import last_copy, model_uses
from federation.models.training_view import Training
from federation.runtime import pods
from federation.telemetry import logs

_log = logs.get_logger(__name__)

RETRY_SECONDS = 5.0
"""After how long a deletion is tried again that the store refused."""

IN_USE_SECONDS = 60.0
"""After how long a training is looked at again whose time is over, but which is still needed."""

EXPORT_SECONDS = 86_400.0
"""How long after its end a training stays for an experiment tracker that fails."""

_HOW_LONG = frozenset(
    {
        "ttlSecondsAfterFinished",
        "retrainPolicy",
        "retry",
        "suspend",
        "stop",
        "activeDeadlineSeconds",
        "preRunningDeadlineSeconds",
    }
)
"""Fields that do not affect what is trained."""

_AGAIN = (
    " This is the status of an earlier training of the same name and spec. To train again, delete this "
    "object and create it again."
)


class TtlController:
    """Records completed trainings, and does what follows the end of any training.

    trainings: the known FederatedTrainings.
    history_limit: how many finished trainings are kept in each namespace; None for all.
    on_change: called with a training that begins again.
    """

    def __init__(
        self,
        store: stores.Store,
        trainings: Mapping[stores.Key, stores.Object],
        aggregators: aggregator_workloads.Workloads,
        trackers: exports.Exports,
        now: Callable[[], float],
        history_limit: int | None,
        *,
        on_change: Callable[[stores.Change], None],
    ) -> None:
        self._store = store
        self._trainings = trainings
        self._aggregators = aggregators
        self._trackers = trackers
        self._now = now
        self._kept = history_limit
        self._on_change = on_change
        self._asked: set[str] = set()
        self._expired: set[str] = set()
        """The uids of trainings that the hub itself deletes. Their records stay."""
        self._cleared: set[str] = set()
        self._forgetting: dict[stores.Key, asyncio.Task[None]] = {}

    async def run(self) -> None:
        """Delete old records until cancelled."""
        await record_expiry.run(self._store, self._now)

    async def recall(self, resource: stores.Object) -> api.FederatedTrainingStatus | None:
        """Return the recorded status of a new object whose training was completed before; None for other
        objects.

        Raises: KubernetesError, so that the training does not start before this is known.
        """
        uid = resource["metadata"]["uid"]
        if _has_status(resource) or uid in self._asked:
            return None
        record_key = _record_key(resource)
        if record_key in self._forgetting:
            await asyncio.wait({self._forgetting[record_key]})
        config_map = await stores.find(self._store, *record_key) or {}
        if config_map:
            with contextlib.suppress(errors.NotFound):
                await record_expiry.mark_used(self._store, config_map)
        with contextlib.suppress(KeyError, TypeError, ValueError):  # there is no record, or it was edited
            record = json.loads(config_map["data"][finished_records.KEY])
            status = api.read_status(record["status"])
            if snapshot.is_over(status) and _task(record["spec"]) == _task(resource["spec"]):
                return _restored(status, resource["metadata"]["generation"])
        self._asked.add(uid)  # only now, because the write of a recorded status may fail
        return None

    async def keep(self, resource: stores.Object, status: api.FederatedTrainingStatus) -> None:
        """Record a training that is about to be completed. If the API server rejects the record, this is only
        logged.

        Raises: KubernetesError after a transient error. Without its record, the training could run again.
        """
        before = Training(resource).phase
        completed = reasons.TrainingPhase.COMPLETED
        if status.phase != completed or before == completed:
            return
        record_key = _record_key(resource)
        data = {
            finished_records.KEY: json.dumps(
                {"spec": resource["spec"], "status": status.manifest(defaults=False)}
            )
        }
        try:
            with contextlib.suppress(errors.NotFound):
                await self._store.delete(*record_key)
            await self._store.create(cluster_objects.manifest(record_key, "record") | {"data": data})
        except (errors.Forbidden, errors.Invalid, errors.NotFound) as error:
            _log.warning("completed training not recorded", uid=resource["metadata"]["uid"], error=str(error))

    async def clear(self, training: snapshot.Training) -> None:
        """Delete what belongs to a finished training whose object stays. Its model stays too.

        That is its aggregator's log and the history of its rounds. The journal of a failed training stays
        for a retry.
        """
        if training.uid in self._cleared:
            return
        with contextlib.suppress(errors.NotFound):
            log_name = pods.log_name(aggregator_workloads.workload_name(training.uid))
            await self._store.delete("ConfigMap", log_name, training.namespace)
        with contextlib.suppress(errors.NotFound):
            for number in itertools.count():
                part_name = round_history.part_name(training.object_uid, number)
                await self._store.delete("ConfigMap", part_name, training.namespace)
        self._cleared.add(training.uid)

    def continues(self, uid: str) -> None:
        """A failed training goes on, so it will have something to clear again."""
        self._cleared.discard(uid)

    async def expire(self, key: stores.Key, training: snapshot.Training) -> float | None:
        """Delete a finished training whose time is over. Return when to look again, in Unix seconds."""
        expires_at = runs.expires_at(training)
        if expires_at is None or expires_at > self._now():
            return expires_at
        if self._awaits_export(key) or (self._is_needed(key) and not runs.counts(training.spec)):
            return self._now() + IN_USE_SECONDS
        if runs.counts(training.spec):
            if training.uid not in self._cleared:
                with contextlib.suppress(errors.NotFound):
                    await self._store.delete(*previous_logs.key_of(training.namespace, training.name))
            await self.clear(training)
        else:
            await self._delete(key)
        return None

    def _awaits_export(self, key: stores.Key) -> bool:
        """Return whether the last export to its experiment tracker is incomplete. A deletion would end it."""
        training = Training(self._trainings.get(key, {}))
        ended_at = training.status.completed_at
        is_recent = ended_at is not None and self._now() < ended_at.timestamp() + EXPORT_SECONDS
        return is_recent and self._trackers.is_incomplete(training.uid)

    def _is_needed(self, key: stores.Key) -> bool:
        """Return whether only its journal has its rounds, or another training may yet start from it."""
        training = Training(self._trainings.get(key, {}))
        if training.may_retry and last_copy.must_keep_journal(
            api.read_spec(training.spec)[0], training.status
        ):
            return True
        return any(
            other.namespace == key.namespace and model_uses.first_training(resource) == key.name
            for other, resource in self._trainings.items()
        )

    async def delete_surplus(self, finished: Iterable[stores.Key]) -> float | None:
        """Delete finished trainings beyond the limit. Return when to look again, if one is left."""
        again_at = None
        for namespace, name in runs.surplus([self._trainings[key] for key in finished], self._kept):
            key = stores.Key("FederatedTraining", name, namespace)
            if self._awaits_export(key) or self._is_needed(key):
                again_at = self._now() + IN_USE_SECONDS
                continue
            try:
                await self._delete(key)
            except errors.KubernetesError as error:
                _log.warning(
                    "finished training not deleted", error=str(error), training=f"{namespace}/{name}"
                )
                again_at = self._now() + RETRY_SECONDS
        return again_at

    async def train_again(self, key: stores.Key, training: snapshot.Training) -> bool:
        """Begin the next run of a training whose spec has changed since its end. Return whether it has."""
        resource = self._trainings.get(key)
        if resource is None or resource["metadata"]["uid"] != training.uid:
            return False
        if self._aggregators.find(training.uid) is not None or self._trackers.is_running(training.uid):
            return False  # its end triggers the next reconcile
        await self._keep_log(training)
        await self.clear(training)
        first = runs.next_status(training.status, self._now()).manifest(defaults=False)
        with contextlib.suppress(errors.NotFound, errors.Conflict):  # the newer state arrives soon
            stored = await self._store.replace_status(*key, first, stores.version_of(resource))
            _log.info("training begins again", training=f"{key.namespace}/{key.name}", uid=training.uid)
            # From here on it has another uid, so the ended run is treated as a deleted training.
            self._on_change(stores.Change("MODIFIED", stored))
            return True
        return False

    async def _keep_log(self, training: snapshot.Training) -> None:
        """Keep the aggregator's log of a run that is about to be cleared, in place of the one before it."""
        name = pods.log_name(aggregator_workloads.workload_name(training.uid))
        content = await cluster_objects.config_map(self._store, training.namespace, name, pods.LOG_KEY)
        if content:
            text = content.decode(errors="replace")
            try:
                await previous_logs.write(
                    self._store, training.namespace, training.name, text, training.object_uid
                )
            except (errors.Forbidden, errors.Invalid) as error:  # a quota must not prevent the run
                _log.warning("log not kept", uid=training.uid, error=str(error))

    async def _delete(self, key: stores.Key) -> None:
        """Delete a finished training, if it still exists, but not a newer one with the same name.

        Its aggregator is deleted first, together with its journal. That triggers the next reconcile.
        """
        resource = self._trainings.get(key)
        if resource is None or not snapshot.is_over(Training(resource).status):
            return
        uid = resource["metadata"]["uid"]
        if self._aggregators.find(uid) is not None:
            return
        _log.info("finished training deleted", training=f"{key.namespace}/{key.name}")
        self._expired.add(uid)
        with contextlib.suppress(errors.NotFound, errors.Conflict):
            await self._store.delete(*key, uid=resource["metadata"].get(runs.OBJECT_UID, uid))

    def deleted(self, resource: stores.Object) -> None:
        """Delete the record of a training that a user has deleted."""
        metadata = resource["metadata"]
        self._asked.discard(metadata["uid"])
        self._cleared.discard(metadata["uid"])
        if metadata["uid"] in self._expired:
            self._expired.discard(metadata["uid"])
        elif snapshot.is_over(Training(resource).status):
            record_key = _record_key(resource)
            task = self._forgetting[record_key] = asyncio.create_task(self._forget(resource))
            task.add_done_callback(lambda _: self._forgetting.pop(record_key, None))

    async def _forget(self, resource: stores.Object) -> None:
        try:
            with contextlib.suppress(errors.NotFound):
                await self._store.delete(*_record_key(resource))
        except errors.KubernetesError as error:
            key = stores.key_of(resource)
            _log.warning("record not removed", training=f"{key.namespace}/{key.name}", error=str(error))


def _has_status(resource: stores.Object) -> bool:
    """Return whether the hub has written the object's status. The API server fills in a default."""
    return Training(resource).status.phase is not None


def _restored(status: api.FederatedTrainingStatus, generation: int) -> api.FederatedTrainingStatus:
    observed = {"observed_generation": generation}
    conditions = tuple(
        entry.model_copy(update={**observed, "message": f"{entry.message}{_AGAIN}"})
        if entry.type == reasons.TrainingCondition.COMPLETED
        else entry
        for entry in status.conditions
    )
    # Users can edit this record, so it must not choose the uid.
    return status.model_copy(update={**observed, "conditions": conditions, "run": None, "original_uid": None})


def _record_key(training: stores.Object) -> stores.Key:
    _, name, namespace = stores.key_of(training)
    return finished_records.key_of(namespace, name)


def _task(spec: Mapping[str, Any]) -> api.FederatedTrainingSpec:
    """Return the part of the spec that affects the training, with the defaults of this version."""
    return api.FederatedTrainingSpec.model_validate(
        {name: value for name, value in spec.items() if name not in _HOW_LONG}
    )
