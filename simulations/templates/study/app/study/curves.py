"""Computes the survival curves and the log-rank test from the sites' sums."""

import dataclasses
from collections.abc import Iterator, Sequence

import numpy as np

from federation.tables.cells import Floats, Indices
from federation.tables.disclosure import limits, outputs

from . import fitting
from .findings import Findings
from .numerals import format_p


@dataclasses.dataclass(frozen=True)
class Curves:
    """Each array is groups x times. at_risk: at the start of the interval that ends with that time.

    rounding: the most by which the grid makes a curve too high.
    joining: about the most by which the events that count in a neighbouring interval shift it.
    """

    groups: Sequence[str]
    times: Sequence[float]
    at_risk: Indices
    events: Indices
    survival: Floats
    lower: Floats
    upper: Floats
    rounding: float
    joining: float

    def to_rows(self) -> Iterator[list[object]]:
        yield ["group", "time", "at_risk", "events", "survival", "lower", "upper"]
        arrays = (self.at_risk, self.events, self.survival, self.lower, self.upper)
        for place, at in np.ndindex(*self.events.shape):
            yield [self.groups[place], self.times[at], *(own[place, at].item() for own in arrays)]


def estimate(findings: Findings, warnings: list[str]) -> Curves | None:
    """Return Kaplan and Meier's estimate for times rounded up to the grid, with Greenwood's log-log bands."""
    sums, withholding = findings.description.curves["survival"], findings.sites.withholding[0]
    counts = outputs.coarsen_curves(sums) if sums.any() else None
    if withholding:
        warnings.append(
            f"The survival curves {'lack some sites' if sums.any() else 'are missing'}: at {withholding}, a "
            "group has too few events or censored patients. Masks that the owners demand let them leave."
        )
    if sums.any() and (counts is None or len(counts) < len(findings.groups)):
        warnings.append(
            f"There is no survival curve for each {findings.plan.group or 'group'}, because one has fewer "
            f"than {limits.MINIMUM_PERSONS} events or censored patients."
        )
    if counts is None:
        return None
    events, censored = counts[:, 0, :-1], counts[:, 1, :-1]
    at_risk = np.cumsum(counts.sum(axis=1)[:, ::-1], axis=1)[:, :0:-1]
    with np.errstate(all="ignore"):
        survival, lowest = (
            np.cumprod(1 - np.nan_to_num(events / own), axis=1) for own in (at_risk, at_risk - censored)
        )
        variances = np.cumsum(np.nan_to_num(events / at_risk / (at_risk - events)), axis=1)
        margins, is_inside = 1.959964 * np.sqrt(variances) / np.log(survival), (survival > 0) & (survival < 1)
        lower, upper = (np.where(is_inside, survival ** np.exp(sign * margins), survival) for sign in (-1, 1))
    groups = findings.groups if len(counts) == len(findings.groups) else ["all"]
    has_many = at_risk - censored >= 4 * limits.MINIMUM_PERSONS
    drops = -np.diff(survival, prepend=1) / np.maximum(events, 1)  # of one event
    moved = len(findings.sites.names) * (limits.MINIMUM_PERSONS - 1)
    errors = (min(float(np.max(own * has_many)), 1) for own in (survival - lowest, moved * drops))
    return Curves(
        groups, findings.description.times, at_risk, events, survival.astype(float), lower, upper, *errors
    )


def describe(findings: Findings, curves: Curves) -> str:
    """Return the note below the curves."""
    withholding = findings.sites.withholding[0]
    note = f"These curves are without {withholding}. " * bool(withholding)
    note += (
        "They have the analysed rows, so rows with a gap are left out. Times are rounded up to a grid, which "
        f"raises a curve by at most {np.ceil(1000 * curves.rounding) / 10:g} points while 20 patients "
        "remain. Too few patients in one interval count in a neighbouring one. With the default limit, that "
        f"shifts it by up to about {np.ceil(100 * curves.joining):g} points more. Both figures hold at the "
        "times of the grid. The bands are 95 % intervals."
    )
    if len(curves.groups) > 1:
        excess, *rows = findings.description.curves["log-rank"]
        variance = np.array(rows)
        statistic = excess @ np.linalg.pinv(variance, rcond=1e-10) @ excess
        p = fitting.to_chi_squared_p(
            statistic, max(np.linalg.matrix_rank(variance, 1e-10 * variance.max()), 1)
        )
        note += (
            f" Log-rank test on the exact times, stratified by site: chi-squared {statistic:.2f}, p "
            f"{format_p(p)}."
        )
    return note
