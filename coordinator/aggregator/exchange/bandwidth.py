"""Measures the line to one client: how far its transfers are, and whether differences pay. Pure.

Addresses say nothing about a line, because each end sees only a gate or a proxy beside it. Times are seconds
of the driver's clock.
"""

from __future__ import annotations

import collections
import dataclasses

from coordinator.aggregator.rounds import events
from federation.api.training import Direction
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import delta_encoding, frames
from federation.wire.streams import outbox

FAST_BYTES_PER_SECOND = 500e6 / 8
"""On a faster line, encoding takes about as long as the saved bytes would."""

_REMEMBERED = 4


@dataclasses.dataclass(slots=True)
class _Measurement:
    """One transfer on one connection. line_bytes: as encoded, since `began_at`."""

    total_bytes: int
    first_offset: int
    offset: int
    began_at: float | None
    line_bytes: int = 0


class Meter:
    """One direction. Several downloads may be under way, in the buffers of the line."""

    def __init__(self, direction: Direction) -> None:
        self._direction = direction
        self._open: dict[str, _Measurement] = {}
        self._speeds: collections.deque[tuple[int, float]] = collections.deque(maxlen=_REMEMBERED)
        """Bytes on the line, and bytes per second, of the latest complete transfers."""
        self.latest_id = ""

    @property
    def is_fast(self) -> bool | None:
        """None before the first measurement. The best one counts, because a busy process only adds time."""
        if not self._speeds:
            return None
        longest_bytes, _ = max(self._speeds)  # a short transfer may come out of a buffer
        return any(
            speed >= FAST_BYTES_PER_SECOND for size, speed in self._speeds if 4 * size >= longest_bytes
        )

    def begin(self, frame: pb.TransferBegin, now: float) -> None:
        self.latest_id = frame.transfer_id
        is_upload = self._direction is Direction.UPLOAD
        if is_upload:
            self.clear()
        if frame.total_bytes >= delta_encoding.SMALLEST_ARRAY_BYTES and frame.offset < frame.total_bytes:
            self._open[frame.transfer_id] = _Measurement(
                frame.total_bytes, frame.offset, frame.offset, None if is_upload else now
            )
        if len(self._open) > _REMEMBERED:
            del self._open[next(iter(self._open))]

    def count(self, chunk: frames.Chunk, now: float) -> None:
        """Count a chunk of the latest transfer. When an upload's first chunk left is unknown."""
        if (measurement := self._open.get(self.latest_id)) is None:
            return
        if measurement.began_at is None:
            measurement.began_at, measurement.first_offset = now, chunk.end
        else:
            measurement.line_bytes += len(chunk.data)

    def advance(self, transfer_id: str, offset: int | None, now: float) -> events.Transfer | None:
        """Note that the receiver has `offset` bytes, or all. Return the state if that is news."""
        measurement = self._open.get(transfer_id)
        if measurement is None or (offset is not None and offset <= measurement.offset):
            return None
        measurement.offset = min(offset or measurement.total_bytes, measurement.total_bytes)
        transfer = self._state(measurement, now)
        if transfer.is_complete:
            del self._open[transfer_id]
            if (
                measurement.began_at is not None
                and measurement.line_bytes >= delta_encoding.SMALLEST_ARRAY_BYTES
            ):
                seconds = now - measurement.began_at - outbox.DEFER_SECONDS  # a confirmation waits this long
                self._speeds.append((measurement.line_bytes, measurement.line_bytes / max(seconds, 1e-6)))
        return transfer

    def under_way(self, now: float) -> dict[str, events.Transfer]:
        """Return the incomplete transfers by id, oldest first."""
        return {key: self._state(measurement, now) for key, measurement in self._open.items()}

    def clear(self) -> None:
        self._open.clear()

    def _state(self, measurement: _Measurement, now: float) -> events.Transfer:
        seconds = 0.0 if measurement.began_at is None else now - measurement.began_at
        speed = max(0, measurement.offset - measurement.first_offset) / seconds if seconds > 0 else 0
        return events.Transfer(self._direction, measurement.offset, measurement.total_bytes, round(speed))


class LinkMeter:
    """Measures both directions of the link to one client."""

    def __init__(self) -> None:
        self.down, self.up = Meter(Direction.DOWNLOAD), Meter(Direction.UPLOAD)

    def is_slow(self, direction: Direction) -> bool:
        """A line is slow until it has proved fast. The first download, a whole model, stands for both."""
        if direction is Direction.UPLOAD and self.up.is_fast is not None:
            return not self.up.is_fast
        return not self.down.is_fast
