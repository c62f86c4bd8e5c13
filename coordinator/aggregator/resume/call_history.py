"""The journal for the Grid: answers to calls before a restart, and records of new calls.

A ServerApp that runs again from its beginning must not notice the restart. Until the first call that is not
in the journal, no message is sent to a client. Then the driver resumes the open calls with their clients.
"""

from __future__ import annotations

import contextlib
import dataclasses
import sys
import threading
import time
import traceback
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import TypeVar

from flwr.app import Message

from coordinator.aggregator import client_ledger
from coordinator.aggregator.driver import app_handle, payloads
from coordinator.aggregator.journal import (
    backups,
    database,
    entries,
    errors,
    late_replies,
    message_ids,
    replay,
    schema,
)
from coordinator.aggregator.resume import (
    call_pattern,
    fallback,
    kept_stamps,
    known_texts,
    recorded_contents,
    restart_notes,
)
from coordinator.aggregator.rounds import events
from coordinator.models import last_copy
from federation.api.statuses import reasons
from federation.system import failpoints
from federation.telemetry import logs
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec

log = logs.get_logger(__name__)

WHY = (
    "The app does not do the same when it is run again: it may decide by the clock, or draw random "
    "numbers from its own generator."
)
ENDS = (
    "For privacy noise, use the functions of numpy.random without a seed. Any other generator needs one. "
    "Seed it, or set spec.server.onDivergence to RestartRound, which trains again from that call."
)
OTHER_FIRST_MODEL = (
    "The app starts with another model when it is run again: it may load a checkpoint that it has saved, or "
    "initialize the model from a generator without a seed."
)
SAME_FIRST_MODEL = (
    "Make the app start from the same model in every run. To continue from a stored model, use "
    "spec.model.from."
)
"""RestartRound is no remedy here, because it would train all rounds again on top of that checkpoint."""
GOES_ON = (
    "What it did from that call on is discarded and repeated, as spec.server.onDivergence says, and the "
    "model may differ from that of a run without a restart."
)
REPEATED = (
    "The restarted app behaved differently, so some of its work was repeated and the model may differ; the "
    "Diverged condition shows the first difference."
)
BACKED_UP = (
    f"The journal's directory {backups.DIRECTORY} keeps the discarded rounds until the training has stored "
    "its final model."
)


class History:
    """One training's journal, as its ServerApp uses it. Any of the app's threads may call it."""

    def __init__(
        self,
        journal: database.Journal,
        *,
        restarts_round: bool = False,
        on_divergence: Callable[[str], object] = lambda _: None,
        on_damage: Callable[[str], object] = lambda _: None,
        restart: Callable[[str], object] = lambda _: None,
    ) -> None:
        """Store the journal; call `attach` next.

        restarts_round: if the app does something else than before, accept it and discard the rest of the
            journal. If False, the training ends there.
        on_divergence: called with the first such difference, as sentences.
        on_damage: ends the process if the replay finds damage, so that the journal stays as it is.
        restart: ends the process, so that the next one can continue from a spare snapshot.
        """
        self._journal = journal
        self.notes = restart_notes.RestartNotes(journal)
        self.stamps = kept_stamps.KeptStamps(journal, self.notes)
        self.fallback = fallback.Fallback(journal, self.notes, restart, restarts_round=restarts_round)
        self._restarts_round = restarts_round
        self._on_divergence = on_divergence
        journal_entries = journal.recovered
        self._replay = replay.Replay(entry for entry, _ in journal_entries)
        self.contents = recorded_contents.RecordedContents(journal, on_damage)
        self._late = _find_late(journal_entries)
        self._late_pushes: dict[str, payloads.Push] = {}
        self.resumes = not self._replay.empty
        """Whether there was an earlier process."""
        self.recorded_ids = self._replay.messages
        """How many messages and batches of earlier processes have an id."""
        self._ids = message_ids.MessageIds(journal, self.recorded_ids)
        self._pattern = call_pattern.CallPattern(
            has_threads=self._replay.threads, has_pushed=self._replay.unwaited
        )
        self._lock = threading.RLock()
        self._main = threading.get_ident()
        self._live = not self.resumes
        self._admitted = not self.resumes
        self._deferred_pushes: list[Callable[[], object]] = []
        self._last_nodes: tuple[entries.Node, ...] | None = None
        self.in_phases = False
        """Whether the app has Flower's older API; see `replay`."""
        self.known_texts = known_texts.KnownTexts()
        self.has_begun_rounds = False
        """Whether the app has sent a message, or has skipped rounds by a snapshot."""

    @property
    def diverged(self) -> str:
        """The first call that an earlier process did not repeat, as sentences; empty if there was none."""
        return self._journal.facts.get(schema.DIVERGED, "")

    @property
    def round(self) -> int:
        """The last round that an earlier process started; 0 if there was none."""
        return self._replay.round

    @property
    def known_nodes(self) -> tuple[entries.Node, ...]:
        """The last list of nodes that an earlier process gave to the app."""
        return self._replay.known_nodes

    @property
    def is_replaying(self) -> bool:
        """Whether an earlier process made more calls than the app has made until now."""
        return not self._live and not self._replay.over

    def keep_version(self, fact: str, version: str) -> str:
        """Return the version that the first process has recorded, so that a replay decides as it did."""
        return self._journal.ensure_fact(fact, lambda: version)

    def attach(self, driver: app_handle.AppHandle) -> None:
        """Set the driver. Clients are admitted at once if there is nothing to replay."""
        self._driver = driver
        driver.use_ledger(
            client_ledger.ClientLedger(self._journal.facts, self._journal.append_fact, self._ids)
        )
        if self._admitted:
            driver.admit_clients()

    # -- the app's calls -------------------------------------------------------------------------

    def list_nodes(self) -> list[entries.Node]:
        """Return the nodes to which the app may send, ordered by id."""
        main = self._is_on_main_thread()
        self._pattern.note_call(is_main=main)
        with self._lock:
            node_entries = self._ask_replay(lambda: self._replay.nodes(main=main, in_phases=self.in_phases))
            if node_entries is None:
                self._go_live()
        if node_entries is None:
            aside = not main and not _waits_for_clients(self._main)
            node_entries = tuple(
                entries.Node(node=node, cluster=name) for node, name in self._driver.list_nodes(aside=aside)
            )
            self._write_nodes(node_entries, main)
            self._admit()
        return list(node_entries)

    def assign_ids(
        self, kind: events.Kind, number: int | None, calls: Sequence[replay.Call], *, waits: bool
    ) -> replay.Batch:
        """Assign ids to a batch, the same as before if it was already sent. Nothing is sent yet."""
        main = self._is_on_main_thread()
        self._pattern.note_call(is_main=main, waits=waits)
        with self._lock:
            before = self._ask_replay(lambda: self._replay.push(calls, main=main, in_phases=self.in_phases))
            self.has_begun_rounds = True
            if before is not None:
                self.notes.add(restart_notes.Topic.CONFIG_KEYS, sorted(self._replay.new_stamps))
                return before
            batch_id, new_ids = self._ids.of_batch(call.node for call in calls)
        messages = tuple(
            entries.SentMessage(
                message_id=message_id, node=call.node, fingerprint=call.fingerprint, outline=call.outline
            )
            for message_id, call in zip(new_ids, calls, strict=True)
        )
        pushed = entries.Pushed(
            batch_id=batch_id,
            kind=kind,
            round=number,
            waits=waits,
            main=main,
            messages=messages,
            checksums=replay.combine_checksums(calls),
        )
        return replay.Batch(pushed, new=True)

    def hold_lock(self) -> contextlib.AbstractContextManager[object]:
        """Keep other threads from discarding entries between `assign_ids` and `load_reply`."""
        return self._lock

    def note_replayed(self, pushes: Mapping[str, payloads.Push]) -> None:
        """A batch was answered from the journal. Remember its messages if clients may still answer them."""
        with self._lock:
            self._late_pushes.update((key, push) for key, push in pushes.items() if key in self._late)

    def push(self, batch: replay.Batch, push: Push) -> None:
        """Send an unfinished batch, now or when the app has reached its earlier position."""
        ids = {message.message_id for message in batch.pushed.messages}
        with self._lock:
            self._pattern.note_sent(batch.pushed)
            if not batch.new and not batch.pushed.waits:
                if not self._live:
                    self._deferred_pushes.append(lambda: self._push_unfetched(batch.pushed, push))
                    return
                ids = self._list_unfetched_ids(batch.pushed)
                if not ids:
                    return
            self._go_live()
            if batch.new:
                self._journal.append(batch.pushed)
        try:
            # Earlier decisions become final when clients act on these messages.
            self._journal.commit()
        except (
            errors.JournalUnusableError
        ):  # the training is over; before that, the call waits for disk space
            self._driver.raise_if_over()
            raise
        failpoints.reach("aggregator.batch-written")
        push(ids, self._find_replies(batch.pushed))
        failpoints.reach("aggregator.batch-sent")
        self._admit()

    def _list_unfetched_ids(self, pushed: entries.Pushed) -> set[str]:
        """Return the messages whose results the app has not fetched and will not get from the journal."""
        unfetched = {message.message_id for message in self._replay.unfetched(pushed)}
        return unfetched & self._pattern.unfetched.keys()

    def _push_unfetched(self, pushed: entries.Pushed, push: Push) -> None:
        if ids := self._list_unfetched_ids(pushed):
            push(ids, self._find_replies(pushed))

    def pull(self, awaited_ids: Iterable[str] | None) -> tuple[list[entries.Outcome], list[Message]]:
        """Return new replies since the last call: results for replies that were fetched before a restart, and
        messages for others. awaited_ids: None for all messages that were sent without waiting.
        """
        requested_ids = list(self._pattern.unfetched if awaited_ids is None else awaited_ids)
        main = self._is_on_main_thread()
        with self._lock:
            recorded = self._ask_replay(lambda: self._replay.pull(requested_ids, main=main))
            if recorded is not None:
                self._pattern.note_fetched(recorded)
                return list(recorded), []
            self._go_live()
        self._admit()
        fetched = self._driver.fetch_results(requested_ids)
        if fetched:
            fetched.sort(key=lambda reply: reply.message.metadata.src_node_id)
            outcomes = tuple(reply.outcome for reply in fetched)
            self._journal.append(entries.Pulled(outcomes=outcomes, main=main))
            self._pattern.note_fetched(outcomes)
        return [], [reply.message for reply in fetched]

    def finish(self) -> None:
        """The app has returned, maybe without any call that is not in the journal."""
        with self._lock:
            if self.in_phases:
                self._ask_replay(self._replay.finish)
            self._go_live()
        self._admit()

    def load_reply(self, outcome: entries.Outcome, sent: pb.MessageHeader) -> Message | None:
        """Return the reply for a result, as the answer to the message that was sent; None for an error."""
        if not outcome.reply:
            return None
        entry = self._replay.received(outcome.reply)
        if entry is None:
            self.contents.report_damage(f"the reply to {outcome.reply} is missing")
        reply = self.contents.build_message(entry, sent, outcome.message_id)
        self.known_texts.note_reply(reply)
        return reply

    def get_clusters(self) -> dict[int, str]:
        """Return the cluster of each node that an earlier process knew."""
        return self._replay.clusters

    def list_verdicts(self, batch: replay.Batch) -> dict[str, events.Verdict]:
        """Return the verdict on each cluster's reply to a batch, by cluster."""
        names, replies = self.get_clusters(), self._find_replies(batch.pushed).values()
        return {
            names[reply.node]: entries.event_of(reply.verdict) for reply in replies if reply.node in names
        }

    # -- snapshots -------------------------------------------------------------------------------

    def begin_start(
        self,
        rounds: int,
        restore: Callable[[entries.Snapshot, bytes], _Answer],
        *,
        may_grow: bool = False,
    ) -> tuple[StrategyStart, entries.Snapshot | None, _Answer | None] | None:
        """A strategy's start begins. Return its restored state, if there is a snapshot.

        restore: restores the app's objects. It raises ValueError, before it changes anything, if that is
            impossible.
        may_grow: whether the start may have had fewer rounds before.

        Returns None if no snapshots of this start are possible.
        """
        if not self._is_on_main_thread():
            return None
        with self._lock:
            number = self._pattern.count_start()
            before = self._replay.position

            def restore_snapshot() -> tuple[entries.Snapshot, _Answer] | None:
                snapshot = self._replay.snapshot(number, rounds, may_grow=may_grow)
                if snapshot is None:
                    return None
                try:
                    return snapshot, restore(snapshot, self.contents.read_snapshot(number))
                except ValueError as error:
                    raise self._replay.differs(number, str(error)) from error

            restored = self._ask_replay(restore_snapshot)
            after = self._journal.read_position() if self._live else self._journal.get_number(before)
        if restored is None:
            return StrategyStart(number, rounds, after), None, None
        self.has_begun_rounds = True
        return StrategyStart(number, rounds, restored[0].after), *restored

    def note_exception(self, cause: str) -> None:
        """The app has failed in the replay. This returns only if that counts as a crash."""
        self.fallback.on_exception(self._replay.position, cause)

    def note_difference(self, message: str) -> None:
        """Report a difference with which the training continues. Discarded calls take precedence."""
        log.warning("app diverged", detail=message)
        self._on_divergence(self.diverged or message)
        self.notes.add(restart_notes.Topic.DIFFERENCES, [message])

    def can_snapshot(self, under_way: Collection[str] | None = None) -> bool:
        """Whether the current call is new, and a snapshot can replace all calls before it.

        under_way: the messages that the app sends again after a resume; None for Flower's own loop.
        """
        return self._live and self._is_on_main_thread() and self._pattern.allows_snapshot(under_way)

    def draft_snapshot(
        self, place: StrategyStart, server_round: int, under_way: Collection[str] | None = None
    ) -> tuple[entries.Snapshot, dict[str, tuple[str, str]]]:
        """Return a snapshot entry for the rounds up to this one, without its state, and the messages with
        late replies.

        under_way: as for `can_snapshot`, in the order in which they are sent.

        Raises: JournalUnusableError.
        """
        snapshot = entries.Snapshot(
            start=place.start,
            round=server_round,
            rounds=place.rounds,
            after=place.after,
            until=self._journal.read_position(),
            calls=0,
            messages=self._ids.last_number,
            nodes=self._last_nodes or self._replay.known_nodes,
            state_bytes=0,
            arrays=(),
            under_way=None
            if under_way is None
            else tuple(self._pattern.unfetched[message_id] for message_id in under_way),
        )
        return snapshot, self._driver.list_late_messages()

    # -- internals --------------------------------------------------------------------------------

    def _is_on_main_thread(self) -> bool:
        return threading.get_ident() == self._main

    def _ask_replay(self, ask: Callable[[], _Answer | None]) -> _Answer | None:
        try:
            return ask()
        except replay.DivergedError as error:
            self.fallback.on_difference(str(error))
            why, remedy = (OTHER_FIRST_MODEL, SAME_FIRST_MODEL) if error.is_first_model else (WHY, ENDS)
            difference = f"After a restart, {error}. {why}"
            if not self._restarts_round:
                self._driver.end(reasons.TrainingReason.RESUME_DIVERGED, f"{difference} {remedy}")
            log.warning("app diverged", detail=str(error))
            kept_entries = [entry for entry, _ in self._journal.recovered[: error.position]]
            kept, message = replay.Replay(kept_entries), f"{difference} {GOES_ON}"
            cuts_a_round = any(
                isinstance(entry, entries.Pushed) and entry.round == kept.round
                for entry, _ in self._journal.recovered[error.position :]
            )
            surviving_round = kept.round - 1 if cuts_a_round else kept.round
            if last_copy.is_last_copy(current_round=self.round, surviving_round=surviving_round):
                self._journal.back_up(self.round)
                message += f" {BACKED_UP}"
            self._on_divergence(self._journal.ensure_fact(schema.DIVERGED, lambda: message))
            self.notes.add(restart_notes.Topic.DIFFERENCES, [REPEATED])
            # Retire the ids before their entries are cut. After a crash between, none is then used twice.
            self._ids.discard_after(kept.messages)
            self._journal.cut(error.position)
            self._late = _find_late(self._journal.recovered)
            known_nodes, number = self._replay.known_nodes, self._replay.round
            # Only replies are left, to messages for which the app is still waiting.
            self._replay = replay.Replay(
                entry for entry, _ in self._journal.recovered if isinstance(entry, entries.Received)
            )
            self._replay.remember(known_nodes, number)
            return None

    def _go_live(self) -> None:
        if self._live:
            return
        self._live = True
        self.fallback.on_replayed()
        log.info("resumed", calls=self._replay.calls, round=self._replay.round)
        members = [events.RosterEntry(node.node, node.cluster) for node in self._replay.known_nodes]
        self._journal.append(entries.Resumed(at_unix=time.time()))
        self._driver.resume(members, self._replay.round, self._will_resend, self._list_late_messages())
        self._late_pushes.clear()
        for push in self._deferred_pushes:
            push()
        self._deferred_pushes.clear()
        failpoints.reach("aggregator.resumed")

    def _will_resend(self, node: int) -> bool:
        """Whether one of the app's threads will send a message again that a node may be about to answer."""
        if not self._lock.acquire(blocking=False):  # the lock's holder may be waiting for the caller
            return True
        try:
            return self._replay.will_resend(node)
        finally:
            self._lock.release()

    def _list_late_messages(self) -> list[payloads.LateMessage]:
        self._late_pushes.update((reply.message_id, _rebuild_push(reply)) for reply in self._replay.late)
        late_pushes = ((self._late_pushes.get(key), late) for key, late in self._late.items())
        return [
            payloads.LateMessage(
                push,
                late.round,
                None if late.reply is None else self.contents.load_reply(late.reply, push.outgoing.header)[1],
            )
            for push, late in late_pushes
            if push is not None
        ]

    def _admit(self) -> None:
        """Admit clients once every open batch was sent again."""
        if not self._admitted and self._replay.over:
            self._admitted = True
            self._driver.admit_clients()

    def _write_nodes(self, nodes: tuple[entries.Node, ...], main: bool) -> None:
        if main or nodes != self._last_nodes:
            self._last_nodes = nodes
            self._journal.append(entries.NodesGiven(nodes=nodes, main=main))

    def _find_replies(self, pushed: entries.Pushed) -> dict[str, entries.Received]:
        replies = (self._replay.received(message.message_id) for message in pushed.messages)
        return {reply.message_id: reply for reply in replies if reply is not None}


_Answer = TypeVar("_Answer")


@dataclasses.dataclass(frozen=True, slots=True)
class StrategyStart:
    """One start of a strategy: its number in the app, its number of rounds, and the last entry before it."""

    start: int
    rounds: int
    after: int


Push = Callable[[Collection[str], Mapping[str, entries.Received]], object]
"""Sends the messages with these ids, with the replies that arrived before a restart."""


def _find_late(journal_entries: Iterable[tuple[entries.Any, int]]) -> dict[str, late_replies.Late]:
    return {late.message_id: late for late in late_replies.waiting(entry for entry, _ in journal_entries)}


def _rebuild_push(reply: entries.KeptReply) -> payloads.Push:
    """Return the part of a message that is needed to give its late reply to the app."""

    def error(code: int, reason: str) -> Message:
        raise AssertionError(f"it has its reply already: {code} {reason}")

    header = pb.MessageHeader(
        message_id=reply.message_id, message_type=reply.message_type, group_id=reply.group_id
    )
    return payloads.Push(reply.message_id, reply.node, 0.0, codec.OutgoingMessage(header, {}), error)


def _waits_for_clients(main: int) -> bool:
    """Whether a strategy waits in this thread. The older API waits in the first, and this one asks."""
    return _runs("sample_nodes", threading.get_ident()) or _runs("wait_for", main)


def _runs(function: str, thread: int) -> bool:
    frame = sys._current_frames().get(thread)
    return frame is not None and any(
        caller.f_code.co_name == function for caller, _ in traceback.walk_stack(frame)
    )
