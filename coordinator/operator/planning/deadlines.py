"""Decides when a training ends because of spec.activeDeadlineSeconds or spec.preRunningDeadlineSeconds. Pure.

As with a Job, the time counts from the training's creation and includes every wait. It does not count while
the training is suspended, and begins again when it is resumed. The condition Suspended has that moment, so
the time survives a restart of the hub.

An overdue training ends like a stopped one: its aggregator stores the model of the last round. Then it fails.
"""

from __future__ import annotations

import dataclasses

from coordinator.aggregator import final_report, hub_messages
from coordinator.operator.planning import snapshot
from federation.api.statuses import reasons

Reason = reasons.TrainingReason

REASONS = frozenset({Reason.ACTIVE_DEADLINE_EXCEEDED, Reason.PRE_RUNNING_DEADLINE_EXCEEDED})


def with_verdict(
    training: snapshot.Training, progress: hub_messages.Progress, now: float
) -> snapshot.Training:
    """Return the training with `overdue` set if a deadline has passed.

    progress: as its aggregator reports it. now: Unix seconds.
    """
    running = training.status.condition(reasons.TrainingCondition.RUNNING)
    if running.reason in REASONS:  # the aggregator has its order, so a later edit changes nothing
        return dataclasses.replace(training, overdue=snapshot.Problem(running.reason, running.message))
    finished = progress.finished
    if finished is not None and finished.outcome is final_report.Outcome.STOPPED and not training.spec.stop:
        # The deadline was raised after the order, and before the status could show it.
        reason = Reason.ACTIVE_DEADLINE_EXCEEDED if progress.round else Reason.PRE_RUNNING_DEADLINE_EXCEEDED
        return dataclasses.replace(training, overdue=snapshot.Problem(reason, finished.render()))
    passed = [deadline for deadline in _deadlines(training, progress.round, now) if deadline[0] <= now]
    if not passed:
        return training
    _, reason = min(passed)
    return dataclasses.replace(training, overdue=snapshot.Problem(reason, _message(training, reason)))


def next_at(snap: snapshot.Snapshot) -> float | None:
    """Return the training's next deadline, in Unix seconds."""
    deadlines = _deadlines(snap.training, snap.aggregator.progress.round, snap.now)
    return min((moment for moment, _ in deadlines if moment > snap.now), default=None)


def _deadlines(training: snapshot.Training, current_round: int, now: float) -> list[tuple[float, Reason]]:
    spec = training.spec
    if training.has_ended or spec.suspend or spec.stop:
        return []
    suspended = training.status.condition(reasons.TrainingCondition.SUSPENDED)
    since = suspended.last_transition_time.timestamp() if suspended.status == "False" else now
    deadlines = []
    if spec.active_deadline_seconds is not None:
        deadlines.append((since + spec.active_deadline_seconds, Reason.ACTIVE_DEADLINE_EXCEEDED))
    if spec.pre_running_deadline_seconds is not None and not (current_round or training.status.current_round):
        deadlines.append((since + spec.pre_running_deadline_seconds, Reason.PRE_RUNNING_DEADLINE_EXCEEDED))
    return deadlines


def _message(training: snapshot.Training, reason: Reason) -> str:
    spec, status = training.spec, training.status
    if reason is Reason.ACTIVE_DEADLINE_EXCEEDED:
        cause = (
            f"The training did not end within spec.activeDeadlineSeconds ({spec.active_deadline_seconds})."
        )
    else:
        seconds = spec.pre_running_deadline_seconds
        cause = f"The first round did not begin within spec.preRunningDeadlineSeconds ({seconds})."
    if status.phase == reasons.TrainingPhase.RUNNING:
        return (
            f"{cause} To continue from its last model, reference it in spec.model.from of another training."
        )
    last_state = status.condition(reasons.CommonCondition.READY).message
    if last_state:
        return f"{cause} Its last state was: {last_state}"
    return f"{cause} Create it again with a later deadline."
