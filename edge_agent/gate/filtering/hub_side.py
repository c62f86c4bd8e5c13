"""The gate's own session with the aggregator. It knows no client, so no app can open, close or stall it."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import NoReturn

import grpc.aio

from edge_agent.gate import redialing, upstream
from edge_agent.gate.filtering import inbox, message_files, state_watch, waiting
from edge_agent.gate.filtering import spool as spools
from federation.system import tasks
from federation.system.version import VERSION
from federation.trust import calls
from federation.wire import hanse_pb2 as pb
from federation.wire import limits, protocol
from federation.wire.bandwidth import announcement, rates
from federation.wire.encoding import codec, frames
from federation.wire.streams import outbox, pacing


class HubSide:
    """Puts the hub's messages into the spool, and sends replies until they are confirmed.

    on_settled: gets the id of each message that is withdrawn, or whose reply is confirmed.
    takes_messages: otherwise they stay unconfirmed, and the hub sends them again in the next session.
    """

    def __init__(
        self,
        aggregator: upstream.Upstream,
        spool: spools.Spool,
        *,
        greet: Callable[[pb.ClientHello], None],
        on_message: Callable[[], Awaitable[None]],
        on_settled: Callable[[str], Awaitable[None]],
        on_goodbye: Callable[[pb.Goodbye], None],
        takes_messages: bool = True,
        bandwidth: rates.Limit,
    ) -> None:
        self._bandwidth = bandwidth
        self._report_bytes = rates.chunk_bytes(bandwidth) or limits.CHUNK_BYTES
        self._takes_messages = takes_messages
        self._spool, self._greet = spool, greet
        self._redialer = redialing.Redialer(aggregator, spool.directory.parent.name)
        self._on_message, self._on_settled, self._on_goodbye = on_message, on_settled, on_goodbye
        self._inbox = inbox.Inbox(spool.directory / "hub.partial", spool.admit, holds=True)
        self._outbox = outbox.Outbox(receiver_holds=False, repeats_bytes=True)
        self._queue = outbox.FrameQueue(self._outbox, lambda begin: pb.ClientFrame(begin=begin))
        self._wake = asyncio.Event()
        self._arriving_id = self._last_settled = ""
        self._greeted_at = 0.0

    def send(self, reply: codec.OutgoingMessage) -> None:
        self._outbox.put(reply)
        self._wake.set()

    async def run(self) -> NoReturn:
        """Connect again after each end, because a training can resume. Raises: OSError of the disk."""
        # A retry may send this message again. The hub gives it a new id if the hello names it.
        self._last_settled = self._spool.last_closed
        for entry in self._spool.entries.values():
            self._inbox.held = message_files.read(self._spool.message_path(entry)).arrays or self._inbox.held
        await self._redialer.run(self._exchange_frames, lambda _: self._outbox.link_lost())

    async def _exchange_frames(self, call: grpc.aio.StreamStreamCall) -> None:
        hello = pb.ClientHello(
            protocol=pb.ProtocolRange(oldest=protocol.OLDEST, newest=protocol.NEWEST),
            held=list(self._inbox.held),
            receiving=await waiting.run_in_thread(self._inbox.link_up),
            warm=True,
            resizes_chunks=True,
            version=VERSION,
            last_settled=self._last_settled,
            output_offer=pb.OUTPUT_OFFER_FILTERED,
        )
        self._greet(hello)
        self._greeted_at = time.monotonic()
        await call.write(frames.serialise(pb.ClientFrame(hello=announcement.add_to(hello, self._bandwidth))))
        await tasks.together(self._read(call), self._write(call))

    async def _write(self, call: grpc.aio.StreamStreamCall) -> NoReturn:
        while True:
            self._wake.clear()
            if together := self._queue.next():
                await calls.write(call, frames.serialise(together))
            else:
                await self._wake.wait()

    async def _read(self, call: grpc.aio.StreamStreamCall) -> None:
        while (data := await call.read()) is not grpc.aio.EOF:
            for frame in frames.aggregator_frames(data):
                if isinstance(frame, frames.Chunk):
                    await self._receive(frame)
                    continue
                match frame.WhichOneof("body"):
                    case "welcome":
                        await self._accept_welcome(frame.welcome)
                    case "begin":
                        await self._receive(frame.begin)
                    case "arrived":
                        self._outbox.arrived(frame.arrived)
                        self._wake.set()
                    case "received":
                        self._outbox.received(frame.received)
                        await self._settle(outbox.answered_by(frame.received.transfer_id) or "")
                    case "withdrawn":
                        await self._settle(frame.withdrawn.message_id)
                    case "goodbye":
                        self._on_goodbye(frame.goodbye)
                        return

    async def _accept_welcome(self, welcome: pb.ClientWelcome) -> None:
        await waiting.run_in_thread(state_watch.on_welcome, self._spool, welcome)
        unconfirmed = self._outbox.waiting
        pace = pacing.agreed(welcome, self._greeted_at, time.monotonic)
        self._outbox.link_up(welcome.receiving, chunk_bytes=welcome.chunk_bytes, pace=pace)
        self._wake.set()
        for transfer_id in unconfirmed - self._outbox.waiting:  # its confirmation was lost with a connection
            await self._settle(outbox.answered_by(transfer_id) or "")
        await self._on_message()  # the last connection may have ended while one was stored

    async def _receive(self, frame: pb.TransferBegin | frames.Chunk) -> None:
        if not self._takes_messages:
            return
        if (transfer_id := await waiting.run_in_thread(self._inbox.take, frame)) is not None:
            self._redialer.reset_backoff()
            self._queue.send(pb.ClientFrame(received=pb.TransferReceived(transfer_id=transfer_id)))
            self._wake.set()
            await self._on_message()
        elif not isinstance(frame, frames.Chunk):
            self._arriving_id = frame.transfer_id
        else:
            self._note_download(frame)

    def _note_download(self, chunk: frames.Chunk) -> None:
        """More chunks of this message will follow."""
        if self._outbox.downloads():
            self._wake.set()
        if chunk.offset // self._report_bytes < chunk.end // self._report_bytes:
            # By bytes and not by time, which an app could influence.
            position = pb.TransferPosition(transfer_id=self._arriving_id, offset=chunk.end)
            self._queue.send(pb.ClientFrame(arrived=position))
            self._wake.set()

    async def _settle(self, message_id: str) -> None:
        self._last_settled = message_id[: limits.MAX_ID_CHARACTERS]
        await self._on_settled(message_id)
        self._outbox.keep_only(lambda reply_id: outbox.answered_by(reply_id) in self._spool.entries)
