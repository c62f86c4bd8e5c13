"""The instructions that the round state machine returns. A driver executes them in order."""

from __future__ import annotations

import dataclasses
import enum

from federation.api.statuses import reasons


class WhyDiscarded(enum.StrEnum):
    UNKNOWN_MESSAGE = "UnknownMessage"
    NODE_MISMATCH = "NodeMismatch"
    DUPLICATE = "Duplicate"
    LATE = "Late"
    TRAINING_OVER = "TrainingOver"
    TRIED_AGAIN = "TriedAgain"


class Phase(enum.StrEnum):
    WAITING_FOR_CLIENTS = "WaitingForClients"
    TRAIN = "Train"
    EVALUATE = "Evaluate"
    QUERY = "Query"
    AGGREGATE = "Aggregate"


# -- The outcome of a message -------------------------------------------------------------------


@dataclasses.dataclass(frozen=True, slots=True)
class Reply:
    """The answer is the reply to `message_id`.

    This id differs from the settled message's own id only if a late reply is used in its place
    (LateReplies.NEXT_ROUND). Then the driver gives that reply to the app as the answer to the settled
    message.
    """

    message_id: str
    examples: int | None = None


@dataclasses.dataclass(frozen=True, slots=True)
class Error:
    """The answer is an error: with a code above (3, 4, 5 or 8), or as the client sent it."""

    code: int
    reason: str


Outcome = Reply | Error


# -- Instructions -------------------------------------------------------------------------------


@dataclasses.dataclass(frozen=True, slots=True)
class StartApp:
    """Run the ServerApp, because enough clusters are connected."""


@dataclasses.dataclass(frozen=True, slots=True)
class SendMessage:
    """Send the message in the node's session.

    It is repeated after a reconnect. The client ignores a message that it already has, and sends its finished
    reply again.
    """

    message_id: str
    node: int


@dataclasses.dataclass(frozen=True, slots=True)
class ConfirmReply:
    """Tell the client that its reply need not be sent again, even if the reply was refused or discarded."""

    message_id: str
    node: int


@dataclasses.dataclass(frozen=True, slots=True)
class WithdrawMessage:
    """Tell the client that its reply is no longer needed. It skips a message that it has not started."""

    message_id: str
    node: int


@dataclasses.dataclass(frozen=True, slots=True)
class RenewMessage:
    """Begin another attempt at a message: from now on, its client takes it for a new one.

    If the message was settled with an error, that result no longer counts.
    """

    message_id: str
    node: int


@dataclasses.dataclass(frozen=True, slots=True)
class KeepError:
    """Record the result of a message at once, because its client is about to learn that it is settled.

    A restarted aggregator would otherwise wait for a reply that never comes.
    """

    message_id: str
    node: int
    error: Error


@dataclasses.dataclass(frozen=True, slots=True)
class SettleMessage:
    """Set the final result of the message.

    Messages without a reply at the deadline are listed in CloseBatch instead.
    """

    message_id: str
    outcome: Outcome


@dataclasses.dataclass(frozen=True, slots=True)
class CloseBatch:
    """Return the batch's results to the app.

    message_ids: the settled messages, by node id, then in the order in which they were sent.
    missing: the other messages, in the same order.
    """

    batch_id: str
    message_ids: tuple[str, ...]
    missing: tuple[str, ...] = ()


@dataclasses.dataclass(frozen=True, slots=True)
class AcceptRound:
    """Let the strategy aggregate: the replies in RepliesCollected meet the rules."""


@dataclasses.dataclass(frozen=True, slots=True)
class AbandonBatch:
    """The training has ended. Raise an exception in the app's call for this batch. No CloseBatch follows."""

    batch_id: str
    reason: str
    message: str
    remedy: str = ""


@dataclasses.dataclass(frozen=True, slots=True)
class KeepReply:
    """Keep this late reply. A later SettleMessage may use it as the result of another message."""

    message_id: str
    node: int


@dataclasses.dataclass(frozen=True, slots=True)
class DropKeptReply:
    """The reply that was kept with KeepReply will not be used."""

    message_id: str
    node: int


@dataclasses.dataclass(frozen=True, slots=True)
class DiscardReply:
    """Discard the reply that has just arrived from `node`, but never an earlier accepted one."""

    message_id: str
    node: int
    why: WhyDiscarded


@dataclasses.dataclass(frozen=True, slots=True)
class CutLink:
    """End the node's session, if it has one, and do not admit it again."""

    node: int
    reason: str
    message: str


@dataclasses.dataclass(frozen=True, slots=True)
class WakeAt:
    """Send TimePassed at this time (seconds of the driver's clock). It replaces the earlier WakeAt."""

    time: float


@dataclasses.dataclass(frozen=True, slots=True)
class FailTraining:
    """The training cannot continue. message: the cause. remedy: what to change before it runs again."""

    reason: reasons.TrainingReason
    message: str
    remedy: str


@dataclasses.dataclass(frozen=True, slots=True)
class StopApp:
    """End the app, as requested."""

    reason: str
    message: str


@dataclasses.dataclass(frozen=True, slots=True)
class ReportCluster:
    """The status of one cluster. `examples` is from its last accepted reply. next_step: follows the error."""

    node: int
    cluster: str
    state: reasons.ClusterState
    reason: str = ""
    message: str = ""
    round: int = 0
    examples: int | None = None
    next_step: str = ""
    violation: str = dataclasses.field(default="", compare=False)
    """The check that a refused update has failed. `message` begins with it."""


@dataclasses.dataclass(frozen=True, slots=True)
class ReportRound:
    """The status of the round. There is at most one for each call of `handle`.

    round: 0 before the first round.
    asked, reported, needed: numbers of clusters in the batch; needed is 0 without a quorum.
    reason: a reason of TrainingReason, unless the round simply continues.
    awaited: the clusters whose replies to an open batch are missing.
    needs_members: the training has members, and cannot continue without one of them.
    """

    round: int
    phase: Phase
    message: str
    batch_id: str = ""
    asked: int = 0
    reported: int = 0
    needed: int = 0
    reason: str = ""
    awaited: tuple[str, ...] = ()
    needs_members: bool = False


Instruction = (
    StartApp
    | SendMessage
    | ConfirmReply
    | WithdrawMessage
    | RenewMessage
    | KeepError
    | SettleMessage
    | CloseBatch
    | AcceptRound
    | AbandonBatch
    | KeepReply
    | DropKeptReply
    | DiscardReply
    | CutLink
    | WakeAt
    | FailTraining
    | StopApp
    | ReportCluster
    | ReportRound
)
