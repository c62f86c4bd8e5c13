"""The 95 % confidence interval of a metric, from what clusters report about their evaluation. Pure.

An app may report sums over persons (`federation.models.app_metrics`). They allow for several rows of a
person and for skewed errors, and they pair two models row by row.

    metric          with these sums                            without them
    accuracy        Wilson's, for the effective rows           Wilson's score interval
    mae             Hall's, from 50 persons on                 Student's t from 500 rows on, beside mse
    rmse, mse       Hall's, from 100 persons on                none
    a difference    paired: Agresti and Min's, or Hall's       Newcombe's, which is wider than necessary

Beside any metric that is a mean over cases, an app may instead report their standard deviation and number.
The interval is then Student's t, and that of a difference is Welch's.

If the latest rows are held out, the sums are over blocks of time, because neighboring rows have similar
errors. The interval is then Student's t of the blocks, or Wilson's for the effective rows. Clusters may share
their weather or their shifts, so their standard errors are added as if their errors rose and fell together.

With fewer persons or rows, errors with a long tail make an interval miss the truth too often. An interval
covers the chance in the choice of the evaluation rows, and not that in the training.

Sources: Korn and Graubard 1998, Survey Methodology 24, 193-201; Hall 1992, Journal of the Royal Statistical
Society B 54, 221-228; Agresti and Min 2005, Statistics in Medicine 24, 729-740; Newcombe 1998, the same, 17,
873-890.
"""

from __future__ import annotations

import dataclasses
import math
import re
import statistics
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from federation.models import app_metrics
from hanse.common.display import class_metrics, student

LEAST_PERSONS: Final = {"mae": 50, "mse": 100}
LEAST_ROWS_OF_UNKNOWN_SKEW: Final = 500
LEAST_BLOCKS: Final = 5
"""At each cluster."""

WILSON: Final = "Wilson's score interval"
WILSON_BY_PERSON: Final = "Wilson's score interval, widened for several rows of a person"
HALL: Final = "Hall's t interval for skewed errors"
STUDENT: Final = "Student's t interval of the absolute errors"
OF_CASES: Final = "Student's t interval of the cases"
WELCH: Final = "by Welch's method, which is wider than necessary, because the app does not pair the cases"
BY_BLOCK: Final = "from blocks of time"
PAIRED: Final = "from the two models' results for each row"
UNPAIRED: Final = (
    "by Newcombe's method, which is wider than necessary, because the app does not pair the rows"
)

_LEVEL: Final = 0.975
_Z: Final = statistics.NormalDist().inv_cdf(_LEVEL)
_UNSEEN_SKEW: Final = 1.5
"""A sample seldom has the far end of a long tail, and so shows too little of its skew."""
_NAME: Final = re.compile(
    r"((?:(?:val|valid|validation|test|eval)[-_./ ])?)(accuracy|acc|mae|rmse|mse)", re.I
)


@dataclasses.dataclass(frozen=True)
class Sample:
    """One cluster's evaluation of one model. is_counted: `rows` is the true number, and not only a weight."""

    metrics: Mapping[str, float]
    rows: int
    is_counted: bool = True


@dataclasses.dataclass(frozen=True)
class Estimate:
    """Holds a value with its interval.

    limits: None if there is no interval.
    """

    value: float
    limits: tuple[float, float] | None = None
    method: str = ""


@dataclasses.dataclass(frozen=True)
class _Mean:
    """A mean over rows. squares, cubes: of the persons' sums around it. pairs: see `app_metrics.PAIRS`."""

    value: float
    rows: int
    persons: int
    pairs: float
    squares: float
    cubes: float

    @property
    def variance(self) -> float:
        return self.squares / self.rows**2 * self.persons / (self.persons - 1)


@dataclasses.dataclass(frozen=True)
class _Cases:
    """A mean over independent cases. squares: the sum of their squared distances from it."""

    value: float
    count: int
    squares: float

    @property
    def variance(self) -> float:
        """Of the mean. It needs two cases."""
        return self.squares / (self.count - 1) / self.count


def choose_metric(metrics: Mapping[str, float], deciding: str) -> str:
    """Return the `telling_metric` of an evaluation. deciding: spec.model.keep.metric, if there is one."""
    names = {*class_metrics.general(metrics), *({deciding} & metrics.keys())}
    with_cases = [name for name in names if app_metrics.DEVIATION + name in metrics]
    return telling_metric(names, app_metrics.main(names, deciding), with_cases)


def telling_metric(metrics: Iterable[str], main: str, with_cases: Collection[str] = ()) -> str:
    """Return the metric by which models are compared: the main one, unless only another has an interval.

    with_cases: the metrics for which the app reports the spread of the cases.
    """
    kinds = {_kind(name): name for name in sorted(metrics)}
    usable = [kinds[kind] for kind in ("accuracy", "acc", "mae", "rmse", "mse") if kind in kinds]
    if "mae" in kinds and not kinds.keys() & {"rmse", "mse"}:
        usable.remove(kinds["mae"])
    if main in (*usable, *with_cases):
        return main
    return app_metrics.main(with_cases) or next(iter(usable), main)


def count_cases(metric: str, samples: Sequence[Sample]) -> int | None:
    """Return the number of cases; None unless each sample reports it with a spread."""
    cases = _pool_cases(metric, samples)
    return None if cases is None else cases.count


def is_average(metric: str) -> bool:
    """Whether the value for several clusters follows from their own values and rows."""
    return bool(_kind(metric))


def estimate(metric: str, samples: Sequence[Sample]) -> Estimate | None:
    """Return a metric on the rows of all samples; None if one has no finite value.

    A metric without a method is the average of the samples, weighted by their rows.
    """
    if (cases := _pool_cases(metric, samples)) is not None:
        if cases.count < 2:
            return Estimate(cases.value)
        margin = _student(cases.count - 1) * math.sqrt(cases.variance)
        return Estimate(cases.value, (cases.value - margin, cases.value + margin), OF_CASES)
    kind, rows = _kind(metric), sum(sample.rows for sample in samples)
    means = _means(samples, metric)
    if not samples or not math.isfinite(mean := _average(samples, means)):
        return None
    value = math.sqrt(mean) if kind == "rmse" else mean
    if not all(sample.is_counted for sample in samples) or value < 0:
        return Estimate(value)
    if _are_by_time(samples):
        return _estimate_by_block(kind, value, _with_blocks(samples, mean, _summed(kind)))
    sums = _with_sums(samples, means, _summed(kind))
    if kind in ("accuracy", "acc") and value <= 1:
        if sums is None or sums.persons == rows:
            return Estimate(value, wilson(value, rows), WILSON)
        return Estimate(value, wilson(value, _effective_rows(sums)), WILSON_BY_PERSON)
    if sums is not None and (limits := _hall(sums, _summed(kind))):
        low, high = (max(limit, 0) ** (0.5 if kind == "rmse" else 1) for limit in limits)
        return Estimate(value, (low, high), HALL)
    is_large = kind == "mae" and sums is None and rows >= LEAST_ROWS_OF_UNKNOWN_SKEW
    if is_large and (variance := _variance_of_errors(metric, value, samples)) is not None:
        margin = _student(rows - 1) * math.sqrt(variance / (rows - 1))
        return Estimate(value, (max(value - margin, 0), value + margin), STUDENT)
    return Estimate(value)


def wilson(share: float, rows: float) -> tuple[float, float]:
    weight = _Z**2 / rows
    centre = share + weight / 2
    margin = math.sqrt(weight * share * (1 - share) + weight**2 / 4)
    low, high = ((centre + sign * margin) / (1 + weight) for sign in (-1, 1))
    return (low if share > 0 else 0.0), (high if share < 1 else 1.0)


def difference(first: Estimate, second: Estimate) -> Estimate:
    """Return first - second, as if the two were measured on different rows."""
    value = 0.0 if math.isclose(first.value, second.value, rel_tol=1e-6) else first.value - second.value
    if first.limits is None or second.limits is None:
        return Estimate(value)
    below = math.hypot(first.value - first.limits[0], second.limits[1] - second.value)
    above = math.hypot(first.limits[1] - first.value, second.value - second.limits[0])
    return Estimate(value, (value - below, value + above), UNPAIRED)


def difference_of_cases(metric: str, first: Sequence[Sample], second: Sequence[Sample]) -> Estimate | None:
    """Return first - second with Welch's interval; None unless both have the spread of their cases."""
    ours, theirs = _pool_cases(metric, first), _pool_cases(metric, second)
    if ours is None or theirs is None:
        return None
    value = ours.value - theirs.value
    # Cases that are all alike show no spread, which does not prove that there is none.
    if min(ours.count, theirs.count) < 2 or not (variance := ours.variance + theirs.variance):
        return Estimate(value)
    degrees = 1 / sum((cases.variance / variance) ** 2 / (cases.count - 1) for cases in (ours, theirs))
    margin = _student(degrees) * math.sqrt(variance)
    return Estimate(value, (value - margin, value + margin), WELCH)


def paired_difference(metric: str, reference: Sequence[Sample], samples: Sequence[Sample]) -> Estimate | None:
    """Return reference - samples, for a model that each cluster has measured beside the reference.

    None if it has not.
    """
    kind, (first, second) = (
        _kind(metric),
        (_means(model_samples, metric) for model_samples in (reference, samples)),
    )
    differences = [ours - theirs for ours, theirs in zip(first, second, strict=True)]
    name, is_by_time = app_metrics.PAIRED + _summed(kind), _are_by_time(samples)
    if is_by_time:
        sums = _with_blocks(samples, _average(samples, differences), name)
    else:
        sums = _with_sums(samples, differences, name)
    if sums is None or not all(sample.is_counted for sample in samples):
        return None
    method = f"{PAIRED}, added up by block of time" if is_by_time else PAIRED
    if kind in ("accuracy", "acc"):  # as if half a person were right with each model alone
        size = 1 if is_by_time else sums.pairs / sums.rows
        rows = sums.rows + 2 * size
        centre = sums.value * sums.rows / rows
        squares = sums.variance * sums.rows**2 if is_by_time else sums.squares
        margin = _student(sums.persons - 1) * math.sqrt(squares + size**2) / rows
        return Estimate(sums.value, (max(centre - margin, -1), min(centre + margin, 1)), method)
    roots = sum(_average(samples, means) ** 0.5 for means in (first, second)) if kind == "rmse" else 1
    value = sums.value / (roots or 1)
    if (limits := _student_limits(sums) if is_by_time else _hall(sums, _summed(kind))) is None:
        return Estimate(value)
    floor = 1e-6 * _average(samples, first) / (roots or 1)  # rounding alone makes no model better
    return Estimate(value, (limits[0] / (roots or 1) - floor, limits[1] / (roots or 1) + floor), method)


def _pool_cases(metric: str, samples: Sequence[Sample]) -> _Cases | None:
    """Return the cases of all samples together; None if one has no usable spread or number."""
    names = metric, app_metrics.CASES + metric, app_metrics.DEVIATION + metric
    parts = []
    for sample in samples:
        mean, count, deviation = (sample.metrics.get(name, math.nan) for name in names)
        squares = 0.0 if count == 1 else (count - 1) * deviation * deviation  # one case has no deviation
        if not (1 <= count < 2**53 and count % 1 == 0 and math.isfinite(mean + squares)) or deviation < 0:
            return None
        parts.append(_Cases(mean, int(count), squares))
    if not parts or _are_by_time(samples):
        return None
    total = sum(part.count for part in parts)
    mean = sum(part.value * part.count for part in parts) / total
    squares = sum(part.squares + part.count * (part.value - mean) * (part.value - mean) for part in parts)
    return _Cases(mean, total, squares) if math.isfinite(mean + squares) else None


def _kind(metric: str) -> str:
    return match[2].lower() if (match := _NAME.fullmatch(metric)) else ""


def _summed(kind: str) -> str:
    return {"acc": "accuracy", "rmse": "mse"}.get(kind, kind)


def _means(samples: Sequence[Sample], metric: str) -> list[float]:
    """Return each sample's mean over its rows, which for an rmse is the square."""
    values = [sample.metrics.get(metric, math.nan) for sample in samples]
    return [value * value for value in values] if _kind(metric) == "rmse" else values


def _average(samples: Sequence[Sample], means: Sequence[float]) -> float:
    total = sum(mean * sample.rows for mean, sample in zip(means, samples, strict=True))
    return total / sum(sample.rows for sample in samples)


def _with_sums(samples: Sequence[Sample], means: Sequence[float], name: str) -> _Mean | None:
    """Each cluster's sums are around its own mean. The distances between these means add to them."""
    names = app_metrics.PERSONS, app_metrics.PAIRS, app_metrics.SQUARES + name, app_metrics.CUBES + name
    mean, persons, pairs, squares, cubes = _average(samples, means), 0.0, 0.0, 0.0, 0.0
    for sample, own_mean in zip(samples, means, strict=True):
        own_persons, own_pairs, own_squares, own_cubes = (sample.metrics.get(key, math.nan) for key in names)
        shift, size = own_mean - mean, own_pairs / sample.rows
        persons, pairs = persons + own_persons, pairs + own_pairs
        squares += own_squares + own_pairs * shift * shift
        cubes += own_cubes + size * shift * (3 * own_squares + own_pairs * shift * shift)
    if not (math.isfinite(squares + cubes) and persons >= 2 and pairs > 0 and squares >= 0):
        return None
    return _Mean(mean, sum(sample.rows for sample in samples), int(persons), pairs, squares, cubes)


def _are_by_time(samples: Sequence[Sample]) -> bool:
    return any(app_metrics.BLOCKS in sample.metrics for sample in samples)


def _with_blocks(samples: Sequence[Sample], mean: float, name: str) -> _Mean | None:
    """Return the mean with the blocks of the cluster that has the fewest in place of persons."""
    deviation, fewest_blocks = 0.0, math.inf
    for sample in samples:
        blocks = sample.metrics.get(app_metrics.BLOCKS, 0)
        squares = sample.metrics.get(app_metrics.SQUARES + name, math.nan)
        if not (LEAST_BLOCKS <= blocks <= sample.rows and 0 <= squares < math.inf):
            return None
        deviation += math.sqrt(squares * blocks / (blocks - 1))
        fewest_blocks = min(fewest_blocks, blocks)
    rows, count = sum(sample.rows for sample in samples), int(fewest_blocks)
    return _Mean(mean, rows, count, rows**2 / count, deviation * deviation * (count - 1) / count, cubes=0.0)


def _estimate_by_block(kind: str, value: float, sums: _Mean | None) -> Estimate:
    if sums is None or not kind:
        return Estimate(value)
    if kind in ("accuracy", "acc"):
        return (
            Estimate(value, wilson(value, _effective_rows(sums)), BY_BLOCK) if value <= 1 else Estimate(value)
        )
    low, high = (max(limit, 0) ** (0.5 if kind == "rmse" else 1) for limit in _student_limits(sums))
    return Estimate(value, (low, high), BY_BLOCK)


def _student_limits(mean: _Mean) -> tuple[float, float]:
    margin = _student(mean.persons - 1) * math.sqrt(mean.variance)
    return mean.value - margin, mean.value + margin


def _effective_rows(share: _Mean) -> float:
    """Return how many independent rows would give this variance. Without one, each person counts once."""
    rows = share.value * (1 - share.value) / share.variance if share.variance > 1e-15 else share.persons
    return max(min(rows, share.rows), 1) * (_Z / _student(share.persons - 1)) ** 2


def _hall(mean: _Mean, name: str) -> tuple[float, float] | None:
    if mean.persons < LEAST_PERSONS.get(name, math.inf):
        return None
    skew = mean.cubes / mean.squares / math.sqrt(mean.squares) if mean.squares else 0.0

    def quantile(t: float, skew: float) -> float:
        return 3 / skew * (math.cbrt(1 + skew * (t - skew / 6)) - 1) if abs(skew) > 1e-6 else t

    t, skews = _student(mean.persons - 1), (skew, skew * _UNSEEN_SKEW)
    above, below = (
        max(quantile(t, skewness) for skewness in skews),
        min(quantile(-t, skewness) for skewness in skews),
    )
    return mean.value - above * math.sqrt(mean.variance), mean.value - below * math.sqrt(mean.variance)


def _variance_of_errors(metric: str, mae: float, samples: Sequence[Sample]) -> float | None:
    """None without the squared errors, or if they are on another scale than the absolute ones."""
    prefix = metric[: -len("mae")]
    for name in samples[0].metrics:
        is_squared = name.startswith(prefix) and name.removeprefix(prefix).lower() in ("rmse", "mse")
        if is_squared and (mse := _average(samples, _means(samples, name))) >= mae * mae * (1 - 1e-6):
            return max(mse - mae * mae, 0)
    return None


def _student(degrees: float) -> float:
    return student.quantile(_LEVEL, degrees)
