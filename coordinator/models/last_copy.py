"""The one rule for whether a journal is the last copy of finished rounds. Pure.

Whatever deletes or shortens a journal without asking a person checks this first: a TTL, the next run after an
edit, `hanse apply --yes` and `onDivergence: RestartRound`.
"""

from __future__ import annotations

from coordinator.models import training_status
from federation.api import training as training_api
from federation.api.statuses import reasons

_CANNOT_STORE = frozenset(
    {
        reasons.TrainingReason.JOURNAL_DAMAGED,
        reasons.TrainingReason.JOURNAL_OF_ANOTHER_APP,
        reasons.TrainingReason.OLDER_AGGREGATOR,
        reasons.TrainingReason.PACKAGES_MISSING,
        reasons.TrainingReason.STORAGE_FULL,
        reasons.TrainingReason.STORAGE_UNAVAILABLE,
    }
)
"""Reasons for which no aggregator can read the journal or store a model until a person has helped."""

_WITHOUT_AGGREGATOR = frozenset(
    {
        reasons.TrainingReason.AGGREGATOR_LOST,
        reasons.TrainingReason.RESUMING,
        reasons.TrainingReason.UNPACKING_PACKAGES,
        reasons.TrainingReason.WAITING_FOR_QUOTA,
    }
)


def is_last_copy(*, current_round: int, surviving_round: int) -> bool:
    """Return whether a deletion would lose a finished round.

    current_round: the round that has begun last. All before it are finished.
    surviving_round: the last round whose result exists after the deletion; 0 for none.
    """
    return surviving_round < current_round - 1


def lacks_stored_model(spec: training_api.FederatedTrainingSpec, status: training_status.Status) -> bool:
    """Return whether the current run has finished rounds for which it has stored no model."""
    return is_last_copy(current_round=status.current_round, surviving_round=_stored_round(spec, status))


def list_unstored_rounds(spec: training_api.FederatedTrainingSpec, status: training_status.Status) -> range:
    """Return the finished rounds of the current run for which it has stored no model."""
    return range(_stored_round(spec, status) + 1, status.current_round)


def name_rounds(rounds: range) -> str:
    return f"round {rounds[0]}" if len(rounds) == 1 else f"rounds {rounds[0]} to {rounds[-1]}"


def must_keep_journal(spec: training_api.FederatedTrainingSpec, status: training_status.Status) -> bool:
    """Return whether the training can still continue, and only its journal has its finished rounds."""
    if training_status.has_ended(status):
        is_gone = training_status.explanation(status).reason == reasons.TrainingReason.JOURNAL_GONE
        if spec.stop or is_gone or not training_status.may_retry(status):
            return False
    return lacks_stored_model(spec, status)


def stores_model_at_stop(spec: training_api.FederatedTrainingSpec, status: training_status.Status) -> bool:
    """Return whether spec.stop stores the last round. For that, the hub starts an aggregator if none runs."""
    running = status.condition(reasons.TrainingCondition.RUNNING)
    if training_status.has_ended(status) or running.reason in _CANNOT_STORE:
        return False
    if spec.confidential is not None:  # its journal ends with its aggregator
        return status.phase == reasons.TrainingPhase.RUNNING and running.reason not in _WITHOUT_AGGREGATOR
    return status.condition(reasons.TrainingCondition.ACCEPTED).status != "False"


def _stored_round(spec: training_api.FederatedTrainingSpec, status: training_status.Status) -> int:
    """Return up to which round the model in the status is the result of the current run."""
    model = status.model
    if model is None or not training_status.has_ended(status):
        return 0
    # Version 0.7.0 wrote no earlierModel, so there only a later round reveals the model of another run.
    if status.run is not None and (model == status.earlier_model or model.round > status.current_round):
        return 0
    is_best_of_all_rounds = spec.model.keep is not None and model != status.earlier_model
    return status.current_round if is_best_of_all_rounds else model.round
