"""The client's side of the gRPC method Exchange.Session: connects, reconnects, and loses no message.

The ClientApp runs on the main thread. Meanwhile the link exchanges frames with the aggregator, on an event
loop in a separate thread. It handles transfers and frames, not the meaning of messages. `dialer` opens its
calls, `downloads` assembles what arrives, and an outbox keeps each reply until it is confirmed.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import random
import threading
from collections.abc import Callable, Iterable
from typing import NoReturn

from flwr.app import Message

from edge_agent.client.connection import app_output, dialer, downloads, shared_arrays
from edge_agent.client.connection.dialer import End as End
from federation.system import failpoints, tasks
from federation.system.version import VERSION
from federation.telemetry import logs
from federation.trust import calls, credentials
from federation.wire import hanse_pb2 as pb
from federation.wire import protocol
from federation.wire.encoding import codec, encoders, frames
from federation.wire.messages import texts
from federation.wire.streams import acknowledgements, outbox, pacing, transfers

import grpc  # isort: skip  (after federation.trust, which sets gRPC's TLS versions)
import grpc.aio  # isort: skip

log = logs.get_logger(__name__)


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
        shared: shared_arrays.SharedArrays | None = None,
        output: app_output.Lines | None = None,
    ) -> None:
        """Store the callbacks. They are called on the link's thread and must not block.

        on_confirmed: receives the transfer id of each reply that the aggregator has confirmed.
        on_withdrawn: receives the id of each message whose reply is no longer needed.
        on_overdue: receives `hang_seconds` with each such message.
        loop: one that many links share. The caller then awaits `run` on it, in place of `start`.
        shared: the arrays that all links on that loop have received.
        output: the app's lines, which are sent if the aggregator and the gate want them.
        """
        self._dialer = dialer.Dialer(address, server_name, credential_directory, rng)
        self._on_end = on_end
        self._on_confirmed = on_confirmed
        self._on_withdrawn = on_withdrawn
        self._on_overdue = on_overdue
        self._last_settled = ""
        self.encoding = pb.ReplyEncoding()
        """How the aggregator wants replies. Any thread may read it."""
        self._outbox = outbox.Outbox(
            receiver_holds=False,
            encoders=lambda reply, _: encoders.for_reply(reply) if self.encoding.differences else {},
        )
        self._frame_queue = outbox.FrameQueue(self._outbox, lambda begin: pb.ClientFrame(begin=begin))
        self._loop = loop or asyncio.new_event_loop()
        self._wake = asyncio.Event()
        self.downloads = downloads.Downloads(
            on_message=on_message, confirm=self._confirm, shared=shared, clock=self._loop.time
        )
        self._output = app_output.Batches(output, self._loop.time)
        self._confirmations = acknowledgements.Confirmations(self._frame_queue, self._wake.set)
        self._failure: pb.ClientFailure | None = None
        self._readiness: pb.StopReadiness | None = None
        self._overwritten_file = ""
        self._lacks_storage = False
        self.has_ended = threading.Event()
        """Is set when the session has ended permanently."""
        self._created_at = self._loop.time()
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
        if (output := self._output.take_last()) is not None:
            self._failure.output.CopyFrom(output)

    def send(self, reply: codec.OutgoingMessage) -> None:
        """Send a reply, now or when the link is up again. Thread-safe, also before `start`.

        A reply that is already queued or confirmed is not sent again.
        """
        self._post(self._put, reply)

    def send_log(self, lines: Iterable[str]) -> None:
        """Send lines of the log. Lines that are written while the link is down are lost."""
        frame = pb.ClientFrame(log=pb.LogLines(lines=lines))
        self._post(self._send_frame, frame)

    def report_lost_state(self, has_lost_work: bool) -> None:
        """Tell the aggregator that a restart has reset a part of the app's state.

        has_lost_work: that part is more than random generators, and no change of the data has caused it.
        """
        notice = pb.LogLines(lacks_state=True, has_lost_work=has_lost_work)
        self._post(self._send_frame, pb.ClientFrame(log=notice))

    def report_reset_variables(self, names: list[str]) -> None:
        """Tell the aggregator which module variables of a ClientApp a restart has reset."""
        self._post(self._send_frame, pb.ClientFrame(log=pb.LogLines(reset_variables=names)))

    def report_storage(self, is_lacking: bool) -> None:
        """Tell the aggregator whether a reply waits until the app's state can be saved."""
        self._lacks_storage = is_lacking
        self._post(self._send_storage)

    def _send_storage(self) -> None:
        self._send_frame(pb.ClientFrame(log=pb.LogLines(lacks_storage=self._lacks_storage)))

    def report_restarted_script(self) -> None:
        """Tell the aggregator that a script has restarted, and that state unknown to Hanse may differ."""
        self._post(self._send_frame, pb.ClientFrame(log=pb.LogLines(has_restarted_script=True)))

    def declare_stoppable(self) -> None:
        """Tell the gate that the agent may stop this client. Call it after loading, before `start`."""
        self._readiness = pb.StopReadiness(loading_seconds=self._loop.time() - self._created_at)

    def report_unsaved_variables(self, names: list[str]) -> None:
        """Take that back, because a stop would lose a part of the app's state."""
        if self._readiness is not None and not self._readiness.has_unsaved_variables:
            log.warning("cannot stop when idle, because variables cannot be saved", name=", ".join(names))
            self._readiness.has_unsaved_variables = True
            self._post(self._send_frame, pb.ClientFrame(readiness=self._readiness))

    def report_obstacle(self, obstacle: str) -> None:
        """Take it back too, because a restart could not restore this, such as a script's open file."""
        if self._readiness is not None and not self._overwritten_file:
            self._overwritten_file = os.fsencode(obstacle).decode(errors="replace")
            log.warning("cannot stop when idle, because a restart would differ", name=self._overwritten_file)
            self._post(self._send_overwritten_file)

    def _send_overwritten_file(self) -> None:
        """Use a frame that ends at the gate, because a hello goes on to the hub."""
        readiness = pb.StopReadiness(overwritten_file=self._overwritten_file)
        self._send_frame(pb.ClientFrame(readiness=readiness))

    def stop(self) -> None:
        """Close the connection without a goodbye, as if the process had crashed."""
        self._post(lambda: self._sessions and self._sessions.cancel())

    def _post(self, call: Callable[..., object], *arguments: object) -> None:
        # The loop is closed once the session has ended; then there is nothing to send.
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(call, *arguments)

    def _put(self, outgoing: codec.OutgoingMessage) -> None:
        self._output.flush()  # the training may end with this reply, so the lines go first
        self._outbox.put(outgoing)
        self._wake.set()

    def _send_frame(self, frame: pb.ClientFrame) -> None:
        self._frame_queue.send(frame)
        self._wake.set()

    # -- the thread ------------------------------------------------------------------------------

    async def run(self) -> End:
        """Keep a session open. Return why it has ended permanently."""
        self._sessions = asyncio.create_task(self._dialer.run(self._run_session, self._on_link_lost))
        try:
            return await self._sessions
        except asyncio.CancelledError:
            return End("Stopped", "the client was stopped")
        except Exception as error:  # an error in this thread must not leave the process waiting for ever
            log.exception("link failed")
            return End("InternalError", f"the client's link failed: {error}", failed=True)
        finally:
            self.has_ended.set()

    def _run_thread(self) -> None:
        asyncio.set_event_loop(self._loop)
        try:
            end = self._loop.run_until_complete(self.run())
        finally:
            if leftovers := asyncio.all_tasks(self._loop):  # tasks of gRPC, which end by themselves
                self._loop.run_until_complete(asyncio.wait(leftovers, timeout=calls.STATUS_SECONDS))
            self._loop.close()
        self._on_end(end)

    async def _run_session(self, call: grpc.aio.StreamStreamCall) -> End | None:
        if self._failure is not None:
            return await self._report_failure(call, self._failure)
        return await self._exchange(call)

    def _on_link_lost(self) -> None:
        self.downloads.on_link_lost()
        self._outbox.link_lost()

    async def _report_failure(self, call: grpc.aio.StreamStreamCall, failure: pb.ClientFailure) -> End:
        await call.write([pb.ClientFrame(failure=failure)])
        await call.done_writing()
        while await call.read() is not grpc.aio.EOF:
            pass
        return End(failure.reason, failure.message, failed=True)

    async def _exchange(self, call: grpc.aio.StreamStreamCall) -> End | None:
        hello = pb.ClientHello(
            protocol=pb.ProtocolRange(oldest=protocol.OLDEST, newest=protocol.NEWEST),
            held=self.downloads.list_held_digests(),
            receiving=self.downloads.incoming.position,
            warm=True,
            knows_differences=True,
            resizes_chunks=True,
            version=VERSION,
            last_settled=self._last_settled,
            output_offer=self._output.offer,
            readiness=self._readiness,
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
        self._on_welcome(first.welcome, greeted_at)
        reader = asyncio.create_task(self._read(call))
        await tasks.together(reader, self._write(call), self._output.watch(self._wake.set))
        return reader.result()

    def _on_welcome(self, welcome: pb.ClientWelcome, greeted_at: float) -> None:
        receiving = welcome.receiving if welcome.HasField("receiving") else None
        self.encoding, self.downloads.reports_positions = welcome.encoding, welcome.wants_positions
        waiting = self._outbox.waiting
        pace = pacing.agreed(welcome, greeted_at, self._loop.time)
        self._outbox.link_up(receiving, chunk_bytes=welcome.chunk_bytes, pace=pace)
        self._confirmations.short_wait_seconds = welcome.short_wait_seconds
        # The aggregator has these replies, but their confirmations were lost with an earlier connection.
        for transfer_id in sorted(waiting - self._outbox.waiting):
            self._settle_reply(transfer_id)
        self._dialer.reset_backoff()
        failpoints.reach("client.link-up")
        log.info("link up", node_id=welcome.node_id, protocol=welcome.protocol)
        self._output.is_wanted = welcome.wants_output
        if self._overwritten_file:
            self._send_overwritten_file()
        if self._lacks_storage:
            self._send_storage()

    async def _write(self, call: grpc.aio.StreamStreamCall) -> NoReturn:
        while True:
            self._wake.clear()
            if (position := self.downloads.unsent_position) is not None:
                self.downloads.unsent_position = None
                await calls.write(call, [pb.ClientFrame(arrived=position)])
            if (output := self._output.take_due()) is not None:
                self._frame_queue.send(pb.ClientFrame(output=output))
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
            while together:  # keep no chunk while waiting, because a pool has hundreds of idle links
                if (end := self._on_frame(together.pop(0))) is not None:
                    return end
        return None

    def _on_frame(self, frame: pb.AggregatorFrame | frames.Chunk) -> End | None:
        if isinstance(frame, frames.Chunk):
            self.downloads.on_chunk(frame)
            may_send_more = self.downloads.incoming.arrived_bytes and self._outbox.downloads()
            if may_send_more or self.downloads.unsent_position is not None:
                self._wake.set()
            return None
        match frame.WhichOneof("body"):
            case "encoding":
                self.encoding = frame.encoding
            case "begin":
                self.downloads.on_begin(frame.begin)
            case "arrived":
                self._outbox.arrived(frame.arrived)
                self._wake.set()
            case "received":
                if self._outbox.received(frame.received):
                    failpoints.reach("client.reply-confirmed")
                    self._settle_reply(frame.received.transfer_id)
            case "withdrawn":
                self._last_settled = frame.withdrawn.message_id
                self._on_withdrawn(frame.withdrawn.message_id)
                self._on_overdue(frame.withdrawn.hang_seconds)
            case "stopped":
                log.warning("the gate stopped a reply", detail=frame.stopped)
            case "goodbye":
                return End(frame.goodbye.reason, frame.goodbye.message)
        return None

    def _settle_reply(self, transfer_id: str) -> None:
        self._last_settled = outbox.answered_by(transfer_id) or ""
        self._on_confirmed(transfer_id)

    def _confirm(self, transfer_id: str, total_bytes: int) -> None:
        received = pb.TransferReceived(transfer_id=transfer_id)
        self._confirmations.add(pb.ClientFrame(received=received), total_bytes)
