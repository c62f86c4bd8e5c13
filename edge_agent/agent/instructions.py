"""The outputs of `lifecycle`: what the agent is to do. Their answers are in `events`."""

from __future__ import annotations

import dataclasses

from edge_agent.policy import decision as policy
from federation.wire.messages import assignments
from federation.wire.messages.assignment_states import AssignmentState


@dataclasses.dataclass(frozen=True, slots=True)
class FetchBundle:
    """Fetch and unpack the app. The answer is BundleFetched or BundleNotFetched."""

    uid: str
    digest: str


@dataclasses.dataclass(frozen=True, slots=True)
class RequestCertificate:
    """Generate a key and request a certificate. The answer is CertificateIssued or CertificateNotIssued."""

    uid: str
    assignment: assignments.Checked


@dataclasses.dataclass(frozen=True, slots=True)
class DropCertificate:
    """Stop renewing the certificate of a failed training, and remove it. A retry requests a new one."""

    uid: str
    assignment: assignments.Checked


@dataclasses.dataclass(frozen=True, slots=True)
class StartClient:
    """Start the client. The answer is ClientStarted or ClientWaiting, then ClientExited when it ends or
    cannot be started.
    """

    uid: str
    assignment: assignments.Checked
    decision: policy.Allowed


@dataclasses.dataclass(frozen=True, slots=True)
class StopClient:
    """Stop the client. ClientExited follows."""

    uid: str


@dataclasses.dataclass(frozen=True, slots=True)
class Discard:
    """Remove the assignment's files, keys and state."""

    uid: str
    assignment: assignments.Checked


@dataclasses.dataclass(frozen=True, slots=True)
class Report:
    uid: str
    state: AssignmentState
    reason: str
    message: str
    log_tail: tuple[str, ...] = ()
    losses: tuple[str, ...] = ()
    withheld_metrics: tuple[str, ...] = ()
    remaining_replies: int | None = None


Task = FetchBundle | RequestCertificate | DropCertificate | StartClient | StopClient | Discard
"""The instructions for `client_runner`."""

Instruction = Task | Report
