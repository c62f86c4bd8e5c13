"""The handler of a route without filters: passes the bytes of a session on as they arrive.

Each call of the client has one call to the aggregator, and they end together. The gate stores no message, so
client and aggregator resume their transfers as after any lost connection, also when the gate has died.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Sequence

import grpc.aio
from google.protobuf import message as protobuf_message

from edge_agent.audit import writer
from edge_agent.gate import holds, output_limit, sessions, standby, stream_audit, stream_progress
from federation.system import tasks
from federation.telemetry import logs
from federation.trust import calls
from federation.wire import denials, limits
from federation.wire import hanse_pb2 as pb
from federation.wire.bandwidth import announcement
from federation.wire.encoding import codec, frames
from federation.wire.streams import transfers

_log = logs.get_logger(__name__)

FREE_LINES, LINES_PER_MESSAGE, SECONDS_PER_LINE = 256, 8, 5.0
"""An app must not push earlier lines out of the audit log. A client may cause FREE_LINES lines, some for each
message of the hub, and one more every few seconds. Beyond that its frames wait.
"""


class Streaming:
    def __init__(self, outlet: sessions.Outlet) -> None:
        self._outlet = outlet
        self._audit = stream_audit.StreamAudit(outlet.route, outlet.directory, outlet.audit)
        self._progress = stream_progress.StreamProgress(outlet.activity)
        self._output_limit = output_limit.OutputLimit(outlet.route)
        self._opened_at = time.monotonic()
        self._granted_lines = FREE_LINES
        self._synced_lines = 0
        #: A reply is counted whole when it begins, so that no day's bytes are wasted on half of one.
        #: If delta encoding makes it shorter, the rest is refunded at its end.
        self._prepaid_bytes, self._prepaid_day = 0, outlet.now().date()

    async def run(self) -> None:
        """Stand in for a client that may be stopped. Any other needs a session only during its call."""
        if self._outlet.route.idles:
            await standby.run(self._outlet)

    async def serve(self, client: sessions.ClientCall) -> None:
        if client.copy:  # it was started under an earlier route
            raise sessions.Interrupted("the client's route has no copies now")
        try:
            self._outlet.directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            async with self._outlet.upstream.session() as aggregator:
                await client.admit()
                await tasks.together(self._pass_down(aggregator, client), self._pass_up(client, aggregator))
        except (OSError, writer.AuditError) as error:
            _log.error("state of the gate not written", error=str(error))
            self._outlet.holds.show(holds.NO_DISK)
            raise sessions.Interrupted(holds.NO_DISK.message) from error
        finally:
            self._outlet.activity.on_client_gone()
            self._refund()
            with contextlib.suppress(OSError, writer.AuditError):  # the next reply writes the line first
                self._audit.interrupt()
                await self._sync()

    async def _pass_down(self, aggregator: grpc.aio.StreamStreamCall, client: sessions.ClientCall) -> None:
        while (message := await aggregator.read()) is not grpc.aio.EOF:
            for frame in frames.aggregator_frames(message):
                self._progress.on_incoming(frame)
                if self._audit.note_incoming(frame):
                    self._granted_lines += LINES_PER_MESSAGE
            await client.write(message)

    async def _pass_up(self, client: sessions.ClientCall, aggregator: grpc.aio.StreamStreamCall) -> None:
        while (message := await client.read()) is not None:
            due_at = self._opened_at + (self._audit.lines - self._granted_lines) * SECONDS_PER_LINE
            if (delay_seconds := due_at - time.monotonic()) > 0:
                await asyncio.sleep(delay_seconds)
            try:
                message = await self._account_for(message)
            except (protobuf_message.DecodeError, codec.WireError) as error:
                self._audit.audit_stop(len(message), denials.Reason.BAD_MESSAGE, "its frames are not valid")
                raise denials.Denied(denials.Reason.BAD_MESSAGE, detail=str(error)) from error
            if message:
                await calls.write(aggregator, message)
        await aggregator.done_writing()
        await asyncio.Event().wait()  # the aggregator ends the session

    async def _account_for(self, message: bytes) -> bytes:
        """Count and audit a message of the client. Return the bytes that may leave, if any."""
        received = frames.client_frames(message)
        together = self._output_limit.filter(self._take_own_frames(received), self._outlet.now().date())
        if not together:
            return b""
        has_other_bytes = frames.serialised_bytes(together) != len(message)  # that belong to no frame
        if has_other_bytes or together != list(received):
            message = frames.serialise(together)
        chunk_bytes = sum(len(frame.data) for frame in together if isinstance(frame, frames.Chunk))
        announced_bytes = _count_announced_bytes(together)
        due_bytes = len(message) - chunk_bytes + announced_bytes
        if announced_bytes:
            self._audit.interrupt()  # if the client has given up the rest of the previous reply
            self._refund()
        day = await self._outlet.egress.spend(
            due_bytes, lambda hold: self._audit.audit_stop(due_bytes, hold.reason, hold.message)
        )
        if announced_bytes:
            self._prepaid_bytes, self._prepaid_day = announced_bytes, day
        self._audit.audit_outgoing(together)
        self._progress.on_outgoing(together)
        await self._sync()
        self._prepaid_bytes -= chunk_bytes
        if self._prepaid_bytes and not self._audit.unsent_bytes:
            self._refund()
        return message

    def _take_own_frames(self, received: Sequence[output_limit.Frame]) -> list[output_limit.Frame]:
        """Return the frames without those that only the gate may read or send, and with its limit."""
        passed: list[output_limit.Frame] = []
        for frame in received:
            kind = None if isinstance(frame, frames.Chunk) else frame.WhichOneof("body")
            if kind in ("hello", "readiness") and not isinstance(frame, frames.Chunk):
                self._outlet.activity.on_frame(frame)
            if kind == "hello" and not isinstance(frame, frames.Chunk):
                passed.append(pb.ClientFrame(hello=announcement.add_to(frame.hello, self._outlet.bandwidth)))
            elif kind not in ("readiness", "standby"):
                passed.append(frame)
        return passed

    def _refund(self) -> None:
        self._outlet.egress.refund(self._prepaid_bytes, self._prepaid_day)
        self._prepaid_bytes = 0

    async def _sync(self) -> None:
        if (lines := self._audit.lines) > self._synced_lines:
            await asyncio.to_thread(self._outlet.audit.sync)
            self._synced_lines = lines


def _count_announced_bytes(together: Sequence[pb.ClientFrame | frames.Chunk]) -> int:
    """Return how many bytes the transfers have that begin in these frames. Raises: codec.WireError."""
    begins = [
        frame.begin for frame in together if not isinstance(frame, frames.Chunk) and frame.HasField("begin")
    ]
    for begin in begins:
        codec.check_size("transfer id", len(begin.transfer_id), limits.MAX_ID_CHARACTERS, "characters")
        if begin.offset > begin.total_bytes:
            raise transfers.OffsetMismatch(begin.transfer_id, begin.total_bytes, begin.offset)
    return sum(begin.total_bytes - begin.offset for begin in begins)
