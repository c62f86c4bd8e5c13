"""The events that the round state machine handles.

Units: every `now` and `expires_at` is in seconds of one clock, which the driver chooses; `*_seconds` are
durations. Nodes are 64-bit unsigned node ids, one for each cluster. The driver assigns the ids of messages
and batches.
"""

from __future__ import annotations

import dataclasses
import enum
import math

from coordinator.aggregator.rounds.round_rules import RoundRules
from federation.api import training


class Kind(enum.StrEnum):
    """What the messages of a batch request from a node."""

    TRAIN = "Train"
    EVALUATE = "Evaluate"
    QUERY = "Query"


def kind_of(message_type: str) -> Kind:
    """Return a message's kind, from its type without the action."""
    category = message_type.partition(".")[0]
    return {"train": Kind.TRAIN, "evaluate": Kind.EVALUATE}.get(category, Kind.QUERY)


class Sender(enum.Enum):
    """The part of an app that sends a batch."""

    STRATEGY = enum.auto()  # needs a reply, or it continues with a model that no client has trained
    OWN_LOOP = enum.auto()  # may accept errors from all clients
    OLDER_API = enum.auto()  # sends each message of a round as a batch; RepliesCollected follows
    MASKS = enum.auto()  # a step of secure aggregation; its replies change no cluster's state


# -- The result of checking a reply --------------------------------------------------------------


@dataclasses.dataclass(frozen=True, slots=True)
class Accepted:
    """The reply passed all checks. `examples` is the number of examples that it reports, if any."""

    examples: int | None = None


@dataclasses.dataclass(frozen=True, slots=True)
class Refused:
    """The reply failed a check. The message names the array, the fault and the expected value."""

    reason: str
    message: str
    array: str = ""


@dataclasses.dataclass(frozen=True, slots=True)
class Errored:
    """The client answered with an error: Flower's error code and its text."""

    code: int
    reason: str
    is_withheld: bool = False
    """A gate hides the cause, because it may depend on the data."""
    lacks_evaluation: bool = False
    """The app has no evaluation, so every run would get this error."""


Verdict = Accepted | Refused | Errored


# -- Nodes -----------------------------------------------------------------------------


@dataclasses.dataclass(frozen=True, slots=True)
class RosterEntry:
    """One entry of the roster. If it is not expected, the node refused, failed, left or was expelled, as the
    reason says.

    For an expected node, the message is the reason why its client is not running yet: it is waiting or
    starting. While there is such a message, the node's grace period ends only with the deadline of a batch.

    agent_lost: the cluster's agent has no session with the hub.
    """

    node: int
    cluster: str
    expected: bool = True
    reason: str = ""
    message: str = ""
    agent_lost: bool = False


@dataclasses.dataclass(frozen=True, slots=True)
class RosterChanged:
    """The coordinator sent the complete list of nodes. A node that is missing from it counts as removed."""

    roster: tuple[RosterEntry, ...]
    now: float


@dataclasses.dataclass(frozen=True, slots=True)
class NodeConnected:
    """A ready client of this node opened a session, or replaced its earlier one.

    is_stopped: only the gate is connected, and the edge starts the client when it has a message.
    """

    node: int
    now: float
    is_stopped: bool = False


@dataclasses.dataclass(frozen=True, slots=True)
class LinkLost:
    """The node's current session ended without a goodbye. It may reconnect within the grace period.

    The driver does not report the end of a session that another one has replaced.
    """

    node: int
    now: float


@dataclasses.dataclass(frozen=True, slots=True)
class StorageChanged:
    """A connected node's reply waits until its client can save the app's state, or no longer does."""

    node: int
    is_lacking: bool
    now: float


@dataclasses.dataclass(frozen=True, slots=True)
class NodeRemoved:
    """The node refused, failed, left or was expelled. This is permanent, even if a later roster
    contains it.
    """

    node: int
    reason: str
    message: str
    now: float


@dataclasses.dataclass(frozen=True, slots=True)
class Late:
    """A Train message of an earlier round whose batch was closed without the reply of its node.

    arrived: the reply has arrived, was accepted, and may be used for a later message; False: it may still
        arrive.
    """

    message_id: str
    node: int
    round: int
    arrived: bool
    examples: int | None = None
    message_type: str = ""


@dataclasses.dataclass(frozen=True, slots=True)
class Resumed:
    """The aggregator was restarted during the training. This is handled before the app's first live call.

    roster: the nodes in the last list that the app received. All are disconnected, and have as much time to
        reconnect as at the first start.
    round: the number of the last round that was started.
    late: messages for which earlier rounds did not wait, in the order in which they were sent.
    """

    roster: tuple[RosterEntry, ...]
    round: int
    now: float
    late: tuple[Late, ...] = ()


# -- Calls of the app --------------------------------------------------------------------------


@dataclasses.dataclass(frozen=True, slots=True)
class Outgoing:
    """One message of a batch. If `expires_at` is None, it expires with its batch.

    message_type: with its action.
    given_up: the code and reason of the error with which an earlier process has settled it for good.
    """

    message_id: str
    node: int
    expires_at: float | None = None
    message_type: str = ""
    given_up: tuple[int, str] | None = None


@dataclasses.dataclass(frozen=True, slots=True)
class BatchPushed:
    """The app sent messages, in this order.

    waits: the app waits for all replies (send_and_receive). Only such a Train batch is a round and needs a
        quorum. While such a batch is open, the list of nodes does not change.
    checked: False if a waiting Train batch is only a part of a round, so that the rules do not apply to it.
    round: the number of the round, if the driver knows it. Otherwise checked Train batches are counted.
    first_round: of the strategy's current start. Late replies of earlier rounds belong to another model.
    again: an earlier process had sent the batch, so the quorum was already checked at its beginning.
    answered: messages whose replies an earlier process received. They are reported next, and count even if
        their nodes have gone.
    """

    batch_id: str
    kind: Kind
    messages: tuple[Outgoing, ...]
    timeout_seconds: float | None
    waits: bool
    now: float
    checked: bool = True
    round: int | None = None
    again: bool = False
    answered: frozenset[str] = frozenset()
    sender: Sender = Sender.STRATEGY
    first_round: int = 0
    is_of_fedbuff: bool = False


@dataclasses.dataclass(frozen=True, slots=True)
class RepliesCollected:
    """A strategy is about to aggregate other updates than those of one batch, and waits for AcceptRound.

    Flower's older API collects them from many batches. Replies that do not fit together are excluded.
    failures: the node and the error of each reply that does not count. The older API may hide the node.
    """

    round: int
    succeeded: int
    failures: tuple[tuple[int | None, str], ...]
    now: float


@dataclasses.dataclass(frozen=True, slots=True)
class NodesAsked:
    """The app requested the list of nodes. Read `RoundMachine.nodes()` after this event.

    aside: no sign that the app waits for nodes. Flower's older API has a thread that asks every few seconds,
        also while the app computes.
    """

    now: float
    aside: bool = False


@dataclasses.dataclass(frozen=True, slots=True)
class AppFinished:
    """The ServerApp returned, so no more replies are needed."""

    now: float


# -- Messages and replies ----------------------------------------------------------------------------


@dataclasses.dataclass(frozen=True, slots=True)
class ReplyArrived:
    """The reply of `node` to `message_id` was stored or refused.

    may_be_too_small: the node's gate may stop an evaluation for too few examples, as far as the hub knows.
    """

    message_id: str
    node: int
    verdict: Verdict
    now: float
    may_be_too_small: bool = True


@dataclasses.dataclass(frozen=True, slots=True)
class Transfer:
    """How far a message or a reply is, in decoded bytes. bytes_per_second: 0 if unknown."""

    direction: training.Direction
    done_bytes: int
    total_bytes: int
    bytes_per_second: int

    @property
    def is_complete(self) -> bool:
        return self.done_bytes >= self.total_bytes

    @property
    def seconds_left(self) -> int | None:
        speed = self.bytes_per_second
        return math.ceil((self.total_bytes - self.done_bytes) / speed) if speed else None


@dataclasses.dataclass(frozen=True, slots=True)
class TransferAdvanced:
    """More of a message, or of its reply, had arrived at the time `at`. It does not move the clock.

    upload_seconds: how long the same number of bytes takes under the edge's upload limit; 0 without one.
    download_seconds: the same for its download limit.
    """

    message_id: str
    node: int
    transfer: Transfer
    at: float
    upload_seconds: float = 0.0
    download_seconds: float = 0.0


# -- Time, rules and stop -----------------------------------------------------------------------------------


@dataclasses.dataclass(frozen=True, slots=True)
class TimePassed:
    """The time is `now`. Sent when a WakeAt is due; harmless at other times."""

    now: float


@dataclasses.dataclass(frozen=True, slots=True)
class RulesChanged:
    """The manifest's rules have changed. Open batches keep their rules; later batches and waits use the new
    ones.
    """

    rules: RoundRules
    now: float


@dataclasses.dataclass(frozen=True, slots=True)
class StopAsked:
    """The training must end: it is suspended, deleted or interrupted."""

    reason: str
    message: str = ""


Event = (
    RosterChanged
    | NodeConnected
    | LinkLost
    | StorageChanged
    | NodeRemoved
    | Resumed
    | BatchPushed
    | RepliesCollected
    | NodesAsked
    | AppFinished
    | ReplyArrived
    | TransferAdvanced
    | TimePassed
    | RulesChanged
    | StopAsked
)
