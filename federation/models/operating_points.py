"""Average precision and operating points of a model of two classes, from its summed histograms. Pure.

All functions take the lists of `app_metrics.SCORES`: for each bin in ascending order of its score, the rows
with the positive class and the rows without it. Both classes must have rows. The rows of a bin count as tied,
so the results are approximate.
"""

from __future__ import annotations

import dataclasses
import itertools
import math
from collections.abc import Sequence
from typing import Final

RECALLS: Final = (0.5, 0.8, 0.95)
"""The shares of the cases that the operating points find at least."""


@dataclasses.dataclass(frozen=True)
class Point:
    """What a model finds if it predicts the positive class from this probability on."""

    threshold: float
    hits: int
    false_alarms: int


def compute_average_precision(positives: Sequence[float], negatives: Sequence[float]) -> float:
    """Return the mean of the precision at each case, as scikit-learn's `average_precision_score` does."""
    hits, false_alarms = (itertools.accumulate(reversed(counts)) for counts in (positives, negatives))
    terms = zip(reversed(positives), hits, false_alarms, strict=True)
    return math.fsum(cases * hit / (hit + alarms) for cases, hit, alarms in terms if cases) / sum(positives)


def list_points(
    scores: Sequence[float], positives: Sequence[float], negatives: Sequence[float]
) -> list[Point]:
    """Return the highest threshold that reaches each of RECALLS. Equal points are listed once."""
    hits = list(itertools.accumulate(reversed(positives)))[::-1]
    points = []
    for recall in RECALLS:
        lowest_bin = max(place for place, count in enumerate(hits) if count >= recall * hits[0])
        next_lower = scores[lowest_bin - 1] if lowest_bin else 0.0
        threshold = _round_between(next_lower, scores[lowest_bin])
        points.append(Point(threshold, round(hits[lowest_bin]), round(sum(negatives[lowest_bin:]))))
    return list(dict.fromkeys(points))


def _round_between(low: float, high: float) -> float:
    """Return a short number near the middle, because a bin's rows lie on both sides of its score."""
    middle = (low + high) / 2
    for digits in range(2, 6):
        rounded = float(f"{middle:.{digits}g}")
        if abs(rounded - middle) <= (high - low) / 4:
            break
    # Scores have four digits, so they can be 0 or 1, which are no thresholds.
    return min(max(rounded, 1e-12), 0.99995)
