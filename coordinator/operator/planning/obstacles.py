"""Finds why a training makes no progress although its aggregator should run. Pure.

The condition Blocked names the obstacle at once. Most obstacles go within seconds, such as a claim that is
not bound yet. So the phase changes to Waiting only after PATIENCE_SECONDS.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence

from coordinator.operator.planning import selection, snapshot
from federation.api import sentences
from federation.api.statuses import reasons

Reason = reasons.TrainingReason

PATIENCE_SECONDS = 30.0
"""Half of the minute within which a status shows a standstill. Kubernetes may need the rest to report it."""

_WORK = frozenset({Reason.RESUMING, Reason.FETCHING_PACKAGES, Reason.UNPACKING_PACKAGES})
"""What delays the rounds but is progress, however long it takes."""


@dataclasses.dataclass(frozen=True)
class Obstacle:
    """Why a training stands still. shown_at: when its phase says so, in Unix seconds."""

    reason: str
    message: str
    shown_at: float


def find(
    snap: snapshot.Snapshot, memberships: Sequence[selection.Membership], *, has_quorum: bool
) -> Obstacle | None:
    """Return the first obstacle: one of the aggregator, of the needed clusters, or of the app."""
    problem = _of_aggregator(snap.aggregator)
    if problem is None and snap.stands_by and not is_on_the_hub(snap.aggregator):
        problem = _of_queues(memberships)
    if problem is None and not has_quorum:
        problem = _of_clusters(memberships)
    if problem is None:
        problem = _of_progress(snap.aggregator)
    if problem is None:
        return None
    blocked = snap.training.status.condition(reasons.TrainingCondition.BLOCKED)
    since = blocked.last_transition_time.timestamp() if blocked.status == "True" else snap.now
    return Obstacle(problem.reason, sentences.sentence(problem.message), since + PATIENCE_SECONDS)


def is_on_the_hub(aggregator: snapshot.Aggregator) -> bool:
    """Return whether the aggregator cannot work, whatever the clusters do.

    A lost one does not count: it may still work with its clients, and is replaced within minutes.
    """
    problem = _of_aggregator(aggregator)
    if problem is not None:
        return problem.reason != Reason.AGGREGATOR_LOST
    return aggregator.progress.reason in (Reason.STORAGE_FULL, Reason.STORAGE_UNAVAILABLE)


def about_pod(waiting: snapshot.Problem) -> str:
    return f"The aggregator cannot run yet ({waiting.reason}): {waiting.message}"


def _of_aggregator(aggregator: snapshot.Aggregator) -> snapshot.Problem | None:
    if aggregator.waiting is not None:
        return snapshot.Problem(aggregator.waiting.reason, about_pod(aggregator.waiting))
    recovering = aggregator.recovering
    if recovering is None or recovering.reason in _WORK:
        return None
    if recovering.reason == Reason.STARTING:  # the API server has refused its first Job
        return snapshot.Problem(reasons.ClusterReason.NOT_ADMITTED, recovering.message)
    return recovering


def _of_queues(memberships: Sequence[selection.Membership]) -> snapshot.Problem | None:
    reason = selection.Reason.TOO_MANY_TRAININGS
    queued = [membership for membership in memberships if membership.reason == reason]
    if not queued:
        return None
    first, names = queued[0], sentences.listed([membership.cluster for membership in queued])
    return snapshot.Problem(
        reason, f"The training waits for slots at {names}. {first.cluster}: {first.message}"
    )


def _of_clusters(memberships: Sequence[selection.Membership]) -> snapshot.Problem | None:
    """Return the problem of the first cluster whose client is held or lost. A starting one is no obstacle."""
    held = reasons.CLIENT_HELD | {selection.Reason.AGGREGATOR_UNREACHABLE}
    absent = [
        membership
        for membership in memberships
        if membership.placed and (membership.state is selection.State.LOST or membership.reason in held)
    ]
    if not absent:
        return None
    first, names = absent[0], sentences.listed([membership.cluster for membership in absent])
    message = f"The training needs the clients of {names}. {first.cluster}: {first.message}"
    return snapshot.Problem(first.reason or Reason.QUORUM_LOST, message)


def _of_progress(aggregator: snapshot.Aggregator) -> snapshot.Problem | None:
    progress = aggregator.progress
    if not progress.reason or progress.reason in _WORK:
        return None
    return snapshot.Problem(progress.reason, progress.message)
