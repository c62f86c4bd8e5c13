"""Stores a reply as it arrives: large arrays in a file of the journal, small ones in memory.

So the aggregator's memory does not grow with the number of clients.
"""

from __future__ import annotations

import collections
import dataclasses
from collections.abc import Iterator

from flwr.app import Array

from coordinator.aggregator.journal import entries, partial_replies, segments
from coordinator.aggregator.rounds import events
from federation.flower import arrays as flower_arrays
from federation.system import durable
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec
from federation.wire.streams import transfers

IN_MEMORY_BYTES = 16 * 1024
"""Smaller arrays stay in memory, because a bias vector is not worth reading from a file."""

BEGIN_SYNC_BYTES = 8 * 1024 * 1024
"""For arrays of up to this size, writing to the disk starts before the file is synced, so that rounds of
small models wait less. Larger arrays could fill the disk's queue and block writers.
"""

_READ_BYTES = 1024 * 1024

IN_MEMORY_TOTAL_BYTES = 1024 * 1024
"""The limit for one reply. Further small arrays are also written to the file."""


@dataclasses.dataclass(frozen=True, slots=True)
class _Place:
    """An array that is written to the file: its digest and its length."""

    digest: bytes
    length: int


class Reply:
    """The arrays of one reply, by digest."""

    def __init__(self, files: segments.Segments, alone: bool = False, held_bytes: int = 0) -> None:
        """Start without arrays.

        alone: store them in a separate segment, which is deleted if the reply is refused.
        held_bytes: up to this many bytes of complete arrays also stay in memory until the app reads them.
        """
        self._files = files
        self._alone = alone
        self._held_bytes = held_bytes
        self._own_segments: list[int] = []
        self._regions: dict[bytes, segments.Region] = {}
        self._small: dict[bytes, bytearray] = {}
        self._small_bytes = 0
        self._unwritten: collections.deque[tuple[_Place, int, bytes]] = collections.deque()
        self._already_stored: set[bytes] = set()
        """Arrays whose bytes are passed again but are already in their place, see `resume`."""
        self.refused = False

    def resume(
        self, incoming: transfers.Incoming, record: partial_replies.Record, attachment: bytes
    ) -> list[transfers.Event]:
        """Continue with the part of a reply that an earlier process wrote, and pass it to `incoming` again.
        Return its events.

        Raises: WireError, OSError, EOFError or ValueError if the stored part is invalid.
        """
        small: dict[bytes, bytes] = {}
        if self._alone:  # do this first, so that all segments are freed if the reply cannot be continued
            self._own_segments = sorted({array.segment for array in record.arrays if array.segment})
        for array in record.arrays:
            digest, end = bytes.fromhex(array.digest), array.offset + array.length
            if array.segment:
                self._regions[digest] = self._files.reopen(array.segment, array.offset, array.length)
            else:
                small[digest] = attachment[array.offset : end]
        self._already_stored = set(self._regions)

        def read_stored(entry: pb.ArrayEntry, length: int) -> Iterator[codec.Buffer]:
            region = self._regions.get(entry.digest)
            if region is None or entry.digest not in self._already_stored:
                yield small.get(entry.digest, b"")[:length]
                return
            if len(region) != entry.length_bytes:
                raise ValueError(f"array {entry.name!r} has {len(region)} bytes set aside")
            for start in range(0, length, _READ_BYTES):
                yield region.read(start, min(_READ_BYTES, length - start))

        happened = incoming.resume(record.part(attachment), read_stored)
        self._already_stored.clear()
        return happened

    @property
    def uses_disk(self) -> bool:
        """Whether any of its arrays has taken space in a segment."""
        return bool(self._regions)

    def refuse(self) -> None:
        """Drop the received part, and ignore the rest."""
        self.refused = True
        self._files.drop(self._own_segments)
        self._own_segments.clear()
        self._regions.clear()
        self._small.clear()
        self._unwritten.clear()

    def write_again(self) -> int:
        """Write the bytes that had no space before. Return how many bytes still have none.
        Raises: OSError.
        """
        while self._unwritten:
            place, position, data = self._unwritten[0]
            try:
                self._write(place, position, data)
            except OSError as error:
                if not durable.is_full(error):
                    raise
                return sum(len(data) for _, _, data in self._unwritten)
            self._unwritten.popleft()
        return 0

    def _write(self, place: _Place, position: int, data: codec.Buffer) -> None:
        if place.digest in self._already_stored:
            return
        region = self._regions.get(place.digest)
        if region is None:
            region = self._regions[place.digest] = self._allocate(place.length)
        region.write(position, data)
        if len(data) == place.length <= self._held_bytes:
            self._held_bytes -= place.length
            region.hold(bytes(data))

    def _allocate(self, length: int) -> segments.Region:
        if not self._alone:
            return self._files.allocate(length)
        segment_numbers = self._own_segments
        region = self._files.allocate_alone(length, segment_numbers[-1] if segment_numbers else None)
        if region.number not in segment_numbers:
            segment_numbers.append(region.number)
        return region

    def open_sink(self, entry: pb.ArrayEntry) -> codec.Sink:
        """Return the function that takes the bytes of one array in order. Bytes without disk space wait for
        `write_again`.

        The returned function raises OSError if the disk fails.
        """
        fits = self._small_bytes + entry.length_bytes <= IN_MEMORY_TOTAL_BYTES
        if entry.length_bytes < IN_MEMORY_BYTES and fits and entry.digest not in self._already_stored:
            self._small_bytes += entry.length_bytes
            small = self._small.setdefault(entry.digest, bytearray())

            def keep(data: memoryview) -> None:
                if not self.refused:
                    small.extend(data)

            return keep
        place, position = _Place(entry.digest, entry.length_bytes), 0

        def write(data: memoryview) -> None:
            nonlocal position
            if self.refused:
                return
            try:
                if self._unwritten:
                    self._unwritten.append((place, position, bytes(data)))
                else:
                    self._write(place, position, data)
            except OSError as error:
                if not durable.is_full(error):
                    raise
                self._unwritten.append((place, position, bytes(data)))
            position += len(data)

        return write

    def open_array(self, entry: pb.ArrayEntry) -> Array:
        shape = tuple(entry.shape)
        region = self._regions.get(entry.digest)
        if region is None:
            return Array(entry.dtype, shape, entry.serialization, bytes(self._small.get(entry.digest, b"")))
        return flower_arrays.SpooledArray(entry.dtype, shape, entry.serialization, region, entry.digest)

    def to_entry(
        self, message_id: str, node: int, verdict: events.Verdict, header: pb.MessageHeader
    ) -> tuple[entries.Received, bytes]:
        """Return the reply's journal entry and its attachment."""
        head = header.SerializeToString()
        arrays, attachment = self._lay_out(head)
        flower_arrays.begin_sync(
            region for region in self._regions.values() if len(region) <= BEGIN_SYNC_BYTES
        )
        entry = entries.Received(
            message_id=message_id,
            node=node,
            verdict=entries.verdict_of(verdict),
            header_bytes=len(head),
            arrays=arrays,
        )
        return entry, attachment

    def to_partial_record(
        self, cluster: str, node: int, part: transfers.Part
    ) -> tuple[partial_replies.Record, bytes] | None:
        """Return the journal's record of the received part; None if some of it is not written yet."""
        if self.refused or self._unwritten or len(part.head) > partial_replies.HEAD_BYTES:
            return None
        arrays, attachment = self._lay_out(part.head)
        record = partial_replies.Record(
            cluster=cluster,
            node=node,
            transfer_id=part.transfer_id,
            total_bytes=part.total_bytes,
            position=part.position,
            unverified=part.unverified.hex(),
            head_bytes=len(part.head),
            alone=self._alone,
            arrays=arrays,
        )
        return record, attachment

    def _lay_out(self, head: bytes) -> tuple[tuple[entries.StoredArray, ...], bytes]:
        """Return the locations of the arrays, and an attachment with `head` followed by the small arrays."""
        offset, parts = len(head), [head]
        stored = [
            _locate(digest, region.number, region.offset, len(region))
            for digest, region in self._regions.items()
        ]
        for digest, small in self._small.items():
            stored.append(_locate(digest, 0, offset, len(small)))
            parts.append(bytes(small))
            offset += len(small)
        return tuple(stored), b"".join(parts)

    def open_source(self, digest: bytes) -> codec.ByteSource | bytes:
        """Return the serialised bytes of an array, to be read in parts."""
        region = self._regions.get(digest)
        return bytes(self._small.get(digest, b"")) if region is None else region


def _locate(digest: bytes, segment: int, offset: int, length: int) -> entries.StoredArray:
    return entries.StoredArray(digest=digest.hex(), segment=segment, offset=offset, length=length)
