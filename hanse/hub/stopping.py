"""Ends a training early by setting `spec.stop`, which cannot be undone."""

from __future__ import annotations

from coordinator.models.training_view import KIND, Training
from federation.api.statuses.reasons import TrainingPhase
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.hub import trainings
from hanse.hub.submitting import restarts


class WouldLoseRounds(Refused):
    """The training has finished rounds, but no aggregator can store their model."""


async def stop(session: Session, name: str, *, may_lose_rounds: bool) -> Training:
    """Set `spec.stop`, and return the training as it was before. Raises: Refused, WouldLoseRounds."""
    training = await trainings.get(session, name)
    if training.phase == TrainingPhase.STOPPED or training.spec.stop:
        return training
    if training.has_ended:  # the field would only prevent a retry
        raise Refused(f"{name} has already ended ({training.phase}), so there is nothing to stop")
    if restarts.loses_rounds_at_stop(training) and not may_lose_rounds:
        step = f"first fix what `{session.command('trainings', 'describe', name)}` shows"
        raise WouldLoseRounds(
            f"{name} is {training.phase} in round {training.current_round} and cannot store its model now, "
            f"so stopping it discards the rounds that are in no stored model. To keep them, {step}"
        )
    change = {"metadata": {"uid": training.uid}, "spec": {"stop": True}}
    await session.api.patch(KIND, training.name, training.namespace, change)
    return training
