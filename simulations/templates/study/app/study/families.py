"""The sums that one site's rows add to a regression. The sums of all sites are those of the pooled rows."""

import dataclasses
import functools
from collections.abc import Sequence
from typing import Any

import numpy as np
from scipy import special

from federation.tables.cells import Flags, Floats, Indices

_LARGEST_SCORE = 50
"""Its exponential is 5e21, so a step that overshoots still has sums that `exact_sums` can carry."""
_SMALLEST_LOG_RISK = -300
"""The square of a smaller risk would be 0."""


@dataclasses.dataclass(frozen=True)
class Rows:
    """Holds one site's rows for one model.

    matrix: rows x coefficients. outcome: 1 for an event. persons: each row's, if one may have several.
    """

    matrix: Floats
    outcome: Floats
    offset: Floats
    time: Floats | None
    persons: Indices | None

    def moments(self) -> dict[str, Any]:
        """Return the sums from which the hub chooses scales and a first guess."""
        time = np.zeros(1) if self.time is None else self.time
        columns = [*self.matrix.T, self.outcome, time]
        persons = len(self.outcome) if self.persons is None else len(np.unique(self.persons))
        return {
            "sizes": [len(self.outcome), persons],
            "moments": [[column.sum(), column @ column] for column in columns],
            "exposure": [np.exp(self.offset.clip(-_LARGEST_SCORE, _LARGEST_SCORE)).sum()],
        }

    def scaled(self, centres: Sequence[float], spreads: Sequence[float], outcome_spread: float) -> "Rows":
        """Columns of very different sizes would spoil the hub's solution of the equations."""
        matrix, outcome, offset = (self.matrix - centres) / spreads, self.outcome, self.offset
        return dataclasses.replace(
            self, matrix=matrix, outcome=outcome / outcome_spread, offset=offset / outcome_spread
        )

    @functools.cached_property
    def by_time(self) -> "Rows":
        order = np.argsort(np.asarray(self.time), kind="stable")
        parts: list[Any] = [None if part is None else part[order] for part in dataclasses.astuple(self)]
        return Rows(*parts)


def sums(family: str, rows: Rows, point: Floats, time_scale: float | None = None) -> dict[str, Any]:
    """Return the loss at `point`, its gradient and its matrix. The loss is the negative log-likelihood.

    time_scale: if given, also the sums for robust errors and for the test of proportional hazards.
    """
    if family == "cox":
        return _cox(rows.by_time, point, time_scale)
    scores, outcome = rows.matrix @ point + rows.offset, rows.outcome
    if family == "gaussian":
        means = scores
        variances = np.ones((1, 1))
        losses = np.square(scores - outcome) / 2
    elif family == "binomial":
        means = special.expit(scores)
        variances = (means * special.expit(-scores))[:, None]
        losses = np.logaddexp(0, scores) - outcome * scores
    else:
        scores = scores.clip(max=_LARGEST_SCORE)
        means = np.exp(scores)
        variances = means[:, None]
        losses = means - outcome * scores
    result = {
        "loss": [losses.sum()],
        "gradient": (means - outcome) @ rows.matrix,
        "curvature": rows.matrix.T @ (rows.matrix * variances),
    }
    if time_scale and family == "poisson":
        result["pearson"] = [np.sum(np.square(outcome - means) / means)]
    if time_scale and rows.persons is not None:
        result["products"] = _products(rows.matrix * (means - outcome)[:, None], rows.persons)
    return result


def sum_log_rank(times: Floats, events: Flags, groups: Indices, count: int) -> Floats:
    """Return each group's events beyond the expected ones, and below that their covariance matrix."""
    distinct_times, places = np.unique(times, return_inverse=True)
    cells, cell_count = places * count + groups, len(distinct_times) * count

    # These three are times x groups.
    leaving = np.bincount(cells, minlength=cell_count).reshape(-1, count)
    failing = np.bincount(cells, events, cell_count).reshape(-1, count)
    at_risk = np.cumsum(leaving[::-1], axis=0)[::-1]

    total, failures = at_risk.sum(axis=1), failing.sum(axis=1)
    shares = at_risk / total[:, None]
    weights = failures * (total - failures) / np.maximum(total - 1, 1)  # of the hypergeometric variance
    excess = failing.sum(axis=0) - failures @ shares
    covariance = np.diag(weights @ shares) - shares.T @ (shares * weights[:, None])
    return np.vstack([excess, covariance])


def _products(gradients: Floats, persons: Indices) -> Floats:
    """Return the middle of the sandwich: the outer products of each person's gradient."""
    by_person = np.column_stack([np.bincount(persons, column) for column in gradients.T])
    return np.asarray(by_person.T @ by_person, np.float64)


def _cox(rows: Rows, point: Floats, time_scale: float | None) -> dict[str, Any]:
    """The site has its own risk sets, so no time leaves it. The rows ascend in time.

    Efron's method: of d events at one time, the k-th has a risk set without k/d of each of the d.
    """
    matrix, events, all_times = rows.matrix, np.flatnonzero(rows.outcome), np.asarray(rows.time)
    if not len(events):
        return {
            "loss": [0.0],
            "gradient": np.zeros(len(point)),
            "curvature": np.zeros((len(point), len(point))),
        }
    scores = matrix @ point + rows.offset
    scores = (scores - scores.max()).clip(min=_SMALLEST_LOG_RISK)
    risks, times = np.exp(scores), all_times[events]
    # A tie is all events at one time. `tie` has that of each event, and `shares` its k/d.
    _, tie_starts, tie, tie_sizes = np.unique(
        times, return_index=True, return_inverse=True, return_counts=True
    )
    shares = ((np.arange(len(events)) - tie_starts[tie]) / tie_sizes[tie])[:, None]

    def of_ties(values: Floats) -> Floats:
        """Return for each event the sum over its tie. values: one row for each event."""
        return np.add.reduceat(values, tie_starts)[tie]

    def of_risk_sets(values: Floats) -> Floats:
        """Return for each event the sum over its risk set. values: one row for each row of the site."""
        from_each_row_on = np.cumsum(values[::-1], axis=0)[::-1]
        return from_each_row_on[np.searchsorted(all_times, times)] - shares * of_ties(values[events])

    totals = of_risk_sets(risks[:, None])
    means = of_risk_sets(risks[:, None] * matrix) / totals

    def expected(weights: Floats) -> Floats:
        """Return for each row its share of each event, times that event's weights, summed over the events."""
        hazards = np.cumsum(np.vstack([np.zeros(weights.shape[1]), weights / totals]), axis=0)
        by_row = hazards[np.searchsorted(times, all_times, side="right")]
        by_row[events] -= of_ties(shares * weights / totals)
        return by_row * risks[:, None]

    def information(weights: Floats) -> Floats:
        return matrix.T @ (matrix * expected(weights)) - means.T @ (means * weights)

    ones, residuals = np.ones_like(totals), matrix[events] - means
    loss = np.log(totals).sum() - scores[events].sum()
    result = {"loss": [loss], "gradient": -residuals.sum(axis=0), "curvature": information(ones)}
    if time_scale:  # the score test of coefficients that change with time, as in R's cox.zph
        trend = times[:, None] / time_scale
        result |= {"trend": trend[:, 0] @ residuals, "trends": [information(trend), information(trend**2)]}
    if time_scale and rows.persons is not None:
        gradients = expected(means) - matrix * expected(ones)
        gradients[events] += matrix[events] - of_ties(means) / tie_sizes[tie, None]
        result["products"] = _products(gradients, rows.persons)
    return result
