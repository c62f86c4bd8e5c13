"""Turns what happens into events for the round state machine, and carries out its instructions in order."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Sequence

from coordinator.aggregator import client_ledger, progress_collector, state_losses
from coordinator.aggregator.driver import (
    admission,
    client_links,
    mailbox,
    open_messages,
    payloads,
    round_clock,
    state_checks,
    stragglers,
)
from coordinator.aggregator.journal import database
from coordinator.aggregator.rounds import events, instructions, retries
from coordinator.aggregator.rounds import machine as rounds
from federation.api import training
from federation.api.statuses import reasons
from federation.system import failpoints, paused_clock
from federation.telemetry import logs
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec

log = logs.get_logger(__name__)


class Driver:
    """Drives the rounds of one training on the event loop. Other threads use an `AppHandle`."""

    def __init__(
        self,
        machine: rounds.RoundMachine,
        progress: progress_collector.Collector,
        journal: database.Journal,
        *,
        loop: asyncio.AbstractEventLoop,
        clock: Callable[[], float] = paused_clock.monotonic,
        wall_clock: Callable[[], float] = time.time,
        on_change: Callable[[], None] = lambda: None,
        one_refusal_ends: bool = False,
        fatal_losses: frozenset[state_losses.Kind] = frozenset(),
    ) -> None:
        """Connect the parts.

        clock, wall_clock: monotonic seconds, and Unix seconds.
        on_change: called when a report to the coordinator is due.
        one_refusal_ends: a refused update ends the training (updateChecks.onViolation is FailTraining).
        fatal_losses: the kinds of lost state that end it.
        """
        self._machine, self._progress, self._journal = machine, progress, journal
        self._on_change, self._one_refusal_ends = on_change, one_refusal_ends
        self.loop = loop
        self.clock = round_clock.RoundClock(
            loop, clock, wall_clock, lambda now: self.handle(events.TimePassed(now))
        )
        self.admission = admission.Admission(loop)
        self.mailbox = mailbox.Mailbox()
        self._links = client_links.ClientLinks(journal, loop)
        self.stragglers = stragglers.Stragglers(self._links)
        self._messages = open_messages.OpenMessages(machine, journal, progress, self.mailbox, self.stragglers)
        self.state_checks = state_checks.StateChecks(self._links, machine, progress, fatal_losses)
        self._transfer_events: dict[tuple[int, str, str], events.TransferAdvanced] = {}
        self.revision = 0
        """Rises whenever the machine gets events."""
        self.unsent_batch = ""
        """A new batch that has ended the training before any of its messages was sent."""
        journal.wait_for_space(lambda why: loop.call_soon_threadsafe(self.on_disk_space, why))

    def use_ledger(self, ledger: client_ledger.ClientLedger) -> None:
        """Take what earlier processes knew of the clients. Call it before any client is admitted."""
        self._links.ledger = ledger
        self.state_checks.publish()

    def handle(self, *new_events: events.Event) -> None:
        """Pass events to the state machine, and carry out its instructions."""
        self.revision += 1
        for event in new_events:
            if isinstance(event, events.RosterChanged):
                self._progress.selected_clusters = {entry.cluster for entry in event.roster}
        transfer_events, self._transfer_events = self._transfer_events, {}
        for instruction in self._machine.handle(*transfer_events.values(), *new_events):
            self._execute(instruction)
        self._on_change()

    def _execute(self, instruction: instructions.Instruction) -> None:
        ledger = self._links.ledger
        match instruction:
            case instructions.SendMessage(message_id, node):
                self._send(message_id, node)
            case instructions.SettleMessage(message_id, outcome):
                self._messages.settle(message_id, outcome)
            case instructions.ConfirmReply(message_id, node):
                self._links.confirm(ledger.wire_id(message_id, node), node)
            case instructions.ReportCluster():
                self._progress.on_cluster_report(instruction, self.clock.unix_now())
            case instructions.ReportRound():
                self._progress.on_round_report(instruction, self.clock.unix_now())
            case instructions.CloseBatch(batch_id, settled_ids, missing_ids):
                self._messages.close_batch(batch_id, settled_ids, missing_ids)
            case instructions.WakeAt(due):
                self.clock.wake_at(due)
            case instructions.RenewMessage(message_id, node):
                self._messages.reopen(message_id)
                ledger.renew(message_id, node)
            case instructions.KeepError(message_id, node, error):
                ledger.give_up(message_id, node, (error.code, error.reason))
            case instructions.WithdrawMessage(message_id, node):
                wire_id = ledger.wire_id(message_id, node)
                if not self.may_finish(wire_id, node):
                    self._links.withdraw(wire_id, node, retries.hang_seconds(self._machine.rules))
            case instructions.KeepReply(message_id, node):
                self._messages.keep_late_reply(message_id, node)
            case instructions.DropKeptReply(message_id, _):
                self._messages.drop_late_reply(message_id)
            case instructions.DiscardReply(message_id, node, why):
                self._discard_reply(message_id, node, why)
            case instructions.CutLink(node, reason, message):
                self._links.terminate(node, reason, message)
            case instructions.StartApp():
                self.mailbox.start_app()
            case instructions.AcceptRound():
                self.mailbox.round_checked.set()
            case instructions.AbandonBatch(batch_id, reason, message, remedy):
                # A later instruction may end the training. The app must not wake before `early_end` is set.
                self.loop.call_soon(self.mailbox.abandon_batch, batch_id, reason, message, remedy)
            case instructions.FailTraining(reason, message, remedy):
                self._end(reason, message, remedy)
            case instructions.StopApp(reason, message):
                self._end(reason, message)

    def _send(self, message_id: str, node: int) -> None:
        def send_if_open() -> None:
            if push := self._messages.find(message_id, node):
                self._links.send(push)

        if self._links.ledger.wire_id(message_id, node) == message_id:
            send_if_open()
        else:  # after a crash, the next process must know the new wire id
            self._links.call_when_durable(send_if_open)

    def _discard_reply(self, message_id: str, node: int, why: instructions.WhyDiscarded) -> None:
        was_expected = self.find_request(self._links.ledger.wire_id(message_id, node), node) is not None
        if was_expected and why is instructions.WhyDiscarded.TRAINING_OVER:
            self._messages.store_reply(message_id, node)  # a resume or a retry can use it
        else:
            self._messages.discard_reply(message_id, node)
        log.info("reply discarded", message_id=message_id, node_id=node, reason=why)

    def _end(self, reason: str, message: str, remedy: str = "") -> None:
        if self.mailbox.early_end is None:
            log.warning("training over", reason=reason, message=f"{message}; {remedy}" if remedy else message)
        self.mailbox.end(reason, message, remedy)
        self._journal.stop_retrying()

    # -- What the app asks for -------------------------------------------------------------------

    def push(self, batch: payloads.Batch, replies: mailbox.Replies) -> None:
        """Open a batch. Replies from the journal count as if they had just arrived."""
        if batch.waits:
            self.mailbox.add_waiter(batch.batch_id, replies)
        if batch.is_resent:
            self.state_checks.note_resent(batch.pushes)
        self._messages.add_batch(batch)
        was_running, sent_before, now = (
            self.mailbox.early_end is None,
            self._links.sent_count,
            self.clock.now(),
        )
        arrivals = (
            self._describe_reply(reply.message_id, node, reply.verdict, now)
            for node, reply in batch.recorded_replies
        )
        self.handle(self._describe_batch(batch, now), *arrivals)
        has_ended_training = was_running and self.mailbox.early_end is not None
        if has_ended_training and not batch.is_resent and self._links.sent_count == sent_before:
            self.unsent_batch = batch.batch_id

    def _describe_reply(
        self, message_id: str, node: int, verdict: events.Verdict, now: float
    ) -> events.ReplyArrived:
        return events.ReplyArrived(message_id, node, verdict, now, self._links.ledger.may_be_too_small(node))

    def _describe_batch(self, batch: payloads.Batch, now: float) -> events.BatchPushed:
        unix_now = self.clock.unix_now()
        messages = tuple(
            events.Outgoing(
                push.message_id,
                push.node,
                expires_at=now + push.expires_at_unix - unix_now,
                message_type=push.outgoing.header.message_type,
                given_up=self._links.ledger.given_up(push.message_id, push.node),
            )
            for push in batch.pushes
        )
        return events.BatchPushed(
            batch.batch_id,
            batch.kind,
            messages,
            batch.timeout_seconds,
            batch.waits,
            now,
            # The quorum applies to a single message only if that is a strategy's whole round.
            checked=len(messages) > 1 or batch.sender is events.Sender.STRATEGY,
            sender=batch.sender,
            round=batch.round,
            first_round=batch.first_round,
            is_of_fedbuff=batch.is_of_fedbuff,
            again=batch.is_resent,
            answered=frozenset(reply.message_id for _, reply in batch.recorded_replies),
        )

    def resume(
        self,
        roster: Sequence[events.RosterEntry],
        round_number: int,
        will_resend: Callable[[int], bool],
        late_messages: Sequence[payloads.LateMessage],
    ) -> None:
        self.admission.start_time_limits(will_resend)
        self.stragglers.restore(late_messages)
        late_events = tuple(late.to_event() for late in late_messages)
        self._progress.add_members(entry.cluster for entry in roster)
        self.handle(events.Resumed(tuple(roster), round_number, self.clock.now(), late_events))
        self._end_if_state_is_lost()  # a retry alone does not accept an earlier loss

    def list_nodes(self, *, aside: bool) -> list[tuple[int, str]]:
        self.handle(events.NodesAsked(self.clock.now(), aside))
        nodes = [(node, self._machine.cluster(node)) for node in sorted(self._machine.nodes())]
        self._progress.add_members(cluster for _, cluster in nodes)
        return nodes

    def report_fault(self, node: int, round_number: int, reason: reasons.ClusterReason, why: str) -> None:
        is_excluded = reason is reasons.ClusterReason.NOT_A_MEMBER
        state = reasons.ClusterState.FAILED if is_excluded else reasons.ClusterState.REPORTED
        self._execute(
            instructions.ReportCluster(node, self._machine.cluster(node), state, reason, why, round_number)
        )
        if reason is reasons.ClusterReason.UPDATE_REFUSED:
            self._end_if_refusal_is_fatal(node, why)
        self._on_change()

    def _end_if_refusal_is_fatal(self, node: int, why: str) -> None:
        if self._one_refusal_ends:
            message = f"{self._machine.cluster(node)}: {why}; spec.updateChecks.onViolation is FailTraining"
            self.handle(events.StopAsked(reasons.TrainingReason.UPDATES_REFUSED, message))

    # -- What the clients' sessions report and ask -----------------------------------------------

    def on_hello(self, node: int, last_settled: str) -> None:
        """Check a client's hello, before `on_connected`. last_settled: see ClientHello."""
        self.state_checks.check_hello(node, last_settled, self._messages.is_open)

    def on_connected(self, node: int, session: client_links.Session) -> None:
        """Use a new session. The caller has closed the node's previous one."""
        self._links.add(node, session)
        self.handle(events.NodeConnected(node, self.clock.now()))

    def on_disconnected(self, node: int, session: client_links.Session) -> None:
        if not self._links.remove(node, session):
            return
        if (standby := self._links.standbys.get(node)) is not None:
            self._use_standby(node, standby)
        else:
            self.handle(events.LinkLost(node, self.clock.now()))

    def on_standby(self, node: int, standby: client_links.Standby) -> None:
        """Keep a node connected whenever its client has no session. `on_disconnected` ends that."""
        if self._links.add_standby(node, standby):
            self._use_standby(node, standby)

    def _use_standby(self, node: int, standby: client_links.Standby) -> None:
        self._links.add(node, standby)
        self.handle(events.NodeConnected(node, self.clock.now(), is_stopped=True))
        self._progress.recorder.client_stopped(self._machine.cluster(node))

    def has_open_message(self, node: int) -> bool:
        return self._machine.has_open_message(node)

    def on_transfer(
        self,
        node: int,
        wire_id: str,
        transfer: events.Transfer,
        upload_seconds: float,
        download_seconds: float,
    ) -> None:
        """Note how far a transfer is. That happens often, so the machine gets it with its next event."""
        if transfer.direction is training.Direction.DOWNLOAD or self.awaits(wire_id, node):
            message_id = self._links.ledger.message_of(wire_id, node)
            event = events.TransferAdvanced(
                message_id, node, transfer, self.clock.now(), upload_seconds, download_seconds
            )
            self._transfer_events[node, message_id, transfer.direction] = event

    def on_reply_header(self, node: int, header: pb.MessageHeader) -> None:
        self.state_checks.check_reply(node, header)
        self._end_if_state_is_lost()

    def on_lost_work(self, node: int) -> None:
        """Take a script's report of a loss, which comes before the reply that it has affected."""
        self.state_checks.note_script_loss(node)
        self._end_if_state_is_lost()

    def on_damaged_state(self, cluster: str) -> None:
        """Take a client's report that it cannot read its state. A retry asks the client again."""
        if self.mailbox.early_end is None and self.state_checks.stops_at_loss:
            message = state_losses.describe_damage(cluster)
            self.handle(events.StopAsked(reasons.TrainingReason.CLIENT_STATE_LOST, message))

    def _end_if_state_is_lost(self) -> None:
        if self.mailbox.early_end is None and (message := self.state_checks.describe_failure()):
            self.handle(events.StopAsked(reasons.TrainingReason.CLIENT_STATE_LOST, message))

    def on_reply(self, node: int, reply: payloads.ReceivedReply) -> None:
        """Take a reply that was received and checked, or refused because of its header."""
        failpoints.reach("aggregator.reply-received")
        wire_id = reply.message_id
        message_id = self._links.ledger.message_of(wire_id, node)
        if not message_id:  # it answers an earlier attempt
            self._links.confirm(wire_id, node)
            return
        self._messages.add_reply(node, reply if message_id == wire_id else reply.readdress(message_id))
        was_awaited = self.awaits(wire_id, node)
        if self.mailbox.early_end is None:
            # A late reply may settle the node's next message, which then becomes the one to finish.
            self.stragglers.forget_finishing(wire_id, node)
        self.handle(self._describe_reply(message_id, node, reply.verdict, self.clock.now()))
        self.stragglers.forget_missed(message_id, node)
        if was_awaited and isinstance(reply.verdict, events.Refused):
            self._end_if_refusal_is_fatal(node, f"its update was refused, {reply.verdict.message}")

    def awaits(self, wire_id: str, node: int) -> bool:
        """Whether an open batch waits for this node's reply to this message."""
        return self._messages.find(self._links.ledger.message_of(wire_id, node), node) is not None

    def may_finish(self, wire_id: str, node: int) -> bool:
        """Whether the node is to answer this message although its round is over."""
        return self.stragglers.find_finishing(wire_id, node) is not None

    def find_request(self, wire_id: str, node: int) -> codec.OutgoingMessage | None:
        """Return the message against which a reply is checked; None if no reply to it can count."""
        message_id = self._links.ledger.message_of(wire_id, node)
        push = (
            self.stragglers.find_finishing(wire_id, node)
            or self._messages.find(message_id, node)
            or self.stragglers.find_missed(message_id, node)
        )
        return None if push is None else push.outgoing

    async def wait_until_durable(self) -> None:
        """Wait until the journal has all received replies on its disk. It never returns if that fails."""
        is_durable = asyncio.Event()
        self._links.call_when_durable(is_durable.set)
        await is_durable.wait()

    # -- The rest of the process -----------------------------------------------------------------

    def on_disk_space(self, shortage: str) -> None:
        """Stop the clock while the journal's disk is full, so that no cluster misses a deadline.

        shortage: the sentence for the status; empty when the disk has space again.
        """
        if shortage:
            self.clock.stop()
        else:
            self.clock.resume()
        self._progress.set_obstacle(reasons.TrainingReason.STORAGE_FULL if shortage else "", shortage)
        self._on_change()

    def request_report(self) -> None:
        """Have the progress reported to the coordinator."""
        self._on_change()

    def close(self, reason: str, message: str) -> None:
        """End the session of every client."""
        self.clock.cancel_timer()
        self._links.terminate_all(reason, message)
