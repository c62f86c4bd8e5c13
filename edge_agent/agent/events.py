"""The inputs of `lifecycle`: what has happened to an assignment."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping

from edge_agent.gate import observations
from edge_agent.policy import decision as policy
from federation.api.statuses import reasons
from federation.wire.messages import assignments


@dataclasses.dataclass(frozen=True, slots=True)
class SessionOpened:
    """A session with the hub has opened. The complete list of assignments follows."""


@dataclasses.dataclass(frozen=True, slots=True)
class FoundDuplicate:
    """Another agent with this cluster's certificate has the session, so its clients take part."""


@dataclasses.dataclass(frozen=True, slots=True)
class AssignmentsReceived:
    """The hub's complete list of assignments. Assignments that are missing from it have ended."""

    assignments: tuple[assignments.Checked, ...]


@dataclasses.dataclass(frozen=True, slots=True)
class StateExpired:
    """A training has failed longer ago than the owner keeps its state. The hub may not have named it since
    the agent's start.
    """

    assignment: assignments.Checked


@dataclasses.dataclass(frozen=True, slots=True)
class Decided:
    """The policy decision on an assignment. It is sent at the beginning and after each change."""

    uid: str
    decision: policy.Decision


@dataclasses.dataclass(frozen=True, slots=True)
class BundleFetched:
    """The app bundle with this digest has been fetched and unpacked."""

    uid: str
    digest: str


@dataclasses.dataclass(frozen=True, slots=True)
class CertificateIssued:
    """The client's key and certificate have been written."""

    uid: str
    identity: assignments.Identity


@dataclasses.dataclass(frozen=True, slots=True)
class BundleNotFetched:
    """The app could not be fetched. `may_retry`: another try may succeed."""

    uid: str
    digest: str
    reason: reasons.ClusterReason
    message: str
    may_retry: bool


@dataclasses.dataclass(frozen=True, slots=True)
class CertificateNotIssued:
    uid: str
    identity: assignments.Identity
    reason: reasons.ClusterReason
    message: str
    may_retry: bool


@dataclasses.dataclass(frozen=True, slots=True)
class ClientFound:
    """A client of an earlier agent is still running. It keeps running unless the hub's list no longer
    contains it.

    is_filtered: the hub may learn nothing of it until a rule without `release` allows it.
    setup: what it was started with, see `clients.setups`.
    """

    assignment: assignments.Checked
    is_filtered: bool = False
    setup: Mapping[str, str] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass(frozen=True, slots=True)
class ClientStarted:
    """The client runs. `scheduled_seconds_ago`: when its pod got a node, if the runtime has seen that."""

    uid: str
    scheduled_seconds_ago: float | None = None


@dataclasses.dataclass(frozen=True, slots=True)
class ClientWaiting:
    """The client has been created but cannot run yet."""

    uid: str
    reason: reasons.ClusterReason
    message: str


@dataclasses.dataclass(frozen=True, slots=True)
class ClientWaitEnded:
    """The cause of the last ClientWaiting is gone, and the client's pod is starting."""

    uid: str


@dataclasses.dataclass(frozen=True, slots=True)
class ClientPreparing:
    """The client is not created yet, because its app's packages are fetched."""

    uid: str
    reason: reasons.ClusterReason
    message: str


@dataclasses.dataclass(frozen=True, slots=True)
class PackagesReady:
    """The app's environment is built, and the client is created next."""

    uid: str


@dataclasses.dataclass(frozen=True, slots=True)
class ClientExited:
    """The client has ended, or could not be started; then it has no exit code.

    disrupted: the cluster ended the client, or another client with the same identity replaced it.
    has_run: False if the app can have had no part in this.
    """

    uid: str
    exit_code: int | None
    detail: str
    log_tail: tuple[str, ...] = ()
    reason: reasons.ClusterReason = reasons.ClusterReason.CLIENT_EXITED
    disrupted: bool = False
    has_run: bool = True
    is_rehearsal: bool = False
    """A script has exited on purpose before its first message, to see whether it can restart."""


@dataclasses.dataclass(frozen=True, slots=True)
class GateHolds:
    """Why the gate cannot serve a running client. Without a reason: it can."""

    uid: str
    reason: str = ""
    message: str = ""


@dataclasses.dataclass(frozen=True, slots=True)
class GateSees:
    """What the gate has seen on a client's route; None if its note is missing or unreadable."""

    uid: str
    activity: observations.Activity | None


Event = (
    SessionOpened
    | FoundDuplicate
    | AssignmentsReceived
    | StateExpired
    | Decided
    | BundleFetched
    | BundleNotFetched
    | CertificateIssued
    | CertificateNotIssued
    | ClientFound
    | ClientStarted
    | ClientWaiting
    | ClientWaitEnded
    | ClientPreparing
    | PackagesReady
    | ClientExited
    | GateHolds
    | GateSees
)
