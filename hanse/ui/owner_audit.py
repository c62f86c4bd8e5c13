"""Reads and verifies an edge's audit log again and again, while a browser shows it."""

from __future__ import annotations

import asyncio
import concurrent.futures
import math
import threading
import time
from typing import Any, Final

from federation.api import sentences
from federation.audit import files
from federation.kube import errors
from federation.system import scratch
from hanse.common.session.errors import Error, explained
from hanse.edge import access
from hanse.edge.audit import audit_reports, audit_sources
from hanse.ui import owner_views

SHORTEST_DELAY_SECONDS: Final = 3.0
UNCHANGED_SECONDS: Final = 60.0
"""A log whose published head stays the same is read this much later. Its agent may have ended."""
SHARE_OF_TIME: Final = 0.1
"""Each reading covers the whole log, so a long log is read less often."""

_MISSING: Final = {
    "isMissing": True,
    "problem": (
        "The audit log is missing, so what has left this edge is not known. The edge has written lines, "
        "but their files are gone. If you have an archive of the log, read it with `hanse audit report PATH`."
    ),
}


class Follower:
    """Follows the audit log of one edge.

    reading: the last one; None while the log is empty or cannot be read.
    """

    def __init__(self, edge: access.Edge) -> None:
        self.reading: audit_reports.Reading | None = None
        self._edge = edge
        self._shown: dict[str, Any] = {"isReading": True}
        self._version: object = None
        self._not_before = -math.inf
        self._task: asyncio.Task[None] | None = None

    def shown(self, version: object) -> dict[str, Any]:
        """Return what is known, and start a reading if one is due.

        version: changes with the log; None if that is unknown.
        """
        is_stale = version is None or version != self._version or "problem" in self._shown
        if time.monotonic() >= self._not_before + (0 if is_stale else UNCHANGED_SECONDS):
            self._start(version)
        return self._shown

    async def read_now(self) -> None:
        """Return after a reading that began after this call."""
        if self._task is not None:
            await asyncio.wait({self._task})
        await asyncio.wait({self._start(self._version)})

    async def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait({self._task})

    def _start(self, version: object) -> asyncio.Task[None]:
        if self._task is None or self._task.done():
            self._version, self._task = version, asyncio.create_task(self._read())
        return self._task

    async def _read(self) -> None:
        began = time.monotonic()
        try:
            with explained("the audit log"), scratch.directory("audit") as directory:
                try:
                    source = await self._edge.audit_log(directory)
                except errors.Forbidden as error:
                    raise Error(self._about_permissions(error)) from error
                except audit_sources.NoGate as error:
                    command = self._edge.session.command("audit", "report")
                    raise Error(f"{error}; `{command}` reads the log with a temporary pod") from error
                self.reading, self._shown = await self._in_daemon_thread(source)
        except Error as error:
            has_no_agent = isinstance(error.__cause__, audit_sources.NoGate)
            self.reading = None
            self._shown = {"problem": sentences.sentence(str(error)), "hasNoAgent": has_no_agent}
        now = time.monotonic()
        self._not_before = now + max(SHORTEST_DELAY_SECONDS, (now - began) / SHARE_OF_TIME)

    def _about_permissions(self, error: errors.Forbidden) -> str:
        if error.status != 403:
            return str(error)
        return (
            "you may not read the audit log; ask the cluster's administrator for the permissions to list "
            "pods, to get persistentvolumeclaims, and to get and create pods/exec in namespace "
            f"{self._edge.namespace}, which the role `edit` has"
        )

    async def _in_daemon_thread(
        self, source: audit_sources.Source
    ) -> tuple[audit_reports.Reading | None, dict[str, Any]]:
        """A full log takes a minute, and Ctrl-C must not wait for that."""
        outcome = concurrent.futures.Future[tuple[audit_reports.Reading | None, dict[str, Any]]]()
        outcome.set_running_or_notify_cancel()

        def read() -> None:
            try:
                if not any(files.lines(source.segments)):
                    had_lines = source.own_head or source.published_head or self._edge.has_begun_log()
                    outcome.set_result((None, dict(_MISSING) if had_lines else {"isEmpty": True}))
                    return
                reading = audit_reports.read(self._edge.session, [source])
                outcome.set_result((reading, owner_views.audit(reading)))
            except Exception as error:
                outcome.set_exception(error)

        threading.Thread(target=read, name="audit-log", daemon=True).start()
        return await asyncio.wrap_future(outcome)
