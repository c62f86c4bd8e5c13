"""Reads the approvals that an agent of 0.13.0 has kept for trainings which began under 0.12.0.

See `edge_agent.policy.kept_approvals` for what such a training keeps.
"""

from __future__ import annotations

import os
import pathlib

import pydantic

from edge_agent.agent.clients import client_workloads
from edge_agent.gate import routes
from edge_agent.policy import decision, kept_approvals
from federation.system import durable
from federation.telemetry import logs
from federation.wire.messages import assignments

_log = logs.get_logger(__name__)

_FILE = "kept-approval.json"


class _Record(pydantic.BaseModel, frozen=True):
    """What a training keeps. It is empty for a training that began under 0.13.0 or later."""

    terms: str = ""
    rules: kept_approvals.RuleNames = ()


def find_kept_rules(
    state_directory: pathlib.Path, assignment: assignments.Checked, request: decision.Request
) -> kept_approvals.RuleNames:
    """Return the rules under which the request needs no approval. It blocks briefly."""
    try:
        record = _Record.model_validate_json(_locate(state_directory, assignment).read_bytes())
    except (OSError, ValueError):  # a record that cannot be read allows nothing
        return ()
    return record.rules if record.rules and record.terms == kept_approvals.identify(request) else ()


def note_allowed(state_directory: pathlib.Path, assignment: assignments.Checked) -> None:
    """Give an allowed training an empty record unless it has one. Call it before the revision is stored.

    After a rollback, 0.13.0 would take a revision without a record for one of 0.12.0, and waive the approval.
    """
    file = _locate(state_directory, assignment)
    if os.path.exists(file):  # noqa: PTH110  (it never raises)
        return
    try:
        durable.make_directory(file.parent, 0o700)
        durable.replace(file, _Record().model_dump_json().encode(), mode=0o600)
    except OSError as error:  # the next decision tries again
        _log.debug("approval of a training not stored", name=file.parent.name, error=str(error))


def _locate(state_directory: pathlib.Path, assignment: assignments.Checked) -> pathlib.Path:
    name = client_workloads.make_name(assignment.uid, assignment.name)
    return routes.locate_state(state_directory, name) / _FILE
