"""Decides whether a caller takes part in this training. Its certificate was checked before."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any

from coordinator.access import authorisation, interceptors
from federation.api.statuses import reasons
from federation.trust import certificates
from federation.trust import identity as identities
from federation.wire import denials
from federation.wire import hanse_pb2 as pb


class Roster:
    """Knows which clusters take part.

    certified_since: Unix seconds. An older certificate belongs to an earlier training of this name.
    """

    def __init__(self, certified_since: float) -> None:
        self._certified_since = certified_since
        self._clusters: frozenset[str] | None = None

    def __len__(self) -> int:
        return len(self._clusters or ())

    def expect(self, clusters: Iterable[str]) -> None:
        """Set which clusters may call. Before the first call all may."""
        self._clusters = frozenset(clusters)

    def admit(self, context: Any) -> None:
        """Refuse a caller that is no client of this training. Raises: Denied."""
        identity, caller = interceptors.peer_identity(context), interceptors.peer(context)
        assert isinstance(identity, identities.ClientIdentity)  # the authorisation table admits no other
        if caller is not None and certificates.issued_at(caller) < self._certified_since:
            raise denials.Denied(denials.Reason.REVOKED, identity=identity.uri)
        if self._clusters is not None and identity.cluster not in self._clusters:
            raise denials.Denied(
                denials.Reason.NOT_EXPECTED,
                cluster=identity.cluster,
                training=f"{identity.namespace}/{identity.training}",
                detail="the hub has not asked it to, or no longer does",
            )


def revocations(roster: Collection[pb.RosterMember]) -> authorisation.Revocations:
    """Return whose certificates are no longer valid: the cluster was expelled, has left, or joined again."""

    def with_reason(reason: reasons.ClusterReason) -> frozenset[str]:
        return frozenset(entry.cluster for entry in roster if entry.reason == reason)

    return authorisation.Revocations(
        clusters=with_reason(reasons.ClusterReason.EXPELLED),
        left=with_reason(reasons.ClusterReason.CLUSTER_LEFT),
        joined_at={entry.cluster: entry.joined_at for entry in roster},
    )
