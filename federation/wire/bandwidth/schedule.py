"""Hands out turns on an edge's link, so that all connections together stay within its limit.

A relay has one connection to the schedule for each limited direction of each connection to the hub. It sends
the direction and the number of bytes that it has in hand, and gets one byte back when it may pass them on.
Each has only one request open, and requests are served in order, so transfers share the link equally.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import struct
import threading
from collections.abc import Iterator
from typing import Final

from federation.wire.bandwidth import rates, throttling
from federation.wire.network import addresses

PORT: Final = 8446
"""Of the agent's pod, for its gate and for the pod that fetches packages."""

TURN_SECONDS: Final = 0.01
"""A turn has the bytes of this time. Other traffic on the link waits behind at most a few turns."""
LONGEST_TURN_BYTES: Final = 1024 * 1024

CREDIT_SECONDS: Final = {rates.UPLOAD: 0.04, rates.DOWNLOAD: 0.1}
"""How much unused time a direction can make up for, since a busy machine asks late. An upload does so in one
burst. A download, whose bursts the receive buffer limits, must also make up for waiting on a round trip.
"""

MOST_REMOTE_CONNECTIONS: Final = 8
"""A package pod first runs the training's image, which must not be able to claim most of the turns."""
ANSWER_SECONDS: Final = 30.0

_REQUEST: Final = struct.Struct("!?I")


def turn_bytes(bits_per_second: int) -> int:
    """Return the most bytes of one turn. They fill whole packets."""
    packets = max(1, rates.bytes_in(TURN_SECONDS, bits_per_second) // rates.PACKET_BYTES)
    return min(packets * rates.PACKET_BYTES, LONGEST_TURN_BYTES)


class Timetable:
    """Knows until when each direction is booked. Times are monotonic seconds."""

    def __init__(self, limit: rates.Limit) -> None:
        self._limit = limit
        self._booked_until = dict.fromkeys(CREDIT_SECONDS, float("-inf"))

    def book(self, direction: str, payload_bytes: int, now: float) -> float:
        """Book the next turn, and return when it begins. That may be in the past."""
        rate = self._limit.of(direction)
        begins_at = max(self._booked_until[direction], now - CREDIT_SECONDS[direction])
        seconds = rates.wire_seconds(min(payload_bytes, turn_bytes(rate)), rate)
        self._booked_until[direction] = begins_at + seconds
        return begins_at


@contextlib.contextmanager
def serving(limit: rates.Limit, listener: socket.socket) -> Iterator[None]:
    """Hand out turns at a listening socket, which is closed afterwards.

    The schedule has its own thread, so that work on the agent's event loop does not leave the link idle.
    """
    loop, stop = asyncio.new_event_loop(), asyncio.Event()

    def run() -> None:
        with asyncio.Runner(loop_factory=lambda: loop) as runner:
            runner.run(_Schedule(limit).serve(listener, stop))

    thread = threading.Thread(target=run, name="schedule", daemon=True)
    thread.start()
    try:
        yield
    finally:
        loop.call_soon_threadsafe(stop.set)
        thread.join()


class _Schedule:
    def __init__(self, limit: rates.Limit) -> None:
        self._timetable = Timetable(limit)
        self._remote_connections = 0

    async def serve(self, listener: socket.socket, stop: asyncio.Event) -> None:
        with contextlib.closing(await asyncio.start_server(self._admit, sock=listener, limit=1024)):
            await stop.wait()

    async def _admit(self, requests: asyncio.StreamReader, answers: asyncio.StreamWriter) -> None:
        peer = answers.get_extra_info("peername")
        is_remote = isinstance(peer, tuple) and not addresses.ip(peer[0]).is_loopback
        # Python before 3.13 logs a handler that ends by cancellation as an error.
        ends = (OSError, asyncio.IncompleteReadError, asyncio.CancelledError)
        with contextlib.closing(answers), contextlib.suppress(*ends):
            if not is_remote:
                await self._answer(requests, answers)
            elif self._remote_connections < MOST_REMOTE_CONNECTIONS:
                self._remote_connections += 1
                try:
                    await self._answer(requests, answers)
                finally:
                    self._remote_connections -= 1

    async def _answer(self, requests: asyncio.StreamReader, answers: asyncio.StreamWriter) -> None:
        loop = asyncio.get_running_loop()
        while True:
            is_upload, payload_bytes = _REQUEST.unpack(await requests.readexactly(_REQUEST.size))
            direction = rates.UPLOAD if is_upload else rates.DOWNLOAD
            begins_at = self._timetable.book(direction, payload_bytes, loop.time())
            await asyncio.sleep(begins_at - loop.time())
            answers.write(b"\x01")
            await answers.drain()


class Turns:
    """One relay's connection to the schedule, for one direction. Its methods block and raise OSError."""

    def __init__(self, throttle: throttling.Throttle, direction: str) -> None:
        self._is_upload = direction == rates.UPLOAD
        if throttle.socket_path:
            self._connection = connect_to_path(throttle.socket_path)
        else:
            self._connection = socket.create_connection(addresses.split(throttle.address), 5.0)
        self._connection.settimeout(ANSWER_SECONDS)

    def wait(self, payload_bytes: int) -> None:
        """Return when these bytes may pass."""
        self._connection.sendall(_REQUEST.pack(self._is_upload, payload_bytes))
        if not self._connection.recv(1):
            raise ConnectionError("the agent has closed the connection")

    def close(self) -> None:
        self._connection.close()


def connect_to_path(path: str) -> socket.socket:
    """Return a connection to a Unix socket. Raises: OSError."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(path)
        return connection.dup()
