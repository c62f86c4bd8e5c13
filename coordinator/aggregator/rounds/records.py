"""The state of the round machine: records of nodes, batches and messages, and the ledger that has them all.

`batches` and `machine` are layers above the ledger. This module makes no decisions.
"""

from __future__ import annotations

import bisect
import collections
import dataclasses
import enum
import heapq
import math
from collections.abc import Iterable

from coordinator.aggregator.rounds import events, instructions, round_rules, transitions
from coordinator.aggregator.rounds.transitions import MessageFact, NodeFact, RunFact
from federation.api.statuses import reasons


class Timer(enum.IntEnum):
    """At equal times, timers fire in this order: single messages end before their batch closes."""

    EXPIRY = enum.auto()
    GRACE = enum.auto()
    DEADLINE = enum.auto()
    ROUND_GRACE = enum.auto()
    RETRY = enum.auto()
    THREADS = enum.auto()


@dataclasses.dataclass(slots=True)
class NodeRecord:
    """One node.

    open: its unsettled messages. late_replies: those that may still be used. Both are in the order of
        sending.
    """

    node: int
    cluster: str = ""
    state: transitions.Node = transitions.Node.UNKNOWN
    why: str = ""  # why it is disconnected, as part of a sentence
    pending_reason: str = ""  # why its client is not running yet, while its edge reports it
    removal: tuple[str, str] = ("", "")  # the reason and the message with which it was removed
    exit_reason: str = ""  # why its last client has ended, while its edge starts the next one
    agent_lost: bool = False
    is_stopped: bool = False  # its gate stands in for its client
    has_missed_start: bool = False  # a deadline has passed since then, so no further one waits for the start
    queued_until: float = -math.inf  # when its client last waited for quota; infinite while it does
    full_until: float = -math.inf  # the same for room on its disk
    start_until: float = 0.0  # until when a client that must be started may connect; 0 once it has
    away_until: float = 0.0
    away_seconds: float = 0.0  # the length of its grace period
    open: dict[str, MessageRecord] = dataclasses.field(default_factory=dict)
    late_replies: list[MessageRecord] = dataclasses.field(default_factory=list)
    newest_counted: int = -1  # the number of its newest Train message whose own reply was used
    has_taken_part: bool = False  # the app has seen it in its list
    waits_for_quota: bool = False
    has_trained: bool = False  # its app has worked, so an error may pass

    @property
    def held_until(self) -> float:
        """When it last waited for quota or for room on its disk. No deadline counts that time."""
        return max(self.queued_until, self.full_until)

    @property
    def name(self) -> str:
        """Return the cluster's name, or the node id without one."""
        return self.cluster or f"node {self.node}"

    @property
    def reachable(self) -> bool:
        """Return whether a message can be sent to it now: it is connected, or within its grace period."""
        return self.state in (transitions.Node.CONNECTED, transitions.Node.AWAY)

    def may_begin(self, now: float) -> bool:
        """Return whether its client has not connected yet and still has time, as clients have at
        the start.
        """
        return self.state is transitions.Node.EXPECTED and now < self.away_until

    @property
    def removed(self) -> bool:
        """Whether the node is no longer expected."""
        return self.state in (transitions.Node.REMOVED, transitions.Node.BARRED)

    @property
    def wanted(self) -> bool:
        """Return whether the roster expects the node, connected or not."""
        return not self.removed and self.state not in (transitions.Node.UNKNOWN, transitions.Node.EARLY)

    @property
    def is_absent(self) -> bool:
        return self.wanted and self.state is not transitions.Node.CONNECTED


@dataclasses.dataclass(slots=True)
class MessageRecord:
    """One message. number: counts all sent messages."""

    message_id: str
    node: int
    number: int
    batch: BatchRecord
    expires_at: float | None
    state: transitions.Message = transitions.Message.HELD
    message_type: str = ""
    error: instructions.Error | None = None  # its result, unless that is a reply of its node
    retries: int = 0
    app_error: events.Errored | None = None  # its result, while another attempt may replace that
    examples: int | None = None
    progress: events.TransferAdvanced | None = None
    downloaded_bytes: int = 0
    downloaded_at: float = 0.0  # when its download last advanced
    woken_at: float = 0.0  # when a stopped client connected for it; infinite until then
    exit_reason: str = ""  # why its client was last restarted while it was open

    @property
    def is_open(self) -> bool:
        """Return whether the message has no result yet."""
        return self.state in transitions.OPEN_MESSAGE


@dataclasses.dataclass(slots=True)
class BatchRecord:
    """One batch, with its numbers of clusters.

    A cluster has reported when all of its messages in the batch have accepted replies. It has failed as soon
    as one of them ended otherwise.
    """

    batch_id: str
    kind: events.Kind
    waits: bool
    checked: bool
    rules: round_rules.RoundRules
    round: int
    deadline_seconds: float | None
    tolerant: bool = False
    is_for_gates: bool = False
    is_of_older_api: bool = False
    first_round: int = 0  # of the strategy's start
    opened_at: float = 0.0  # or when a needed cluster last waited for quota
    timeout_seconds: float | None = None  # the app's own limit
    extended_until: float | None = None  # set once downloads have moved the deadline
    is_overdue: bool = False
    # set once the batch has enough replies, if the others get a grace period
    grace_until: float | None = None
    is_grace_over: bool = False
    messages: list[MessageRecord] = dataclasses.field(default_factory=list)
    unsettled: int = 0
    reported: set[int] = dataclasses.field(default_factory=set)
    failed: dict[int, round_rules.Failure] = dataclasses.field(default_factory=dict)
    excused: set[int] = dataclasses.field(default_factory=set)  # failed nodes that are not missing
    unreplayed: set[str] = dataclasses.field(default_factory=set)  # messages whose replies are delivered next
    # The names of the nodes whose replies are missing and that have not failed, by ascending node id.
    pending: dict[int, str] = dataclasses.field(default_factory=dict)
    _left: dict[int, int] = dataclasses.field(default_factory=dict)

    def add(self, message: MessageRecord) -> None:
        self.messages.append(message)
        self.unsettled += 1
        self._left[message.node] = self._left.get(message.node, 0) + 1

    def count(self, message: MessageRecord, failure: round_rules.Failure | None) -> None:
        """Count the result of a message that was open until now."""
        self.unsettled -= 1
        self._left[message.node] -= 1
        if failure is not None or self._left[message.node] == 0:
            self.pending.pop(message.node, None)
        if failure is not None:
            self.failed.setdefault(message.node, failure)
        elif self._left[message.node] == 0 and message.node not in self.failed:
            self.reported.add(message.node)

    def reopen(self, message: MessageRecord, name: str) -> None:
        """Take back the error of a message. name: of its cluster."""
        self.unsettled += 1
        self._left[message.node] += 1
        siblings = (sibling for sibling in self.messages if sibling.node == message.node)
        if all(sibling.is_open or sibling.state is transitions.Message.ACCEPTED for sibling in siblings):
            del self.failed[message.node]
            self.pending = dict(sorted({**self.pending, message.node: name}.items()))

    @property
    def title(self) -> str:
        return "masks" if self.is_for_gates else self.kind.lower()

    @property
    def recipients(self) -> int:
        return len(self._left)

    @property
    def needed(self) -> int:
        """Return how many clusters must report; 0 without a quorum."""
        return self.rules.needed(self.recipients, tolerant=self.tolerant) if self.checked else 0

    @property
    def may_close_early(self) -> bool:
        """Return whether the batch may close before all clusters have replied: the app waits, and all
        clusters got the same request.
        """
        return self.waits and self.kind is not events.Kind.QUERY

    @property
    def has_taken(self) -> bool:
        """Return whether enough clusters have reported for a batch that asks more clusters than it uses."""
        return self.may_close_early and len(self.reported) >= self.rules.taken(self.recipients)

    @property
    def has_needed(self) -> bool:
        """Return whether at least one cluster has reported, and as many as the rules need."""
        return self.may_close_early and len(self.reported) >= max(1, self.rules.needed(self.recipients))

    def in_order(self) -> list[MessageRecord]:
        """Return the messages by node id, then in the order in which they were sent."""
        return sorted(self.messages, key=lambda message: (message.node, message.number))


@dataclasses.dataclass(slots=True)
class RoundRecord:
    """All Train batches of one round. rules: those at its start.

    asked_before: how many nodes the previous round asked. The older API asks them one by one.
    errored: the messages that have had an error which may be transient, by id.
    active_at: when a message was last sent or settled.
    """

    number: int
    rules: round_rules.RoundRules
    asked_before: int = 0
    asked: set[int] = dataclasses.field(default_factory=set)
    reported: set[int] = dataclasses.field(default_factory=set)
    errored: dict[str, MessageRecord] = dataclasses.field(default_factory=dict)
    active_at: float = 0.0
    failed: dict[int, round_rules.Failure] = dataclasses.field(default_factory=dict)


class Ledger:
    """The state of one training's rounds: the first layer of the round state machine."""

    def __init__(
        self, training: str, rules: round_rules.RoundRules, now: float, *, resumes_in: int | None = None
    ) -> None:
        self.training = training
        self._rules = rules
        self._now = now
        self._run = transitions.Run.GATHERING if resumes_in is None else transitions.Run.RESUMING
        self._end = ("", "", "")  # why the run ended: reason, message and remedy
        self._nodes: dict[int, NodeRecord] = {}
        # With these two, a connecting client costs the same among ten clients and among thousands.
        self._node_counts: collections.Counter[transitions.Node] = collections.Counter()
        self._absent_ids: list[int] = []  # ascending
        self._messages: dict[str, MessageRecord] = {}
        self._open_batches: dict[str, BatchRecord] = {}
        self._round = resumes_in or 0
        self._timers: list[tuple[float, Timer, int | str]] = []
        self._last_cluster_reports: dict[int, instructions.ReportCluster] = {}
        self._instructions: list[instructions.Instruction] = []

    def _emit(self, instruction: instructions.Instruction) -> None:
        self._instructions.append(instruction)

    def _report_cluster(
        self,
        node: NodeRecord,
        state: reasons.ClusterState,
        reason: str = "",
        message: str = "",
        examples: int | None = None,
        next_step: str = "",
        violation: str = "",
    ) -> None:
        report = instructions.ReportCluster(
            node.node, node.name, state, str(reason), message, self._round, examples, next_step, violation
        )
        if self._last_cluster_reports.get(node.node) != report:
            self._last_cluster_reports[node.node] = report
            self._emit(report)

    def _set_timer(self, time: float, kind: Timer, key: int | str) -> None:
        heapq.heappush(self._timers, (time, kind, key))

    # -- Nodes and transitions --------------------------------------------------------

    @property
    def _is_live(self) -> bool:
        return self._run in (
            transitions.Run.GATHERING, transitions.Run.RESUMING, transitions.Run.RUNNING,
        )  # fmt: skip

    def _node(self, node: int) -> NodeRecord:
        record = self._nodes.get(node)
        if record is None:
            record = self._nodes[node] = NodeRecord(node)
            self._node_counts[record.state] += 1
        return record

    def _list_nodes(self) -> Iterable[NodeRecord]:
        return [self._nodes[node] for node in sorted(self._nodes)]

    def _skip_quota_waits(self, since: float, nodes: Iterable[int]) -> float:
        """Return when a time limit begins: at `since`, or when one of the nodes was last held."""
        return max([since, *(min(self._node(node).held_until, self._now) for node in nodes)])

    def _step_run(self, fact: RunFact) -> None:
        self._run = transitions.step(transitions.RUN, f"training {self.training}", self._run, fact)

    def _step_node(self, node: NodeRecord, fact: NodeFact) -> None:
        before, was_absent = node.state, node.is_absent
        node.state = transitions.step(transitions.NODE, node.name, before, fact)
        self._node_counts[before] -= 1
        self._node_counts[node.state] += 1
        if node.is_absent and not was_absent:
            bisect.insort(self._absent_ids, node.node)
        elif was_absent and not node.is_absent:
            del self._absent_ids[bisect.bisect_left(self._absent_ids, node.node)]

    def _step_message(self, message: MessageRecord, fact: MessageFact) -> None:
        message.state = transitions.step(
            transitions.MESSAGE, f"message {message.message_id}", message.state, fact
        )
