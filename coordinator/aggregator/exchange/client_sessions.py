"""A client of the training, and its open stream.

A client's transfers survive the streams that carry them. So `Client` has the transfers of both directions,
and `Session` writes to one stream. `servicer` reads the frames.
"""

from __future__ import annotations

import asyncio
import collections
from collections.abc import Callable, Sequence
from typing import Any

from coordinator.aggregator import progress_collector
from coordinator.aggregator.driver import core
from coordinator.aggregator.exchange import chunk_sizes
from coordinator.aggregator.exchange import traffic as traffic_module
from coordinator.aggregator.journal import partial_replies, segments
from coordinator.aggregator.updates import incoming
from federation.system import tasks
from federation.system.version import VERSION
from federation.telemetry import logs
from federation.wire import hanse_pb2 as pb
from federation.wire import limits as wire_limits
from federation.wire.encoding import codec, delta_encoding, frames
from federation.wire.streams import acknowledgements, outbox, pacing, transfers

log = logs.get_logger(__name__)

KEPT_EACH_BYTES = 4 * 1024 * 1024
"""After this many bytes of a reply, or a sixteenth of it, the received part is recorded. If the aggregator
crashes, at most this much is sent again. For shorter replies it is not worth the effort.
"""

REMEMBERED_REPLIES = 64
"""Ids of replies that are remembered for each client, to recognise repetitions. A client repeats what was not
confirmed when its link was cut. One that is not recognised is received again, and then discarded."""

LAST_FRAME_SECONDS = 2.0
"""How long a goodbye waits for a client that does not read. Then its stream is closed."""


class Client:
    """A client's state that survives its sessions: the transfers of both directions."""

    def __init__(
        self,
        cluster: str,
        node: int,
        limits: wire_limits.MessageLimits,
        files: segments.Segments,
        parts: partial_replies.PartialReplies,
        progress: progress_collector.Collector,
        chunk_bytes: int,
        encoders: outbox.Encoders = lambda *_: {},
    ) -> None:
        self.cluster = cluster
        self.node = node
        self.progress = progress
        self.chunk_bytes = chunk_bytes
        self.outbox = outbox.Outbox(receiver_holds=True, encoders=encoders)
        self.request: codec.OutgoingMessage | None = None
        """The message that the arriving reply answers. It has the bases of the reply's differences."""
        self.reply: incoming.Reply | None = None
        self.transfer_id = ""
        self.began_at = 0.0
        """When the first byte of the current reply arrived, in the recorder's seconds."""
        self.refused_transfer = ""
        self.checking: set[asyncio.Task[None]] = set()
        self.repeated: dict[str, asyncio.Task[None]] = {}
        """Replies that were sent twice, by transfer id, until they are confirmed."""
        self.pending_events: collections.deque[transfers.Event] = collections.deque()
        self.storing: asyncio.Task[None] | None = None
        """Set while bytes of its reply wait for disk space. Meanwhile no frame is processed."""
        self.keep_at = KEPT_EACH_BYTES
        """When this many bytes were received, `keep` must be called."""
        self._files = files
        self._parts = parts
        self._session: Session | None = None
        self._has_wasted = False
        """Whether a reply of this client was dropped whose disk space, in a shared segment, cannot be freed.

        From then on its replies get their own segments. Otherwise a client that repeatedly starts and drops
        replies could fill the volume, which would stop all others.
        """
        self.incoming = transfers.Incoming(
            limits, sink_factory=self._sink, remembered=REMEMBERED_REPLIES, decode=self._decode
        )

    def _decode(self, difference: codec.Buffer, length: int) -> codec.Buffer:
        return delta_encoding.decode(difference, length, (self.request.arrays if self.request else {}).get)

    def _sink(self, entry: pb.ArrayEntry) -> codec.Sink:
        return self.arriving().open_sink(entry)

    def arriving(self) -> incoming.Reply:
        """Return the reply that is being received. If there is none, start one."""
        if self.reply is None:
            # One chunk is in memory anyway, and the chunks of all clients together are limited.
            self.reply = incoming.Reply(self._files, alone=self._has_wasted, held_bytes=self.chunk_bytes)
        return self.reply

    def drop(self, reply: incoming.Reply | None) -> None:
        """Drop the received part of a reply, and ignore the rest of it."""
        self._parts.forget(self.node)
        if reply is not None:
            self._has_wasted = self._has_wasted or reply.uses_disk
            reply.refuse()

    def resume_reply(self, record: partial_replies.Record, attachment: bytes) -> None:
        """Take over the part of a reply that an earlier process received, or restart its transfer."""
        self._has_wasted = record.alone
        reply = self.reply = incoming.Reply(self._files, alone=record.alone)
        try:
            self.pending_events.extend(reply.resume(self.incoming, record, attachment))
        except (codec.WireError, OSError, EOFError, ValueError) as error:
            log.info(
                "reply is received from its start again", transfer_id=record.transfer_id, detail=str(error)
            )
            self.drop(reply)
            self.reply = None
        else:
            log.info("reply is resumed", transfer_id=record.transfer_id, offset=record.position)

    def keep(self, transfer_id: str) -> None:
        """Record how much of a reply was received, if it is still incomplete."""
        part = self.incoming.part
        if part is not None and part.transfer_id == transfer_id and self.reply is not None:
            partial_reply = self.reply.to_partial_record(self.cluster, self.node, part)
            if partial_reply is not None:
                self._parts.put(*partial_reply)

    def replace(self, session: Session, hello: pb.ClientHello) -> None:
        if self._session is not None and self._session.open:
            self._session.terminate("SessionReplaced", "the client opened a newer session")
            self._session.close()
        self._session = session
        self.incoming.link_lost()
        receiving = hello.receiving if hello.HasField("receiving") else None
        self.outbox.link_up(receiving, hello.held, self.chunk_bytes)
        session.drop_unneeded()  # a round may have closed while the link was down

    def confirm_transfer(self, transfer_id: str) -> None:
        """Tell the client, if it is connected, that a reply is stored."""
        if self._session is not None:
            self._session.control(pb.AggregatorFrame(received=pb.TransferReceived(transfer_id=transfer_id)))


class Session:
    """One open stream. It implements client_links.Session.

    longest_chunk_bytes: how long chunks may become while few transfers are under way.
    paces, short_wait_seconds: see ClientWelcome.
    """

    def __init__(
        self,
        client: Client,
        write: Callable[[Sequence[frames.Outgoing]], Any],
        driver: core.Driver,
        traffic: traffic_module.Traffic,
        *,
        uploads: chunk_sizes.Direction,
        downloads: chunk_sizes.Direction,
        longest_chunk_bytes: int,
        paces: bool,
        short_wait_seconds: float,
    ) -> None:
        self._client = client
        self._write = write
        self._driver = driver
        self.traffic = traffic
        self._uploads, self._downloads = uploads, downloads
        self._chunk_range = client.chunk_bytes, longest_chunk_bytes
        self._encoding = pb.ReplyEncoding()
        self._ended = asyncio.Event()
        self._frame_queue = outbox.FrameQueue(client.outbox, lambda begin: pb.AggregatorFrame(begin=begin))
        self._wake = asyncio.Event()
        self._confirmations = acknowledgements.Confirmations(self._frame_queue, self._wake.set)
        self._confirmations.short_wait_seconds = short_wait_seconds
        self._arrivals = pacing.Arrivals(client.chunk_bytes) if paces else None
        self._reply_bytes = 0
        self._terminating = False
        self.open = True

    async def welcome(
        self, version: int, run_id: int, *, wants_output: bool = False, stops_at_loss: bool = False
    ) -> None:
        self._encoding = self.traffic.reply_encoding()
        welcome = pb.ClientWelcome(
            protocol=version,
            node_id=self._client.node,
            run_id=run_id,
            receiving=self._client.incoming.position,
            chunk_bytes=self._client.chunk_bytes,
            encoding=self._encoding,
            wants_positions=True,
            version=VERSION,
            wants_output=wants_output,
            stops_at_state_loss=stops_at_loss,
            paces=self._arrivals is not None,
            short_wait_seconds=self._confirmations.short_wait_seconds,
        )
        if (part := self._client.incoming.part) is not None:
            welcome.receiving.preamble = part.head[: codec.PREAMBLE_BYTES]
        await self._write([pb.AggregatorFrame(welcome=welcome)])

    def send(self, message_id: str, message: codec.OutgoingMessage) -> None:
        del message_id  # it is in the message's header
        self.drop_unneeded()
        self._client.outbox.put(message)
        self._wake.set()

    def drop_unneeded(self) -> None:
        """Stop sending the messages whose replies would not count."""
        self._client.outbox.keep_only(self._is_needed)

    def _is_needed(self, message_id: str) -> bool:
        may_finish = self._driver.may_finish(message_id, self._client.node) and self.has_begun(message_id)
        return may_finish or self._driver.awaits(message_id, self._client.node)

    def has_begun(self, message_id: str) -> bool:
        return self._client.outbox.has_begun(message_id)

    def announce_encoding(self) -> None:
        """Tell the client if the latest transfer has changed how it should send replies."""
        if (encoding := self.traffic.reply_encoding()) != self._encoding:
            self._encoding = encoding
            self.control(pb.AggregatorFrame(encoding=encoding))

    def confirm(self, message_id: str) -> None:
        """Queue a confirmation, which is sent together with the next frames."""
        received = pb.TransferReceived(transfer_id=outbox.reply_id(message_id))
        self.traffic.reply_confirmed(received.transfer_id)
        if self._arrivals is not None and self._arrivals.transfer_id == received.transfer_id:
            self._end_upload()  # a client does not finish a reply that was refused
        self.announce_encoding()
        self._confirmations.add(pb.AggregatorFrame(received=received), self._reply_bytes)

    def receiving(self, frame: pb.TransferBegin | frames.Chunk) -> None:
        """Note a frame of a reply. A refused reply counts too, because its sender waits for the reports."""
        self.traffic.receiving(frame)
        if not isinstance(frame, frames.Chunk):
            self._reply_bytes = frame.total_bytes
        if self._arrivals is None:
            return
        if not isinstance(frame, frames.Chunk):
            self._end_upload()
            self._arrivals.begin(frame.transfer_id)
        elif frame.end >= self._reply_bytes:
            self._end_upload()
        else:
            self._arrivals.count(frame)
            if self._arrivals.is_due:
                self._wake.set()

    def _end_upload(self) -> None:
        self._uploads.release(self)
        if self._arrivals is not None:
            self._arrivals.end()

    def _report_upload(self) -> None:
        """Tell the client how far its reply is, and how long its next chunks are. Until then it waits."""
        if self._arrivals is not None and self._arrivals.is_due:
            chunk_bytes = self._uploads.take(self, *self._chunk_range, self._wake.set)
            if chunk_bytes is None and self._arrivals.has_long_chunks:
                chunk_bytes = self._client.chunk_bytes  # it must give up its share before it waits
            if chunk_bytes is not None:
                self._frame_queue.send(pb.AggregatorFrame(arrived=self._arrivals.report(chunk_bytes)))

    def withdraw(self, message_id: str, hang_seconds: float) -> None:
        self._client.outbox.drop(message_id)
        withdrawn = pb.MessageWithdrawn(message_id=message_id, hang_seconds=hang_seconds)
        self.control(pb.AggregatorFrame(withdrawn=withdrawn))

    def terminate(self, reason: str, message: str) -> None:
        self._terminating = True
        self._end_soon()
        self.control(pb.AggregatorFrame(goodbye=pb.Goodbye(reason=reason, message=message)))

    def control(self, frame: pb.AggregatorFrame) -> None:
        """Queue a small frame. It is sent before the rest of a message."""
        self._frame_queue.send(frame)
        self._wake.set()

    def close(self) -> None:
        """Stop reading and writing frames."""
        if self.open:
            self.open = False
            self._client.outbox.link_lost()
            self.traffic.link_lost()
            self._uploads.release(self)
            self._downloads.release(self)
            self._wake.set()
            self._end_soon()

    def _end_soon(self) -> None:
        asyncio.get_running_loop().call_later(LAST_FRAME_SECONDS, self._ended.set)

    async def serve(self, reader: asyncio.Task[None]) -> None:
        """Run `write_until`. A client that does not read cannot keep an ended session open."""
        await tasks.together(self.write_until(reader), self._ended.wait())

    async def write_until(self, reader: asyncio.Task[None]) -> None:
        """Write frames until the goodbye is sent, the reader ends, or another session replaces this one."""
        reader.add_done_callback(lambda _: self._wake.set())
        while (self.open or self._frame_queue) and not reader.done():
            self._wake.clear()
            is_active = self.open and not self._terminating
            if is_active:
                self._report_upload()
            together = self._frame_queue.next(messages=is_active and self._size_download())
            if together:
                self.traffic.sending(together)
                await self._write(together)
                sent = sum(len(frame.data) for frame in together if isinstance(frame, frames.Chunk))
                self._client.progress.count_bytes(self._client.cluster, sent=sent)
            elif is_active:
                await self._wake.wait()
            else:
                return

    def _size_download(self) -> bool:
        """Set the length of the next chunk. Return False if the download must wait for its turn."""
        box = self._client.outbox
        chunk_bytes: int | None = self._client.chunk_bytes
        if box.unsent_bytes <= self._client.chunk_bytes:
            self._downloads.release(self)
        else:
            chunk_bytes = self._downloads.take(self, *self._chunk_range, self._wake.set)
        if chunk_bytes is not None:
            box.resize_chunks(chunk_bytes)
        return chunk_bytes is not None
