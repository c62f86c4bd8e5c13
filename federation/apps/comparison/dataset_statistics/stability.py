"""Says how different two edges are, by the population stability index. Pure.

The index of two histograms is the sum over all bins of (p - q) · ln(p / q), where p and q are the parts of
the rows in the bin. Below 0.1 two histograms count as alike, and above 0.25 as different. Few rows differ by
chance alone, so the index must also be above what equal edges exceed in 5 % of comparisons: a quantile of the
chi-squared distribution times (1/n + 1/m), for n and m rows.
"""

from __future__ import annotations

import dataclasses
import enum
import math
import statistics
from collections.abc import Mapping, Sequence
from typing import Final

from . import grouping

ALIKE_BELOW: Final = 0.1
DIFFERENT_ABOVE: Final = 0.25
_CHANCE: Final = 0.05
_STEPS: Final = 30
_HALF_A_ROW: Final = 0.5


class Verdict(enum.StrEnum):
    """What an index means, from the least to the greatest difference."""

    ALIKE = "Alike"
    SHIFTED = "Shifted"
    DIFFERENT = "Different"


@dataclasses.dataclass(frozen=True)
class Difference:
    """How different two edges are. The index and its limit are those of the column that differs most."""

    index: float
    limit: float
    verdict: Verdict
    column: str


Columns = Mapping[str, Sequence[grouping.Group]]


def difference(left: Columns, right: Columns) -> Difference | None:
    """Compare two edges by all columns that both have; None without such a column."""
    common = [name for name in left if name in right and _rows(left[name]) and _rows(right[name])]
    differences = [of_column(name, left[name], right[name], len(common)) for name in common]
    return max(
        differences, key=lambda column: (list(Verdict).index(column.verdict), column.index), default=None
    )


def of_column(
    name: str, left: Sequence[grouping.Group], right: Sequence[grouping.Group], columns: int
) -> Difference:
    """Compare one column. columns: how many are compared, since each may differ by chance."""
    value = index(left, right)
    bins = min(sum(rows > 0 for *_, rows in groups) for groups in (left, right))
    chance = chi_squared(max(bins - 1, 1), 1 - _CHANCE / columns)
    limit = chance * (1 / _rows(left) + 1 / _rows(right))
    verdict = Verdict.ALIKE
    if value > max(ALIKE_BELOW, limit):
        verdict = Verdict.DIFFERENT if value > max(DIFFERENT_ABOVE, limit) else Verdict.SHIFTED
    return Difference(round(value, 4), round(limit, 4), verdict, name)


def index(left_groups: Sequence[grouping.Group], right_groups: Sequence[grouping.Group]) -> float:
    """Return the population stability index of one column at two edges.

    Groups may begin at different cells. The rows of a group are then divided as at the other edge, so the
    result is the least difference with which both groupings agree.
    """
    parts = [
        (i, j)
        for i, (first, last, _) in enumerate(left_groups)
        for j, (begin, end, _) in enumerate(right_groups)
        if first <= end and begin <= last
    ]
    n, m = _rows(left_groups), _rows(right_groups)
    shares = [1.0] * len(parts)
    for _ in range(_STEPS):
        left = _divided([i for i, _ in parts], [rows for *_, rows in left_groups], shares)
        right = _divided([j for _, j in parts], [rows for *_, rows in right_groups], shares)
        shares = [a / n + b / m for a, b in zip(left, right, strict=True)]
    filled = [(a, b) for a, b in zip(left, right, strict=True) if a + b > _HALF_A_ROW]
    total = 0.0
    for a, b in filled:
        p = (a + _HALF_A_ROW) / (n + _HALF_A_ROW * len(filled))
        q = (b + _HALF_A_ROW) / (m + _HALF_A_ROW * len(filled))
        total += (p - q) * math.log(p / q)
    return total


def _divided(group_of: Sequence[int], rows: Sequence[int], shares: Sequence[float]) -> list[float]:
    """Divide the rows of each group among its parts in proportion to `shares`."""
    sums = [0.0] * len(rows)
    for group, share in zip(group_of, shares, strict=True):
        sums[group] += share
    return [
        rows[group] * share / sums[group] if sums[group] else 0.0
        for group, share in zip(group_of, shares, strict=True)
    ]


def chi_squared(degrees: int, probability: float) -> float:
    """Return a quantile of the chi-squared distribution, by the approximation of Wilson and Hilferty."""
    part = 2 / (9 * degrees)
    return degrees * (1 - part + statistics.NormalDist().inv_cdf(probability) * math.sqrt(part)) ** 3


def _rows(groups: Sequence[grouping.Group]) -> int:
    return sum(rows for *_, rows in groups)
