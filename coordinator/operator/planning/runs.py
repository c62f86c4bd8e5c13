"""Decides what happens to trainings that have ended: they train again, or are deleted. Pure.

With `spec.retrainPolicy: OnChange` a change of the spec begins another run. Each run has its own id, so hub
and edges treat it as another training of this name, with its own aggregator and journal. Its model is stored
as another version beside the earlier ones. A failed run that can continue keeps its rounds if only fields
change that may change during a run. Both rules follow from the `Change` of each field.

Otherwise its object is deleted after `spec.ttlSecondsAfterFinished`, or when its namespace has too many
finished trainings. Its model stays.

`spec.discardRun` refers to one run, so that a setting left in Git cannot delete the rounds of a later one.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Mapping
from typing import Any

import pydantic
from pydantic.fields import FieldInfo

from coordinator.models import last_copy, training_status
from coordinator.models.training_view import Training
from coordinator.operator.planning import run_identity, snapshot
from federation.api import meta
from federation.api import training as api
from federation.api.statuses import reasons

_STORED_KEEP_ROUNDS = 3
_FIXED = frozenset({meta.Change.NEVER, meta.Change.UNTIL_STARTED})


def _read_change(field: FieldInfo) -> meta.Change:
    return next(doc.change for doc in field.metadata if isinstance(doc, meta.Doc))


_NOT_TRAINED = frozenset(
    name
    for name, field in api.FederatedTrainingSpec.model_fields.items()
    if _read_change(field) is meta.Change.ANY_TIME
)
"""Fields that do not affect what is trained. Any other applies from a round or a start."""


def digest(spec: api.FederatedTrainingSpec) -> str:
    """Return the digest of what a spec trains.

    Fields with their default do not count, so that a release with more fields gives the same digest.
    """
    return _hash(_dump(_omit_stored_defaults(spec), exclude=set(_NOT_TRAINED)))


def _omit_stored_defaults(spec: api.FederatedTrainingSpec) -> api.FederatedTrainingSpec:
    """Earlier CRDs have written these values into every spec, and their digests do not include them."""
    if spec.round.minimum_fraction == "0":
        spec = spec.model_copy(update={"round": spec.round.model_copy(update={"minimum_fraction": None})})
    if spec.clusters.minimum == 1:
        spec = spec.model_copy(update={"clusters": spec.clusters.model_copy(update={"minimum": None})})
    if spec.model.keep_rounds == _STORED_KEEP_ROUNDS:
        spec = spec.model_copy(update={"model": spec.model.model_copy(update={"keep_rounds": None})})
    return spec


def digest_fixed_fields(spec: api.FederatedTrainingSpec) -> str:
    """Return the digest of the fields that cannot change during a run."""
    return _hash(_select_fixed(spec))


def _select_fixed(model: pydantic.BaseModel) -> dict[str, Any]:
    fields: dict[str, Any] = {}
    for name, field in type(model).model_fields.items():
        value, change = getattr(model, name), _read_change(field)
        if isinstance(value, pydantic.BaseModel) and change is not meta.Change.NEVER:
            if parts := _select_fixed(value):
                fields[field.alias or name] = parts
        elif change in _FIXED:
            fields |= _dump(model, include={name})
    return fields


def _dump(model: pydantic.BaseModel, **selection: Any) -> dict[str, Any]:
    return model.model_dump(mode="json", by_alias=True, exclude_defaults=True, exclude_none=True, **selection)


def _hash(fields: Mapping[str, Any]) -> str:
    text = json.dumps(fields, sort_keys=True, separators=(",", ":"))
    return f"sha256:{hashlib.sha256(text.encode()).hexdigest()}"


def retrains_on_change(spec: api.FederatedTrainingSpec) -> bool:
    """Return whether a change of this spec begins another run after the end."""
    return spec.retrain_policy is api.RetrainPolicy.ON_CHANGE


def is_due(training: snapshot.Training) -> bool:
    """Return whether the next run begins now. That deletes the journal of the last one."""
    if not is_requested(training):
        return False
    may_discard = training.spec.discard_run == run_identity.count_runs(training.status)
    return may_discard or not last_copy.must_keep_journal(training.spec, training.status)


def is_requested(training: snapshot.Training) -> bool:
    """Return whether a training has ended and should train again, because its spec has changed since."""
    return training.has_ended and needs_new_run(training.spec, training.status)


def needs_new_run(spec: api.FederatedTrainingSpec, status: api.FederatedTrainingStatus) -> bool:
    """Return whether this spec begins another run after the one that has ended with this status."""
    if not retrains_on_change(spec) or spec.stop or status.spec_digest in (None, digest(spec)):
        return False
    return not _can_continue(spec, status)


def _can_continue(spec: api.FederatedTrainingSpec, status: api.FederatedTrainingStatus) -> bool:
    """Whether a run has failed after its start, and a retry can continue it with this spec."""
    is_gone = training_status.explanation(status).reason == reasons.TrainingReason.JOURNAL_GONE
    if not training_status.may_retry(status) or not status.current_round or is_gone:
        return False
    total = status.round.total if status.round else None
    if spec.strategy is not None and spec.strategy.rounds < (total or 0):
        return False
    return status.fixed_spec_digest == digest_fixed_fields(spec)


def find_completed_model(status: api.FederatedTrainingStatus) -> api.ModelStatus | None:
    """Return the model of the last completed run. A failed run may have stored one of its few rounds."""
    if status.phase == reasons.TrainingPhase.COMPLETED and status.model is not None:
        return status.model
    return None if status.run is None else status.run.last_completed_model


def next_status(status: api.FederatedTrainingStatus, now: float) -> api.FederatedTrainingStatus:
    """Return the first status of the next run. The last model stays in it until there is another one."""
    run = api.RunStatus(
        number=run_identity.count_runs(status) + 1,
        created_at=snapshot.status_time(now),
        last_completed_model=find_completed_model(status),
    )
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

    Invariant: trainings that are running or waiting are never included. After the returned ones are deleted,
    the result is empty.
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
