"""Runs a training's ServerApp on the main thread, and returns how it has ended."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import os
import pathlib
import time
from typing import Any, TypeVar

from flwr.app import Message
from flwr.serverapp import ServerApp

from coordinator.aggregator import (
    aggregations,
    app_loader,
    endings,
    final_report,
    hosts,
    past,
    progress_collector,
)
from coordinator.aggregator import config as aggregator_config
from coordinator.aggregator.driver import app_handle, mailbox
from coordinator.aggregator.resume import replay_guess, restart_notes, snapshots
from coordinator.aggregator.serverapp import first_model, grid, loading, observer, total_rounds
from coordinator.aggregator.sizing import checks
from coordinator.telemetry import trace_ids
from federation.api import training
from federation.api.statuses import reasons
from federation.apps import errors as app_errors
from federation.apps import tracebacks
from federation.flower import (
    compatibility,
    host,
    node_ids,
    scripts,
    watch,
)
from federation.flower.internals import Check
from federation.models import cards
from federation.system import allocator, failpoints
from federation.telemetry import logs

log = logs.get_logger(__name__)

_Grid = TypeVar("_Grid", bound=grid.HanseGrid)


@dataclasses.dataclass(frozen=True)
class Result:
    """The end of a ServerApp, with what the model's card and a retry need to know about it."""

    finished: final_report.Finished
    run_config: dict[str, Any] = dataclasses.field(default_factory=dict)
    parent: cards.Parent = dataclasses.field(default_factory=cards.Parent)
    """The model with which the training started."""
    lists_torch: bool = False
    masks: aggregations.Conclusion = dataclasses.field(default_factory=aggregations.Conclusion)


class AppRun:
    """One run of the ServerApp, from its import to its return."""

    def __init__(
        self,
        config: aggregator_config.AggregatorConfig,
        spec: training.FederatedTrainingSpec,
        progress: progress_collector.Collector,
        recovered: past.Past,
        driver: app_handle.AppHandle,
        aggregator_host: hosts.Host,
    ) -> None:
        self._config, self._spec, self._progress = config, spec, progress
        self._past, self._driver, self._host = recovered, driver, aggregator_host
        self._loader = app_loader.AppLoader(config, spec, progress, recovered, aggregator_host)
        self._app_code = self._loader.locate_code()
        self._spool = config.work_directory / "spool"
        self._run_id = node_ids.run_id(config.namespace, config.name)
        self._flower = compatibility.judge_running()
        self._guess = replay_guess.ReplayGuess(
            (config.work_directory / "app").resolve(),
            recovered.history.known_texts,
            self._app_code.has_module,
            app_started_ns=time.time_ns(),
        )
        self.observer = observer.TrainingObserver(
            progress, driver, spec.model, lambda: recovered.history.is_replaying
        )
        self.observer.traps.adds_noise = spec.privacy.differential_privacy is not None

    def run(self) -> Result:
        """Load the app, wait for clients, and run it."""
        need = Check.AVERAGE if self._spec.masks_updates else None
        if refusal := self._flower.describe_refusal(need):
            return Result(final_report.build(reasons.TrainingReason.APP_NOT_LOADABLE, refusal))
        for fallback in self._flower.list_fallbacks():
            log.warning("flower check failed", detail=fallback)
        with self._past.noise.randomness.installed(), self._past.seeds.installed():
            try:
                app = self._loader.load()
                parent = self._open_first_model()
            except (host.AppNotLoadable, app_errors.AppError) as error:
                traceback = self._app_code.traceback(error.__cause__) if error.__cause__ else ()
                message = endings.describe_load_error(error, self._app_code)
                return Result(final_report.build(reasons.TrainingReason.APP_NOT_LOADABLE, message, traceback))
            except loading.StrategyInvalidError as error:
                return Result(endings.describe_invalid_strategy(error))
            except first_model.UnusableModelError as error:
                return Result(final_report.build(reasons.TrainingReason.FIRST_MODEL_UNUSABLE, str(error)))
            aggregation = self._choose_aggregation(app.server_app)
            only_evaluates = self._spec.strategy is not None and self._spec.strategy.replaces_server_app
            ending = endings.Endings(
                self._progress,
                self.observer,
                self._app_code,
                only_evaluates=only_evaluates,
                stated_rounds=app.stated_rounds,
            )
            compaction = self._build_compaction(app.total)
            finished = ending.explain_updates(self._run_to_end(app, aggregation, compaction, ending))
            if compaction is not None:
                compaction.finish()
            has_lost_state = finished.reason == reasons.TrainingReason.CLIENT_STATE_LOST
            if has_lost_state and (guess := self._loader.describe_noise_guess()):
                finished = finished.with_sentences(f"{guess}.")
            if finished.outcome is not final_report.Outcome.PAUSED:
                finished = finished.with_sentences(*self._describe_restarts())
            return Result(
                finished.with_sentences(*self._flower.list_fallbacks()),
                run_config=app.run_config,
                parent=parent,
                lists_torch=app.lists_torch,
                masks=aggregation.conclude(),
            )

    def _describe_restarts(self) -> list[str]:
        history = self._past.history
        if history.resumes:
            # An app's objects may raise anything, and the first sentence covers what is not found.
            with contextlib.suppress(Exception):
                if path := self._guess.find_outside_write():
                    history.notes.add(restart_notes.Topic.OUTSIDE, [str(path)])
        return history.notes.describe(was_restarted=history.resumes)

    def _run_to_end(
        self,
        app: app_loader.LoadedApp,
        aggregation: aggregations.Aggregation,
        compaction: snapshots.Compaction | None,
        ending: endings.Endings,
    ) -> final_report.Finished:
        try:
            if self._past.history.resumes:
                log.info("server app runs again, the journal answers")
            else:
                self._driver.wait_for_quorum()
            self._driver.request_report()
            model = self._spec.model
            steers = model.first is not None or model.keep is not None
            watch.install(self.observer, compaction, self.observer if steers else None)
            log.info("server app starts")
            context = host.make_context(
                self._run_id, host.SERVER_NODE_ID, self._loader.node_config, app.run_config
            )
            self.observer.context = context
            seed = self._past.noise.choose_public_seed(self._run_id, app.run_config)
            self._past.noise.randomness.seed(seed, app.own_noise)
            failpoints.reach("aggregator.app-starts")
            aggregation.call(app.server_app, context)
            failpoints.reach("aggregator.app-ended")
            self.observer.app_returned()
            self._past.history.finish()
            self._driver.finish()
        except mailbox.TrainingOverError as over:
            return ending.describe_early_end(over.reason, over.message, over.remedy)
        except loading.StrategyInvalidError as error:
            return endings.describe_invalid_strategy(error)
        except (app_errors.NoResult, app_errors.InvalidProject, app_errors.UnfitFlower) as refusal:
            return ending.describe_early_end(
                reasons.TrainingReason.SERVER_APP_FAILED, str(refusal), remedy=""
            )
        except SystemExit as exit_call:
            action = (
                f"called exit({exit_call.code}){tracebacks.describe_argparse(exit_call)} before it returned"
            )
            return ending.describe_app_failure(reasons.TrainingReason.SERVER_APP_EXITED, action, exit_call)
        except BaseException as error:  # a user's app may raise anything; each error becomes one condition
            if (ended := self._driver.early_end) is not None:  # that end has caused the app's exception
                log.warning("server app raised an exception after the training had ended", exc_info=True)
                return ending.describe_early_end(ended.reason, ended.message, ended.remedy)
            log.exception("server app failed")
            return ending.describe_app_failure(
                reasons.TrainingReason.SERVER_APP_FAILED, endings.describe_exception(error), error
            )
        if (ended := self._driver.early_end) is not None:
            return ending.describe_early_end(ended.reason, ended.message, ended.remedy)
        return ending.describe_return()

    def _open_first_model(self) -> cards.Parent:
        """Let spec.model.from replace the app's first model, or raise UnusableModelError."""
        if self._spec.model.first is None:
            return cards.Parent()
        copy = first_model.open_copy(self._config.first_model, self._config.journal_path)
        self.observer.first_model = first_model.FirstModel(copy)
        return copy.origin

    def _choose_aggregation(self, app: ServerApp) -> aggregations.Aggregation:
        aggregation = aggregations.choose(
            self._spec,
            lambda kind: self._build_grid(kind, app),
            self._spool,
            node_of=functools.partial(node_ids.node_id, self._config.namespace, self._config.name),
            plain_ids=self._past.plain_ids,
            has_fast_average=self._flower.has_passed(Check.AVERAGE),
        )
        if isinstance(app, scripts.ServerScript):
            app.on_message_api = aggregation.grid.expect_message_api
        return aggregation

    def _build_grid(self, kind: type[_Grid], app: ServerApp) -> _Grid:
        return kind(
            self._driver,
            self._progress,
            self._past.history,
            run=host.make_run(
                self._run_id, fab_hash=self._config.app_digest, override_config=self._spec.app.run_config
            ),
            training_observer=self.observer,
            sizes=self._past.sizes,
            is_legacy=host.is_legacy(app),
            on_round=self._bind_round,
            on_replies=self._on_replies,
            spool_directory=self._spool,
            release_memory=allocator.return_free_pages,
        )

    def _on_replies(self, replies: list[Message]) -> None:
        """The ServerApp is about to get these replies. Raises: TrainingOverError."""
        if why := self._host.why_exposed(replies):
            self._driver.end(reasons.TrainingReason.TOO_FEW_MEMBERS, why)
        self._past.noise.replied(replies)

    def _bind_round(self, number: int) -> None:
        """Add the round to further lines of the log, and its trace if one will be written."""
        traced = trace_ids.are_written(os.environ)
        trace = {"trace_id": trace_ids.of_round(self._config.uid, number)} if traced else {}
        logs.bind(round=number, **trace)

    def _build_compaction(self, total: total_rounds.Total | None) -> snapshots.Compaction | None:
        if not self._flower.has_passed(Check.ROUND_LOOP):
            obstacle = f"Hanse cannot skip rounds on Flower {self._flower.version}"
            self._past.sizes.journal_state = checks.JournalState(obstacle=obstacle)
            if total is not None:
                total.close()
            return None
        return snapshots.Compaction(
            self._past.history,
            self._past.journal,
            snapshots.Observations(self.observer.export_state, self.observer.restore_state),
            self._past.sizes,
            self._guess,
            directory=pathlib.Path.cwd(),  # the app's own copy
            is_of_app=self._app_code.has_module,
            extend_rounds=None if total is None else total.after,
        )
