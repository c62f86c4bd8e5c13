"""What the audit line of a private dataset's reply records about its noise. Pure.

Nothing here depends on the data. Gates of 0.9.0 and earlier wrote no such record.
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Mapping, Sequence

from federation.audit import events

_KEY_DIGITS = 8
"""The start of a gate's fingerprint is enough to find it among the at most 100 that an owner knows."""
_MOST_NAMED_MEMBERS = (events.NAME_CHARACTERS - len("and 100 more")) // (_KEY_DIGITS + 1)


@dataclasses.dataclass(frozen=True, slots=True)
class PrivacyRecord:
    """The privacy of one reply. Shares are fractions of the variance that `cost` requires.

    cost: (sensitivity / sigma)², as the budget has charged it; 0 for a reply without values.
    unit: what epsilon protects, "person" or "row".
    noise_share: what this gate has added itself. Below 1, it has relied on other members.
    share_against_one: the least that remains in the sum if one other member subtracts its own share.
    known_members: how many known members, including this one, the owner requires in a sum; 0 without masks.
    members: the other known members of the round, from `name_members`.
    """

    cost: float
    delta: float
    unit: str
    noise_share: float = 1.0
    share_against_one: float = 1.0
    known_members: int = 0
    members: str = ""

    def to_details(self) -> dict[str, str]:
        details = {
            "privacy_cost": repr(self.cost),
            "privacy_delta": repr(self.delta),
            "privacy_unit": self.unit,
            "noise_share": repr(self.noise_share),
        }
        if self.members:
            details["noise_share_against_one"] = repr(self.share_against_one)
            details["known_members"] = str(self.known_members)
            details["members"] = self.members
        return details


def from_details(details: Mapping[str, str]) -> PrivacyRecord | None:
    """Return the record of an audit line; None if the line has none, or its numbers are impossible."""
    try:
        record = PrivacyRecord(
            cost=float(details["privacy_cost"]),
            delta=float(details["privacy_delta"]),
            unit=details["privacy_unit"],
            noise_share=float(details["noise_share"]),
            share_against_one=float(details.get("noise_share_against_one", details["noise_share"])),
            known_members=int(details.get("known_members", "0")),
            members=details.get("members", ""),
        )
    except (KeyError, ValueError):
        return None
    are_shares_valid = 0 < record.noise_share < math.inf and 0 < record.share_against_one < math.inf
    return record if are_shares_valid and 0 <= record.cost < math.inf and 0 < record.delta < 1 else None


def name_members(fingerprints: Sequence[str]) -> str:
    """Return the first digits of each gate's key, as far as they fit into one detail of a line."""
    names = sorted(fingerprint.removeprefix("sha256:")[:_KEY_DIGITS] for fingerprint in fingerprints)
    if len(names) > _MOST_NAMED_MEMBERS:
        names[_MOST_NAMED_MEMBERS:] = [f"and {len(names) - _MOST_NAMED_MEMBERS} more"]
    return " ".join(names)
