"""Adds up the privacy records of an audit log, and describes them for a data protection officer. Pure.

A reply whose sum has a fraction s of the required variance costs 1 / s times as much. So members that
subtract their own shares of the noise face a larger epsilon than the hub does.
"""

from __future__ import annotations

import dataclasses
import re

from edge_agent.audit import privacy_records
from edge_agent.policy.privacy import accountant
from federation.audit import events

_MOST_LISTED_GROUPS = 5


@dataclasses.dataclass
class PrivacyTotal:
    """The private replies that have left, of one training or of one dataset.

    cost, cost_against_one, cost_against_all: against the hub alone, the hub with one other member, and the
        hub with all other members.
    last: the newest record. All epsilons are stated at its delta.
    shared, unrecorded: how many replies relied on other members, and how many lines have no record.
    groups: each different list of members on which the gate has relied.
    """

    cost: float = 0.0
    cost_against_one: float = 0.0
    cost_against_all: float = 0.0
    last: privacy_records.PrivacyRecord | None = None
    units: set[str] = dataclasses.field(default_factory=set)
    smallest_share: float = 1.0
    shared: int = 0
    unrecorded: int = 0
    has_trainer: bool = False
    groups: dict[str, None] = dataclasses.field(default_factory=dict)
    _counted: set[tuple[str, str, str]] = dataclasses.field(default_factory=set)

    def add(self, event: events.Event) -> None:
        """Count the line of a private reply. A gate that has crashed can record the same bytes twice."""
        identity = (event.training, event.details.get("message_id", ""), event.sha256)
        if identity in self._counted:
            return
        self._counted.add(identity)
        self.has_trainer |= "trainer" in event.filters
        record = privacy_records.from_details(event.details)
        if record is None:
            self.unrecorded += 1
            return
        self.last = record
        self.units.add(record.unit)
        self.cost += record.cost
        self.cost_against_one += record.cost / min(record.share_against_one, 1)
        self.cost_against_all += record.cost / min(record.noise_share, 1)
        if record.noise_share < 1:
            self.shared += 1
            self.smallest_share = min(self.smallest_share, record.noise_share)
            self.groups[record.members] = None

    def describe(self) -> dict[str, str]:
        """Return labelled sentences; none if no private reply has left."""
        rows = {}
        if self.last is not None:
            unit = "row" if "row" in self.units else "person"  # the weaker claim holds for both
            rows["Epsilon"] = (
                f"{_format_epsilon(self.cost, self.last.delta)} per {unit} at delta {self.last.delta:g}, "
                "against the hub and anyone else who is not a member of the training."
            )
            if self.has_trainer:
                rows["Epsilon"] += (
                    f" This assumes that the app clips each {unit}, which the gate cannot check."
                )
            rows |= self._describe_noise(self.last.delta)
        if self.unrecorded:
            rows = {f"{label} (recorded replies only)": text for label, text in rows.items()}
            rows["Not in the log"] = (
                f"The log does not show the epsilon, the delta or the share of noise of {self.unrecorded:,} "
                f"private {'reply' if self.unrecorded == 1 else 'replies'}, because gates of 0.9.0 and "
                "earlier did not record them. Such a gate may have relied on other members for most of its "
                "noise, even without the owner's consent. No epsilon in this report includes these replies; "
                "`hanse datasets budget` shows what was spent in total."
            )
        return rows

    def _describe_noise(self, delta: float) -> dict[str, str]:
        if not self.shared:
            return {
                "Noise": "This edge added all of the noise itself, so the epsilon also holds against members."
            }
        groups = [re.sub(r"(?<=[0-9a-f]{8}) ", ", ", members) for members in self.groups]
        if len(groups) > _MOST_LISTED_GROUPS:
            groups[_MOST_LISTED_GROUPS:] = [f"{len(groups) - _MOST_LISTED_GROUPS:,} further groups"]
        return {
            "Noise": (
                f"Shared in {self.shared:,} {'reply' if self.shared == 1 else 'replies'}. This edge added as "
                f"little as {self.smallest_share:.0%} of the variance, and relied on other members for the "
                "rest."
            ),
            "Epsilon against members": (
                f"{_format_epsilon(self.cost_against_one, delta)} against one other member, and "
                f"{_format_epsilon(self.cost_against_all, delta)} if all other members collude, because "
                "members can subtract their own shares of the noise."
            ),
            "Other members": f"The gates whose keys begin with {'; or '.join(groups)}.",
        }


def _format_epsilon(cost: float, delta: float) -> str:
    if accountant.compute_delta(cost, accountant.MAXIMUM_EPSILON + 1) > delta:
        return f"more than {accountant.MAXIMUM_EPSILON}"
    return accountant.format_spent(cost, delta)
