"""Decides whether a failed training can continue, and with which status it does. Pure.

A user raises `spec.retry`. The training keeps its uid, so the next aggregator resumes from its journal, and
the clients from their saved state. Meanwhile the edges keep their assignments, marked as failed.

`status.retry` is the highest `spec.retry` that the hub has seen. A failed training has the field only if it
can continue. Version 0.6.0 wrote none, and has deleted the journal's arrays and the clients' state.
"""

from __future__ import annotations

from coordinator.models import training_status
from coordinator.operator.planning import members, runs, snapshot
from federation.api import meta
from federation.api import training as training_api
from federation.api.statuses import conditions, reasons

Condition = reasons.TrainingCondition
Reason = reasons.TrainingReason

_LASTING_CONDITIONS = frozenset({Condition.ACCEPTED, Condition.DIVERGED, Condition.EVALUATED})


def is_possible(snap: snapshot.Snapshot) -> bool:
    """Return whether the training could continue if it failed now.

    A confidential aggregator has no journal on a disk, and a model service repeats its evaluation itself.
    """
    training = snap.training
    has_journal = training.spec.confidential is None and training.evaluates is None
    return snap.limits.retries_failed_trainings and has_journal and not training.spec.stop


def is_awaited(training: snapshot.Training) -> bool:
    """Return whether the training has failed, and a user may still continue it."""
    return training_status.may_retry(training.status) and not training.spec.stop


def must_resume(status: training_api.FederatedTrainingStatus) -> bool:
    """Return whether a retry has promised a round that no aggregator has reached since."""
    if not status.retry or status.round is None or status.current_round <= 1:
        return False
    not_failed, round_began_at = status.condition(Condition.FAILED), status.round.started_at
    return not not_failed.type or round_began_at is None or round_began_at <= not_failed.last_transition_time


def is_due(training: snapshot.Training) -> bool:
    """Return whether a user has asked to continue. A spec that trains something else begins a new run."""
    is_requested = (training.spec.retry or 0) > (training.status.retry or 0)
    return is_awaited(training) and is_requested and not runs.is_requested(training)


def count(snap: snapshot.Snapshot, *, has_failed: bool) -> int | None:
    """Return `status.retry`."""
    highest = max(snap.training.spec.retry or 0, snap.training.status.retry or 0)
    if has_failed:
        return highest if is_possible(snap) else None
    return highest or None


def has_worked(entry: training_api.ClusterStatus) -> bool:
    """Return whether a cluster's client may have saved state. A restarted aggregator knows only a part."""
    has_signs = entry.last_update_at or entry.bytes_down or entry.examples is not None
    return (members.is_member(entry) or bool(has_signs)) and entry.state != reasons.ClusterState.LEFT


def next_status(training: snapshot.Training, now: float) -> training_api.FederatedTrainingStatus:
    """Return the status with which a failed training continues: that of a pause, so that it waits for its
    clusters and slots. Without the condition Suspended, its deadlines begin again.
    """
    status = training.status
    reason = Reason.WAITING_FOR_CLUSTERS if training.has_begun else Reason.NOT_STARTED
    message = "spec.retry was raised, so the training continues."
    waits = [
        conditions.condition(type_, False, reason, message)
        for type_ in (Condition.QUORUM_REACHED, Condition.RUNNING)
    ]
    waits += conditions.common(conditions.Progress.RECONCILING, reason, message)
    asked_again = {"state": reasons.ClusterState.SELECTED, "reason": None, "message": None}
    return status.model_copy(
        update={
            "observed_generation": training.generation,
            "phase": reasons.TrainingPhase.WAITING,
            "conditions": (
                *(entry for entry in status.conditions if entry.type in _LASTING_CONDITIONS),
                *map(meta.Condition.model_validate, conditions.merge((), waits, training.generation, now)),
            ),
            "completed_at": None,
            "ending": None,
            "clusters": tuple(
                entry.model_copy(update=asked_again)
                for entry in status.clusters
                if members.is_member(entry) or has_worked(entry)
            ),
            # Another training must not start from the model of an unfinished one.
            "model": status.model if status.run else None,
            "earlier_model": status.model,
            "retry": training.spec.retry,
            "summary": None,
        }
    )
