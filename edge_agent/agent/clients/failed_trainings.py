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
from federation.wire.messages import assignments

_log = logs.get_logger(__name__)

_MARK_NAME = "failed.json"
_SCAN_INTERVAL = dt.timedelta(hours=1)
"""How often the marks are read without a failure, a retry or an expiry, to replace a damaged one."""


class _Mark(pydantic.BaseModel, frozen=True):
    since: pydantic.AwareDatetime
    assignment: str


class Retention:
    """Tells the agent when the saved state of a failed training must go."""

    def __init__(self, state_directory: pathlib.Path, kept_state_days: float) -> None:
        self._state_directory = state_directory
        self._period = dt.timedelta(days=kept_state_days)
        self._assigned: Sequence[assignments.Checked] = ()
        self._marked: set[str] = set()
        """The uids that had a mark at the last scan."""
        self._expired: set[str] = set()
        """The uids of failed trainings whose state is removed already. They need no new mark."""
        self._scan_at: dt.datetime | None = None
        """When to read the marks again; None for the next call."""

    def follow(self, assigned: Sequence[assignments.Checked]) -> None:
        """Take the hub's complete list."""
        self._assigned = assigned
        self._expired &= {assignment.uid for assignment in assigned if assignment.failed}
        if any(entry.failed != (entry.uid in self._marked) for entry in self._list_unexpired()):
            self._scan_at = None
        self._marked &= {assignment.uid for assignment in assigned}

    def collect_expired(self, now: dt.datetime) -> list[assignments.Checked]:
        """Return the trainings whose time is over. It blocks briefly if the marks are due for a scan."""
        if self._scan_at is not None and now < self._scan_at:
            return []
        try:
            mark(self._state_directory, self._list_unexpired(), now)
            marks = _read_all(self._state_directory)
        except OSError as error:  # the next call tries again
            _log.warning("failed trainings not marked", error=str(error))
            return []
        self._marked = {assignment.uid for _, assignment in marks}
        overdue = [assignment for since, assignment in marks if now - since >= self._period]
        self._expired.update(assignment.uid for assignment in overdue)
        time_left = (self._period - (now - since) for since, _ in marks if now - since < self._period)
        # An overdue mark stays until its state is removed, which a new list from the hub can interrupt.
        self._scan_at = None if overdue else now + min([_SCAN_INTERVAL, *time_left])
        return overdue

    def _list_unexpired(self) -> list[assignments.Checked]:
        return [assignment for assignment in self._assigned if assignment.uid not in self._expired]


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


def _read_all(state_directory: pathlib.Path) -> list[tuple[dt.datetime, assignments.Checked]]:
    return list(filter(None, map(_read, routes.locate_state(state_directory).glob(f"*/{_MARK_NAME}"))))


def _read(path: pathlib.Path) -> tuple[dt.datetime, assignments.Checked] | None:
    """Return None if the mark is missing or damaged."""
    with contextlib.suppress(FileNotFoundError, ValueError, assignments.InvalidAssignmentError):
        stored = _Mark.model_validate_json(path.read_bytes())
        return stored.since, assignments.from_text(stored.assignment)[1]
    return None
