"""Holds messages and replies until the round state machine has decided about them.

Each result then goes to three places: the journal, the history of rounds, and the app's mailbox.
"""

from __future__ import annotations

from collections.abc import Sequence

from flwr.app import Message

from coordinator.aggregator import progress_collector
from coordinator.aggregator.driver import (
    mailbox,
    payloads,
    stragglers,
)
from coordinator.aggregator.journal import database, entries
from coordinator.aggregator.rounds import events, instructions
from coordinator.aggregator.rounds import machine as rounds
from coordinator.aggregator.updates import measurements
from federation.system import failpoints


class OpenMessages:
    """The content of the messages that have no result yet."""

    def __init__(
        self,
        machine: rounds.RoundMachine,
        journal: database.Journal,
        progress: progress_collector.Collector,
        app_mailbox: mailbox.Mailbox,
        late: stragglers.Stragglers,
    ) -> None:
        self._machine, self._journal, self._progress = machine, journal, progress
        self._mailbox, self._stragglers = app_mailbox, late
        self._pushes: dict[str, payloads.Push] = {}
        self._errored: dict[str, payloads.Push] = {}
        """Messages whose app has failed. They may get another attempt until their batch closes."""
        self._replies: dict[tuple[str, int], payloads.ReceivedReply] = {}
        """By message and node, because a client may claim to answer another's message."""

    def add_batch(self, batch: payloads.Batch) -> None:
        self._pushes.update((push.message_id, push) for push in batch.pushes)
        for node, reply in batch.recorded_replies:
            self._replies[reply.message_id, node] = reply
        if batch.sender is not events.Sender.MASKS:
            clusters = {push.message_id: self._machine.cluster(push.node) for push in batch.pushes}
            self._progress.recorder.sent(batch.round or 0, batch.kind.value, clusters)
        elif batch.round:  # the steps of secure aggregation count as time of the Train phase
            self._progress.recorder.sent(batch.round, events.Kind.TRAIN.value, {})

    def add_reply(self, node: int, reply: payloads.ReceivedReply) -> None:
        self._replies.setdefault((reply.message_id, node), reply)

    def is_open(self, message_id: str) -> bool:
        return message_id in self._pushes

    def find(self, message_id: str, node: int) -> payloads.Push | None:
        """Return an open message, if it is for this node."""
        push = self._pushes.get(message_id)
        return push if push is not None and push.node == node else None

    def settle(self, message_id: str, outcome: instructions.Outcome) -> None:
        """Give a message its result: a reply or an error."""
        if (push := self._pushes.pop(message_id, None)) is None:
            return
        if isinstance(outcome, instructions.Reply):
            self._settle_with_reply(push, outcome.message_id)
        else:
            self._settle_with_error(push, outcome)

    def _settle_with_reply(self, push: payloads.Push, answered_id: str) -> None:
        """answered_id: the message's own id, or that of an earlier one whose late reply counts for it."""
        reply = self._stragglers.pop_reply(answered_id) or self.store_reply(answered_id, push.node)
        assert reply is not None
        if answered_id != push.message_id:
            self._stragglers.add(push, self._machine.rules.late_replies)
        message = reply.build(push.message_id)
        self._record(push, message, reply.transfer)
        outcome = entries.Outcome(message_id=push.message_id, reply=answered_id)
        self._mailbox.put_result(payloads.Result(message, outcome))

    def _settle_with_error(self, push: payloads.Push, error: instructions.Error) -> None:
        message_id = push.message_id
        reply = self.store_reply(message_id, push.node)
        if reply is not None and isinstance(reply.verdict, events.Errored):
            self._errored[message_id] = push
            message, answered_id = reply.build(message_id), message_id  # the client's own error, unchanged
        else:
            message, answered_id = push.make_error(error.code, error.reason), ""
        self._record(push, message, reply.transfer if reply else None)
        outcome = entries.Outcome(
            message_id=message_id, reply=answered_id, code=error.code, reason=error.reason
        )
        self._mailbox.put_result(payloads.Result(message, outcome))

    def reopen(self, message_id: str) -> None:
        """Take back a message's error, if it has one."""
        if (push := self._errored.pop(message_id, None)) is None:
            return
        self._pushes[message_id] = push
        self._mailbox.pop_results([message_id])
        self._journal.append(entries.Dropped(message_id=message_id))
        self._progress.recorder.reopen(message_id, events.Kind.TRAIN.value, self._machine.cluster(push.node))

    def close_batch(self, batch_id: str, settled_ids: Sequence[str], missing_ids: Sequence[str]) -> None:
        """Record the results of a batch, and wake the thread that waits for them."""
        for message_id in settled_ids:
            self._errored.pop(message_id, None)
        for message_id in missing_ids:
            if push := self._pushes.pop(message_id, None):
                self._stragglers.add(push, self._machine.rules.late_replies)
                self._record(push, None, None)
        if (replies := self._mailbox.pop_waiter(batch_id)) is None:
            return  # the app fetches these results one by one
        results = self._mailbox.pop_results(settled_ids)
        self._journal.append(
            entries.Closed(batch_id=batch_id, outcomes=tuple(result.outcome for result in results))
        )
        failpoints.reach("aggregator.batch-closed")
        self._journal.start_flush()  # write while the app aggregates, so that its next batch waits less
        replies.set_result([result.message for result in results])

    def store_reply(self, message_id: str, node: int) -> payloads.ReceivedReply | None:
        """Move a reply to the journal, and return it; None if the node has sent none."""
        reply = self._replies.pop((message_id, node), None)
        if reply is not None and reply.entry is not None:
            self._journal.append(*reply.entry)
        return reply

    def discard_reply(self, message_id: str, node: int) -> None:
        self._replies.pop((message_id, node), None)

    def keep_late_reply(self, message_id: str, node: int) -> None:
        reply = self.store_reply(message_id, node)
        assert reply is not None
        self._stragglers.keep_reply(reply)

    def drop_late_reply(self, message_id: str) -> None:
        if self._stragglers.pop_reply(message_id) is not None:
            self._journal.append(entries.Dropped(message_id=message_id))

    def _record(
        self, push: payloads.Push, result: Message | None, transfer: measurements.Transfer | None
    ) -> None:
        transferred = self._progress.get_bytes(self._machine.cluster(push.node))
        self._progress.recorder.settled(push.message_id, result, transfer, transferred)
