"""Decides which identity may call which method, from one table.

Each RPC of the protocol has an entry. A test compares the table with the protobuf descriptors. A method
without an entry is denied to all callers.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

from federation.trust import identity as identities
from federation.wire import denials, limits


class Listener(StrEnum):
    """The three listeners of a hub."""

    ENROLLMENT = "enrollment"  # TLS with a server certificate only
    CONTROL = "control"  # the coordinator, mutual TLS
    EXCHANGE = "exchange"  # one training's aggregator, mutual TLS


@dataclass(frozen=True, slots=True)
class Rule:
    """The listener of a method, and the kinds of identity that may call it. anonymous: no certificate is
    needed. request_bytes: the longest message that a caller may send.
    """

    listener: Listener
    kinds: frozenset[identities.Kind] = frozenset()
    anonymous: bool = False
    request_bytes: int = limits.MAX_FRAME_BYTES


def _rule(listener: Listener, *kinds: identities.Kind, request_bytes: int = limits.MAX_FRAME_BYTES) -> Rule:
    return Rule(listener, frozenset(kinds), request_bytes=request_bytes)


TABLE: Final[dict[str, Rule]] = {
    "/hanse.v1.Enrollment/Join": Rule(Listener.ENROLLMENT, anonymous=True),
    "/hanse.v1.Enrollment/Renew": _rule(Listener.CONTROL, "cluster", "aggregator"),
    "/hanse.v1.Enrollment/ReturnToken": _rule(Listener.CONTROL, "cluster"),
    "/hanse.v1.Control/Session": _rule(Listener.CONTROL, "cluster"),
    "/hanse.v1.Control/IssueClientCertificate": _rule(Listener.CONTROL, "cluster"),
    "/hanse.v1.Control/FetchBundle": _rule(Listener.CONTROL, "cluster"),
    "/hanse.v1.Progress/Session": _rule(
        Listener.CONTROL, "aggregator", request_bytes=limits.MAX_REPORT_BYTES
    ),
    "/hanse.v1.Exchange/Session": _rule(Listener.EXCHANGE, "client"),
    "/hanse.v1.Exchange/Attest": _rule(Listener.EXCHANGE, "client"),
    "/hanse.v1.Exchange/Introduce": _rule(Listener.EXCHANGE, "client"),
    "/hanse.v1.Exchange/FetchBlob": _rule(Listener.EXCHANGE, "client"),
}


@dataclass(frozen=True, slots=True)
class Scope:
    """What a server serves: its listener, its trust domain and, for an aggregator, its training."""

    listener: Listener
    trust_domain: str
    namespace: str = ""
    training: str = ""

    def __post_init__(self) -> None:
        if (self.listener is Listener.EXCHANGE) != bool(self.namespace and self.training):
            raise ValueError("an exchange scope, and no other, names a training")


def enrollment_scope(trust_domain: str) -> Scope:
    """The coordinator's listener for edges that have no certificate yet."""
    return Scope(Listener.ENROLLMENT, trust_domain)


def control_scope(trust_domain: str) -> Scope:
    """The coordinator's listener for edge agents and aggregators."""
    return Scope(Listener.CONTROL, trust_domain)


def exchange_scope(trust_domain: str, namespace: str, training: str) -> Scope:
    """The listener of one training's aggregator."""
    return Scope(Listener.EXCHANGE, trust_domain, namespace, training)


@dataclass(frozen=True, slots=True)
class Revocations:
    """Identities that are denied although their certificates are still valid.

    clusters: names of expelled clusters. Their clients are denied too.
    trainings: (namespace, name) of trainings whose aggregator and clients are denied.
    left: names of clusters that have left the federation. Their clients are denied too.
    joined_at: when each cluster last joined, in Unix seconds. A client's certificate from before that belongs
        to an earlier holder of the name, or to a copy of its key.
    """

    clusters: frozenset[str] = field(default_factory=frozenset)
    trainings: frozenset[tuple[str, str]] = field(default_factory=frozenset)
    left: frozenset[str] = field(default_factory=frozenset)
    joined_at: Mapping[str, float] = field(default_factory=dict)

    def find(self, identity: identities.Identity, issued_at: float = 0.0) -> denials.Denial | None:
        """Return the denial for this identity; None if it is not revoked. issued_at: of its certificate."""
        if isinstance(identity, identities.ClusterIdentity | identities.ClientIdentity):
            if identity.cluster in self.clusters:
                return denials.denial(denials.Reason.EXPELLED, cluster=identity.cluster)
            if identity.cluster in self.left or issued_at < self.joined_at.get(identity.cluster, 0.0):
                return denials.denial(denials.Reason.REVOKED, identity=identity.uri)
        if (
            isinstance(identity, identities.AggregatorIdentity | identities.ClientIdentity)
            and (identity.namespace, identity.training) in self.trainings
        ):
            return denials.denial(denials.Reason.REVOKED, identity=identity.uri)
        return None


NONE_REVOKED: Final = Revocations()


def authorise(
    method: str,
    identity: identities.Identity | None,
    revocations: Revocations,
    scope: Scope,
    issued_at: float = 0.0,
) -> denials.Denial | None:
    """Decide whether the caller may call `method` (/package.Service/Method) on a server with this scope.

    identity: from the verified certificate; None without one. issued_at: of that certificate.
    Returns None if it may, otherwise the first denial. The order of the checks is listener, identity, trust
    domain, revocation, kind, training.
    """
    rule = TABLE.get(method)
    if rule is None:
        caller = identity.uri if identity else "a caller without a certificate"
        return denials.denial(denials.Reason.NOT_AUTHORISED, identity=caller, method=method)
    if rule.listener is not scope.listener:
        return denials.denial(denials.Reason.WRONG_LISTENER, method=method, listener=rule.listener.value)
    if rule.anonymous:
        return None
    if identity is None:
        return denials.denial(denials.Reason.UNKNOWN_IDENTITY, detail="there is no client certificate")
    if identity.trust_domain != scope.trust_domain:
        return denials.denial(
            denials.Reason.UNKNOWN_IDENTITY,
            detail=f"it is of trust domain {identity.trust_domain} and this is {scope.trust_domain}",
        )
    revoked = revocations.find(identity, issued_at)
    if revoked is not None:
        return revoked
    if identity.kind not in rule.kinds:
        return denials.denial(denials.Reason.NOT_AUTHORISED, identity=identity.uri, method=method)
    if (
        scope.listener is Listener.EXCHANGE
        and isinstance(identity, identities.ClientIdentity)
        and (identity.namespace, identity.training) != (scope.namespace, scope.training)
    ):
        return denials.denial(
            denials.Reason.WRONG_TRAINING,
            got=f"{identity.namespace}/{identity.training}",
            want=f"{scope.namespace}/{scope.training}",
        )
    return None
