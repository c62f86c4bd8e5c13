"""Pools the sites' own estimates of one term, as `rma` of R's metafor does with the methods FE and REML."""

import dataclasses

import numpy as np

from federation.tables.cells import Floats

from . import fitting

_NEGLIGIBLE_RATIO = 1e4
"""A variance between the sites that is so many times smaller than each site's changes no printed digit."""
_GRIDS, _FIRST_POINTS, _FINER_POINTS = 6, 200, 41
"""Each grid spans two steps of the one before, so it is 20 times as fine."""


@dataclasses.dataclass(frozen=True)
class Pooled:
    """Holds the result of a meta-analysis.

    fixed, random: estimate and standard error. between: the variance between the sites, tau squared.

    inconsistency: I², from Cochran's Q. p: that of Q.
    """

    fixed: tuple[float, float]
    random: tuple[float, float]
    between: float
    inconsistency: float
    p: float


def pool(estimates: Floats, errors: Floats) -> Pooled:
    fixed, degrees = _average(estimates, errors**2), len(estimates) - 1
    q = float(np.sum(((estimates - fixed[0]) / errors) ** 2))
    between = _estimate_between(estimates, errors**2)
    return Pooled(
        fixed,
        _average(estimates, errors**2 + between),
        between,
        max(1 - degrees / max(q, fitting.ABOVE_ZERO), 0),
        fitting.to_chi_squared_p(q, degrees),
    )


def _average(estimates: Floats, variances: Floats) -> tuple[float, float]:
    return float(np.average(estimates, weights=1 / variances)), float(np.sum(1 / variances) ** -0.5)


def _estimate_between(estimates: Floats, variances: Floats) -> float:
    """Return the restricted maximum likelihood estimate. Ever finer grids find the best maximum."""

    def to_loss(between: float) -> float:
        weights = 1 / (variances + between)
        residuals = estimates - np.average(estimates, weights=weights)
        return float(np.log(weights.sum()) - np.log(weights).sum() + weights @ residuals**2)

    least, most = variances.min() / _NEGLIGIBLE_RATIO, 2 * np.ptp(estimates) ** 2 + variances.max()
    grid = np.append(0, np.geomspace(least, most, _FIRST_POINTS))
    for _ in range(_GRIDS):
        best = int(np.argmin([to_loss(candidate) for candidate in grid]))
        between = float(grid[best])
        grid = np.linspace(grid[max(best - 1, 0)], grid[min(best + 1, len(grid) - 1)], _FINER_POINTS)
    return between
