"""Lets the confirmations of a session wait for other frames, because a gRPC message costs more than a frame.

A confirmation frees memory and disk space of the other side, and tells it the speed of a long transfer. For a
short transfer it does neither, so with many clients it may wait for the reply or the next message. That
halves the gRPC messages of a round with a small model.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Generic, TypeVar

from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import delta_encoding
from federation.wire.streams import outbox

_Frame = TypeVar("_Frame", pb.ClientFrame, pb.AggregatorFrame)

SHORT_BYTES = delta_encoding.SMALLEST_ARRAY_BYTES
"""The aggregator does not measure a line with a shorter transfer."""

LONGEST_WAIT_SECONDS = 60.0


class Confirmations(Generic[_Frame]):
    """Use it on the session's event loop.

    wake: tells the session's writer that the queue has something to send.
    """

    def __init__(self, queue: outbox.FrameQueue[_Frame], wake: Callable[[], object]) -> None:
        self._queue: outbox.FrameQueue[_Frame] = queue
        self._wake = wake
        self._timer: asyncio.TimerHandle | None = None
        self.short_wait_seconds = 0.0
        """How long the confirmation of a short transfer may wait; see ClientWelcome."""

    def add(self, frame: _Frame, transfer_bytes: int) -> None:
        wait_seconds = outbox.DEFER_SECONDS
        if transfer_bytes < SHORT_BYTES and self.short_wait_seconds > wait_seconds:
            wait_seconds = min(self.short_wait_seconds, LONGEST_WAIT_SECONDS)
        loop = asyncio.get_running_loop()
        due_at = loop.time() + wait_seconds
        if self._timer is not None:
            if self._queue.has_deferred:
                due_at = min(due_at, self._timer.when())
            self._timer.cancel()
        self._queue.defer(frame)
        self._timer = loop.call_at(due_at, self._send)

    def _send(self) -> None:
        if self._queue.due():
            self._wake()
