"""Reads the finished rounds of a training on a hub, or of a simulation."""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple

from coordinator.models.runs import Record
from coordinator.models.training_view import Training
from coordinator.operator.kube import round_history as stored
from coordinator.tracker import run_files
from federation.api.statuses.reasons import TrainingPhase
from federation.models import round_history
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.hub import trainings
from hanse.results import earlier_runs


class History(NamedTuple):
    """Holds the finished rounds of a training.

    gap: a sentence about what the rounds lack, if anything. deciding_metric: spec.model.keep.metric.
    """

    rounds: list[round_history.Round]
    gap: str
    deciding_metric: str


def read(session: Session, source: Path | str) -> History:
    """Return the rounds of what `run_finder.find` returns."""
    if isinstance(source, Path):
        return History(*_of_run(source), _deciding_metric(source))
    return session.run(_of_hub, source)


def _deciding_metric(directory: Path) -> str:
    try:
        return Training(earlier_runs.training_of(directory)).deciding_metric
    except earlier_runs.MALFORMED:  # the rounds are in another file
        return ""


def _of_run(directory: Path) -> tuple[list[round_history.Round], str]:
    file = directory / round_history.FILE
    if file.exists():
        with file.open(encoding="utf-8", errors="replace") as lines:
            return round_history.read(lines), ""
    rounds = run_files.rounds_without_history(directory)
    report = earlier_runs.read_report(directory)
    if rounds or _finished(report.state, report.rounds):
        return rounds, (
            f"{directory} has no {file.name}, which older versions of Hanse did not write; only the overall "
            "metrics of its rounds were kept"
        )
    if not earlier_runs.is_run(directory):
        raise Refused(f"{directory}: there is no {file.name}; pass the directory of a simulation")
    return [], ""


async def _of_hub(session: Session, training: str) -> History:
    """Read the rounds that the hub has stored. Raises: Refused, KubernetesError."""
    current = await trainings.get(session, training)
    deciding = current.deciding_metric
    rounds = await stored.read(session.api, *kube_api.namespaced(training))
    finished = _finished(current.phase, current.current_round)
    if rounds or not finished:
        return History(rounds, "", deciding)
    gap = (
        f"{training} has finished round {finished}, but the hub has no history of it: storing it takes a few "
        "seconds, and an older version of Hanse stored none. Only the last metrics "
        "in the status are shown"
    )
    if current.model:
        gap += f"; see the earlier ones with: {session.command('models', 'describe', training, '-o', 'json')}"
    rounds = run_files.rounds_of_metrics(current.metric_entries)
    return History([record for record in rounds if record.round <= finished], gap, deciding)


def _finished(phase: object, current_round: object) -> int:
    """Return the last round that has certainly ended; 0 if none has."""
    if not isinstance(current_round, int):
        return 0
    return current_round if phase == TrainingPhase.COMPLETED else max(current_round - 1, 0)


async def records_of(session: Session, namespace: str = "", *, everywhere: bool = False) -> list[Record]:
    """Return the records of a hub's trainings, oldest first."""
    listed = await trainings.listed(session, namespace, everywhere=everywhere)
    return sorted(
        (Record(training) for training in listed), key=lambda record: record.training.created_at or ""
    )
