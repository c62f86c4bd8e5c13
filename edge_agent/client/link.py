"""The client's side of the gRPC method Exchange.Session: connects, reconnects, and loses no message.

The ClientApp runs on the main thread. Meanwhile the link exchanges frames with the aggregator, on an event
loop in a separate thread. It handles transfers and frames, not the meaning of messages.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import random
import threading
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import NoReturn

from flwr.app import Array, Message

from edge_agent.client import app_output, config
from federation.flower import arrays as flower_arrays
from federation.flower import messages as flower_messages
from federation.system import allocator, failpoints, tasks
from federation.telemetry import logs
from federation.trust import calls, credentials, directory
from federation.wire import (
    acknowledgements,
    codec,
    delta_encoding,
    denials,
    encoders,
    exchange_call,
    frames,
    outbox,
    pacing,
    protocol,
    texts,
    transfers,
)
from federation.wire import hanse_pb2 as pb

import grpc  # isort: skip  (after federation.trust, which sets gRPC's TLS versions)
import grpc.aio  # isort: skip

log = logs.get_logger(__name__)

FIRST_RETRY_SECONDS = 0.1
LONGEST_RETRY_SECONDS = 10.0

POLL_SECONDS = 5.0
"""How often a client that waits for admission checks for a new certificate. gRPC keeps connecting with the
old one.
"""

POSITION_SECONDS = 0.5
"""How often the aggregator learns how far a download is. Megabytes of what it has sent are in buffers."""


_RENEWED_BY_AGENT = frozenset({denials.Reason.CERTIFICATE_EXPIRED})
"""Denials that the aggregator does not withdraw, but that the edge agent resolves by itself."""


@dataclass(frozen=True)
class End:
    """Why the session has ended permanently."""

    reason: str
    message: str
    failed: bool = False

    @property
    def exit_status(self) -> int:
        """The exit status of the client. It tells the agent whether to start the client again."""
        if self.reason == denials.Reason.SESSION_REPLACED:
            return config.REPLACED
        return 1 if self.failed else 0


@dataclass
class _Arriving:
    """Arrays of the message that is being received, and of the last message that had arrays."""

    parts: dict[bytes, list[memoryview]] = field(default_factory=dict)
    received: dict[bytes, bytes] = field(default_factory=dict)
    cached: dict[bytes, bytes] = field(default_factory=dict)
    needs_held: bool = False
    total_bytes: int = 0
    reported_at: float = 0.0


class ExchangeLink:
    """One client's connection to its aggregator, until the aggregator says goodbye."""

    def __init__(
        self,
        address: str,
        server_name: str,
        credential_directory: credentials.CredentialDirectory,
        *,
        on_message: Callable[[Message], None],
        on_end: Callable[[End], None],
        on_confirmed: Callable[[str], None] = lambda _: None,
        on_withdrawn: Callable[[str], None] = lambda _: None,
        on_overdue: Callable[[float], object] = lambda _: None,
        rng: random.Random,
        loop: asyncio.AbstractEventLoop | None = None,
        share: Callable[[bytes, bytes], bytes] = lambda _, content: content,
        output: app_output.Lines | None = None,
    ) -> None:
        """Store the callbacks. They are called on the link's thread and must not block.

        on_confirmed: receives the transfer id of each reply that the aggregator has confirmed.
        on_withdrawn: receives the id of each message whose reply is no longer needed.
        on_overdue: receives `hang_seconds` with each such message.
        loop: one that many links share. The caller then awaits `run` on it, in place of `start`.
        share: takes a received array's digest and bytes, and may return an equal object.
        output: the app's lines, which are sent if the aggregator and the gate want them.
        """
        self._address = address
        self._server_name = server_name
        self._credentials = credential_directory
        self._on_message = on_message
        self._on_end = on_end
        self._on_confirmed = on_confirmed
        self._on_withdrawn = on_withdrawn
        self._on_overdue = on_overdue
        self._last_settled = ""
        self._rng = rng
        self._share = share
        self._arriving = _Arriving()
        self._incoming = transfers.Incoming(
            cached=self._arriving.cached.__contains__,
            sink_factory=self._sink,
            decode=functools.partial(delta_encoding.decode, base_of=self._arriving.cached.get),
        )
        self.encoding = pb.ReplyEncoding()
        """How the aggregator wants replies. Any thread may read it."""
        self._reports_positions = False
        self._position: pb.TransferPosition | None = None
        """The next position to report. Only the latest waits, and only for the current session."""
        self._outbox = outbox.Outbox(
            receiver_holds=False,
            encoders=lambda reply, _: encoders.for_reply(reply) if self.encoding.differences else {},
        )
        self._frame_queue = outbox.FrameQueue(self._outbox, lambda begin: pb.ClientFrame(begin=begin))
        self._loop = loop or asyncio.new_event_loop()
        self._wake = asyncio.Event()
        self._output, self._output_pace = output, app_output.Pace(self._loop.time)
        self._wants_output = self._is_output_due = False
        self._confirmations = acknowledgements.Confirmations(self._frame_queue, self._wake.set)
        self._failure: pb.ClientFailure | None = None
        self._retry_seconds = FIRST_RETRY_SECONDS
        self._sessions: asyncio.Task[End] | None = None
        self._thread = threading.Thread(target=self._run_thread, name="exchange", daemon=True)

    def start(self) -> None:
        """Start the thread, which connects to the aggregator."""
        self._thread.start()

    def join(self) -> None:
        """Wait until the session has ended permanently."""
        self._thread.join()

    def refuse(self, reason: str, message: str) -> None:
        """Report, in place of the first hello, that the client cannot work. Call it before `start`."""
        self._failure = texts.fitted(pb.ClientFailure(reason=reason, message=message))
        if self._output is not None:
            self._output.finish_lines()
            if self._output:
                self._failure.output.CopyFrom(self._output.take())

    def send(self, reply: codec.OutgoingMessage) -> None:
        """Send a reply, now or when the link is up again. Thread-safe, also before `start`.

        A reply that is already queued or confirmed is not sent again.
        """
        self._post(self._put, reply)

    def send_log(self, lines: Iterable[str]) -> None:
        """Send lines of the log. Lines that are written while the link is down are lost."""
        frame = pb.ClientFrame(log=pb.LogLines(lines=lines))
        self._post(self._send_frame, frame)

    def stop(self) -> None:
        """Close the connection without a goodbye, as if the process had crashed."""
        self._post(lambda: self._sessions and self._sessions.cancel())

    def _post(self, call: Callable[..., object], *arguments: object) -> None:
        # The loop is closed once the session has ended; then there is nothing to send.
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(call, *arguments)

    def _put(self, outgoing: codec.OutgoingMessage) -> None:
        if self._output is not None:  # the training may end with this reply, so the lines go first
            self._output.finish_lines()
            self._is_output_due = True
        self._outbox.put(outgoing)
        self._wake.set()

    def _send_frame(self, frame: pb.ClientFrame) -> None:
        self._frame_queue.send(frame)
        self._wake.set()

    # -- the thread ------------------------------------------------------------------------------

    async def run(self) -> End:
        """Keep a session open. Return why it has ended permanently."""
        self._sessions = asyncio.create_task(self._run_sessions())
        try:
            return await self._sessions
        except asyncio.CancelledError:
            return End("Stopped", "the client was stopped")
        except Exception as error:  # an error in this thread must not leave the process waiting for ever
            log.exception("link failed")
            return End("InternalError", f"the client's link failed: {error}", failed=True)

    def _run_thread(self) -> None:
        asyncio.set_event_loop(self._loop)
        try:
            end = self._loop.run_until_complete(self.run())
        finally:
            if leftovers := asyncio.all_tasks(self._loop):  # tasks of gRPC, which end by themselves
                self._loop.run_until_complete(asyncio.wait(leftovers, timeout=calls.STATUS_SECONDS))
            self._loop.close()
        self._on_end(end)

    async def _run_sessions(self) -> End:
        while True:
            try:
                stamp = self._credentials.stamp()
                async with self._credentials.channel(
                    self._address, self._server_name, exchange_call.CHANNEL_OPTIONS
                ) as channel:
                    end = await self._session(channel, stamp)
                if end is not None:
                    return end
            except grpc.aio.AioRpcError as error:
                denied = denials.from_rpc_error(error)
                if denied is not None and not denied.may_retry and denied.reason not in _RENEWED_BY_AGENT:
                    return End(denied.reason, denied.message, failed=True)
                log.warning(
                    "link lost",
                    code=error.code().name,
                    detail=error.details(),
                    retry_seconds=self._retry_seconds,
                )
            except (codec.WireError, asyncio.InvalidStateError, directory.CredentialsUnusable) as error:
                # grpc.aio raises InvalidStateError for a write to a call that has ended.
                log.warning("link broken off", detail=str(error))
            finally:
                self._position = None
                self._incoming.link_lost()
                self._outbox.link_lost()
            await asyncio.sleep(self._retry_seconds * self._rng.uniform(0.5, 1.0))
            self._retry_seconds = min(self._retry_seconds * 2, LONGEST_RETRY_SECONDS)

    async def _session(self, channel: grpc.aio.Channel, stamp: tuple[object, ...]) -> End | None:
        """Run one session. Return why it ended permanently, or None to connect again."""
        session = channel.stream_stream(
            exchange_call.METHOD,
            request_serializer=frames.serialise,
            response_deserializer=frames.aggregator_frames,
        )
        call = session(wait_for_ready=True)
        try:
            if not await self._admitted(call, stamp):
                return None
            if self._failure is not None:
                return await self._report_failure(call, self._failure)
            return await self._exchange(call)
        finally:
            call.cancel()

    async def _admitted(self, call: grpc.aio.StreamStreamCall, stamp: tuple[object, ...]) -> bool:
        """Wait until the aggregator admits this call. False: there is a new certificate to connect with."""
        admitted = asyncio.ensure_future(calls.admitted(call))
        try:
            while not (await asyncio.wait({admitted}, timeout=POLL_SECONDS))[0]:
                if self._credentials.stamp() != stamp:
                    log.info("connecting with another certificate")
                    return False
            admitted.result()
            return True
        finally:
            admitted.cancel()

    async def _report_failure(self, call: grpc.aio.StreamStreamCall, failure: pb.ClientFailure) -> End:
        await call.write([pb.ClientFrame(failure=failure)])
        await call.done_writing()
        while await call.read() is not grpc.aio.EOF:
            pass
        return End(failure.reason, failure.message, failed=True)

    async def _exchange(self, call: grpc.aio.StreamStreamCall) -> End | None:
        hello = pb.ClientHello(
            protocol=pb.ProtocolRange(oldest=protocol.OLDEST, newest=protocol.NEWEST),
            held=list(self._arriving.cached),
            receiving=self._incoming.position,
            warm=True,
            knows_differences=True,
            reports_positions=True,
            can_pace=True,
            last_settled=self._last_settled,
            output_offer=pb.OUTPUT_OFFER_NONE if self._output is None else pb.OUTPUT_OFFER_LINES,
        )
        greeted_at = self._loop.time()
        await call.write([pb.ClientFrame(hello=hello)])
        opening = await call.read()
        if opening is grpc.aio.EOF:
            return None
        if len(opening) != 1:
            raise transfers.TransferError("the aggregator's first frame comes alone")
        (first,) = opening
        if isinstance(first, frames.Chunk):
            raise transfers.TransferNotBegun(first.offset)
        if first.WhichOneof("body") == "goodbye":
            return End(first.goodbye.reason, first.goodbye.message)
        receiving = first.welcome.receiving if first.welcome.HasField("receiving") else None
        self.encoding, self._reports_positions = first.welcome.encoding, first.welcome.wants_positions
        waiting = self._outbox.waiting
        pace = pacing.agreed(first.welcome, greeted_at, self._loop.time)
        self._outbox.link_up(receiving, chunk_bytes=first.welcome.chunk_bytes, pace=pace)
        self._confirmations.short_wait_seconds = first.welcome.short_wait_seconds
        # its confirmation was lost with an earlier connection
        for transfer_id in sorted(waiting - self._outbox.waiting):
            self._confirmed(transfer_id)
        self._retry_seconds = FIRST_RETRY_SECONDS
        failpoints.reach("client.link-up")
        log.info("link up", node_id=first.welcome.node_id, protocol=first.welcome.protocol)
        self._wants_output = first.welcome.wants_output
        reader = asyncio.create_task(self._read(call))
        await tasks.together(reader, self._write(call), self._watch_output())
        return reader.result()

    async def _watch_output(self) -> None:
        """Let lines leave while the app works. It never returns."""
        while self._output is not None:
            if not self._wants_output:
                self._output.take()  # they must not leave later, under another rule
            elif self._output and self._output_pace.take_turn():
                self._is_output_due = True
                self._wake.set()
            await asyncio.sleep(app_output.POLL_SECONDS)
        await asyncio.Event().wait()

    def _queue_output(self) -> None:
        if self._is_output_due and self._output:
            output = self._output.take()
            if self._wants_output:
                self._frame_queue.send(pb.ClientFrame(output=output))
        self._is_output_due = False

    async def _write(self, call: grpc.aio.StreamStreamCall) -> NoReturn:
        while True:
            self._wake.clear()
            if self._position is not None:
                position, self._position = self._position, None
                await calls.write(call, [pb.ClientFrame(arrived=position)])
            self._queue_output()
            together = self._frame_queue.next()
            if together:
                await calls.write(call, together)
                frame_kinds = {
                    frame.WhichOneof("body") for frame in together if not isinstance(frame, frames.Chunk)
                }
                if "begin" in frame_kinds:
                    failpoints.reach("client.reply-begins")
                if "received" in frame_kinds:
                    failpoints.reach("client.message-confirmed")
            else:
                await self._wake.wait()

    async def _read(self, call: grpc.aio.StreamStreamCall) -> End | None:
        while (together := await call.read()) is not grpc.aio.EOF:
            for frame in together:
                if (end := self._take(frame)) is not None:
                    return end
        return None

    def _take(self, frame: pb.AggregatorFrame | frames.Chunk) -> End | None:
        if isinstance(frame, frames.Chunk):
            self._act(self._incoming.chunk(frame))
            self._report_position()
            if self._incoming.arrived_bytes and self._outbox.downloads():
                self._wake.set()
            return None
        match frame.WhichOneof("body"):
            case "encoding":
                self.encoding = frame.encoding
            case "begin":
                self._arriving.needs_held = frame.begin.needs_held
                self._arriving.total_bytes = frame.begin.total_bytes
                self._arriving.reported_at = self._loop.time()
                self._act(self._incoming.begin(frame.begin))
            case "arrived":
                self._outbox.arrived(frame.arrived)
                self._wake.set()
            case "received":
                if self._outbox.received(frame.received):
                    failpoints.reach("client.reply-confirmed")
                    self._confirmed(frame.received.transfer_id)
            case "withdrawn":
                self._last_settled = frame.withdrawn.message_id
                self._on_withdrawn(frame.withdrawn.message_id)
                self._on_overdue(frame.withdrawn.hang_seconds)
            case "goodbye":
                return End(frame.goodbye.reason, frame.goodbye.message)
        return None

    def _confirmed(self, transfer_id: str) -> None:
        self._last_settled = outbox.answered_by(transfer_id) or ""
        self._on_confirmed(transfer_id)

    def _report_position(self) -> None:
        is_due = self._loop.time() >= self._arriving.reported_at + POSITION_SECONDS
        if self._reports_positions and is_due and self._incoming.arrived_bytes:
            self._arriving.reported_at = self._loop.time()
            self._position = self._incoming.position
            self._wake.set()

    def _act(self, happened: list[transfers.Event]) -> None:
        for event in happened:
            match event:
                case codec.HeaderReceived(header) if not self._arriving.needs_held:
                    self._free_for(header)
                case codec.MessageReceived(header):
                    self._received(header)
                    self._confirm(header.message_id)
                case transfers.TransferRepeated(transfer_id):
                    self._confirm(transfer_id)
                case codec.ArrayReceived(digest):
                    content = b"".join(self._arriving.parts.pop(digest, ()))
                    self._arriving.received[digest] = self._share(digest, content)
                case transfers.TransferAbandoned():
                    self._arriving.parts.clear()
                    self._arriving.received.clear()

    def _free_for(self, header: pb.MessageHeader) -> None:
        """Free the arrays of the last message that this one does not have, before its own need memory."""
        if needed_digests := codec.distinct_entries(header).keys():
            freed_bytes = 0
            for digest in self._arriving.cached.keys() - needed_digests:
                freed_bytes += len(self._arriving.cached.pop(digest))
            if freed_bytes >= flower_arrays.SPOOL_FROM_BYTES:
                allocator.return_free_pages()

    def _received(self, header: pb.MessageHeader) -> None:
        """Assemble the message. Afterwards only its arrays are held for later messages."""
        digests = codec.distinct_entries(header)
        arrays_by_digest = self._arriving.cached | self._arriving.received
        received_bytes = sum(map(len, self._arriving.received.values()))
        self._arriving.received.clear()

        def array_of(entry: pb.ArrayEntry) -> Array:
            data = arrays_by_digest.get(entry.digest, b"")
            shape = tuple(entry.shape)
            return flower_arrays.ReceivedArray(entry.dtype, shape, entry.serialization, data, entry.digest)

        message = flower_messages.to_flower(header, array_of)
        if digests:
            self._arriving.cached.clear()
            self._arriving.cached.update({digest: arrays_by_digest.get(digest, b"") for digest in digests})
        if received_bytes >= flower_arrays.SPOOL_FROM_BYTES:
            allocator.return_free_pages()  # of the parts from which the arrays were joined
        failpoints.reach("client.message-received")
        self._on_message(message)

    def _sink(self, entry: pb.ArrayEntry) -> codec.Sink:
        # These are views of the frames that gRPC received. Joining them is the only copy.
        parts: list[memoryview] = []
        self._arriving.parts[entry.digest] = parts
        return parts.append

    def _confirm(self, transfer_id: str) -> None:
        received = pb.TransferReceived(transfer_id=transfer_id)
        self._confirmations.add(pb.ClientFrame(received=received), self._arriving.total_bytes)
