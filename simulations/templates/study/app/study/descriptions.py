"""Asks for Table 1 and the survival curves. Each round moves the bins to where the values are."""

import dataclasses
import math
from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np

from federation.apps.errors import NoResult
from federation.tables import notation, plans
from federation.tables.cells import Floats, Indices
from federation.tables.disclosure import studies
from federation.tables.formulas import Factor

from . import fitting
from .rounds import Request, Sums, Task

BINS, PASSES = 200, 3
"""Three passes make the bins about as fine as the printed digits of a quartile."""
_EQUAL_STEPS = 25
_FIRST_BOUNDS = np.sinh(np.linspace(-4, 4, BINS + 1)) / 4
"""In standard deviations from the mean. They reach about 7, and are finest near the mean."""
_FURTHER_CELLS = 3
"""Other values, missing values and withheld persons follow the levels or bins."""
_ABOVE_ZERO = 1e-9
"""Replaces an empty bin or a time of 0 where a sum must rise, or a logarithm is taken."""


@dataclasses.dataclass
class Variable:
    """A variable has levels, or else bins. counts, moments: see `disclosure.descriptions.count_numbers`."""

    factor: Factor
    levels: Sequence[str] | None
    centre: float
    bounds: Floats
    is_whole: bool
    counts: Indices = dataclasses.field(init=False)
    moments: Floats = dataclasses.field(init=False)

    def find_quantiles(self, counts: Indices | Floats, ranks: Floats) -> tuple[Floats, Floats]:
        """Return the bounds of the bins with these ranks, from 0."""
        places = np.searchsorted(
            np.cumsum(counts[:BINS]), ranks.clip(0, counts[:BINS].sum() - 1), side="right"
        )
        return self.bounds[places], self.bounds[places + 1]


@dataclasses.dataclass(frozen=True)
class Description:
    """Holds the sums for Table 1 and the curves.

    left_out: the sum of `compare_left_out`. curves: that of `count_survival`, if there are times.
    conceals_groups: a site has counted persons of a small group only for all rows.
    """

    variables: list[Variable]
    left_out: Floats
    times: list[float]
    curves: Sums
    conceals_groups: bool


def describe(
    plan: plans.Plan, levels: Mapping[str, Sequence[str]], group_count: int, typed_times: str
) -> Task[Description]:
    """Ask the sites until the bins fit the data.

    levels: by column.
    """
    factors, times = list(filter(None, [*plan.table_one, plan.main.time])), _read_times(typed_times)
    reals = {"columns": (len(factors), 4), "left-out": (3,)}
    first = yield Request("variables", {}, {"conceals-groups": (1,)}, reals)
    conceals_groups = bool(first["conceals-groups"][0])
    variables = [
        _start(factor, levels.get(factor.column), *column_sums)
        for factor, column_sums in zip(factors, first["columns"], strict=True)
    ]
    if plan.main.time:  # even a time of 0 and 1 has bins
        variables[-1].levels = None
    for number in range(PASSES):
        for variable in variables if number else ():
            variable.bounds = _refine(variable)
        sums = yield _ask_for_counts(variables, group_count)
        for place, variable in enumerate(variables):
            variable.counts = sums[f"counts-{place}"]
            variable.moments = sums.get(f"moments-{place}", np.zeros(0))
    if not plan.main.time:
        return Description(variables, first["left-out"], [], {}, conceals_groups)
    times, count = times or _choose_times(variables[-1]), group_count or 1
    curves = yield Request(
        "survival",
        {"times": times},
        {"survival": (count, 2, len(times) + 1), "moved": (count, 2)},
        {"log-rank": (count + 1, count)},
    )
    return Description(variables[:-1], first["left-out"], times, curves, conceals_groups)


def _start(
    factor: Factor, levels: Sequence[str] | None, rows: float, total: float, squares: float, fractions: float
) -> Variable:
    """Return a variable with its first bins. A column of 0 and 1 gets these two levels."""
    if levels is None and rows and total == squares and not fractions:
        levels = ["0", "1"]
    (mean,), (spread,) = fitting.mean_and_spread(np.array([[total, squares]]), max(round(rows), 1))
    return Variable(factor, levels, float(mean), mean + spread * _FIRST_BOUNDS, not fractions)


def _refine(variable: Variable) -> Floats:
    """Keep every second bound, and divide the rows evenly with the others."""
    if variable.levels is not None or not (counts := variable.counts[:, :BINS].sum(axis=0)).any():
        return variable.bounds
    below = np.append(0, np.cumsum(counts + _ABOVE_ZERO))
    even = np.interp((np.arange(BINS // 2) + 0.5) / (BINS // 2) * below[-1], below, variable.bounds)
    return np.sort(np.append(variable.bounds[::2], even))


def _ask_for_counts(variables: Sequence[Variable], group_count: int) -> Request:
    questions: list[dict[str, Any]] = []
    counts, reals = {}, {}
    for place, variable in enumerate(variables):
        if variable.levels is None:
            counts[f"counts-{place}"] = group_count + 1, BINS + _FURTHER_CELLS
            reals[f"moments-{place}"] = group_count + 1, 3
            questions.append({"bounds": variable.bounds.tolist(), "centre": variable.centre})
        else:
            counts[f"counts-{place}"] = group_count + 1, len(variable.levels) + _FURTHER_CELLS
            questions.append({"levels": variable.levels})
    return Request("table-one", {"variables": questions}, counts, reals)


def _read_times(text: str) -> list[float]:
    times = [notation.number(word.strip()) for word in text.split(",") if text]
    if None in times or len(times) > studies.MAXIMUM_TIMES:
        raise NoResult(f'times needs up to {studies.MAXIMUM_TIMES} numbers; write "7, 14, 21, 28"')
    return sorted({time for time in times if time is not None})


def _choose_times(time: Variable) -> list[float]:
    """Return equal steps, and further times where many patients have their event or leave."""
    counts = time.counts.sum(axis=0)
    if not (rows := counts[:BINS].sum()):
        return [float(f"{time.bounds[-1] * step / _EQUAL_STEPS:.3g}") for step in range(1, _EQUAL_STEPS + 1)]
    others = studies.MAXIMUM_TIMES - _EQUAL_STEPS
    _, quantiles = time.find_quantiles(counts, np.arange(1, others + 1) / others * rows)
    # The step is the next round number, such as 2, 5 or 10.
    width = max(quantiles[-1], _ABOVE_ZERO) / _EQUAL_STEPS
    unit = 10.0 ** math.floor(math.log10(width))
    step = next(unit * factor for factor in (1, 2, 5, 10) if unit * factor >= width)
    equal = {float(f"{step * number:.6g}") for number in range(1, math.ceil(quantiles[-1] / step) + 1)}
    end = max(equal, default=1)
    return sorted(equal | {float(f"{quantile:.2g}") for quantile in quantiles[:-1] if 0 < quantile < end})
