"""The Events of a training: sentences about the differences between two statuses.

Rounds and replies change many times a minute, so they are only in the status.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping

from coordinator.models import training_status
from federation.api.statuses import failure_text, failures, reasons
from federation.api.training import ClusterStatus

Event = reasons.TrainingEvent
Phase = reasons.TrainingPhase
State = reasons.ClusterState
Status = training_status.Status

_OUT = {
    State.REFUSED: (Event.CLUSTER_REFUSED, True, "refuses the training"),
    State.FAILED: (Event.CLUSTER_FAILED, True, "failed"),
    State.LOST: (Event.CLUSTER_LOST, True, "is lost"),
    State.LEFT: (Event.CLUSTER_LEFT, True, "has left"),
    State.WAITING: (Event.CLUSTER_WAITS, False, "waits"),
}
_AWAY = frozenset({State.REFUSED, State.FAILED, State.LOST, State.LEFT})


@dataclasses.dataclass(frozen=True)
class Record:
    """One Event. `warning`: it needs attention."""

    reason: str
    message: str
    warning: bool = False


def between(before: Status, now: Status) -> tuple[Record, ...]:
    """Return the Events for the change from one status to another: first clusters, then the training's phase.

    Invariant: two equal statuses give no Events.
    """
    entries_before = {entry.name: entry for entry in before.clusters}
    events = [
        event
        for entry in now.clusters
        if not _app_failed(entry)
        and (event := _of_cluster(entries_before.get(entry.name), entry, now.phase)) is not None
    ]
    events += _of_client_apps(entries_before, now)
    departed = entries_before.keys() - {entry.name for entry in now.clusters}
    events += [
        Record(Event.CLUSTER_LEFT, f"{name} is no longer in the federation.", warning=True)
        for name in sorted(departed)
        if entries_before[name].state in training_status.ACTIVE_STATES
    ]
    if app_event := _of_app(before, now):
        events.append(app_event)
    diverged = now.condition(reasons.TrainingCondition.DIVERGED)
    if diverged.type and not before.condition(diverged.type).type:
        events.append(Record(diverged.reason, diverged.message, warning=True))
    for lack in map(
        now.condition,
        (
            reasons.TrainingCondition.EVALUATED,
            reasons.TrainingCondition.CONTRIBUTED,
        ),
    ):
        if lack.type and not before.condition(lack.type).type:
            events.append(Record(lack.reason, lack.message, warning=True))
    for type_ in training_status.WARNINGS:
        warning = now.condition(type_)
        if warning.type and warning.reason != before.condition(type_).reason:
            events.append(Record(warning.reason, warning.message, warning=True))
    blocked = now.condition(reasons.TrainingCondition.BLOCKED)
    if blocked.reason == reasons.TrainingReason.ROUNDS_NOT_STORED and not before.condition(blocked.type).type:
        events.append(Record(blocked.reason, blocked.message, warning=True))
    why, is_blocked = training_status.explanation(now), training_status.is_blocked(now)
    if now.phase != before.phase or (is_blocked and why.reason != training_status.explanation(before).reason):
        is_fault = now.phase == Phase.FAILED or (
            is_blocked and why.reason != reasons.TrainingReason.WAITING_FOR_QUOTA
        )
        events.append(Record(why.reason, failure_text.without_frames(why.message), is_fault))
    elif now.phase == Phase.RUNNING and (quorum := _of_quorum(before, now)):
        events.append(quorum)
    return tuple(events)


def of_next_run(ended: Status) -> tuple[Record, ...]:
    """Return an Event if the next run deletes the journal with which a failed run could have continued."""
    if not training_status.may_retry(ended) or ended.current_round <= 1 or ended.model is None:
        return ()
    message = (
        f"The spec has changed, so the training begins again. The run that failed in round "
        f"{ended.current_round} cannot be retried, because its journal is deleted. "
        f"The last stored model is {ended.model.uri}."
    )
    return (Record(Event.FAILED_RUN_DELETED, message, warning=True),)


def _app_failed(entry: ClusterStatus | None) -> bool:
    return entry is not None and entry.reason == reasons.ClusterReason.CLIENT_APP_FAILED


def _of_client_apps(entries_before: Mapping[str, ClusterStatus], now: Status) -> list[Record]:
    """Return one Event for each new error of ClientApps, unless the Event of the training's end has them."""
    if now.phase == Phase.FAILED and training_status.explanation(now).reason in failures.MISSING_REPLIES:
        return []
    causes = failure_text.of_clusters(
        entry
        for entry in now.clusters
        if _app_failed(entry) and not _app_failed(entries_before.get(entry.name))
    )
    return [
        Record(Event.CLUSTER_FAILED, f"The ClientApp failed at {cause.line()}", warning=True)
        for cause in causes
    ]


def _of_app(before: Status, now: Status) -> Record | None:
    """Return an Event if the source of the app in use has changed."""
    type_ = reasons.TrainingCondition.ACCEPTED
    was, current = before.condition(type_), now.condition(type_)
    is_new = current.reason not in (was.reason, reasons.TrainingReason.VALID)
    if not was.type or current.status != "True" or not is_new:
        return None
    return Record(current.reason, current.message, warning=True)


def _of_cluster(before: ClusterStatus | None, now: ClusterStatus, phase: Phase | None) -> Record | None:
    name, state, was = now.name, now.state, before.state if before else None
    if before and state == was and (state not in _OUT or now.reason == before.reason):
        return None
    if state in _OUT:
        reason, warning, verb = _OUT[state]
        if state is State.LEFT and was is None:
            return None  # it never took part
        detail = now.message or ""
        why = f" ({now.reason})" if now.reason else ""
        return Record(reason, f"{name} {verb}{why}{f': {detail}' if detail else '.'}", warning)
    if state in training_status.ACTIVE_STATES and was in _AWAY:
        return Record(Event.CLUSTER_BACK, f"{name} is back and is participating.")
    late = was is not None and was not in training_status.ACTIVE_STATES and phase == Phase.RUNNING
    if state in training_status.ACTIVE_STATES and late:
        return Record(Event.CLUSTER_TAKES_PART, f"{name} is now participating.")
    return None


def _of_quorum(before: Status, now: Status) -> Record | None:
    """Return an Event if a running training has lost its quorum or reached it again."""
    type_ = reasons.TrainingCondition.QUORUM_REACHED
    was, current = before.condition(type_), now.condition(type_)
    if not was.type or not current.type or was.status == current.status:
        return None
    is_lost = current.status == "False" and current.reason != reasons.TrainingReason.WAITING_FOR_QUOTA
    return Record(current.reason, current.message, warning=is_lost)
