"""The states of a training, its nodes and its messages, with one table for each.

The round state machine changes state only by these tables. An event without a row is a LocalProtocolError, so
that a fault of the driver is visible at once instead of blocking a round. The diagrams in
docs/reference/states.md are generated from here.

Source of the form: h11's `_state.py`.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import TypeVar


class LocalProtocolError(Exception):
    """The driver reported an event that is impossible in the current state."""

    def __init__(self, subject: str, state: str, fact: str) -> None:
        """Store the subject (for example `message m1`), its state, and the impossible event."""
        super().__init__(f"{subject} is {state}, where the fact '{fact}' has no place")
        self.subject, self.state, self.fact = subject, state, fact


# -- The training -------------------------------------------------------------------------------


class Run(enum.StrEnum):
    """The states of a training."""

    GATHERING = "Gathering"
    RESUMING = "Resuming"  # the journal answers the app, which runs again; there is nothing to decide yet
    RUNNING = "Running"
    FAILED = "Failed"
    STOPPED = "Stopped"
    FINISHED = "Finished"


class RunFact(enum.StrEnum):
    ENOUGH_CONNECTED = "enough clusters connected"
    QUORUM_MISSED = "quorum missed"
    BATCH_PUSHED = "batch pushed"
    NODES_ASKED = "nodes asked"
    APP_FINISHED = "app finished"
    STOP_ASKED = "stop asked"
    RESUMED = "resumed"


# An app's threads notice the end of their training slightly later, so an ended training still accepts their
# calls.
_ENDED_RUN = (
    RunFact.BATCH_PUSHED,
    RunFact.NODES_ASKED,
    RunFact.APP_FINISHED,
    RunFact.STOP_ASKED,
    RunFact.RESUMED,
)

RUN: Mapping[Run, Mapping[RunFact, Run]] = {
    Run.GATHERING: {
        RunFact.ENOUGH_CONNECTED: Run.RUNNING,
        RunFact.QUORUM_MISSED: Run.FAILED,
        RunFact.STOP_ASKED: Run.STOPPED,
    },
    Run.RESUMING: {
        RunFact.RESUMED: Run.RUNNING,
        RunFact.QUORUM_MISSED: Run.FAILED,
        RunFact.STOP_ASKED: Run.STOPPED,
    },
    Run.RUNNING: {
        RunFact.BATCH_PUSHED: Run.RUNNING,
        RunFact.NODES_ASKED: Run.RUNNING,
        RunFact.QUORUM_MISSED: Run.FAILED,
        RunFact.APP_FINISHED: Run.FINISHED,
        RunFact.STOP_ASKED: Run.STOPPED,
    },
    Run.FAILED: dict.fromkeys(_ENDED_RUN, Run.FAILED),
    Run.STOPPED: dict.fromkeys(_ENDED_RUN, Run.STOPPED),
    Run.FINISHED: dict.fromkeys(_ENDED_RUN, Run.FINISHED),
}


# -- A node -------------------------------------------------------------------------------------


class Node(enum.StrEnum):
    """The states of a node, which is one cluster's client process."""

    UNKNOWN = "Unknown"  # not in the roster, not connected
    EARLY = "Early"  # connected before the roster contained it, so it does not count yet
    EXPECTED = "Expected"
    CONNECTED = "Connected"
    AWAY = "Away"  # disconnected, but within its grace period, or its edge reports that a client is starting
    LOST = "Lost"  # disconnected, and its grace period is over
    REMOVED = "Removed"  # removed by the roster, which may add it again
    BARRED = "Barred"  # permanently


class NodeFact(enum.StrEnum):
    EXPECTED = "expected"
    CONNECTED = "connected"
    LINK_LOST = "link lost"
    REMEMBERED = "took part before a restart"
    GRACE_OVER = "grace over"
    REMOVED = "removed by roster"
    BARRED = "removed permanently"


# Events arrive from the coordinator and from the client itself. So the removal of a node and the end of its
# connection may be reported in either order.
NODE: Mapping[Node, Mapping[NodeFact, Node]] = {
    Node.UNKNOWN: {
        NodeFact.EXPECTED: Node.EXPECTED,
        NodeFact.CONNECTED: Node.EARLY,
        NodeFact.REMOVED: Node.REMOVED,
        NodeFact.BARRED: Node.BARRED,
        NodeFact.REMEMBERED: Node.AWAY,
    },
    Node.EARLY: {
        NodeFact.EXPECTED: Node.CONNECTED,
        NodeFact.CONNECTED: Node.EARLY,
        NodeFact.LINK_LOST: Node.UNKNOWN,
        NodeFact.REMOVED: Node.REMOVED,
        NodeFact.BARRED: Node.BARRED,
        NodeFact.REMEMBERED: Node.CONNECTED,
    },
    Node.EXPECTED: {
        NodeFact.EXPECTED: Node.EXPECTED,
        NodeFact.CONNECTED: Node.CONNECTED,
        NodeFact.REMOVED: Node.REMOVED,
        NodeFact.BARRED: Node.BARRED,
        NodeFact.REMEMBERED: Node.AWAY,
    },
    Node.CONNECTED: {
        NodeFact.EXPECTED: Node.CONNECTED,
        NodeFact.CONNECTED: Node.CONNECTED,
        NodeFact.LINK_LOST: Node.AWAY,
        NodeFact.REMOVED: Node.REMOVED,
        NodeFact.BARRED: Node.BARRED,
        NodeFact.REMEMBERED: Node.CONNECTED,
    },
    Node.AWAY: {
        NodeFact.EXPECTED: Node.AWAY,
        NodeFact.CONNECTED: Node.CONNECTED,
        NodeFact.GRACE_OVER: Node.LOST,
        NodeFact.REMOVED: Node.REMOVED,
        NodeFact.BARRED: Node.BARRED,
    },
    Node.LOST: {
        NodeFact.EXPECTED: Node.LOST,
        NodeFact.CONNECTED: Node.CONNECTED,
        NodeFact.REMOVED: Node.REMOVED,
        NodeFact.BARRED: Node.BARRED,
    },
    Node.REMOVED: {
        NodeFact.EXPECTED: Node.EXPECTED,
        NodeFact.CONNECTED: Node.REMOVED,
        NodeFact.LINK_LOST: Node.REMOVED,
        NodeFact.REMOVED: Node.REMOVED,
        NodeFact.BARRED: Node.BARRED,
        NodeFact.REMEMBERED: Node.REMOVED,
    },
    Node.BARRED: {
        NodeFact.EXPECTED: Node.BARRED,
        NodeFact.CONNECTED: Node.BARRED,
        NodeFact.LINK_LOST: Node.BARRED,
        NodeFact.REMOVED: Node.BARRED,
        NodeFact.BARRED: Node.BARRED,
        NodeFact.REMEMBERED: Node.BARRED,
    },
}


# -- A message ----------------------------------------------------------------------------------


class Message(enum.StrEnum):
    """The states of a message. All but the first two are final."""

    HELD = "Held"  # its node is disconnected
    SENT = "Sent"
    ACCEPTED = "Accepted"
    REFUSED = "Refused"
    ERRORED = "Errored"
    UNAVAILABLE = "Unavailable"
    EXPIRED = "Expired"
    MISSING = "Missing"
    STOOD_IN = "StoodIn"  # answered by a late reply to an earlier message; its own reply, if any, is late
    LATE = "Late"  # its late reply has arrived


class MessageFact(enum.StrEnum):
    LINK_LOST = "link lost"
    LINK_BACK = "link back"
    REPLY_ACCEPTED = "reply accepted"
    REPLY_REFUSED = "reply refused"
    REPLY_ERROR = "reply is an error"
    TRIED_AGAIN = "the round needs another attempt"
    STOOD_IN = "an earlier late reply counts"
    NODE_GONE = "node gone"
    EXPIRED = "time to live over"
    BATCH_CLOSED = "batch closed"


OPEN_MESSAGE = frozenset({Message.HELD, Message.SENT})

_ENDS = {
    MessageFact.REPLY_ACCEPTED: Message.ACCEPTED,
    MessageFact.REPLY_REFUSED: Message.REFUSED,
    MessageFact.REPLY_ERROR: Message.ERRORED,
    MessageFact.STOOD_IN: Message.STOOD_IN,
    MessageFact.NODE_GONE: Message.UNAVAILABLE,
    MessageFact.EXPIRED: Message.EXPIRED,
    MessageFact.BATCH_CLOSED: Message.MISSING,
}
_REPLIES = (
    MessageFact.REPLY_ACCEPTED,
    MessageFact.REPLY_REFUSED,
    MessageFact.REPLY_ERROR,
)


MESSAGE: Mapping[Message, Mapping[MessageFact, Message]] = {
    Message.HELD: {MessageFact.LINK_BACK: Message.SENT, **_ENDS},
    Message.SENT: {MessageFact.LINK_LOST: Message.HELD, MessageFact.LINK_BACK: Message.SENT, **_ENDS},
    Message.ACCEPTED: dict.fromkeys(_REPLIES, Message.ACCEPTED),
    Message.REFUSED: dict.fromkeys(_REPLIES, Message.REFUSED),
    Message.ERRORED: {**dict.fromkeys(_REPLIES, Message.ERRORED), MessageFact.TRIED_AGAIN: Message.HELD},
    Message.UNAVAILABLE: dict.fromkeys(_REPLIES, Message.UNAVAILABLE),
    Message.EXPIRED: dict.fromkeys(_REPLIES, Message.EXPIRED),
    Message.MISSING: dict.fromkeys(_REPLIES, Message.LATE),
    Message.STOOD_IN: dict.fromkeys(_REPLIES, Message.LATE),
    Message.LATE: dict.fromkeys(_REPLIES, Message.LATE),
}


State = TypeVar("State", bound=enum.StrEnum)
Fact = TypeVar("Fact", bound=enum.StrEnum)


def step(table: Mapping[State, Mapping[Fact, State]], subject: str, state: State, fact: Fact) -> State:
    """Return the state after the event.

    Raises: LocalProtocolError(subject, state, fact) if the table has no row for it.
    """
    after = table[state].get(fact)
    if after is None:
        raise LocalProtocolError(subject, state, fact)
    return after
