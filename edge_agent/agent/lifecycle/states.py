"""The states of an assignment, the transitions between them, and the data of each state.

A training from start to end:
    Assigned -> Deciding -> (FetchBundle, RequestCertificate) Preparing -> Ready -> (StartClient) Running
    -> the client exits with 0: Ended -> the assignment is withdrawn: Gone
The owner withdraws permission during the training:
    Running -> Decided(Refused) -> (StopClient) Stopping -> the client has ended -> Deciding -> Refused
The owner changes what the client was started with, such as its dataset or its limits:
    Running -> (StopClient) Stopping -> the client has ended -> Deciding -> Preparing -> (StartClient) Running
A client crashes:
    Running -> Restarting -> after the backoff Preparing -> (StartClient) Running -> ... -> Failed
A training is suspended and resumed:
    Running -> on hold (StopClient) Stopping -> the client has ended -> Deciding -> Preparing -> Ready
    -> the aggregator has an address (StartClient) Running, with the saved state of the previous client
A client with `spec.client.stopAfterIdleSeconds` is idle, while its route stays open:
    Running -> idle (StopClient) Stopping -> the client has ended -> Deciding -> Preparing -> Ready
    -> the gate has a message for it (StartClient) Running
The hub gives a uid to another training or dataset:
    the assignment is withdrawn, and when it is Gone, a new one begins. Nothing passes from one to the other.
A client of an earlier agent is still running:
    ClientFound Running -> as above; the app and the certificate are fetched if the client must be restarted
"""

from __future__ import annotations

import dataclasses
import enum
from collections.abc import Mapping
from typing import ClassVar, Literal

from edge_agent.agent import events
from edge_agent.policy import decision as policy
from federation.wire.messages import assignments


class State(enum.Enum):
    """The state of one assignment at this agent."""

    DECIDING = "Deciding"
    REFUSED = "Refused"
    WAITING = "Waiting"
    PREPARING = "Preparing"
    READY = "Ready"
    RUNNING = "Running"
    RESTARTING = "Restarting"
    FAILED = "Failed"
    ENDED = "Ended"
    STOPPING = "Stopping"
    GONE = "Gone"


class Trigger(enum.Enum):
    """What moves an assignment to another state."""

    ALLOWED = "policy allows it"
    REFUSED = "policy refuses it"
    DEFERRED = "policy lets it wait"
    CHANGED = "the hub changed it"
    RECONFIGURED = "the owner changed its setup"
    REQUEUED = "policy names another queue while it waits"
    WITHDRAWN = "no longer wanted"
    PREPARED = "app and credentials are here"
    NOT_PREPARED = "cannot be prepared"
    ADDRESSED = "the aggregator has an address"
    READDRESSED = "the aggregator moved"
    ON_HOLD = "the training is suspended"
    IDLE = "client is idle"
    UNSTOPPABLE = "client cannot be stopped when idle, which a rule requires"
    CLIENT_ENDED = "client exits with 0"
    CLIENT_FAILED = "client exits otherwise"
    RESTARTS_EXCEEDED = "client exits once too often"
    CLIENT_GONE = "client is gone"
    BACKOFF_OVER = "backoff is over"


_BEFORE_THE_START = {
    Trigger.REFUSED: State.REFUSED,
    Trigger.DEFERRED: State.WAITING,
    Trigger.CHANGED: State.DECIDING,
    Trigger.WITHDRAWN: State.GONE,
}
"""While no client runs, nothing has to be stopped first."""

TRANSITIONS: Mapping[State, Mapping[Trigger, State]] = {
    State.DECIDING: {
        Trigger.ALLOWED: State.PREPARING,
        Trigger.REFUSED: State.REFUSED,
        Trigger.DEFERRED: State.WAITING,
        Trigger.WITHDRAWN: State.GONE,
    },
    State.REFUSED: {
        Trigger.ALLOWED: State.PREPARING,
        Trigger.DEFERRED: State.WAITING,
        Trigger.CHANGED: State.DECIDING,
        Trigger.WITHDRAWN: State.GONE,
    },
    State.WAITING: {
        Trigger.ALLOWED: State.PREPARING,
        Trigger.REFUSED: State.REFUSED,
        Trigger.CHANGED: State.DECIDING,
        Trigger.WITHDRAWN: State.GONE,
    },
    State.PREPARING: {Trigger.PREPARED: State.READY, Trigger.NOT_PREPARED: State.FAILED, **_BEFORE_THE_START},
    State.READY: {Trigger.ADDRESSED: State.RUNNING, **_BEFORE_THE_START},
    State.RUNNING: {
        Trigger.CLIENT_ENDED: State.ENDED,
        Trigger.CLIENT_FAILED: State.RESTARTING,
        Trigger.RESTARTS_EXCEEDED: State.FAILED,
        Trigger.REFUSED: State.STOPPING,
        Trigger.DEFERRED: State.STOPPING,
        Trigger.CHANGED: State.STOPPING,
        Trigger.RECONFIGURED: State.STOPPING,
        Trigger.REQUEUED: State.STOPPING,
        Trigger.READDRESSED: State.STOPPING,
        Trigger.ON_HOLD: State.STOPPING,
        Trigger.IDLE: State.STOPPING,
        Trigger.UNSTOPPABLE: State.STOPPING,
        Trigger.WITHDRAWN: State.STOPPING,
    },
    State.RESTARTING: {Trigger.BACKOFF_OVER: State.PREPARING, **_BEFORE_THE_START},
    State.FAILED: {
        Trigger.RECONFIGURED: State.DECIDING,
        Trigger.REFUSED: State.REFUSED,
        Trigger.CHANGED: State.DECIDING,
        Trigger.WITHDRAWN: State.GONE,
    },
    State.ENDED: {
        Trigger.READDRESSED: State.PREPARING,
        Trigger.ON_HOLD: State.PREPARING,
        Trigger.REFUSED: State.REFUSED,
        Trigger.CHANGED: State.DECIDING,
        Trigger.WITHDRAWN: State.GONE,
    },
    State.STOPPING: {Trigger.CLIENT_GONE: State.DECIDING},
    State.GONE: {},
}
"""All transitions. A trigger that is not listed for a state has no effect in it."""


@dataclasses.dataclass(frozen=True, slots=True)
class Plain:
    """A state that has no data of its own."""

    state: Literal[
        State.DECIDING, State.REFUSED, State.WAITING, State.READY, State.FAILED, State.STOPPING, State.GONE
    ]


@dataclasses.dataclass(slots=True)
class Preparing:
    state: ClassVar = State.PREPARING
    retries: int = 0
    due_at: float | None = None


class Phase(enum.Enum):
    """How far the start of a client is."""

    FETCHING_PACKAGES = enum.auto()
    STARTING = enum.auto()
    WAITING_FOR_QUOTA = enum.auto()
    STARTED = enum.auto()


@dataclasses.dataclass(slots=True)
class Running:
    """Describes an assignment whose client has started.

    started_with, started_under: the assignment and the decision at its start. For the client of an earlier
    agent, the first decision of this agent counts.
    """

    state: ClassVar = State.RUNNING
    started_with: assignments.Checked
    started_under: policy.Allowed | None
    started_at: float
    phase: Phase
    wait: events.ClientWaiting | None = None


@dataclasses.dataclass(frozen=True, slots=True)
class Restarting:
    state: ClassVar = State.RESTARTING
    due_at: float


@dataclasses.dataclass(slots=True)
class Ended:
    """The aggregator's address, and the training's generation, with which the client has ended."""

    state: ClassVar = State.ENDED
    address: str
    generation: int


Stage = Plain | Preparing | Running | Restarting | Ended
