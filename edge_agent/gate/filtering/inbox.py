"""Receives the messages of one peer into files, and resumes a transfer after a restart of the gate.

The stream of the current transfer is appended to a file as it arrives. A restarted gate decodes that file
again, which verifies it and gives the position. All methods block.
"""

from __future__ import annotations

import errno
import pathlib
import shutil
from collections.abc import Callable, Mapping

from edge_agent.gate.filtering import drafts, message_files
from federation.system import durable
from federation.wire import hanse_pb2 as pb
from federation.wire import limits
from federation.wire.encoding import codec, frames
from federation.wire.streams import transfers

LIMITS = limits.MessageLimits(header_bytes=2 * 1024**2)
"""A parsed header takes ten times its length, and all routes share the gate's memory. This has room for
about 15,000 arrays.
"""

RESERVED_BYTES = 16 * 1024**2
"""Messages leave this much of the disk to the audit log and the counts."""


class Inbox:
    """One peer's transfers. Use it from one thread at a time."""

    def __init__(
        self, path: pathlib.Path, keep: Callable[[pb.MessageHeader, pathlib.Path], None], *, holds: bool
    ) -> None:
        """Start without a transfer.

        keep: gets each complete message as a message file, which it may move.
        holds: the peer omits the arrays of its last message that had any.
        """
        self._path, self._keep, self._holds = path, keep, holds
        self.held: Mapping[bytes, codec.Buffer | codec.ByteSource] = {}
        self._incoming = self._create_incoming()

    def _create_incoming(self) -> transfers.Incoming:
        return transfers.Incoming(LIMITS, lambda digest: digest in self.held, remembered=64)

    def reset(self) -> None:
        """Discard the current transfer. The peer sends all unconfirmed messages again."""
        self._incoming = self._create_incoming()
        self._path.unlink(missing_ok=True)

    def link_up(self) -> pb.TransferPosition | None:
        """Return where the peer resumes on a new connection."""
        if self._incoming.position is None and self._path.exists():
            try:
                self._recover()
            except codec.WireError:
                self.reset()
        self._incoming.link_lost()
        return self._incoming.position

    def _recover(self) -> None:
        with self._path.open("rb") as file:
            decoder = codec.MessageDecoder(LIMITS, self.held)
            events = decoder.feed(file.read(codec.PREAMBLE_BYTES + LIMITS.header_bytes))
            total_bytes = decoder.expected_bytes or 0
            if not events or self._path.stat().st_size >= total_bytes:
                raise codec.WireError("only a transfer that ended among its arrays is resumed")
            assert isinstance(events[0], codec.HeaderReceived)
            message_id = events[0].header.message_id
            self._incoming.begin(pb.TransferBegin(transfer_id=message_id, total_bytes=total_bytes))
            file.seek(0)
            while data := file.read(limits.CHUNK_BYTES):
                self._incoming.data(self._incoming.arrived_bytes, data)

    def take(self, frame: pb.TransferBegin | frames.Chunk) -> str | None:
        """Process a frame. Return the id of a transfer to confirm.

        Raises: codec.WireError, OSError; the transfer is then discarded.
        """
        try:
            return self._receive_chunk(frame) if isinstance(frame, frames.Chunk) else self._begin(frame)
        except BaseException:
            self.reset()
            raise

    def _begin(self, frame: pb.TransferBegin) -> str | None:
        events = self._incoming.begin(frame)
        if not self._incoming.arrived_bytes:
            self._path.unlink(missing_ok=True)
        if transfers.TransferRepeated(frame.transfer_id) in events:
            return frame.transfer_id
        if shutil.disk_usage(self._path.parent).free < frame.total_bytes - frame.offset + RESERVED_BYTES:
            raise OSError(errno.ENOSPC, f"no room for a message of {frame.total_bytes} bytes")
        return None

    def _receive_chunk(self, frame: frames.Chunk) -> str | None:
        events = self._incoming.chunk(frame)
        header = next((event.header for event in events if isinstance(event, codec.MessageReceived)), None)
        if header is not None or self._incoming.arrived_bytes:  # otherwise it is a repeated transfer
            with self._path.open("ab") as file:
                file.write(frame.data)
        if header is None:
            return None
        self._complete(header)
        return header.message_id

    def _complete(self, header: pb.MessageHeader) -> None:
        """Turn the stream into a message file: add the omitted arrays and the index."""
        entries, omitted, offsets = codec.distinct_entries(header), set(header.omitted), {}
        with self._path.open("ab") as file:
            offset = file.tell()
            for digest, entry in reversed(entries.items()):
                if digest not in omitted:
                    offsets[digest] = offset = offset - entry.length_bytes
                elif len(self.held[digest]) != entry.length_bytes:
                    raise codec.HeaderInvalid(f"array {entry.name!r} has two lengths")
                else:
                    offsets[digest] = file.tell()
                    file.writelines(drafts.read_chunks(self.held[digest]))
            message_files.write_index(file, header, offsets)
        durable.sync(self._path)
        if self._holds and entries:
            self.held = message_files.read(self._path).arrays
        self._keep(header, self._path)
        self._path.unlink(missing_ok=True)
