"""Encodes a message as one byte stream, and decodes it, without input or output.

    preamble   b"HNS1", length of the header (u32, big-endian), digest of the header bytes
    header     a MessageHeader, serialised
    arrays     the serialised bytes of each distinct array of the header, in order of first
               appearance, without those that the header says are omitted

An array is identified by the digest of its serialised bytes. A receiver that already has it need not receive
it again. The header lists the omitted arrays, so both sides always interpret the stream in the same way.
Every byte is verified: the header by the digest in the preamble, the arrays by their own digests.

The decoder passes array bytes on as they arrive, and stores only the header.
"""

from __future__ import annotations

import dataclasses
import enum
import struct
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from typing import Protocol, TypeAlias

from google.protobuf import message as protobuf_message

from federation.wire import hanse_pb2 as pb
from federation.wire import limits as wire_limits
from federation.wire.encoding import counting, digests

MAGIC = b"HNS1"
_PREAMBLE = struct.Struct(">4sI32s")
PREAMBLE_BYTES = _PREAMBLE.size

Buffer: TypeAlias = bytes | bytearray | memoryview
Held: TypeAlias = Container[bytes] | Callable[[bytes], bool]


class WireError(Exception):
    """The peer sent something that the protocol does not allow. The current message is discarded."""


class TooLarge(WireError):
    """The message exceeds one of its limits."""


class HeaderInvalid(WireError):
    """The header is complete, but its content is invalid."""

    def __init__(self, reason: str) -> None:
        super().__init__(f"invalid message header: {reason}")


def check_size(subject: str, size: int, limit: int, unit: str = "bytes") -> None:
    if size > limit:
        raise TooLarge(f"{subject} of {size} {unit}, at most {limit} are allowed")


class ByteSource(Protocol):
    """Serialised bytes that are stored elsewhere, such as in a file, and are read in parts."""

    def __len__(self) -> int: ...

    def read(self, position: int, length: int) -> bytes: ...


# --- events -----------------------------------------------------------------------------------------


@dataclasses.dataclass(frozen=True, slots=True)
class HeaderReceived:
    """The header is complete, valid and within the limits. Its arrays follow."""

    header: pb.MessageHeader


@dataclasses.dataclass(frozen=True, slots=True)
class ArrayBytes:
    """A part of an array's bytes. `data` is a view of the input and is not verified yet."""

    digest: bytes
    offset: int
    data: memoryview


@dataclasses.dataclass(frozen=True, slots=True)
class ArrayReceived:
    """An array is complete and its digest is correct."""

    digest: bytes


@dataclasses.dataclass(frozen=True, slots=True)
class MessageReceived:
    """The message is complete: each of its arrays was received, or is already held."""

    header: pb.MessageHeader


Event: TypeAlias = HeaderReceived | ArrayBytes | ArrayReceived | MessageReceived
Sink: TypeAlias = Callable[[memoryview], object]
SinkFactory: TypeAlias = Callable[[pb.ArrayEntry], Sink]


# --- arrays of a header ----------------------------------------------------------------------------


def entries_of(header: pb.MessageHeader) -> Iterator[pb.ArrayEntry]:
    """Yield every array entry and blob of the header in order, including repeated ones."""
    for record in header.records:
        kind = record.WhichOneof("kind")
        if kind == "arrays":
            yield from record.arrays.entries
        elif kind is not None:
            for named in getattr(record, kind).entries:
                yield from _blobs_of(named.value)


def _blobs_of(value: pb.Value) -> Iterator[pb.ArrayEntry]:
    kind = value.WhichOneof("kind")
    if kind == "blob":
        yield value.blob
    elif kind == "list":
        for item in value.list.items:
            if item.HasField("blob"):
                yield item.blob


def distinct_entries(header: pb.MessageHeader) -> dict[bytes, pb.ArrayEntry]:
    """Return the first entry of each distinct array by digest, in the order in which they are sent."""
    distinct: dict[bytes, pb.ArrayEntry] = {}
    for entry in entries_of(header):
        distinct.setdefault(entry.digest, entry)
    return distinct


def holds(cached: Held) -> Callable[[bytes], bool]:
    """Return `cached` as a function that tells whether a digest is held."""
    return cached if callable(cached) else cached.__contains__


# --- encoding ---------------------------------------------------------------------------------------


class OutgoingMessage:
    """A header and the bytes of its arrays, which can be sent to any number of receivers.

    The arrays may be bytes, views, or sources that are read in parts. They are not copied and must not
    change. `held` says which arrays the receiver already has. When a transfer is resumed, `held` must be the
    same as before, because the omitted arrays are part of the stream.
    """

    def __init__(self, header: pb.MessageHeader, arrays: Mapping[bytes, Buffer | ByteSource]) -> None:
        """Take a header, and the bytes of each of its arrays by digest.

        Raises: ValueError if an array is missing, or its length differs from the header.
        """
        self.header = header
        self.arrays = arrays
        self.request: OutgoingMessage | None = None
        """The message that this one answers, if it may be sent as a difference from that."""
        self._lengths: dict[bytes, int] = {}
        for digest, entry in distinct_entries(header).items():
            if digest not in arrays:
                raise ValueError(f"no bytes for array {entry.name!r} with digest {digest.hex()}")
            length = len(arrays[digest])
            if length != entry.length_bytes:
                raise ValueError(
                    f"array {entry.name!r} has {length} bytes, its header says {entry.length_bytes}"
                )
            self._lengths[digest] = entry.length_bytes

    @property
    def digests(self) -> frozenset[bytes]:
        """The digests of all distinct arrays, whether they are sent or already held."""
        return frozenset(self._lengths)

    def _plan(self, cached: Held) -> tuple[bytes, list[bytes]]:
        """Return the preamble with the header, and the digests of the arrays that follow."""
        is_held = holds(cached)
        omitted: list[bytes] = []
        sent: list[bytes] = []
        for digest in self._lengths:
            (omitted if is_held(digest) else sent).append(digest)
        header = pb.MessageHeader()
        header.CopyFrom(self.header)
        del header.omitted[:]
        header.omitted.extend(omitted)
        body = header.SerializeToString(deterministic=True)
        return _PREAMBLE.pack(MAGIC, len(body), digests.digest(body)) + body, sent

    def total_bytes(self, cached: Held = ()) -> int:
        """Return the length of the whole stream for a receiver that already has `cached`."""
        head, sent = self._plan(cached)
        return len(head) + sum(self._lengths[digest] for digest in sent)

    def chunks(
        self, cached: Held = (), offset: int = 0, chunk_bytes: int = wire_limits.CHUNK_BYTES
    ) -> Iterator[Buffer]:
        """Yield the stream from `offset` in chunks of `chunk_bytes`. The last one may be shorter.

        A chunk within one array is a view, not a copy. Small arrays are combined in one chunk. Array bytes
        are read when their chunk is needed.

        Invariant: the chunks from any offset, joined, are the rest of the whole stream.

        Raises: ValueError if `offset` is outside the stream or `chunk_bytes` is not above zero.
        """
        head, sent = self._plan(cached)
        total = len(head) + sum(self._lengths[digest] for digest in sent)
        if not 0 <= offset <= total:
            raise ValueError(f"offset {offset} lies outside a stream of {total} bytes")
        if chunk_bytes <= 0:
            raise ValueError(f"chunks of {chunk_bytes} bytes cannot be sent")
        return cut([head, *(self.arrays[digest] for digest in sent)], offset, lambda: chunk_bytes)

    def pieces(self, cached: Held = ()) -> list[tuple[bytes, Buffer | ByteSource]]:
        """Return the stream's head, with an empty digest, and then its arrays with their digests."""
        head, sent = self._plan(cached)
        return [(b"", head), *((digest, self.arrays[digest]) for digest in sent)]


def cut(
    pieces: Iterable[Buffer | ByteSource], offset: int, chunk_bytes: Callable[[], int]
) -> Iterator[Buffer]:
    """Yield the joined pieces from `offset` in chunks. chunk_bytes: returns the length of the next one."""
    parts: list[Buffer] = []
    room = chunk_bytes()
    for piece in pieces:
        length = len(piece)
        if offset >= length:
            offset -= length
            continue
        position, offset = offset, 0
        while position < length:
            slice_bytes = min(room, length - position)
            parts.append(slice_of(piece, position, slice_bytes))
            position += slice_bytes
            room -= slice_bytes
            if room == 0:
                yield parts[0] if len(parts) == 1 else b"".join(parts)
                parts, room = [], chunk_bytes()
    if parts:
        yield parts[0] if len(parts) == 1 else b"".join(parts)


def slice_of(piece: Buffer | ByteSource, position: int, length: int) -> Buffer:
    """Return `length` bytes, beginning at `position`, without copying them if they are in memory."""
    if isinstance(piece, bytes | bytearray | memoryview):
        return memoryview(piece).cast("B")[position : position + length]
    return piece.read(position, length)


# --- decoding ---------------------------------------------------------------------------------------


class Use(enum.Enum):
    """What a sink may return."""

    NOT_NEEDED = enum.auto()
    """The receiver has a verified array with this digest, and uses that. So these bytes are not hashed."""


class _State(enum.Enum):
    PREAMBLE = enum.auto()
    HEADER = enum.auto()
    ARRAYS = enum.auto()
    DONE = enum.auto()
    FAILED = enum.auto()


class MessageDecoder:
    """Decodes the bytes of one message into events.

    Invariant: the result does not depend on how the bytes are split.
    Invariant: a changed byte raises a WireError, in `feed` or at the latest in `close`, and never gives a
    MessageReceived.
    Invariant: memory is allocated for a header's content only after the limits were checked. The decoder
    stores no array bytes.
    """

    def __init__(
        self,
        limits: wire_limits.MessageLimits = wire_limits.DEFAULT_MESSAGE_LIMITS,
        cached: Held = (),
        sink_factory: SinkFactory | None = None,
    ) -> None:
        """Start at the first byte of a message.

        limits: limits for the content of the header.
        cached: the digests of arrays that this side already has. The sender may omit only these.
        sink_factory: returns, for each array that arrives, a function that takes its bytes in order. Then
            there are no ArrayBytes events; without it, these events contain the bytes.
        """
        self._limits = limits
        self._is_cached = holds(cached)
        self._sink_factory = sink_factory
        self._state = _State.PREAMBLE
        self._buffer = bytearray()
        self._need = PREAMBLE_BYTES
        self._checksum = b""
        self._header = pb.MessageHeader()
        self._pending: Iterator[pb.ArrayEntry] = iter(())
        self._entry = pb.ArrayEntry()
        self._entry_position = 0
        self._hash = digests.start()
        self._sink: Sink | None = None
        self.position = 0
        """How many bytes of the stream were processed. An interrupted transfer is resumed here."""
        self.expected_bytes: int | None = None
        """The length of the whole stream, once the header is complete."""
        self.head = b""
        """The preamble and the header, each once it is complete."""

    @property
    def done(self) -> bool:
        return self._state is _State.DONE

    @property
    def unverified(self) -> bytes:
        """The digest of the received part of an incomplete array; empty if there is none."""
        return self._hash.digest() if self._state is _State.ARRAYS and self._entry_position else b""

    def feed(self, data: Buffer) -> list[Event]:
        """Process the next bytes of the stream, and return the events.

        Raises: WireError; then the events of these bytes are lost, and the decoder cannot be used any more.
        """
        if self._state is _State.FAILED:
            raise WireError("an earlier error made this message unreadable")
        try:
            return self._take(memoryview(data).cast("B"))
        except BaseException:
            self._state = _State.FAILED
            self._buffer.clear()
            raise

    def close(self) -> None:
        """Report that the stream has ended.

        Raises: WireError if the message is incomplete, and after an error.
        """
        if self._state is _State.FAILED:
            raise WireError("an earlier error made this message unreadable")
        if self._state is not _State.DONE:
            self._state = _State.FAILED
            raise WireError(f"the stream ended at byte {self.position}, before the message did")

    def _take(self, view: memoryview) -> list[Event]:
        events: list[Event] = []
        while len(view):
            if self._state is _State.ARRAYS:
                consumed = self._array_bytes(view, events)
            elif self._state is _State.DONE:
                raise WireError(f"{len(view)} bytes after the end of the message")
            else:
                consumed = min(self._need - len(self._buffer), len(view))
                self._buffer += view[:consumed]
                if len(self._buffer) == self._need:
                    self._head_piece(events)
            view = view[consumed:]
            self.position += consumed
        return events

    def _head_piece(self, events: list[Event]) -> None:
        piece, self._buffer = bytes(self._buffer), bytearray()
        self.head += piece
        if self._state is _State.PREAMBLE:
            magic, length, self._checksum = _PREAMBLE.unpack(piece)
            if magic != MAGIC:
                raise WireError(f"a message begins with {MAGIC!r}, got {magic!r}")
            check_size("header", length, self._limits.header_bytes)
            self._state, self._need = _State.HEADER, length
            if length:
                return
            piece = b""
        checksum = digests.digest(piece)
        if checksum != self._checksum:
            raise WireError(f"header checksum {checksum.hex()}, want {self._checksum.hex()}")
        fields, numbers = self._limits.header_fields, self._limits.header_numbers
        if counting.exceeds(piece, pb.MessageHeader, fields, numbers):
            raise TooLarge(
                f"the message header may hold {fields} names and values and lists of {numbers} numbers, "
                "and it holds more; put them into arrays"
            )
        try:
            header = pb.MessageHeader.FromString(piece)
        except protobuf_message.DecodeError as error:
            raise HeaderInvalid("it is not a MessageHeader") from error
        self._accept_header(header, len(piece))
        events.append(HeaderReceived(header))
        self._next_array(events)

    def _accept_header(self, header: pb.MessageHeader, header_bytes: int) -> None:
        distinct: dict[bytes, pb.ArrayEntry] = {}
        entries = list(entries_of(header))
        check_size("message", len(entries), self._limits.arrays, "arrays")
        for entry in entries:
            if len(entry.digest) != digests.DIGEST_BYTES:
                raise HeaderInvalid(f"the digest of array {entry.name!r} has {len(entry.digest)} bytes")
            check_size(f"array {entry.name!r}", entry.length_bytes, self._limits.array_bytes)
            if distinct.setdefault(entry.digest, entry).length_bytes != entry.length_bytes:
                raise HeaderInvalid(f"array {entry.name!r} has two lengths")
        if header.has_content and header.HasField("error"):
            raise HeaderInvalid("it has both content and an error")
        message_bytes = PREAMBLE_BYTES + header_bytes + sum(entry.length_bytes for entry in distinct.values())
        check_size("message", message_bytes, self._limits.message_bytes)
        omitted = frozenset(header.omitted)
        if len(omitted) != len(header.omitted) or not omitted <= distinct.keys():
            raise HeaderInvalid("the omitted arrays are not all arrays of this message, each once")
        for digest in header.omitted:
            if not self._is_cached(digest):
                raise WireError(f"array {digest.hex()} was omitted but is not held here")
        pending = [entry for digest, entry in distinct.items() if digest not in omitted]
        self.expected_bytes = PREAMBLE_BYTES + header_bytes + sum(entry.length_bytes for entry in pending)
        self._header, self._pending, self._state = header, iter(pending), _State.ARRAYS

    def _next_array(self, events: list[Event]) -> None:
        """Continue with the next array that has bytes in the stream, or end the message."""
        for entry in self._pending:
            self._entry, self._entry_position, self._hash = entry, 0, digests.start()
            self._sink = self._sink_factory(entry) if self._sink_factory is not None else None
            if entry.length_bytes:
                return
            self._verify(events)
        self._state, self._sink = _State.DONE, None
        events.append(MessageReceived(self._header))

    def _array_bytes(self, view: memoryview, events: list[Event]) -> int:
        entry = self._entry
        run = view[: entry.length_bytes - self._entry_position]
        is_needed = True
        if self._sink is not None:
            is_needed = self._sink(run) is not Use.NOT_NEEDED
        else:
            events.append(ArrayBytes(entry.digest, self._entry_position, run))
        if is_needed:
            self._hash.update(run)
        self._entry_position += len(run)
        if self._entry_position == entry.length_bytes:
            if is_needed:
                self._verify(events)
            else:
                events.append(ArrayReceived(entry.digest))
            self._next_array(events)
        return len(run)

    def _verify(self, events: list[Event]) -> None:
        digest = self._hash.digest()
        if digest != self._entry.digest:
            raise WireError(
                f"array {self._entry.name!r} has digest {digest.hex()}, want {self._entry.digest.hex()}"
            )
        events.append(ArrayReceived(self._entry.digest))
