"""Carries out the instructions of the round state machine.

The driver holds outgoing messages, received replies, the clients' sessions and the timer. It passes events to
the state machine and carries out the returned instructions in order. Sessions run on the event loop, while
the ServerApp calls from its own threads. The driver connects the two.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import copy
import dataclasses
import functools
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from typing import NoReturn, Protocol, TypeVar

from flwr.app import Message

from coordinator.aggregator import client_ledger, progress_collector, state_losses
from coordinator.aggregator.journal import database, entries
from coordinator.aggregator.recording import assembly
from coordinator.aggregator.rounds import events, instructions, retries
from coordinator.aggregator.rounds import machine as rounds
from federation.api import reasons, training
from federation.system import failpoints, paused_clock, paused_deadlines, tasks
from federation.telemetry import logs
from federation.wire import codec
from federation.wire import hanse_pb2 as pb

log = logs.get_logger(__name__)

ADMIT_SECONDS = 5.0
"""After a resume, how long clients wait until the app's threads have sent their open messages again."""

REPEAT_SECONDS = 300.0
"""The same for a client whose own message is still to be sent again: the app's thread may compute something
first.
"""

ADMIT_POLL_SECONDS = 0.2
"""How often to check whether that has happened."""

SAME_NODES_SECONDS = 0.05
"""Flower's strategies ask for the nodes twice before each phase. The second answer is the first one, without
another call on the event loop. An app that waits for more nodes asks less often.
"""

Result = TypeVar("Result")


class TrainingOver(BaseException):
    """The training ended during a call of the Grid.

    It is not an Exception, so that an app that catches all exceptions does not delay the end.
    """

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(message)
        self.reason = reason
        self.message = message


class Session(Protocol):
    """A client's open session, for the driver. Calls never block, and come from the event loop.

    A session and its client know a message by the id of its current attempt; see `client_ledger`.
    """

    def send(self, message_id: str, message: codec.OutgoingMessage) -> None:
        """Queue a message, or send it again if the client does not have it."""

    def confirm(self, message_id: str) -> None:
        """Tell the client that its reply to this message need not be sent again."""

    def withdraw(self, message_id: str, hang_seconds: float) -> None:
        """Tell the client that its reply to this message is no longer needed. See `retries.hang_seconds`."""

    def has_begun(self, message_id: str) -> bool:
        """Whether the client has the message or a part of it. It may be asked after the session's end."""

    def terminate(self, reason: str, message: str) -> None:
        """End the session permanently."""


@dataclasses.dataclass(frozen=True)
class ReceivedReply:
    """A complete, checked reply. `build` creates the Flower message from it, as the answer to a given
    message.

    entry: the journal entry with its attachment; None if the journal already has it.
    transfer: how it was received; None if an earlier process received it.
    """

    message_id: str
    verdict: events.Verdict
    build: Callable[[str], Message]
    entry: tuple[entries.Received, bytes] | None = None
    transfer: assembly.Transfer | None = None

    def to(self, message_id: str) -> ReceivedReply:
        """Return the reply to an attempt as the reply to its message."""
        entry = self.entry and (self.entry[0].model_copy(update={"message_id": message_id}), self.entry[1])
        return dataclasses.replace(self, message_id=message_id, entry=entry)


@dataclasses.dataclass(frozen=True)
class Late:
    """A message for which a round before a restart did not wait. reply: the late reply; None if it has not
    arrived.
    """

    push: Push
    round: int
    reply: ReceivedReply | None


@dataclasses.dataclass(frozen=True)
class Fetched:
    """The app's result for one message, and its form in the journal."""

    message: Message
    outcome: entries.Outcome


@dataclasses.dataclass(frozen=True)
class Push:
    """One message of the app: its data for the state machine, its bytes, and a function that creates error
    replies.
    """

    message_id: str
    node: int
    expires_at_unix: float
    outgoing: codec.OutgoingMessage
    error: Callable[[int, str], Message]


class Driver:
    """Passes one training's messages between its ServerApp and its clients."""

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
    ) -> None:
        """Store the state machine, the journal and the clocks.

        clock: a monotonic clock in seconds.
        wall_clock: Unix seconds, for the app's deadlines.
        one_refusal_ends: a refused update ends the training (updateChecks.onViolation is FailTraining).
        """
        self._one_refusal_ends = one_refusal_ends
        self._machine = machine
        self._progress = progress
        self._journal = journal
        self._loop = loop
        self._clock = clock
        self._stopped_at: float | None = None
        """The state machine's time while the disk is full."""
        self._stopped_seconds = 0.0
        self._wall_clock = wall_clock
        self._on_change = on_change
        self._sessions: dict[int, Session] = {}
        self._pushed: dict[str, Push] = {}
        self._errored: dict[str, Push] = {}
        """Messages of open batches whose app has failed. They may get another attempt."""
        self._ledger = client_ledger.ClientLedger({}, lambda *_: None, client_ledger.NoJournal())
        self._sent_before: dict[int, list[str]] = {}
        """By node that has not connected yet, the open messages that an earlier process has sent to it."""
        self._nodes_ahead: set[int] = set()
        """Those that have done work which this process has not found in the journal."""
        self._arrived: dict[tuple[str, int], ReceivedReply] = {}
        self._late_replies: dict[str, ReceivedReply] = {}
        self._missed: dict[int, Push] = {}  # by node, so that slow clients cost at most two models each
        self._finishing: dict[int, Push] = {}
        """By node, the training message that it may finish, however many rounds pass (NextRound)."""
        self._latest_sessions: dict[int, Session] = {}
        self._advances: dict[tuple[int, str, str], events.TransferAdvanced] = {}
        self._batches: dict[str, concurrent.futures.Future[list[Message]]] = {}
        self._timer: asyncio.TimerHandle | None = None
        self._due: float | None = None
        self._settled: dict[str, Fetched] = {}
        self._settled_lock = threading.Lock()
        self._round_checked = threading.Event()
        self._over: TrainingOver | None = None
        self._sent_count = 0
        self.unsent_batch = ""
        """A new batch that has ended the training before any of its messages was sent."""
        self._cached_nodes: tuple[float, bool, list[tuple[int, str]]] | None = None
        """The last answer of `nodes` with its time and argument; None if something has happened since."""
        self.app_may_start: concurrent.futures.Future[None] = concurrent.futures.Future()
        """Done when enough clients are connected. Raises TrainingOver if that becomes impossible."""
        journal.wait_for_space(lambda why: loop.call_soon_threadsafe(self.room_changed, why))
        self.admits = asyncio.Event()
        """Set when all clients are admitted: at the start, or when a resumed app has reached its earlier
        position.
        """
        self._admits_some = asyncio.Event()
        """Set when clients without a message to resend are admitted, see `_will_resend`."""
        self._will_resend: Callable[[int], bool] = lambda _: False

    def use_ledger(self, ledger: client_ledger.ClientLedger) -> None:
        """Take what earlier processes knew of the clients. Call it before any client is admitted."""
        self._ledger = ledger
        self._progress.set_state_losses(ledger.losses())

    # -- from the event loop: sessions and the coordinator ---------------------------------------

    def handle(self, *new_events: events.Event) -> None:
        """Pass events to the state machine and carry out its instructions. Call it only on the event loop."""
        self._cached_nodes = None
        advances, self._advances = self._advances, {}
        for instruction in self._machine.handle(*advances.values(), *new_events):
            self._execute(instruction)
        self._on_change()

    def advanced(self, node: int, wire_id: str, transfer: events.Transfer) -> None:
        """Note how far a transfer is. The state machine needs that only with its next event."""
        if transfer.direction is training.Direction.DOWNLOAD or self.awaits(wire_id, node):
            message_id = self._ledger.message_of(wire_id, node)
            event = events.TransferAdvanced(message_id, node, transfer, self.now())
            self._advances[node, message_id, transfer.direction] = event

    def now(self) -> float:
        """The state machine's time, in seconds."""
        stopped_at = self._stopped_at  # read once, because the app's threads call this too
        return self._clock() - self._stopped_seconds if stopped_at is None else stopped_at

    def room_changed(self, missing: str) -> None:
        """The journal's disk is full, as the message says, or has free space again (empty message).

        The clock is stopped meanwhile, so that no cluster misses a deadline because of a full disk.
        """
        if missing:
            self._stopped_at = self.now()
        elif self._stopped_at is not None:
            self._stopped_seconds, self._stopped_at = self._clock() - self._stopped_at, None
            if self._due is not None:
                self._wake_at(self._due)
        self._progress.set_obstacle(reasons.TrainingReason.STORAGE_FULL if missing else "", missing)
        self._on_change()

    def greeted(self, node: int, last_settled: str) -> None:
        """A client is about to be `connected`. last_settled: see ClientHello.

        If the journal has gone back in time, the client will not answer a message that it is done with.
        """
        is_ahead = self._ledger.is_ahead(last_settled)
        answered = [
            message_id
            for message_id in self._sent_before.pop(node, ())
            if message_id in self._pushed
            and (is_ahead or self._ledger.wire_id(message_id, node) == last_settled)
        ]
        for message_id in answered:
            self._ledger.renew(message_id, node)
        if answered or is_ahead:
            self._note_lost_work(node)

    def reply_begins(self, node: int, header: pb.MessageHeader) -> None:
        """Compare the state from which a client has answered with that of its earlier replies."""
        if self._ledger.is_ahead(header.reply_to_message_id):
            self._note_lost_work(node)
        for part, kind in self._ledger.note_marks(node, header.reply_to_message_id, header.state_marks):
            self._note_loss(node, part, kind)

    def _note_lost_work(self, node: int) -> None:
        if node not in self._nodes_ahead:
            self._nodes_ahead.add(node)
            self._note_loss(node, state_losses.JOURNAL, state_losses.Kind.OLDER)

    def _note_loss(self, node: int, part: str, kind: state_losses.Kind) -> None:
        loss = state_losses.Loss(self._machine.round, part, kind, self._machine.cluster(node))
        log.warning("state out of step", cluster=loss.cluster, detail=state_losses.describe([loss]))
        self._ledger.note_loss(node, loss)
        self._progress.set_state_losses(self._ledger.losses())

    def connected(self, node: int, session: Session) -> None:
        """A ready client opened a session. It replaces the node's previous session, which has already been
        closed.
        """
        self._sessions[node] = self._latest_sessions[node] = session
        self.handle(events.NodeConnected(node, self.now()))

    def disconnected(self, node: int, session: Session) -> None:
        """A session ended. If another one has replaced it, nothing happens."""
        if self._sessions.get(node) is session:
            del self._sessions[node]
            self.handle(events.LinkLost(node, self.now()))

    def replied(self, node: int, reply: ReceivedReply) -> None:
        """A reply was received and checked, or was refused because of its header."""
        failpoints.reach("aggregator.reply-received")
        wire_id = reply.message_id
        if not (message_id := self._ledger.message_of(wire_id, node)):
            self._when_durable(self._confirm, wire_id, node)
            return
        if message_id != wire_id:
            reply = reply.to(message_id)
        self._arrived.setdefault((message_id, node), reply)
        counted = self.awaits(wire_id, node)
        if self.may_finish(wire_id, node) and self._over is None:
            del self._finishing[node]  # the message for which this reply counts may be the next
        self.handle(events.ReplyArrived(reply.message_id, node, reply.verdict, self.now()))
        if self._misses(reply.message_id, node):
            del self._missed[node]
        if counted and isinstance(reply.verdict, events.Refused):
            self._after_refusal(node, f"its update was refused, {reply.verdict.message}")

    def _after_refusal(self, node: int, why: str) -> None:
        if self._one_refusal_ends:
            message = f"{self._machine.cluster(node)}: {why}; spec.updateChecks.onViolation is FailTraining"
            self.handle(events.StopAsked(reasons.TrainingReason.UPDATES_REFUSED, message))

    def awaits(self, wire_id: str, node: int) -> bool:
        """Whether a reply of this node to this message is still wanted."""
        push = self._pushed.get(self._ledger.message_of(wire_id, node))
        return push is not None and push.node == node

    def may_finish(self, wire_id: str, node: int) -> bool:
        """Whether the node is to answer this message although its round is over."""
        push = self._finishing.get(node)
        return push is not None and self._wire_id(push) == wire_id

    def _wire_id(self, push: Push) -> str:
        return self._ledger.wire_id(push.message_id, push.node)

    def _miss(self, push: Push) -> None:
        """Keep a message that was settled without its reply. A node finishes one at a time."""
        self._missed[push.node] = push
        session, earlier = self._latest_sessions.get(push.node), self._finishing.get(push.node)
        if self._machine.rules.late_replies is not training.LateReplies.NEXT_ROUND:
            self._finishing.pop(push.node, None)
        elif (
            session is not None
            and events.kind_of(push.outgoing.header.message_type) is events.Kind.TRAIN
            and session.has_begun(self._wire_id(push))
            and not (earlier and session.has_begun(self._wire_id(earlier)))  # a restart has lost it
        ):
            self._finishing[push.node] = push

    def _misses(self, message_id: str, node: int) -> bool:
        """Whether this is the last message of the node that was settled without its reply."""
        missed = self._missed.get(node)
        return missed is not None and missed.message_id == message_id

    def outgoing(self, wire_id: str, node: int) -> codec.OutgoingMessage | None:
        """Return the message to which a reply of this node may belong, to compare the two.

        It is not settled yet, the node may finish it, or it is the last that was settled without its reply.
        """
        if self.may_finish(wire_id, node):
            return self._finishing[node].outgoing
        message_id = self._ledger.message_of(wire_id, node)
        push = self._pushed.get(message_id) or self._missed.get(node)
        return push.outgoing if push and (push.message_id, push.node) == (message_id, node) else None

    async def written(self) -> None:
        """Wait until everything that was received is durable in the journal. Never returns if that fails."""
        flushed = asyncio.Event()
        self._journal.when_durable(functools.partial(self._loop.call_soon_threadsafe, flushed.set))
        await flushed.wait()

    # -- from the app's threads ------------------------------------------------------------------

    def push(
        self,
        batch_id: str,
        kind: events.Kind,
        pushes: Sequence[Push],
        *,
        closed: concurrent.futures.Future[list[Message]],
        timeout_seconds: float | None,
        waits: bool,
        sender: events.Sender,
        round_number: int | None,
        first_round: int = 0,
        again: bool = False,
        arrived: Sequence[tuple[int, ReceivedReply]] = (),
    ) -> None:
        """Send a batch. `closed` is done when the batch is closed (only if `waits`), or raises TrainingOver.

        again: an earlier process had started to send it.
        arrived: replies that an earlier process received, by node.
        """

        def on_loop() -> None:
            now, unix_now = self.now(), self._wall_clock()
            if waits:  # otherwise replies are fetched one by one
                self._batches[batch_id] = closed
            self._pushed.update((push.message_id, push) for push in pushes)
            outgoing = tuple(
                events.Outgoing(
                    push.message_id,
                    push.node,
                    now + push.expires_at_unix - unix_now,
                    push.outgoing.header.message_type,
                    self._ledger.given_up(push.message_id, push.node),
                )
                for push in pushes
            )
            for push in pushes if again else ():
                self._sent_before.setdefault(push.node, []).append(push.message_id)
            for node, reply in arrived:
                self._arrived[reply.message_id, node] = reply
            clusters = {push.message_id: self._machine.cluster(push.node) for push in pushes}
            if sender is not events.Sender.MASKS:
                self._progress.recorder.sent(round_number or 0, kind.value, clusters)
            elif round_number:
                self._progress.recorder.sent(round_number, events.Kind.TRAIN.value, {})
            was_live, sent_before = self._over is None, self._sent_count
            self.handle(
                events.BatchPushed(
                    batch_id,
                    kind,
                    outgoing,
                    timeout_seconds,
                    waits,
                    now,
                    # A strategy's round may have one cluster. Other senders of single messages handle errors.
                    checked=len(pushes) > 1 or sender is events.Sender.STRATEGY,
                    sender=sender,
                    round=round_number,
                    first_round=first_round,
                    again=again,
                    answered=frozenset(reply.message_id for _, reply in arrived),
                ),
                *(events.ReplyArrived(reply.message_id, node, reply.verdict, now) for node, reply in arrived),
            )
            if was_live and self._over is not None and not again and self._sent_count == sent_before:
                self.unsent_batch = batch_id

        self._call(on_loop)

    def check_round(self, number: int, succeeded: int, failures: Iterable[tuple[int | None, str]]) -> None:
        """Return when the rules allow a strategy to aggregate. See events.RepliesCollected.

        Raises: TrainingOver.
        """
        self._round_checked.clear()
        self._call(
            lambda: self.handle(events.RepliesCollected(number, succeeded, tuple(failures), self.now()))
        )
        self._round_checked.wait()
        self.raise_if_over()

    def report_fault(self, node: int, round_number: int, reason: reasons.ClusterReason, why: str) -> None:
        """Report that a strategy cannot use an accepted reply, a part of it, or a cluster."""

        def on_loop() -> None:
            cluster, state = self._machine.cluster(node), reasons.ClusterState.REPORTED
            if reason is reasons.ClusterReason.NOT_A_MEMBER:
                state = reasons.ClusterState.FAILED
            self._execute(instructions.ReportCluster(node, cluster, state, reason, why, round_number))
            if reason is reasons.ClusterReason.UPDATE_REFUSED:
                self._after_refusal(node, why)
            self._on_change()

        self._loop.call_soon_threadsafe(on_loop)

    def changed(self) -> None:
        """The progress has changed, so a report to the hub is due."""
        self._loop.call_soon_threadsafe(self._on_change)

    def resume(
        self,
        roster: Sequence[events.RosterEntry],
        round_number: int,
        will_resend: Callable[[int], bool] = lambda _: False,
        late: Sequence[Late] = (),
    ) -> None:
        """Continue after a restart, when the app has received all recorded answers. `admit` is called next.

        will_resend: whether the app will still send a message to this node again; must not block.
        late: messages for which earlier rounds did not wait, in their order.
        If the app's threads do not return and `admit` is not called, clients are admitted after a time limit.
        """

        def on_loop() -> None:
            self._will_resend = will_resend
            self._loop.call_later(ADMIT_SECONDS, self._admits_some.set)
            self._loop.call_later(REPEAT_SECONDS, self.admits.set)
            for late_message in late:
                if late_message.reply is None:
                    self._missed[late_message.push.node] = late_message.push
                    self._finishing[late_message.push.node] = late_message.push
                else:
                    self._late_replies[late_message.push.message_id] = late_message.reply
            late_events = tuple(
                events.Late(
                    message.push.message_id,
                    message.push.node,
                    message.round,
                    message.reply is not None,
                    getattr(message.reply.verdict, "examples", None) if message.reply is not None else None,
                    message.push.outgoing.header.message_type,
                )
                for message in late
            )
            self.handle(events.Resumed(tuple(roster), round_number, self.now(), late_events))

        self._call(on_loop)

    def admit(self) -> None:
        """Admit all clients: the messages that they may answer have been sent again."""

        def on_loop() -> None:
            self.admits.set()
            self._admits_some.set()

        self._loop.call_soon_threadsafe(on_loop)

    async def admitted(self, node: int) -> None:
        """Wait until clients are admitted. Before that, their replies could not be assigned to a message."""
        await self._admits_some.wait()
        while not self.admits.is_set() and self._will_resend(node):
            await tasks.at_most(ADMIT_POLL_SECONDS, self.admits.wait())

    def collect(self, message_ids: Iterable[str]) -> list[Fetched]:
        """Return the replies to these messages that arrived since the last call. Each is returned once."""
        self.raise_if_over()
        with self._settled_lock:
            return [
                self._settled.pop(message_id) for message_id in message_ids if message_id in self._settled
            ]

    def nodes(self, *, aside: bool = False) -> list[tuple[int, str]]:
        """Return the nodes to which the app may send now, ordered by id, with the names of their clusters.

        aside: see events.NodesAsked.
        """
        if (cached := self._cached_nodes) is not None:
            at, was_aside, cached_nodes = cached
            if was_aside == aside and self.now() - at < SAME_NODES_SECONDS:
                self.raise_if_over()
                return list(cached_nodes)

        def on_loop() -> list[tuple[int, str]]:
            now = self.now()
            self.handle(events.NodesAsked(now, aside))
            node_clusters = [(node, self._machine.cluster(node)) for node in sorted(self._machine.nodes())]
            self._cached_nodes = now, aside, node_clusters
            return list(node_clusters)

        return self._call(on_loop)

    def kept(self) -> dict[str, tuple[str, str]]:
        """Return the messages whose late replies may be used in a later round, with their types and groups.
        The replies have arrived or may still arrive.
        """

        def on_loop() -> dict[str, tuple[str, str]]:
            missed = {
                push.message_id: push.outgoing.header
                for push in (*self._finishing.values(), *self._missed.values())
            }
            built = {message_id: reply.build(message_id) for message_id, reply in self._late_replies.items()}
            return {
                **{key: (header.message_type, header.group_id) for key, header in missed.items()},
                **{
                    key: (reply.metadata.message_type, reply.metadata.group_id)
                    for key, reply in built.items()
                },
            }

        return self._call(on_loop)

    def finished(self) -> None:
        """The ServerApp has returned."""
        self._call(lambda: self.handle(events.AppFinished(self.now())))

    def end(self, reason: str, message: str) -> NoReturn:
        """End the training for a reason that was found on the app's side. Raises: TrainingOver."""
        stop = events.StopAsked(reason, message)
        if asyncio._get_running_loop() is self._loop:  # the loop cannot wait for itself
            self._loop.call_soon(self.handle, stop)
        else:
            self._call(lambda: self.handle(stop))
        raise TrainingOver(reason, message)

    def _call(self, on_loop: Callable[[], Result]) -> Result:
        self.raise_if_over()
        done: concurrent.futures.Future[Result] = concurrent.futures.Future()

        def run() -> None:
            try:
                done.set_result(on_loop())
            except BaseException as error:  # the caller's thread gets every exception
                done.set_exception(error)

        self._loop.call_soon_threadsafe(run)
        result = done.result()
        self.raise_if_over()
        return result

    def raise_if_over(self) -> None:
        """Return only while the training goes on. Raises: TrainingOver, if the training has ended."""
        if self._over is not None:
            raise TrainingOver(self._over.reason, self._over.message)

    # -- executing -------------------------------------------------------------------------------

    def _execute(self, instruction: instructions.Instruction) -> None:
        match instruction:
            case instructions.SendMessage(message_id, node):
                if self._ledger.wire_id(message_id, node) == message_id:
                    self._send(message_id, node)
                else:  # the next process must know the id that the client answers
                    self._when_durable(self._send, message_id, node)
            case instructions.RenewMessage(message_id, node):
                self._take_back_error(message_id)
                self._ledger.renew(message_id, node)
            case instructions.KeepError(message_id, node, error):
                self._ledger.give_up(message_id, node, (error.code, error.reason))
            case instructions.ConfirmReply(message_id, node):
                # After this the client deletes its reply, so the journal must have it first.
                self._when_durable(self._confirm, self._ledger.wire_id(message_id, node), node)
            case instructions.WithdrawMessage(message_id, node):
                # After this the client may skip the message, so the closed batch must be durable first.
                if not self.may_finish(wire_id := self._ledger.wire_id(message_id, node), node):
                    self._when_durable(self._withdraw, wire_id, node)
            case instructions.SettleMessage(message_id, outcome):
                self._settle(message_id, outcome)
            case instructions.CloseBatch(batch_id, message_ids, missing):
                self._close(batch_id, message_ids, missing)
            case instructions.AcceptRound():
                self._round_checked.set()
            case instructions.AbandonBatch(batch_id, reason, message):
                if (batch := self._batches.pop(batch_id, None)) and not batch.done():
                    batch.set_exception(TrainingOver(reason, message))
            case instructions.KeepReply(message_id, node):
                self._late_replies[message_id] = self._arrived.pop((message_id, node))
                self._write(self._late_replies[message_id])
            case instructions.DropKeptReply(message_id, _):
                if self._late_replies.pop(message_id, None) is not None:
                    self._journal.append(entries.Dropped(message_id=message_id))
            case instructions.DiscardReply(message_id, node, why):
                reply = self._arrived.pop((message_id, node), None)
                counts = self.outgoing(self._ledger.wire_id(message_id, node), node) is not None
                if reply is not None and counts and why is instructions.WhyDiscarded.TRAINING_OVER:
                    self._write(reply)  # the next process can use it, if the training is only paused
                log.info("reply discarded", message_id=message_id, node_id=node, reason=why)
            case instructions.CutLink(node, reason, message):
                if session := self._sessions.pop(node, None):
                    session.terminate(reason, message)
            case instructions.WakeAt(due):
                self._wake_at(due)
            case instructions.FailTraining(reason, message) | instructions.StopApp(reason, message):
                self._end(TrainingOver(reason, message))
            case instructions.StartApp():
                if not self.app_may_start.done():
                    self.app_may_start.set_result(None)
            case instructions.ReportCluster():
                self._progress.cluster(instruction, self._wall_clock())
            case instructions.ReportRound():
                self._progress.round(instruction, self._wall_clock())

    def _when_durable(self, call: Callable[[str, int], None], message_id: str, node: int) -> None:
        self._journal.when_durable(functools.partial(self._loop.call_soon_threadsafe, call, message_id, node))

    def _send(self, message_id: str, node: int) -> None:
        if (session := self._sessions.get(node)) and (push := self._pushed.get(message_id)):
            wire_id, outgoing = self._wire_id(push), push.outgoing
            if wire_id != message_id:
                outgoing = codec.OutgoingMessage(copy.copy(outgoing.header), outgoing.arrays)
                outgoing.header.message_id = wire_id
            self._sent_count += 1
            session.send(wire_id, outgoing)

    def _confirm(self, message_id: str, node: int) -> None:
        failpoints.reach("aggregator.reply-written")
        if session := self._sessions.get(node):
            session.confirm(message_id)
        failpoints.reach("aggregator.reply-confirmed")

    def _withdraw(self, message_id: str, node: int) -> None:
        if session := self._sessions.get(node):
            session.withdraw(message_id, retries.hang_seconds(self._machine.rules))

    def _write(self, reply: ReceivedReply) -> None:
        if reply.entry is not None:
            self._journal.append(*reply.entry)

    def _settle(self, message_id: str, outcome: instructions.Outcome) -> None:
        push = self._pushed.pop(message_id, None)
        if push is None:
            return
        reply: ReceivedReply | None
        if isinstance(outcome, instructions.Reply):
            # A late reply that is used for another message is stored under its own id.
            reply = self._late_replies.pop(outcome.message_id, None)
            if reply is None:
                reply = self._arrived.pop((outcome.message_id, push.node))
                self._write(reply)
            outcome_entry = entries.Outcome(message_id=message_id, reply=outcome.message_id)
            message = reply.build(message_id)
            if outcome.message_id != message_id:
                self._miss(push)
        else:
            reply = self._arrived.pop((message_id, push.node), None)
            if reply is not None:
                self._write(reply)
            # Error replies of a client are passed on unchanged. Others are created here.
            is_app_error = reply is not None and isinstance(reply.verdict, events.Errored)
            if is_app_error:
                self._errored[message_id] = push
            message = (
                reply.build(message_id)
                if is_app_error and reply
                else push.error(outcome.code, outcome.reason)
            )
            outcome_entry = entries.Outcome(
                message_id=message_id,
                reply=message_id if is_app_error else "",
                code=outcome.code,
                reason=outcome.reason,
            )
        self._progress.recorder.settled(
            message_id, message, reply.transfer if reply else None, self._transferred(push)
        )
        with self._settled_lock:
            self._settled[message_id] = Fetched(message, outcome_entry)

    def _take_back_error(self, message_id: str) -> None:
        if (push := self._errored.pop(message_id, None)) is None:
            return
        self._pushed[message_id] = push
        with self._settled_lock:
            self._settled.pop(message_id, None)
        self._journal.append(entries.Dropped(message_id=message_id))
        self._progress.recorder.reopen(message_id, events.Kind.TRAIN.value, self._machine.cluster(push.node))

    def _transferred(self, push: Push) -> tuple[int, int]:
        return self._progress.bytes_of(self._machine.cluster(push.node))

    def _close(self, batch_id: str, message_ids: Sequence[str], missing: Sequence[str]) -> None:
        for message_id in message_ids if self._errored else ():
            self._errored.pop(message_id, None)
        for message_id in missing:
            if push := self._pushed.pop(message_id, None):
                self._miss(push)
                self._progress.recorder.settled(message_id, None, None, self._transferred(push))
        batch = self._batches.pop(batch_id, None)
        if batch is None or batch.done():
            return
        with self._settled_lock:
            fetched = [
                self._settled.pop(message_id) for message_id in message_ids if message_id in self._settled
            ]
        self._journal.append(
            entries.Closed(batch_id=batch_id, outcomes=tuple(reply.outcome for reply in fetched))
        )
        failpoints.reach("aggregator.batch-closed")
        self._journal.start_flush()  # write while the app aggregates, so that its next batch waits less
        batch.set_result([reply.message for reply in fetched])

    def _wake_at(self, due: float, least_seconds: float = 0.0) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._due = due
        delay_seconds = max(least_seconds, due - self.now())
        self._timer = self._loop.call_later(
            delay_seconds, self._timer_fired, due, paused_clock.paused_seconds()
        )

    def _timer_fired(self, due: float, paused_before: float) -> None:
        self._timer = None
        if paused_clock.paused_seconds() > paused_before:  # an app has waited at a breakpoint meanwhile
            self._wake_at(due, paused_deadlines.POLL_SECONDS)
            return
        if self._stopped_at is not None:
            return  # the timer is set again when the clock runs
        self._due = None
        # A timer may fire slightly too early, but the state machine asks for each time only once.
        self.handle(events.TimePassed(max(due, self.now())))

    def _end(self, over: TrainingOver) -> None:
        if self._over is None:
            self._over = over
            log.warning("training over", reason=over.reason, message=over.message)
            self._journal.stop_retrying()
        if not self.app_may_start.done():
            self.app_may_start.set_exception(TrainingOver(over.reason, over.message))
        for batch in self._batches.values():
            if not batch.done():
                batch.set_exception(TrainingOver(over.reason, over.message))
        self._batches.clear()
        self._round_checked.set()

    def close(self, reason: str, message: str) -> None:
        """End the session of every client. Call it only on the event loop."""
        if self._timer is not None:
            self._timer.cancel()
        for session in list(self._sessions.values()):
            session.terminate(reason, message)

    @property
    def over(self) -> TrainingOver | None:
        """Why the training ended before the app returned; None if it has not."""
        return self._over
