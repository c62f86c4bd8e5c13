"""Says how many of a training's members a pooled figure covers. Pure.

A figure is *partial* if a member was not asked, has not replied, or has replied without that metric. Wherever
such a figure is shown, `Coverage.remark` follows it.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Mapping
from typing import Any, Final

KEY: Final = "coverage"
"""In an entry of metrics: in a status, a card, a report and the history of rounds."""


@dataclasses.dataclass(frozen=True)
class Coverage:
    """The coverage of the metrics of one phase of a round.

    Attributes:
        members: The clusters that the ServerApp had seen until that round.
        replied: Those whose reply has counted.
        by_metric: The same for each metric that some of the replies did not have.
    """

    members: int = 0
    replied: int = 0
    by_metric: Mapping[str, int] = dataclasses.field(default_factory=dict)

    def count(self, metric: str) -> int:
        return self.by_metric.get(metric, self.replied)

    def describe(self, metric: str) -> str:
        """Return `2 of 3 clusters`; empty unless the figure is partial."""
        count = self.count(metric)
        return f"{count} of {self.members} clusters" if count < self.members else ""

    def remark(self, metric: str) -> str:
        """Return the text that follows a figure; empty unless it is partial."""
        description = self.describe(metric)
        return f" ({description})" if description else ""

    def restrict_to(self, metrics: Collection[str]) -> Coverage:
        by_metric = {name: count for name, count in self.by_metric.items() if name in metrics}
        return dataclasses.replace(self, by_metric=by_metric)

    def to_fields(self) -> dict[str, Any]:
        """Return what an entry of metrics gains; nothing for FULL."""
        if not self.members:
            return {}
        by_metric = {"byMetric": dict(self.by_metric)} if self.by_metric else {}
        return {KEY: {"members": self.members, "replied": self.replied, **by_metric}}


FULL: Final = Coverage()
"""All members are covered, and they are those of the first round. Up to 0.13.0, no coverage was recorded."""


def read(entry: Mapping[str, Any] | None) -> Coverage:
    """Return the coverage of an entry of metrics."""
    fields = (entry or {}).get(KEY)
    if not fields:
        return FULL
    by_metric = {name: int(count) for name, count in (fields.get("byMetric") or {}).items()}
    return Coverage(int(fields["members"]), int(fields["replied"]), by_metric)
