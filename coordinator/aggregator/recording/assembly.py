"""Makes the record of each round from what happened in it. Pure.

A round ends when messages of a later one are sent. Messages that are still open then belong to the next
round, because some strategies let clients train while they make further versions of the model.
"""

from __future__ import annotations

import dataclasses
import hashlib
import math
import re
from collections.abc import Callable, Mapping
from typing import Any, Final

from coordinator.aggregator.recording import client_stops, round_metrics
from coordinator.aggregator.rounds import instructions
from coordinator.aggregator.updates import drift, measurements
from federation.api import error_codes
from federation.api.owner_rules import release, release_words
from federation.api.statuses import failure_text, reasons
from federation.models import app_metrics, metric_noise, round_history
from federation.wire import hanse_pb2 as pb

MAXIMUM_MESSAGE_CHARACTERS: Final = 500
MAXIMUM_FILTERS: Final = 24
_FILTER_NAME: Final = re.compile(r"[-A-Za-z0-9]{1,63}")

Answer = Mapping[str, object] | instructions.Error
"""The values in a reply, or the error that the app received."""

_REFUSED: Final = reasons.ClusterReason.UPDATE_REFUSED
_FAILED: Final = frozenset({_REFUSED, reasons.ClusterReason.CLIENT_APP_FAILED})
_REASONS: Final = frozenset(reason.value for reason in reasons.ClusterReason)


@dataclasses.dataclass(slots=True, eq=False)
class _Reply:
    """One cluster's part in a phase. A cluster may answer several messages of it."""

    sent_at: float | None
    record: round_history.Reply = dataclasses.field(default_factory=round_history.Reply)
    left_out: str = ""
    sketch: drift.Sums | None = None
    noise: Mapping[str, metric_noise.Scale] | None = None
    """By metric; None if it is unknown, as for a reply from the journal."""

    def update(self, **fields: Any) -> None:
        self.record = dataclasses.replace(self.record, **fields)

    def add(self, **amounts: float) -> None:
        self.update(**{name: (getattr(self.record, name) or 0) + amount for name, amount in amounts.items()})

    def set_outcome(self, outcome: str, message: str) -> None:
        self.update(outcome=str(outcome), message=message[:MAXIMUM_MESSAGE_CHARACTERS])


@dataclasses.dataclass(slots=True)
class _Phase:
    started_at: float | None
    settled_at: float | None = None
    ended_at: float | None = None
    aggregation_seconds: float | None = None
    metrics: app_metrics.Recorded = dataclasses.field(default_factory=app_metrics.Recorded)
    clusters: dict[str, _Reply] = dataclasses.field(default_factory=dict)
    pooled: Mapping[str, metric_noise.Term] = dataclasses.field(default_factory=dict)
    """The metrics that the hub has read only as a sum over the clusters."""

    def count_message(self, cluster: str, sent_at: float | None) -> _Reply:
        """Return the part of a cluster that gets a message."""
        if cluster in self.clusters:
            self.clusters[cluster].add(messages=1)
        return self.clusters.setdefault(cluster, _Reply(sent_at))

    def compute_intervals(self) -> dict[str, metric_noise.Limits]:
        noisy = {*self.pooled, *(name for reply in self.clusters.values() for name in reply.noise or ())}
        return {
            name: limits
            for name in sorted(noisy & self.metrics.scalars.keys())[: metric_noise.MAXIMUM_METRICS]
            if (limits := metric_noise.compute_limits(self._list_terms(name), self.metrics.scalars[name]))
        }

    def _list_terms(self, metric: str) -> list[metric_noise.Term]:
        """Return the values in a metric's mean; none if the noise of one is unknown."""
        if metric in self.pooled:
            return [self.pooled[metric]]
        terms = []
        for reply in self.clusters.values():
            if (value := reply.record.metrics.get(metric)) is None:
                continue
            if reply.noise is None:
                return []
            terms.append(metric_noise.Term(value, reply.record.examples or 1, reply.noise.get(metric)))
        return terms


@dataclasses.dataclass(slots=True)
class _Open:
    phase: str
    cluster: str
    reply: _Reply


class Assembler:
    """Takes the events of a training in order. Each has its time `at`, in seconds of one monotonic clock."""

    def __init__(
        self,
        on_round: Callable[[round_history.Round], None],
        *,
        unix_offset: float,
        recorded_round: int,
        is_live: bool,
    ) -> None:
        """Pass each finished round to `on_round`.

        unix_offset: the Unix time of the clock's second 0.
        recorded_round: the last round that is already recorded. What the journal repeats of it is skipped.
        is_live: False if the journal answers first. Its rounds have no times.
        """
        self._on_round = on_round
        self._unix_offset = unix_offset
        self._recorded_round = recorded_round
        self._is_live = is_live
        self._round: int | None = None
        self._started_at: float | None = None
        self._last_at: float | None = None
        self._phases: dict[str, _Phase] = {}
        self._open: dict[str, _Open] = {}
        self._last_replies: dict[str, bytes] = {}
        """By cluster, one digest for the arrays of its last training reply."""
        self._reports: dict[str, instructions.ReportCluster] = {}
        self._bytes: dict[str, tuple[int, int]] = {}
        self.stops = client_stops.Stops()

    def apply(self, at: float, event: Callable[[float], None]) -> None:
        """Call one of the methods for events with its time."""
        event(at)
        if self._is_live:
            self._last_at = at

    def finish(self, at: float) -> None:
        """The training has ended, and so has its last round."""
        if self._round is not None:
            self._on_round(self._record(at))

    # -- rounds ----------------------------------------------------------------------------------

    def _reach(self, number: int, at: float) -> None:
        """Begin a round, unless it has begun. Messages of an earlier one belong to the current round."""
        if self._round is not None and (number <= self._round and number > self._recorded_round):
            return
        if self._round is not None and self._round < number:
            carried = list(self._open.values())
            for message in carried:
                if not message.reply.record.outcome:
                    self._phases[message.phase].clusters.pop(message.cluster, None)
            self._on_round(self._record(at))
            self._recorded_round = self._round
        else:
            carried = []
            self._open.clear()
        self._phases = {}
        self._round, self._started_at = number, at if self._is_live else None
        for message in carried:
            message.reply = _Reply(message.reply.sent_at)
            self._phase(message.phase, at).clusters[message.cluster] = message.reply

    def _phase(self, name: str, at: float) -> _Phase:
        if self._started_at is None and self._is_live:
            self._started_at = at
        if name not in self._phases:
            self._phases[name] = _Phase(at if self._is_live else None)
        return self._phases[name]

    def _record(self, at: float) -> round_history.Round:
        assert self._round is not None
        start = self._started_at
        return round_history.Round(
            round=self._round,
            started_at=0.0 if start is None else start + self._unix_offset,
            seconds=None if start is None else max(at - start, 0.0),
            phases={name: self._phase_record(phase) for name, phase in self._phases.items()},
            left_out=self._left_out(),
            stopped_seconds=self.stops.take_seconds(at if start is None else start, at),
        )

    def _left_out(self) -> str:
        """Return one sentence for each phase at most, because its clusters run the same app."""
        sentences = (
            phase.metrics.left_out or max((reply.left_out for reply in phase.clusters.values()), default="")
            for phase in self._phases.values()
        )
        return " ".join(dict.fromkeys(filter(None, sentences)))

    def _phase_record(self, phase: _Phase) -> round_history.Phase:
        drifts = drift.drifts(
            {
                name: reply.sketch
                for name, reply in sorted(phase.clusters.items())
                if reply.sketch is not None and reply.record.outcome == round_history.REPORTED
            }
        )
        return round_history.Phase(
            started_at=self._since_start(phase.started_at),
            seconds=_between(phase.started_at, phase.settled_at or phase.ended_at),
            aggregation_seconds=phase.aggregation_seconds,
            metrics=phase.metrics.scalars,
            lists=phase.metrics.lists,
            intervals=phase.compute_intervals(),
            coverage=phase.metrics.coverage,
            clusters={
                name: dataclasses.replace(
                    reply.record, started_at=self._since_start(reply.sent_at), drift=drifts.get(name)
                )
                for name, reply in sorted(phase.clusters.items())
            },
        )

    def _since_start(self, at: float | None) -> float:
        return 0.0 if at is None or self._started_at is None else at - self._started_at

    # -- events; `Recorder` describes their arguments ---------------------------------------------

    def sent(self, at: float, number: int, name: str, messages: Mapping[str, str]) -> None:
        self._is_live = True
        # the app may repeat a round after a restart
        self._recorded_round = min(self._recorded_round, number - 1)
        self._reach(number, at)
        phase = self._phase(name, at)
        for message_id, cluster in messages.items():
            if cluster:  # otherwise the node is unknown
                self._open[message_id] = _Open(name, cluster, phase.count_message(cluster, at))

    def reopen(self, at: float, message_id: str, name: str, cluster: str) -> None:
        """Expect another result for a message of the current round. name: of its phase."""
        reply = self._phase(name, at).clusters.setdefault(cluster, _Reply(at))
        self._open[message_id] = _Open(name, cluster, reply)

    def settled(
        self,
        at: float,
        message_id: str,
        answer: Answer | None,
        transfer: measurements.Transfer | None,
        transferred: tuple[int, int],
    ) -> None:
        message = self._open.pop(message_id, None)
        if message is None:
            return
        reply, before = message.reply, self._bytes.get(message.cluster, (0, 0))
        self._phases[message.phase].settled_at = at
        self._bytes[message.cluster] = transferred
        reply.add(bytes_sent=transferred[0] - before[0], bytes_received=transferred[1] - before[1])
        self._set_answer(message.cluster, reply, answer)
        if answer is not None:
            reply.update(seconds=_between(reply.sent_at, at if transfer is None else transfer.ended_at))
        if transfer is not None:
            is_first = reply.record.upload_seconds is None  # a phase can have several replies
            reply.update(is_unchanged=transfer.is_echo and (is_first or reply.record.is_unchanged))
            if transfer.digests:
                fingerprint = hashlib.sha256(b"".join(sorted(transfer.digests))).digest()
                is_repeat = fingerprint == self._last_replies.get(message.cluster)
                self._last_replies[message.cluster] = fingerprint
                reply.update(is_repeated=is_repeat and (is_first or reply.record.is_repeated))
            reply.add(
                upload_seconds=transfer.ended_at - transfer.began_at, checks_seconds=transfer.checks_seconds
            )
            reply.sketch, reply.noise = transfer.sketch, _read_noise(transfer.header)
            if filters := tuple(filter(_FILTER_NAME.fullmatch, transfer.header.filters[:MAXIMUM_FILTERS])):
                reply.update(filters=filters)
            words = {*reply.record.notices, *transfer.header.notices}  # a phase can have several replies
            if notices := tuple(str(word) for word in release_words.NOTICES if word in words):
                reply.update(notices=notices)
            if transfer.header.data_revision:
                reply.update(data_revision=transfer.header.data_revision)
            is_measured = isinstance(answer, Mapping) and transfer.header.HasField("working_seconds")
            if is_measured and 0 <= transfer.header.working_seconds < math.inf:
                reply.add(working_seconds=transfer.header.working_seconds)

    def replayed(self, at: float, number: int, name: str, answers: Mapping[str, Answer]) -> None:
        if number > self._recorded_round:
            self._reach(number, at)
            phase = self._phase(name, at)
            for cluster, answer in answers.items():
                self._set_answer(cluster, phase.count_message(cluster, None), answer)

    def pooled(self, number: int, name: str, metrics: Mapping[str, metric_noise.Term]) -> None:
        if number == self._round and (phase := self._phases.get(name)) is not None:
            phase.pooled = metrics

    def aggregated(self, at: float, number: int, name: str) -> None:
        if number == self._round and (phase := self._phases.get(name)) is not None:
            phase.ended_at, phase.aggregation_seconds = at, _between(phase.settled_at, at)

    def measured(
        self, at: float, number: int, name: str, values: app_metrics.Recorded, *, first: bool
    ) -> None:
        if number <= self._recorded_round:
            return
        self._reach(number, at)
        if number != self._round:
            return
        if name not in self._phases:  # an evaluation on the server, which began after the step before it
            self._phase(name, self._last_at or at).ended_at = at
        phase = self._phase(name, at)
        if not (first and (phase.metrics.scalars or phase.metrics.lists)):
            phase.metrics = values

    def reported(self, report: instructions.ReportCluster) -> None:
        """Use the machine's words for an outcome. It reports a reply right after it was settled."""
        self._reports[report.cluster] = report
        reply = self._last_reply(report.cluster)
        if reply is None or not reply.record.outcome:
            return
        if report.reason in _FAILED:
            reply.set_outcome(report.reason, report.message)
        elif report.state == reasons.ClusterState.REPORTED:  # a late reply counts, or it lacks a metric
            reply.set_outcome(reply.record.outcome, report.message)

    def _set_answer(self, cluster: str, reply: _Reply, answer: Answer | None) -> None:
        if isinstance(answer, instructions.Error):
            reply.set_outcome(*self._failure(cluster, answer))
        elif answer is not None:
            examples, metrics = round_metrics.split(answer)
            reply.set_outcome(round_history.REPORTED, "")
            reply.update(
                examples=reply.record.examples if examples is None else examples,
                metrics={**reply.record.metrics, **metrics.scalars},
                lists={**reply.record.lists, **metrics.lists},
            )
            reply.left_out = reply.left_out or metrics.left_out
        elif (report := self._reports.get(cluster)) is not None and report.reason:
            reply.set_outcome(report.reason, report.message)
        else:
            reply.set_outcome(reasons.ClusterReason.DEADLINE_EXCEEDED, "")

    def _last_reply(self, cluster: str) -> _Reply | None:
        for phase in reversed(self._phases.values()):
            if cluster in phase.clusters:
                return phase.clusters[cluster]
        return None

    def _failure(self, cluster: str, error: instructions.Error) -> tuple[str, str]:
        """Return the outcome and the message for an error that the app received."""
        text = error.reason.removeprefix(f"{cluster}: ")
        match error.code:
            case error_codes.REPLY_REFUSED:
                return _REFUSED.value, text
            case release.STOPPED_CODE:
                return reasons.ClusterReason.REPLY_STOPPED.value, text
            case error_codes.MESSAGE_EXPIRED:
                return reasons.ClusterReason.DEADLINE_EXCEEDED.value, text
            case error_codes.NODE_UNAVAILABLE:
                # Flower's errors and stored journals have only text. It begins with the reason of a removal.
                word, _, detail = text.partition(": ")
                return (word, detail) if word in _REASONS else (reasons.ClusterReason.LINK_LOST.value, text)
        return reasons.ClusterReason.CLIENT_APP_FAILED.value, failure_text.message(
            f"error {error.code}: {text}"
        )


def _read_noise(header: pb.MessageHeader) -> dict[str, metric_noise.Scale] | None:
    """Return None if a gate has added noise without stating its size, as in a journal of 0.8.0."""
    scales = {
        noise.name: metric_noise.Scale(noise.deviation, noise.minimum, noise.maximum)
        for noise in header.metric_noise[: metric_noise.MAXIMUM_METRICS]
    }
    if not scales and "privacy" in header.filters:
        return None
    return scales if all(scale.is_valid for scale in scales.values()) else None


def _between(start: float | None, end: float | None) -> float | None:
    return None if start is None or end is None else max(end - start, 0.0)
