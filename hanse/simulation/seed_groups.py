"""Groups the runs of a sweep that differ only in their seeds. Pure.

The best single run of such a sweep has had the most luck. So settings are compared by their mean.
"""

from __future__ import annotations

import dataclasses
import math
import re
import statistics
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

_SEED = re.compile(r"(.*[-_.])?(seed|random[-_]state)", re.IGNORECASE)


@dataclasses.dataclass(frozen=True)
class Outcome:
    """One run. value: of the main metric; None if the run has failed or diverged."""

    run: str
    settings: Mapping[str, str]
    value: float | None


@dataclasses.dataclass(frozen=True)
class Group:
    """The runs with the same settings, apart from their seeds."""

    settings: Mapping[str, str]
    outcomes: tuple[Outcome, ...]

    @property
    def label(self) -> str:
        return " ".join(f"{name}={value}" for name, value in self.settings.items())

    @property
    def values(self) -> list[float]:
        values = (outcome.value for outcome in self.outcomes)
        return [value for value in values if value is not None and math.isfinite(value)]

    @property
    def is_complete(self) -> bool:
        """Otherwise its mean leaves out the seeds with bad luck."""
        return len(self.values) == len(self.outcomes)

    @property
    def mean(self) -> float | None:
        return statistics.fmean(self.values) if self.values else None

    @property
    def deviation(self) -> float | None:
        """The standard deviation of a sample, as R's `sd` gives it."""
        return statistics.stdev(self.values) if len(self.values) > 1 else None

    def document(self) -> dict[str, Any]:
        return {
            "settings": dict(self.settings),
            "mean": self.mean,
            "deviation": self.deviation,
            "counted": len(self.values),
            "runs": [outcome.run for outcome in self.outcomes],
        }


def group(outcomes: Sequence[Outcome], *, is_maximised: bool) -> list[Group]:
    """Return the groups, the complete ones first, and of them the best. None unless a seed varies."""
    by_settings: dict[tuple[tuple[str, str], ...], list[Outcome]] = {}
    for outcome in outcomes:
        others = tuple(item for item in outcome.settings.items() if not _SEED.fullmatch(item[0]))
        by_settings.setdefault(others, []).append(outcome)
    if len(by_settings) == len(outcomes):
        return []
    return _rank(
        (Group(dict(others), tuple(members)) for others, members in by_settings.items()), is_maximised
    )


def _rank(groups: Iterable[Group], is_maximised: bool) -> list[Group]:
    sign = -1 if is_maximised else 1
    return sorted(
        groups, key=lambda group: (not group.is_complete, group.mean is None, sign * (group.mean or 0))
    )
