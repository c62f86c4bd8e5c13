"""Records which trainings an agent of 0.12.0 has allowed, so that they keep their approval.

Every agent stores the revision of a training's data when it first allows the training. This agent stores its
own record before that, so a revision without a record is from 0.12.0. That also holds after a rollback and a
second upgrade. If the gate has no volume, only a running pod of 0.12.0 shows that its training has begun.

See `edge_agent.policy.kept_approvals` for what such a training keeps.
"""

from __future__ import annotations

import pathlib
from collections.abc import Sequence

import pydantic

from edge_agent.agent.clients import client_workloads
from edge_agent.agent.gate_control import revisions
from edge_agent.gate import routes
from edge_agent.policy import decision, kept_approvals
from federation.api import policy
from federation.system import durable
from federation.telemetry import logs
from federation.wire.messages import assignments

_log = logs.get_logger(__name__)

_FILE = "kept-approval.json"


class _Record(pydantic.BaseModel, frozen=True):
    """What a training keeps. It is empty for a training that this agent was the first to allow."""

    terms: str = ""
    rules: kept_approvals.RuleNames = ()


class BegunTrainings:
    """The record of each assignment. It is stored with the gate's durable files, and removed with them."""

    def __init__(self, state_directory: pathlib.Path, data_revisions: revisions.Revisions) -> None:
        self._state_directory = state_directory
        self._revisions = data_revisions
        self._records: dict[str, _Record] = {}
        self._unsaved: set[str] = set()

    def find_kept_rules(
        self,
        assignment: assignments.Checked,
        request: decision.Request,
        policies: Sequence[policy.EdgePolicy],
    ) -> kept_approvals.RuleNames:
        """Return the rules under which the request needs no approval. It blocks briefly."""
        name = client_workloads.make_name(assignment.uid, assignment.name)
        record = self._read(name)
        if record is None and self._revisions.was_allowed(name):
            record = _Record(
                terms=kept_approvals.identify(request), rules=kept_approvals.list_rules(policies)
            )
            self._save(name, record)
        if record is None or not record.rules or record.terms != kept_approvals.identify(request):
            return ()
        return record.rules

    def note_allowed(self, assignment: assignments.Checked) -> None:
        """Record that this agent allows a training. Call it before the revision is stored."""
        name = client_workloads.make_name(assignment.uid, assignment.name)
        record = self._read(name)
        if record is None or name in self._unsaved:
            self._save(name, record or _Record())

    def forget(self, name: str) -> None:
        self._records.pop(name, None)
        self._unsaved.discard(name)

    def _read(self, name: str) -> _Record | None:
        if name not in self._records:
            try:
                self._records[name] = _Record.model_validate_json(self._locate(name).read_bytes())
            except (FileNotFoundError, NotADirectoryError):
                return None
            except (OSError, ValueError):  # a record that cannot be read allows nothing
                return _Record()
        return self._records[name]

    def _save(self, name: str, record: _Record) -> None:
        self._records[name] = record
        try:
            durable.make_directory(self._locate(name).parent, 0o700)
            durable.replace(self._locate(name), record.model_dump_json().encode(), mode=0o600)
        except OSError as error:  # the next decision tries again
            if name not in self._unsaved:
                _log.warning("approval of a training not stored", name=name, error=str(error))
            self._unsaved.add(name)
        else:
            self._unsaved.discard(name)

    def _locate(self, name: str) -> pathlib.Path:
        return routes.locate_state(self._state_directory, name) / _FILE
