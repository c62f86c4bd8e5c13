"""Batches of messages with their deadlines and replies: the second layer of the round state machine.

`machine` handles nodes that join and leave, and the start of the app.
"""

from __future__ import annotations

import collections
import dataclasses
from collections.abc import Mapping

from coordinator.aggregator.rounds import (
    deadlines,
    events,
    gate_stops,
    instructions,
    members,
    node_list,
    records,
    retries,
    round_rules,
    sentences,
    transitions,
)
from coordinator.aggregator.rounds.instructions import WhyDiscarded
from coordinator.aggregator.rounds.transitions import MessageFact, RunFact
from federation.api import error_codes, training
from federation.api.owner_rules import release
from federation.api.statuses import failures, reasons

# Settled messages are remembered, to distinguish duplicate and late replies from unknown ones. Each needs
# about two kilobytes, so small trainings remember only the last 50 rounds. The maximum is enough for five
# rounds with a thousand clusters.
_REMEMBERED_MESSAGES = 10_000
_REMEMBERED_OF_EACH_NODE = 100


class Batches(records.Ledger):
    """Handles everything that happens to batches and messages."""

    def __init__(
        self, training: str, rules: round_rules.RoundRules, now: float, *, resumes_in: int | None = None
    ) -> None:
        super().__init__(training, rules, now, resumes_in=resumes_in)
        self._finished: collections.deque[records.BatchRecord] = collections.deque()
        self._nodes_with_late_replies: list[records.NodeRecord] = []  # from before a restart
        self._training_round = records.RoundRecord(self._round, rules)
        self._collected: events.RepliesCollected | None = None  # until it is accepted
        self._blocked: dict[str | None, round_rules.Violation] = {}  # by batch; None for `_collected`
        self._numbers = 0
        self._node_list = node_list.NodeList(now)
        self._roster: frozenset[int] | None = None  # until the hub has sent it
        self._is_asynchronous = False
        self._evaluation = members.Evaluation(self._round)

    # -- Members ----------------------------------------------------------------------------------

    @property
    def _needs_members(self) -> bool:
        return self._rules.needs_members and not self._is_asynchronous

    def _is_member(self, node: int) -> bool:
        """Whether the training cannot do without this node; see `members`."""
        is_selected = self._roster is None or node in self._roster
        return self._needs_members and is_selected and self._node(node).has_taken_part

    def _fail_without(self, failed: Mapping[int, round_rules.Failure], number: int) -> bool:
        """Fail the training if members are among these nodes. Return whether it has failed."""
        missing = [failure for node, failure in failed.items() if self._is_member(node)]
        if missing:
            violation = gate_stops.explain(members.describe_missing(missing), missing, self.training)
            message = f"{sentences.round_of(number, self.training)}: {violation.message}"
            self._fail(violation.reason, sentences.Problem(message, violation.remedy))
        return bool(missing)

    # -- Batches ----------------------------------------------------------------------------------

    def _on_batch_pushed(self, pushed: events.BatchPushed) -> None:
        if pushed.batch_id in self._open_batches:
            raise transitions.LocalProtocolError(f"batch {pushed.batch_id}", "Open", "batch pushed")
        for outgoing in pushed.messages:
            if twin := self._messages.get(outgoing.message_id):
                raise transitions.LocalProtocolError(
                    f"message {outgoing.message_id}", twin.state, "batch pushed"
                )
        self._step_run(RunFact.BATCH_PUSHED)
        checked = pushed.kind is events.Kind.TRAIN and pushed.waits and pushed.checked
        self._is_asynchronous |= pushed.is_of_fedbuff
        if pushed.round is not None:
            self._round = pushed.round
        elif checked:
            self._round += 1
        limits = [s for s in (self._rules.deadline_seconds, pushed.timeout_seconds) if s is not None]
        length = min(limits, default=None)
        batch = records.BatchRecord(
            pushed.batch_id,
            pushed.kind,
            pushed.waits,
            checked,
            self._rules,
            self._round,
            length,
            tolerant=pushed.sender is not events.Sender.STRATEGY,
            is_for_gates=pushed.sender is events.Sender.MASKS,
            is_of_older_api=pushed.sender is events.Sender.OLDER_API,
            first_round=pushed.first_round,
            opened_at=self._now,
            timeout_seconds=pushed.timeout_seconds,
            unreplayed=set(pushed.answered),
        )
        begins_round = checked
        if _is_round(batch) and batch.round != self._training_round.number:
            self._training_round = records.RoundRecord(
                batch.round, self._rules, len(self._training_round.asked)
            )
            begins_round |= pushed.sender is events.Sender.OLDER_API
        self._open_batches[batch.batch_id] = batch
        self._node_list.on_batch(may_shrink=True)
        for outgoing in pushed.messages:
            message = records.MessageRecord(
                outgoing.message_id, outgoing.node, self._numbers, batch, outgoing.expires_at
            )
            message.message_type = outgoing.message_type
            message.error = instructions.Error(*outgoing.given_up) if outgoing.given_up else None
            self._numbers += 1
            self._messages[message.message_id] = message
            batch.add(message)
        if _is_round(batch):
            self._training_round.asked.update(message.node for message in batch.messages)
            self._training_round.active_at = self._now
        batch.pending = {message.node: self._node(message.node).name for message in batch.in_order()}
        if not self._is_live:
            self._abandon(batch, *self._end)
            return
        if not pushed.again:
            while self._nodes_with_late_replies:  # a new round needs no late replies of nodes that have gone
                if (node := self._nodes_with_late_replies.pop()).removed:
                    self._drop_late_replies(node)
            if begins_round and self._fail_if_too_few(batch):
                return
        if length is not None:
            self._set_timer(self._now + length, records.Timer.DEADLINE, batch.batch_id)
        for message in batch.messages:
            if message.expires_at is not None:
                self._set_timer(message.expires_at, records.Timer.EXPIRY, message.message_id)
            self._offer(message)
        self._check_batch(batch)

    def _on_rules_changed(self, rules: round_rules.RoundRules) -> None:
        """Check the current round again. Its batches keep their rules, except for a lowered quorum."""
        self._rules = rules
        for batch in list(self._open_batches.values()):
            if batch.checked:
                batch.rules = batch.rules.with_lower_quorum(rules, batch.recipients)
                self._check_batch(batch)
        self._check_collected()

    def _fail_if_too_few(self, batch: records.BatchRecord) -> bool:
        """Fail the training if a new round cannot reach the quorum with the available clusters.

        Clusters that were lost between rounds are not asked, so their missing replies would not be noticed. A
        cluster whose client is starting counts for a while, so that a raised quorum does not fail the
        training at once.
        """
        nodes = [node for node in self._list_nodes() if node.wanted or node.removed]
        missing = [node for node in nodes if not node.reachable and not node.may_begin(self._now)]
        able = len(nodes) - len(missing)
        if able >= batch.rules.needed(batch.rules.quorum, tolerant=batch.tolerant):
            return False
        whys = [(node.name, node.why or "never connected") for node in missing]
        is_fault_of_app = any(node.removal[0] == reasons.ClusterReason.APP_NOT_LOADABLE for node in missing)
        problem = sentences.too_few(
            batch.round, self.training, able, batch.rules.quorum, whys, is_fault_of_app=is_fault_of_app
        )
        self._fail(reasons.TrainingReason.QUORUM_LOST, problem)
        return True

    def _offer(self, message: records.MessageRecord) -> None:
        """Send a new message, hold it until its node connects, or settle it at once."""
        node = self._node(message.node)
        node.open[message.message_id], message.exit_reason = message, node.exit_reason
        deadlines.follow_client(node, message, self._now)
        if _is_round(message.batch) and not all(_may_stand_in(late, message) for late in node.late_replies):
            self._drop_late_replies(node)
        if message.error is not None:
            why = message.error.reason.removeprefix(f"{node.name}: ")
            self._settle(message, MessageFact.NODE_GONE, message.error, why)
        elif node.late_replies and _is_round(message.batch):
            self._stand_in(message, node.late_replies.pop(0))
        elif message.message_id in message.batch.unreplayed:
            return  # its reply is the next event
        elif not node.reachable:
            why = node.why or "it is not connected"
            self._settle(message, MessageFact.NODE_GONE, _make_unavailable_error(node, why), why)
        elif node.state is transitions.Node.CONNECTED:
            self._step_message(message, MessageFact.LINK_BACK)
            self._emit(instructions.SendMessage(message.message_id, node.node))
            if not message.batch.is_for_gates:
                self._report_cluster(node, reasons.ClusterState.TRAINING)

    def _check_batch(self, batch: records.BatchRecord) -> None:
        """Act on a change of a batch. It may also decide about the earlier errors of its round."""
        errored = [message for message in self._training_round.errored.values() if self._may_reopen(message)]
        # Errors of one batch and attempt share the decision, and a round may have a thousand.
        decisions: dict[tuple[str, int], bool] = {}
        for message in errored:
            attempt = (message.batch.batch_id if message.batch.checked else "", message.retries)
            if attempt not in decisions:
                decisions[attempt] = retries.is_due(message, self._training_round, self._rules)
            if decisions[attempt] and self._node(message.node).reachable:
                self._reopen(message)
        self._close_if_done(batch)
        for message in errored:
            if message.batch is not batch:
                self._close_if_done(message.batch)

    def _close_if_done(self, batch: records.BatchRecord) -> None:
        """Close the batch if it meets the rules and waits for no more replies.

        Replies from before a restart are evaluated together, so that a batch which was closed with all of
        them is closed again.
        """
        if batch.batch_id not in self._open_batches or batch.unreplayed:
            return
        if batch.extended_until is not None:  # the cluster with the latest deadline may have replied
            self._move_deadline(batch, deadlines.end_of(batch))
        if batch.checked and not self._enforce(
            self._count_replies(batch), batch.rules, batch.round, batch.batch_id
        ):
            return
        # Wait for the others, because a retry keeps their replies.
        if (batch.is_overdue or not batch.unsettled) and not members.is_refused_by_all(batch):
            failed = {node: failure for node, failure in batch.failed.items() if node not in batch.excused}
            if self._fail_without(failed | self._list_overdue(batch), batch.round):
                return
        if not batch.unsettled and retries.awaits_others(batch, self._training_round, self._rules, self._now):
            if (due := self._training_round.active_at + retries.THREADS_SECONDS) > self._now:
                self._set_timer(due, records.Timer.THREADS, batch.batch_id)
        elif not batch.unsettled:
            self._close(batch)
        elif batch.is_overdue:
            self._close_without(batch)
        elif batch.is_grace_over:
            grace = sentences.seconds(batch.rules.grace_seconds or 0)
            why = f"no reply within {grace} after enough clusters had reported"
            self._close_without(batch, why, reasons.ClusterReason.ENOUGH_REPORTED)
        elif batch.has_taken:
            recipients, reply_limit = batch.recipients, batch.rules.taken(batch.recipients)
            why = (
                f"no reply among the first {reply_limit} of {sentences.clusters(recipients)} asked, "
                "which are enough"
            )
            self._close_without(batch, why, reasons.ClusterReason.ENOUGH_REPORTED)
        elif batch.has_needed and all(map(self._has_missed_start, batch.pending)):
            why = "its stopped client has missed an earlier deadline and has still not started"
            self._close_without(batch, why, reasons.ClusterReason.ENOUGH_REPORTED)
        elif batch.grace_until is None and batch.rules.grace_seconds is not None and batch.has_needed:
            batch.grace_until = self._now + batch.rules.grace_seconds
            self._set_timer(batch.grace_until, records.Timer.ROUND_GRACE, batch.batch_id)

    def _has_missed_start(self, node: int) -> bool:
        return self._node(node).has_missed_start and not self._is_member(node)

    def _count_replies(self, batch: records.BatchRecord) -> round_rules.Tally:
        failed = batch.failed | self._list_overdue(batch) if batch.is_overdue else batch.failed
        pending = batch.recipients - len(batch.reported) - len(failed)
        return round_rules.Tally(
            batch.recipients, len(batch.reported), pending, failed.values(), batch.tolerant
        )

    def _list_overdue(self, batch: records.BatchRecord) -> dict[int, round_rules.Failure]:
        missed = {}
        for node in map(self._node, batch.pending):
            message = next(message for message in node.open.values() if message.batch is batch)
            why, cause = deadlines.why_missed(message, self._now), reasons.TrainingReason.QUORUM_LOST
            if node.state is transitions.Node.CONNECTED:
                cause = reasons.TrainingReason.DEADLINE_EXCEEDED
                if deadlines.is_timeout(batch, self._now):
                    cause = reasons.TrainingReason.APP_TIMEOUT_EXCEEDED
            elif node.pending_reason:
                why = f"{why}, {node.pending_reason}"
            missed[node.node] = round_rules.Failure(node.name, why, cause)
        return missed

    def _check_collected(self) -> None:
        if (collected := self._collected) is None or not self._is_live:
            return
        by_node = {
            node: round_rules.Failure(self._node(node).name, why)
            for node, why in collected.failures
            if node is not None
        }
        by_node |= {
            node: stop
            for node, stop in self._training_round.failed.items()
            if stop.is_stopped and node in by_node
        }
        failed = list((by_node | self._training_round.failed).values())
        if not self._training_round.failed:  # an earlier process has settled the messages
            errors = collections.Counter(why for node, why in collected.failures if node is None)
            failed += [round_rules.Failure(sentences.clusters(count), why) for why, count in errors.items()]
        recipients = collected.succeeded + len(collected.failures)
        tally = round_rules.Tally(recipients, collected.succeeded, failures=failed)
        if not self._enforce(tally, self._training_round.rules, collected.round, None):
            return
        if not self._fail_without(by_node, collected.round):
            self._collected = None
            self._emit(instructions.AcceptRound())

    def _enforce(
        self, tally: round_rules.Tally, at_start: round_rules.RoundRules, number: int, batch_id: str | None
    ) -> bool:
        """Return whether a round meets the rules. If not, block it or fail the training."""
        self._blocked.pop(batch_id, None)
        violation = round_rules.check(tally, at_start, self._rules)
        if violation is None:
            return True
        violation = gate_stops.explain(violation, tally.failures, self.training)
        message = f"{sentences.round_of(number, self.training)}: {violation.message}"
        if violation.blocks:
            self._blocked[batch_id] = dataclasses.replace(violation, message=message)
        else:
            self._fail(violation.reason, sentences.Problem(message, violation.remedy))
        return False

    def _extend_deadline(self, batch: records.BatchRecord) -> bool:
        """Return whether a cluster has time left, because its deadline began after its start or download.

        If the batch has too few replies, the deadline also begins after the last wait for quota.
        """
        has_too_few = len(batch.reported) < max(1, batch.rules.needed(batch.recipients))
        if batch.waits and (has_too_few or any(map(self._is_member, batch.pending))):
            batch.opened_at = self._skip_quota_waits(batch.opened_at, batch.pending)
        end = deadlines.end_of(batch)
        if batch.is_overdue or end <= self._now:
            batch.extended_until = None
            return False
        self._move_deadline(batch, end)
        return True

    def _move_deadline(self, batch: records.BatchRecord, end: float) -> None:
        if end != batch.extended_until:
            batch.extended_until = end
            self._set_timer(end, records.Timer.DEADLINE, batch.batch_id)

    def _on_deadline_reached(self, batch: records.BatchRecord) -> None:
        batch.is_overdue = True
        for node in map(self._node, batch.pending):
            node.has_missed_start = node.is_stopped
        if _is_round(batch):
            self._training_round.failed |= self._list_overdue(batch)
        elif not batch.waits:
            for message in [message for message in batch.in_order() if message.is_open]:
                self._expire(message, deadlines.why_missed(message, self._now))
        self._check_batch(batch)

    def _on_round_grace_over(self, batch: records.BatchRecord) -> None:
        batch.is_grace_over = True
        self._check_batch(batch)

    def _close_without(
        self,
        batch: records.BatchRecord,
        why: str = "",
        reason: reasons.ClusterReason = reasons.ClusterReason.DEADLINE_EXCEEDED,
    ) -> None:
        """Close with the received replies. The other clusters are notified, and their replies are late."""
        late = [message for message in batch.in_order() if message.is_open]
        for message in late:
            self._step_message(message, MessageFact.BATCH_CLOSED)
            del self._node(message.node).open[message.message_id]
            self._report_overdue(message, why or deadlines.why_missed(message, self._now), reason)
        self._close(batch)
        for message in late:
            self._emit(instructions.WithdrawMessage(message.message_id, message.node))

    def _close(self, batch: records.BatchRecord) -> None:
        ordered = batch.in_order()
        self._emit(
            instructions.CloseBatch(
                batch.batch_id,
                tuple(m.message_id for m in ordered if m.state is not transitions.Message.MISSING),
                tuple(m.message_id for m in ordered if m.state is transitions.Message.MISSING),
            )
        )
        self._retire(batch)
        for message in ordered:
            if batch.waits and message.state is transitions.Message.EXPIRED:
                self._emit(instructions.WithdrawMessage(message.message_id, message.node))

    def _retire(self, batch: records.BatchRecord) -> None:
        """Record that the batch is closed, and forget the oldest closed batches."""
        del self._open_batches[batch.batch_id]
        self._node_list.on_batch(may_shrink=batch.waits)
        self._finished.append(batch)
        most = min(_REMEMBERED_MESSAGES, _REMEMBERED_OF_EACH_NODE * len(self._nodes))
        while len(self._messages) > most and len(self._finished) > 1:
            oldest = self._finished.popleft()
            for message in oldest.messages:
                del self._messages[message.message_id]

    def _fail(self, reason: reasons.TrainingReason, problem: sentences.Problem) -> None:
        self._step_run(RunFact.QUORUM_MISSED)
        self._abandon_all(reason, problem.cause, problem.remedy)
        self._emit(instructions.FailTraining(reason, problem.cause, problem.remedy))

    def _abandon_all(self, reason: str, message: str, remedy: str = "") -> None:
        if not any(self._end):
            self._end = (reason, message, remedy)
        for batch in list(self._open_batches.values()):
            self._abandon(batch, reason, message, remedy)

    def _abandon(self, batch: records.BatchRecord, reason: str, message: str, remedy: str) -> None:
        for left in batch.messages:
            self._node(left.node).open.pop(left.message_id, None)
            if left.is_open:
                self._step_message(left, MessageFact.BATCH_CLOSED)
        self._emit(instructions.AbandonBatch(batch.batch_id, reason, message, remedy))
        self._retire(batch)

    # -- Messages ---------------------------------------------------------------------------------

    def _on_reply_arrived(self, reply: events.ReplyArrived) -> None:
        message = self._messages.get(reply.message_id)
        if message is None:
            self._discard(reply, WhyDiscarded.UNKNOWN_MESSAGE)
            return
        message.batch.unreplayed.discard(reply.message_id)
        if message.node != reply.node:
            self._discard(reply, WhyDiscarded.NODE_MISMATCH)
        elif message.is_open:
            self._answer_or_retry(message, reply)
        else:
            before = message.state
            self._step_message(message, _to_fact(reply.verdict))
            if not self._is_live:
                self._discard(reply, WhyDiscarded.TRAINING_OVER)
            elif before in (transitions.Message.MISSING, transitions.Message.STOOD_IN):
                self._on_late_reply(message, reply)
            else:
                if message.error is not None:
                    self._emit(instructions.KeepError(message.message_id, message.node, message.error))
                self._discard(reply, WhyDiscarded.DUPLICATE if before in _ANSWERED else WhyDiscarded.LATE)
        self._check_batch(message.batch)

    def _answer_or_retry(self, message: records.MessageRecord, reply: events.ReplyArrived) -> None:
        verdict, node = reply.verdict, self._node(message.node)
        is_needed = False
        if self._evaluation.round < message.batch.round:
            self._evaluation = members.Evaluation(message.batch.round)
        if isinstance(verdict, events.Errored):
            if members.is_excused(message.batch, verdict, may_be_too_small=reply.may_be_too_small):
                message.batch.excused.add(node.node)
            elif members.is_stopped_evaluation(message.batch, verdict) and not self._evaluation.is_answered:
                message.batch.excused.add(node.node)
                self._evaluation.stopped.append((message, verdict))
            else:
                is_needed = message.batch.waits and self._is_member(node.node)  # a pulled error is final
            if retries.may_help(message, verdict, node, self._rules, is_needed=is_needed):
                message.app_error = verdict
                self._training_round.errored[message.message_id] = message
        if message.app_error and (is_needed or retries.is_due(message, self._training_round, self._rules)):
            self._discard(reply, WhyDiscarded.TRIED_AGAIN)
            self._retry(message)
        else:
            self._answer(message, reply)
            self._emit(instructions.ConfirmReply(reply.message_id, reply.node))
        is_evaluation = message.batch.kind is events.Kind.EVALUATE and not message.batch.is_for_gates
        if is_evaluation and isinstance(verdict, events.Accepted):
            self._on_evaluation_answered()

    def _on_evaluation_answered(self) -> None:
        """The app has an evaluation, so the replies that gates have stopped until now are missing."""
        stopped, self._evaluation.stopped = self._evaluation.stopped, []
        self._evaluation.is_answered = True
        for message, error in stopped:
            batch, node = message.batch, self._node(message.node)
            if not (self._is_live and batch.waits and self._is_member(node.node)):
                continue
            batch.excused.discard(node.node)
            if batch.batch_id not in self._open_batches:
                self._fail_without(batch.failed, batch.round)
            elif node.reachable and retries.may_help(message, error, node, self._rules, is_needed=True):
                message.app_error = error
                self._reopen(message)

    def _may_reopen(self, message: records.MessageRecord) -> bool:
        batch = message.batch
        return message.app_error is not None and batch.batch_id in self._open_batches and not batch.is_overdue

    def _reopen(self, message: records.MessageRecord) -> None:
        """Take back an error that the round could bear until other clusters failed."""
        node = self._node(message.node)
        self._step_message(message, MessageFact.TRIED_AGAIN)
        if node.state is transitions.Node.CONNECTED:
            self._step_message(message, MessageFact.LINK_BACK)
        node.open[message.message_id] = message
        message.batch.reopen(message, node.name)
        self._training_round.failed.pop(node.node, None)
        if message.expires_at is not None:
            self._set_timer(message.expires_at, records.Timer.EXPIRY, message.message_id)
        self._retry(message)

    def _retry(self, message: records.MessageRecord) -> None:
        """Send an open message again after a delay, because its app has failed."""
        error, message.app_error = message.app_error, None
        assert error is not None
        delay = retries.delay_seconds(message.retries)
        message.retries += 1
        self._emit(instructions.RenewMessage(message.message_id, message.node))
        self._set_timer(self._now + delay, records.Timer.RETRY, message.message_id)
        node, (reason, text) = self._node(message.node), _describe_error(error, self.training)
        next_step = f"retry {message.retries} of {self._rules.maximum_retries} in {sentences.seconds(delay)}"
        self._report_cluster(node, reasons.ClusterState.TRAINING, reason, text, next_step=next_step)

    def _answer(self, message: records.MessageRecord, reply: events.ReplyArrived) -> None:
        """Settle an open message with the reply of its node."""
        node = self._node(message.node)
        fact = _to_fact(reply.verdict)
        match reply.verdict:
            case events.Accepted() if message.batch.is_for_gates:
                self._settle(message, fact, instructions.Reply(message.message_id, None), "")
            case events.Errored(code, text) if message.batch.is_for_gates:
                self._settle(message, fact, instructions.Error(code, text), text, error=reply.verdict)
            case events.Accepted(examples):
                self._settle(message, fact, instructions.Reply(message.message_id, examples), "")
                self._report_cluster(node, reasons.ClusterState.REPORTED, examples=examples)
                if _is_round(message.batch):
                    node.newest_counted, node.has_trained = max(node.newest_counted, message.number), True
            case events.Refused(reason=reason, message=text):
                why = f"its reply was refused, {reason}: {sentences.brief(text)}"
                error = instructions.Error(error_codes.REPLY_REFUSED, f"{node.name}: {why}")
                self._settle(message, fact, error, why, violation=reason)
                refused = reasons.ClusterReason.UPDATE_REFUSED
                self._report_cluster(
                    node, reasons.ClusterState.READY, refused, f"{reason}: {text}", violation=reason
                )
            case events.Errored(code, text):
                why = sentences.REPLY_STOPPED if code == release.STOPPED_CODE else sentences.APP_FAILED
                self._settle(message, fact, instructions.Error(code, text), why, error=reply.verdict)
                self._report_cluster(
                    node, reasons.ClusterState.READY, *_describe_error(reply.verdict, self.training)
                )
                if code == failures.UNDECLARED_RECORD_CODE:  # a strategy would go on without this cluster
                    self._fail(
                        reasons.TrainingReason.CLIENT_APP_FAILED, sentences.undeclared_record(node.name)
                    )

    def _on_late_reply(self, message: records.MessageRecord, reply: events.ReplyArrived) -> None:
        """Keep, use or discard a late reply to a message that was settled without it."""
        node = self._node(message.node)
        waiting = next((m for m in node.open.values() if _is_round(m.batch)), None)
        usable = (
            isinstance(reply.verdict, events.Accepted)
            and _is_round(message.batch)
            and message.batch.rules.late_replies is training.LateReplies.NEXT_ROUND
            and message.number > node.newest_counted
            and node.wanted
            and (waiting is None or _may_stand_in(message, waiting))
        )
        if not usable:
            self._discard(reply, WhyDiscarded.LATE)
            if not node.open and node.state is transitions.Node.CONNECTED:
                self._report_cluster(node, reasons.ClusterState.READY)
            return
        assert isinstance(reply.verdict, events.Accepted)
        message.examples = reply.verdict.examples
        node.newest_counted, node.has_trained = message.number, True
        self._emit(instructions.KeepReply(message.message_id, node.node))
        if waiting is not None:
            self._stand_in(waiting, message)
        else:
            node.late_replies.append(message)
        self._emit(instructions.ConfirmReply(reply.message_id, reply.node))
        if waiting is not None:
            self._check_batch(waiting.batch)

    def _restore_late(self, late: tuple[events.Late, ...]) -> None:
        """Take over the late messages of an earlier process's rounds."""
        for late_message in late:
            batch = records.BatchRecord(
                f"of {late_message.message_id}",
                events.Kind.TRAIN,
                waits=True,
                checked=False,
                rules=self._rules,
                round=late_message.round,
                deadline_seconds=None,
            )
            state = transitions.Message.LATE if late_message.arrived else transitions.Message.MISSING
            message = records.MessageRecord(
                late_message.message_id, late_message.node, self._numbers, batch, None, state
            )
            message.examples, message.message_type = late_message.examples, late_message.message_type
            self._numbers += 1
            self._messages[late_message.message_id] = message
            if not late_message.arrived:
                continue
            node = self._node(late_message.node)
            # The reply of a node that is gone may have been used for a message that is sent again.
            if self._rules.late_replies is not training.LateReplies.NEXT_ROUND:
                self._emit(instructions.DropKeptReply(late_message.message_id, late_message.node))
            else:
                node.late_replies.append(message)
                node.newest_counted = message.number
                self._nodes_with_late_replies.append(node)

    def _drop_late_replies(self, node: records.NodeRecord) -> None:
        """Discard all late replies of a node."""
        for late_reply in node.late_replies:
            self._emit(instructions.DropKeptReply(late_reply.message_id, node.node))
        node.late_replies.clear()

    def _stand_in(self, message: records.MessageRecord, late_reply: records.MessageRecord) -> None:
        """Settle an open message with a late reply to an earlier one."""
        self._settle(
            message, MessageFact.STOOD_IN, instructions.Reply(late_reply.message_id, late_reply.examples), ""
        )
        self._report_cluster(
            self._node(message.node),
            reasons.ClusterState.REPORTED,
            examples=late_reply.examples,
            message=f"its late reply of round {late_reply.batch.round} counts in round {message.batch.round}",
        )

    def _discard(self, reply: events.ReplyArrived, why: WhyDiscarded) -> None:
        self._emit(instructions.DiscardReply(reply.message_id, reply.node, why))
        self._emit(instructions.ConfirmReply(reply.message_id, reply.node))

    def _settle(
        self,
        message: records.MessageRecord,
        fact: MessageFact,
        outcome: instructions.Outcome,
        why: str,
        violation: str = "",
        error: events.Errored | None = None,
    ) -> None:
        """Set the result of a message. The caller evaluates the batch afterwards."""
        self._step_message(message, fact)
        node, failure = self._node(message.node), None
        node.open.pop(message.message_id, None)
        if isinstance(outcome, instructions.Error) and fact in (MessageFact.NODE_GONE, MessageFact.EXPIRED):
            message.error = outcome
        if error is not None and error.code == release.STOPPED_CODE:
            cause = gate_stops.read_public_cause(error)
            failure = round_rules.Failure(node.name, why, is_stopped=True, public_cause=cause)
        elif fact is MessageFact.REPLY_ERROR:
            failure = round_rules.Failure(node.name, why, reasons.TrainingReason.CLIENT_APP_FAILED)
        elif isinstance(outcome, instructions.Error):
            failure = round_rules.Failure(node.name, why, violation=violation)
        message.batch.count(message, failure)
        if _is_round(message.batch):
            self._training_round.active_at = self._now
            if failure is None:
                self._training_round.reported.add(node.node)
            else:
                self._training_round.failed[node.node] = failure
        self._emit(instructions.SettleMessage(message.message_id, outcome))

    def _end_open_messages(self, node: records.NodeRecord, fact: MessageFact, code: int, why: str) -> None:
        ended = list(node.open.values())
        for message in ended:
            self._settle(message, fact, instructions.Error(code, f"{node.name}: {why}"), why)
        for batch in {message.batch.batch_id: message.batch for message in ended}.values():
            self._check_batch(batch)

    def _expire(self, message: records.MessageRecord, why: str) -> None:
        error = instructions.Error(error_codes.MESSAGE_EXPIRED, f"{self._node(message.node).name}: {why}")
        self._settle(message, MessageFact.EXPIRED, error, why)
        self._report_overdue(message, why)
        if not message.batch.waits:  # otherwise when its batch is closed, which records the result
            self._emit(instructions.KeepError(message.message_id, message.node, error))
            self._emit(instructions.WithdrawMessage(message.message_id, message.node))

    def _report_overdue(
        self,
        message: records.MessageRecord,
        why: str,
        reason: reasons.ClusterReason = reasons.ClusterReason.DEADLINE_EXCEEDED,
    ) -> None:
        node = self._node(message.node)
        if node.state is transitions.Node.CONNECTED:
            self._report_cluster(
                node, reasons.ClusterState.TRAINING, reason, f"{node.name}: {why}; it is not waited for"
            )


_ANSWERED = frozenset(
    {
        transitions.Message.ACCEPTED,
        transitions.Message.REFUSED,
        transitions.Message.ERRORED,
        transitions.Message.LATE,
    }
)


def _is_round(batch: records.BatchRecord) -> bool:
    """Whether replies to the batch are updates of a round. Only these can be replaced by late ones."""
    return batch.kind is events.Kind.TRAIN and batch.waits


def _may_stand_in(late: records.MessageRecord, message: records.MessageRecord) -> bool:
    """Whether both messages ask for the same action, in one start of a strategy."""
    is_of_start = late.batch.round >= message.batch.first_round or late.batch.round == message.batch.round
    return is_of_start and late.message_type == message.message_type


def _describe_error(error: events.Errored, training_name: str) -> tuple[reasons.ClusterReason, str]:
    """Return the reason and the message of a cluster that has answered with an error."""
    if error.code == release.STOPPED_CODE:
        return reasons.ClusterReason.REPLY_STOPPED, gate_stops.describe(error, training_name)
    return reasons.ClusterReason.CLIENT_APP_FAILED, f"error {error.code}: {error.reason}"


def _make_unavailable_error(node: records.NodeRecord, why: str) -> instructions.Error:
    return instructions.Error(error_codes.NODE_UNAVAILABLE, f"{node.name}: {why}")


def _to_fact(verdict: events.Verdict) -> MessageFact:
    match verdict:
        case events.Accepted():
            return MessageFact.REPLY_ACCEPTED
        case events.Refused():
            return MessageFact.REPLY_REFUSED
        case events.Errored():
            return MessageFact.REPLY_ERROR
