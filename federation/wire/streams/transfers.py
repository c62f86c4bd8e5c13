"""Sends and receives the messages in one direction of a session, and resumes them, without input or output.

A session has one transfer at a time: TransferBegin, then TransferChunks without gaps. When the receiver has
stored the whole message, it answers TransferReceived. A connection may be lost at any point:

    receiver                                          sender
      |   <- TransferBegin(id, total, offset=0)         |
      |   <- TransferChunk(0, ...), (1 MiB, ...)        |
      x  the connection is lost                         x
      |   position = (id, 2 MiB), in Hello or Welcome ->|
      |   <- TransferBegin(id, total, offset=2 MiB)     |
      |   <- TransferChunk(2 MiB, ...) ...              |
      |   TransferReceived(id) ->                       |

`Incoming` and `Outgoing` survive the connection. Repeating a finished transfer has no effect except another
TransferReceived. The callers decide when to send, retry or give up.
"""

from __future__ import annotations

import collections
import dataclasses
import itertools
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TypeAlias

from federation.wire import hanse_pb2 as pb
from federation.wire import limits as wire_limits
from federation.wire.encoding import codec, frames


class TransferError(codec.WireError):
    """The frames of a transfer are in a wrong order."""


class TransferNotBegun(TransferError):
    """A chunk arrived outside a transfer."""

    def __init__(self, offset: int) -> None:
        super().__init__(f"a chunk at offset {offset} outside any transfer")


class OffsetMismatch(TransferError):
    """A chunk, or a resumed transfer, does not begin where the last one ended."""

    def __init__(self, transfer_id: str, want: int, actual: int) -> None:
        super().__init__(f"transfer {transfer_id!r} resumes at offset {actual}, want {want}")


class LengthMismatch(TransferError):
    """The message does not have the announced length."""

    def __init__(self, transfer_id: str, want_bytes: int, got_bytes: int) -> None:
        super().__init__(f"transfer {transfer_id!r} of {got_bytes} bytes, want {want_bytes}")


class PartCorrupted(TransferError):
    """The stored part of a transfer is not what was received."""

    def __init__(self, transfer_id: str, position: int) -> None:
        super().__init__(f"the first {position} bytes of transfer {transfer_id!r} are not what came")


class TransferIdInvalid(TransferError):
    """A transfer's id is empty, or differs from the id of its message."""

    def __init__(self, transfer_id: str, message_id: str) -> None:
        super().__init__(f"transfer {transfer_id!r} carries message {message_id!r}, the ids must be equal")


@dataclasses.dataclass(frozen=True, slots=True)
class TransferAbandoned:
    """The sender gave up an unfinished transfer, or restarts it. The received part is discarded."""

    transfer_id: str


@dataclasses.dataclass(frozen=True, slots=True)
class TransferRepeated:
    """The sender repeats a finished transfer. Answer TransferReceived again and do nothing else."""

    transfer_id: str


Event: TypeAlias = codec.Event | TransferAbandoned | TransferRepeated

Encode: TypeAlias = Callable[[int, int], bytes | None]
"""Takes position and length of a block of one array. Returns its difference, or None to send it plain."""
Decode: TypeAlias = Callable[[codec.Buffer, int], codec.Buffer]
"""Takes a difference and the length of its block, and returns the block. Raises: WireError."""


@dataclasses.dataclass(frozen=True, slots=True)
class Part:
    """The state of an unfinished transfer, to be stored beside the bytes of its arrays.

    head: the preamble and the header of the stream.
    unverified: the digest of the received part of the incomplete array; empty if there is none. Everything
        before it has been verified with the header.
    """

    transfer_id: str
    total_bytes: int
    position: int
    head: bytes
    unverified: bytes


@dataclasses.dataclass(slots=True)
class _Partial:
    transfer_id: str
    total_bytes: int
    position: int
    decoder: codec.MessageDecoder | None  # None: a finished transfer that is repeated and skipped


class Incoming:
    """The receiving side of one direction.

    Invariant: the message does not depend on where connections were lost, if transfers resume at `position`.
    Invariant: a repeated transfer only returns TransferRepeated.
    After a WireError the transfer is discarded: `position` no longer contains it, so its sender restarts it.
    """

    def __init__(
        self,
        limits: wire_limits.MessageLimits = wire_limits.DEFAULT_MESSAGE_LIMITS,
        cached: codec.Held = (),
        sink_factory: codec.SinkFactory | None = None,
        remembered: int = wire_limits.REMEMBERED_TRANSFERS,
        decode: Decode | None = None,
    ) -> None:
        """Start without transfers. limits, held and sink_factory are those of MessageDecoder.

        decode: without it, differences are errors.
        """
        self._decode_difference = decode
        self._limits, self._cached, self._sink_factory = limits, cached, sink_factory
        self._remembered = remembered
        self._received: collections.OrderedDict[str, int] = collections.OrderedDict()  # id -> total bytes
        self._partial: _Partial | None = None
        self._linked = False

    @property
    def position(self) -> pb.TransferPosition | None:
        """The position to announce on a new connection: that of the unfinished transfer, or of the last
        finished one.

        A finished transfer has its last byte as position, in case its confirmation was lost.
        """
        if self._partial is not None:
            return pb.TransferPosition(transfer_id=self._partial.transfer_id, offset=self._partial.position)
        if self._received:
            transfer_id, total_bytes = next(reversed(self._received.items()))
            return pb.TransferPosition(transfer_id=transfer_id, offset=total_bytes)
        return None

    @property
    def arrived_bytes(self) -> int:
        """How many bytes of the current transfer were received; 0 if there is none, or it is a
        repeated one.
        """
        partial = self._partial
        return partial.position if partial is not None and partial.decoder is not None else 0

    @property
    def part(self) -> Part | None:
        """The state of the current transfer for `resume`; None until its header is complete."""
        partial = self._partial
        if partial is None or partial.decoder is None or partial.decoder.expected_bytes is None:
            return None
        decoder = partial.decoder
        return Part(
            partial.transfer_id, partial.total_bytes, partial.position, decoder.head, decoder.unverified
        )

    def resume(
        self, part: Part, read_saved: Callable[[pb.ArrayEntry, int], Iterable[codec.Buffer]]
    ) -> list[Event]:
        """Resume a transfer that an earlier process has received in part. Return the events.

        read_saved: returns the given number of stored bytes of an array, which are passed to its sink again.

        Invariant: afterwards the state is as if only the connection had been lost, or there is no transfer.

        Raises: WireError if the stored part is invalid; any error of `read_saved`.
        """
        try:
            if not len(part.head) <= part.position < part.total_bytes:
                raise PartCorrupted(part.transfer_id, part.position)
            begin = pb.TransferBegin(transfer_id=part.transfer_id, total_bytes=part.total_bytes)
            happened = [*self.begin(begin), *self.data(0, part.head)]
            left = part.position - len(part.head)
            for header in [event.header for event in happened if isinstance(event, codec.HeaderReceived)]:
                for entry in codec.distinct_entries(header).values():
                    for data in read_saved(entry, min(left, entry.length_bytes)) if left > 0 else ():
                        happened += self.data(self.arrived_bytes, data)
                        left -= len(data)
            if self.part != part:
                raise PartCorrupted(part.transfer_id, part.position)
        except BaseException:
            self._partial = None
            raise
        finally:
            self._linked = False
        return happened

    def link_lost(self) -> None:
        """The connection is lost. The next frame must be a TransferBegin."""
        self._linked = False
        if self._partial is not None and self._partial.decoder is None:
            self._partial = None

    def begin(self, frame: pb.TransferBegin) -> list[Event]:
        """Process the begin of a transfer, or of a resumed one.

        Raises: OffsetMismatch, LengthMismatch, TransferIdInvalid, codec.TooLarge.
        """
        partial, self._partial = self._partial, None
        self._linked = True
        if not 0 < len(frame.transfer_id) <= wire_limits.MAX_ID_CHARACTERS:
            raise TransferIdInvalid(frame.transfer_id[:40], "")
        codec.check_size("message", frame.total_bytes, self._limits.message_bytes)
        if frame.offset > frame.total_bytes:
            raise OffsetMismatch(frame.transfer_id, frame.total_bytes, frame.offset)
        goes_on = partial is not None and partial.transfer_id == frame.transfer_id and frame.offset > 0
        if partial is not None and goes_on:
            if frame.total_bytes != partial.total_bytes:
                raise LengthMismatch(frame.transfer_id, partial.total_bytes, frame.total_bytes)
            if frame.offset != partial.position:
                raise OffsetMismatch(frame.transfer_id, partial.position, frame.offset)
            self._partial = partial
            return []
        events: list[Event] = []
        if partial is not None and partial.decoder is not None:
            events.append(TransferAbandoned(partial.transfer_id))
        if frame.transfer_id in self._received:
            if frame.offset < frame.total_bytes:
                self._partial = _Partial(frame.transfer_id, frame.total_bytes, frame.offset, None)
            return [*events, TransferRepeated(frame.transfer_id)]
        if frame.offset:
            raise OffsetMismatch(frame.transfer_id, 0, frame.offset)
        decoder = codec.MessageDecoder(self._limits, self._cached, self._sink_factory)
        self._partial = _Partial(frame.transfer_id, frame.total_bytes, 0, decoder)
        return events

    def chunk(self, frame: frames.Chunk | pb.TransferChunk) -> list[Event]:
        """Process the next chunk, and return the events.

        Raises: WireError; then the transfer is discarded.
        """
        return self.data(frame.offset, frame.data, frame.decoded_bytes)

    def data(self, offset: int, data: codec.Buffer, decoded_bytes: int = 0) -> list[Event]:
        """Process the next chunk, like `chunk`, from any buffer."""
        partial, self._partial = self._partial, None
        if partial is None or not self._linked:
            self._partial = partial
            raise TransferNotBegun(offset)
        if offset != partial.position:
            raise OffsetMismatch(partial.transfer_id, partial.position, offset)
        end = partial.position + (decoded_bytes or len(data))
        if end > partial.total_bytes:
            raise LengthMismatch(partial.transfer_id, partial.total_bytes, end)
        if decoded_bytes and partial.decoder is not None:
            if self._decode_difference is None or partial.decoder.expected_bytes is None:
                raise TransferError(f"an unexpected difference at offset {offset}")
            data = self._decode_difference(data, decoded_bytes)
        events: list[Event] = (
            [] if partial.decoder is None else self._decode(partial, partial.decoder, data, end)
        )
        partial.position = end
        if end < partial.total_bytes:
            self._partial = partial
        elif partial.decoder is not None:
            self._remember(partial)
        return events

    def _decode(
        self, partial: _Partial, decoder: codec.MessageDecoder, data: codec.Buffer, end: int
    ) -> list[Event]:
        had_header = decoder.expected_bytes is not None
        events: list[Event] = list(decoder.feed(data))
        if not had_header and decoder.expected_bytes is not None:
            if decoder.expected_bytes != partial.total_bytes:
                raise LengthMismatch(partial.transfer_id, partial.total_bytes, decoder.expected_bytes)
            for event in events:
                if isinstance(event, codec.HeaderReceived) and event.header.message_id != partial.transfer_id:
                    raise TransferIdInvalid(partial.transfer_id, event.header.message_id)
        if end == partial.total_bytes:
            decoder.close()
        return events

    def _remember(self, partial: _Partial) -> None:
        self._received[partial.transfer_id] = partial.total_bytes
        self._received.move_to_end(partial.transfer_id)
        while len(self._received) > self._remembered:
            self._received.popitem(last=False)


class Outgoing:
    """The sending side of one transfer: a message for one receiver.

    The arrays that the receiver holds are determined when this is created. If the receiver has lost them
    since, it needs a new Outgoing.
    """

    def __init__(self, message: codec.OutgoingMessage, cached: codec.Held = ()) -> None:
        """Prepare to send `message` to a receiver that has the arrays `cached`."""
        self.digests = message.digests
        """The digests of the message's arrays, whether they are sent or held."""
        self._cached = frozenset(filter(codec.holds(cached), self.digests))
        self._message = message
        self.transfer_id = message.header.message_id
        self.total_bytes = message.total_bytes(self._cached)
        self.offset = 0
        self.done = False
        """Whether the receiver has confirmed the message."""

    @property
    def preamble(self) -> bytes:
        return bytes(next(self._message.chunks(self._cached, 0, codec.PREAMBLE_BYTES)))

    def is_among_arrays(self, offset: int) -> bool:
        """Whether this offset is after the header, within the bytes of the arrays."""
        sent = sum(len(self._message.arrays[digest]) for digest in self.digests - self._cached)
        return self.total_bytes - sent <= offset < self.total_bytes

    def begin(self, receiving: pb.TransferPosition | None = None) -> pb.TransferBegin:
        """Return the first frame on a new connection. `receiving` is the receiver's announced position.

        Raises: OffsetMismatch if the receiver claims more bytes than the message has.
        """
        self.offset = 0
        if receiving is not None and receiving.transfer_id == self.transfer_id:
            if receiving.offset > self.total_bytes:
                raise OffsetMismatch(self.transfer_id, self.total_bytes, receiving.offset)
            self.offset = receiving.offset
        return pb.TransferBegin(
            transfer_id=self.transfer_id, total_bytes=self.total_bytes, offset=self.offset
        )

    def chunks(
        self,
        chunk_bytes: int = wire_limits.CHUNK_BYTES,
        encoders: Mapping[bytes, Encode] | None = None,
        plain_bytes: Callable[[], int] | None = None,
    ) -> Iterator[frames.Chunk]:
        """Yield the chunks after `begin`, until the end or until the message is confirmed.

        encoders: for the arrays that are sent as differences, by digest.
        plain_bytes: returns the length of the next plain chunk. Differences keep `chunk_bytes`, because
            receivers share their encoded blocks.
        """
        plain_bytes = plain_bytes or (lambda: chunk_bytes)
        start, encoder_of = 0, (encoders or {}).get
        for encode, run in itertools.groupby(
            self._message.pieces(self._cached), lambda piece: encoder_of(piece[0])
        ):
            pieces, position = [piece for _, piece in run], self.offset - start
            blocks = (
                zip(codec.cut(pieces, position, plain_bytes), itertools.repeat(0))
                if encode is None
                else _encoded_blocks(pieces[0], encode, position, chunk_bytes)
            )
            for data, decoded_bytes in blocks:
                if self.done:
                    return
                chunk = frames.Chunk(self.offset, data, decoded_bytes)
                yield chunk
                self.offset = chunk.end
            start += sum(map(len, pieces))

    def received(self, frame: pb.TransferReceived) -> bool:
        """Process a TransferReceived. Return whether it belongs to this transfer."""
        if frame.transfer_id == self.transfer_id:
            self.done = True
        return frame.transfer_id == self.transfer_id


def _encoded_blocks(
    array: codec.Buffer | codec.ByteSource, encode: Encode, position: int, chunk_bytes: int
) -> Iterator[tuple[codec.Buffer, int]]:
    """Yield data and decoded bytes of chunks. Blocks end between numbers, alike for all receivers."""
    block_bytes = chunk_bytes - chunk_bytes % 8
    while position < len(array):
        length = min(block_bytes - position % block_bytes, len(array) - position)
        encoded = encode(position, length)
        yield (codec.slice_of(array, position, length), 0) if encoded is None else (encoded, length)
        position += length
