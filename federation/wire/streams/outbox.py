"""Queues what one side of a session sends, without input or output.

`Outbox` has the messages for one receiver, and sends them again after a lost connection. `FrameQueue`
combines them with small frames: each gRPC message costs both sides as much work as 100 KB of data.

Messages are sent one at a time in the order of `put`, and stay in the queue until the receiver confirms them.
An interrupted transfer continues where the receiver says. The outbox also records which arrays the receiver
holds: a client holds the arrays of the last message that had any, an aggregator holds none.

A download that is no longer needed stops. It continues only if a later message has the same arrays, as a
training message has those of the evaluation before it.

A restarted aggregator creates the same messages again, with the same arrays, order and ids, but another time
in the header. So the array bytes that a client has already received usually fit the new stream. If they do
not, because other arrays were omitted, the client detects a wrong length or digest, and the message is sent
again from the beginning. A restarted client may create another reply, so it resumes only one that has the
preamble which the aggregator announces.
"""

from __future__ import annotations

import collections
import itertools
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Generic, TypeVar

from federation.wire import hanse_pb2 as pb
from federation.wire import limits
from federation.wire.encoding import codec, frames
from federation.wire.messages import texts
from federation.wire.streams import pacing, transfers

Frame = pb.TransferBegin | frames.Chunk
Encoders = Callable[[codec.OutgoingMessage, frozenset[bytes]], Mapping[bytes, transfers.Encode]]
"""Takes a message and the receiver's arrays. Returns an encoder for each array that goes as a difference."""
_Frame = TypeVar("_Frame", pb.ClientFrame, pb.AggregatorFrame)

SMALL_BYTES = 256 * 1024
"""The longest small frame. Once the small frames of a message have this many bytes, no more are added. The
total must stay below gRPC's limit.
"""

DEFER_SECONDS = 0.02
"""How long a confirmation waits for other frames. It only frees memory and disk space of the other side."""

_REPLY_SUFFIX = ".reply"
_NUMBER_DIGITS = 20


def reply_id(message_id: str) -> str:
    """Return the id of the reply to a message. It contains the message's id."""
    return message_id + _REPLY_SUFFIX


def answered_by(transfer_id: str) -> str | None:
    """Return the id of the message that this reply answers; None if the id does not belong to a reply."""
    return transfer_id.removesuffix(_REPLY_SUFFIX) if transfer_id.endswith(_REPLY_SUFFIX) else None


def history_of(message_id: str) -> str:
    """Return the prefix of a message id, which identifies its history: messages that depend on one another.

    A restarted aggregator continues the history. If the training starts from the beginning, it has a new
    history. The state of a client's app belongs to one history.
    """
    return message_id.partition("-")[0].partition(".")[0]


def number_of(message_id: str) -> int:
    """Return the number in an id of the form PREFIX-NUMBER-NODE; 0 for any other text."""
    number = message_id.rpartition("-")[0].rpartition("-")[2]
    return int(number) if number.isdecimal() and len(number) < _NUMBER_DIGITS else 0


def is_same_message(message_id: str, other_id: str) -> bool:
    """Whether two ids are attempts at one message."""
    return history_of(message_id) == history_of(other_id) and number_of(message_id) == number_of(other_id) > 0


def another_prefix(prefix: str, word: str) -> str:
    """Return a prefix for new message ids that continues the history of `prefix` without repeating its ids.

    word: must not have been used with another prefix of this history.
    """
    return f"{history_of(prefix)}.{word}"


class Outbox:
    """The messages for one receiver.

    Invariant: each message is sent on each new connection, in the order of `put`, until it is confirmed.
    Invariant: a receiver that resumes does not get messages again that it has confirmed, or that come before
    the message that it is receiving.
    """

    def __init__(
        self, *, receiver_holds: bool, repeats_bytes: bool = False, encoders: Encoders = lambda *_: {}
    ) -> None:
        """Create an empty outbox without a connection. receiver_holds: the receiver keeps the arrays of a
        message. repeats_bytes: a restarted sender has the same bytes for a message, as a gate has.
        """
        self._continues_predecessor = receiver_holds or repeats_bytes
        self._receiver_holds = receiver_holds
        self._encoders = encoders
        self._needs_held = False  # whether the receiver keeps its arrays during the current transfer
        self._dropped_id = ""  # of the transfer that was being sent when it was dropped
        self._waiting: collections.OrderedDict[str, codec.OutgoingMessage] = collections.OrderedDict()
        self._frames: Iterator[Frame] | None = None
        self._transfer: transfers.Outgoing | None = None
        self._begun: dict[str, transfers.Outgoing] = {}  # messages that were sent and are not confirmed
        self._received: collections.OrderedDict[str, None] = collections.OrderedDict()
        self._offered: set[str] = set()  # those of `_begun` that were sent on this link
        self._fresh = True  # whether nothing was sent on this link yet
        self._cached: frozenset[bytes] = frozenset()
        self._receiving: pb.TransferPosition | None = None
        self._chunk_bytes = self._resized_chunk_bytes = 0
        self._unsent_bytes = 0
        self._pace: pacing.Pace | None = None
        self._linked = False

    @property
    def waiting(self) -> frozenset[str]:
        """The ids of all unconfirmed messages."""
        return frozenset(self._waiting)

    @property
    def unsent_bytes(self) -> int:
        """The rest of the message that is being sent."""
        transfer = self._transfer if self._frames is not None else None
        return self._unsent_bytes if transfer is not None and self.is_needed(transfer.transfer_id) else 0

    def resize_chunks(self, chunk_bytes: int) -> None:
        """Set the length of the next plain chunks. With a pace, the receiver's reports set it instead."""
        self._resized_chunk_bytes = chunk_bytes

    def _get_plain_bytes(self) -> int:
        return limits.chunk_bytes(self._resized_chunk_bytes if self._pace is None else self._pace.chunk_bytes)

    def has_begun(self, message_id: str) -> bool:
        """Whether the receiver has the message, or its arrays are on their way."""
        return message_id in self._begun or message_id in self._received or message_id in self._heirs()

    def is_needed(self, message_id: str) -> bool:
        """Whether the message is unconfirmed, and its transfer is to continue."""
        return message_id in self._waiting and (message_id != self._dropped_id or bool(self._heirs()))

    def _heirs(self) -> list[str]:
        """Return the unsent messages that have all arrays of the current transfer."""
        if self._transfer is None or self._transfer.transfer_id not in self._begun:
            return []
        arrays = self._transfer.digests
        return [
            key
            for key, message in self._waiting.items()
            if key not in self._begun and arrays and arrays <= message.digests
        ]

    def put(self, message: codec.OutgoingMessage) -> None:
        """Add a message, unless it is already queued, being sent or confirmed."""
        if message.header.message_id == self._dropped_id:
            self._dropped_id = ""
        if message.header.message_id not in self._received:
            self._waiting.setdefault(message.header.message_id, message)

    def received(self, frame: pb.TransferReceived) -> bool:
        """Process the receiver's confirmation. Return whether the message was unconfirmed until now."""
        if self._transfer is not None and self._transfer.received(frame):
            self._sent()
            self._transfer = None  # free the message's arrays
        waited = frame.transfer_id in self._waiting
        if waited:
            self._remember(frame.transfer_id)
        return waited

    def arrived(self, position: pb.TransferPosition) -> None:
        """Process the receiver's report. Afterwards there may be more to send."""
        if self._pace is not None:
            self._pace.arrived(position)

    def downloads(self) -> bool:
        """A part of a longer message has come from the receiver. Return whether there may be more to send."""
        if self._pace is None or self._frames is None:
            return False
        self._pace.downloads()
        return True

    def _forget(self, message_id: str) -> None:
        self._waiting.pop(message_id, None)
        self._begun.pop(message_id, None)
        self._offered.discard(message_id)

    def _remember(self, message_id: str) -> None:
        self._forget(message_id)
        self._received[message_id] = None
        while len(self._received) > limits.REMEMBERED_TRANSFERS:
            self._received.popitem(last=False)

    def keep_only(self, is_needed: Callable[[str], bool]) -> None:
        """Drop the messages that are no longer needed, so that memory grows neither with the number of
        messages nor while a receiver does not respond.
        """
        for message_id in [message_id for message_id in self._waiting if not is_needed(message_id)]:
            self.drop(message_id)
        for message_id in [message_id for message_id in self._received if not is_needed(message_id)]:
            del self._received[message_id]

    def drop(self, message_id: str) -> None:
        """Drop a message that is no longer needed. A reply that is being sent is completed."""
        if self._transfer is None or self._transfer.transfer_id != message_id:
            self._forget(message_id)
        elif self._receiver_holds:
            self._dropped_id = message_id

    def link_up(
        self,
        receiving: pb.TransferPosition | None,
        cached: Iterable[bytes] = (),
        chunk_bytes: int = 0,
        pace: pacing.Pace | None = None,
    ) -> None:
        """Start a new connection with what the receiver announced. If `receiving` is empty, it has received
        nothing.

        chunk_bytes: the length of differences, and that of plain chunks until it is changed; 0 for any.
        pace: holds chunks back until the receiver reports earlier ones with `arrived`.
        """
        self._linked = True
        self._chunk_bytes = self._resized_chunk_bytes = chunk_bytes
        self._pace = pace
        self._cached = frozenset(cached)
        self._receiving = receiving if receiving is not None and receiving.transfer_id else None
        self._frames = None
        self._offered, self._fresh = set(), True
        if self._receiving is None:
            self._received.clear()
            self._begun.clear()
        elif self._receiving.transfer_id in self._waiting:
            for earlier in list(self._waiting):
                if earlier == self._receiving.transfer_id:
                    break
                if earlier in self._begun:  # otherwise no part of it was ever sent
                    self._remember(earlier)  # its confirmation was lost with the connection

    def link_lost(self) -> None:
        """The connection is lost. Nothing is sent until the next one."""
        self._linked = False
        self._frames = None

    def next_frame(self) -> Frame | None:
        """Return the next frame to send; None if there is nothing to send."""
        while self._linked:
            if self._frames is not None and (transfer := self._transfer) is not None:
                if not self.is_needed(transfer.transfer_id):
                    if self._following() is None:
                        return None
                    self._abandon(transfer)
                    continue
                if self._pace is not None and not self._pace.has_room:
                    return None
                frame = next(self._frames, None)
                if isinstance(frame, frames.Chunk):
                    self._unsent_bytes = transfer.total_bytes - frame.end
                    if self._pace is not None:
                        self._pace.sent(frame)
                if frame is None or (isinstance(frame, frames.Chunk) and frame.end == transfer.total_bytes):
                    self._sent()
                if frame is not None:
                    return frame
            message = self._following()
            if message is None:
                return None
            self._begin(message)
        return None

    def _abandon(self, transfer: transfers.Outgoing) -> None:
        self._forget(transfer.transfer_id)
        # The receiver discards its part when the next transfer begins.
        self._frames = self._transfer = self._receiving = None
        if transfer.digests and not self._needs_held:  # it has freed its other arrays
            self._cached &= transfer.digests

    def _following(self) -> codec.OutgoingMessage | None:
        """Return the next message to send. The one that was received in part comes first, because another one
        would discard that part.
        """
        if self._fresh and self._receiving and self._receiving.transfer_id in self._waiting:
            return self._waiting[self._receiving.transfer_id]
        return next((m for key, m in self._waiting.items() if key not in self._offered), None)

    def _begin(self, message: codec.OutgoingMessage) -> None:
        message_id = message.header.message_id
        receiving = self._receiving if self._receiving and self._receiving.transfer_id == message_id else None
        # A resumed transfer must omit the same arrays as before, because they are part of the stream.
        transfer = self._begun.get(message_id) if receiving is not None else None
        if transfer is None:
            transfer = transfers.Outgoing(message, self._cached)
            if receiving is not None and not self._is_of_a_predecessor(transfer, receiving):
                receiving = None
        elif receiving is not None and receiving.offset > transfer.total_bytes:
            transfer, receiving = transfers.Outgoing(message, self._cached), None
        self._transfer = transfer
        self._begun[message_id] = transfer
        self._offered.add(message_id)
        self._fresh = False
        if self._pace is not None:
            self._pace.begin(message_id)
        encoders = self._encoders(message, self._cached)
        begin = transfer.begin(receiving)
        begin.needs_held = self._needs_held = self._receiver_holds and bool(encoders)
        self._unsent_bytes = begin.total_bytes - begin.offset
        chunks = transfer.chunks(limits.chunk_bytes(self._chunk_bytes), encoders, self._get_plain_bytes)
        self._frames = itertools.chain([begin], chunks)

    def _is_of_a_predecessor(self, transfer: transfers.Outgoing, receiving: pb.TransferPosition) -> bool:
        """Whether the receiver has part of a message from an earlier process, which is also part
        of this one.
        """
        is_same = (
            receiving.preamble == transfer.preamble if receiving.preamble else self._continues_predecessor
        )
        return is_same and self._fresh and transfer.is_among_arrays(receiving.offset)

    def _sent(self) -> None:
        self._frames = None
        if self._receiver_holds and self._transfer is not None and self._transfer.digests:
            self._cached = self._transfer.digests


class FrameQueue(Generic[_Frame]):
    """The outgoing frames of one session, with as few gRPC messages as possible. Its owner calls `due`.

    Invariant: each frame is sent once. Frames of each kind are sent in their order, and a chunk is the last
    frame of its message.
    """

    def __init__(self, box: Outbox, begin: Callable[[pb.TransferBegin], _Frame]) -> None:
        """Take the outbox whose messages are sent too. `begin` converts a TransferBegin to a frame."""
        self._outbox = box
        self._begin: Callable[[pb.TransferBegin], _Frame] = begin
        self._urgent: collections.deque[_Frame] = collections.deque()
        self._deferred: collections.deque[_Frame] = collections.deque()
        self._due = False

    def __bool__(self) -> bool:
        """Whether a frame is queued that is not part of a message transfer."""
        return bool(self._urgent or self._deferred)

    @property
    def has_deferred(self) -> bool:
        return bool(self._deferred)

    def send(self, frame: _Frame) -> None:
        """Send a frame as soon as possible, before the rest of a message that is being sent."""
        self._urgent.append(texts.fitted(frame, SMALL_BYTES))

    def defer(self, frame: _Frame) -> None:
        """Send a frame together with the next ones. `acknowledgements` decides when to call `due`."""
        self._deferred.append(frame)

    def due(self) -> bool:
        """Send the frames of `defer` now. Return False if they were all sent with others."""
        self._due = bool(self._deferred)
        return self._due

    def next(self, *, messages: bool = True) -> list[_Frame | frames.Chunk]:
        """Return the frames for the next gRPC message; empty if there is nothing to send.

        messages: False to leave the messages of the outbox queued.
        """
        room, size = frames.MAXIMUM_TOGETHER, 0
        together: list[_Frame | frames.Chunk] = []
        while self._urgent and len(together) < room and size < SMALL_BYTES:
            small = self._urgent.popleft()
            together.append(small)
            size += small.ByteSize()
        while messages and len(together) < room:
            frame = self._outbox.next_frame()
            if frame is None:
                break
            together.append(frame if isinstance(frame, frames.Chunk) else self._begin(frame))
            if isinstance(frame, frames.Chunk):
                break
        if not together and not self._due and messages:
            return []
        carried = min(room - len(together), len(self._deferred))
        together[:0] = [self._deferred.popleft() for _ in range(carried)]
        self._due = self._due and bool(self._deferred)
        return together
