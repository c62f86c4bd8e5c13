"""Limits how long an edge keeps the saved state of a failed training, which a user may still continue.

A mark among the gate's durable files says since when the training has failed. So the limit also holds if the
agent restarts, or if the hub never returns. The mark is removed with the assignment.
"""

from __future__ import annotations

import contextlib
import datetime as dt
import pathlib
from collections.abc import Iterable, Sequence

import pydantic

from edge_agent.agent.clients import client_workloads
from edge_agent.gate import routes
from federation.system import durable
from federation.telemetry import logs
from federation.wire import assignments

_log = logs.get_logger(__name__)

_MARK_NAME = "failed.json"


class _Mark(pydantic.BaseModel, frozen=True):
    since: pydantic.AwareDatetime
    assignment: str


class Retention:
    """Tells the agent when the saved state of a failed training must go."""

    def __init__(self, state_directory: pathlib.Path, kept_state_days: float) -> None:
        self._state_directory = state_directory
        self._period = dt.timedelta(days=kept_state_days)
        self._expired: set[str] = set()
        """The uids of failed trainings whose state is removed already. They need no new mark."""

    def collect_expired(
        self, assigned: Sequence[assignments.Checked], now: dt.datetime
    ) -> list[assignments.Checked]:
        """Update the marks, and return the trainings whose time is over. It blocks briefly."""
        self._expired &= {assignment.uid for assignment in assigned if assignment.failed}
        try:
            mark(self._state_directory, [entry for entry in assigned if entry.uid not in self._expired], now)
            overdue = list_failed_before(self._state_directory, now - self._period)
        except OSError as error:  # the next call tries again
            _log.warning("failed trainings not marked", error=str(error))
            return []
        self._expired.update(assignment.uid for assignment in overdue)
        return overdue


def mark(state_directory: pathlib.Path, assigned: Iterable[assignments.Checked], now: dt.datetime) -> None:
    """Mark the failed trainings, and unmark those that go on. It blocks briefly. Raises: OSError."""
    for assignment in assigned:
        name = client_workloads.make_name(assignment.uid, assignment.name)
        path = routes.locate_state(state_directory, name) / _MARK_NAME
        if not assignment.failed:
            path.unlink(missing_ok=True)
        elif _read(path) is None:
            durable.make_directory(path.parent, 0o700)
            new_mark = _Mark(since=now, assignment=assignments.to_text("", assignment))
            durable.replace(path, new_mark.model_dump_json().encode(), mode=0o600)


def list_failed_before(state_directory: pathlib.Path, moment: dt.datetime) -> list[assignments.Checked]:
    """Return the marked trainings that had failed by this moment. It blocks briefly. Raises: OSError."""
    marks = filter(None, map(_read, routes.locate_state(state_directory).glob(f"*/{_MARK_NAME}")))
    return [assignment for since, assignment in marks if since <= moment]


def _read(path: pathlib.Path) -> tuple[dt.datetime, assignments.Checked] | None:
    """Return None if the mark is missing or damaged."""
    with contextlib.suppress(FileNotFoundError, ValueError, assignments.InvalidAssignmentError):
        stored = _Mark.model_validate_json(path.read_bytes())
        return stored.since, assignments.from_text(stored.assignment)[1]
    return None
