"""Serialises and parses the frames of Exchange.Session with only one copy of the array bytes on each side.

Nearly all data of a session is in chunks. protobuf copies a chunk four times when sending and once when
receiving. Here, a chunk is copied once into the outgoing message, and is read as a view of the message that
gRPC received. protobuf handles all other frames. Several frames are sent in one gRPC message, because each
message costs both sides as much work as 100 KB of data.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Sequence
from typing import TypeAlias, TypeVar

from google.protobuf import message as protobuf_message

from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec

MAXIMUM_TOGETHER = 16
"""The most frames in one message. More would block the event loop for other clients."""

_FRAMES = 0x0A  # field 1 of ClientFrames and AggregatorFrames, followed by its length


@dataclasses.dataclass(frozen=True, slots=True)
class Chunk:
    """A TransferChunk whose bytes are a view. The underlying bytes must not change.

    decoded_bytes: if not 0, `data` is a difference that stands for this many bytes of the stream.
    """

    offset: int
    data: codec.Buffer
    decoded_bytes: int = 0

    @property
    def end(self) -> int:
        """The offset of the next chunk."""
        return self.offset + (self.decoded_bytes or len(self.data))


_Frame = TypeVar("_Frame", pb.ClientFrame, pb.AggregatorFrame)
Outgoing: TypeAlias = Chunk | pb.ClientFrame | pb.AggregatorFrame


def serialise(together: Outgoing | Sequence[Outgoing]) -> bytes:
    """Return a serialised message with these frames.

    Invariant: the bytes are the same as protobuf's for ClientFrames or AggregatorFrames.
    """
    return b"".join(_serialised_parts(together if isinstance(together, Sequence) else (together,)))


def serialised_bytes(together: Sequence[Outgoing]) -> int:
    """Return the length of `serialise(together)`, without copying a chunk."""
    return sum(map(len, _serialised_parts(together)))


def _serialised_parts(together: Sequence[Outgoing]) -> list[codec.Buffer]:
    parts: list[codec.Buffer] = []
    for frame in together:
        if isinstance(frame, Chunk):
            parts += _chunk_frame(frame)
        else:
            serialised: bytes = frame.SerializeToString()
            parts += (bytes((_FRAMES,)), _varint(len(serialised)), serialised)
    return parts


def client_frames(data: bytes) -> list[pb.ClientFrame | Chunk]:
    """Parse a message from a client. Raises: protobuf's DecodeError if it is invalid or has too
    many frames.
    """
    return list(_frames(data, pb.ClientFrame))


def aggregator_frames(data: bytes) -> list[pb.AggregatorFrame | Chunk]:
    """Parse a message from an aggregator. Raises: as client_frames."""
    return list(_frames(data, pb.AggregatorFrame))


def _frames(data: bytes, kind: type[_Frame]) -> Iterator[_Frame | Chunk]:
    for part in _parts(data):
        chunk = _read_chunk(part)
        if chunk is not None:
            yield chunk
            continue
        frame = kind.FromString(bytes(part))
        is_chunk = frame.WhichOneof("body") == "chunk"
        yield Chunk(frame.chunk.offset, frame.chunk.data, frame.chunk.decoded_bytes) if is_chunk else frame


def _parts(data: bytes) -> list[memoryview]:
    """Return the frames of a message as views. A message contains only frames, so that they can
    be counted.
    """
    view, at, parts = memoryview(data), 0, list[memoryview]()
    while at < len(view):
        length, start = _read_varint(view, at + 1)
        if view[at] != _FRAMES or length is None or start + length > len(view):
            raise protobuf_message.DecodeError(f"no frame at byte {at}")
        if len(parts) == MAXIMUM_TOGETHER:
            raise protobuf_message.DecodeError(f"more than {MAXIMUM_TOGETHER} frames together")
        at = start + length
        parts.append(view[start:at])
    if not parts:
        raise protobuf_message.DecodeError("a message without frames")
    return parts


def _chunk_frame(chunk: Chunk) -> tuple[codec.Buffer, ...]:
    """Return the serialised frame with a chunk, in parts, as protobuf would write it."""
    inner = b"\x12" + _varint(len(chunk.data))  # TransferChunk.data is field 2
    if chunk.offset:
        inner = b"\x08" + _varint(chunk.offset) + inner  # TransferChunk.offset is field 1
    tail = b"\x18" + _varint(chunk.decoded_bytes) if chunk.decoded_bytes else b""  # field 3
    length = len(inner) + len(chunk.data) + len(tail)
    frame = b"\x1a" + _varint(length)  # chunk is field 3 of both frames
    return bytes((_FRAMES,)) + _varint(len(frame) + length), frame, inner, chunk.data, tail


def _read_chunk(frame: memoryview) -> Chunk | None:
    """Return the chunk in a frame with the format of _chunk_frame; None if protobuf has to parse it.

    Invariant: the result never differs from protobuf's.
    """
    if bytes(frame[:1]) != b"\x1a":
        return None
    length, at = _read_varint(frame, 1)
    if length is None or at + length != len(frame):
        return None
    offset: int | None = 0
    if bytes(frame[at : at + 1]) == b"\x08":
        offset, at = _read_varint(frame, at + 1)
    if offset is None or bytes(frame[at : at + 1]) != b"\x12":
        return None
    length, at = _read_varint(frame, at + 1)
    if length is None or at + length != len(frame):
        return None
    return Chunk(offset, frame[at:])


def _varint(value: int) -> bytes:
    encoded = bytearray()
    while value > 0x7F:
        encoded.append(value & 0x7F | 0x80)
        value >>= 7
    encoded.append(value)
    return bytes(encoded)


def _read_varint(data: memoryview, at: int) -> tuple[int | None, int]:
    """Return the number at `at` and the position after it; None for a number with more than 63 bits."""
    value = 0
    for index in range(9):
        if at + index >= len(data):
            return None, at
        byte = data[at + index]
        value |= (byte & 0x7F) << (7 * index)
        if byte < 0x80:
            return value, at + index + 1
    return None, at
