"""Chooses the reason and the message with which a training ends."""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Iterator

from coordinator.aggregator import final_report, progress_collector
from coordinator.aggregator.rounds import refusal_remedies
from coordinator.aggregator.serverapp import loading, observer
from coordinator.models import divergence
from federation.api import sentences
from federation.api.owner_rules import release_words
from federation.api.statuses import ending_words, failure_text, failures, reasons
from federation.api.statuses.reasons import UpdateViolation
from federation.api.statuses.training_ending import EndingNotice, NoticeReason, build_notice
from federation.apps import tracebacks
from federation.flower import host, model_files

MAXIMUM_CAUSES = 8
"""How many different errors of ClientApps follow the sentence of a failed training."""

_OF_LOST_REPLIES = (reasons.TrainingReason.QUORUM_LOST, reasons.TrainingReason.REPLY_STOPPED)


class Endings:
    """Describes each way in which a ServerApp can end."""

    def __init__(
        self,
        progress: progress_collector.Collector,
        training_observer: observer.TrainingObserver,
        app_code: tracebacks.AppCode,
        *,
        only_evaluates: bool = False,
        stated_rounds: int = 0,
    ) -> None:
        """stated_rounds: those of the manifest or the run config, from which gates know the last round."""
        self._progress, self._observer, self._app_code = progress, training_observer, app_code
        self._only_evaluates, self._stated_rounds = only_evaluates, stated_rounds

    def describe_return(self) -> final_report.Finished:
        """Return the end of a training whose app has returned."""
        choice, last = self._observer.choice, self._progress.current_round
        choice.close()
        if (emptiness := self._check_participation()) is not None:
            return emptiness
        reason, why = reasons.TrainingReason.ALL_ROUNDS_DONE, _describe_completion(last)
        if self._observer.ended_early:
            which = f"the last {choice.without_gain} rounds were" if choice.without_gain > 1 else "it was"
            reason = reasons.TrainingReason.NO_MORE_GAIN
            why = f"The training ended after round {last}, because {which} not better."
        return final_report.build(reason, why).with_notices(*self._list_notices())

    def explain_updates(self, finished: final_report.Finished) -> final_report.Finished:
        """Add what the loss and the refused updates reveal, however the training has ended."""
        if finished.outcome is final_report.Outcome.PAUSED:
            return finished
        has_known_cause = self._observer.traps.has_negative_variance
        diverged = self._find_divergence() or self._check_unaggregated_model()
        unused = self._progress.list_unused_updates()
        not_finite = [name for name, violation in unused.items() if violation == UpdateViolation.NOT_FINITE]
        if diverged is not None:
            finished = finished.with_notices(diverged)
            if finished.succeeded and not self._only_evaluates and not self._has_kept_sound_round():
                reason, cause = reasons.TrainingReason.MODEL_DIVERGED, "The training has no usable model."
                return dataclasses.replace(finished, succeeded=False, reason=reason, cause=cause)
        elif not_finite:
            finished = finished.with_notices(_build_not_finite_notice(not_finite))

        # A gate does not tell why it has stopped an update, and an app may crash on the error that replaces
        # one. In both cases, the round rules could not choose the remedy.
        has_crashed = finished.reason == reasons.TrainingReason.SERVER_APP_FAILED
        if unused and (has_crashed or finished.reason in _OF_LOST_REPLIES):
            has_exploded = diverged is not None and not has_known_cause
            if has_exploded or (has_crashed and not_finite):
                return dataclasses.replace(finished, remedy=refusal_remedies.LOWER_LEARNING_RATE)
        return finished

    def _find_divergence(self, last_round: float = math.inf) -> EndingNotice | None:
        return divergence.find(
            [entry for entry in self._progress.list_metrics() if entry["round"] <= last_round],
            self._progress.list_courses(),
            has_known_cause=self._observer.traps.has_negative_variance,
            has_first_model=self._observer.first_model is not None,
        )

    def _check_unaggregated_model(self) -> EndingNotice | None:
        """Check the model of an app with its own loop. That of a strategy is checked in each round."""
        arrays, number = self._observer.kept
        if self._observer.trained or arrays is None or not number:
            return None
        if (broken := model_files.not_finite(arrays)) is None:
            return None
        details = f"array {broken} is not finite in round {number}"
        return EndingNotice(reason=NoticeReason.LOSS_DIVERGED, details=details)

    def _has_kept_sound_round(self) -> bool:
        best = self._observer.choice.best
        if best is None:
            return False
        return (self._find_divergence(best.round) or self._check_unaggregated_model()) is None

    def _list_notices(self) -> Iterator[EndingNotice]:
        last_round = self._observer.round or self._progress.current_round
        if about_model := self._observer.choice.sentence(last_round) or self._describe_older_model():
            yield build_notice(about_model)
        if withholding := self._list_clusters_awaiting_the_last_round():
            yield build_notice(
                f"At {sentences.listed(withholding, 3)}, the metrics that leave only in round "
                f"{self._stated_rounds} were never released, because the training stopped early. To "
                f"get them, train for {self._observer.kept[1] or last_round} rounds without stopping early."
            )
        if self._observer.first_model is not None and not self._observer.first_model.is_used:
            yield build_notice("spec.model.from had no effect, because the app sent no model.")
        if number := self._observer.round_without_examples:
            yield build_notice(f"Round {number} changed nothing, because all of its replies had 0 examples.")
        if undefined := self._progress.list_undefined_losses():
            yield build_notice(
                f"The pooled {min(undefined.values())} is NaN, because it is not finite at "
                f"{sentences.listed(sorted(undefined), 3)}. Check the data there for missing values."
            )
        if not self._progress.is_exact:
            yield EndingNotice(reason=NoticeReason.NOT_EXACT)
        elif self._progress.has_restarted_script:
            yield build_notice(ending_words.SCRIPT_RESTARTED)

    def _list_clusters_awaiting_the_last_round(self) -> list[str]:
        if self._progress.current_round >= self._stated_rounds:
            return []
        notices = self._progress.recorder.gate_notices
        return sorted(name for name in notices if release_words.AWAITING_THE_LAST_ROUND & {*notices[name]})

    def _check_participation(self) -> final_report.Finished | None:
        """Return the failure of a training whose app has returned although no cluster has worked for it."""
        participation = self._progress.participation
        if not participation.has_sent and not self._progress.list_metrics():
            why = "The ServerApp returned without sending a message, so nobody has trained"
            step = "call its strategy's start(grid, …) with at least one round"
            return final_report.build(reasons.TrainingReason.NO_CLUSTER_ASKED, why, remedy=step)
        if self._observer.round_without_examples and not self._observer.trained:
            why = "No round has changed the model, because all replies had 0 examples"
            step = "check the clusters' data, and the num-examples that the ClientApp reports"
            return final_report.build(reasons.TrainingReason.NO_EXAMPLES, why, remedy=step)
        if not participation.lacks_replies(has_model=self._observer.kept[0] is not None):
            return None
        why = "The ServerApp returned, but no cluster has done its work: each reply was an error, or missing"
        if self._progress.list_app_failures():
            step = "correct the ClientApp"
            return self.describe_early_end(reasons.TrainingReason.CLIENT_APP_FAILED, why, step)
        violations = self._progress.list_unused_updates().values()
        step = refusal_remedies.choose(violations) or "follow the steps in the clusters' entries"
        return self.describe_early_end(reasons.TrainingReason.QUORUM_LOST, why, step)

    def _describe_older_model(self) -> str:
        """Return a sentence if the stored model is not that of the last round. An app with its own loop shows
        its model only when it sends it.
        """
        if (
            self._observer.trained
            or self._observer.arrays is None
            or self._observer.round >= self._progress.current_round
        ):
            return ""
        which = f"The model of round {self._observer.round}" if self._observer.round else "The first model"
        return f"{which} is kept, since the app sent none after the last replies."

    def describe_early_end(self, reason: str, message: str, remedy: str) -> final_report.Finished:
        """Return an end that the rounds have caused. If replies were missing, add the ClientApps' errors."""
        causes = self._progress.list_app_failures() if reason in failures.MISSING_REPLIES else []
        errors = tuple(cause.line() for cause in causes[:MAXIMUM_CAUSES])
        raised = (
            error for cause in causes for text in cause.errors for error in failure_text.exceptions_in(text)
        )
        remedy = host.advise_upgrade(self._app_code.directory, *raised) or remedy
        return final_report.build(reason, message, errors, remedy=remedy)

    def describe_app_failure(self, reason: str, action: str, error: BaseException) -> final_report.Finished:
        traceback = self._app_code.traceback(error)
        location = self._app_code.locate(error)
        clause = f"{action} ({location})" if location else action
        remedy = host.advise_upgrade(self._app_code.directory, error) or "correct the app"
        return final_report.build(reason, f"The ServerApp {clause}", traceback, remedy=remedy)


def _build_not_finite_notice(clusters: list[str]) -> EndingNotice:
    details = (
        f"The last update from {sentences.listed(clusters, 3)} contained NaN or infinity. The usual cause is "
        "a learning rate that is too high, but missing values in a cluster's data have the same effect."
    )
    return EndingNotice(reason=NoticeReason.UPDATES_NOT_FINITE, details=details)


def describe_exception(error: BaseException) -> str:
    """Return what a ServerApp did, as a clause. The exception's text is in the traceback."""
    if (app_exit := host.app_exit(error)) is None:
        return f"raised {type(error).__name__}"
    detail = " ".join(app_exit.message.split()).rstrip(".")
    return f"ended with Flower's exit code {app_exit.code} ({app_exit.name}): {detail}"


def describe_invalid_strategy(error: loading.StrategyInvalidError) -> final_report.Finished:
    if isinstance(error, loading.StrategyUnknownError):
        return final_report.build(reasons.TrainingReason.STRATEGY_UNKNOWN, str(error))
    return final_report.build(reasons.TrainingReason.STRATEGY_PARAMETERS_INVALID, str(error))


def describe_load_error(error: Exception, app_code: tracebacks.AppCode) -> str:
    """Return what is wrong with an app. If a module is missing, the message has the next step."""
    if upgrade := host.advise_upgrade(app_code.directory, error.__cause__ or error):
        return f"{error}; {upgrade}"
    if not isinstance(error.__cause__, ModuleNotFoundError):
        return str(error)
    return f"{error}; fix the import, or name an image that has the module in spec.server.image"


def _describe_completion(rounds: int) -> str:
    return f"All {rounds} rounds are done." if rounds > 1 else "The training is done."
