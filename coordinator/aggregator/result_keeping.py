"""Stores the model of a ServerApp that has ended, and adds the notes to its last message."""

from __future__ import annotations

import sys
from collections.abc import Callable

from coordinator.aggregator import app_run, final_report, progress_collector, state_losses
from coordinator.aggregator import config as aggregator_config
from coordinator.aggregator.serverapp import (
    model_saving,
    observer,
)
from coordinator.models import data_changes
from federation.api import training
from federation.api.statuses import failures, reasons
from federation.api.statuses.training_ending import EndingNotice, NoticeReason

_TOO_FEW_CLUSTERS = failures.MISSING_REPLIES | {reasons.TrainingReason.TOO_FEW_MEMBERS}
_WITHOUT_A_FAILED_ROUND = {
    reasons.TrainingReason.ACTIVE_DEADLINE_EXCEEDED,
    reasons.TrainingReason.MODEL_DIVERGED,
}


class ResultKeeper:
    """Completes the report of one training. request_report: has the progress sent to the coordinator."""

    def __init__(
        self,
        config: aggregator_config.AggregatorConfig,
        spec: training.FederatedTrainingSpec,
        progress: progress_collector.Collector,
        training_observer: observer.TrainingObserver,
        result: app_run.Result,
        request_report: Callable[[], None],
    ) -> None:
        self._config, self._spec, self._progress = config, spec, progress
        self._observer, self._result, self._request_report = training_observer, result, request_report

    def keep(self, saver: model_saving.ModelSaver) -> final_report.Finished:
        """Store the model, and return the report for the coordinator."""
        return self._add_notes(self._keep_model(saver, self._result.finished))

    def _keep_model(
        self, saver: model_saving.ModelSaver, finished: final_report.Finished
    ) -> final_report.Finished:
        """Store the model of the finished rounds, whatever has ended the training."""
        if finished.outcome is final_report.Outcome.PAUSED:
            self._store_interim_model(finished)
            return finished  # the status names only a final model
        if self._spec.strategy is not None and self._spec.strategy.replaces_server_app:
            return finished  # it has only evaluated a stored model
        if finished.outcome is not final_report.Outcome.FAILED:
            return self._store_model(saver, finished)
        if self._observer.trained or finished.reason in _WITHOUT_A_FAILED_ROUND:
            finished = self._store_model(saver, finished)
        if not finished.model_uri:
            return finished
        return finished.with_sentences(f"The model of round {finished.model_round} is kept.")

    def _store_interim_model(self, finished: final_report.Finished) -> None:
        if self._observer.round and self._config.interim_models is not None:
            config = self._config.storing_in(self._config.interim_models)
            saver = model_saving.ModelSaver(
                config, self._spec, self._progress, self._request_report, models_in_use=lambda: None
            )
            self._store_model(saver, finished)

    def _add_notes(self, finished: final_report.Finished) -> final_report.Finished:
        """Add what Hanse and the edges have changed or withheld."""
        if finished.outcome is final_report.Outcome.PAUSED:
            return finished
        if self._is_round_final(finished):
            finished = finished.with_notices(EndingNotice(reason=NoticeReason.ROUND_IS_FINAL))
        notes = [
            *self._progress.describe_members(),
            *state_losses.describe_resets(self._progress.reset_variables),
            *self._observer.traps.warnings,
            *self._progress.unchecked,
            *self._describe_masks(finished),
            *self._progress.recorder.about_gates,
            *self._progress.recorder.about_unchanged_replies,
            *data_changes.describe(self._progress.recorder.data_changes),
        ]
        return finished.with_sentences(*notes)

    def _is_round_final(self, ended: final_report.Finished) -> bool:
        has_crashed = ended.reason == reasons.TrainingReason.SERVER_APP_FAILED
        may_lack_clusters = has_crashed or ended.reason in _TOO_FEW_CLUSTERS
        return may_lack_clusters and self._result.masks.is_round_final

    def _describe_masks(self, ended: final_report.Finished) -> list[str]:
        """Return what masks have changed, for a result and for an error that they may have caused."""
        has_result = ended.outcome in {final_report.Outcome.COMPLETED, final_report.Outcome.STOPPED}
        has_crashed = ended.reason == reasons.TrainingReason.SERVER_APP_FAILED
        return list(self._result.masks.notes) if has_result or has_crashed else []

    def _store_model(
        self, store: model_saving.ModelSaver, finished: final_report.Finished
    ) -> final_report.Finished:
        """Store the chosen model of the finished rounds. Return the end with the model's location."""
        self._observer.choice.close()
        arrays, made_in = self._observer.kept
        number = made_in or self._progress.current_round
        origin = model_saving.Origin(
            run_config=self._result.run_config,
            parent=self._result.parent,
            kept=self._observer.choice.record(number) | {"rounds": self._progress.current_round},
            kept_metrics=self._observer.choice.kept_metrics(),
            is_torch=self._result.lists_torch or "torch" in sys.modules,
        )
        return store.store(finished, arrays, number, origin)
