"""The round state machine: decides what to do when a reply, a lost connection, a deadline or a call of the
app arrives. Pure.

`RoundMachine.handle(*events)` takes events and returns instructions, which the driver carries out in order.
It uses no clock, network, files, randomness or Flower, so every decision can be tested as a table and
replayed. Its states and transitions are in `transitions`.

The states of a message::

    pushed -> SendMessage -> reply -> SettleMessage, ConfirmReply -> CloseBatch
                   |
                   +- link lost -> held -> link back -> SendMessage again (the client ignores duplicates)
                                     +---> grace over -> SettleMessage(Error 5)

The grace period does not end while the node's edge reports that its client is waiting or being started. A
client that is then running has as much time to connect as at the first start. If the time has passed anyway,
the next deadline of a batch that waits for such a node ends its grace period, so that a client that never
starts delays only one round. A node whose agent is lost as well gets no time for a start: its cluster
is probably down. A wait for quota never fails a training: deadlines that would do so begin again after it.
A pause would delete the training's Jobs, and with them their places in the queues.

A node whose edge has stopped its idle client stays connected through its gate. The deadline of its message
begins when the client has started; see `deadlines`. Once it has missed a deadline, batches that have enough
replies do not wait for it until its client has started.

Invariants (property-tested):

- Each message has exactly one result: a SettleMessage or an entry in CloseBatch.missing.
- A reply to a message that is unknown, settled or another node's changes nothing but is confirmed.
- The order in which different nodes reply changes neither results nor the order in CloseBatch. There are two
  exceptions. The message about a lost quorum contains how many had reported at that time. And if the rules
  take only the first replies, or end with a grace period, the order decides which replies are used, and
  CloseBatch records it.

The list of nodes that the app sees does not change while a waiting batch is open. The first NodesAsked after
a batch was opened or a waiting batch was closed updates the list: it has the nodes that are connected or
within their grace period, and all `members`. Further requests only add new nodes, so that an app that counts
nodes and then samples that many finds them. A message to a node that has gone meanwhile is answered with
error 5 at once.

Late replies: see training.LateReplies. A late reply is always discarded if it is older than a used reply of
the same node, so that an old update never follows a newer one. It counts only for the same action, and in the
same start of a strategy.

Error replies that would end the training get another attempt; see `retries`. RenewMessage then takes back a
message's earlier result.
"""

from __future__ import annotations

import dataclasses
import heapq
import math

from coordinator.aggregator.rounds import (
    batches,
    deadlines,
    events,
    instructions,
    records,
    round_rules,
    sentences,
    transitions,
)
from coordinator.aggregator.rounds.transitions import MessageFact, NodeFact, RunFact
from federation.api import error_codes
from federation.api.statuses import cluster_reasons, reasons

RESUMED_GRACE_SECONDS = 15.0
"""After a restart, the aggregator waits at least this long for the clusters that took part. A client that
found no aggregator reconnects after at most 10 s. A client that must be started first has as much time as at
the first start.
"""

_PHASES = {
    events.Kind.TRAIN: instructions.Phase.TRAIN,
    events.Kind.EVALUATE: instructions.Phase.EVALUATE,
    events.Kind.QUERY: instructions.Phase.QUERY,
}


class RoundMachine(batches.Batches):
    """The rounds of one training. `training` is `namespace/name`; `now` is when it started to wait for
    clusters.

    `resumes_in` is the last round that an earlier process started, 0 before the first; None if there was no
    earlier process.
    """

    def __init__(
        self, training: str, rules: round_rules.RoundRules, now: float, *, resumes_in: int | None = None
    ) -> None:
        """Start to wait for clusters, or for the app to reach its earlier position (`Resumed`)."""
        super().__init__(training, rules, now, resumes_in=resumes_in)
        self._opened_at = now
        self._quorum_since: float | None = None
        self._wake_at: float | None = None
        self._last_round_report: instructions.ReportRound | None = None

    # -- What the driver calls --------------------------------------------------------------------

    def handle(self, *facts: events.Event) -> list[instructions.Instruction]:
        """Process events in order, and return instructions in order.

        Time never decreases: a `now` below an earlier one counts as the earlier one.

        Raises: LocalProtocolError if the driver reports something impossible. Then the machine must not be
        used any more.
        """
        self._instructions = []
        for fact in facts:
            if isinstance(fact, events.TransferAdvanced):
                deadlines.note(self._node(fact.node), fact)
                continue
            if not isinstance(fact, events.StopAsked):
                self._advance(fact.now)
            self._dispatch(fact)
            self._advance(self._now)
        self._report_round()
        self._schedule_timer()
        return self._instructions

    def nodes(self) -> tuple[int, ...]:
        """Return the node ids that the app may see, ascending. They change only when NodesAsked
        is handled.
        """
        return self._node_list.nodes

    def cluster(self, node: int) -> str:
        """Return the name of a node's cluster from the roster; empty for an unknown node."""
        record = self._nodes.get(node)
        return record.name if record is not None else ""

    def has_open_message(self, node: int) -> bool:
        return node in self._nodes and bool(self._nodes[node].open)

    @property
    def state(self) -> transitions.Run:
        return self._run

    @property
    def rules(self) -> round_rules.RoundRules:
        return self._rules

    @property
    def round(self) -> int:
        """The number of the last round that was opened; 0 before the first."""
        return self._round

    # -- Events ------------------------------------------------------------------------------------

    def _dispatch(self, fact: events.Event) -> None:
        match fact:
            case events.ReplyArrived():
                self._on_reply_arrived(fact)
            case events.BatchPushed():
                self._on_batch_pushed(fact)
            case events.NodesAsked(aside=aside):
                self._step_run(RunFact.NODES_ASKED)
                self._on_nodes_asked(aside)
            case events.NodeConnected(node, is_stopped=is_stopped):
                self._set_stopped(self._node(node), is_stopped)
                self._on_node_connected(self._node(node))
            case events.LinkLost(node):
                self._set_stopped(self._node(node), False)
                self._on_link_lost(self._node(node))
            case events.StorageChanged(node, is_lacking):
                self._on_storage_changed(self._node(node), is_lacking)
            case events.NodeRemoved(node, reason, message):
                self._remove(self._node(node), NodeFact.BARRED, reason, message)
            case events.RosterChanged(roster):
                self._on_roster_changed(roster)
            case events.Resumed(roster, number, late=late):
                self._on_resumed(roster, number)
                self._restore_late(late)
            case events.RulesChanged(rules):
                self._on_rules_changed(rules)
            case events.RepliesCollected():
                self._collected = fact
                self._check_collected()
            case events.AppFinished():
                self._step_run(RunFact.APP_FINISHED)
                self._abandon_all("AppFinished", f"the app of {self.training} has ended")
            case events.StopAsked(reason, message):
                self._on_stop_asked(reason, message)
            case events.TimePassed():
                pass
        self._check_start()

    def _on_roster_changed(self, roster: tuple[events.RosterEntry, ...]) -> None:
        self._roster = listed = frozenset(entry.node for entry in roster)
        for entry in sorted(roster, key=lambda entry: entry.node):
            node = self._node(entry.node)
            node.cluster = entry.cluster
            if not entry.expected:
                self._remove(node, NodeFact.REMOVED, entry.reason, entry.message)
                continue
            before = node.state
            self._step_node(node, NodeFact.EXPECTED)
            is_queued = entry.reason in (
                reasons.ClusterReason.WAITING_FOR_QUOTA,
                reasons.ClusterReason.FETCHING_PACKAGES,  # gigabytes may take longer than any deadline
            )
            node.queued_until = math.inf if is_queued else min(node.queued_until, self._now)
            node.waits_for_quota = entry.reason == reasons.ClusterReason.WAITING_FOR_QUOTA
            self._note_exit(node, entry.reason)
            self._update_agent_state(node, is_lost=entry.agent_lost)
            self._update_client_state(node, sentences.because(entry.reason, entry.message))
            if before is transitions.Node.EARLY:
                self._report_cluster(node, reasons.ClusterState.READY)
            elif node.state is transitions.Node.EXPECTED:
                node.why = node.pending_reason
                if before is not transitions.Node.EXPECTED:
                    node.away_until = self._now + self._client_start_seconds
        for node in self._list_nodes():
            if node.node not in listed and node.wanted:
                self._remove(node, NodeFact.REMOVED, reasons.ClusterReason.NOT_SELECTED, "no longer selected")

    def _note_exit(self, node: records.NodeRecord, reason: str) -> None:
        node.exit_reason = str(reason) if reason in cluster_reasons.CLIENT_EXITS else ""
        for message in node.open.values():
            message.exit_reason = node.exit_reason or message.exit_reason

    def _update_agent_state(self, node: records.NodeRecord, *, is_lost: bool) -> None:
        was_lost, node.agent_lost = node.agent_lost, is_lost
        if was_lost != is_lost and node.state is transitions.Node.AWAY and node.start_until > self._now:
            self._await_start(node, node.start_until - self._now)

    def _update_client_state(self, node: records.NodeRecord, pending_reason: str) -> None:
        began, node.pending_reason = bool(node.pending_reason) and not pending_reason, pending_reason
        if began and node.state is transitions.Node.AWAY:
            self._await_start(node, self._client_start_seconds)

    def _set_stopped(self, node: records.NodeRecord, is_stopped: bool) -> None:
        was_stopped, node.is_stopped = node.is_stopped, is_stopped
        node.has_missed_start &= is_stopped
        for message in node.open.values() if is_stopped != was_stopped else ():
            deadlines.follow_client(node, message, self._now)
            if message.batch.extended_until is not None:
                self._move_deadline(message.batch, deadlines.end_of(message.batch))

    def _on_storage_changed(self, node: records.NodeRecord, is_lacking: bool) -> None:
        if node.state is not transitions.Node.CONNECTED:
            return
        node.full_until = math.inf if is_lacking else min(node.full_until, self._now)
        state = reasons.ClusterState.TRAINING if node.open else reasons.ClusterState.READY
        if is_lacking:
            self._report_cluster(node, state, reasons.ClusterReason.STORAGE_FULL, sentences.CANNOT_SAVE)
        else:
            self._report_cluster(node, state)

    def _on_node_connected(self, node: records.NodeRecord) -> None:
        node.full_until = min(node.full_until, self._now)  # a client that still waits says so again
        self._step_node(node, NodeFact.CONNECTED)
        if node.removed:
            self._emit(instructions.CutLink(node.node, *node.removal))
            return
        if node.state is not transitions.Node.CONNECTED:
            return
        node.why = node.pending_reason = node.exit_reason = ""
        node.start_until = 0.0
        self._node_list.on_connected(node.node)
        self._report_cluster(node, reasons.ClusterState.TRAINING if node.open else reasons.ClusterState.READY)
        for message in node.open.values():
            self._step_message(message, MessageFact.LINK_BACK)
            self._emit(instructions.SendMessage(message.message_id, node.node))

    def _send_again(self, message: records.MessageRecord) -> None:
        if self._node(message.node).state is transitions.Node.CONNECTED:  # otherwise when it connects
            self._step_message(message, MessageFact.LINK_BACK)
            self._emit(instructions.SendMessage(message.message_id, message.node))

    def _on_link_lost(self, node: records.NodeRecord) -> None:
        node.full_until = min(node.full_until, self._now)
        self._step_node(node, NodeFact.LINK_LOST)
        if node.state is not transitions.Node.AWAY:
            return
        grace = self._rules.link_grace_seconds
        node.why = "its link is lost"
        for message in node.open.values():
            self._step_message(message, MessageFact.LINK_LOST)
        self._give_grace(node, grace)
        self._report_cluster(
            node,
            reasons.ClusterState.LOST,
            reasons.ClusterReason.LINK_LOST,
            f"the link to {node.name} is lost; the training waits {sentences.seconds(grace)} for it",
        )

    def _on_resumed(self, roster: tuple[events.RosterEntry, ...], number: int) -> None:
        """Resume where an earlier process stopped: wait only for the clusters that took part."""
        self._step_run(RunFact.RESUMED)
        self._round = max(self._round, number)
        for entry in roster:
            node = self._node(entry.node)
            node.cluster = node.cluster or entry.cluster
            node.has_trained, node.has_taken_part, before = number > 1, True, node.state
            self._step_node(node, NodeFact.REMEMBERED)
            if node.state is transitions.Node.AWAY and before is not transitions.Node.AWAY:
                node.why = "it has not come back since the aggregator was restarted"
                self._await_start(node, self._client_start_seconds)
        self._node_list.nodes = tuple(sorted(entry.node for entry in roster if self._is_listed(entry.node)))

    def _is_listed(self, node: int) -> bool:
        return self._node(node).reachable or self._is_member(node)

    def _await_start(self, node: records.NodeRecord, seconds: float) -> None:
        """Wait for a client that may have to be started. Without its agent, wait only for a running one."""
        node.start_until = self._now + seconds
        self._give_grace(node, min(seconds, self._reconnect_grace) if node.agent_lost else seconds)

    @property
    def _reconnect_grace(self) -> float:
        return max(self._rules.link_grace_seconds, RESUMED_GRACE_SECONDS)

    def _give_grace(self, node: records.NodeRecord, length: float) -> None:
        node.away_seconds, node.away_until = length, self._now + length
        self._set_timer(node.away_until, records.Timer.GRACE, node.node)

    @property
    def _client_start_seconds(self) -> float:
        """How long a client may take if it must be scheduled and started, and its image pulled: as long as
        before the first round.
        """
        return max(self._reconnect_grace, self._start_deadline or 0.0)

    def _on_deadline_reached(self, batch: records.BatchRecord) -> None:
        """Also give up nodes whose grace period was extended only by reports of their edges."""
        waited = {message.node for message in batch.messages if message.is_open}
        super()._on_deadline_reached(batch)
        for node in map(self._node, sorted(waited)):
            if self._is_live and node.state is transitions.Node.AWAY and node.away_until <= self._now:
                self._on_grace_over(node)

    def _on_grace_over(self, node: records.NodeRecord) -> None:
        self._step_node(node, NodeFact.GRACE_OVER)
        grace = sentences.measured_seconds(node.away_seconds)
        node.why = f"its link was lost and did not come back within {grace}"
        if node.pending_reason:
            node.why = f"its client did not come before the round's deadline: {node.pending_reason}"
        self._report_cluster(
            node, reasons.ClusterState.LOST, reasons.ClusterReason.LINK_LOST, f"{node.name}: {node.why}"
        )
        self._end_open_messages(node, MessageFact.NODE_GONE, error_codes.NODE_UNAVAILABLE, node.why)

    def _remove(self, node: records.NodeRecord, fact: NodeFact, reason: str, message: str) -> None:
        was_removed = node.removed
        self._step_node(node, fact)
        if was_removed:
            return
        node.why, node.pending_reason = sentences.because(reason, message), ""
        node.removal = reason, message
        self._emit(instructions.CutLink(node.node, reason, message))
        gone_by_will = reason in (reasons.ClusterReason.CLUSTER_LEFT, reasons.ClusterReason.EXPELLED)
        if fact is NodeFact.BARRED:  # the coordinator already knows the nodes that it removed itself
            state = reasons.ClusterState.LEFT if gone_by_will else reasons.ClusterState.FAILED
            self._report_cluster(node, state, reason, message)
        self._drop_late_replies(node)
        self._end_open_messages(node, MessageFact.NODE_GONE, error_codes.NODE_UNAVAILABLE, node.why)

    def _on_stop_asked(self, reason: str, message: str) -> None:
        was_live = self._is_live
        self._step_run(RunFact.STOP_ASKED)
        if was_live:
            self._abandon_all(reason, message)
            self._emit(instructions.StopApp(reason, message))

    # -- Before the app starts --------------------------------------------------------------------

    @property
    def _connected_count(self) -> int:
        return self._node_counts[transitions.Node.CONNECTED]

    @property
    def _expected_count(self) -> int:
        return self._connected_count + len(self._absent_ids)

    def _list_absences(self) -> list[tuple[str, str]]:
        """Return name and reason of each absent node, then of each removed one."""
        removed = [node for node in self._list_nodes() if node.removed]
        absent = map(self._node, self._absent_ids)
        return [(node.name, node.why or "never connected") for node in (*absent, *removed)]

    def _check_start(self) -> None:
        if self._run is not transitions.Run.GATHERING or self._roster is None:
            return
        quorum = self._rules.quorum
        if self._connected_count < quorum:
            self._quorum_since = None
            # A roster that never had enough clusters may still grow. One that has lost clusters will not
            # recover.
            removed = self._node_counts[transitions.Node.REMOVED] + self._node_counts[transitions.Node.BARRED]
            if self._expected_count < quorum <= self._expected_count + removed:
                self._fail_start(None)
            return
        if self._quorum_since is None:
            self._quorum_since = self._now
        start_at = self._compute_start_check()
        if not self._absent_ids or (start_at is not None and self._now >= start_at):
            self._step_run(RunFact.ENOUGH_CONNECTED)
            self._emit(instructions.StartApp())

    def _fail_start(self, waited: float | None) -> None:
        problem = sentences.quorum_not_reached(
            self.training,
            self._connected_count,
            self._expected_count,
            self._rules.quorum,
            self._list_absences(),
            waited,
        )
        self._fail(reasons.TrainingReason.QUORUM_NOT_REACHED, problem)

    def _compute_start_check(self) -> float | None:
        if self._run is not transitions.Run.GATHERING:
            return None
        deadline = self._start_deadline
        latest = None if deadline is None else self._opened_at + deadline
        if self._quorum_since is None:
            return latest
        after_grace = self._quorum_since + self._rules.start_grace_seconds
        # Trainings that wait for each other's quota would never start.
        if self._needs_members and not all(self._node(node).waits_for_quota for node in self._absent_ids):
            return None if latest is None else max(after_grace, latest)
        return after_grace

    @property
    def _start_deadline(self) -> float | None:
        start_seconds = self._rules.start_deadline_seconds
        return self._rules.deadline_seconds if start_seconds is None else start_seconds

    # -- Which nodes the app sees -----------------------------------------------------------------

    def _on_nodes_asked(self, aside: bool) -> None:
        # If another thread's batch is open at the app's first request, the app still needs an answer.
        if not self._is_live or (
            self._node_list.nodes and any(batch.waits for batch in self._open_batches.values())
        ):
            return
        listing = self._node_list
        has_changed = listing.update(set(filter(self._is_listed, self._nodes)))
        for node in listing.nodes if has_changed else ():
            self._node(node).has_taken_part = True
        if self._open_batches or self._blocked or aside:
            return
        listing.count_request(self._now, has_changed=has_changed)
        listing.asking_since = self._skip_quota_waits(listing.asking_since, self._absent_ids)
        waited, deadline = self._now - listing.asking_since, self._rules.deadline_seconds
        nobody_to_come = self._expected_count < self._rules.quorum
        over = nobody_to_come if deadline is None else waited >= deadline
        if listing.is_asked_repeatedly and over:
            problem = sentences.still_asking(
                self.training,
                waited,
                [node.name for node in self._list_nodes() if node.state is transitions.Node.CONNECTED],
                self._list_absences(),
            )
            self._fail(reasons.TrainingReason.QUORUM_NOT_REACHED, problem)

    # -- Time -------------------------------------------------------------------------------------

    def _find_next_timer(self) -> tuple[float, records.Timer, int | str] | None:
        """Return the earliest timer that is still valid, and delete invalid ones before it."""
        while self._timers:
            time, kind, key = self._timers[0]
            if kind in (records.Timer.EXPIRY, records.Timer.RETRY):
                message = self._messages.get(str(key))
                is_valid = message is not None and message.is_open
            elif kind is records.Timer.GRACE:
                node = self._node(int(key))
                is_valid = node.state is transitions.Node.AWAY and node.away_until == time
            else:
                is_valid = key in self._open_batches
            if is_valid:
                return self._timers[0]
            heapq.heappop(self._timers)
        return None

    def _advance(self, now: float) -> None:
        """Process all timers that are due, in their order, before the next event."""
        self._now = max(self._now, now)
        while (timer := self._find_next_timer()) is not None and timer[0] <= self._now:
            _, kind, key = heapq.heappop(self._timers)
            if kind is records.Timer.EXPIRY:
                message = self._messages[str(key)]
                if message.batch.waits and self._node(message.node).held_until >= message.batch.opened_at:
                    continue  # the batch's deadline ends it
                self._expire(message, "no reply before the message's time to live was over")
                self._check_batch(message.batch)
            elif kind is records.Timer.RETRY:
                self._send_again(self._messages[str(key)])
            elif kind is records.Timer.GRACE:
                if not self._node(int(key)).pending_reason:
                    self._on_grace_over(self._node(int(key)))
            elif kind is records.Timer.THREADS:
                self._close_if_done(self._open_batches[str(key)])
            elif kind is records.Timer.ROUND_GRACE:
                self._on_round_grace_over(self._open_batches[str(key)])
            elif not self._extend_deadline(self._open_batches[str(key)]):
                self._on_deadline_reached(self._open_batches[str(key)])
        start_check = self._compute_start_check()
        if start_check is not None and start_check <= self._now:
            awaited = self._absent_ids
            if self._quorum_since is not None:
                awaited = [node for node in awaited if not self._node(node).waits_for_quota]
            self._opened_at = self._skip_quota_waits(self._opened_at, awaited)
            start_check = self._compute_start_check()
        if start_check is not None and start_check <= self._now:
            self._check_start()
            deadline = self._start_deadline
            if self._run is transitions.Run.GATHERING and self._quorum_since is None and deadline is not None:
                self._fail_start(deadline)

    # -- Reports ----------------------------------------------------------------------------------

    def _report_round(self) -> None:
        report = self._build_round_report()
        if report is not None and (violation := next(iter(self._blocked.values()), None)):
            report = dataclasses.replace(report, reason=violation.reason, message=violation.message)
        if report is not None and self._needs_members and self._node_list.nodes:
            report = dataclasses.replace(report, needs_members=True)
        if report is not None and report != self._last_round_report:
            self._last_round_report = report
            self._emit(report)

    def _build_round_report(self) -> instructions.ReportRound | None:
        if self._run is transitions.Run.GATHERING:
            message = sentences.gathering(
                self.training,
                self._connected_count,
                self._expected_count,
                self._rules.quorum,
                [self._node(node).name for node in self._absent_ids[: sentences.MAXIMUM_NAMES]],
            )
            return instructions.ReportRound(0, instructions.Phase.WAITING_FOR_CLIENTS, message)
        if self._run is transitions.Run.RESUMING:
            return instructions.ReportRound(
                self._round,
                instructions.Phase.WAITING_FOR_CLIENTS,
                sentences.resuming(self._round),
                reason=reasons.TrainingReason.RESUMING,
            )
        if self._run is not transitions.Run.RUNNING:
            return None
        newest = next(reversed(self._open_batches.values()), None)
        if newest is None:
            if self._node_list.is_app_waiting:
                return instructions.ReportRound(
                    self._round,
                    instructions.Phase.WAITING_FOR_CLIENTS,
                    sentences.waits_for_more(
                        self._round,
                        [self.cluster(node) for node in self._node_list.nodes],
                        self._list_absences(),
                    ),
                    reason=reasons.TrainingReason.APP_WAITS_FOR_CLUSTERS,
                )
            if not self._finished:
                message = sentences.at_work(self._round)
                return instructions.ReportRound(self._round, instructions.Phase.AGGREGATE, message)
            last = self._finished[-1]
            message = (
                sentences.round_progress(last.round, last.title, len(last.reported), last.recipients, ())
                + ", the app is at work"
            )
            return instructions.ReportRound(
                last.round,
                instructions.Phase.AGGREGATE,
                message,
                last.batch_id,
                last.recipients,
                len(last.reported),
                last.needed,
            )
        waiting = tuple(newest.pending.values())
        message = sentences.round_progress(
            newest.round,
            newest.title,
            len(newest.reported),
            newest.recipients,
            waiting,
            newest.rules.taken(newest.recipients) if newest.may_close_early else None,
        )
        return instructions.ReportRound(
            newest.round,
            instructions.Phase.TRAIN if newest.is_for_gates else _PHASES[newest.kind],
            message,
            newest.batch_id,
            newest.recipients,
            len(newest.reported),
            newest.needed,
            awaited=waiting,
        )

    def _schedule_timer(self) -> None:
        timer = self._find_next_timer() if self._is_live else None
        times = [
            time for time in (timer[0] if timer else None, self._compute_start_check()) if time is not None
        ]
        wake_at = min(times, default=None)
        if wake_at is not None and wake_at != self._wake_at:
            self._emit(instructions.WakeAt(wake_at))
        self._wake_at = wake_at
