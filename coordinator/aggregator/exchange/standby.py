"""The call with which a gate stands in for a client that its edge stops when it is idle.

While the client has no session, the driver uses this one, so the node stays connected. Messages wait for the
client's own session; the gate only learns whether one is open, which makes its agent start the client.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, frames

POLL_SECONDS = 0.2


class Standby:
    """Implements `client_links.Standby`.

    Args:
        has_open_message: Whether the node has a message without a result.
        has_begun: Whether the client's last session has received a part of a message.
    """

    def __init__(
        self,
        write: Callable[[Sequence[frames.Outgoing]], Awaitable[object]],
        has_open_message: Callable[[], bool],
        has_begun: Callable[[str], bool],
    ) -> None:
        self._write, self._has_open_message, self._has_begun = write, has_open_message, has_begun
        self._announced, self._ended = asyncio.Event(), asyncio.Event()

    async def serve(self) -> None:
        """Report each change until the standby is terminated."""
        while not self._ended.is_set():
            if self._announced.is_set() or self._has_open_message():
                self._announced.clear()
                await self._report(has_message=True)
                while self._has_open_message() and not self._ended.is_set():  # noqa: ASYNC110
                    await asyncio.sleep(POLL_SECONDS)
            await self._report(has_message=False)
            if not self._ended.is_set():
                await self._announced.wait()

    async def _report(self, *, has_message: bool) -> None:
        await self._write([pb.AggregatorFrame(work=pb.Work(has_message=has_message))])

    def announce_message(self) -> None:
        self._announced.set()

    def send(self, message_id: str, message: codec.OutgoingMessage) -> None:
        """Do nothing, because the round machine sends the message again when the client connects."""

    def confirm(self, message_id: str) -> None:
        """Do nothing, because the client's next welcome confirms its replies."""

    def withdraw(self, message_id: str, hang_seconds: float) -> None:
        """Do nothing, because a stopped client does not have the message."""

    def has_begun(self, message_id: str) -> bool:
        return self._has_begun(message_id)

    def terminate(self, reason: str, message: str) -> None:
        self._ended.set()
        self._announced.set()
