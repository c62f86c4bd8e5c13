"""Decides what happens to trainings that have ended: they train again, or are deleted. Pure.

With `spec.retrainPolicy: OnChange` such a change begins another run. Each run has its own uid, so that hub
and edges treat it as another training of this name, with its own aggregator and journal. Its model is stored
as another version beside the earlier ones.

Otherwise its object is deleted after `spec.ttlSecondsAfterFinished`, or when its namespace has too many
finished trainings. Its model stays.
"""

from __future__ import annotations

import hashlib
import json
import uuid
from collections.abc import Iterable, Mapping
from typing import Any

from coordinator.operator.planning import snapshot
from federation.api import meta
from federation.api import training as api
from federation.models import last_copy
from federation.models.training_view import Training

OBJECT_UID = "objectUid"
"""The key of metadata for the uid that the API server gave the object, where `uid` is that of the run."""
ORIGINAL_UID = "originalUid"
"""The key of a status for the uid that a restored training had first; see `storage.restored_trainings`."""
ORIGINAL_CREATED_AT = "originalCreatedAt"
"""The key of a status for the time at which a restored training was created first."""

_NOT_TRAINED = frozenset(
    {"ttl_seconds_after_finished", "signatures", "suspend", "retrain_policy", "tracking", "purpose"}
    | {"active_deadline_seconds", "pre_running_deadline_seconds", "retry"}
)
"""Fields that do not affect what is trained."""


def original_uid(training: Mapping[str, Any]) -> str:
    """Return the uid of a FederatedTraining's first run: the object's own, unless it was restored."""
    metadata, status = training["metadata"], Training(training).status
    return str(status.original_uid or metadata.get(OBJECT_UID) or metadata["uid"])


def origin(training: Mapping[str, Any]) -> dict[str, str]:
    """Return the fields of the status with which a copy of this FederatedTraining continues it."""
    status, fields = Training(training).status, {ORIGINAL_UID: original_uid(training)}
    if status.original_created_at is not None:
        fields[ORIGINAL_CREATED_AT] = meta.timestamp(status.original_created_at)
    elif status.original_uid is None and (created_at := training["metadata"].get("creationTimestamp")):
        # With an original uid, an earlier version has restored the training and has lost the time.
        fields[ORIGINAL_CREATED_AT] = created_at
    return fields


def uid(training: Mapping[str, Any]) -> str:
    """Return the uid of a FederatedTraining's current run."""
    first_uid, number = original_uid(training), _number(Training(training).status)
    return first_uid if number == 1 else str(uuid.uuid5(uuid.NAMESPACE_OID, f"{first_uid}/{number}"))


def _number(status: api.FederatedTrainingStatus) -> int:
    return max(status.run.number, 1) if status.run else 1


def of_run(training: dict[str, Any], previous: Mapping[str, Any] | None = None) -> dict[str, Any]:
    """Return a FederatedTraining of the API server with the uid of its current run, and with a typed status.

    The controller keeps the result, so that it reads each status once, and not for each plan.

    previous: the last result for this name. An object keeps its original uid if a backup tool overwrites its
    status.
    """
    metadata = training["metadata"]
    if "uid" not in metadata:
        return training
    object_uid = metadata.get(OBJECT_UID) or metadata["uid"]
    if previous is not None and previous["metadata"][OBJECT_UID] != object_uid:
        previous = None
    version = metadata.get("resourceVersion")
    if previous is not None and version and previous["metadata"].get("resourceVersion") == version:
        status = previous["status"]  # the watch repeats what the hub has written
    else:
        status = api.read_status(training.get("status"))
    if previous is not None and original_uid(previous) != object_uid:
        created_at = previous["status"].original_created_at
        status = status.model_copy(
            update={"original_uid": original_uid(previous), "original_created_at": created_at}
        )
    training = training | {"status": status}
    return {**training, "metadata": {**metadata, "uid": uid(training), OBJECT_UID: object_uid}}


def digest(spec: api.FederatedTrainingSpec) -> str:
    """Return the digest of what a spec trains.

    Fields with their default do not count, so that a release with more fields gives the same digest.
    """
    fields = spec.model_dump(
        mode="json", by_alias=True, exclude=set(_NOT_TRAINED), exclude_defaults=True, exclude_none=True
    )
    text = json.dumps(fields, sort_keys=True, separators=(",", ":"))
    return f"sha256:{hashlib.sha256(text.encode()).hexdigest()}"


def counts(spec: api.FederatedTrainingSpec) -> bool:
    """Return whether a change of this spec begins another run after the end."""
    return spec.retrain_policy is api.RetrainPolicy.ON_CHANGE


def is_due(training: snapshot.Training) -> bool:
    """Return whether the next run begins now. That deletes the journal of the last one."""
    return is_requested(training) and not last_copy.must_keep_journal(training.spec, training.status)


def is_requested(training: snapshot.Training) -> bool:
    """Return whether a training has ended and should train again, because its spec has changed since."""
    trained = training.status.spec_digest
    if not counts(training.spec) or trained is None or training.spec.stop:
        return False
    return training.has_ended and digest(training.spec) != trained


def next_status(status: api.FederatedTrainingStatus, now: float) -> api.FederatedTrainingStatus:
    """Return the first status of the next run. The last model stays in it until there is another one."""
    run = api.RunStatus(number=_number(status) + 1, created_at=snapshot.status_time(now))
    return api.FederatedTrainingStatus(
        observed_generation=meta.NOT_OBSERVED,
        run=run,
        model=status.model,
        earlier_model=status.model,
        original_uid=status.original_uid,
        original_created_at=status.original_created_at,
    )


Place = tuple[str, str]
"""Namespace and name."""


def surplus(trainings: Iterable[Mapping[str, Any]], history_limit: int | None) -> tuple[Place, ...]:
    """Return the finished trainings beyond `history_limit` in each namespace, oldest first. history_limit:
    None for no limit.

    Law: trainings that are running or waiting are never included. After the returned ones are deleted, the
    result is empty.
    """
    if history_limit is None:
        return ()
    finished: dict[str, list[tuple[str, str]]] = {}
    for resource in trainings:
        training = Training(resource)
        again = resource.get("spec", {}).get("retrainPolicy") == api.RetrainPolicy.ON_CHANGE
        if snapshot.is_over(training.status) and not again:  # a GitOps tool would create it again
            finished.setdefault(training.namespace, []).append((training.ended_at or "", training.name))
    return tuple(
        (namespace, name)
        for namespace, ended in sorted(finished.items())
        for _, name in sorted(ended)[: max(len(ended) - history_limit, 0)]
    )


def expires_at(training: snapshot.Training) -> float | None:
    """Return when a finished training is to be deleted, in Unix seconds; None for never, or not yet.

    If the object was created after the end, from a backup or by a GitOps tool, its own creation time is used.
    """
    seconds, completed = training.spec.ttl_seconds_after_finished, training.status.completed_at
    if seconds is None or completed is None:
        return None
    return max(completed.timestamp(), training.created_at) + seconds
