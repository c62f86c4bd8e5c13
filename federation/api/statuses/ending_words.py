"""Renders the last message of a training, with the next step for the place where the user is. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from federation.api import sentences
from federation.api.statuses import reasons
from federation.api.statuses.training_ending import Ending, EndingNotice, NoticeReason

RESTART_ON_HUB = "delete the training and apply it again"
RESTART_BY_APPLY = "run `hanse apply` again"
RESTART_OF_SIMULATION = "run the simulation again"

OF_THE_APP = frozenset(
    {
        reasons.TrainingReason.APP_NOT_LOADABLE,
        reasons.TrainingReason.CLIENT_APP_FAILED,
        reasons.TrainingReason.NO_CLUSTER_ASKED,
        reasons.TrainingReason.SERVER_APP_EXITED,
        reasons.TrainingReason.SERVER_APP_FAILED,
    }
)
"""Failures whose cause may be in the app. A retry cannot change the app."""

NOT_EXACT = "A client restarted without a part of its state, so the model may differ from an unbroken run's."
SCRIPT_RESTARTED = (
    "A client's script was restarted with the variables and files that its messages had changed. Its open "
    "logs, values that each start computes anew, and state kept elsewhere may differ from an unbroken run's."
)

_SENTENCES: Mapping[str, str] = {
    NoticeReason.NOT_EXACT: NOT_EXACT,
    NoticeReason.ROUND_IS_FINAL: (
        "Secure aggregation cannot repeat this round with the missing clusters, because the difference of "
        "two sums would reveal their updates."
    ),
}
_DIVERGENCE_ADVICE: Mapping[str, str] = {
    NoticeReason.LOSS_DIVERGED: "try a lower learning rate",
    NoticeReason.ARRAYS_DIVERGED: "a warning about its arrays has the cause",
}


def restart_on_hub(training: str) -> str:
    """Return how to restart a failed training. Applying its manifest again is not enough."""
    namespace, _, name = training.rpartition("/")
    return f"delete the training (kubectl -n {namespace or 'default'} delete ft {name}) and apply it again"


def render(ending: Ending, restart: str) -> str:
    """Return the message without a retry. restart: how the user runs the training again; may be empty."""
    if not ending.remedy:
        return _add_notices(ending.cause, ending)
    steps = f"{ending.remedy}, then {restart}" if restart else ending.remedy
    return _add_notices(f"{ending.cause}; {steps}", ending)


def render_on_hub(ending: Ending, reason: str, training: str, restart: str = "") -> str:
    """Return a message that names the retry before any step that deletes. training: NAMESPACE/NAME."""
    restart = restart or restart_on_hub(training)
    if ending.retry_round is None:
        return render(ending, restart)
    place = f" in round {ending.retry_round}" if ending.retry_round else ""
    retry = f"continue{place} with `hanse trainings retry {training}`"
    cause = sentences.sentence(ending.cause)
    if ending.remedy and ending.has_notice(NoticeReason.UPDATES_NOT_FINITE):  # a retry keeps the run config
        return f"{render(ending, restart)} If the cause is in the data, have it fixed and {retry}."
    if reason in OF_THE_APP:
        text = f"{cause} If the cause is outside the app, remove it, and {retry}."
        if ending.remedy:
            text += f" Otherwise {ending.remedy}, then {restart}."
        return _add_notices(text, ending)
    if ending.remedy:
        return render(ending, retry)
    return _add_notices(f"{cause} When the cause is removed, {retry}.", ending)


def describe_notice(notice: EndingNotice) -> str:
    if notice.reason in _DIVERGENCE_ADVICE:
        return f"The training has diverged: {describe_divergence(notice)}"
    return _SENTENCES.get(notice.reason, notice.details)


def describe_divergence(notice: EndingNotice) -> str:
    """Return the course of the loss and the next step, for a line whose label says diverged."""
    return f"{notice.details}; {_DIVERGENCE_ADVICE[notice.reason]}."


def _add_notices(text: str, ending: Ending) -> str:
    return " ".join(filter(None, [sentences.sentence(text), *map(describe_notice, ending.notices)]))
