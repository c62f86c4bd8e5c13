"""Collects the state of a running training, which the aggregator reports to the coordinator.

A round has many small events, and the hub needs the complete state at most a few times a second. This module
collects the events and builds the report.
"""

from __future__ import annotations

import dataclasses
import math
import threading
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, cast

from flwr.app import Message

from coordinator.aggregator import (
    attendance,
    figure_basis,
    hub_messages,
    metrics_log,
    noise_report,
    participation,
    state_losses,
)
from coordinator.aggregator.recording import recorder, round_metrics
from coordinator.aggregator.rounds import events, instructions, round_rules
from coordinator.models import divergence
from federation.api import training as training_api
from federation.api.owner_rules import release
from federation.api.statuses import cluster_reasons, failure_text, failures, reasons
from federation.models import app_metrics, cards, figure_coverage
from federation.telemetry import logs
from federation.wire.bandwidth import rates

log = logs.get_logger(__name__)

MAXIMUM_TEXT_CHARACTERS = 2000
MAXIMUM_LINE_CHARACTERS = 400
"""A report must fit into one frame and into a status, so text from apps and clients is limited."""

LOG_LINES = 20
"""How many log lines are kept of each client: the end of a traceback and what led to it."""

_LASTING = cluster_reasons.FAILED_REPLIES | {
    reasons.ClusterReason.ENOUGH_REPORTED,
    reasons.ClusterReason.METRIC_MISSING,
    reasons.ClusterReason.NOT_A_MEMBER,
}
"""Faults in a cluster's reply that stay in the status until a reply in the same phase is accepted. A refused
update is not made good by a successful evaluation.
"""

_TRAIN = instructions.Phase.TRAIN
_OF_REPLIES = frozenset({_TRAIN, instructions.Phase.EVALUATE, instructions.Phase.QUERY})


@dataclasses.dataclass
class _Cluster:
    state: str = ""
    reason: str = ""
    message: str = ""
    next_step: str = ""
    """What the aggregator does about the error in `message`."""
    violation: str = ""
    """The check that its last refused update has failed."""
    round: int = 0
    examples: int | None = None
    last_update_at: float = 0.0
    """The time of the last accepted reply: to a training message, if the cluster was ever asked to train."""
    trains: bool = False
    is_member: bool = False
    before: tuple[float, int | None] = (0.0, None)
    """`last_update_at` and `list_examples` before the last reply, in case a strategy refuses it."""
    bytes_sent: int = 0
    bytes_received: int = 0
    transfer: events.Transfer | None = None
    reason_phase: instructions.Phase | None = None
    """The phase of the current reason, if the reason is a lasting one."""
    traceback: tuple[str, ...] = ()
    """Belongs to the next error reply, because a client sends it just before that reply."""

    def update(
        self, state: str, reason: str, message: str, phase: instructions.Phase | None, next_step: str
    ) -> None:
        """Set the state from the round machine, but keep a lasting reason that no later reply has
        made good.
        """
        self.state = state
        counts = state == reasons.ClusterState.REPORTED
        is_resolved = counts and phase is self.reason_phase
        if (
            reason in ("", reasons.ClusterReason.METRIC_MISSING)
            and self.reason in _LASTING
            and not is_resolved
        ):
            return
        self.reason, self.message = reason, failure_text.fitted(message, MAXIMUM_TEXT_CHARACTERS)
        self.reason_phase = phase if reason in _LASTING else None
        self.next_step = next_step

    @property
    def message_with_next_step(self) -> str:
        if not self.next_step:
            return self.message
        error, separator, traceback = self.message.partition("\n")
        text = f"{error.rstrip('.')}; {self.next_step}{separator}{traceback}"
        return failure_text.fitted(text, MAXIMUM_TEXT_CHARACTERS)


class Collector:
    """Collects events; `report` returns what is new since the last report. Thread-safe."""

    def __init__(self) -> None:
        self.recorder = recorder.Recorder()
        """Makes the history of all rounds from the same events."""
        self.participation = participation.Participation()
        self.deciding_metric = ""
        """The metric of spec.model.keep, which no limit drops."""
        self.is_exact = True
        """False once a client has said that a restart has reset a part of its state."""
        self.has_restarted_script = False
        """Whether a client has said that its script was restarted, and that unknown state may differ."""
        self.noise_sharing: noise_report.Sharing | None = noise_report.Sharing()
        """None until secure aggregation has had a round in this process."""
        self.bandwidth_limits: dict[str, rates.Limit] = {}
        """By cluster: what its gate has announced."""
        self.client_versions: dict[str, str] = {}
        """By cluster: the version of Hanse in its client's last greeting."""
        self.rules = round_rules.RoundRules()
        """The latest rules, whose deadline a model must meet under those limits."""
        self.selected_clusters: Collection[str] | None = None
        """Those in the hub's roster; None until it has arrived."""
        self.filtered_nodes: Collection[int] = ()
        """Those whose evaluations pass a gate that filters."""
        self._lock = threading.Lock()
        self._attendance = attendance.Attendance()
        self._basis = figure_basis.FigureBasis()
        self._clusters: dict[str, _Cluster] = {}
        self._updates = participation.UpdateCounts()
        self._round = 0
        self._rounds_total = 0
        self._round_report = instructions.ReportRound(0, instructions.Phase.WAITING_FOR_CLIENTS, "")
        self._reply_phase: instructions.Phase | None = None
        """The phase of the last replies, also while they are aggregated."""
        self._obstacle = ("", "")
        self._diverged = ""
        self._size_warning = ("", "")
        self.unchecked: tuple[str, ...] = ()
        self.state_losses: Sequence[state_losses.Loss] = ()
        self.reset_variables: Mapping[str, Sequence[str]] = {}
        self.evaluated_with_state: Sequence[str] = ()
        self._round_started_at = 0.0
        self._metrics = metrics_log.MetricsLog()
        self._unevaluated_round: int | None = None
        self._seconds: dict[str, float] = {}

    def set_total(self, rounds: int) -> None:
        """Set how many rounds the app plans."""
        with self._lock:
            self._rounds_total = max(self._rounds_total, rounds)

    def add_members(self, clusters: Iterable[str]) -> None:
        """The round machine counts on these clusters from now on, and so must the hub."""
        with self._lock:
            for name in clusters:
                if name not in self._clusters:
                    self._clusters[name] = _Cluster()
                self._clusters[name].is_member = True

    def note_list(self, clusters: Mapping[int, str]) -> None:
        """The app has received this list of nodes, from the round machine or from the journal."""
        with self._lock:
            self._attendance.note_list(clusters)

    def note_replies(
        self, kind: events.Kind, number: int, replies: Sequence[Message], *, stand_alone: bool
    ) -> None:
        """The app has received these replies. stand_alone: the next figures rest on them alone."""
        self.participation.note(kind, number, replies)
        if kind is events.Kind.QUERY:
            return
        with self._lock:
            self._basis.begin(number, kind.value, replaces=stand_alone)
            for reply in filter(Message.has_content, replies):
                node, values = reply.metadata.src_node_id, round_metrics.values_of(reply)
                self._basis.note_reply(kind.value, node, values, is_filtered=node in self.filtered_nodes)
                if kind is events.Kind.TRAIN:
                    self._attendance.note_update(node, number)

    def retract_reply(self, node: int, number: int, *, trains: bool) -> None:
        """A strategy cannot use a reply that the app has received."""
        with self._lock:
            self._basis.retract_reply((events.Kind.TRAIN if trains else events.Kind.EVALUATE).value, node)
            if trains:
                self._attendance.retract_update(node, number)

    def skip_withheld_loss(self, number: int, values: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return the figures of the older API, whose loss is NaN as soon as one gate has withheld it."""
        loss = values.get("loss")
        if not self.filtered_nodes or not isinstance(loss, float) or not math.isnan(loss):
            return values
        with self._lock:
            return {**values, "loss": self._basis.pool_loss(number, events.Kind.EVALUATE.value, "loss")}

    def list_undefined_losses(self) -> dict[str, str]:
        """Return for each cluster a loss that was NaN or infinite in the last evaluation."""
        with self._lock:
            losses = self._basis.list_undefined_losses(events.Kind.EVALUATE.value)
            return {self._attendance.get_cluster(node): loss for node, loss in losses.items()}

    def list_members(self) -> dict[str, cards.Member]:
        with self._lock:
            return self._attendance.to_card()

    def describe_members(self) -> list[str]:
        """Return a sentence about the members that have joined late or left early, if there are any."""
        with self._lock:
            absent = {name for name, entry in self._clusters.items() if entry.state in reasons.ABSENT}
            return self._attendance.describe(selected=self.selected_clusters, absent=absent)

    def on_cluster_report(self, report: instructions.ReportCluster, now: float) -> None:
        """Process the round machine's report about one cluster. now: Unix seconds.

        If the strategy later refuses a reply, the reply is removed again.
        """
        message = report.message
        if report.reason == reasons.ClusterReason.CLIENT_APP_FAILED:
            message = failure_text.message(
                message[:MAXIMUM_TEXT_CHARACTERS], self._pop_traceback(report.cluster)
            )
            report = dataclasses.replace(report, message=message.partition("\n")[0])
        self.recorder.reported(report)
        with self._lock:
            entry = self._clusters.setdefault(report.cluster, _Cluster())
            entry.update(report.state, report.reason, message, self._reply_phase, report.next_step)
            if report.reason == reasons.ClusterReason.UPDATE_REFUSED:
                entry.violation = report.violation
            entry.round = report.round or entry.round
            reported, trains = report.state is reasons.ClusterState.REPORTED, self._reply_phase is _TRAIN
            is_replayed = reported and not self._reply_phase
            if report.reason in cluster_reasons.UNUSABLE_REPLIES and (trains or is_replayed):
                self._updates.refused(report.cluster, report.round)
            elif reported and trains and not report.reason:
                self._updates.accepted(report.cluster, report.round)
            entry.trains |= trains and (reported or report.reason in _LASTING)
            if reported and report.reason == reasons.ClusterReason.UPDATE_REFUSED:
                entry.last_update_at, entry.examples = entry.before
            elif reported and report.reason != reasons.ClusterReason.METRIC_MISSING:
                entry.before = entry.last_update_at, entry.examples
                if trains or not entry.trains:
                    entry.last_update_at = now
                # An evaluation reports the rows that it evaluated, not those of the training.
                if trains and report.examples is not None:
                    entry.examples = report.examples

    def on_round_report(self, report: instructions.ReportRound, now: float) -> None:
        """Process the round machine's report about the round. now: Unix seconds."""
        with self._lock:
            if report.round != self._round:
                self._round, self._round_started_at = report.round, now
                self._unevaluated_round = self.participation.unevaluated_round
            self._round_report = report
            if report.phase in _OF_REPLIES:
                self._reply_phase = report.phase

    def on_app_end(self) -> None:
        """The last evaluation is over. Within a round, a failed reply may still be followed by a valid
        one. No message is sent again from now on.
        """
        with self._lock:
            self._unevaluated_round = self.participation.unevaluated_round
            for entry in self._clusters.values():
                entry.next_step = ""

    def _describe_needs(self) -> hub_messages.Needs:
        report = self._round_report
        if report.needs_members:
            return hub_messages.Needs(max(report.asked, 1), report.reported, frozenset(report.awaited))
        if report.phase is not _TRAIN or not report.needed:
            return hub_messages.Needs()
        return hub_messages.Needs(report.asked, report.reported, frozenset(report.awaited))

    def _describe_noise(self) -> noise_report.NoiseReport | None:
        if (file := self.recorder.file) is None or self.noise_sharing is None:
            return None
        by_round = file.intervals
        if not by_round and not any(notice == release.Notice.NOISE_ADDED for notice, _ in file.notices):
            return None
        shown_rounds = by_round.keys() & {max(by_round, default=0), self._metrics.pinned_round or 0}
        intervals = {
            (number, metric): limits
            for number in sorted(shown_rounds)
            for metric, limits in by_round[number].items()
        }
        return noise_report.NoiseReport(self.noise_sharing, intervals)

    def set_obstacle(self, reason: str, message: str) -> None:
        """Set why the training cannot continue now, a reason of TrainingReason; empty if it can."""
        with self._lock:
            self._obstacle = reason, message

    def set_divergence(self, difference: str) -> None:
        """Set what the app did differently when it ran again after a crash. The hub keeps this."""
        with self._lock:
            self._diverged = difference[:MAXIMUM_TEXT_CHARACTERS]

    def note_unchecked(self, sentence: str) -> None:
        """Say once what the checks of updates have skipped, in the log and in the last message."""
        with self._lock:
            if sentence not in self.unchecked:
                log.warning("updates not fully checked", detail=sentence)
                self.unchecked = (*self.unchecked, sentence)

    def set_size_warning(self, reason: str, message: str) -> None:
        """Set the condition SizeWarning; empty if all sizes fit."""
        with self._lock:
            self._size_warning = reason, message[:MAXIMUM_TEXT_CHARACTERS]

    def set_state_losses(self, losses: Sequence[state_losses.Loss]) -> None:
        """Set what did not fit the journal at clients. The hub shows it together with a divergence."""
        with self._lock:
            self.state_losses = losses

    def resume_round(self, number: int, now: float) -> None:
        """Resume a round that an earlier process had started. now: Unix seconds."""
        with self._lock:
            self._round, self._round_started_at = number, now

    def export_state(self) -> dict[str, object]:
        """The state of the finished rounds, for `restore`."""
        with self._lock:
            metrics = [[*key, dict(values)] for key, values in self._metrics.values.items()]
            examples = {name: entry.examples for name, entry in self._clusters.items()}
            coverages = self._metrics.coverages.items()
            return {
                "metrics": metrics,
                "examples": examples,
                "updates": self._updates.has_counted(),
                "coverages": [
                    [*key, coverage.to_fields()] for key, coverage in coverages if coverage.members
                ],
                "attendance": self._attendance.export_state(),
                "basis": self._basis.export_state(),
            }

    def restore(self, number: int, saved: Mapping[str, Any]) -> None:
        """Restore the state of an earlier process's rounds up to this one."""
        with self._lock:
            self._round = max(number, self._round)
            self._attendance.restore(saved.get("attendance"))
            self._basis.restore(saved.get("basis", {}))
            coverages = {(entry[0], entry[1]): entry[2] for entry in saved.get("coverages", ())}
            for round_number, phase, values in saved["metrics"]:
                coverage = figure_coverage.read(coverages.get((round_number, phase)))
                self.recorder.measured(round_number, phase, app_metrics.Recorded(values, coverage=coverage))
                self._metrics.put((round_number, phase), values, coverage)
            for name, count in saved["examples"].items():
                self._clusters.setdefault(name, _Cluster()).examples = count
            of_older_release = {name: True for name, count in saved["examples"].items() if count is not None}
            for name, has_counted in saved.get("updates", of_older_release).items():
                (self._updates.accepted if has_counted else self._updates.refused)(name, number)

    def record_replay(
        self, number: int | None, kind: events.Kind, verdicts: Mapping[str, events.Verdict]
    ) -> None:
        """Record a phase that an earlier process had finished, with the verdict on each cluster's reply."""
        with self._lock:
            self._round = max(number or 0, self._round)
            for cluster, verdict in verdicts.items() if kind is events.Kind.TRAIN else ():
                if not isinstance(verdict, events.Accepted):
                    self._updates.refused(cluster, number or 0)
                    continue
                self._updates.accepted(cluster, number or 0)
                if verdict.examples:
                    self._clusters.setdefault(cluster, _Cluster()).examples = verdict.examples

    def count_bytes(self, cluster: str, *, sent: int = 0, received: int = 0) -> None:
        """Count bytes that were sent to a cluster's client or received from it."""
        with self._lock:
            entry = self._clusters.setdefault(cluster, _Cluster())
            entry.bytes_sent += sent
            entry.bytes_received += received

    def set_transfer(self, cluster: str, transfer: events.Transfer | None) -> None:
        with self._lock:
            self._clusters.setdefault(cluster, _Cluster()).transfer = transfer

    def get_bytes(self, cluster: str) -> tuple[int, int]:
        """Return how many bytes were sent to a cluster and received from it."""
        with self._lock:
            entry = self._clusters.get(cluster)
            return (0, 0) if entry is None else (entry.bytes_sent, entry.bytes_received)

    def on_client_log(self, cluster: str, lines: Iterable[str]) -> None:
        """Record the traceback of a client's next error reply."""
        traceback = tuple(line[:MAXIMUM_LINE_CHARACTERS] for line in lines)[-LOG_LINES:]
        with self._lock:
            self._clusters.setdefault(cluster, _Cluster()).traceback = traceback

    def _pop_traceback(self, cluster: str) -> tuple[str, ...]:
        with self._lock:
            entry = self._clusters.setdefault(cluster, _Cluster())
            traceback, entry.traceback = entry.traceback, ()
            return traceback

    def list_app_failures(self) -> list[failures.Cause]:
        """Return the errors of ClientApps that no later reply has made good."""
        with self._lock:
            return failure_text.of_clusters(
                training_api.ClusterStatus(
                    name=name, state=reasons.ClusterState.FAILED, reason=entry.reason, message=entry.message
                )
                for name, entry in sorted(self._clusters.items())
                if entry.reason == reasons.ClusterReason.CLIENT_APP_FAILED
            )

    def list_unused_updates(self) -> dict[str, str]:
        """Return the clusters whose last update was refused or stopped, with the failed check if known."""
        with self._lock:
            return {
                name: entry.violation if entry.reason == reasons.ClusterReason.UPDATE_REFUSED else ""
                for name, entry in sorted(self._clusters.items())
                if entry.reason in (reasons.ClusterReason.UPDATE_REFUSED, reasons.ClusterReason.REPLY_STOPPED)
            }

    def add_seconds(self, phase: str, seconds: float) -> None:
        """Add to the time that was spent in a phase."""
        with self._lock:
            self._seconds[phase] = self._seconds.get(phase, 0.0) + seconds

    def record_metrics(
        self, round_number: int, phase: str, values: Mapping[str, object], *, first: bool = False
    ) -> app_metrics.Recorded:
        """Record the metrics of a round, and return those within the limits.

        Later values for a round and phase replace earlier ones, unless `first` is set.
        """
        recorded = app_metrics.record(values, self.deciding_metric)
        if not values:
            return recorded
        with self._lock:
            key = (round_number, phase)
            coverage = self._basis.assess(
                round_number,
                phase,
                recorded.scalars,
                members=self._attendance.member_count,
                has_late_members=self._attendance.has_late_members,
            )
            recorded = dataclasses.replace(recorded, coverage=coverage)
            self.recorder.measured(round_number, phase, recorded, first=first)
            if not recorded.scalars or (first and key in self._metrics.values):
                return recorded
            if self._metrics.values.get(key) != recorded.scalars or self._metrics.coverages[key] != coverage:
                self._metrics.put(key, recorded.scalars, coverage)
        return recorded

    def await_strategy(self, round_number: int, phase: str) -> None:
        """Hold back the metrics of a phase until `confirm_metrics`, or until those of the next phase.

        The average of the replies is known first. The strategy may then compute other metrics from them.
        """
        with self._lock:
            self._metrics.provisional = round_number, phase

    def confirm_metrics(self) -> None:
        """Report the metrics that `await_strategy` has held back."""
        with self._lock:
            self._metrics.provisional = None

    def pin_round(self, number: int) -> None:
        """Have the evaluation of this round in the status, because a ModelService judges the model by it."""
        with self._lock:
            self._metrics.pin_round(number)

    def list_metrics(self) -> list[cards.RoundMetrics]:
        """Return all metrics by round and phase, for the model card. Values that are not finite
        become None.
        """
        entries = []
        with self._lock:
            for (number, phase), values in sorted(self._metrics.values.items()):
                finite = {name: value if math.isfinite(value) else None for name, value in values.items()}
                coverage = self._metrics.coverages[number, phase].to_fields()
                entry = {"round": number, "phase": phase, "values": finite, **coverage}
                entries.append(cast(cards.RoundMetrics, entry))
        return entries

    def list_courses(self) -> divergence.Courses:
        """Return the losses on the same clusters, for the rounds that had other clusters than the first."""
        with self._lock:
            return dict(self._basis.on_same_clusters)

    def list_examples(self) -> dict[str, int]:
        """Return the examples of each cluster's last update, for clusters that report them."""
        with self._lock:
            return {
                name: entry.examples
                for name, entry in sorted(self._clusters.items())
                if entry.examples is not None
            }

    @property
    def current_round(self) -> int:
        """The number of the current round; 0 before the first."""
        with self._lock:
            return self._round

    @property
    def total_rounds(self) -> int:
        """How many rounds the app plans; 0 if unknown."""
        with self._lock:
            return self._rounds_total

    def report(self, with_history: bool = False) -> hub_messages.Progress:
        """Return the current state. Metrics are included only if no earlier report had them, unless
        `with_history` is set.

        In both cases only the last metrics are included, because a status shows no more.
        """
        with self._lock:
            fresh = self._metrics.take_for_report(with_history=with_history)
            reason, why = self._obstacle
            return hub_messages.Progress(
                round=self._round,
                rounds_total=self._rounds_total,
                phase=self._round_report.phase,
                message=why or self._round_report.message,
                reason=reason or self._round_report.reason,
                diverged=f"{self._diverged} {state_losses.describe(self.state_losses)}".strip(),
                unevaluated_round=self._unevaluated_round,
                unused_clusters=self._updates.unused(),
                size_reason=self._size_warning[0],
                size_warning=self._size_warning[1],
                noise=self._describe_noise(),
                round_started_at=self._round_started_at,
                clusters={
                    name: hub_messages.ClusterProgress(
                        entry.state,
                        entry.reason,
                        entry.message_with_next_step,
                        entry.round,
                        entry.examples,
                        entry.last_update_at,
                        entry.bytes_sent,
                        entry.bytes_received,
                        entry.transfer,
                        entry.is_member,
                    )
                    for name, entry in sorted(self._clusters.items())
                },
                metrics=tuple(
                    hub_messages.RoundMetrics(
                        number,
                        phase,
                        app_metrics.for_status(self._metrics.values[number, phase], self.deciding_metric),
                        self._metrics.coverages[number, phase],
                    )
                    for number, phase in fresh
                ),
                bytes_sent=sum(entry.bytes_sent for entry in self._clusters.values()),
                bytes_received=sum(entry.bytes_received for entry in self._clusters.values()),
                phase_seconds=dict(self._seconds),
                needs=self._describe_needs(),
            )
