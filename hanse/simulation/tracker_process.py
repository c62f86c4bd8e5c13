"""Starts `coordinator.tracker.worker`, the only process of a simulation that imports MLflow.

The import takes seconds, so a worker stays for the next export of a command. Only runs that train at the
same time need one each.
"""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import json
import os
import socket
import subprocess
import tempfile
import threading
from collections.abc import Iterator

from coordinator.tracker import export, worker
from federation.system import interpreter
from hanse.common.session.errors import Failed

_POLL_SECONDS = 0.02


class TrackerProcess:
    """A running worker. It belongs to no event loop, because a command runs several, one after another.

    Attributes:
        environment: The variables that it was started with, which include its credentials.
        is_exporting: Whether it still owes the response to a request.

    Raises: OSError.
    """

    def __init__(self) -> None:
        self.environment = dict(os.environ)
        self.is_exporting = self._is_ready = False
        with contextlib.ExitStack() as resources:
            # A killed worker cannot remove its temporary files.
            scratch = resources.enter_context(tempfile.TemporaryDirectory(prefix="hanse-tracker-"))
            self._log = resources.enter_context(tempfile.TemporaryFile())
            self._socket, other_end = map(resources.enter_context, socket.socketpair())
            self._socket.setblocking(False)
            with other_end:
                self._process = subprocess.Popen(
                    interpreter.command(worker.__name__),
                    stdin=other_end.fileno(),
                    stdout=other_end.fileno(),
                    stderr=self._log,
                    env={**self.environment, **interpreter.import_path(), "TMPDIR": scratch},
                    start_new_session=True,  # Ctrl-C must reach only the simulation, which ends the worker
                )
            self._resources = resources.pop_all()

    @property
    def is_running(self) -> bool:
        return self._process.poll() is None

    async def export(self, request: worker.Request) -> export.Logged:
        """Send the tracker what it does not have yet. Raises: Failed."""
        loop, line = asyncio.get_running_loop(), b""
        await self._wait_until_ready()
        self.is_exporting = True
        with contextlib.suppress(ConnectionError):  # the worker has exited
            text = json.dumps(request.model_dump(), default=str)
            await loop.sock_sendall(self._socket, text.encode() + b"\n")
            while not line.endswith(b"\n") and (chunk := await loop.sock_recv(self._socket, 65536)):
                line += chunk
        if not line.endswith(b"\n"):
            status = await asyncio.to_thread(self._process.wait)
            self._log.seek(0)
            last_words = self._log.read().decode(errors="replace").strip().rpartition("\n")[2]
            raise Failed(f"The process that logs the run exited with status {status}: {last_words[:300]}")
        self.is_exporting = False
        response = worker.Response.model_validate_json(line)
        if response.logged is None:
            raise Failed(response.problem)
        return response.logged

    async def _wait_until_ready(self) -> None:
        """Wait for the worker's first byte or its exit. A cancelled `sock_recv` could lose that byte."""
        while not self._is_ready:
            try:
                self._socket.recv(1)
                self._is_ready = True
            except BlockingIOError:
                await asyncio.sleep(_POLL_SECONDS)

    def close(self) -> None:
        """Kill the worker. An export can be interrupted anywhere."""
        self._process.kill()
        self._process.wait()
        self._resources.close()


_idle: list[TrackerProcess] = []
_lock = threading.Lock()


@contextlib.contextmanager
def borrow() -> Iterator[TrackerProcess]:
    """Yield a worker, which then stays for the next export until `close_idle`. Raises: OSError."""
    with _lock:
        tracker = _idle.pop() if _idle else None
    if tracker is not None and not (tracker.is_running and tracker.environment == dict(os.environ)):
        tracker.close()
        tracker = None
    tracker = tracker or TrackerProcess()
    try:
        yield tracker
    finally:
        if tracker.is_exporting:
            tracker.close()
        else:
            _idle.append(tracker)


@atexit.register
def close_idle() -> None:
    """End the workers that nobody uses."""
    with _lock:
        while _idle:
            _idle.pop().close()


# A worker of multiprocessing must not use its parent's processes.
os.register_at_fork(after_in_child=_idle.clear)
