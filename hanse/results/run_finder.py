"""Finds the simulation that a command is about, and tells simulations from trainings on a hub.

All commands take the same names. NAMESPACE/NAME can mean both a simulation and a training on a cluster. It
means the simulation only if the cluster certainly lacks the training. So an outage never replaces a real
model by a simulated one.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import NoReturn

from coordinator.models.runs import Notes
from federation.api import meta
from federation.kube import errors
from federation.models import stored_models
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.results import earlier_runs, records, run_notes

RUNS = earlier_runs.RUNS


def find(
    session: Session, typed: str, namespace: str, *, with_model: bool = False, in_context: bool = False
) -> Path | str:
    """Return the directory of a simulation, or NAMESPACE/NAME of a training on a cluster.

    namespace: the value of `-n`.
    with_model: a training's name means its latest simulation that has a model.
    in_context: a name that no simulation has means a training in the namespace of the context.

    Raises: Refused if the argument names neither, or a run that the user may not read.
    """
    if namespace:
        return session.training_name(typed, namespace)
    if directory := exact(typed):
        return directory
    is_qualified = is_training(typed)
    if is_qualified and session.names_cluster:
        return session.training_name(typed, "")
    directory = _latest_of(session, typed, with_model)
    if directory and (not is_qualified or _cluster_lacks(session, typed, directory)):
        return _announced(session, typed, directory, "; for a training on a cluster, add -n NAMESPACE")
    _checked(Path(typed))
    if is_qualified or (in_context and "/" not in typed):
        return session.training_name(typed, "")
    return _any_directory(session, typed, ", or NAMESPACE/NAME of a training on a cluster")


def simulation(session: Session, typed: str) -> Path:
    """Like `find`, for a command that does not work on clusters."""
    if directory := exact(typed):
        return directory
    directory = _latest_of(session, typed, with_model=False)
    return _announced(session, typed, directory) if directory else _any_directory(session, typed, "")


def latest(session: Session, *, prefer_model: bool = False) -> Path:
    """Return the directory of the latest simulation. Raises: Refused if there is none."""
    directories = records.readable(session)
    if prefer_model and (models := records.with_models(directories)):
        return models[-1].files
    if not directories:
        raise Refused(f"no runs below {RUNS}/; run hanse simulate first, or give a run's directory")
    return directories[-1]


def is_training(typed: str) -> bool:
    """Whether an argument has the form NAMESPACE/NAME. Below hanse-runs/ it is a missing run."""
    parts = Path(typed).parts
    return not os.path.lexists(typed) and len(parts) == 2 and parts[0] not in (RUNS.name, ".", "..", "/")


def exact(typed: str) -> Path | None:
    """Return the run with this path, model file or directory name. Raises: Refused if it is unreadable."""
    path = earlier_runs.path_of(typed)
    if path.name == stored_models.MODEL and os.path.lexists(path):
        path = path.parent
    if earlier_runs.is_run(path) or os.path.lexists(path / stored_models.CARD):
        return _checked(path)
    if len(path.parts) > 1:
        return path if os.path.lexists(_checked(path)) else None
    listed = earlier_runs.path_of(str(RUNS / typed))
    if typed.strip(".") and os.path.lexists(listed):
        return _checked(listed)
    return None


def _latest_of(session: Session, typed: str, with_model: bool) -> Path | None:
    directories = records.readable(session)
    if with_model:
        directories = [run.files for run in records.with_models(directories)]
    return earlier_runs.latest_of(typed, directories)


def _announced(session: Session, typed: str, directory: Path, alternative: str = "") -> Path:
    session.note(f"{typed} is the simulation {earlier_runs.shown(directory)}{alternative}")
    return directory


def _any_directory(session: Session, typed: str, alternative: str) -> Path:
    """Return a directory that does not look like a run. The command then reports which file it lacks."""
    path = Path(typed)
    if not os.path.lexists(path):
        _refuse_missing(session, path, alternative)
    return path


def _refuse_missing(session: Session, path: Path, alternative: str) -> NoReturn:
    listing = f"list the simulations with: {session.command('models', 'list')}"
    if path.is_relative_to(RUNS):
        raise Refused(f"{path}: no such simulation; {listing}")
    raise Refused(
        f"{path}: no such directory; give the directory of a run, as hanse simulate prints it{alternative}; "
        f"{listing}"
    )


def _checked(directory: Path) -> Path:
    if reason := earlier_runs.why_unreadable(directory):
        raise Refused(reason)
    return directory


def _cluster_lacks(session: Session, training: str, directory: Path) -> bool:
    """Whether there is no cluster, a cluster without Hanse, or a hub without this training."""
    namespace, _, name = training.partition("/")
    hint = f"for the simulation of {training}, name {earlier_runs.shown(directory)}"

    async def ask(connected: Session) -> bool:
        try:
            return (
                await kube_api.absent_is_none(connected.api.get("FederatedTraining", name, namespace)) is None
            )
        except (errors.NotFound, errors.Forbidden):  # as at an edge, which has the logs of its clients
            if not await connected.api.serves(meta.API_VERSION):
                return True
            session.note(hint)
            return False
        except errors.KubernetesError as error:
            raise Refused(f"{kube_api.sentence(error)}; {hint}") from error

    return not session.has_cluster() or session.run(ask)


def with_notes_changed(
    session: Session,
    directory: Path,
    name: str | None,
    note: str | None,
    tags: Sequence[str],
    untag: Sequence[str],
) -> Notes:
    """Change a run's notes, and return them. None keeps a text. Raises: Refused, SimulationError, OSError."""
    if not earlier_runs.is_run(directory):
        raise Refused(f"{directory} is not a run; list the runs with: {session.command('runs', 'list')}")
    removed_tags = run_notes.checked(tags=untag).tags
    return run_notes.change(
        directory,
        lambda notes: Notes(
            notes.name if name is None else name,
            notes.note if note is None else note,
            tuple(tag for tag in (*notes.tags, *tags) if tag not in removed_tags),
        ),
    )
