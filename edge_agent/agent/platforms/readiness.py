"""Tells the kubelet whether the agent has a session with the hub.

The agent listens on a port while the session is open. The kubelet's TCP probe costs almost nothing, whereas
a command that starts Python every five seconds would be most of an idle edge's CPU time. A Deployment can
still have such a probe if another field manager owns it, so the file that it looks for is kept too.
"""

from __future__ import annotations

import asyncio
import contextlib
import pathlib

from federation.telemetry import logs

_log = logs.get_logger(__name__)

PORT_VARIABLE = "HANSE_READINESS_PORT"


class Readiness:
    """`show` follows the session, and `run` listens on `port` unless that is 0."""

    def __init__(self, path: pathlib.Path, port: int) -> None:
        self._path, self._port = path, port
        self._opened, self._closed = asyncio.Event(), asyncio.Event()
        self.show(is_connected=False)  # an earlier container of this pod may have left the file

    def show(self, is_connected: bool) -> None:
        with contextlib.suppress(OSError):
            if is_connected:
                self._closed.clear()
                self._opened.set()
                self._path.touch()
            else:
                self._opened.clear()
                self._closed.set()
                self._path.unlink(missing_ok=True)

    async def run(self) -> None:
        if not self._port:
            await asyncio.Event().wait()
        while await self._opened.wait():
            with contextlib.ExitStack() as listening:
                try:
                    server = await asyncio.get_running_loop().create_server(_HangUp, port=self._port)
                    listening.callback(server.close)
                except OSError as error:  # trainings do not depend on it
                    _log.error("readiness is not shown", port=self._port, error=str(error))
                await self._closed.wait()


class _HangUp(asyncio.Protocol):
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        transport.close()
