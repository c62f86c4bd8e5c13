"""Starts `coordinator.tracker.worker`, the only process of a simulation that imports MLflow."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import tempfile
from collections.abc import AsyncIterator
from typing import IO

from coordinator.tracker import export, worker
from federation.system import interpreter
from hanse.common.session.errors import Failed


class TrackerProcess:
    """A running worker. `start` creates it."""

    def __init__(self, process: asyncio.subprocess.Process, log: IO[bytes]) -> None:
        self._process, self._log = process, log

    async def export(self, request: worker.Request) -> export.Logged:
        """Send the tracker what it does not have yet. Raises: Failed."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        if self._process.returncode is None:
            self._process.stdin.write(json.dumps(request.model_dump(), default=str).encode() + b"\n")
        line = await self._process.stdout.readline()
        if not line:
            status = await self._process.wait()
            self._log.seek(0)
            last_words = self._log.read().decode(errors="replace").strip().rpartition("\n")[2]
            raise Failed(f"The process that logs the run exited with status {status}: {last_words[:300]}")
        response = worker.Response.model_validate_json(line)
        if response.logged is None:
            raise Failed(response.problem)
        return response.logged


@contextlib.asynccontextmanager
async def start() -> AsyncIterator[TrackerProcess]:
    """Yield a worker, and kill it afterwards. An export can be interrupted anywhere. Raises: OSError."""
    with tempfile.TemporaryDirectory(prefix="hanse-tracker-") as scratch, tempfile.TemporaryFile() as log:
        process = await asyncio.create_subprocess_exec(
            *interpreter.command(worker.__name__),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=log,
            # A killed worker cannot remove its temporary files.
            env={**os.environ, **interpreter.import_path(), "TMPDIR": scratch},
            start_new_session=True,  # Ctrl-C must reach only the simulation, which ends the worker
        )
        try:
            yield TrackerProcess(process, log)
        finally:
            with contextlib.suppress(ProcessLookupError):
                process.kill()
            await process.communicate(b"")
