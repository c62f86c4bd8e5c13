"""Fits a model from sums, with Newton's method. The sums may be those of all sites, or of one."""

import dataclasses
import math
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import numpy as np
from scipy import special

from federation.apps.errors import NoResult
from federation.tables import newton
from federation.tables.cells import Floats

from . import families

MAXIMUM_STEPS = 30
INTERCEPT = "Intercept"

Sums = Mapping[str, Any]
Ask = Callable[[list[Any], list[float], float | None], Sums]


@dataclasses.dataclass
class Fit:
    """On the scale of the linear predictor. degrees: of Student's t; infinite for the normal distribution.

    last_sums: at the optimum, for the scaled columns.
    """

    names: list[str]
    estimates: Floats
    errors: Floats
    degrees: float
    last_sums: Sums

    @property
    def limits(self) -> tuple[Floats, Floats]:
        margin = special.stdtrit(self.degrees, 0.975) * self.errors
        return self.estimates - margin, self.estimates + margin

    @property
    def p(self) -> Floats:
        return 2 * special.stdtr(self.degrees, -np.abs(self.estimates / self.errors))


def mean_and_spread(moments: Floats, rows: int) -> tuple[Floats, Floats]:
    """moments: sums and sums of squares. A column that hardly varies gets the size of its mean, or 1."""
    means, squares = np.transpose(moments) / rows
    spreads = np.sqrt(np.maximum(squares - means**2, 0))
    return means, np.where(spreads > 1e-7 * np.abs(means), spreads, np.where(means, np.abs(means), 1))


def fit(family: str, names: list[str], moments: Sums, ask: Ask, *, is_robust: bool) -> Fit:
    """moments: see `Rows.moments`. ask: returns the sums for scales, a point and a time scale.

    Raises: NoResult.
    """
    (rows, persons), size = moments["sizes"], len(names)
    means, spreads = mean_and_spread(moments["moments"], rows)
    is_intercept = np.array(names) == INTERCEPT
    centres = means[:size] * ~is_intercept * (is_intercept.any() or family == "cox")
    outcome_spread = spreads[size] if family == "gaussian" else 1.0
    scales = [centres.tolist(), spreads[:size].tolist(), float(outcome_spread)]
    if rows <= size or (family != "gaussian" and not means[size]):
        raise NoResult("there are no events, or no more rows than terms; check the outcome and its gaps")
    start = math.log(rows * means[size] / moments["exposure"][0]) if family == "poisson" else 0.0
    search, last_move = newton.Search(start * is_intercept), np.inf
    for step in range(MAXIMUM_STEPS):
        before, sums = search.point, ask(scales, search.point.tolist(), None)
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
    sums = ask(scales, search.point.tolist(), float(means[-1]) or 1.0)
    covariance, degrees = np.linalg.inv(sums["curvature"]), np.inf
    if is_robust:
        correction = 1 if family == "cox" else persons / max(persons - 1, 1) * (rows - 1) / (rows - size)
        covariance = correction * covariance @ sums["products"] @ covariance
    elif family == "gaussian":
        covariance, degrees = covariance * 2 * sums["loss"][0] / (rows - size), rows - size
    back = (np.eye(size) - np.outer(is_intercept, centres)) / spreads[:size] * outcome_spread
    return Fit(names, back @ search.point, np.sqrt(np.diag(back @ covariance @ back.T)), degrees, sums)


def of_one_site(family: str, rows: families.Rows) -> dict[int, list[float]]:
    """Return estimate and standard error by the place of each coefficient that the site's rows determine."""
    if not len(rows.outcome):
        return {}
    has_intercept = family != "cox" and (rows.matrix[:, 0] == 1).all()
    places = [0] * bool(has_intercept) + np.flatnonzero(np.ptp(rows.matrix, axis=0)).tolist()
    rows = dataclasses.replace(rows, matrix=rows.matrix[:, places])
    names, scaled = (
        [INTERCEPT if has_intercept and not place else str(place) for place in places],
        list[families.Rows](),
    )

    def ask(scales: list[Any], point: list[float], time_scale: float | None) -> Sums:
        scaled[:] = scaled or [rows.scaled(*scales)]
        return families.sums(family, scaled[0], np.array(point), time_scale)

    if not places:
        return {}
    own = fit(family, names, rows.moments(), ask, is_robust=rows.persons is not None)
    return {place: [own.estimates[at], own.errors[at]] for at, place in enumerate(places)}


def proportional_hazards(sums: Sums) -> tuple[Floats, float]:
    """Return chi-squared for each coefficient's trend in time, and for all together."""
    mixed, squared = sums["trends"]
    variance = squared - mixed @ np.linalg.solve(sums["curvature"], mixed)
    each = sums["trend"] ** 2 / np.maximum(np.diag(variance), 1e-300)
    return each, sums["trend"] @ np.linalg.pinv(variance) @ sums["trend"]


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
