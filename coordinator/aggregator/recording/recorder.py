"""Records the rounds of a training beside the next round, and passes them to other parts of the aggregator.

    recorder.add_sink(function)     # is called with each finished round_history.Round

While a round runs, its threads only note what happens. When the next round has begun and the clients train,
the recorder's thread makes the record and writes it to the file.
"""

from __future__ import annotations

import collections
import threading
import time
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Final

from flwr.app import Message

from coordinator.aggregator.recording import assembly, round_metrics, rounds_file
from coordinator.aggregator.rounds import instructions
from coordinator.aggregator.updates import measurements
from coordinator.models import data_changes, unchanged_replies
from federation.api.owner_rules import release_words
from federation.models import app_metrics, cards, metric_noise, round_history
from federation.telemetry import logs

log = logs.get_logger(__name__)

Sink = Callable[[round_history.Round], object]
"""Receives each finished round. It must not block the recorder's thread. Its exceptions are logged."""

CLIENTS_BEGIN_SECONDS: Final = 0.005
"""How long the recorder waits after the next round's messages were sent, until clients have received them."""

COMPARED_CLUSTERS: Final = 100
"""In larger rounds, updates have no drift: half a millisecond for each would delay the next round."""

LONG_ROUND_SECONDS: Final = 60.0
"""How often the recorder processes what happens in a long round, so that it does not wait in memory."""

FULL_DISK_SECONDS: Final = 5.0
"""The time between two attempts to write while the disk is full."""

WAITING_ROUNDS: Final = 100
"""The most rounds that wait in memory for the disk. Older ones are dropped."""


class Recorder:
    """The recorder of one training. All methods are thread-safe, and do nothing before `start`."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        """Start without a file. clock: monotonic seconds."""
        self._clock = clock
        self._events: collections.deque[tuple[float, Callable[[float], None]]] = collections.deque()
        self._runs = self._compares = False
        self._round = -1
        self._due = threading.Event()
        self.file: rounds_file.RoundsFile | None = None
        """The file with all rounds; None before `start`."""
        self._unwritten: collections.deque[round_history.Round] = collections.deque(maxlen=WAITING_ROUNDS)
        self._sinks: list[Sink] = []

    # -- the training's start and end ------------------------------------------------------------

    def start(self, path: Path, *, resumes: bool = False) -> None:
        """Begin to record into this file, which may have the rounds of an earlier process.

        resumes: the journal answers first, until the app has reached its earlier position.

        Raises: OSError.
        """
        self.file = rounds_file.RoundsFile(path)
        self._assembler = assembly.Assembler(
            self._round_ended,
            unix_offset=time.time() - self._clock(),
            recorded_round=self.file.last_round,
            is_live=not resumes,
        )
        self._runs = True
        self._thread = threading.Thread(target=self._run, name="recorder", daemon=True)
        self._thread.start()

    def add_sink(self, sink: Sink) -> None:
        """Call a function with each round when it is in the file.

        A round may come twice, if the app repeats it after a restart. The later one replaces the earlier one.
        """
        self._sinks.append(sink)

    def finish(self, seconds: float, *, resumes: bool = False) -> None:
        """The training has ended. Record its last round, and wait for that at most this long.

        resumes: the training is only suspended, and the next process records the current round.
        """
        if not self._runs:
            return
        if not resumes:
            self._defer(self._assembler.finish)
        self._runs = False
        self._due.set()
        self._thread.join(seconds)

    @property
    def compares(self) -> bool:
        """Whether the directions of updates are compared in this round."""
        return self._runs and self._compares

    @property
    def left_out(self) -> str:
        """Which metrics the history lacks, for people; empty if it has all."""
        return "" if self.file is None else self.file.left_out

    @property
    def about_gates(self) -> list[str]:
        """What the edges' gates did to the recorded rounds, as sentences."""
        return [] if self.file is None else release_words.about_notices(self.file.notices)

    @property
    def about_unchanged_replies(self) -> list[str]:
        """A warning if clusters keep returning the arrays that they were sent."""
        return [] if self.file is None else unchanged_replies.describe(self.file.unchanged)

    @property
    def gate_notices(self) -> dict[str, list[str]]:
        """The same as the gates' own words, by cluster."""
        by_cluster: dict[str, list[str]] = {}
        for word, cluster in sorted(() if self.file is None else self.file.notices):
            by_cluster.setdefault(cluster, []).append(word)
        return by_cluster

    @property
    def data_changes(self) -> list[cards.DataChange]:
        """Each cluster and round in which an owner's data changed, as a card lists them."""
        return data_changes.to_card(() if self.file is None else self.file.data_changes)

    # -- what happens in a round -----------------------------------------------------------------

    def now(self) -> float:
        """The time for `measurements.Transfer`, in seconds."""
        return self._clock()

    def sent(self, number: int, phase: str, messages: Mapping[str, str]) -> None:
        """Messages were sent. messages: the cluster of each message id."""
        self._compares = len(messages) <= COMPARED_CLUSTERS
        self._defer(lambda at: self._assembler.sent(at, number, phase, messages))
        if number > self._round:
            self._round = number
            self._due.set()

    def settled(
        self,
        message_id: str,
        reply: Message | None,
        transfer: measurements.Transfer | None,
        transferred: tuple[int, int],
    ) -> None:
        """A message has its result.

        reply: what the app receives; None if the round has ended without it.
        transferred: bytes sent to its cluster and received from it until now.
        """
        answer = None if reply is None else _answer(reply)

        def settle(at: float) -> None:
            if transfer is not None:
                transfer.finish()
            self._assembler.settled(at, message_id, answer, transfer, transferred)

        self._defer(settle)

    def reopen(self, message_id: str, phase: str, cluster: str) -> None:
        """Expect another result for a message whose error gets another attempt."""
        self._defer(lambda at: self._assembler.reopen(at, message_id, phase, cluster))

    def reported(self, report: instructions.ReportCluster) -> None:
        """The round machine has reported the state of a cluster."""
        self._defer(lambda _: self._assembler.reported(report))

    def client_stopped(self, cluster: str) -> None:
        """A cluster's gate stands in for its client."""
        self._defer(lambda at: self._assembler.stops.on_stopped(at, cluster))

    def client_started(self, cluster: str, loading_seconds: float) -> None:
        """A client has connected. It has held its GPUs while it loaded its app."""
        self._defer(lambda at: self._assembler.stops.on_started(at, cluster, loading_seconds))

    def replayed(
        self, number: int, phase: str, replies: Iterable[Message], clusters: Mapping[int, str]
    ) -> None:
        """The journal has answered a batch. clusters: the cluster of each node."""
        answers = {
            clusters[reply.metadata.src_node_id]: _answer(reply)
            for reply in replies
            if reply.metadata.src_node_id in clusters
        }
        self._defer(lambda at: self._assembler.replayed(at, number, phase, answers))
        self._due.set()

    def pooled(self, number: int, phase: str, metrics: Mapping[str, metric_noise.Term]) -> None:
        """Secure aggregation has unmasked these metrics of all clusters together."""
        self._defer(lambda _: self._assembler.pooled(number, phase, metrics))

    def aggregated(self, number: int, phase: str) -> None:
        self._defer(lambda at: self._assembler.aggregated(at, number, phase))

    def measured(self, number: int, phase: str, values: app_metrics.Recorded, *, first: bool = False) -> None:
        """A phase has metrics. first: do not replace earlier ones."""
        self._defer(lambda at: self._assembler.measured(at, number, phase, values, first=first))

    def _defer(self, event: Callable[[float], None]) -> None:
        """Have the recorder's thread call `event` with the current time, because clients may be waiting."""
        if self._runs:
            self._events.append((self._clock(), event))

    # -- beside the next round -------------------------------------------------------------------

    def _run(self) -> None:
        is_last = False
        while not is_last:
            self._due.wait(FULL_DISK_SECONDS if self._unwritten else LONG_ROUND_SECONDS)
            self._due.clear()
            is_last = not self._runs
            if not is_last:
                time.sleep(CLIENTS_BEGIN_SECONDS)
            self._write()
            while self._events:
                try:
                    self._assembler.apply(*self._events.popleft())
                except Exception:  # a fault here must not end the training
                    log.exception("round not recorded")

    def _round_ended(self, record: round_history.Round) -> None:
        self._unwritten.append(record)
        if len(self._unwritten) == 1:  # otherwise the disk was full a moment ago
            self._write()

    def _write(self) -> None:
        """Write the waiting rounds to the file, as far as the disk has room."""
        assert self.file is not None
        while self._unwritten:
            was_whole = not self.left_out
            try:
                self.file.append(self._unwritten[0])
            except OSError as error:
                log.warning("round not written to the history yet", error=str(error))
                return
            if was_whole and self.left_out:
                log.warning("metrics left out", detail=self.left_out)
            record = self._unwritten.popleft()
            for sink in self._sinks:
                try:
                    sink(record)
                except Exception as error:  # a sink may raise anything
                    log.warning("round not passed on", round=record.round, error=str(error))


def _answer(reply: Message) -> assembly.Answer:
    if reply.has_error():
        return instructions.Error(reply.error.code, reply.error.reason or "")
    return round_metrics.values_of(reply)
