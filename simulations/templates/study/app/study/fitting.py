"""Fits a model from sums, with Newton's method. The sums may be those of all sites, or of one."""

import dataclasses
import functools
import math
from collections.abc import Generator, Mapping, Sequence
from typing import Any

import numpy as np
from scipy import special

from federation.apps.errors import NoResult
from federation.tables import newton
from federation.tables.cells import Floats

from . import families
from .designs import INTERCEPT

MAXIMUM_STEPS = 30

Sums = Mapping[str, Any]
Question = tuple[list[Any], list[float], float | None]
"""The scales, the coefficients, and in the last question the scale of the times."""


@dataclasses.dataclass
class Fit:
    """On the scale of the linear predictor. degrees: of Student's t; infinite for the normal distribution.

    last_sums: at the optimum, for the scaled columns.
    """

    names: list[str]
    estimates: Floats
    covariance: Floats
    degrees: float
    last_sums: Sums

    @property
    def errors(self) -> Floats:
        return np.sqrt(np.diag(self.covariance))

    def test_jointly(self, places: Sequence[int]) -> tuple[float, float]:
        """Return Wald's statistic that these coefficients are 0, and its p. With Student's t, it is F."""
        scores, errors = self.estimates[places] / self.errors[places], self.errors[places]
        statistic = float(
            scores
            @ np.linalg.pinv(self.covariance[np.ix_(places, places)] / np.outer(errors, errors))
            @ scores
        )
        if np.isinf(self.degrees):
            return statistic, to_chi_squared_p(statistic, len(places))
        return statistic / len(places), float(
            special.fdtrc(len(places), self.degrees, statistic / len(places))
        )

    @functools.cached_property
    def hazard_tests(self) -> list[tuple[float, float]]:
        """Of a Cox model: chi-squared and p for each coefficient's trend in time, and last for all."""
        trend, (mixed, squared) = self.last_sums["trend"], self.last_sums["trends"]
        variance = squared - mixed @ np.linalg.solve(self.last_sums["curvature"], mixed)
        tests = [(statistic, 1) for statistic in trend**2 / np.maximum(np.diag(variance), 1e-300)]
        tests.append((trend @ np.linalg.pinv(variance) @ trend, len(trend)))
        return [(statistic, to_chi_squared_p(statistic, degrees)) for statistic, degrees in tests]

    @property
    def limits(self) -> tuple[Floats, Floats]:
        margin = special.stdtrit(self.degrees, 0.975) * self.errors
        return self.estimates - margin, self.estimates + margin

    @property
    def p(self) -> Floats:
        return 2 * special.stdtr(self.degrees, -np.abs(self.estimates / self.errors))


def to_chi_squared_p(statistic: float, degrees: int) -> float:
    """As `scipy.stats.chi2.sf`. The import of that package would take a second in each process."""
    return float(special.chdtrc(degrees, max(statistic, 0))) if degrees > 0 else np.nan


def mean_and_spread(moments: Floats, rows: int) -> tuple[Floats, Floats]:
    """Return the scale of each column.

    moments: sums and sums of squares. A column that hardly varies gets the size of its mean, or 1.
    """
    means, squares = np.transpose(moments) / rows
    spreads = np.sqrt(np.maximum(squares - means**2, 0))
    return means, np.where(spreads > 1e-7 * np.abs(means), spreads, np.where(means, np.abs(means), 1))


def fit(family: str, names: list[str], moments: Sums, *, is_robust: bool) -> Generator[Question, Sums, Fit]:
    """Yield questions, and take their `families.sums`. moments: see `Rows.moments`. Raises: NoResult."""
    (rows, persons), size = moments["sizes"], len(names)
    means, spreads = mean_and_spread(moments["moments"], max(rows, 1))
    is_intercept = np.array(names) == INTERCEPT
    centres = means[:size] * ~is_intercept * (is_intercept.any() or family == "cox")
    outcome_spread = spreads[size] if family == "gaussian" else 1.0
    scales = [centres.tolist(), spreads[:size].tolist(), float(outcome_spread)]
    if rows <= size or (family != "gaussian" and not means[size]):
        raise NoResult("there are no events, or no more rows than terms; check the outcome and its gaps")
    start = math.log(rows * means[size] / moments["exposure"][0]) if family == "poisson" else 0.0
    search, last_move = newton.Search(start * is_intercept), np.inf
    for step in range(MAXIMUM_STEPS):
        before = search.point
        sums = yield scales, before.tolist(), None
        if not step:
            _check_rank(sums["curvature"], names, rows, family)
        search.step(sums["loss"][0], sums["gradient"], sums["curvature"])
        move = np.abs(search.point - before)
        if search.is_converged:
            break
        # Under separation the loss stops falling, while the steps stay as long as before.
        is_flat = abs(sums["gradient"] @ (search.point - before)) < 1e-4 and move.max() > 0.6 * last_move
        if is_flat or step == MAXIMUM_STEPS - 1:
            moves = move * ~is_intercept if size > 1 else move
            terms = ", ".join(np.array(names)[moves > moves.max() / 3][:5])
            cause = "predicts the outcome perfectly (separation), so it has no finite estimate"
            raise NoResult(
                f"{terms} {cause if is_flat else 'does not converge'}; merge levels, or leave it out"
            )
        last_move = move.max()
    sums = yield scales, search.point.tolist(), float(means[-1]) or 1.0
    covariance, degrees = np.linalg.inv(sums["curvature"]), np.inf
    if is_robust:
        correction = 1 if family == "cox" else persons / max(persons - 1, 1) * (rows - 1) / (rows - size)
        covariance = correction * covariance @ sums["products"] @ covariance
    elif family == "gaussian":
        covariance, degrees = covariance * 2 * sums["loss"][0] / (rows - size), rows - size
    back = (np.eye(size) - np.outer(is_intercept, centres)) / spreads[:size] * outcome_spread
    return Fit(names, back @ search.point, back @ covariance @ back.T, degrees, sums)


def fit_one_site(family: str, rows: families.Rows) -> dict[int, list[float]]:
    """Return estimate and standard error by the place of each coefficient that the site's rows determine.

    If the site lacks a factor's reference, its other levels are not determined. The other terms still are.
    """
    if not len(rows.outcome):
        return {}
    has_constant = family == "cox" or (rows.matrix[:, 0] == 1).all()
    columns = rows.matrix - rows.matrix.mean(axis=0) * has_constant
    columns /= np.where(np.ptp(rows.matrix, axis=0) > 0, np.linalg.norm(columns, axis=0), np.inf)
    products = columns.T @ columns
    places, rest = [0] * bool(has_constant and family != "cox"), products.copy()
    for place in range(len(rest)):
        if rest[place, place] > 1e-10:
            places.append(place)
            rest -= np.outer(rest[place], rest[place]) / rest[place, place]
    if not places:
        return {}
    is_determined = np.diag(np.linalg.pinv(products, 1e-10, hermitian=True) @ products) > 1 - 1e-6
    rows = dataclasses.replace(rows, matrix=rows.matrix[:, places])
    names = [
        INTERCEPT if np.ptp(column) == 0 else str(place)
        for place, column in zip(places, rows.matrix.T, strict=True)
    ]
    search = fit(family, names, rows.moments(), is_robust=rows.persons is not None)
    scales, point, time_scale = next(search)
    scaled = rows.scaled(*scales)
    try:
        while True:
            _, point, time_scale = search.send(families.sums(family, scaled, np.array(point), time_scale))
    except StopIteration as end:
        own: Fit = end.value
    return {
        place: [own.estimates[at], own.errors[at]] for at, place in enumerate(places) if is_determined[place]
    }


def _check_rank(matrix: Floats, names: Sequence[str], rows: int, family: str) -> None:
    """Take the earlier columns out of each one. Raises: NoResult if nothing is left of it."""
    rest = matrix.copy()
    for place, name in enumerate(names):
        if matrix[place, place] < 1e-12 * rows:
            where = "or no site has this level"
            if family == "cox":
                where = "within a site, and each site has its own baseline hazard"
            raise NoResult(f"{name} does not vary {where}; merge levels, or leave it out")
        if rest[place, place] < 1e-10 * matrix[place, place]:
            weights = np.abs(np.linalg.solve(matrix[:place, :place], matrix[:place, place]))
            others = ", ".join(np.array(names[:place])[weights > 1e-4][:5])
            raise NoResult(f"{name} follows from {others} (they are collinear); leave one of them out")
        rest -= np.outer(rest[place], rest[place]) / rest[place, place]
