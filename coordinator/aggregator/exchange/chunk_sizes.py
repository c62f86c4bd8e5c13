"""Sizes chunks by the transfers that are under way, so that clients that only wait cost nothing.

Long chunks save CPU time and short ones save memory. A session's welcome has the length at which all clients
can transfer at once. While few of them do, each gets a larger share of the same memory.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Hashable

from federation.wire import limits as wire_limits

CHUNKS_BYTES = 2 * 1024 * 1024
"""One chunk of every transfer together. Python, gRPC and TLS hold several copies of each, which determines
how memory grows with the number of clients. An idle connection needs 0.1 MB.
"""

SHORTEST_CHUNK_BYTES = 64 * 1024
"""Used from 32 transfers on. Chunks of 32 KiB would take a third longer than these and save 4 MB."""

LONGEST_GROWN_BYTES = 512 * 1024
"""Chunks that grow to 1 MiB save little more time, and leave gaps in the heap when many replies arrive."""

TURNS = 2
"""How many local transfers run at once in each direction. One would leave the aggregator idle at times."""

TURN_SECONDS = 0.25
"""After this time a transfer queues again, so that neither a large model nor a frozen client stops others."""


def divide(transfers: int) -> int:
    """Return the length of chunks if this many transfers get equal shares."""
    return min(max(CHUNKS_BYTES // transfers, SHORTEST_CHUNK_BYTES), wire_limits.CHUNK_BYTES)


class Shares:
    """The length of the chunks of each transfer that is under way in one direction.

    Invariant: the lengths above their transfers' `shortest_bytes` add up to at most CHUNKS_BYTES. So a
    transfer that began alone must shorten its chunks before later ones get their full share.
    """

    def __init__(self) -> None:
        self._lengths: dict[Hashable, int] = {}
        self._total_bytes = 0

    def take(self, transfer: Hashable, shortest_bytes: int, longest_bytes: int) -> int:
        """Return the length of a transfer's next chunks. It counts until the next call, or `release`."""
        self.release(transfer)
        share_bytes = min(divide(len(self._lengths) + 1), CHUNKS_BYTES - self._total_bytes, longest_bytes)
        length = self._lengths[transfer] = max(share_bytes, shortest_bytes)
        self._total_bytes += length
        return length

    def release(self, transfer: Hashable) -> None:
        self._total_bytes -= self._lengths.pop(transfer, 0)


class Turns:
    """Lets transfers run a few at a time, so that they get long chunks. Use it on the event loop.

    This suits only clients on the aggregator's machine. CPU time limits them, so they finish sooner one after
    the other. Elsewhere, waiting would leave the other clients' links unused.
    """

    def __init__(self, turn_seconds: float = TURN_SECONDS) -> None:
        self._turn_seconds = turn_seconds
        self._waiting: dict[Hashable, Callable[[], object]] = {}
        self._timers: dict[Hashable, asyncio.TimerHandle] = {}
        """Of the transfers whose turn it is."""

    def may_send(self, transfer: Hashable, wake: Callable[[], object]) -> bool:
        """Return whether a transfer may continue. If not, `wake` is called when it may."""
        if transfer not in self._timers:
            self._waiting[transfer] = wake
            self._admit()
        return transfer in self._timers

    def release(self, transfer: Hashable) -> None:
        self._waiting.pop(transfer, None)
        if (timer := self._timers.pop(transfer, None)) is not None:
            timer.cancel()
            self._admit()

    def _admit(self) -> None:
        while self._waiting and len(self._timers) < TURNS:
            transfer = next(iter(self._waiting))
            loop = asyncio.get_running_loop()
            self._timers[transfer] = loop.call_later(self._turn_seconds, self.release, transfer)
            self._waiting.pop(transfer)()


class Direction:
    """What all uploads of a training share, or all its downloads. is_local: the clients use loopback."""

    def __init__(self, *, is_local: bool) -> None:
        self._shares = Shares()
        self._turns = Turns() if is_local else None

    def take(
        self, transfer: Hashable, shortest_bytes: int, longest_bytes: int, wake: Callable[[], object]
    ) -> int | None:
        """Return the length of a transfer's next chunks; None if it must wait until `wake` is called."""
        # A client with a bandwidth limit, or one whose chunks cannot grow, would gain nothing by waiting.
        may_gain = shortest_bytes < longest_bytes == LONGEST_GROWN_BYTES
        if may_gain and self._turns is not None and not self._turns.may_send(transfer, wake):
            self._shares.release(transfer)
            return None
        return self._shares.take(transfer, shortest_bytes, longest_bytes)

    def release(self, transfer: Hashable) -> None:
        self._shares.release(transfer)
        if self._turns is not None:
            self._turns.release(transfer)
