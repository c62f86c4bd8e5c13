"""The Flower Grid that a training's ServerApp uses.

It passes messages to the driver and returns replies in the order of node ids, so that an average does not
depend on the order of arrival. Thread-safe.
"""

from __future__ import annotations

import concurrent.futures
import dataclasses
import threading
import time
from collections.abc import Callable, Collection, Iterable, Mapping
from pathlib import Path

from flwr.app import DEFAULT_TTL, ArrayRecord, Message, RecordDict

from coordinator.aggregator import progress_collector
from coordinator.aggregator.driver import app_handle, payloads
from coordinator.aggregator.journal import entries, replay, schema
from coordinator.aggregator.recording import round_metrics
from coordinator.aggregator.resume import call_history as history_module
from coordinator.aggregator.resume import message_digests
from coordinator.aggregator.rounds import events
from coordinator.aggregator.serverapp import observer
from coordinator.aggregator.sizing import monitor
from federation.api import gate_terms
from federation.flower import arrays as flower_arrays
from federation.flower import batches, host, kept_rounds
from federation.flower import messages as flower_messages
from federation.flower.host import Run
from federation.system import releases
from federation.system.version import VERSION
from federation.telemetry import logs
from federation.wire.encoding import codec

log = logs.get_logger(__name__)

UNCHOSEN_TTL_SECONDS = 2.0 * gate_terms.LONGEST_ROUND_SECONDS
"""How long a message is valid if the app does not say. Flower's default, 12 hours, would end
longer rounds.
"""

FEW_REPLIES = 4
"""For at most this many replies it is not worth the time to return free memory to the system."""


_KINDS = list(events.Kind)


@dataclasses.dataclass
class Phase:
    """The messages of one call of the app."""

    sent: list[tuple[Message, codec.OutgoingMessage]] = dataclasses.field(default_factory=list)
    messages: dict[str, payloads.Push] = dataclasses.field(default_factory=dict)
    kinds: set[events.Kind] = dataclasses.field(default_factory=set)
    number: int = 0
    arrays: ArrayRecord | None = None
    carried: dict[int, ArrayRecord] = dataclasses.field(default_factory=dict)
    is_for_gates: bool = False
    """A step of secure aggregation, which status and history show as a part of the Train phase."""

    @property
    def kind(self) -> events.Kind:
        """The most important kind among its messages."""
        return min(self.kinds, key=_KINDS.index)


class HanseGrid(batches.BatchGrid):
    """Flower's Grid, using the driver of one training."""

    def __init__(
        self,
        driver: app_handle.AppHandle,
        progress: progress_collector.Collector,
        history: history_module.History,
        *,
        run: Run,
        training_observer: observer.TrainingObserver | None = None,
        sizes: monitor.SizeMonitor | None = None,
        is_legacy: bool = False,
        spool_directory: Path | None = None,
        on_round: Callable[[int], None] = lambda number: None,
        on_replies: Callable[[list[Message]], None] = lambda replies: None,
        release_memory: Callable[[], object] = lambda: None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """Store the driver, the journal and the run.

        training_observer: gets the models and evaluations in all messages, also in those of the journal.
        sizes: checks each round before it is sent.
        is_legacy: the app uses the older API, so a batch is one message and not a phase of a round.
        spool_directory: where the bytes of a large model are stored after it was sent; None: in memory.
        on_round: called with the number of a round when its first messages are sent.
        on_replies: called with the replies that a call returns, on its thread.
        release_memory: called after a batch with more than FEW_REPLIES replies, before the app gets them.
        """
        self._driver = driver
        self._progress = progress
        self._history = history
        self._run = run
        self._sizes = sizes
        self._observer = training_observer or observer.TrainingObserver(progress, driver)
        self._is_legacy = history.in_phases = is_legacy
        self._clusters = {node.node: node.cluster for node in history.known_nodes}
        self._spool_directory = spool_directory
        self._on_round = on_round
        self._on_replies = on_replies
        self._round = -1
        self._release_memory = release_memory
        self._clock = clock
        self._sent: dict[str, payloads.Push] = {}
        self._lock = threading.Lock()
        self._last_return: float | None = None

    def expect_message_api(self) -> None:
        """Treat the app as one of today's API. A script shows that only when it calls `run_simulation`."""
        self._is_legacy = self._history.in_phases = False

    def set_run(self, run: Run) -> None:
        """Do nothing. Flower's own start-up sets the run here, but it was already given to the
        constructor.
        """

    @property
    def run(self) -> Run:
        return self._run

    @property
    def needs_every_node(self) -> bool:
        """Whether the manifest allows no dropouts. An app that leaves out a node should then fail."""
        return self._progress.rules.needs_members

    @property
    def has_first_model(self) -> bool:
        """Whether the model of spec.model.from replaces the app's initial arrays."""
        return self._observer.first_model is not None

    @property
    def first_version(self) -> str:
        """The version of Hanse under which the training began."""
        return self._history.keep_version(schema.FIRST_VERSION, VERSION)

    @property
    def oldest_client_version(self) -> str:
        """The oldest version of Hanse among the clients that had connected when the app first asked."""
        versions = list(self._progress.client_versions.values())
        oldest = "{}.{}.0".format(*min(map(releases.read_minor, [VERSION, *versions])))
        return self._history.keep_version(schema.OLDEST_CLIENT_VERSION, oldest)

    def create_message(
        self,
        content: RecordDict,
        message_type: str,
        dst_node_id: int,
        group_id: str,
        ttl: float | None = None,
    ) -> Message:
        """Create a message, in Flower's deprecated way."""
        return Message(content, dst_node_id, message_type, ttl=ttl, group_id=group_id)

    def get_node_ids(self) -> list[int]:
        """Return the ids of the current nodes, ascending. They do not change while a batch is open."""
        return [node.node for node in self._give_nodes()]

    def get_nodes(self) -> list[host.NodeInfo]:
        """Return the same nodes with the names of their clusters."""
        return [host.describe_node(node.node, node.cluster) for node in self._give_nodes()]

    def _give_nodes(self) -> list[entries.Node]:
        nodes = self._list_nodes()
        self._progress.note_list({node.node: node.cluster for node in nodes})
        return nodes

    def _list_nodes(self) -> list[entries.Node]:
        nodes = list(self._history.list_nodes())
        self._clusters.update({node.node: node.cluster for node in nodes})
        return nodes

    def _report_evaluations(self, replies: Iterable[Message]) -> None:
        for reply in replies:
            node = reply.metadata.src_node_id
            if reply.has_content() and events.kind_of(reply.metadata.message_type) is events.Kind.EVALUATE:
                self._observer.cluster_evaluated(self._clusters.get(node, str(node)), reply)

    def _push_without_waiting(self, messages: Iterable[Message]) -> list[str]:
        phase = self._build_phase(messages)
        if phase is None:
            return []
        batch = self._assign_ids(phase, waits=False)
        self._push(phase, batch, timeout=None)
        return list(phase.messages)

    def _pull_arrived(self, message_ids: Iterable[str] | None) -> list[Message]:
        """Return the new replies, ordered by node id."""
        before, fetched = self._history.pull(message_ids)
        for message in fetched:
            self._sent.pop(message.metadata.reply_to_message_id, None)
        replayed = [self._load_result(outcome, self._sent.pop(outcome.message_id)) for outcome in before]
        self._report_evaluations(replayed or fetched)
        for reply in replayed or fetched:
            kind = events.kind_of(reply.metadata.message_type)
            self._progress.note_replies(kind, self._round, [reply], stand_alone=False)
        self._on_replies(replayed or fetched)
        return replayed or fetched

    def send_and_receive(self, messages: Iterable[Message], *, timeout: float | None = None) -> list[Message]:
        """Send messages and wait for their replies, at most `timeout` seconds.

        Returns the replies by node id, then in the order of sending: one for each message that was answered,
        including error replies. There are fewer if the timeout or the round's deadline came first.

        Raises: TrainingOverError if the training cannot continue, for example because its quorum is lost;
        RoundsOver if it needs no more rounds.
        """
        entered = self._clock()
        phase = self._build_phase(messages)
        if phase is None:
            return []
        received = self._exchange(phase, timeout)
        stand_alone = not self._is_legacy and not self._observer.strategy_runs  # `_measure` averages them
        self._progress.note_replies(phase.kind, phase.number, received, stand_alone=stand_alone)
        self._on_replies(received)
        if len(received) > FEW_REPLIES:
            self._release_memory()
        self._report_evaluations(received)
        self._measure(phase.kind, phase.number, received, entered)
        return received

    def _exchange(self, phase: Phase, timeout: float | None) -> list[Message]:
        with self._history.hold_lock():
            batch = self._assign_ids(phase, waits=True)
            received = [
                self._load_result(outcome, phase.messages[outcome.message_id])
                for outcome in batch.outcomes or ()
            ]
        if batch.outcomes is not None:  # answered before a restart
            self._history.note_replayed(phase.messages)
            self._spool(phase.carried.values())
            self._progress.record_replay(phase.number, phase.kind, self._history.list_verdicts(batch))
            if not phase.is_for_gates:
                clusters = self._history.get_clusters()
                self._progress.recorder.replayed(phase.number, phase.kind.value, received, clusters)
        else:
            closed = self._push(phase, batch, timeout=timeout)
            self._spool(phase.carried.values())  # the clients are training meanwhile
            received = closed.result()
        _read_from_files(phase)
        return received

    def _build_phase(self, messages: Iterable[Message]) -> Phase | None:
        """Convert the app's messages. Read them only once, because they may come from a generator."""
        phase, named = Phase(), None
        for message in messages:
            kind = events.kind_of(message.metadata.message_type)
            phase.kinds.add(kind)
            named = flower_messages.round_of(message) if named is None else named
            if message.has_content():
                records = [record for record in message.content.values() if isinstance(record, ArrayRecord)]
                if not self._is_legacy:
                    for record in records:
                        self._observer.sends(record, trains=kind is events.Kind.TRAIN)
                phase.carried.update((id(record), record) for record in records)
                phase.arrays = next((record for record in records if len(record)), phase.arrays)
            outgoing = flower_messages.to_wire(message, "")
            self._history.stamps.restore(outgoing.header, self._history.known_texts.has)
            phase.sent.append((message, outgoing))
        if not phase.sent:
            return None
        self._progress.participation.has_sent = True
        trains = phase.kind is events.Kind.TRAIN and len(phase.sent) > 1
        if trains and self._observer.ends_before(0):
            raise kept_rounds.RoundsOver
        phase.number = self._observer.numbering.of_batch(named, trains_together=trains)
        if phase.number != self._round:
            self._round = phase.number
            self._on_round(phase.number)
        self._check_sizes(phase)
        return phase

    def _check_sizes(self, phase: Phase) -> None:
        """Raise TrainingOverError if the model is too large for the round to succeed."""
        if self._sizes is None or phase.arrays is None or phase.kinds != {events.Kind.TRAIN}:
            return
        is_whole_round = self._observer.has_flowers_loop or len(phase.sent) >= len(self._clusters)
        refusal = self._sizes.check_round(
            phase.number,
            [outgoing.header for _, outgoing in phase.sent],
            phase.arrays,
            clusters=len(phase.sent) if is_whole_round else len(self._clusters),
            is_whole_round=is_whole_round,
        )
        if refusal is not None and not self._history.is_replaying:
            self._driver.end(refusal.reason, refusal.message)

    def _assign_ids(self, phase: Phase, *, waits: bool) -> replay.Batch:
        """Assign ids to the messages."""
        is_known = self._history.known_texts.has
        calls = [
            message_digests.describe_call(message.metadata.dst_node_id, outgoing.header, is_known)
            for message, outgoing in phase.sent
        ]
        batch = self._history.assign_ids(phase.kind, phase.number, calls, waits=waits)
        if phase.arrays is not None:
            self._observer.sent(phase.arrays, max(phase.number - (phase.kind is events.Kind.TRAIN), 0))
        for (message, outgoing), numbered in zip(phase.sent, batch.pushed.messages, strict=True):
            message_id = numbered.message_id
            flower_messages.set_message_id(message, message_id)
            outgoing.header.message_id = message_id
            if phase.is_for_gates:  # the label of a round: common to all gates, and never used again
                outgoing.header.group_id = batch.pushed.batch_id
            phase.messages[message_id] = payloads.Push(
                message_id,
                message.metadata.dst_node_id,
                message.metadata.created_at + _choose_ttl_seconds(message),
                outgoing,
                flower_messages.error_reply_to(message.metadata),
            )
        return batch

    def _push(
        self, phase: Phase, batch: replay.Batch, *, timeout: float | None
    ) -> concurrent.futures.Future[list[Message]]:
        closed: concurrent.futures.Future[list[Message]] = concurrent.futures.Future()

        def push(message_ids: Collection[str], recorded: Mapping[str, entries.Received]) -> None:
            self._driver.push(
                payloads.Batch(
                    batch_id=batch.pushed.batch_id,
                    kind=phase.kind,
                    pushes=[push for push in phase.messages.values() if push.message_id in message_ids],
                    timeout_seconds=timeout,
                    waits=batch.pushed.waits,
                    sender=self._identify_sender(phase),
                    round=phase.number,
                    first_round=self._observer.numbering.first_round,
                    is_of_fedbuff=self._observer.has_fedbuff,
                    is_resent=not batch.new,
                    recorded_replies=[
                        self._history.contents.load_reply(reply, phase.messages[message_id].outgoing.header)
                        for message_id, reply in recorded.items()
                        if message_id in message_ids
                    ],
                ),
                closed,
            )

        if not batch.new and not batch.pushed.waits:
            self._sent.update(phase.messages)
        self._history.push(batch, push)
        return closed

    def _identify_sender(self, phase: Phase) -> events.Sender:
        if phase.is_for_gates:
            return events.Sender.MASKS
        if self._is_legacy:
            return events.Sender.OLDER_API
        if not self._observer.strategy_runs:
            return events.Sender.OWN_LOOP
        # A single message is a strategy's whole round if Flower's own loop sends it, or if there is nobody
        # else. Otherwise the app may ask its clusters one by one, and repeat what has failed.
        is_whole_round = len(phase.sent) > 1 or self._observer.has_flowers_loop or len(self._clusters) == 1
        return events.Sender.STRATEGY if is_whole_round else events.Sender.OWN_LOOP

    def _load_result(self, outcome: entries.Outcome, push: payloads.Push) -> Message:
        """Return the result that the app got before a restart."""
        reply = self._history.load_reply(outcome, push.outgoing.header)
        return push.make_error(outcome.code, outcome.reason) if reply is None else reply

    def _spool(self, records: Iterable[ArrayRecord]) -> None:
        """Move sent arrays into a file, because an app's variables may keep a reference to every model."""
        large = [
            record for record in records if _count_resident_bytes(record) >= flower_arrays.SPOOL_FROM_BYTES
        ]
        if self._spool_directory is None or not large:
            return
        try:
            file = flower_arrays.SpoolFile(self._spool_directory)
            for record in large:
                for array in record.values():
                    flower_arrays.move_to_file(array, file, flower_messages.digest_of(array))
        except OSError as error:
            log.warning("model stays in memory", detail=str(error))

    def _measure(self, kind: events.Kind, number: int, received: list[Message], entered: float) -> None:
        now = self._clock()
        with self._lock:
            since, self._last_return = self._last_return, now
        self._progress.add_seconds(kind.value, now - entered)
        if since is not None and entered > since:
            self._progress.add_seconds("Aggregate", entered - since)
        if kind is not events.Kind.QUERY and not self._is_legacy:
            if self._observer.strategy_runs:
                self._progress.await_strategy(number, kind.value)
            values = self._progress.record_metrics(number, kind.value, round_metrics.average(received))
            if kind is events.Kind.EVALUATE:
                self._observer.replied(values)


def _read_from_files(phase: Phase) -> None:
    """Let sent messages use the spooled arrays. They are kept for slow clients and for differences."""
    regions = {
        flower_messages.digest_of(array): source
        for record in phase.carried.values()
        for array in record.values()
        if isinstance(source := flower_arrays.bytes_of(array), flower_arrays.SpoolRegion)
    }
    for _, outgoing in phase.sent if regions else ():
        outgoing.arrays = {digest: regions.get(digest, array) for digest, array in outgoing.arrays.items()}


def _count_resident_bytes(record: ArrayRecord) -> int:
    """Return the length of the arrays that are in memory."""
    sources = map(flower_arrays.bytes_of, record.values())
    return sum(len(source) for source in sources if not isinstance(source, flower_arrays.SpoolRegion))


def _choose_ttl_seconds(message: Message) -> float:
    """Return how long a message is valid. Its `ttl`, which apps can read, stays as Flower has set it."""
    ttl = float(message.metadata.ttl)
    return UNCHOSEN_TTL_SECONDS if ttl == DEFAULT_TTL else ttl
