"""The aggregator's stream to the coordinator: sends progress; receives the roster, rules and the request to
stop.

Only the coordinator writes a training's status and decides which clusters take part. The link reconnects
after a lost connection, and the training continues meanwhile.
"""

from __future__ import annotations

import asyncio
import contextlib
import pathlib
import random
import shutil
import socket
from collections.abc import Callable

from cryptography.hazmat.primitives.asymmetric import ec

from coordinator.aggregator import config as aggregator_config
from coordinator.aggregator import final_report, hub_messages
from coordinator.aggregator.recording import rounds_file
from federation.system import version
from federation.telemetry import logs
from federation.trust import calls, connection_errors, credentials, directory, following, keys
from federation.wire import denials, protocol
from federation.wire import hanse_pb2 as pb
from federation.wire.messages import texts
from federation.wire.network import addresses, keepalive

import grpc  # isort: skip  (after federation.trust, which sets gRPC's TLS versions)
import grpc.aio  # isort: skip

from federation.wire import hanse_pb2_grpc as pb_grpc  # isort: skip

log = logs.get_logger(__name__)

REPORT_INTERVAL_SECONDS = 0.25
"""The shortest time between two reports. Users cannot read faster, and the hub needs 10 ms for each."""

SECONDS_PER_CLUSTER = 0.005
"""The hub plans and writes the status of every cluster after a report. With a thousand clusters there is one
report in five seconds, and the hub's work for each cluster is the same as with fifty.
"""

FIRST_RETRY_SECONDS = 0.2
LONGEST_RETRY_SECONDS = 10.0

CHANNEL_OPTIONS = (
    *keepalive.options(10, 5),
    ("grpc.keepalive_permit_without_calls", 1),
    ("grpc.http2.max_pings_without_data", 0),
)
"""A dead connection is detected early enough to report the end of the training on the next one:
`delivery_seconds` is twice as long.
"""

STATUS_WAIT_SECONDS = 1.0
"""After a failed write, how long to wait for the reader, which receives the reason why the session ended."""


class _SessionClosedError(Exception):
    """The coordinator ended the stream without a reason. Reconnect."""

    def __init__(self) -> None:
        super().__init__("the hub closed the session")


class CoordinatorLink:
    """Keeps one Progress.Session open until the training has ended."""

    def __init__(
        self,
        address: str,
        server_name: str,
        credential_directory: credentials.CredentialDirectory,
        *,
        hello: pb.AggregatorHello,
        report: Callable[[bool], hub_messages.Progress],
        on_directive: Callable[[pb.AggregatorDirective], None],
        rng: random.Random,
        history: rounds_file.RoundsFile | None = None,
        follower: following.Follower | None = None,
        journal_directory: pathlib.Path | None = None,
    ) -> None:
        """Store the callbacks.

        report: returns the current state. With True, it includes what earlier reports contained, because they
            may have been lost.
        on_directive: called on the event loop.
        history: the finished rounds, which are sent to hubs that store them.
        follower: learns the hub's trust bundle, and knows the aggregator's.
        journal_directory: each report has the space of its disk.
        """
        self._address = address
        self._server_name = server_name
        self._credentials = credential_directory
        self._hello = hello
        self._report = report
        self._on_directive = on_directive
        self._rng = rng
        self._history = history
        self._journal_directory = journal_directory
        self._follower = follower or following.Follower()
        self._reported_bundle = ""
        self._position: int | None = None
        """Where the rounds begin that the hub lacks; None unless it has said that it stores them."""
        self._welcomed = asyncio.Event()
        self._changed = asyncio.Event()
        self._finished: final_report.Finished | None = None
        self._ends = asyncio.Event()
        self._delivered = asyncio.Event()
        self._result_sent = False
        """Whether the end of the training was written completely in this session."""
        self._retry_seconds = FIRST_RETRY_SECONDS

    def changed(self) -> None:
        """The state has changed, so a report is due."""
        self._changed.set()

    def finish(self, finished: final_report.Finished) -> None:
        """Report the end of the training, after a last progress report."""
        self._finished = finished
        self._ends.set()
        self._changed.set()

    async def delivered(self) -> None:
        """Wait until the coordinator has read the end of the training."""
        await self._delivered.wait()

    async def run(self) -> None:
        """Run until the end of the training is delivered. Raises: Denied if a retry cannot help."""
        while not self._delivered.is_set():
            try:
                async with self._credentials.channel(
                    self._address, self._server_name, CHANNEL_OPTIONS
                ) as channel:
                    await self._session(channel)
            except grpc.aio.AioRpcError as error:
                denied = denials.from_rpc_error(error)
                if denied is not None and not denied.may_retry:
                    raise denials.Denied(denied) from error
                log.warning("hub link lost", code=error.code().name, detail=error.details())
            except (_SessionClosedError, asyncio.InvalidStateError, directory.CredentialsUnusable) as error:
                # grpc.aio raises InvalidStateError for a write to a call that has ended.
                log.warning("hub link lost", detail=str(error))
            if not self._delivered.is_set():
                await asyncio.sleep(self._retry_seconds * self._rng.uniform(0.5, 1.0))
                self._retry_seconds = min(self._retry_seconds * 2, LONGEST_RETRY_SECONDS)

    async def _session(self, channel: grpc.aio.Channel) -> None:
        call = pb_grpc.ProgressStub(channel).Session(wait_for_ready=True)
        self._welcomed.clear()
        self._position = None
        tasks: set[asyncio.Task[None]] = set()
        try:
            with connection_errors.report_failures(
                channel, lambda why: log.warning("hub not reached", error=why)
            ):
                await calls.admitted(call)
            self._follower.announce("")
            self._hello.bundle_sha256 = self._reported_bundle = self._follower.held
            await call.write(pb.AggregatorMessage(hello=self._hello))
            self._changed.set()
            reader, writer = asyncio.create_task(self._read(call)), asyncio.create_task(self._write(call))
            tasks = {reader, writer}
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_EXCEPTION)
            if reader not in done:  # the write failed, and the reader may know why
                await asyncio.wait({reader}, timeout=STATUS_WAIT_SECONDS)
            for task in (reader, writer):
                if task.done():
                    task.result()
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            call.cancel()

    async def _read(self, call: grpc.aio.StreamStreamCall) -> None:
        while (directive := await call.read()) is not grpc.aio.EOF:
            self._retry_seconds = FIRST_RETRY_SECONDS
            if directive.HasField("welcome"):
                await self._begin_rounds(directive.welcome)
            elif directive.HasField("bundle"):
                self._follower.announce(directive.bundle.sha256)
                self._changed.set()
            self._on_directive(directive)
        if not self._result_sent:
            raise _SessionClosedError
        # The coordinator closes the stream after it has read the end.
        self._delivered.set()

    async def _begin_rounds(self, welcome: pb.AggregatorWelcome) -> None:
        if self._history is not None and welcome.HasField("recorded"):
            self._position = await asyncio.to_thread(
                self._history.position_after, welcome.recorded.last, welcome.recorded.digest
            )
        self._welcomed.set()
        self._changed.set()

    async def _write_rounds(self, call: grpc.aio.StreamStreamCall, *, all_of_them: bool) -> None:
        """Send the next rounds that the hub lacks. Reports may come between the parts."""
        if all_of_them:  # before the welcome it is not known what the hub lacks
            await self._welcomed.wait()
        while (
            self._history is not None and self._position is not None and self._position < self._history.size
        ):
            part, self._position = self._history.read(self._position)
            if not part:  # the file was shortened from outside
                return
            await call.write(pb.AggregatorMessage(rounds=pb.RoundHistory(records=part)))
            if not all_of_them:
                if self._position < self._history.size:
                    self._changed.set()
                return

    def _add_disk(self, report: pb.ProgressReport) -> None:
        if self._journal_directory is not None:
            with contextlib.suppress(OSError):  # the journal reports a failing disk itself
                usage = shutil.disk_usage(self._journal_directory)
                report.disk_free_bytes, report.disk_total_bytes = usage.free, usage.total

    async def _write(self, call: grpc.aio.StreamStreamCall) -> None:
        self._result_sent, is_full_report = False, True
        while True:
            await self._changed.wait()
            self._changed.clear()
            finished = self._finished
            report = hub_messages.progress_to_wire(self._report(is_full_report))
            self._add_disk(report)
            await call.write(texts.fitted(pb.AggregatorMessage(report=report)))
            is_full_report = False
            if self._follower.announced == self._follower.held != self._reported_bundle:
                self._reported_bundle = self._follower.held
                await call.write(pb.AggregatorMessage(bundle=pb.TrustBundle(sha256=self._reported_bundle)))
            await self._write_rounds(call, all_of_them=finished is not None)
            if finished is not None:
                end = hub_messages.finished_to_wire(finished)
                await call.write(texts.fitted(pb.AggregatorMessage(finished=end)))
                self._result_sent = True
                await call.done_writing()
                return
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(
                    max(REPORT_INTERVAL_SECONDS, len(report.clusters) * SECONDS_PER_CLUSTER)
                ):
                    await self._ends.wait()


def advertised_address(config: aggregator_config.AggregatorConfig, port: int) -> str:
    """Return where clients connect. Raises: OSError if there is no route to the hub."""
    host = config.advertised_host or addresses.split(config.listen_address)[0]
    if host in addresses.EVERYWHERE:  # take the address that the hub sees; a datagram socket sends nothing
        hub = addresses.split(config.hub_address)
        family, kind, number, _, target = socket.getaddrinfo(*hub, type=socket.SOCK_DGRAM)[0]
        with socket.socket(family, kind, number) as probe:
            probe.connect(target)
            host = probe.getsockname()[0]
    return addresses.join(host, port)


def hello(exchange_address: str, server_name: str) -> pb.AggregatorHello:
    return pb.AggregatorHello(
        protocol=pb.ProtocolRange(oldest=protocol.OLDEST, newest=protocol.NEWEST),
        exchange_address=exchange_address,
        server_name=server_name,
        version=version.version(),
    )


async def renew(
    credential_directory: credentials.CredentialDirectory,
    address: str,
    server_name: str,
    key: ec.EllipticCurvePrivateKey | None = None,
) -> None:
    """Get a new certificate for the same identity, by default with a new key. Open streams keep the old one.

    Raises: grpc.aio.AioRpcError.
    """
    key = key or keys.generate()
    request = keys.request(key, credential_directory.identity())
    async with credential_directory.channel(address, server_name) as channel:
        reply = await pb_grpc.EnrollmentStub(channel).Renew(pb.RenewRequest(csr_pem=request), timeout=30)
    credential_directory.write(keys.to_pem(key), reply.chain_pem, reply.trust_bundle_pem)
