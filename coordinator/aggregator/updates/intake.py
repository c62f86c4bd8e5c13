"""Takes in a complete reply: checks its values, measures it for the round's record, and builds its message.

The servicer calls `Intake.examine` when the last byte of a reply is on disk, passes the result to the driver,
and then calls `Intake.forget_transfer`.
"""

from __future__ import annotations

import asyncio
import dataclasses
import functools
import time
from collections.abc import Callable
from typing import Final

from flwr.app import DEFAULT_TTL, Message

from coordinator.aggregator.journal import database
from coordinator.aggregator.rounds import events
from coordinator.aggregator.updates import drift, echoes, incoming, measurements, verification
from federation.api.statuses import older_wording
from federation.flower import host
from federation.flower import messages as flower_messages
from federation.wire import hanse_pb2 as pb
from federation.wire import limits as wire_limits
from federation.wire.encoding import codec

HELD_MODEL_BYTES: Final = 16 * 1024 * 1024
"""The largest model for which the drift of an update is computed later, while the next round runs.

That computation needs the model that was sent, so a larger one would stay in memory for too long.
"""


@dataclasses.dataclass(frozen=True, slots=True)
class Examined:
    """A reply with the verdict of the checks."""

    verdict: events.Verdict
    message: Message

    def build(self, answered_id: str) -> Message:
        """Return the message for the ServerApp, as the reply to the message with this id."""
        flower_messages.set_answered(self.message, answered_id)
        return self.message


@dataclasses.dataclass(frozen=True, slots=True)
class Intake:
    """Examines the replies of one training.

    Attributes:
        now: The clock of a `measurements.Transfer`, in seconds.
        compares: Returns whether the directions of the current round's updates are compared.
        hides_updates: Whether the hub must learn nothing about the values of an individual update.
    """

    verifier: verification.Verifier
    journal: database.Journal
    run_id: int
    now: Callable[[], float]
    compares: Callable[[], bool]
    hides_updates: bool

    async def examine(
        self, node: int, sent: codec.OutgoingMessage, reply: incoming.Reply, transfer: measurements.Transfer
    ) -> Examined:
        """Check the reply of a node to the message `sent`, and add the measurements to `transfer`.

        Raises: OSError if the disk fails, and any exception of a parser if the reply is malformed.
        """
        header = transfer.header
        verdict: events.Verdict
        if header.HasField("error"):
            header.error.reason = header.error.reason[: wire_limits.MAX_REASON_CHARACTERS]
            verdict = _read_error(header.error)
        else:
            verdict = await self.verifier.check_values(sent, header, reply)
            # A confidential aggregator records neither whether an update is zero nor its drift. The hub could
            # add clusters with known updates, and learn about the others from the angles to these.
            if not self.hides_updates:
                await self._measure(sent, reply, transfer, is_accepted=isinstance(verdict, events.Accepted))
        message = self._build_message(node, sent.header, header, reply)
        transfer.checks_seconds = self.now() - transfer.ended_at
        return Examined(verdict, message)

    def forget_transfer(self, node: int, transfer_id: str) -> None:
        """Delete the record from which an interrupted transfer would resume, once the reply is durable.

        Call it after the driver has received the reply, because that adds the reply to the journal.
        """
        partial_replies = self.journal.partial_replies
        if partial_replies.has_transfer(node, transfer_id):
            self.journal.call_when_durable(functools.partial(partial_replies.forget, node, transfer_id))

    async def _measure(
        self,
        sent: codec.OutgoingMessage,
        reply: incoming.Reply,
        transfer: measurements.Transfer,
        *,
        is_accepted: bool,
    ) -> None:
        transfer.is_echo = echoes.is_echo(sent.header, transfer.header)
        transfer.digests = echoes.list_digests(sent.header, transfer.header)
        if is_accepted and self.compares():
            transfer.read_sketch = functools.partial(drift.read_sketch, sent, transfer.header, reply)
            if sum(len(source) for source in sent.arrays.values()) > HELD_MODEL_BYTES:
                await asyncio.to_thread(transfer.finish)

    def _build_message(
        self, node: int, sent: pb.MessageHeader, header: pb.MessageHeader, reply: incoming.Reply
    ) -> Message:
        """Return the reply as a Flower message.

        A client can write anything into its header. The sender therefore comes from the authenticated
        session, and the type and the group from the message that was sent.
        """
        header.source_node_id, header.destination_node_id = node, host.SERVER_NODE_ID
        header.run_id = self.run_id
        header.created_at, header.ttl_seconds = time.time(), DEFAULT_TTL
        header.message_type, header.group_id = sent.message_type, sent.group_id
        return flower_messages.to_flower(header, reply.open_array)


def _read_error(error: pb.MessageError) -> events.Errored:
    is_classified = error.HasField("lacks_evaluation")
    lacks_evaluation = (
        error.lacks_evaluation if is_classified else older_wording.lacks_evaluation(error.reason)
    )
    return events.Errored(error.code, error.reason, error.is_withheld, lacks_evaluation)
