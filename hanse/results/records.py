"""Reads the records of simulations from their results."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from pathlib import Path

from coordinator.models import run_outcome
from coordinator.models.runs import Record
from coordinator.models.training_view import Training
from federation.models import stored_models
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.results import earlier_runs, live_status, outcomes, run_notes


def of_directory(directory: Path) -> Record:
    """Read the results of a simulation, which may still run. Raises: Refused if they are damaged."""
    try:
        record = read(directory.resolve())
        record.document()  # it uses all parts, so damage shows here
    except earlier_runs.MALFORMED as error:
        raise Refused(f"{earlier_runs.shown(directory)} has damaged result files") from error
    return record


def read(directory: Path) -> Record:
    """Like `of_directory`. Damaged results raise MALFORMED, here or when the record is used."""
    is_running = outcomes.is_running(directory)  # first: a run writes its report before it ends
    training, report = earlier_runs.load(directory)
    if not isinstance(training.get("status") or {}, dict):  # it would be shown as a run that has not begun
        raise TypeError("the status is not an object")
    if report and not report.get("state"):  # likewise
        raise ValueError("the report has no state")
    return Record(
        Training(training),
        simulation=earlier_runs.shown(directory.name),
        directory=directory,
        report=run_outcome.read(report),
        has_exited=bool(report) or not is_running,
        notes=run_notes.read(directory),
    )


def of_outcome(outcome: outcomes.Outcome) -> Record:
    """Return the record of a simulation that this process has just run."""
    directory = Path(outcome.results)
    return Record(live_status.read_training(directory), directory=directory, report=outcome)


def of_simulations(session: Session) -> list[Record]:
    """Return the runs below hanse-runs/, oldest first. A note names those that are skipped."""
    records, damaged = [], []
    for directory in readable(session):
        if earlier_runs.is_run(directory) and not (directory / earlier_runs.STATISTICS_FILE).exists():
            try:
                records.append(of_directory(directory))
            except Refused as error:
                damaged.append(str(error))
    if damaged:
        session.note(earlier_runs.about_skipped(damaged))
    return records


def with_models(directories: Sequence[Path] | None = None) -> list[Record]:
    """Return the runs that have a model, oldest first. Unreadable cards are skipped.

    Only their models are read, so the records have no training.

    directories: the runs to look at (default: all below hanse-runs/).
    """
    stored = []
    for directory in (
        earlier_runs.below(earlier_runs.RUNS).directories if directories is None else directories
    ):
        record = Record(Training({}), simulation=directory.name, directory=directory)
        with contextlib.suppress(stored_models.ModelUnreadable, OSError):
            if not (directory / earlier_runs.STATISTICS_FILE).exists() and record.card:
                stored.append((record.stored_at, record.run, record))
    return [record for *_, record in sorted(stored, key=lambda entry: entry[:2])]


def readable(session: Session) -> Sequence[Path]:
    """Return the runs below hanse-runs/, oldest first. A note names those that are skipped."""
    listing = earlier_runs.below(earlier_runs.RUNS)
    if listing.skipped:
        session.note(earlier_runs.about_skipped(listing.skipped))
    return listing.directories
