"""`hanse simulate --resume`: finds the unfinished run, checks its inputs, and names the ways to continue."""

from __future__ import annotations

import shlex
import sqlite3
from pathlib import Path

from coordinator.models import training_status
from federation.api import sentences, training
from hanse.common.session import suggestions
from hanse.common.session.errors import SimulationError
from hanse.results import earlier_runs, live_status, outcomes, resume_advice
from hanse.simulation import learning_rates
from hanse.simulation.local import checkpoints, fingerprints, first_models, killed_runs, scenario

_NAMED_CHANGES = 3


def find(place: Path | None) -> tuple[Path, checkpoints.Checkpoint]:
    """Return the results and the checkpoint of the run to continue.

    place: a run or its name; a federation or a training's name, for its latest unfinished run; None for the
        latest one below the working directory.

    Raises: SimulationError.
    """
    killed_runs.rescue()
    for run in () if place is None else (place, earlier_runs.RUNS / place):
        if outcomes.has_begun(run):
            if (checkpoint := checkpoints.of_run(run)) is None:
                raise SimulationError(f"{run} cannot be resumed: {_why_not(run)}")
            return run.resolve(), checkpoint
    runs = {Path(checkpoint.results) for checkpoint in checkpoints.listed()}
    runs |= set(earlier_runs.RUNS.resolve().glob("*"))
    unfinished = [
        (run, checkpoint)
        for run in runs
        if (checkpoint := checkpoints.of_run(run)) and _is_meant(place, run, checkpoint)
    ]
    if not unfinished:
        whose = "in this directory" if place is None else f"of {place}"
        raise SimulationError(
            f"there is no unfinished run {whose}; pass its results directory, or omit --resume"
        )
    return max(unfinished, key=lambda pair: pair[1].directory.stat().st_mtime)


def _is_meant(place: Path | None, run: Path, checkpoint: checkpoints.Checkpoint) -> bool:
    if place is None:
        return run.is_relative_to(Path.cwd()) or run.parent == earlier_runs.RUNS.resolve()
    if earlier_runs.latest_of(str(place), [run]) and not place.exists():
        return _is_meant(None, run, checkpoint)
    return checkpoint.federation(run) == (place.parent if place.is_file() else place).resolve()


def _why_not(run: Path) -> str:
    if outcomes.is_running(run):
        return "it is still running"
    phase = live_status.read_training(run).phase
    cause = "its checkpoint is not among this user's files on this machine"
    if phase in training_status.FINAL_PHASES:
        cause = f"it has {phase.lower()}"
    if not _has_usable_model(run):
        return f"{cause}; start a new run without --resume"
    return f"{cause}; to start a new run from its model, use --set {shlex.quote(first_model_setting(run))}"


def _has_usable_model(run: Path) -> bool:
    return (run / outcomes.MODEL_FILE).is_file() and not learning_rates.has_diverged(run)


def repeated(
    run: Path, checkpoint: checkpoints.Checkpoint, current: checkpoints.Request
) -> checkpoints.Request:
    """Return the arguments of the unfinished run, with those that were given now."""
    before = checkpoint.request
    return checkpoints.Request(
        directory=str(checkpoint.federation(run)),
        settings=(
            *(setting for setting in before.settings if setting not in current.settings),
            *current.settings,
        ),
        edges=current.edges or before.edges,
        keep=before.keep,
        offline=current.offline or before.offline,
        private=current.private or before.private,
        masks=current.masks or before.masks,
        pool=before.pool if current.pool is None else current.pool,
        clients_per_gpu=current.clients_per_gpu or before.clients_per_gpu,
        track=current.track or before.track,
        owned_edge=current.owned_edge or before.owned_edge,
    )


def with_first_model(plan: scenario.Scenario, checkpoint: checkpoints.Checkpoint) -> scenario.Scenario:
    """Return the scenario with its first model of the start. The latest run of a name is another one now."""
    first = checkpoint.first_model
    return first_models.starting_from(
        plan, None if first is None else training.FirstModel.model_validate(first)
    )


def check_inputs(
    plan: scenario.Scenario, run: Path, checkpoint: checkpoints.Checkpoint, request: checkpoints.Request
) -> None:
    """Compare the app, the data and the settings with those of the unfinished run.

    Raises: SimulationError if the further rounds would not belong to the same training.
    """
    _check_journal(run, checkpoint, request)
    changed = fingerprints.changes(
        checkpoint.inputs, fingerprints.compute(plan, fingerprints.app_files(plan))
    )
    if not changed:
        return
    names = sentences.listed(changed, _NAMED_CHANGES)
    raise SimulationError(
        f"{run.name} cannot be resumed, because {names} changed; undo that, or {_new_run(run, request)}"
    )


def _check_journal(run: Path, checkpoint: checkpoints.Checkpoint, request: checkpoints.Request) -> None:
    """A resumed run works on a copy, so it must not wait until a damaged journal is restored."""
    from coordinator.aggregator.journal import errors, recovery  # it imports Flower, which takes a second

    try:
        for journal in checkpoint.journals():
            recovery.checked_contents(journal, {})
    except errors.JournalDamagedError as error:
        raise SimulationError(
            f"{run.name} cannot be resumed, because its journal is damaged ({error}); restore that "
            f"directory, or {_new_run(run, request)}"
        ) from error
    except (errors.JournalUnusableError, sqlite3.Error):
        pass  # the aggregator decides about its copy


def _new_run(run: Path, request: checkpoints.Request) -> str:
    command = from_its_model(run, request)
    return "start a new run " + (f"from its model: {command}" if command else "without --resume")


def next_command(run: Path, request: checkpoints.Request) -> str:
    """Return the command that continues an unfinished run; empty if there is none."""
    if checkpoints.of_run(run) is None:
        return from_its_model(run, request)
    return resume_advice.suggest_command(run, str(run))


def from_its_model(run: Path, request: checkpoints.Request, program: str = "") -> str:
    """Return the command for a new run with the same options, from this run's model, if it is usable."""
    if not _has_usable_model(run):
        return ""
    settings = [setting for setting in request.settings if not setting.startswith("spec.model.from")]
    changed = request.model_copy(update={"settings": (*settings, first_model_setting(run))})
    return command_of(changed, program)


def command_of(request: checkpoints.Request, program: str = "") -> str:
    """Return the command that starts a new run with these options. program: `hanse`, as a shell finds it."""
    words = [request.directory]
    for setting in request.settings:
        words += ["--set", setting]
    flags = {
        "--private": request.private,
        "--masks": request.masks,
        "--offline": request.offline,
        "--pool": request.pool is True,
        "--no-pool": request.pool is False,
    }
    words += [flag for flag, is_set in flags.items() if is_set]
    values = {
        "--track": request.track,
        "--as-owner": request.owned_edge,
        "--edges": request.edges,
        "--clients-per-gpu": request.clients_per_gpu,
    }
    for option, value in values.items():
        if value:
            words += [option, str(value)]
    return f"{program or suggestions.command()} simulate {shlex.join(words)}"


def first_model_setting(run: Path) -> str:
    """Return the setting that replaces all of spec.model.from."""
    return f'spec.model.from={{url: "{(run.resolve() / outcomes.MODEL_FILE).as_uri()}"}}'
