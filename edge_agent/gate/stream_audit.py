"""Writes the audit lines of a route without filters. Each line is on the disk before its bytes leave.

A reply of one chunk has one line, Sent. The digest of a longer one is known only at its end, so a line
Sending announces it. If its transfer is interrupted, each part has its own Sent line, with its offset, its
length and its digest. A note beside the log follows each chunk, so that the next gate can write that line for
one that was killed. A power failure may lose the note; then the line Sending is the upper bound.

Length and digest are those of the bytes that left. If these have differences, `decoded_bytes` is the length
of the part that they stand for. Offsets count decoded bytes.

All other frames have a line too, except those that say nothing new: the confirmation of a message or a chunk
that the hub has sent, and a hello that equals the previous one.
"""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import hashlib
import itertools
import os
import pathlib
from collections.abc import Sequence

import pydantic
from google.protobuf import message as protobuf_message

from edge_agent.audit import writer
from edge_agent.gate import data_changes, routes
from federation.audit import events
from federation.wire import hanse_pb2 as pb
from federation.wire import limits
from federation.wire.encoding import codec, frames
from federation.wire.streams import outbox, transfers

_NOTE_NAME = "stream.json"
_REMEMBERED_MESSAGES = 16
_REMEMBERED_CHUNKS = 1024
_READ_HEADER_BYTES = 512 * 1024
"""A longer header is not parsed, and its line has no round or examples. Parsing needs ten times as much."""


@dataclasses.dataclass(slots=True)
class _Note:
    """Holds what a restarted gate needs to finish its audit lines.

    rounds: of the hub's latest messages, by id. reply: the line of the latest part, as far as it left.
    """

    rounds: dict[str, int | None] = dataclasses.field(default_factory=dict)
    reply: events.Event | None = None
    is_audited: bool = True


_NOTE = pydantic.TypeAdapter(_Note)


def recover(state_directory: pathlib.Path, log: writer.AuditLog) -> None:
    """Write the lines that a killed gate has left open. Raises: OSError, writer.AuditError."""
    for path in routes.locate_state(state_directory).glob(f"*/{_NOTE_NAME}"):
        _close_part(path, _read_note(path), log)
    log.sync()


class StreamAudit:
    """The lines of one route. Methods raise OSError and writer.AuditError; then nothing may leave."""

    def __init__(self, route: routes.Route, directory: pathlib.Path, log: writer.AuditLog) -> None:
        self._log = log
        self._data_revision = route.data_revision or 0
        self._line = events.Event(
            events.Kind.SENT,
            f"{route.namespace}/{route.training}",
            route.dataset,
            route.app_digest,
            route.rule,
        )
        self._path = directory / _NOTE_NAME
        self._note = _read_note(self._path)
        self._unconfirmed: set[str] = set()
        self._arriving_id = ""
        self._hello = b""
        self._chunk_ends: collections.deque[tuple[str, int]] = collections.deque(maxlen=_REMEMBERED_CHUNKS)
        self._transfer = pb.TransferBegin()
        self._hash = hashlib.sha256()
        self.unsent_bytes = 0
        """The rest of the reply that is under way."""
        self.lines = 0
        """How many lines were written. The caller syncs the log."""

    def note_incoming(self, frame: pb.AggregatorFrame | frames.Chunk) -> bool:
        """Note id and round of the hub's messages. Return whether this frame begins one."""
        rounds = self._note.rounds
        if isinstance(frame, frames.Chunk):
            self._chunk_ends.append((self._arriving_id, frame.end))
            if frame.offset == 0 and self._arriving_id in rounds:
                header = read_header(frame.data)
                group = header.group_id  # Flower's older strategies put the round there
                fallback = int(group) if group.isdecimal() and len(group) < 10 else None
                rounds[self._arriving_id] = _read_integer(header, "server-round") or fallback
                with contextlib.suppress(OSError):  # only the next gate needs it
                    _write_note(self._path, self._note)
            return False
        if not frame.HasField("begin"):
            return False
        self._arriving_id = frame.begin.transfer_id[: limits.MAX_ID_CHARACTERS]
        self._unconfirmed.add(self._arriving_id)
        rounds.setdefault(self._arriving_id, None)
        for message_id in list(rounds)[:-_REMEMBERED_MESSAGES]:
            del rounds[message_id]
            self._unconfirmed.discard(message_id)
        return True

    def audit_outgoing(self, together: Sequence[pb.ClientFrame | frames.Chunk]) -> None:
        """Audit frames that are about to leave. Raises also: codec.WireError if they are out of order."""
        for frame, following in itertools.zip_longest(together, together[1:]):
            if isinstance(frame, frames.Chunk):
                self._audit_chunk(frame)
            else:
                self._audit_small_frame(frame, has_chunk=isinstance(following, frames.Chunk))

    def _audit_small_frame(self, frame: pb.ClientFrame, *, has_chunk: bool) -> None:
        kind, content = frame.WhichOneof("body"), frame.SerializeToString()
        if kind == "begin":
            self.interrupt()
            begin = frame.begin
            self._transfer = pb.TransferBegin(
                transfer_id=begin.transfer_id, total_bytes=begin.total_bytes, offset=begin.offset
            )
            self._hash, self.unsent_bytes = hashlib.sha256(), begin.total_bytes - begin.offset
            if content == pb.ClientFrame(begin=self._transfer).SerializeToString() and has_chunk:
                return  # the line of its first chunk has all that it says
        elif kind == "received" and frame.received.transfer_id in self._unconfirmed:
            self._unconfirmed.remove(frame.received.transfer_id)
            plain = pb.ClientFrame(received=pb.TransferReceived(transfer_id=frame.received.transfer_id))
            if content == plain.SerializeToString():
                return
        elif (
            kind == "arrived"
            and (end := (frame.arrived.transfer_id, frame.arrived.offset)) in self._chunk_ends
        ):
            while self._chunk_ends.popleft() != end:
                pass
            plain = pb.ClientFrame(arrived=pb.TransferPosition(transfer_id=end[0], offset=end[1]))
            if content == plain.SerializeToString():
                return
        elif kind == "hello" and content == self._hello:
            return
        self._write(
            dataclasses.replace(
                self._line,
                message_type=kind or "unknown",
                size_bytes=len(content),
                sha256=hashlib.sha256(content).hexdigest(),
            )
        )
        if kind == "hello":
            self._hello = content

    def audit_stop(self, size_bytes: int, reason: str, message: str) -> None:
        self._write(
            dataclasses.replace(
                self._line, kind=events.Kind.STOPPED, size_bytes=size_bytes, reason=reason, message=message
            )
        )

    def interrupt(self) -> None:
        """End the reply that is under way, if there is one."""
        self.unsent_bytes = 0
        self.lines += not self._note.is_audited
        _close_part(self._path, self._note, self._log)

    def _audit_chunk(self, chunk: frames.Chunk) -> None:
        transfer, note = self._transfer, self._note
        if chunk.offset != transfer.total_bytes - self.unsent_bytes or not (
            0 < len(chunk.data) <= chunk.end - chunk.offset <= self.unsent_bytes
        ):
            raise transfers.TransferNotBegun(chunk.offset)
        is_last = chunk.end == transfer.total_bytes
        if chunk.offset == transfer.offset:
            note.reply = self._describe(chunk)
            if self._data_revision and not chunk.offset:
                # A reply that the earlier client had finished has the earlier revision.
                revision = min(read_header(chunk.data).data_revision, self._data_revision)
                data_changes.audit(self._path.parent, self._log, note.reply, revision)
            if not is_last:
                self._write(dataclasses.replace(note.reply, kind=events.Kind.SENDING))
        assert note.reply is not None
        self._hash.update(chunk.data)
        size_bytes = len(chunk.data) + ((note.reply.size_bytes or 0) if chunk.offset > transfer.offset else 0)
        line = dataclasses.replace(note.reply, size_bytes=size_bytes, sha256=self._hash.hexdigest())
        if size_bytes != (decoded_bytes := chunk.end - transfer.offset):
            line = dataclasses.replace(line, details={**line.details, "decoded_bytes": str(decoded_bytes)})
        if is_last:
            self._write(line)
        was_audited, note.reply, note.is_audited = note.is_audited, line, is_last
        if not (was_audited and is_last):
            _write_note(self._path, note)
        self.unsent_bytes = transfer.total_bytes - chunk.end

    def _describe(self, first: frames.Chunk) -> events.Event:
        """Return the line of the part that begins with this chunk, without its digest."""
        transfer, earlier = self._transfer, self._note.reply
        if first.offset and earlier is not None and earlier.details["id"] == transfer.transfer_id:
            message_type, examples = earlier.message_type, earlier.examples
        else:
            header = read_header(b"" if first.offset else first.data)
            message_type = header.message_type[: limits.MAX_ID_CHARACTERS] or "reply"
            examples = _read_integer(header, "num-examples", "num_examples")
        return dataclasses.replace(
            self._line,
            round=self._note.rounds.get(outbox.answered_by(transfer.transfer_id) or ""),
            message_type=message_type,
            examples=examples,
            size_bytes=self.unsent_bytes,
            details={
                "id": transfer.transfer_id,
                "offset": str(transfer.offset),
                "total_bytes": str(transfer.total_bytes),
            },
        )

    def _write(self, line: events.Event) -> None:
        self._log.append(line, synced=False)
        self.lines += 1


def _close_part(path: pathlib.Path, note: _Note, log: writer.AuditLog) -> None:
    if note.reply is not None and not note.is_audited:
        message = "the transfer was interrupted after this part of the reply"
        log.append(dataclasses.replace(note.reply, reason="Interrupted", message=message), synced=False)
        note.is_audited = True
        with contextlib.suppress(FileNotFoundError):  # the agent has discarded the route
            _write_note(path, note)


def _read_note(path: pathlib.Path) -> _Note:
    try:
        return _NOTE.validate_json(path.read_bytes().partition(b"\n")[0])
    except (FileNotFoundError, pydantic.ValidationError):
        return _Note()


def _write_note(path: pathlib.Path, note: _Note) -> None:
    """Overwrite the file's first line. Replacing a file would make ext4 flush it."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT, 0o600)
    try:
        os.write(descriptor, _NOTE.dump_json(note) + b"\n")
    finally:
        os.close(descriptor)


def read_header(first_chunk: codec.Buffer) -> pb.MessageHeader:
    """Return the header with which a message begins, unchecked; an empty one if it is not all here."""
    length = int.from_bytes(first_chunk[len(codec.MAGIC) : len(codec.MAGIC) + 4])
    if length <= min(_READ_HEADER_BYTES, len(first_chunk) - codec.PREAMBLE_BYTES):
        with contextlib.suppress(protobuf_message.DecodeError):
            return pb.MessageHeader.FromString(bytes(first_chunk[codec.PREAMBLE_BYTES :][:length]))
    return pb.MessageHeader()


def _read_integer(header: pb.MessageHeader, *names: str) -> int | None:
    for record in header.records:
        for entry in record.metrics.entries or record.config.entries:
            if entry.name in names and entry.value.HasField("integer"):
                return entry.value.integer
    return None
