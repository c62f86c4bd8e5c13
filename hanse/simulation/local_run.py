"""The steps of a simulation, which `hanse simulate`, a sweep and `import hanse` share.

`planned` reads the manifests, `LocalRun.prepared` checks them and reserves the results, `LocalRun.train` runs
the federation, `LocalRun.record` writes the report, and `LocalRun.fit_personal_state` completes it.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import datetime as dt
import functools
import itertools
import os
import secrets
import shlex
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from coordinator.models.runs import Notes, Record
from coordinator.models.training_view import Training
from coordinator.operator import config as coordinator_config
from coordinator.operator.enrollment import tokens
from federation.api.fields import noiseless_fields
from federation.api.statuses.reasons import TrainingPhase
from federation.apps.errors import AppError
from federation.system import durable, scratch
from hanse.apps.packages import offline
from hanse.common.display import view
from hanse.common.session import suggestions
from hanse.common.session.errors import Failed, Interrupted, Refused, SimulationError, SimulationFailed
from hanse.common.session.session import Session
from hanse.results import earlier_runs, figures, outcomes, personalization, run_notes
from hanse.simulation import app_environments, app_output, resuming, undeclared_records
from hanse.simulation.local import (
    checkpoints,
    engine,
    fingerprints,
    first_models,
    owning,
    preflight,
    private,
    repartition,
    scenario,
    unused_data,
)

_run_numbers = itertools.count(1)


@dataclasses.dataclass
class LocalRun:
    """One simulation. options.request is None for a run that cannot be resumed."""

    session: Session
    plan: scenario.Scenario
    options: engine.Options
    notes: Notes = dataclasses.field(default_factory=Notes)
    on_clusters: bool = False

    @property
    def directory(self) -> Path:
        return self.options.results

    @contextlib.contextmanager
    def prepared(self, *, is_checked: bool = False) -> Iterator[None]:
        """Reserve the results and unpack the app. Raises: SimulationError, Refused with the next step."""
        resumes = self.options.resumed is not None
        if not is_checked:
            self.check_privacy_fields()
            with self._explained():
                app_environments.lock(self.session, self.plan, on_clusters=self.on_clusters)
        with (
            self._explained(),
            outcomes.claim(self.directory, resumes=resumes),
            app_environments.prepared(
                self.session, self.plan, self.directory, on_clusters=self.on_clusters
            ) as self.plan,
            self.fork_server(self.plan) as server,
            self._completed_for_privacy(server) as self.plan,
        ):
            if not is_checked:
                self._check(server)
            if self.notes != Notes():
                run_notes.change(self.directory, self.notes.added_to)
            yield

    @contextlib.contextmanager
    def fork_server(self, plan: scenario.Scenario) -> Iterator[str]:
        """Let the run's fork server import. Yield it, for the check of the app; empty for none."""
        with contextlib.ExitStack() as stack:
            server = ""
            if not self.on_clusters:
                with contextlib.suppress(AppError):  # an app that cannot be packed; the check explains it
                    server = stack.enter_context(engine.fork_server_of(plan, self.options))
            yield server

    def _completed_for_privacy(self, server: str) -> contextlib.AbstractContextManager[scenario.Scenario]:
        request = self.options.request
        if request is None or not (request.private or request.masks):
            return contextlib.nullcontext(self.plan)
        if assumptions := private.assumptions(self.plan):  # the app may run next, so its faults come first
            preflight.check(
                self.plan, results=self.directory, port=0, on_clusters=self.on_clusters, fork_server=server
            )
        for assumption in assumptions:
            self.session.note(assumption)
        return private.completed(self.plan, request, self.directory)

    def check_privacy_fields(self) -> None:
        """Raise SimulationError for fields that suggest noise. A run that has begun with them may resume."""
        refusal = noiseless_fields.describe_refusal(self.plan.training.spec.privacy.manifest())
        if refusal and self.options.resumed is None:
            raise SimulationError(f"{self.plan.title}: {refusal}")

    def _check(self, server: str) -> None:
        options = self.options
        preflight.check(
            self.plan,
            results=self.directory,
            port=options.port,
            metrics_port=options.metrics_port or 0,
            on_clusters=self.on_clusters,
            fork_server=server,
        )
        if options.resumed and options.request:
            resuming.check_inputs(self.plan, self.directory, options.resumed, options.request)
        for note in preflight.notes(self.plan, on_clusters=self.on_clusters):
            self.session.note(note)

    async def train(self, display: view.View) -> outcomes.Outcome:
        """Run the federation as local processes, and close the view."""
        options = self.options
        earlier = earlier_runs.read_report(self.directory) if options.resumed else outcomes.Outcome()
        if earlier.state == TrainingPhase.COMPLETED:  # only `fit_personal_state` was interrupted
            display.close()
            return dataclasses.replace(earlier, results=str(self.directory))
        if options.request and options.request.track:
            from hanse.simulation import tracking  # importing aiohttp takes a fifth of a second

            follow = functools.partial(tracking.follow, self.directory, options.request.track, self.plan)
            options = dataclasses.replace(options, beside=follow)
        with contextlib.closing(display):
            outcome = await engine.Simulation(self.plan, options, display, new_token).run()
        outcome.sweep = earlier.sweep  # a resumed run stays in its sweep
        return outcome

    def record(self, outcome: outcomes.Outcome) -> str:
        """Write the report. Return the command that continues the run; empty if there is none."""
        continuation = "" if outcome.succeeded else self._continuation(outcome.is_unfinished)
        if outcome.state == outcomes.INTERRUPTED and not continuation:
            raise asyncio.CancelledError  # there is nothing to sum up
        of_model = outcomes.card(self.directory).get("configuration", {})
        outcome.configuration = dict(of_model) or scenario.configuration(self.plan)
        if outcome.succeeded:
            outcome.dataUse = unused_data.report(self.plan)
        outcome.datasetWrites = fingerprints.list_dataset_writes(self.plan)
        outcome.undeclaredRecords = undeclared_records.read(self.directory / outcomes.LOGS)
        outcome.partition = dict(self.plan.partition)
        outcome.basis = figures.describe_basis(
            Record(Training(self.plan.training.manifest()), directory=self.directory, report=outcome),
            fingerprints.digest_data(self.plan, self.directory),
        )
        if (request := self.options.request) and request.private and outcome.succeeded:
            try:
                outcome.privacy |= private.rehearse(
                    self.plan, private.Rehearsal(request=request, model=self.directory)
                )
            except SimulationError as error:
                self.session.note(f"the model is not compared with one without privacy: {error}")
        if self._may_depend_on_state(outcome):  # until `fit_personal_state` has measured it
            outcome.sharedModel = {"doubt": personalization.NOT_MEASURED}
        (self.directory / outcomes.REPORT_FILE).write_text(outcomes.to_json(outcome) + "\n", encoding="utf-8")
        return continuation

    async def fit_personal_state(self, outcome: outcomes.Outcome) -> None:
        """Evaluate the model as it would be served, if the edges' state may matter. Call it after `record`.

        The report exists already, and a checkpoint lets `--resume` repeat only this step.
        """
        is_personal = outcome.succeeded and personalization.has_own_state(self.directory)
        if not is_personal and not self._may_depend_on_state(outcome):
            return
        from hanse.simulation import personal_models  # other runs do not wait for numpy

        async def simulate(plan: scenario.Scenario, results: Path) -> outcomes.Outcome:
            evaluation = LocalRun(self.session, plan, engine.Options(results, lane=self.options.lane))
            try:
                with evaluation.prepared(is_checked=True):
                    evaluated = await evaluation.train(view.Silent())
            except Interrupted:
                raise interruption(self._to_continue()) from None  # without a hint at logs that are removed
            if evaluated.state == outcomes.INTERRUPTED:
                raise interruption(self._to_continue())
            return evaluated

        self._save_inputs(outcome)
        if is_personal:
            self.session.note(
                "each edge now evaluates the stored model, to fit the state that it would serve"
            )
            outcome.personalState = await personal_models.evaluate(
                self.plan, outcome, self.directory, simulate
            )
        else:
            self.session.note("each edge now evaluates the stored model without its context.state")
            outcome.sharedModel = await personal_models.measure_shared(
                self.plan, outcome, self.directory, simulate
            )
        durable.replace(self.directory / outcomes.REPORT_FILE, f"{outcomes.to_json(outcome)}\n".encode())
        if checkpoint := checkpoints.of_run(self.directory):
            checkpoint.remove()

    def _may_depend_on_state(self, outcome: outcomes.Outcome) -> bool:
        """Whether a model that can be served has figures which edges measured with arrays of their own."""
        app = self.directory / outcomes.APP_FILE
        is_evaluated = any(entry["phase"] == "Evaluate" for entry in outcome.metrics)
        if not (
            outcome.succeeded and is_evaluated and app.is_file() and outcomes.has_kept_arrays(self.directory)
        ):
            return False
        from federation.serving import predictors  # other runs do not wait for numpy

        return predictors.is_named_in(app.read_bytes()) and not personalization.has_own_state(self.directory)

    def _save_inputs(self, outcome: outcomes.Outcome) -> None:
        """Save a checkpoint without any state. If that fails, only an interruption could not be resumed."""
        request, first = self.options.request, self.plan.training.spec.model.first
        if request is None or self.on_clusters:
            return
        checkpoint = checkpoints.Checkpoint(
            uid=earlier_runs.training_of(self.directory)["metadata"]["uid"],
            request=request.model_copy(update={"directory": str(self.plan.directory.resolve())}),
            results=str(self.directory),
            round=outcome.rounds,
            inputs=fingerprints.compute(self.plan, fingerprints.app_files(self.plan)),
            first_model=None if first is None else first.manifest(),
        )
        with contextlib.suppress(OSError), scratch.directory("checkpoint") as no_state:
            checkpoint.save(no_state, keeps_state=False)

    def _continuation(self, is_unfinished: bool = False) -> str:
        can_continue = is_unfinished or checkpoints.of_run(self.directory) is not None
        request = self.options.request
        return resuming.next_command(self.directory, request) if request and can_continue else ""

    @contextlib.contextmanager
    def _explained(self) -> Iterator[None]:
        try:
            yield
        except SimulationFailed as error:
            raise Failed(f"{error}{self._to_continue()}") from error
        except OSError as error:
            cause = f"{error.filename or self.directory}: {error.strerror or error}"
            raise Refused(f"{cause}{self._to_continue()}") from error
        except (KeyboardInterrupt, asyncio.CancelledError):
            raise interruption(self._to_continue() or self._logs_hint()) from None

    def _to_continue(self) -> str:
        command = self._continuation()
        return f"; to continue: {command}" if command else ""

    def _logs_hint(self) -> str:
        if not any((self.directory / outcomes.LOGS).glob("*.log")):
            return ""
        return f"; see what they wrote with: {suggestions.command('logs', shlex.quote(str(self.directory)))}"


def planned(
    session: Session,
    request: checkpoints.Request,
    notes: Notes,
    *,
    keep: Path | None = None,
    timeout: float | None = None,
    resumed: checkpoints.Checkpoint | None = None,
    on_clusters: bool = False,
    manifests: scenario.Scenario | None = None,
) -> LocalRun:
    """Apply the options to the manifests (default: read them). Raises: SimulationError, ManifestError."""
    plan = manifests or scenario.read(Path(request.directory))
    plan = repartition.with_settings(plan, request.settings, session.reporter)
    plan = plan if request.edges is None else scenario.with_edges(plan, request.edges)
    plan = private.applied(plan) if request.private else plan
    if request.masks:
        from hanse.simulation.local import masks  # other runs do not wait for the reader of tables

        plan = masks.applied(plan)
    plan = owning.with_approvals(session, plan, request.owned_edge) if request.owned_edge else plan
    if resumed:
        plan = resuming.with_first_model(plan, resumed)
    elif not on_clusters:
        plan = first_models.with_first_model(plan)
    elif (first := plan.training.spec.model.first) is not None and first.training is not None:
        raise Refused("spec.model.from.training is for --on process; on clusters, set a url")
    if request.track:
        from hanse.simulation import tracking

        tracking.check(request.track, "--track")
    options = engine.Options(
        results=(keep or _new_directory(plan)).resolve(),
        keep=request.keep,
        timeout_seconds=timeout,
        request=request,
        resumed=resumed,
    )
    return LocalRun(session, plan, options, notes, on_clusters)


def run(
    session: Session, plan: scenario.Scenario, timeout: float, *, shows_progress: bool
) -> outcomes.Outcome:
    """Run a scenario for a caller that needs only the outcome. Raises: Refused, Failed."""
    options = engine.Options(_new_directory(plan).resolve(), timeout_seconds=timeout)
    simulation = LocalRun(session, plan, options)
    with simulation.prepared():
        display = session.reporter.training(starts_edges=True) if shows_progress else view.Silent()
        return session.complete(simulation.train(display))


def interruption(next_step: str = "") -> Interrupted:
    return Interrupted(f"interrupted; every process was stopped{next_step}")


def environment_of(request: checkpoints.Request) -> contextlib.AbstractContextManager[None]:
    """Set the variables that every process of a run inherits."""
    return offline.for_apps() if request.offline else contextlib.nullcontext()


def new_token(cluster: str, expires_at: dt.datetime) -> tuple[str, Mapping[str, Any]]:
    """Return a join token for a simulation's edge, and the hub's record of it."""
    random_bytes = secrets.token_bytes(tokens.ID_BYTES + tokens.SECRET_BYTES)
    token, record = tokens.create(random_bytes, expires_at=expires_at, cluster=cluster, approves=True)
    return token.text, coordinator_config.JoinToken.of(record).model_dump(mode="json")


def _new_directory(plan: scenario.Scenario) -> Path:
    """Return the place for the results. A process may plan many runs in one second."""
    now, number = dt.datetime.now(dt.UTC), next(_run_numbers)
    origin = str(os.getpid()) if number == 1 else f"{os.getpid()}x{number}"
    return earlier_runs.RUNS / f"{plan.training.metadata.name}-{now:%Y%m%d-%H%M%S}-{origin}"


async def train_on_clusters(
    simulation: LocalRun,
    provider: str,
    kubernetes: str,
    node_image: str,
    keep_lab: bool,
    display: view.View,
) -> outcomes.Outcome:
    """Run on clusters, and close the view. The lab's modules are imported only when they are needed."""
    from hanse.simulation.clusters import engine as clusters
    from hanse.simulation.lab import interface as labs

    options = clusters.Options(
        results=simulation.directory,
        provider=labs.Provider(provider),
        node_image=node_image,
        keep_lab=keep_lab,
        timeout_seconds=simulation.options.timeout_seconds,
    )
    if kubernetes:
        options = dataclasses.replace(options, kubernetes=kubernetes)
    output = app_output.AppOutput(
        simulation.directory, display, with_routine=simulation.options.shows_routine_logs
    )
    with contextlib.closing(display):
        async with output.following() if simulation.options.shows_logs else contextlib.nullcontext():
            return await clusters.Simulation(simulation.plan, options, display).run()
