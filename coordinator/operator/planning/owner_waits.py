"""Says which owners keep a training from starting, because that is what its user must act on. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from coordinator.operator.planning.selection import Membership
from federation.api import sentences
from federation.api.owner_rules import approvals
from federation.api.statuses import reasons

_REASON_CHARACTERS = 300


def describe(memberships: Sequence[Membership]) -> str:
    """Return the sentences with which the message begins; empty if no owner is the cause."""
    parts = []
    rejected = [
        entry
        for entry in memberships
        if entry.message.startswith(approvals.introduce_rejection(entry.cluster))
    ]
    if rejected:
        parts.append(sentences.sentence(sentences.bounded(rejected[0].message, _REASON_CHARACTERS)))
    if others := [entry.cluster for entry in rejected[1:]]:
        parts.append(f"It was also rejected at {sentences.listed(others)}.")
    awaited = [
        entry.cluster for entry in memberships if entry.reason == reasons.ClusterReason.APPROVAL_NEEDED
    ]
    if awaited:
        owners = "owners" if len(awaited) > 1 else "owner"
        parts.append(f"It waits for the approval of the {owners} of {sentences.listed(sorted(awaited))}.")
    return " ".join(parts)
