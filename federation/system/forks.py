"""Starts a process as a fork of a `forkserver.Server`, or as usual if there is none."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import socket
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Protocol

from federation.system import forkserver

ANSWER_SECONDS = 30.0
"""After this time without an answer, processes are started without the server."""


class Process(Protocol):
    """The methods of `asyncio.subprocess.Process` that callers use."""

    @property
    def pid(self) -> int: ...

    @property
    def returncode(self) -> int | None: ...

    async def wait(self) -> int: ...


async def start(
    argv: Sequence[str],
    *,
    stdin: int,
    stdout: int,
    stderr: int,
    directory: Path,
    environment: Mapping[str, str],
    server: str = "",
) -> Process:
    """Start a program in a new session. It is forked if there is a server and the program is a Python module.

    stdin, stdout, stderr: file descriptors, which the caller closes.

    Raises: OSError, ValueError as `subprocess.Popen` does.
    """
    if server and argv[0] == sys.executable and "-m" in argv[1:3]:
        request = {"argv": list(argv), "directory": str(directory), "environment": dict(environment)}
        with contextlib.suppress(OSError):
            return await _request_fork(Path(server), json.dumps(request).encode(), (stdin, stdout, stderr))
    return await asyncio.create_subprocess_exec(
        *argv,
        stdin=stdin,
        stdout=stdout,
        stderr=stderr,
        cwd=directory,
        env=dict(environment),
        start_new_session=True,
    )


async def _request_fork(path: Path, request: bytes, streams: Sequence[int]) -> _Fork:
    """Ask the server for a fork. Raises: OSError if the server does not create it."""
    server = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    try:
        server.setblocking(False)
        with forkserver.short_path(path) as place:
            server.connect(place)
        socket.send_fds(server, [request], streams)
        async with asyncio.timeout(ANSWER_SECONDS):
            answer = await asyncio.get_running_loop().sock_recv(server, forkserver.MESSAGE_BYTES)
        if not answer.startswith(forkserver.PID_PREFIX):
            raise ConnectionResetError("the fork server is gone, or the fork did not begin")
    except BaseException:
        server.close()  # a fork that finds this socket closed ends before it starts
        raise
    return _Fork(int(answer.removeprefix(forkserver.PID_PREFIX)), server)


class _Fork:
    """A forked process. The server reports its exit status."""

    def __init__(self, pid: int, server: socket.socket) -> None:
        self.pid = pid
        self.returncode: int | None = None
        self._end = asyncio.create_task(self._follow(server))

    async def wait(self) -> int:
        return await asyncio.shield(self._end)

    async def _follow(self, server: socket.socket) -> int:
        with server:
            status = await asyncio.get_running_loop().sock_recv(server, forkserver.MESSAGE_BYTES)
        if not status:  # the server has ended, so the exit status is unknown
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.pid, signal.SIGKILL)
        self.returncode = int(status or -signal.SIGKILL)
        return self.returncode
