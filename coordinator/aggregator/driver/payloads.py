"""Messages and replies with their content. The round state machine knows only their ids."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Sequence

from flwr.app import Message

from coordinator.aggregator.journal import entries
from coordinator.aggregator.rounds import events
from coordinator.aggregator.updates import measurements
from federation.wire.encoding import codec


@dataclasses.dataclass(frozen=True)
class Push:
    """One message of the app. make_error: returns an error reply to it, from a code and a reason."""

    message_id: str
    node: int
    expires_at_unix: float
    outgoing: codec.OutgoingMessage
    make_error: Callable[[int, str], Message]


@dataclasses.dataclass(frozen=True)
class ReceivedReply:
    """A complete, checked reply.

    build: returns it as a Flower message that answers the message with a given id.
    entry: the journal entry with its attachment; None if the journal already has it.
    transfer: how it was received; None if an earlier process received it.
    """

    message_id: str
    verdict: events.Verdict
    build: Callable[[str], Message]
    entry: tuple[entries.Received, bytes] | None = None
    transfer: measurements.Transfer | None = None

    def readdress(self, message_id: str) -> ReceivedReply:
        """Return the reply to an attempt as the reply to its message."""
        entry = self.entry and (self.entry[0].model_copy(update={"message_id": message_id}), self.entry[1])
        return dataclasses.replace(self, message_id=message_id, entry=entry)


@dataclasses.dataclass(frozen=True, kw_only=True)
class Batch:
    """The messages of one call of the app. `events.BatchPushed` explains the other fields.

    is_resent: an earlier process had started to send it.
    recorded_replies: those that an earlier process received, each with its node.
    """

    batch_id: str
    kind: events.Kind
    pushes: Sequence[Push]
    timeout_seconds: float | None
    waits: bool
    sender: events.Sender
    round: int | None
    first_round: int = 0
    is_of_fedbuff: bool = False
    is_resent: bool = False
    recorded_replies: Sequence[tuple[int, ReceivedReply]] = ()


@dataclasses.dataclass(frozen=True)
class LateMessage:
    """A message whose round ended without it, before a restart. reply: None if none has arrived since."""

    push: Push
    round: int
    reply: ReceivedReply | None

    def to_event(self) -> events.Late:
        verdict = None if self.reply is None else self.reply.verdict
        return events.Late(
            self.push.message_id,
            self.push.node,
            self.round,
            arrived=verdict is not None,
            examples=verdict.examples if isinstance(verdict, events.Accepted) else None,
            message_type=self.push.outgoing.header.message_type,
        )


@dataclasses.dataclass(frozen=True)
class Result:
    """What the app gets for one message, and how the journal records that."""

    message: Message
    outcome: entries.Outcome
