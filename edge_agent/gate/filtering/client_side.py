"""Plays the aggregator for one copy of the app. Its replies go into the spool, and nothing goes further."""

from __future__ import annotations

import asyncio
import pathlib
from collections.abc import Callable

from google.protobuf import message as protobuf_message

from edge_agent.gate import sessions
from edge_agent.gate.filtering import inbox, state_watch, waiting
from edge_agent.gate.filtering import spool as spools
from edge_agent.gate.filters import replies
from federation.system import tasks
from federation.system.version import VERSION
from federation.wire import denials, limits, protocol
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, frames
from federation.wire.streams import outbox

POLL_SECONDS = 1.0

REPLY_FACTOR = 4
SPARE_BYTES = 16 * 1024**2
"""A reply may have REPLY_FACTOR times the bytes of its message, and this many more. So an app can answer
float16 with float64, but cannot fill the disk.
"""


class ClientSide:
    """One copy's transfers, which survive its connections."""

    def __init__(
        self,
        copy: int,
        spool: spools.Spool,
        failure_mark: pathlib.Path,
        on_contact: Callable[[], None],
        on_readiness: Callable[[pb.ClientFrame], None] = lambda _: None,
    ) -> None:
        """Store the callbacks. on_readiness: gets each frame that says whether the client can be stopped."""
        self._on_readiness = on_readiness
        self._copy, self._spool, self._on_contact = copy, spool, on_contact
        self._failure_mark = failure_mark
        self._inbox = inbox.Inbox(spool.directory / f"copy-{copy}.partial", self._keep, holds=False)
        self._outbox = outbox.Outbox(receiver_holds=True)
        self._queue = self._create_queue()
        self._wake, self._drained, self._changed = asyncio.Event(), asyncio.Event(), asyncio.Event()
        self._asked: dict[str, codec.OutgoingMessage] = {}
        self._unanswered: set[str] = set()
        self._rejections: dict[str, tuple[str, replies.Cause]] = {}
        """Why the reply to a message was not stored, by the message's id."""
        self._cannot_load = False
        self._arriving: str | None = None
        """The message whose reply is arriving; None while chunks are skipped."""
        self._is_ending = False

    def _create_queue(self) -> outbox.FrameQueue[pb.AggregatorFrame]:
        return outbox.FrameQueue(self._outbox, lambda begin: pb.AggregatorFrame(begin=begin))

    async def ask(self, entry: spools.Entry, message: codec.OutgoingMessage) -> pathlib.Path:
        """Return the file with the copy's reply, once it exists. Raises: replies.Stopped."""
        path, message_id = self._spool.copy_path(entry, self._copy), entry.message_id
        self._asked[message_id] = message
        self._unanswered.add(message_id)
        try:
            while not path.exists():
                if rejection := self._rejections.get(message_id):
                    raise replies.Stopped(*rejection)
                if self._cannot_load or self._failure_mark.exists():
                    raise replies.Stopped("the client has failed; see its log", replies.Cause.CLIENT_FAILED)
                self._outbox.put(message)
                self._wake.set()
                self._changed.clear()
                await tasks.at_most(POLL_SECONDS, self._changed.wait())
        finally:
            self._asked.pop(message_id, None)
            self._outbox.keep_only(self._asked.__contains__)
        self._unanswered.discard(message_id)
        return path

    async def until_given_up(self) -> None:
        while not self._failure_mark.exists():  # noqa: ASYNC110  (the agent writes it)
            await asyncio.sleep(POLL_SECONDS)

    def withdraw(self, message_id: str, hang_seconds: float) -> None:
        """Tell the copy that it need not answer. It remembers that, so the message cannot be asked again."""
        self._rejections.pop(message_id, None)
        if message_id in self._unanswered:
            self._unanswered.remove(message_id)
            withdrawn = pb.MessageWithdrawn(message_id=message_id, hang_seconds=hang_seconds)
            self._send(pb.AggregatorFrame(withdrawn=withdrawn))

    def tell_stop(self, sentence: str) -> None:
        """Let the client log why its reply was stopped, so that the owner finds every cause in one log."""
        self._send(pb.AggregatorFrame(stopped=sentence))

    def end(self, goodbye: pb.Goodbye) -> None:
        """Pass a goodbye on to the connected client. A later client belongs to a resumed training."""
        if not self._is_ending:
            self._is_ending = True
            self._send(pb.AggregatorFrame(goodbye=goodbye))

    async def serve(self, call: sessions.ClientCall) -> None:
        """Exchange frames with one copy until its call ends. Raises: denials.Denied, sessions.Interrupted."""
        await call.admit()
        try:
            if await self._welcome(call):
                await tasks.together(self._read(call), self._write(call))
        except (codec.WireError, protobuf_message.DecodeError, OSError) as error:
            raise sessions.Interrupted(f"the gate cannot take the reply: {error}") from error
        finally:
            self._outbox.link_lost()
            self._changed.set()

    async def _welcome(self, call: sessions.ClientCall) -> bool:
        if (data := await call.read()) is None:
            return False
        first = frames.client_frames(data)[0]
        if isinstance(first, frames.Chunk) or first.WhichOneof("body") not in ("hello", "failure"):
            raise denials.Denied(denials.Reason.BAD_MESSAGE, detail="a session begins with hello")
        self._on_contact()
        if first.HasField("failure"):
            self._cannot_load = True
            return False
        version = protocol.agree(first.hello.protocol)
        if isinstance(version, denials.Denial):
            raise denials.Denied(version)
        self._on_readiness(first)
        self._cannot_load, self._arriving, self._is_ending = False, None, False
        self._queue = self._create_queue()
        welcome = pb.ClientWelcome(
            protocol=version, version=VERSION, receiving=await waiting.run_in_thread(self._inbox.link_up)
        )
        await call.write(frames.serialise(pb.AggregatorFrame(welcome=welcome)))
        self._outbox.link_up(first.hello.receiving, first.hello.held)
        self._changed.set()  # a restarted client needs its message again
        return True

    def _send(self, frame: pb.AggregatorFrame) -> None:
        self._queue.send(frame)
        self._wake.set()

    async def _write(self, call: sessions.ClientCall) -> None:
        while True:
            self._wake.clear()
            together = self._queue.next(messages=not self._is_ending)
            self._drained.set()
            if together:
                await call.write(frames.serialise(together))
            elif self._is_ending:
                return
            else:
                await self._wake.wait()

    async def _read(self, call: sessions.ClientCall) -> None:
        while (data := await call.read()) is not None:
            for frame in frames.client_frames(data):
                if isinstance(frame, frames.Chunk):
                    await self._receive(frame)
                elif frame.HasField("begin"):
                    await self._begin(frame.begin)
                elif frame.HasField("received"):
                    self._outbox.received(frame.received)
                elif frame.HasField("readiness"):
                    self._on_readiness(frame)
                elif frame.log.has_lost_work:
                    await waiting.run_in_thread(state_watch.note_loss, self._spool)
            while self._queue:  # confirmations must not pile up for a client that does not read them
                self._drained.clear()
                await self._drained.wait()

    async def _begin(self, begin: pb.TransferBegin) -> None:
        # The owner may add a release in mid-round. The client then answers a message that the hub has yet to
        # send again, and would not answer it twice.
        while not self._spool.has_seen_a_message:
            self._changed.clear()
            await tasks.at_most(POLL_SECONDS, self._changed.wait())
        message_id = self._arriving = outbox.answered_by(begin.transfer_id) or ""
        message_bytes = self._spool.measure_message(message_id)
        if message_bytes is None or not self._spool.awaits(message_id, self._copy):
            self._confirm(begin.transfer_id[: limits.MAX_ID_CHARACTERS])
            return
        limit_bytes = REPLY_FACTOR * message_bytes + SPARE_BYTES
        if begin.total_bytes > limit_bytes:
            text = f"the reply has more than the {limit_bytes:,} bytes that the gate takes"
            self._reject(message_id, text, replies.Cause.REPLY_TOO_LARGE)
        await self._receive(begin)

    async def _receive(self, frame: pb.TransferBegin | frames.Chunk) -> None:
        if self._arriving is None:
            return
        try:
            if (transfer_id := await waiting.run_in_thread(self._inbox.take, frame)) is not None:
                self._confirm(transfer_id)
        # Another attempt would not help. The codec's texts can quote the app's names.
        except codec.TooLarge:
            self._reject(self._arriving, "a part of the reply is too large", replies.Cause.REPLY_TOO_LARGE)
        except codec.HeaderInvalid:
            self._reject(self._arriving, "the reply has an invalid header", replies.Cause.REPLY_UNREADABLE)
        except OSError as error:
            text = f"the reply cannot be stored: {error.strerror}"
            self._reject(self._arriving, text, replies.Cause.GATE_FAILED)

    def _keep(self, header: pb.MessageHeader, file: pathlib.Path) -> None:
        self._spool.keep_copy(outbox.answered_by(header.message_id) or "", self._copy, file)

    def _reject(self, message_id: str, text: str, cause: replies.Cause) -> None:
        self._rejections[message_id] = (text, cause)
        self._confirm(outbox.reply_id(message_id))

    def _confirm(self, transfer_id: str) -> None:
        self._arriving = None
        self._send(pb.AggregatorFrame(received=pb.TransferReceived(transfer_id=transfer_id)))
        self._changed.set()
