"""Medians with their spread, and what a target says of them. Knows no processes and no clock."""

from __future__ import annotations

import dataclasses
import statistics
from collections.abc import Sequence

MB = 1_000_000


def duration(seconds: float) -> str:
    return f"{seconds * 1000:.1f} ms" if seconds < 1 else f"{seconds:.2f} s"


def number(value: float | None) -> str:
    if value is None:
        return ""
    return f"{value:.0f}" if value >= 100 else f"{value:.3g}"


@dataclasses.dataclass(frozen=True)
class Spread:
    """The middle and the ends of some measurements, in the unit of the measurements."""

    median: float
    lowest: float
    highest: float
    number: int

    @property
    def durations(self) -> tuple[str, ...]:
        """Median, lowest and highest seconds as cells of a table."""
        return tuple(map(duration, (self.median, self.lowest, self.highest)))

    @property
    def duration_with_range(self) -> str:
        return "{} ({} to {})".format(*self.durations)


def spread(values: Sequence[float]) -> Spread:
    """Median, lowest, highest and number of values; raises ValueError if there are none."""
    if not values:
        raise ValueError("nothing was measured")
    return Spread(statistics.median(values), min(values), max(values), len(values))


def after_the_first(rounds: Sequence[dict[str, float]]) -> Spread:
    """The spread over all rounds but the first, which pays for connections and imports.

    Raises: ValueError for fewer than two rounds.
    """
    return spread([entry["seconds"] for entry in rounds[1:]])


@dataclasses.dataclass(frozen=True)
class Target:
    """A goal and the measured value. `value` is None if it was not measured.

    is_single: it is the time of one run, which the manual leaves out.
    is_in_table: a table of its part has the value, so the manual does not repeat it.
    """

    text: str
    limit: float
    value: float | None
    unit: str
    at_least: bool = False
    is_single: bool = False
    is_in_table: bool = False

    @property
    def verdict(self) -> str:
        """Whether the target was met."""
        if self.value is None:
            return "not measured"
        is_met = self.value >= self.limit if self.at_least else self.value <= self.limit
        return "met" if is_met else "not met"


@dataclasses.dataclass(frozen=True)
class Growth:
    """How many times as much a run's late rounds take as its early ones."""

    rounds: int
    seconds: float
    memory: float


def growth(rounds: Sequence[dict[str, float]]) -> Growth:
    """Compare the last tenth of the rounds with the second: the first pays for connections and caches.

    Raises: ValueError for fewer than 20 rounds.
    """
    tenth = len(rounds) // 10
    if tenth < 2:
        raise ValueError(f"{len(rounds)} rounds are too few to see growth; want 20 at least")
    early, late = rounds[tenth : 2 * tenth], rounds[-tenth:]
    ratios = [
        statistics.median(entry[key] for entry in late) / statistics.median(entry[key] for entry in early)
        for key in ("seconds", "memory_bytes")
    ]
    return Growth(len(rounds), *ratios)
