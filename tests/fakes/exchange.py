"""One training's exchange with both sides in one process: real gRPC, real mutual TLS, real rounds.

    with Federation(tmp_path) as federation:
        federation.expect("zurich", "geneva")
        federation.client("zurich", answer)     # a function of message and context, in a separate thread
        federation.client("geneva", answer)
        federation.started()
        replies = federation.grid.send_and_receive(...)

The aggregator's part runs on an event loop in a thread, as in the real process, and the test acts as the
ServerApp. There is no hub: the tests say which clusters are expected.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import datetime as dt
import functools
import itertools
import queue
import random
import tempfile
import threading
from collections.abc import Callable, Coroutine, Iterator
from pathlib import Path
from typing import Any, Self, TypeVar

from coordinator.access import authorisation, interceptors
from coordinator.aggregator import hosts, hub_messages
from coordinator.aggregator.driver import app_handle, client_links, core, payloads
from coordinator.aggregator.exchange import server as exchange_server
from coordinator.aggregator.rounds import round_rules
from federation.wire.streams import exchange_call

from federation.trust import credentials  # isort: skip  # before gRPC
from federation.api import training

from federation.flower import host, node_ids  # isort: skip  # before flwr
import pytest
from flwr.app import Array, Context, Message
from flwr.supercore.task_identity import TaskIdentity

from coordinator.aggregator import progress_collector
from coordinator.aggregator.exchange import client_output, client_sessions, servicer, traffic
from coordinator.aggregator.journal import database, replay
from coordinator.aggregator.packages import sending
from coordinator.aggregator.resume import call_history
from coordinator.aggregator.rounds import events
from coordinator.aggregator.rounds import machine as rounds
from coordinator.aggregator.serverapp import grid, observer
from coordinator.aggregator.updates import checks, verification
from edge_agent.client import message_handler, worker
from edge_agent.client.connection import link
from edge_agent.client.state import saved_state
from federation.flower import messages as flower_messages
from federation.trust import identity as identities
from federation.wire import hanse_pb2 as pb
from federation.wire import limits as wire_limits
from federation.wire.encoding import codec, frames
from tests.chaos import proxy as proxies
from tests.fakes import certificates

import grpc.aio  # isort: skip  # after federation.trust
import numpy as np
from flwr.app import ArrayRecord

from coordinator.aggregator.journal import entries
from tests.fakes import failing, system_calls

NAMESPACE, NAME = "demo", "hospitals"
DOMAIN = certificates.TRUST_DOMAIN
SERVER_NAME = identities.AggregatorIdentity(DOMAIN, NAMESPACE, NAME).server_name
HUB_LIMITS = wire_limits.MessageLimits(message_bytes=training.Communication().maximum_message_bytes)
RUN_ID = node_ids.run_id(NAMESPACE, NAME)

LIMITS = checks.Limits(maximum_update_bytes=2**30, maximum_examples=10**6)
RULES = round_rules.RoundRules(link_grace_seconds=3600, start_grace_seconds=3600)

Answer = Callable[[Message, Context], Message]
Result = TypeVar("Result")


def node(cluster: str) -> int:
    return node_ids.node_id(NAMESPACE, NAME, cluster)


def identity(cluster: str, training: str = NAME) -> identities.ClientIdentity:
    return identities.ClientIdentity(DOMAIN, cluster, NAMESPACE, training, "heart")


@contextlib.contextmanager
def server_process() -> Iterator[None]:
    """Be the process of the ServerApp: Flower keeps the identity of a task process-wide."""
    before = (TaskIdentity._run_id, TaskIdentity._node_id, TaskIdentity._task_id)
    host.prepare_process(RUN_ID, host.SERVER_NODE_ID)
    try:
        yield
    finally:
        TaskIdentity._run_id, TaskIdentity._node_id, TaskIdentity._task_id = before


@pytest.fixture(autouse=True)
def process() -> Iterator[None]:
    """Be the process of the ServerApp, in every test of a module that names this fixture."""
    with server_process():
        yield


class RecordingDriver(core.Driver):
    """A driver that tells which sessions there are, and whose replies came."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        self.sessions: dict[int, client_links.Session] = {}
        self.replied_by: list[int] = []
        super().__init__(*arguments, **options)

    def on_connected(self, node: int, session: client_links.Session) -> None:
        self.sessions[node] = session
        super().on_connected(node, session)

    def on_disconnected(self, node: int, session: client_links.Session) -> None:
        if self.sessions.get(node) is session:
            del self.sessions[node]
        super().on_disconnected(node, session)

    def on_reply(self, node: int, reply: payloads.ReceivedReply) -> None:
        self.replied_by.append(node)
        super().on_reply(node, reply)


class Client:
    """A client process but for the process: its link, and a thread for the app."""

    def __init__(
        self,
        address: str,
        own: credentials.CredentialDirectory,
        cluster: str,
        answer: Answer | None,
        keep: saved_state.SavedState | None = None,
        server_name: str = SERVER_NAME,
    ) -> None:
        self.credentials = own
        self.ended: concurrent.futures.Future[link.End] = concurrent.futures.Future()
        self.arrivals: queue.Queue[str | None] = queue.Queue()
        self.inbox = message_handler.Inbox()
        self.confirmed: list[str] = []
        self.withdrawn = self.inbox.withdrawn
        self.link = link.ExchangeLink(
            address,
            server_name,
            own,
            on_message=lambda message: self.arrivals.put(self.inbox.put(message)),
            on_end=self._end,
            on_confirmed=self._confirmed,
            on_withdrawn=self.inbox.withdraw,
            rng=random.Random(cluster),
        )
        self._keep = keep
        state = keep.open() if keep is not None else None
        context = host.make_context(RUN_ID, node(cluster), {}, {}, state)
        app = worker.Worker(answer, context)  # type: ignore[arg-type]  # a function is called as an app is
        self._handler = message_handler.MessageHandler(
            app,
            keep,
            send=self.link.send,
            send_log=self.link.send_log,
            encoding=lambda: self.link.encoding,
            adds_noise=lambda: False,
        )
        self._thread = threading.Thread(target=self._run, daemon=True)

    def start(self) -> Self:
        self.link.start()
        self._thread.start()
        return self

    @property
    def has_a_part(self) -> bool:
        """Whether some bytes of an unfinished download have arrived."""
        return bool(self.link.downloads.incoming.arrived_bytes)

    def end(self) -> link.End:
        """Wait until the conversation is over."""
        return self.ended.result()

    def vanish(self) -> None:
        """End without a goodbye."""
        self.link.stop()
        self.end()

    def join(self) -> None:
        self.link.stop()
        self.link.join()
        self._thread.join()

    def _confirmed(self, transfer_id: str) -> None:
        self.confirmed.append(transfer_id)
        if self._keep is not None:
            self._keep.on_confirmed(transfer_id)

    def _end(self, end: link.End) -> None:
        self.ended.set_result(end)
        self.arrivals.put(None)

    def _run(self) -> None:
        while (message_id := self.arrivals.get()) is not None:
            if (message := self.inbox.pop(message_id)) is not None:
                self._handler.take(message)


class RecordingJournal(database.Journal):
    """A journal that tells how often a caller has waited for the disk."""

    wait_count = 0

    def call_when_durable(self, call: Callable[[], object]) -> None:
        super().call_when_durable(call)
        self.wait_count += 1


def slow_journal_disk() -> contextlib.AbstractContextManager[threading.Event]:
    """During the block, no write that a journal makes in the background comes to its end."""
    return system_calls.stalled(("fdatasync", "pwrite"), thread="journal")


@contextlib.contextmanager
def a_journal(directory: Path | None) -> Iterator[database.Journal]:
    """An empty journal: in this directory, or in one that goes with it."""
    with contextlib.ExitStack() as stack:
        place = directory or Path(stack.enter_context(tempfile.TemporaryDirectory()))
        journal = RecordingJournal(place / "journal", {"training": f"{NAMESPACE}/{NAME}"})
        try:
            yield journal
        finally:
            journal.close()


def a_grid(
    driver: core.Driver,
    progress: progress_collector.Collector,
    journal: database.Journal,
    prefix: str = "t",
    **options: Any,
) -> grid.HanseGrid:
    """The Grid of an app that is called by this thread; message ids begin with `prefix`."""
    journal.ensure_fact("prefix", lambda: prefix)
    journal.replace_fact("prefix", prefix)
    past = call_history.History(journal)
    past.attach(app_handle.AppHandle(driver))
    if "training_observer" not in options:
        options["training_observer"] = observer.TrainingObserver(progress, app_handle.AppHandle(driver))
        options["training_observer"].strategy_runs = True
    return grid.HanseGrid(app_handle.AppHandle(driver), progress, past, run=host.make_run(RUN_ID), **options)


class Federation:
    """A training's aggregator without a hub, and its clients."""

    def __init__(
        self,
        directory: Path,
        *,
        rules: round_rules.RoundRules = RULES,
        limits: checks.Limits = LIMITS,
        message_limits: wire_limits.MessageLimits = HUB_LIMITS,
        chunk_bytes: int = wire_limits.CHUNK_BYTES,
        progress: progress_collector.Collector | None = None,
        clusters: int = 10,
        certified_since: float = 0.0,
        encoding: training.Encoding = training.Encoding.PLAIN,
        is_rounded: bool = False,
        is_local: bool = False,
    ) -> None:
        self._is_local = is_local
        self._encoding, self._is_rounded = encoding, is_rounded
        self.directory = directory
        self.guest: Any = None
        """Makes the next aggregator a confidential one."""
        self.blobs: sending.Blobs | None = None
        """The wheels and files that the next aggregator sends."""
        self.unix_now: Callable[[], dt.datetime] = lambda: dt.datetime.now(dt.UTC)
        """What the aggregator takes for the time when it looks at certificates."""
        self._certified_since = certified_since
        self._clusters = clusters
        self._chunk_bytes = chunk_bytes
        self._rules, self._limits, self._message_limits = rules, limits, message_limits
        self.authority = certificates.Authority()
        self.progress = progress or progress_collector.Collector()
        self.clients: list[Client] = []
        self._numbers = itertools.count()
        self._changed = threading.Condition()
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._run_loop, name="exchange-under-test", daemon=True)
        self._stack = contextlib.ExitStack()

    def __enter__(self) -> Self:
        self._stack.enter_context(server_process())
        self._thread.start()
        self.call(self._open())
        self.grid = a_grid(self.driver, self.progress, self.journal, spool_directory=self.directory)
        return self

    def __exit__(self, *_: object) -> None:
        try:
            self.call(self._close())
            for client in self.clients:
                client.join()
        finally:
            self.journal.close()
            self._loop.call_soon_threadsafe(self._loop.stop)
            self._thread.join()
            self._loop.close()
            self._stack.close()

    # -- the aggregator --------------------------------------------------------------------------

    def _run_loop(self) -> None:
        asyncio.set_event_loop(self._loop)
        self._loop.run_forever()

    async def _open(self) -> None:
        self.journal = self._stack.enter_context(a_journal(self.directory))
        past = replay.Replay(entry for entry, _ in self.journal.recovered)
        machine = rounds.RoundMachine(
            f"{NAMESPACE}/{NAME}",
            self._rules,
            self._loop.time(),
            resumes_in=None if past.empty else past.round,
        )
        self.driver = RecordingDriver(
            machine,
            self.progress,
            self.journal,
            loop=self._loop,
            clock=self._loop.time,
            on_change=self._notify,
        )
        self.exchange = servicer.Exchange(
            self.driver,
            self.progress,
            verification.Verifier(self._limits),
            node_of=node,
            run_id=RUN_ID,
            journal=self.journal,
            message_limits=self._message_limits,
            chunk_bytes=self._chunk_bytes,
            is_local=self._is_local,
            short_wait_seconds=exchange_server.short_wait_seconds(self._clusters),
            certified_since=self._certified_since,
            settings=traffic.TrafficSettings(self._encoding, self._is_rounded),
            aggregator_host=self.guest or hosts.Host(),
            blobs=self.blobs,
            output=client_output.ClientOutput(f"{NAMESPACE}/{NAME}", is_protected=False),
        )
        scope = authorisation.exchange_scope(DOMAIN, NAMESPACE, NAME)
        self.guard = interceptors.Guard(scope, now=lambda: self.unix_now())
        aggregator = identities.AggregatorIdentity(DOMAIN, NAMESPACE, NAME)
        issued = self.authority.issue(aggregator, key=self.guest and self.guest.key)
        self.credentials = issued.directory(self.directory / "aggregator")
        self._server = grpc.aio.server(
            interceptors=[self.guard], options=exchange_server.server_options(self._clusters)
        )
        self.exchange.add_to_server(self._server)
        self.port = self._server.add_secure_port("127.0.0.1:0", self.credentials.server_credentials())
        self.address = f"127.0.0.1:{self.port}"
        await self._server.start()

    def dies(self, meanwhile: Callable[[], object] = lambda: None) -> None:
        """Let the aggregator end as if it were killed, and open another one with its journal at another port.

        Its memory is lost, and clients are not notified. Waiting calls of its Grid are released.
        meanwhile: called between the two.
        """
        disk = contextlib.ExitStack()

        async def end() -> None:
            await self._server.stop(None)
            disk.enter_context(failing.at("aggregator.journal-sync", self.directory))
            self.driver.handle(events.StopAsked("Killed", "the aggregator died"))

        with disk:
            self.call(end())
            self.journal.close()  # writes nothing: its disk fails
        meanwhile()
        self.progress = progress_collector.Collector()
        self.call(self._open())
        self.grid = a_grid(self.driver, self.progress, self.journal, spool_directory=self.directory)

    async def _close(self) -> None:
        self.driver.close("TrainingEnded", "the test is over")
        await self._server.stop(0.5)
        if left := asyncio.all_tasks() - {asyncio.current_task()}:  # gRPC's own; they end by themselves
            await asyncio.wait(left, timeout=1.0)

    def call(self, work: Coroutine[Any, Any, Result]) -> Result:
        """Run a coroutine on the aggregator's event loop."""
        return asyncio.run_coroutine_threadsafe(work, self._loop).result()

    def spawn(self, work: Coroutine[Any, Any, Result]) -> concurrent.futures.Future[Result]:
        """Start a coroutine on the aggregator's event loop."""
        return asyncio.run_coroutine_threadsafe(work, self._loop)

    def on_loop(self, work: Callable[[], Result]) -> Result:
        """Call a function on the aggregator's event loop."""

        async def run() -> Result:
            return work()

        return self.call(run())

    # -- who takes part --------------------------------------------------------------------------

    def expect(self, *clusters: str) -> None:
        """Put these clusters, and no others, on the roster."""
        members = tuple(events.RosterEntry(node(name), name) for name in clusters)

        def tell() -> None:
            self.exchange.expect(clusters)
            self.driver.handle(events.RosterChanged(members, self.driver.clock.now()))

        self.on_loop(tell)

    def handle(self, *happened: events.Event) -> None:
        """Tell the driver what happened."""
        self.on_loop(lambda: self.driver.handle(*happened))

    def client(
        self,
        cluster: str,
        answer: Answer | None = None,
        *,
        address: str | None = None,
        caller: identities.ClientIdentity | None = None,
        refuse: tuple[str, str] | None = None,
        keep: saved_state.SavedState | None = None,
    ) -> Client:
        own = self.credentials_of(caller or identity(cluster))
        client = Client(address or self.address, own, cluster, answer, keep)
        if refuse is not None:
            client.link.refuse(*refuse)
        self.clients.append(client)
        return client.start()

    def credentials_of(self, caller: identities.Identity) -> credentials.CredentialDirectory:
        return self.authority.issue(caller).directory(self.directory / f"client-{next(self._numbers)}")

    def started(self) -> None:
        """Wait until the app may start."""
        self.driver.mailbox.app_may_start.result()

    # -- what is to be seen ----------------------------------------------------------------------

    def _notify(self) -> None:
        with self._changed:
            self._changed.notify_all()

    def until(self, holds: Callable[[], bool]) -> None:
        """Wait until something holds; looked at whenever the driver has handled an event."""
        with self._changed:
            assert self._changed.wait_for(holds), self.progress.report()

    def cluster_progress(self, cluster: str) -> hub_messages.ClusterProgress:
        return self.progress.report().clusters.get(cluster, hub_messages.ClusterProgress(""))

    def sends_to(self, cluster: str) -> bool:
        """Whether the aggregator still has to send a message to this connected cluster."""
        session = self.driver.sessions[node(cluster)]
        assert isinstance(session, client_sessions.Session)
        outbox = session._client.outbox
        return self.on_loop(lambda: any(map(outbox.is_needed, outbox.waiting)))

    def until_state(self, cluster: str, state: str) -> None:
        """Wait until status shows the cluster in this state."""
        self.until(lambda: self.cluster_progress(cluster).state == state)

    def until_lost(self, cluster: str) -> None:
        """Wait until the cluster's client has no session."""
        self.until(lambda: node(cluster) not in self.driver.sessions)

    def after(self, cluster: str, happens: Callable[[], object]) -> None:
        """Let something happen on the event loop that ends a cluster's session; wait for its next one."""
        before = self.driver.sessions[node(cluster)]
        self.on_loop(happens)
        self.until(lambda: self.driver.sessions.get(node(cluster)) not in (None, before))

    @contextlib.asynccontextmanager
    async def session(self, own: credentials.CredentialDirectory) -> Any:
        """A session by hand, on the aggregator's event loop."""
        async with own.channel(self.address, SERVER_NAME) as channel:
            call = channel.stream_stream(
                exchange_call.METHOD,
                request_serializer=frames.serialise,
                response_deserializer=frames.aggregator_frames,
            )()
            yield call
            call.cancel()


class Frames:
    """The frames that come on a stream, one by one."""

    def __init__(self, call: Any) -> None:
        self._call = call
        self._waiting: list[Any] = []

    async def read(self) -> Any:
        """The next frame, or grpc.aio.EOF."""
        while not self._waiting:
            together = await self._call.read()
            if together is grpc.aio.EOF:
                return together
            self._waiting += together
        return self._waiting.pop(0)


class Driving:
    """A driver on a separate event loop, with sessions that are lists, without channels and frames."""

    def __init__(self, rules: round_rules.RoundRules = RULES) -> None:
        self._stack = contextlib.ExitStack()
        self.journal = self._stack.enter_context(a_journal(None))
        self.progress = progress_collector.Collector()
        self._loop = asyncio.new_event_loop()
        machine = rounds.RoundMachine(f"{NAMESPACE}/{NAME}", rules, 0.0)
        self.clock = 0.0
        self.driver = core.Driver(
            machine,
            self.progress,
            self.journal,
            loop=self._loop,
            clock=lambda: self.clock,
            wall_clock=lambda: 0.0,
        )
        self.grid = a_grid(self.driver, self.progress, self.journal)
        self.sessions: dict[str, Session] = {}
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._identity = server_process()

    def __enter__(self) -> Self:
        self._identity.__enter__()
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.on_loop(lambda: self.driver.close("TrainingEnded", "the test is over"))
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._stack.close()
        self._loop.close()
        self._identity.__exit__(None, None, None)

    def on_loop(self, work: Callable[[], Result]) -> Result:
        """Call a function on the driver's event loop."""

        async def run() -> Result:
            return work()

        return asyncio.run_coroutine_threadsafe(run(), self._loop).result()

    def pause(self, seconds: float) -> None:
        """Wait for a timer of the driver's event loop."""
        asyncio.run_coroutine_threadsafe(asyncio.sleep(seconds), self._loop).result()

    def join(self, *clusters: str) -> None:
        """Put clusters on the roster, and connect them."""
        members = tuple(
            events.RosterEntry(node(name), name) for name in {**self.sessions, **dict.fromkeys(clusters)}
        )
        self.on_loop(lambda: self.driver.handle(events.RosterChanged(members, self.clock)))
        for cluster in clusters:
            session = self.sessions[cluster] = Session(self, cluster)
            self.on_loop(functools.partial(self.driver.on_connected, node(cluster), session))

    def reply(
        self,
        cluster: str,
        message_id: str,
        verdict: events.Verdict | None = None,
        entry: entries.Received | None = None,
    ) -> None:
        """Let the reply to a message arrive, and `entry` go to the journal. On the event loop only."""
        sent = self.driver.find_request(message_id, node(cluster))
        type_ = sent.header.message_type if sent else "train"

        def build(answered: str) -> Message:
            return flower_messages.to_flower(
                pb.MessageHeader(
                    message_id=f"{message_id}.reply", reply_to_message_id=answered, run_id=RUN_ID,
                    source_node_id=node(cluster), destination_node_id=1, message_type=type_, has_content=True,
                    created_at=1.0, ttl_seconds=1.0,
                ),
                lambda entry: Array(entry.dtype, tuple(entry.shape), entry.serialization, b""),
            )  # fmt: skip

        received = payloads.ReceivedReply(
            message_id, verdict or events.Accepted(3), build, (entry, b"") if entry else None
        )
        self.driver.on_reply(node(cluster), received)


class Session:
    """Records what the driver requests, and replies at once unless a test makes it wait."""

    def __init__(self, driving: Driving, cluster: str) -> None:
        self._driving, self._cluster = driving, cluster
        self.sent: list[str] = []
        self.confirmed: list[str] = []
        self.withdrawn: list[str] = []
        self.terminations: list[tuple[str, str]] = []
        self.holds_back = False
        self.arrived = threading.Event()
        self.safe = threading.Event()

    def send(self, message_id: str, message: codec.OutgoingMessage) -> None:
        self.sent.append(message_id)
        self.arrived.set()
        if not self.holds_back:
            asyncio.get_running_loop().call_soon(self._driving.reply, self._cluster, message_id)

    def confirm(self, message_id: str) -> None:
        self.confirmed.append(message_id)
        self.safe.set()

    def withdraw(self, message_id: str, hang_seconds: float) -> None:
        self.withdrawn.append(message_id)

    def has_begun(self, message_id: str) -> bool:
        return message_id in self.sent

    def terminate(self, reason: str, message: str) -> None:
        self.terminations.append((reason, message))


@pytest.fixture
def driving() -> Iterator[Driving]:
    with Driving() as running:
        yield running


@pytest.fixture
def federation(tmp_path: Path) -> Iterator[Federation]:
    """A federation without clients yet."""
    with Federation(tmp_path) as running:
        yield running


@pytest.fixture
def proxy(federation: Federation) -> Iterator[proxies.Proxy]:
    """A link to the federation's aggregator that a test can cut and freeze."""
    started = federation.call(proxies.Proxy("127.0.0.1", federation.port).start())
    yield started
    federation.on_loop(started.thaw)
    for client in federation.clients:
        client.join()
    federation.call(started.stop())


def random_record(size: int, seed: int = 0) -> ArrayRecord:
    """Return one array of `size` random values."""
    return ArrayRecord({"w": Array(np.random.default_rng(seed).random(size, np.float32))})
