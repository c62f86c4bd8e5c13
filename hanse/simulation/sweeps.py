"""Runs a simulation for each combination of settings.

All combinations are checked before the first one starts. The app is probed once, and one fork server imports
Hanse and Flower for all processes. Each run has its own federation, so it is an ordinary run: it gives the
same model as alone, fails alone, and can be resumed.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import functools
import secrets
import shlex
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from federation.api.reasons import TrainingPhase
from federation.models import app_metrics, divergence, training_status
from federation.models.runs import Notes, Record
from federation.models.training_view import Training
from federation.system import operating_system, scratch
from hanse.display import failure_report, sweep_picture, view
from hanse.results import earlier_runs, records, run_notes, selection, setting_paths
from hanse.session import suggestions
from hanse.session.errors import Error, Interrupted, Refused
from hanse.session.session import Session
from hanse.simulation import app_environments, local_run, seed_groups, summary, sweep_settings, tracking
from hanse.simulation.local import checkpoints, engine, preflight, scenario


@dataclasses.dataclass
class Trial:
    """One run of a sweep. record: None until it has ended."""

    label: str
    settings: Mapping[str, str]
    simulation: local_run.LocalRun
    record: Record | None = None
    curves: dict[str, list[tuple[int, float]]] = dataclasses.field(default_factory=dict)


class Sweep:
    def __init__(
        self,
        session: Session,
        request: checkpoints.Request,
        values: sweep_settings.Grid,
        notes: Notes,
        timeout: float | None,
    ) -> None:
        """Plan the runs. timeout: of each run. Raises: Refused, SimulationError, ManifestError."""
        self.tag = f"sweep-{secrets.token_hex(3)}"
        self.settings = [name.removeprefix(setting_paths.RUN_CONFIG) for name in values]
        self.is_interrupted = False
        self.trials: list[Trial] = []
        self._session = session
        self._request = request
        for combination in sweep_settings.combinations(values):
            label = " ".join(f"{name}={value}" for name, value in combination.items())
            settings = [f"{setting_paths.path_of(name)}={value}" for name, value in combination.items()]
            run_name = f"{notes.name} {label}"[: run_notes.MAX_NAME_CHARACTERS]
            simulation = local_run.planned(
                session,
                request.model_copy(update={"settings": (*request.settings, *settings)}),
                run_notes.checked(run_name, notes.note, (*notes.tags, self.tag)),
                timeout=timeout,
                manifests=self._manifests,
            )
            self.trials.append(Trial(label, combination, simulation))

    @functools.cached_property
    def _manifests(self) -> scenario.Scenario:
        return scenario.read(Path(self._request.directory))

    @property
    def ranking(self) -> list[Record]:
        """The runs that have ended: the completed ones first, and of them the best."""
        ended = [trial.record for trial in self.trials if trial.record]
        ranked = selection.select(ended, sort=selection.main_metric(ended))
        return sorted(
            ranked, key=lambda record: (record.state != TrainingPhase.COMPLETED, not record.can_be_best)
        )

    @property
    def groups(self) -> list[seed_groups.Group]:
        """The runs by their settings apart from the seed, the best mean first. Empty unless a seed varies."""
        ranking = self.ranking
        metric = selection.main_metric(ranking)
        if not metric or (direction := selection.direction(ranking, metric)) is None:
            return []
        outcomes = [
            seed_groups.Outcome(
                record.run, trial.settings, record.metrics.get(metric) if record.can_be_best else None
            )
            for trial in self.trials
            if (record := trial.record) is not None
        ]
        return seed_groups.group(outcomes, is_maximised=direction.is_maximised)

    @property
    def best(self) -> Record | None:
        """The best run. If a seed varies, it is the first run of the settings with the best mean."""
        ranking, groups = self.ranking, self.groups
        if not groups:
            return selection.best(ranking)
        if not groups[0].is_complete:
            return None
        return next(record for record in ranking if record.run == groups[0].outcomes[0].run)

    def run(self, parallel: int | None, display: view.View) -> None:
        """Run until all trials have ended or the user interrupts. Raises: Refused, SimulationError."""
        if parallel is not None and not 1 <= parallel <= sweep_settings.MAX_PARALLEL:
            raise Refused(
                f"--parallel {parallel}: between 1 and {sweep_settings.MAX_PARALLEL} runs can share a machine"
            )
        edges = len(self.trials[0].simulation.plan.edges)
        parallel = min(parallel or _runs_at_once(edges, operating_system.cores()), len(self.trials))
        for simulation in (trial.simulation for trial in self.trials):
            simulation.options = dataclasses.replace(simulation.options, parallel_runs=parallel)
        with local_run.environment_of(self._request), scratch.directory("sweep") as directory:
            self._check(directory)
            display.start(f"{self.tag}: {len(self.trials)} runs, {parallel} at a time")
            self._session.complete(self._run_all(parallel, display))
        if self._request.track and not self.is_interrupted:
            self._track(self._request.track)

    def _check(self, directory: Path) -> None:
        plans = (trial.simulation.plan for trial in self.trials)
        for plan in {plan.app_directory: plan for plan in plans}.values():
            app_environments.lock(self._session, plan)
        for trial in reversed(self.trials):  # the slow check comes last
            is_first = trial is self.trials[0]
            simulation = trial.simulation
            with (
                app_environments.prepared(self._session, simulation.plan, directory) as plan,
                simulation.fork_server(plan) as server,
            ):
                preflight.check(
                    plan, results=simulation.directory, port=0, imports_app=is_first, fork_server=server
                )
                for note in preflight.notes(plan) if is_first else ():
                    self._session.note(note)

    async def _run_all(self, parallel: int, display: view.View) -> None:
        queue = iter(self.trials)

        async def work() -> None:
            while not self.is_interrupted and (trial := next(queue, None)):
                await _run_trial(trial, _Progress(trial.label, display, is_first=trial is self.trials[0]))
                with contextlib.suppress(*view.OUTPUT_LOST):
                    self._report(trial, display)

        workers = [asyncio.create_task(work()) for _ in range(parallel)]
        while not all(worker.done() for worker in workers):
            try:
                await asyncio.wait(workers)
            except asyncio.CancelledError:  # each run stores its model, unless it is cancelled again
                self.is_interrupted = True
                for worker in workers:
                    worker.cancel()
        for worker in workers:
            worker.result()

    def _report(self, trial: Trial, display: view.View) -> None:
        if (record := trial.record) is None:
            return
        ended = sum(peer.record is not None for peer in self.trials)
        metrics = app_metrics.line({name: record.metrics[name] for name in record.main_metrics})
        result = metrics if metrics and record.state == TrainingPhase.COMPLETED else record.state
        warning = " (diverged)" if record.shown_state != record.state else ""
        display.note(f"{ended} of {len(self.trials)}: {trial.label}: {result}{warning}")

    def _track(self, url: str) -> None:
        directories = [record.directory for record in self.ranking if record.directory and record.rounds]
        for directory in directories:
            result = tracking.finish(self._session, directory, url)
            self._session.note(tracking.sentence(result))
            if not result["url"] and directory != directories[-1]:  # each further attempt may take a minute
                self._session.note(f"log the runs after it in the table with `hanse track RUN --to {url}`")
                return

    def draw(self) -> Path | None:
        """Draw the main metric of all runs. Return the file; None without a metric, or if drawing fails."""
        ranking = self.ranking
        metric = selection.main_metric(ranking)
        trials = {trial.record.run: trial for trial in self.trials if trial.record}
        lines = [
            sweep_picture.Line(
                trials[record.run].label
                + ("" if record.shown_state == TrainingPhase.COMPLETED else f" ({record.shown_state})"),
                trials[record.run].curves.get(metric, ()),
                record.metrics[metric],
                has_diverged=bool(record.diverged),
            )
            for record in ranking
            if metric in record.metrics
        ]
        if not lines:
            return None
        file = (earlier_runs.RUNS / f"{self.tag}.png").resolve()
        try:
            sweep_picture.draw(file, f"{ranking[0].training.full_name}, {self.tag}", metric, lines)
        except Exception as error:  # matplotlib raises many kinds of errors, such as for very large numbers
            self._session.note(f"{file.name} could not be drawn: {error}")
            return None
        return file


class _Progress(view.View):
    """Shows the notes of one run, and now and then the round of a long one."""

    def __init__(self, label: str, display: view.View, *, is_first: bool) -> None:
        self._is_first = is_first
        self._label = label
        self._display = display
        self._shown_at = time.monotonic()

    def status(self, status: training_status.Status) -> None:
        if time.monotonic() - self._shown_at >= view.FIRST_REPORT_SECONDS:
            self._shown_at = time.monotonic()
            number = status.current_round
            self.note(f"round {number}" if number else training_status.message(status))

    def note(self, text: str) -> None:
        with contextlib.suppress(*view.OUTPUT_LOST):
            if text != engine.NO_ISOLATION:
                self._display.note(f"{self._label}: {text}")
            elif self._is_first:
                self._display.note(text)


async def _run_trial(trial: Trial, display: view.View) -> None:
    simulation = trial.simulation
    try:
        with simulation.prepared(is_checked=True):
            outcome = await simulation.train(display)
            await asyncio.to_thread(simulation.record, outcome)  # the other runs need the event loop
        trial.record, trial.curves = records.of_directory(simulation.directory), summary.curves(outcome)
    except Interrupted:
        pass  # the sweep reports it once for all runs
    except Error as error:  # the app may be edited meanwhile
        trial.record = Record(
            Training(simulation.plan.training.manifest()),
            simulation=simulation.directory.name,
            directory=simulation.directory,
            report={"state": "Failed", "message": str(error)},
            has_exited=True,
            notes=simulation.notes,
        )


def _runs_at_once(edges: int, cores: int) -> int:
    """Return enough runs to give each core a client. With two, one trains while the other starts or ends."""
    return min(max(cores // edges, 2 if edges <= 4 * cores else 1), cores, sweep_settings.MAX_PARALLEL)


def interruption(sweep: Sweep) -> Interrupted:
    completed = sum(record.state == TrainingPhase.COMPLETED for record in sweep.ranking)
    listing = suggestions.command("runs", "list", "--tag", sweep.tag)
    return Interrupted(
        f"interrupted after {completed} of {len(sweep.trials)} runs; list them with: {listing}"
    )


def problems(ranking: Sequence[Record]) -> Iterator[tuple[str, str]]:
    """Yield a label and a text for each cause once, and for each run that can continue."""
    causes = {
        record.message: record
        for record in ranking
        if record.state not in (TrainingPhase.COMPLETED, "Interrupted")
    }
    for message, record in causes.items():
        yield (
            "failed",
            f"{record.notes.name}: {failure_report.headline_of(record.training.status) or message}",
        )
        yield "logs", suggestions.command("logs", shlex.quote(record.run), "--tail", "20")
    for record in ranking:
        if record.shown_state != record.state:
            yield "diverged", f"{record.notes.name}: {divergence.details(record.diverged)}"
    for record in ranking:
        if record.directory and checkpoints.of_run(record.directory):
            yield "continue", suggestions.command("simulate", "--resume", shlex.quote(record.run))
