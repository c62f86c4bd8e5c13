"""Writes the audit line that names the first round with an owner's changed data."""

from __future__ import annotations

import contextlib
import dataclasses
import pathlib

from federation.audit import events, writer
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
            message="from this reply on, the app answers with the changed data",
            details={"data_revision": str(revision)},
        )
    )
    durable.replace(directory / _FILE, str(revision).encode(), mode=0o600)
