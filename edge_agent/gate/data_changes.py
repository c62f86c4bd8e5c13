"""Writes the audit line that names the first round after a change of an owner's data."""

from __future__ import annotations

import contextlib
import dataclasses
import pathlib

from edge_agent.audit import writer
from federation.audit import events
from federation.system import durable

REASON = "DataChanged"
_FILE = "audited-revision"


def audit(directory: pathlib.Path, log: writer.AuditLog, reply: events.Event, revision: int) -> None:
    """Write the line if no earlier reply of the route had this revision.

    directory: the route's. reply: the line of the reply. Raises: OSError, writer.AuditError.
    """
    if not revision:
        return
    with contextlib.suppress(FileNotFoundError, ValueError):
        if revision <= int((directory / _FILE).read_text(encoding="ascii")):
            return
    log.append(
        dataclasses.replace(
            events.Event(events.Kind.ALLOWED, reply.training, reply.dataset, reply.app_digest, reply.rule),
            round=reply.round,
            message_type=reply.message_type,
            reason=REASON,
            message="from this reply on, a client answers that has started after the change; the app's own "
            "state and files may still hold earlier rows",
            details={"data_revision": str(revision)},
        )
    )
    durable.replace(directory / _FILE, str(revision).encode(), mode=0o600)
