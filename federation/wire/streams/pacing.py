"""Keeps no more of an upload under way than its line holds.

gRPC's window is the same for all clients, and must suit the farthest one. What a near client sends beyond its
line waits in the aggregator's memory, which then grows with the number of clients. So the aggregator reports
how far a reply has arrived (`Arrivals`), and the client sends only a little ahead of that (`Pace`). As in
BBR, the limit is a multiple of the highest recent speed and the shortest round trip. Small windows for all
gave only 8 of 50 Mbit/s at 120 ms.

Invariant: a sender that waits gets a report. Both sides count from the begin of a transfer, and the sender
waits only while more bytes are under way than the receiver leaves unreported.

A report also sets the length of the following chunks, from which both sides derive their limits. Each
transfer begins with the welcome's length. A sender without `resizes_chunks` is never told another.

Reports share the line with a download, and wait behind its chunks. That would look like a slow line. So the
sender does not wait while it receives chunks itself, as a client does that finishes an earlier round.

Bytes are those on the line, so a difference counts with its own length.
"""

from __future__ import annotations

import collections
import dataclasses
from collections.abc import Callable

from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import frames

REPORTED_CHUNKS, FEWEST_CHUNKS_AHEAD = 2, 3

GAIN = 3.0
"""The limit grows by this factor in each round trip, until the line or the aggregator is the bottleneck."""

_REMEMBERED_SPEEDS = 16


class Arrivals:
    """The receiver's side of one connection."""

    def __init__(self, chunk_bytes: int) -> None:
        self._first_chunk_bytes = self._chunk_bytes = chunk_bytes
        self.transfer_id = ""
        self._unreported_bytes = self._offset = 0

    def begin(self, transfer_id: str) -> None:
        self.transfer_id, self._unreported_bytes = transfer_id, 0
        self._chunk_bytes = self._first_chunk_bytes

    def end(self) -> None:
        """The transfer is complete or confirmed, so its sender needs no further report."""
        self.transfer_id = ""

    def count(self, chunk: frames.Chunk) -> None:
        self._unreported_bytes += len(chunk.data)
        self._offset = chunk.end

    @property
    def is_due(self) -> bool:
        return bool(self.transfer_id) and self._unreported_bytes >= REPORTED_CHUNKS * self._chunk_bytes

    @property
    def has_long_chunks(self) -> bool:
        return self._chunk_bytes > self._first_chunk_bytes

    def report(self, chunk_bytes: int) -> pb.TransferPosition:
        """Return how far the transfer has arrived, with the length of its next chunks."""
        self._unreported_bytes, self._chunk_bytes = 0, chunk_bytes
        position = pb.TransferPosition(transfer_id=self.transfer_id, offset=self._offset)
        if chunk_bytes != self._first_chunk_bytes:
            position.chunk_bytes = chunk_bytes
        return position


@dataclasses.dataclass(frozen=True, slots=True)
class _SentChunk:
    """Records a chunk that the receiver has not confirmed.

    sent_bytes, arrived_bytes: of its transfer, just after it was sent.
    chunk_bytes: the length that the receiver allowed then.
    """

    end: int
    sent_at: float
    sent_bytes: int
    arrived_bytes: int
    chunk_bytes: int


class Pace:
    """The sender's side of one connection.

    round_trip_seconds: between hello and welcome. clock: returns monotonic seconds.
    """

    def __init__(self, chunk_bytes: int, round_trip_seconds: float, clock: Callable[[], float]) -> None:
        self._first_chunk_bytes = self.chunk_bytes = chunk_bytes
        self._round_trip_seconds = round_trip_seconds
        self._clock = clock
        self._speeds = collections.deque([(0.0, chunk_bytes)], maxlen=_REMEMBERED_SPEEDS)
        """Bytes per second, each with the length of the chunks that reached it."""
        self._transfer_id = ""
        self._under_way = collections.deque[_SentChunk]()
        self._sent_bytes = self._arrived_bytes = 0
        self._reports_are_late = False

    @property
    def has_room(self) -> bool:
        """Whether the next chunk may be sent."""
        least_bytes = FEWEST_CHUNKS_AHEAD * self.chunk_bytes
        # Shorter chunks mean that more clients share the receiver, so a speed from before no longer holds.
        speed = max(speed * min(1, self.chunk_bytes / max(length, 1)) for speed, length in self._speeds)
        limit_bytes = max(least_bytes, GAIN * speed * self._round_trip_seconds)
        return self._reports_are_late or self._sent_bytes - self._arrived_bytes < limit_bytes

    def begin(self, transfer_id: str) -> None:
        self._transfer_id, self.chunk_bytes = transfer_id, self._first_chunk_bytes
        self._under_way.clear()
        self._sent_bytes = self._arrived_bytes = 0
        self._reports_are_late = False

    def downloads(self) -> None:
        """A chunk has come the other way, and more will follow. There is room until the next report."""
        self._reports_are_late = True

    def sent(self, chunk: frames.Chunk) -> None:
        self._sent_bytes += len(chunk.data)
        self._under_way.append(
            _SentChunk(chunk.end, self._clock(), self._sent_bytes, self._arrived_bytes, self.chunk_bytes)
        )

    def arrived(self, position: pb.TransferPosition) -> None:
        """Take a report. One about an earlier transfer has no effect."""
        if position.transfer_id != self._transfer_id:
            return
        self.chunk_bytes = position.chunk_bytes or self._first_chunk_bytes
        chunk = None
        while self._under_way and self._under_way[0].end <= position.offset:
            chunk = self._under_way.popleft()
        if chunk is None:
            return
        self._reports_are_late = False
        seconds = max(self._clock() - chunk.sent_at, 1e-6)
        self._arrived_bytes = chunk.sent_bytes
        self._round_trip_seconds = min(self._round_trip_seconds, seconds)
        self._speeds.append(((chunk.sent_bytes - chunk.arrived_bytes) / seconds, chunk.chunk_bytes))


def agreed(welcome: pb.ClientWelcome, greeted_at: float, clock: Callable[[], float]) -> Pace | None:
    """Return the pace of a connection whose hello was sent at this time; None if the receiver wants none."""
    return Pace(welcome.chunk_bytes, clock() - greeted_at, clock) if welcome.paces else None
