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
        reasons.TrainingReason.APP_TIMEOUT_EXCEEDED,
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
    retry = f"{_describe_continuing(ending)} with `hanse trainings retry {training}`"
    if ending.remedy and ending.has_notice(NoticeReason.UPDATES_NOT_FINITE):  # a retry keeps the run config
        return f"{render(ending, restart)} If the cause is in the data, have it fixed and {retry}."
    settings = " and ".join(map(_describe_setting, ending.dropout_settings or ()))
    without = f"set {settings} before the retry" if settings else ""
    return _render_with_retry(ending, reason, "the app", retry, without, restart)


def render_resumable(ending: Ending, reason: str) -> str:
    """Return the message of a simulation that has a checkpoint. Changed data cannot be resumed."""
    if needs_other_data(ending, reason):
        return render(ending, RESTART_OF_SIMULATION)
    retry = f"{_describe_continuing(ending)} with `hanse simulate --resume`"
    options = " ".join(f"--set {setting}" for setting in ending.dropout_settings or ())
    without = f"run `hanse simulate --resume {options}`" if options else ""
    return _render_with_retry(ending, reason, "the app and the data", retry, without, RESTART_OF_SIMULATION)


def needs_other_data(ending: Ending, reason: str) -> bool:
    """Whether only other data or another run config can remove the cause of a failure."""
    is_not_finite = bool(ending.remedy) and ending.has_notice(NoticeReason.UPDATES_NOT_FINITE)
    return is_not_finite or reason == reasons.TrainingReason.NO_EXAMPLES


def _describe_setting(setting: str) -> str:
    """Quote a fraction, which is a string in a manifest."""
    path, _, value = setting.partition("=")
    return f'{path} to "{value}"' if path.endswith("Fraction") else f"{path} to {value}"


def _describe_continuing(ending: Ending) -> str:
    return f"continue in round {ending.retry_round}" if ending.retry_round else "continue"


def _render_with_retry(
    ending: Ending, reason: str, fixed: str, retry: str, without: str, restart: str
) -> str:
    """Name the step that keeps rounds and model, then the one that keeps the rounds, then the restart.

    Args:
        fixed: What a retry cannot change.
        without: How to retry without the missing clusters; empty if that would not help.
    """
    cause = sentences.sentence(ending.cause)
    if reason in OF_THE_APP:
        steps = [f"{cause} If the cause is outside {fixed}, remove it, and {retry}."]
    elif ending.remedy:
        steps = [sentences.sentence(f"{ending.cause}; {ending.remedy}, then {retry}")]
    else:
        steps = [f"{cause} When the cause is removed, {retry}."]
    if without:
        steps.append(f"To continue without the missing clusters, which changes the model, {without}.")
    if reason in OF_THE_APP and ending.remedy:
        steps.append(f"Otherwise {ending.remedy}, then {restart}.")
    return _add_notices(" ".join(steps), ending)


def describe_notice(notice: EndingNotice) -> str:
    if notice.reason in _DIVERGENCE_ADVICE:
        return f"The training has diverged: {describe_divergence(notice)}"
    return _SENTENCES.get(notice.reason, notice.details)


def describe_divergence(notice: EndingNotice) -> str:
    """Return the course of the loss and the next step, for a line whose label says diverged."""
    return f"{notice.details}; {_DIVERGENCE_ADVICE[notice.reason]}."


def _add_notices(text: str, ending: Ending) -> str:
    return " ".join(filter(None, [sentences.sentence(text), *map(describe_notice, ending.notices)]))
