"""A TCP proxy that disturbs connections, after a number of bytes or when the test requests it.

    proxy = await Proxy("127.0.0.1", port).start()
    proxy.cut_after(upward=1_000_000)        # resets the connection that carries this byte
    proxy.freeze()                           # half-open: connections stay, but no data passes

`upward` is the direction from the client to the server.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from dataclasses import dataclass

_READ_BYTES = 64 * 1024
_QUEUE_SECONDS = 0.03
"""A line with a speed reads this far ahead, so that a late timer does not leave it idle."""


def _deliver(sink: asyncio.StreamWriter, data: bytes) -> None:
    if not sink.is_closing():
        sink.write(data)


@dataclass(eq=False)
class _Connection:
    """near: the client's side. forgotten: no data passes any more, and the far side does not notice."""

    near: asyncio.StreamWriter
    far: asyncio.StreamWriter
    forgotten: bool = False

    def reset(self) -> None:
        for writer in (self.near, self.far):
            writer.transport.abort()


class Proxy:
    """Forwards to one address. All of it runs on the event loop that started it."""

    def __init__(self, host: str, port: int) -> None:
        """Take where to forward to; nothing is opened yet."""
        self._target = (host, port)
        self.port = port
        self._server: asyncio.Server | None = None
        self._connections: set[_Connection] = set()
        self._tasks: set[asyncio.Task[None]] = set()
        self._stopped = False
        self._open = asyncio.Event()
        self._open.set()
        self._cut_at: dict[str, int | None] = {"upward": None, "downward": None}
        self.delay_seconds = 0.0
        """The delay of each piece of data, which also makes the connection slow."""
        self.bytes_per_second = 0.0
        """The speed of each direction of new connections; 0 for any."""
        self.latency_seconds = 0.0
        """How long data travel on a connection with a speed."""
        self.is_one_line = False
        """Whether all connections share the speed."""
        self._free_at = {"upward": 0.0, "downward": 0.0}
        self._hold_at: dict[str, float] = {"upward": math.inf, "downward": math.inf}
        self.carried = {"upward": 0, "downward": 0}
        """Bytes that passed, of all connections together."""
        self.cuts = 0

    async def start(self, host: str = "127.0.0.1", port: int = 0) -> Proxy:
        """Listen; port 0 takes a free one. Raises: OSError."""
        self._server = await asyncio.start_server(self._accept, host, port)
        self.address = f"{host}:{self._server.sockets[0].getsockname()[1]}"
        return self

    def lead_to(self, port: int) -> None:
        """Forward new connections to another port of the same host; those there are stay."""
        self._target = (self._target[0], port)

    async def stop(self) -> None:
        """Reset every connection and listen no more."""
        if self._server is None:
            return
        self._stopped = True
        self._server.close()
        self.cut()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await self._server.wait_closed()

    def cut(self) -> None:
        """Reset every connection; new ones are forwarded as before."""
        for connection in self._connections:
            connection.reset()

    def cut_after(self, *, upward: int | None = None, downward: int | None = None) -> None:
        """Cut the connection once, after this many more bytes."""
        for name, further_bytes in (("upward", upward), ("downward", downward)):
            if further_bytes is not None:
                self._cut_at[name] = self.carried[name] + further_bytes

    def freeze(self) -> None:
        """Let nothing pass in either direction; connections stay up, as behind a NAT that forgot them."""
        self._open.clear()

    def freeze_after(self, *, upward: float = math.inf, downward: float = math.inf) -> None:
        """Freeze once, after this many more bytes."""
        self._hold_at = {
            "upward": self.carried["upward"] + upward,
            "downward": self.carried["downward"] + downward,
        }

    @property
    def is_frozen(self) -> bool:
        return not self._open.is_set()

    @property
    def open_connections(self) -> int:
        return len(self._connections)

    def thaw(self) -> None:
        """Let everything pass again, and first what waited."""
        self._open.set()

    def forget(self) -> None:
        """Let nothing of the connections there are pass any more, with no word to either end."""
        for connection in self._connections:
            connection.forgotten = True

    def double(self) -> None:
        """Reset only the clients' sides. The clients reconnect while the server still has the old
        connections.
        """
        for connection in self._connections:
            connection.forgotten = True
            connection.near.transport.abort()

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if self._stopped:  # the connection was accepted just before
            writer.transport.abort()
            return
        task = asyncio.create_task(self._forward(reader, writer))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        # A task that is cancelled before its first step closes nothing.
        task.add_done_callback(lambda _: writer.transport.abort())

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            far_reader, far_writer = await asyncio.open_connection(*self._target)
        except OSError:
            return
        connection = _Connection(writer, far_writer)
        self._connections.add(connection)
        try:
            # The errors of a stopped proxy's connections do not matter.
            with contextlib.suppress(asyncio.CancelledError):
                async with asyncio.TaskGroup() as group:
                    group.create_task(self._pump(connection, reader, far_writer, "upward"))
                    group.create_task(self._pump(connection, far_reader, writer, "downward"))
        finally:
            self._connections.discard(connection)
            connection.reset()

    async def _pump(
        self, connection: _Connection, source: asyncio.StreamReader, sink: asyncio.StreamWriter, name: str
    ) -> None:
        loop, speed = asyncio.get_running_loop(), self.bytes_per_second
        line = self._free_at if self.is_one_line else {name: 0.0}
        with contextlib.suppress(OSError):
            while data := await source.read(_READ_BYTES):
                if self.delay_seconds:
                    await asyncio.sleep(self.delay_seconds)
                if self.carried[name] >= self._hold_at[name]:
                    self.freeze_after()
                    self.freeze()
                await self._open.wait()
                if connection.forgotten:
                    break
                limit = self._cut_at[name]
                if limit is not None and self.carried[name] + len(data) >= limit:
                    self._cut_at[name] = None
                    self.cuts += 1
                    break
                self.carried[name] += len(data)
                if speed:
                    free_at = line[name] = max(line[name], loop.time()) + len(data) / speed
                    loop.call_at(free_at + self.latency_seconds, _deliver, sink, data)
                    await asyncio.sleep(free_at - loop.time() - _QUEUE_SECONDS)
                else:
                    sink.write(data)
                await sink.drain()
        if connection.forgotten:
            # Keep it open until the other side closes it, or the proxy stops.
            with contextlib.suppress(OSError):
                while await source.read(_READ_BYTES):
                    pass
            if name == "upward":
                await asyncio.Event().wait()
        connection.reset()  # a half-closed connection is of no use to gRPC
