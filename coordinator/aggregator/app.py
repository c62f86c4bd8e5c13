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
import pathlib
import shutil
import sys
import time
from typing import TYPE_CHECKING, Any

from flwr.app import Context, Message
from flwr.serverapp import ServerApp

from coordinator.aggregator import config as aggregator_config
from coordinator.aggregator import endings, final_report, progress_collector, service
from coordinator.aggregator.driver import mailbox
from coordinator.aggregator.journal import database, errors, lock, schema
from coordinator.aggregator.masked import masked_grid as masked_grid
from coordinator.aggregator.recording import tracing
from coordinator.aggregator.serverapp import (
    call_history,
    first_model,
    grid,
    loading,
    model_saving,
    noise_secret,
    observer,
    one_trainer,
    snapshots,
    total_rounds,
)
from coordinator.aggregator.sizing import monitor
from federation.api import failures, reasons, sentences, training
from federation.apps import bundle, data_links, environment, tracebacks
from federation.apps import config as app_config
from federation.apps import errors as app_errors
from federation.flower import averages, host, kept_rounds, node_ids, noise_sources, scripts, watch
from federation.models import cards, data_changes, round_history
from federation.runtime import interface
from federation.system import allocator, durable, failpoints
from federation.telemetry import logs, trace_ids
from federation.trust import directory as trust

if TYPE_CHECKING:
    from coordinator.aggregator.confidential import guest as guests

log = logs.get_logger(__name__)

RECORDER_SECONDS = 10.0
"""How long the end of a training waits until its last round is in the history."""

WHY_CHARACTERS = 500
"""The most characters of the detail of an exit status. The status has its own sentence before it."""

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

_TOO_FEW_CLUSTERS = failures.MISSING_REPLIES | {reasons.TrainingReason.TOO_FEW_MEMBERS}


class Aggregator:
    """One training, from the first client to the model."""

    def __init__(self, config: aggregator_config.AggregatorConfig, guest: guests.Guest | None = None) -> None:
        self._config, self._guest = config, guest
        # unknown fields are ignored, as in `AggregatorConfig.read`
        self._spec = training.FederatedTrainingSpec.model_validate(config.spec, extra="ignore")
        self._name = f"{config.namespace}/{config.name}"
        self._progress = progress_collector.Collector()
        for cluster, (sent, received) in config.transferred.items():
            self._progress.count_bytes(cluster, sent=sent, received=received)
        self._spool = config.work_directory / "spool"
        self._run_id = node_ids.run_id(config.namespace, config.name)
        self._run_config: dict[str, Any] = {}
        self._node_config = {"data": str(config.data_directory)} if config.data_directory else {}
        self._parent = cards.Parent()
        """The model with which the training started, for the model card."""
        self._masked_grid: masked_grid.MaskedGrid | None = None
        self._lists_torch = False
        """Whether PyTorch is a dependency of the app, even if only its ClientApp imports it."""

    def run(self) -> int:
        """Run the training to its end. Return the process's exit code: 0 if there is a model."""
        self._prepare_process()

        # 1. Open the journal. It may be the training's only record, so an unusable one stays as it is.
        try:
            self._recover()
        except (errors.JournalUnusableError, lock.LockHeldError, OSError) as error:
            log.error("journal not opened", error=str(error))
            self._write_exit_detail(str(error))
            return _choose_exit_status(error)

        # 2. Serve the clients, and connect to the coordinator.
        tracer = self._start_recording()
        exchange = self._start_service()

        # 3. Run the ServerApp.
        saver = model_saving.ModelSaver(
            self._config,
            self._spec,
            self._progress,
            self._driver.request_report,
            models_in_use=lambda: exchange.models_in_use,
        )
        finished = self._train(saver)
        self._finish_recording(finished, tracer)

        # 4. Store the model.
        finished = self._add_notes(self._keep_result(saver, finished))
        failpoints.reach("aggregator.model-stored")

        # 5. Report the end, and close the journal.
        self._shut_down(exchange, finished)
        return 0 if finished.succeeded else 1

    def _prepare_process(self) -> None:
        config = self._config
        for directory in (config.work_directory, self._spool):
            directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        host.prepare_process(self._run_id, host.SERVER_NODE_ID, home=config.work_directory / "flwr")
        logs.adopt("flwr")
        if config.initial_credentials is not None and not config.credential_directory.exists():
            trust.write(config.credential_directory, trust.read(config.initial_credentials))

    def _recover(self) -> None:
        """Read what earlier processes have recorded. Raises: JournalUnusableError, LockHeldError, OSError."""
        self._journal = self._open_journal()
        self._journal.reopen(self._config.retry)
        self._history = call_history.History(
            self._journal,
            restarts_round=self._spec.server.on_divergence is training.OnDivergence.RESTART_ROUND,
            on_divergence=self._on_divergence,
            on_damage=functools.partial(self._end_at_once, final_report.DAMAGED),
        )
        self._total = self._read_declared_total()
        is_promised = self._spec.privacy.differential_privacy is not None
        self._noise = noise_secret.NoiseSecret(self._journal, self._history, is_promised=is_promised)
        self._plain_ids = self._read_plain_ids()
        self._sizes = monitor.SizeMonitor(
            self._spec, self._journal, self._progress, self._config.scratch_bytes
        )

    def _start_recording(self) -> tracing.Tracer | None:
        """Begin the history of rounds. Return their tracer, if traces are written."""
        recorder = self._progress.recorder
        try:
            recorder.start(self._config.journal_path / round_history.FILE, resumes=self._history.resumes)
        except OSError as error:  # the training is possible without its history
            log.warning("rounds are not recorded", error=str(error))
        if not trace_ids.are_written(os.environ):
            return None
        tracer = tracing.Tracer(self._config.uid, self._name)
        recorder.add_sink(tracer)
        return tracer

    def _start_service(self) -> service.Service:
        failpoints.reach("aggregator.journal-opened")
        if self._history.resumes:
            self._progress.resume_round(self._history.round, time.time())
        self._progress.set_divergence(self._history.diverged or self._describe_lost_journal())
        exchange = service.Service(
            self._config,
            self._spec,
            self._progress,
            self._journal,
            resumes_in=self._history.round if self._history.resumes else None,
            on_rounds=self._on_rounds,
            on_refusal=functools.partial(self._end_at_once, final_report.REFUSED),
            guest=self._guest,
        )
        self._driver = exchange.start()
        self._observer = observer.TrainingObserver(
            self._progress, self._driver, self._spec.model, lambda: self._history.is_replaying
        )
        self._observer.traps.adds_noise = self._spec.privacy.differential_privacy is not None
        self._progress.recorder.add_sink(lambda _: self._driver.request_report())
        # The service has read partly received replies by now. An unreadable one must not end the process.
        self._journal.set_failure_handler(functools.partial(self._end_at_once, final_report.BROKEN))
        self._history.attach(self._driver)
        return exchange

    def _train(self, saver: model_saving.ModelSaver) -> final_report.Finished:
        # Only a new training fails for its store. A resumed one has rounds to lose, and waits at its end.
        if not self._history.resumes and (refusal := saver.check_store()):
            ended = final_report.build(reasons.TrainingReason.STORAGE_UNAVAILABLE, refusal)
        else:
            with self._noise.randomness.installed():
                ended = self._run_server_app()
        self._restart_if_replay_failed(ended)
        self._record_for_retry()
        return dataclasses.replace(ended, message=sentences.of_error(ended.message))

    def _finish_recording(self, finished: final_report.Finished, tracer: tracing.Tracer | None) -> None:
        self._progress.on_app_end()
        self._progress.recorder.finish(
            RECORDER_SECONDS, resumes=finished.outcome is final_report.Outcome.PAUSED
        )
        if tracer is not None:
            tracer.finish()

    def _keep_result(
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
        if self._observer.trained or finished.reason == reasons.TrainingReason.ACTIVE_DEADLINE_EXCEEDED:
            finished = self._store_model(saver, finished)
        if not finished.model_uri:
            return finished
        message = f"{finished.message} The model of round {finished.model_round} is kept."
        return dataclasses.replace(finished, message=message)

    def _store_interim_model(self, finished: final_report.Finished) -> None:
        if self._observer.round and self._config.interim_models is not None:
            config = self._config.storing_in(self._config.interim_models)
            saver = model_saving.ModelSaver(config, self._spec, self._progress, self._driver.request_report)
            self._store_model(saver, finished)

    def _add_notes(self, finished: final_report.Finished) -> final_report.Finished:
        """Add to the message's first line what Hanse and the edges have changed or withheld."""
        if finished.outcome is final_report.Outcome.PAUSED:
            return finished
        notes = [
            *self._observer.traps.warnings,
            *self._describe_masks(finished),
            *self._progress.recorder.about_gates,
            *data_changes.describe(self._progress.recorder.data_changes),
        ]
        first_line, newline, details = finished.message.partition("\n")
        return dataclasses.replace(finished, message=" ".join([first_line, *notes]) + newline + details)

    def _shut_down(self, exchange: service.Service, finished: final_report.Finished) -> None:
        log.info("training finished", reason=finished.reason, detail=finished.message)
        self._write_result(finished)
        is_delivered = exchange.shut_down(finished)
        failpoints.reach("aggregator.hub-told")
        if final_report.may_drop_arrays(
            finished, is_delivered=is_delivered, is_replaying=self._history.is_replaying
        ):
            self._journal.drop_arrays()
            first_model.remove_copy(self._config.journal_path)
        failpoints.reach("aggregator.arrays-dropped")
        self._journal.close()

    def _restart_if_replay_failed(self, ended: final_report.Finished) -> None:
        """Leave the training to another aggregator if the app has failed where it worked before."""
        if (
            ended.reason in _TRANSIENT_REASONS
            and self._history.is_replaying
            and self._driver.early_end is None
        ):
            cause = ended.log_tail[-1] if ended.log_tail else ended.message
            why = f"the ServerApp failed while it repeated its finished rounds: {cause}"
            log.error("server app failed", detail=why)
            self._end_at_once(final_report.REPLAY_FAILED, why)

    def _record_for_retry(self) -> None:
        """Write where the training has ended. Without these facts, a retry only reopens the last batch."""
        attempt = self._masked_grid.failed_attempt if self._masked_grid else None
        with contextlib.suppress(errors.JournalUnusableError):
            if unsent_batch := self._driver.unsent_batch:
                self._journal.replace_fact(schema.UNSENT, unsent_batch)
            if attempt is not None:
                self._journal.replace_fact(schema.ATTEMPT, attempt.model_dump_json())

    def _describe_lost_journal(self) -> str:
        """Return a sentence if finished rounds are repeated. A confidential training never resumes."""
        reached = self._config.reached_round
        if self._history.resumes or reached <= 1 or self._spec.confidential:
            return ""
        return (
            f"The journal of the first {reached} rounds is gone, as after the loss of its volume. "
            "The training has begun again at round 1. Private datasets spend their budget again."
        )

    def _read_plain_ids(self) -> int:
        """See `MaskedGrid.fix_members`. Raises: JournalUnusableError."""
        if not self._spec.masks_updates:
            return 0
        fact = self._journal.ensure_fact(schema.PLAIN_IDS, lambda: str(self._history.recorded_ids))
        return int(fact) if fact.isdecimal() else 0

    def _describe_masks(self, ended: final_report.Finished) -> list[str]:
        """Return what masks have changed, for a result and for an error that they may have caused."""
        if self._masked_grid is None:
            return []
        has_result = ended.outcome in {final_report.Outcome.COMPLETED, final_report.Outcome.STOPPED}
        has_crashed = ended.reason == reasons.TrainingReason.SERVER_APP_FAILED
        may_lack_clusters = has_crashed or ended.reason in _TOO_FEW_CLUSTERS
        notes = self._masked_grid.describe_failed_attempt() if may_lack_clusters else []
        if has_result or has_crashed:
            notes += self._masked_grid.notes()
        return notes

    def _store_model(
        self, store: model_saving.ModelSaver, finished: final_report.Finished
    ) -> final_report.Finished:
        """Store the chosen model of the finished rounds. Return the end with the model's location."""
        self._observer.choice.close()
        arrays, made_in = self._observer.kept
        number = made_in or self._progress.current_round
        origin = model_saving.Origin(
            run_config=self._run_config,
            parent=self._parent,
            kept=self._observer.choice.record(number) | {"rounds": self._progress.current_round},
            kept_metrics=self._observer.choice.kept_metrics(),
            is_torch=self._lists_torch or "torch" in sys.modules,
        )
        return store.store(finished, arrays, number, origin)

    def _on_divergence(self, difference: str) -> None:
        self._progress.set_divergence(difference)
        self._driver.request_report()

    def _read_declared_total(self) -> total_rounds.Total | None:
        """The number of rounds in spec.strategy; None if the app's ServerApp sets it."""
        declared = self._spec.strategy
        return (
            None if declared is None else total_rounds.Total(declared.rounds, self._journal, self._progress)
        )

    def _on_rounds(self, rounds: int) -> None:
        declared = self._total  # a local copy, because the app's thread may reset it
        if declared is not None:
            declared.raised(rounds)

    def _open_journal(self) -> database.Journal:
        """Open the training's journal. A journal of another training, or one that is useless, is replaced."""
        directory = self._config.journal_path
        facts = {"training": self._name, "uid": self._config.uid, "app": self._config.app_digest}
        try:
            journal = database.Journal(directory, facts)
        except errors.JournalObsoleteError as error:
            if self._config.must_resume:
                raise errors.JournalGoneError(str(error)) from error
            log.warning("journal not used, the training restarts at round 1", detail=str(error))
            lock.empty(directory)
            return database.Journal(directory, facts)
        if self._config.must_resume and not journal.recovered:
            journal.close()
            raise errors.JournalGoneError("the journal is empty")
        return journal

    def _write_result(self, finished: final_report.Finished) -> None:
        """Write the result to the termination log, where the next coordinator reads it if none is connected
        now.
        """
        if self._config.termination_log is None:
            return
        try:
            self._config.termination_log.write_text(final_report.write(finished))
        except (OSError, ValueError) as error:
            log.warning("last words not written", error=str(error))

    def _write_exit_detail(self, why: str) -> None:
        """Write the detail of an exit status, unless the training's result is already there."""
        log_file = self._config.termination_log
        if log_file is None or (log_file.exists() and log_file.stat().st_size):
            return
        try:
            log_file.write_text(interface.termination_message(final_report.NOT_NOW, why[:WHY_CHARACTERS]))
        except OSError as error:
            log.warning("last words not written", error=str(error))

    def _end_at_once(self, exit_status: int, why: str) -> None:
        """End the process at once, as if it were killed. The journal has everything that a resume needs.
        Thread-safe.

        Neither the app nor the clients notice. The hub starts another aggregator if the training is still
        wanted.
        """
        try:
            self._write_exit_detail(why)
            sys.stdout.flush()  # an app may have replaced stdout
            sys.stderr.flush()
        finally:
            os._exit(exit_status)

    def _run_server_app(self) -> final_report.Finished:
        """Load the app, wait for clients, and run it."""
        ending = endings.Endings(self._name, self._progress, self._observer, self._locate_app_code())
        try:
            app, run_config = self._load_app()
            self._run_config = dict(run_config)  # a copy, because the app may change its config
            self._observer.first_model = self._open_first_model()
        except (host.AppNotLoadable, app_errors.AppError) as error:
            traceback = self._locate_app_code().traceback(error.__cause__) if error.__cause__ else ()
            return final_report.build(
                reasons.TrainingReason.APP_NOT_LOADABLE, endings.describe_load_error(error), traceback
            )
        except loading.StrategyInvalidError as error:
            return endings.describe_invalid_strategy(error)
        except first_model.UnusableModelError as error:
            return final_report.build(reasons.TrainingReason.FIRST_MODEL_UNUSABLE, str(error))
        try:
            if self._history.resumes:
                log.info("server app runs again, the journal answers")
            else:
                self._driver.wait_for_quorum()
            self._driver.request_report()
            model = self._spec.model
            steers = model.first is not None or model.keep is not None
            watch.install(self._observer, self._build_compaction(), self._observer if steers else None)
            log.info("server app starts")
            context = host.make_context(self._run_id, host.SERVER_NODE_ID, self._node_config, run_config)
            self._observer.context = context
            seed = self._noise.choose_public_seed(self._run_id, run_config)
            self._noise.randomness.seed(seed, noise_sources.find(self._list_server_sources()))
            failpoints.reach("aggregator.app-starts")
            self._call_app(app, context)
            failpoints.reach("aggregator.app-ended")
            self._observer.app_returned()
            self._history.finish()
            self._driver.finish()
        except mailbox.TrainingOverError as over:
            return ending.describe_early_end(over.reason, over.message)
        except loading.StrategyInvalidError as error:
            return endings.describe_invalid_strategy(error)
        except (app_errors.NoResult, app_errors.InvalidProject) as refusal:
            return ending.describe_early_end(reasons.TrainingReason.SERVER_APP_FAILED, str(refusal))
        except SystemExit as exit_call:
            action = (
                f"called exit({exit_call.code}){tracebacks.describe_argparse(exit_call)} before it returned"
            )
            return ending.describe_app_failure(reasons.TrainingReason.SERVER_APP_EXITED, action, exit_call)
        except BaseException as error:  # a user's app may raise anything; each error becomes one condition
            # the end of the training caused the app's exception
            if (ended := self._driver.early_end) is not None:
                return ending.describe_early_end(ended.reason, ended.message)
            log.exception("server app failed")
            return ending.describe_app_failure(
                reasons.TrainingReason.SERVER_APP_FAILED, endings.describe_exception(error), error
            )
        if self._driver.early_end is not None:
            return ending.describe_early_end(self._driver.early_end.reason, self._driver.early_end.message)
        return ending.describe_return()

    def _call_app(self, app: ServerApp, context: Context) -> None:
        app_grid = self._build_grid(app)
        if not isinstance(app_grid, masked_grid.MaskedGrid):
            with contextlib.suppress(kept_rounds.RoundsOver), averages.used(self._spool):
                app(app_grid, context)
            return
        self._masked_grid = app_grid
        app_grid.fix_members(self._plain_ids)
        supervisor = app_grid.supervisor
        with (
            contextlib.suppress(kept_rounds.RoundsOver),
            averages.used(self._spool, supervisor.for_flowers_average),
        ):
            app(app_grid, context)
        app_grid.check_result({})

    def _open_first_model(self) -> first_model.FirstModel | None:
        """Return the model that replaces the app's first one. Raises: first_model.UnusableModelError."""
        if self._spec.model.first is None:
            return None
        copy = first_model.open_copy(self._config.first_model, self._config.journal_path)
        self._parent = copy.origin
        return first_model.FirstModel(copy)

    def _locate_app_code(self) -> tracebacks.AppCode:
        if self._config.app_bundle is not None:
            return tracebacks.AppCode(self._config.work_directory / "app")
        installed = self._config.installed_app
        return tracebacks.AppCode(reference=(installed and installed.server_app) or "")

    def _load_app(self) -> tuple[ServerApp, dict[str, Any]]:
        """Return the ServerApp and its run config. Change to the app's own copy of its directory."""
        directory = self._config.work_directory / "app"
        # Start with a clean copy, because an app that runs again writes its files again.
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(mode=0o700)
        spec = self._spec
        overrides = dict(spec.app.run_config)
        reference: str | None
        if self._config.app_bundle is not None:
            packed = bundle.read_file(self._config.app_bundle, self._config.app_digest)
            bundle.unpack(packed, directory)
            if self._guest is None:
                environment.link_files(directory)
            described = app_config.load(directory)
            if described.data_at and self._node_config:
                data_links.create(directory, described.data_at, self._node_config)
            self._lists_torch = any(dependency.startswith("torch") for dependency in described.dependencies)
            reference, run_config = described.server_app, app_config.merge(described.defaults, overrides)
            sys.path.insert(0, str(directory))
        else:
            installed = self._config.installed_app
            reference, run_config = (installed.server_app if installed else None), overrides
        os.chdir(directory)
        seed = self._noise.choose_public_seed(self._run_id, run_config)
        if reference is not None and (spec.strategy is None or not spec.strategy.replaces_server_app):
            self._total = None
            if isinstance(rounds := run_config.get("num-server-rounds"), int):
                self._progress.set_total(rounds)
            self._noise.randomness.seed_import(seed, noise_sources.find(self._list_server_sources()))
            return host.load_server_app(reference, directory if self._config.app_bundle else None), run_config
        if spec.strategy is None or self._total is None:
            raise app_errors.NoSuchComponent(
                "the app has no ServerApp and the spec names no strategy; add spec.strategy"
            )
        self._progress.set_total(self._total.rounds)
        strategy_spec = loading.StrategySpec(
            spec.strategy.name, self._total.rounds, dict(spec.strategy.parameters)
        )
        self._noise.randomness.seed_import(seed, None)
        app = loading.from_strategy(
            strategy_spec,
            has_first_model=spec.model.first is not None,
            attested_app=None if self._guest is None else directory,
        )
        return app, run_config

    def _list_server_sources(self) -> list[pathlib.Path]:
        """Return the Python files of a loaded app; none if the manifest's strategy runs."""
        if self._total is not None:
            return []
        if self._config.app_bundle is not None:
            return list((self._config.work_directory / "app").rglob("*.py"))
        installed = self._config.installed_app
        return noise_sources.installed_files((installed and installed.server_app) or "")

    def _build_grid(self, app: ServerApp) -> grid.HanseGrid:
        trainer = self._spec.clusters.train_only
        plain_grid = one_trainer.OneTrainerGrid if trainer else grid.HanseGrid
        app_grid = (masked_grid.MaskedGrid if self._spec.masks_updates else plain_grid)(
            self._driver,
            self._progress,
            self._history,
            run=host.make_run(
                self._run_id, fab_hash=self._config.app_digest, override_config=self._spec.app.run_config
            ),
            training_observer=self._observer,
            sizes=self._sizes,
            is_legacy=host.is_legacy(app),
            on_round=self._bind_round,
            on_replies=self._on_replies,
            spool_directory=self._spool,
            release_memory=allocator.return_free_pages,
        )
        if isinstance(app, scripts.ServerScript):
            app.on_message_api = app_grid.expect_message_api
        if trainer and isinstance(app_grid, one_trainer.OneTrainerGrid):
            app_grid.trainer = node_ids.node_id(self._config.namespace, self._config.name, trainer)
        return app_grid

    def _on_replies(self, replies: list[Message]) -> None:
        """The ServerApp is about to get these replies. Raises: TrainingOverError."""
        if self._guest is not None and (why := self._guest.why_exposed(replies)):
            self._driver.end(reasons.TrainingReason.TOO_FEW_MEMBERS, why)
        self._noise.replied(replies)

    def _bind_round(self, number: int) -> None:
        """Add the round to further lines of the log, and its trace if one will be written."""
        traced = trace_ids.are_written(os.environ)
        trace = {"trace_id": trace_ids.of_round(self._config.uid, number)} if traced else {}
        logs.bind(round=number, **trace)

    def _build_compaction(self) -> snapshots.Compaction:
        return snapshots.Compaction(
            self._history,
            self._journal,
            self._progress,
            self._observer,
            self._sizes,
            directory=pathlib.Path.cwd(),  # the app's own copy
            is_of_app=self._locate_app_code().has_module,
            extend_rounds=None if self._total is None else self._total.after,
        )


def _choose_exit_status(error: Exception) -> int:
    """Return the status that tells the coordinator why the journal could not be opened."""
    if isinstance(error, errors.DiskFullError) or durable.is_full(error):
        return final_report.NO_ROOM
    if isinstance(error, errors.JournalGoneError):
        return final_report.JOURNAL_GONE
    if isinstance(error, errors.JournalDamagedError):
        return final_report.DAMAGED
    if isinstance(error, errors.JournalOfAnotherAppError):
        return final_report.OTHER_APP
    return final_report.HELD if isinstance(error, lock.LockHeldError) else final_report.UNREADABLE
