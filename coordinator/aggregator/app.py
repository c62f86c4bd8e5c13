"""Connects the parts of one training's aggregator, and runs the ServerApp.

    main thread          the ServerApp, as user code expects; it calls the Grid
    thread "exchange"    an event loop: the clients' sessions, the driver, the link to the coordinator

The ServerApp starts when enough clients have connected and loaded their apps. At the end there is always one
report: success with a model, or failure with one reason and the end of the traceback.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import os
import time

from coordinator.aggregator import (
    app_run,
    exits,
    final_report,
    hosts,
    past,
    progress_collector,
    recorded_end,
    result_keeping,
    service,
)
from coordinator.aggregator import config as aggregator_config
from coordinator.aggregator.driver import app_handle
from coordinator.aggregator.journal import database, errors, lock, schema
from coordinator.aggregator.recording import tracing
from coordinator.aggregator.resume import call_history
from coordinator.aggregator.serverapp import first_model, model_saving
from coordinator.telemetry import trace_ids
from federation.api import sentences, training
from federation.api.statuses import reasons
from federation.flower import host, node_ids
from federation.models import round_history
from federation.system import failpoints
from federation.telemetry import logs
from federation.trust import directory as trust

log = logs.get_logger(__name__)

RECORDER_SECONDS = 10.0
"""How long the end of a training waits until its last round is in the history."""

_TRANSIENT_REASONS = frozenset(
    {
        reasons.TrainingReason.APP_NOT_LOADABLE,
        reasons.TrainingReason.FIRST_MODEL_UNUSABLE,
        reasons.TrainingReason.SERVER_APP_EXITED,
        reasons.TrainingReason.SERVER_APP_FAILED,
        reasons.TrainingReason.STRATEGY_PARAMETERS_INVALID,
        reasons.TrainingReason.STRATEGY_UNKNOWN,
    }
)
"""Failures that an error of a disk or a network can cause while the app is loaded or runs."""


class Aggregator:
    """One training, from the first client to the model."""

    def __init__(self, config: aggregator_config.AggregatorConfig, aggregator_host: hosts.Host) -> None:
        self._config, self._host = config, aggregator_host
        # unknown fields are ignored, as in `AggregatorConfig.read`
        self._spec = training.FederatedTrainingSpec.model_validate(config.spec, extra="ignore")
        self._progress = progress_collector.Collector()
        for cluster, (sent, received) in config.transferred.items():
            self._progress.count_bytes(cluster, sent=sent, received=received)

    def run(self) -> int:
        """Run the training to its end. Return the process's exit code: 0 if there is a model."""
        config, spec, progress = self._config, self._spec, self._progress
        self._prepare_process()

        # 1. Open the journal. It may be the training's only record, so an unusable one stays as it is.
        try:
            recovered = past.recover(config, spec, progress)
        except errors.JournalEndedError as error:
            return recorded_end.report_again(config, error.recorded_end)
        except (errors.JournalUnusableError, lock.LockHeldError, OSError) as error:
            log.error("journal not opened", error=str(error))
            exits.write_detail(config.termination_log, str(error))
            return exits.choose_status(error)

        # 2. Serve the clients, and connect to the coordinator.
        tracer = self._start_recording(resumes=recovered.history.resumes)
        exchange, driver = self._start_service(recovered)

        # 3. Run the ServerApp.
        saver = model_saving.ModelSaver(
            config, spec, progress, driver.request_report, models_in_use=lambda: exchange.models_in_use
        )
        app = app_run.AppRun(config, spec, progress, recovered, driver, self._host)
        result = self._train(app, saver, recovered, driver)
        self._finish_recording(result.finished, tracer)

        # 4. Store the model.
        keeper = result_keeping.ResultKeeper(
            config, spec, progress, app.observer, result, driver.request_report
        )
        finished = keeper.keep(saver)
        recovered.sizes.check_end()
        failpoints.reach("aggregator.model-stored")

        # 5. Report the end, and close the journal.
        self._shut_down(exchange, recovered, finished)
        return 0 if finished.succeeded else 1

    def _prepare_process(self) -> None:
        config = self._config
        for directory in (config.work_directory, config.work_directory / "spool"):
            directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        run_id = node_ids.run_id(config.namespace, config.name)
        host.prepare_process(run_id, host.SERVER_NODE_ID, home=config.work_directory / "flwr")
        logs.adopt("flwr")
        if config.initial_credentials is not None and not config.credential_directory.exists():
            trust.write(config.credential_directory, trust.read(config.initial_credentials))

    def _start_recording(self, *, resumes: bool) -> tracing.Tracer | None:
        """Begin the history of rounds. Return their tracer, if traces are written."""
        recorder = self._progress.recorder
        try:
            recorder.start(self._config.journal_path / round_history.FILE, resumes=resumes)
        except OSError as error:  # the training is possible without its history
            log.warning("rounds are not recorded", error=str(error))
        if not trace_ids.are_written(os.environ):
            return None
        tracer = tracing.Tracer(self._config.uid, self._config.title)
        recorder.add_sink(tracer)
        return tracer

    def _start_service(self, recovered: past.Past) -> tuple[service.Service, app_handle.AppHandle]:
        history, journal = recovered.history, recovered.journal
        end_at_once = functools.partial(exits.end_at_once, self._config.termination_log)
        failpoints.reach("aggregator.journal-opened")
        if history.resumes:
            self._progress.resume_round(history.round, time.time())
        self._progress.set_divergence(history.diverged or self._describe_lost_journal(history))
        exchange = service.Service(
            self._config,
            self._spec,
            self._progress,
            journal,
            resumes_in=history.round if history.resumes else None,
            on_rounds=recovered.total.raised if recovered.total else lambda _: None,
            on_refusal=functools.partial(end_at_once, final_report.REFUSED),
            aggregator_host=self._host,
            fatal_losses=recovered.fatal_losses,
        )
        driver = exchange.start()
        self._progress.recorder.add_sink(lambda _: driver.request_report())
        # The service has read partly received replies by now. An unreadable one must not end the process.
        journal.set_failure_handler(functools.partial(end_at_once, final_report.BROKEN))
        history.attach(driver)
        return exchange, driver

    def _train(
        self,
        app: app_run.AppRun,
        saver: model_saving.ModelSaver,
        recovered: past.Past,
        driver: app_handle.AppHandle,
    ) -> app_run.Result:
        # Only a new training fails for its store. A resumed one has rounds to lose, and waits at its end.
        if not recovered.history.resumes and (refusal := saver.check_store()):
            result = app_run.Result(final_report.build(reasons.TrainingReason.STORAGE_UNAVAILABLE, refusal))
        else:
            result = app.run()
        ended = result.finished
        if ended.reason in _TRANSIENT_REASONS and recovered.history.is_replaying and driver.early_end is None:
            self._leave_to_next_aggregator(ended, recovered.history)
        _record_for_retry(recovered.journal, driver, result)
        finished = dataclasses.replace(ended, cause=sentences.capitalize(ended.cause))
        return dataclasses.replace(result, finished=finished)

    def _leave_to_next_aggregator(self, ended: final_report.Finished, history: call_history.History) -> None:
        """End the process, because the app has failed where it worked before."""
        cause = ended.log_tail[-1] if ended.log_tail else ended.cause_with_details
        why = f"the ServerApp failed while it repeated its finished rounds: {cause}"
        log.error("server app failed", detail=why)
        history.note_exception(cause)
        exits.end_at_once(self._config.termination_log, final_report.REPLAY_FAILED, why)

    def _finish_recording(self, finished: final_report.Finished, tracer: tracing.Tracer | None) -> None:
        self._progress.on_app_end()
        self._progress.recorder.finish(
            RECORDER_SECONDS, resumes=finished.outcome is final_report.Outcome.PAUSED
        )
        if tracer is not None:
            tracer.finish()

    def _shut_down(
        self, exchange: service.Service, recovered: past.Past, finished: final_report.Finished
    ) -> None:
        log.info("training finished", reason=finished.reason, detail=finished.render())
        exits.write_result(self._config.termination_log, finished)
        is_delivered = exchange.shut_down(finished)
        failpoints.reach("aggregator.hub-told")
        if final_report.may_drop_arrays(
            finished, is_delivered=is_delivered, is_replaying=recovered.history.is_replaying
        ):
            last_report = self._progress.report(with_history=True)
            recovered.journal.drop_arrays(
                recorded_end.encode(self._config.spec_digest, last_report, finished)
            )
            first_model.remove_copy(self._config.journal_path)
        failpoints.reach("aggregator.arrays-dropped")
        recovered.journal.close()

    def _describe_lost_journal(self, history: call_history.History) -> str:
        """Return a sentence if finished rounds are repeated. A confidential training never resumes."""
        reached = self._config.reached_round
        if history.resumes or reached <= 1 or self._spec.confidential:
            return ""
        return (
            f"The journal of the first {reached} rounds is gone, as after the loss of its volume. "
            "The training has begun again at round 1. Private datasets spend their budget again."
        )


def _record_for_retry(
    journal: database.Journal, driver: app_handle.AppHandle, result: app_run.Result
) -> None:
    """Write where the training has ended. Without these facts, a retry only reopens the last batch."""
    attempt = result.masks.failed_attempt
    with contextlib.suppress(errors.JournalUnusableError):
        if unsent_batch := driver.unsent_batch:
            journal.replace_fact(schema.UNSENT, unsent_batch)
        if attempt is not None:
            journal.replace_fact(schema.ATTEMPT, attempt.model_dump_json())
