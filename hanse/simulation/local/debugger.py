"""Gives the user's terminal to one stopped app at a time. `federation.apps.breakpoints` has the messages.

While an app has the terminal, the progress is not drawn, and the clock of all deadlines stands still. Other
edges work on, and wait for the terminal at their own breakpoints.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import json
import os
import socket
import sys
from collections.abc import AsyncIterator, Callable
from pathlib import Path

from federation.apps import breakpoints
from federation.system import forkserver, paused_clock
from hanse.common.display import view

NEXT_STEP_SECONDS = 1.0
"""After a step, the terminal waits this long for the same app. A longer step may need the other edges."""

MESSAGE_BYTES = 64 * 1024 * 1024


def has_terminal() -> bool:
    """Whether a user can answer, and has not switched breakpoints off."""
    is_terminal = all(stream is not None and stream.isatty() for stream in (sys.stdin, sys.stderr))
    return is_terminal and os.environ.get("PYTHONBREAKPOINT") != "0"


@dataclasses.dataclass(frozen=True)
class _Stop:
    process: str
    pid: int
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter


class Debugger:
    """Serves the breakpoints of one simulation.

    directory: a private one, for the socket and the clock.
    before_prompt: shows what the app has written until its stop.
    on_quit: ends the simulation, as Ctrl-C does.
    """

    def __init__(
        self,
        directory: Path,
        display: view.Pausable,
        *,
        before_prompt: Callable[[], None],
        on_quit: Callable[[], object],
    ) -> None:
        self._address, clock_file = directory / "debugger", directory / "clock"
        self._display, self._before_prompt, self._on_quit = display, before_prompt, on_quit
        self.clock = paused_clock.Control(clock_file)
        self.variables = {breakpoints.VARIABLE: str(self._address), paused_clock.VARIABLE: str(clock_file)}
        """What the processes of the simulation need."""
        self._waiting: list[_Stop] = []
        self._connected: set[_Stop] = set()
        self._arrived = asyncio.Event()
        self._has_quit = False

    @contextlib.asynccontextmanager
    async def serving(self) -> AsyncIterator[None]:
        """Raises: OSError."""
        listener = socket.socket(socket.AF_UNIX)
        with forkserver.reachable(self._address) as path:
            listener.bind(path)
        server = await asyncio.start_unix_server(
            self._accept, sock=listener, limit=MESSAGE_BYTES, backlog=1024
        )
        self._task = asyncio.create_task(self._serve())
        try:
            yield
        finally:
            server.close()
            self.release()
            await asyncio.wait({self._task})
            for stop in self._connected:
                stop.writer.close()
            self._address.unlink(missing_ok=True)

    def release(self) -> None:
        """Take the terminal back for good.

        A stopped client stays so until its end. A ServerApp goes on, because only then can it store the
        model.
        """
        self._has_quit = True
        self._task.cancel()
        for stop in self._connected:
            if stop.process == breakpoints.AGGREGATOR:
                stop.writer.close()

    async def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            greeting = json.loads(await reader.readline())
        except (OSError, ValueError):  # the app was killed
            writer.close()
            return
        stop = _Stop(greeting["process"], greeting["pid"], reader, writer)
        self._connected.add(stop)
        self._waiting.append(stop)
        self._arrived.set()
        if self._has_quit:
            self.release()

    async def _next_stop(self, like: _Stop | None = None) -> _Stop:
        """Return the stop that has waited longest, or the next one of the same app."""
        while True:
            for stop in self._waiting:
                if like is None or (stop.process, stop.pid) == (like.process, like.pid):
                    self._waiting.remove(stop)
                    return stop
            self._arrived.clear()
            await self._arrived.wait()

    async def _serve(self) -> None:
        while not self._has_quit:
            stop = await self._next_stop()
            self._before_prompt()
            with self.clock.paused(), self._display.paused():
                _write(
                    f"{stop.process} has stopped, and deadlines wait. c continues, q ends the run, h helps.\n"
                )
                with contextlib.suppress(TimeoutError):
                    while await self._converse(stop):
                        async with asyncio.timeout(NEXT_STEP_SECONDS):
                            stop = await self._next_stop(like=stop)
                        self._before_prompt()
                        self._display.show_notes()

    async def _converse(self, stop: _Stop) -> bool:
        """Connect an app with the terminal until it goes on. Return whether it only makes a step."""
        steps = False
        with contextlib.suppress(OSError, ValueError):
            async for line in stop.reader:
                message = json.loads(line)
                if "text" in message:
                    _write(message["text"])
                elif "reads" in message and (typed := await _read_line()):
                    stop.writer.write(typed)
                elif "steps" in message:
                    steps = message["steps"]
                else:  # `quit`, or Ctrl-D
                    self._on_quit()
                    self.release()
                    return False
        self._connected.discard(stop)
        stop.writer.close()
        return steps


def _write(text: str) -> None:
    sys.stderr.write(text)
    sys.stderr.flush()


async def _read_line() -> bytes:
    """Return the next line of the terminal; empty after Ctrl-D. Lines that are typed ahead stay there."""
    loop, descriptor, readable = asyncio.get_running_loop(), sys.stdin.fileno(), asyncio.Event()
    loop.add_reader(descriptor, readable.set)
    try:
        await readable.wait()
    finally:
        loop.remove_reader(descriptor)
    line = os.read(descriptor, 65536)
    return line if not line or line.endswith(b"\n") else line + b"\n"
