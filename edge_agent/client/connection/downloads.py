"""Assembles the aggregator's messages from their frames. A download resumes after a lost connection."""

from __future__ import annotations

import functools
from collections.abc import Callable

from flwr.app import Array, Message

from edge_agent.client.connection import shared_arrays
from federation.flower import arrays as flower_arrays
from federation.flower import messages as flower_messages
from federation.system import allocator, failpoints, large_bytes
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, delta_encoding, frames
from federation.wire.streams import transfers

POSITION_SECONDS = 0.5
"""How often the aggregator learns how far a download is. Megabytes of what it has sent are in buffers."""


class Downloads:
    """The message that is arriving, and the arrays of the last one, which the next may refer to.

    confirm: receives the id and the size of each complete transfer.
    shared: the arrays that the other clients of this process have received; None if there are no others.
    clock: returns seconds.
    """

    def __init__(
        self,
        *,
        on_message: Callable[[Message], None],
        confirm: Callable[[str, int], None],
        shared: shared_arrays.SharedArrays | None,
        clock: Callable[[], float],
    ) -> None:
        self._on_message, self._confirm, self._shared, self._clock = on_message, confirm, shared, clock
        # All three are by digest: incomplete arrays, complete ones, and those of the last message.
        self._incomplete: dict[bytes, large_bytes.Builder] = {}
        self._received: dict[bytes, bytes] = {}
        self._cached: dict[bytes, bytes] = {}
        self._needs_held = False
        self._total_bytes = 0
        self._reported_at = 0.0
        self.incoming = transfers.Incoming(
            cached=self._cached.__contains__,
            sink_factory=self._open_sink,
            decode=functools.partial(delta_encoding.decode, base_of=self._cached.get),
        )
        self.reports_positions = False
        self.unsent_position: pb.TransferPosition | None = None
        """The next position to report. Only the latest waits, and only for the current session."""

    def list_held_digests(self) -> list[bytes]:
        return list(self._cached)

    def on_begin(self, begin: pb.TransferBegin) -> None:
        self._needs_held, self._total_bytes = begin.needs_held, begin.total_bytes
        self._reported_at = self._clock()
        self._handle(self.incoming.begin(begin))

    def on_chunk(self, chunk: frames.Chunk) -> None:
        self._handle(self.incoming.chunk(chunk))
        is_due = self._clock() >= self._reported_at + POSITION_SECONDS
        if self.reports_positions and is_due and self.incoming.arrived_bytes:
            self._reported_at, self.unsent_position = self._clock(), self.incoming.position

    def on_link_lost(self) -> None:
        self.unsent_position = None
        self.incoming.link_lost()

    def _handle(self, happened: list[transfers.Event]) -> None:
        for event in happened:
            match event:
                case codec.HeaderReceived(header) if not self._needs_held:
                    self._free_for(header)
                case codec.MessageReceived(header):
                    self._assemble(header)
                    self._confirm(header.message_id, self._total_bytes)
                case transfers.TransferRepeated(transfer_id):
                    self._confirm(transfer_id, self._total_bytes)
                case codec.ArrayReceived(digest) if digest in self._incomplete:
                    content = self._incomplete.pop(digest).finish()
                    self._received[digest] = self._shared.share(digest, content) if self._shared else content
                case transfers.TransferAbandoned():
                    self._incomplete.clear()
                    self._received.clear()

    def _free_for(self, header: pb.MessageHeader) -> None:
        """Free the arrays of the last message that this one does not have, before its own need memory."""
        if needed_digests := codec.distinct_entries(header).keys():
            freed_bytes = 0
            for digest in self._cached.keys() - needed_digests:
                freed_bytes += len(self._cached.pop(digest))
            if freed_bytes >= flower_arrays.SPOOL_FROM_BYTES:
                allocator.return_free_pages()

    def _assemble(self, header: pb.MessageHeader) -> None:
        """Assemble the message. Afterwards only its arrays are held for later messages."""
        digests = codec.distinct_entries(header)
        arrays_by_digest = self._cached | self._received
        received_bytes = sum(map(len, self._received.values()))
        self._received.clear()

        def build_array(entry: pb.ArrayEntry) -> Array:
            data = arrays_by_digest.get(entry.digest, b"")
            shape = tuple(entry.shape)
            return flower_arrays.ReceivedArray(entry.dtype, shape, entry.serialization, data, entry.digest)

        message = flower_messages.to_flower(header, build_array)
        if digests:
            self._cached.clear()
            self._cached.update({digest: arrays_by_digest.get(digest, b"") for digest in digests})
        if received_bytes >= flower_arrays.SPOOL_FROM_BYTES:
            allocator.return_free_pages()  # of the parts from which the arrays were joined
        failpoints.reach("client.message-received")
        self._on_message(message)

    def _open_sink(self, entry: pb.ArrayEntry) -> codec.Sink:
        # The sink gets views of the frames that gRPC received, so the builder makes the only copy.
        self._incomplete[entry.digest] = large_bytes.Builder(entry.length_bytes)
        return functools.partial(self._append, entry.digest)

    def _append(self, digest: bytes, part: memoryview) -> codec.Use | None:
        """Collect a part of an array, until another client of this process has the whole array."""
        if digest in self._incomplete and self._shared and (content := self._shared.get(digest)) is not None:
            del self._incomplete[digest]
            self._received[digest] = content
        if digest not in self._incomplete:
            return codec.Use.NOT_NEEDED
        self._incomplete[digest].append(part)
        return None
