"""Runs a simulation for each combination of settings.

All combinations are checked before the first one starts. The app is probed and copied once, and one fork
server imports Hanse and Flower for all processes. Each run has its own federation, so it is an ordinary run:
it gives the same model as alone, fails alone, and can be resumed.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import functools
import hashlib
import json
import secrets
import shutil
import tempfile
import time
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from coordinator.models import training_status
from coordinator.models.run_outcome import Outcome
from coordinator.models.runs import Notes, Record
from coordinator.models.training_view import Training
from federation.apps import bundle
from federation.apps.errors import AppError
from federation.system import operating_system, scratch
from hanse.common.display import view
from hanse.common.session import suggestions
from hanse.common.session.errors import Error, Interrupted, Refused
from hanse.common.session.session import Session
from hanse.results import rankings, records, run_notes, setting_paths
from hanse.simulation import app_environments, local_run, sweep_results, sweep_settings, tracking
from hanse.simulation.local import checkpoints, engine, fingerprints, pools, preflight, repartition, scenario


@dataclasses.dataclass
class Trial:
    """One run of a sweep. record: None until it has ended."""

    label: str
    settings: Mapping[str, str]
    simulation: local_run.LocalRun
    record: Record | None = None
    inputs: str = ""
    """A digest of its code, data and settings, by which a later sweep recognises it."""

    def describe(self, tag: str) -> dict[str, Any]:
        """Return `sweep` of the run's report."""
        plan = self.simulation.plan
        app = str(plan.app_directory) if plan.frozen_app else ""
        return {"tag": tag, "settings": dict(self.settings), "app": app, "inputs": self.inputs}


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
            settings = self._list_settings(combination)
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

    def _list_settings(self, combination: Mapping[str, str]) -> list[str]:
        """Return one run's values for `--set`. If the partition varies, each seed also draws its own."""
        settings = [f"{setting_paths.path_of(name)}={value}" for name, value in combination.items()]
        partition = [name for name in combination if repartition.is_setting(self._manifests, name)]
        has_own_seed = any(
            setting.startswith(rankings.PARTITION_SEED) for setting in (*self._request.settings, *settings)
        )
        if partition and "seed" in combination and not has_own_seed:
            settings.append(f"{rankings.PARTITION_SEED}={combination['seed']}")
        return settings

    @functools.cached_property
    def results(self) -> sweep_results.Results:
        """Read it only after `run`."""
        ended = [trial.record for trial in self.trials if trial.record]
        listing = suggestions.command("runs", "list", "--tag", self.tag)
        interruption = Interrupted(
            f"interrupted after {sum(record.has_run_all_rounds for record in ended)} of {len(self.trials)} "
            f"runs; to continue, repeat the command with --resume; list them with: {listing}"
        )
        return sweep_results.Results(
            self.tag, self.settings, ended, interruption if self.is_interrupted else None
        )

    def run(self, parallel: int | None, display: view.View, *, resume: bool = False) -> None:
        """Run until all trials have ended or the user interrupts. Raises: Refused, SimulationError."""
        if parallel is not None and not 1 <= parallel <= sweep_settings.MAX_PARALLEL:
            raise Refused(
                f"--parallel {parallel}: between 1 and {sweep_settings.MAX_PARALLEL} runs can share a machine"
            )
        edges = max(len(trial.simulation.plan.edges) for trial in self.trials)
        if parallel is None:
            layouts = self._arrange_edges()
            is_pooled = not any(layout.separate for layout in layouts)
            parallel = count_parallel_runs(edges, operating_system.cores(), is_pooled=is_pooled)
            for layout in layouts:
                if layout.gpus.slots is not None:
                    parallel = min(parallel, layout.gpus.slots // layout.gpu_slots)
        parallel = min(parallel, len(self.trials))
        for simulation in (trial.simulation for trial in self.trials):
            simulation.options = dataclasses.replace(simulation.options, parallel_runs=parallel)
        self._arrange_edges()  # it refuses more parallel runs than the GPUs allow
        with local_run.environment_of(self._request), scratch.directory("sweep") as directory:
            self._check(directory)
            self._freeze_apps(directory)
            if resume:
                self._adopt_completed_runs()
            display.start(f"{self.tag}: {len(self.trials)} runs, {parallel} at a time")
            self._session.complete(self._run_all(parallel, display))
        if self._request.track and not self.is_interrupted:
            self._track(self._request.track)

    def _arrange_edges(self) -> list[pools.Layout]:
        runs = (trial.simulation for trial in self.trials)
        return [engine.arrange_edges(run.plan, run.options) for run in runs]

    def _check(self, directory: Path) -> None:
        for trial in self.trials:
            trial.simulation.check_privacy_fields()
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

    def _freeze_apps(self, directory: Path) -> None:
        """Let all runs use the app as it is now, whatever the user edits meanwhile."""
        plans = {trial.simulation.plan.app_directory: trial.simulation.plan for trial in self.trials}
        files = {app: fingerprints.app_files(plan) for app, plan in plans.items()}
        copies = {app: _copy_app(app, files[app], directory) for app in plans if app is not None}
        for trial in self.trials:
            plan, app = trial.simulation.plan, trial.simulation.plan.app_directory
            trial.simulation.plan = dataclasses.replace(plan, frozen_app=copies[app] if app else None)
            rules = [resource.manifest() for edge in plan.edges for resource in edge.resources]
            config_maps = [config_map.manifest() for config_map in plan.config_maps]
            inputs = [fingerprints.compute(plan, files[app]), plan.training.manifest(), rules, config_maps]
            trial.inputs = hashlib.sha256(json.dumps(inputs, sort_keys=True).encode()).hexdigest()

    def _adopt_completed_runs(self) -> None:
        """Continue the latest sweep that has completed some of these runs, under its tag."""
        trials = {trial.inputs: trial for trial in self.trials}
        completed = [
            (record, sweep)
            for record in records.of_simulations(self._session)
            if (sweep := record.report.sweep)
            and record.has_run_all_rounds
            and not (record.directory and checkpoints.of_run(record.directory))
            and sweep["inputs"] in trials
            and _unquote(sweep["settings"]) == _unquote(trials[sweep["inputs"]].settings)
        ]
        if not completed:
            self._session.note("no earlier sweep has completed a run with this code, data and settings")
            return
        new_tag, self.tag = self.tag, completed[-1][1]["tag"]
        for record, sweep in completed:
            if sweep["tag"] == self.tag:
                trials[sweep["inputs"]].record = record
        for simulation in (trial.simulation for trial in self.trials):
            tags = tuple(self.tag if tag == new_tag else tag for tag in simulation.notes.tags)
            simulation.notes = dataclasses.replace(simulation.notes, tags=tags)
        kept = sum(trial.record is not None for trial in self.trials)
        self._session.note(f"{self.tag} continues: {kept} of {len(self.trials)} runs have completed")

    async def _run_all(self, parallel: int, display: view.View) -> None:
        queue = iter([trial for trial in self.trials if trial.record is None])
        shown_notes: set[str] = set()

        async def work(lane: int) -> None:
            while not self.is_interrupted and (trial := next(queue, None)):
                trial.simulation.options = dataclasses.replace(trial.simulation.options, lane=lane)
                await _run_trial(trial, self.tag, _Progress(trial, display, shown_notes))
                with contextlib.suppress(*view.OUTPUT_LOST):
                    self._report(trial, display)

        workers = [asyncio.create_task(work(lane)) for lane in range(parallel)]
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
        metrics = record.metrics_line
        result = metrics if metrics and record.has_run_all_rounds else record.state
        warning = " (diverged)" if record.shown_state != record.state else ""
        display.note(f"{ended} of {len(self.trials)}: {trial.label}: {result}{warning}")

    def _track(self, url: str) -> None:
        directories = [
            record.directory for record in self.results.sorted_runs if record.directory and record.rounds
        ]
        for directory in directories:
            result = tracking.finish(self._session, directory, url, more_follow=directory != directories[-1])
            self._session.note(tracking.sentence(result))
            if not result["url"] and directory != directories[-1]:  # each further attempt may take a minute
                self._session.note(f"log the runs after it in the table with `hanse track RUN --to {url}`")
                return


class _Progress(view.View):
    """Shows the notes of one run, and now and then the round of a long one."""

    def __init__(self, trial: Trial, display: view.View, shown_notes: set[str]) -> None:
        """shown_notes: shared by all runs, so that each note about their processes appears once."""
        layout = engine.arrange_edges(trial.simulation.plan, trial.simulation.options)
        self._common_notes = {engine.NO_ISOLATION, *layout.notes()}
        self._shown_notes = shown_notes
        self._label = trial.label
        self._display = display
        self._shown_at = time.monotonic()

    def status(self, status: training_status.Status) -> None:
        if time.monotonic() - self._shown_at >= view.FIRST_REPORT_SECONDS:
            self._shown_at = time.monotonic()
            number = status.current_round
            self.note(f"round {number}" if number else training_status.message(status))

    def note(self, text: str) -> None:
        with contextlib.suppress(*view.OUTPUT_LOST):
            if text not in self._common_notes:
                self._display.note(f"{self._label}: {text}")
            elif text not in self._shown_notes:
                self._shown_notes.add(text)
                self._display.note(text)


def _unquote(settings: Mapping[str, str]) -> dict[str, str]:
    """`hanse.sweep` of 0.8.0 has recorded each text in quotes."""
    return {name: setting_paths.unquote(value) for name, value in settings.items()}


def _copy_app(app: Path, names: Iterable[str], parent: Path) -> Path | None:
    """Copy the files that are packed. Return None if the copy would not have the app's digest.

    The runs then use the original, and the ranking notices an edit.
    """
    copy = Path(tempfile.mkdtemp(dir=parent)) / app.name
    with contextlib.suppress(AppError, OSError):
        for name in names:
            if (app / name).is_file():
                (copy / name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(app / name, copy / name)
        if bundle.pack(copy).digest == bundle.pack(app).digest:
            return copy
    return None


async def _run_trial(trial: Trial, tag: str, display: view.View) -> None:
    simulation = trial.simulation
    try:
        with simulation.prepared(is_checked=True):
            outcome = await simulation.train(display)
            outcome.sweep = trial.describe(tag)
            await asyncio.to_thread(simulation.record, outcome)  # the other runs need the event loop
            await simulation.fit_personal_state(outcome)
        trial.record = records.of_directory(simulation.directory)
    except Interrupted:
        pass  # the sweep reports it once for all runs
    except Error as error:  # the app's lock may be edited meanwhile
        trial.record = Record(
            Training(simulation.plan.training.manifest()),
            simulation=simulation.directory.name,
            directory=simulation.directory,
            report=Outcome(state="Failed", message=str(error), sweep=trial.describe(tag)),
            has_exited=True,
            notes=simulation.notes,
        )


def count_parallel_runs(edges: int, cores: int, *, is_pooled: bool) -> int:
    """Return enough runs to give each core a client. With two, one trains while the other starts or ends."""
    if is_pooled and edges <= pools.MOST_UNPOOLED:
        # With a run for each core, no core waits for a round's straggler. Larger runs need too much memory.
        return min(cores, sweep_settings.MAX_PARALLEL)
    return min(max(cores // edges, 2 if edges <= 4 * cores else 1), cores, sweep_settings.MAX_PARALLEL)
