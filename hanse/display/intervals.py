"""The 95 % confidence interval of a metric, from what clusters report about their evaluation. Pure.

    accuracy                Wilson's score interval
    mae, beside rmse or mse Student's t interval; the variance of the absolute errors is mse - mae²
    rmse, mse               the chi-squared interval, which assumes normal errors around 0
    a difference            Newcombe's method, which combines the limits of the two intervals

An interval covers the chance in the choice of the evaluation rows, and not that in the training. Two models
are measured on the same rows, but no cluster says which rows each has got right. So a difference counts them
as independent, and is wider than necessary if both models fail on the same rows.

Sources: Newcombe 1998, Statistics in Medicine 17, 873-890; Zou and Donner 2008, the same, 27, 1693-1702.
"""

from __future__ import annotations

import dataclasses
import math
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

LEAST_ROWS_OF_ERRORS: Final = 5
"""For fewer rows, the approximations of the t and the chi-squared distribution are too rough."""

WILSON: Final = "Wilson's score interval"
STUDENT: Final = "Student's t interval of the absolute errors"
CHI_SQUARED: Final = "the chi-squared interval, which assumes normally distributed errors"

_Z: Final = 1.959964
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
    """limits: None if there is no interval."""

    value: float
    limits: tuple[float, float] | None = None
    method: str = ""


def telling_metric(metrics: Iterable[str], main: str) -> str:
    """Return the metric by which models are compared: the main one, unless only another has an interval."""
    kinds = {_kind(name): name for name in sorted(metrics)}
    usable = [kinds[kind] for kind in ("accuracy", "acc", "mae", "rmse", "mse") if kind in kinds]
    if "mae" in kinds and not kinds.keys() & {"rmse", "mse"}:
        usable.remove(kinds["mae"])
    return main if main in usable or not usable else usable[0]


def estimate(metric: str, samples: Sequence[Sample]) -> Estimate | None:
    """Return a metric on the rows of all samples; None if one has no finite value.

    A metric without a method is the average of the samples, weighted by their rows.
    """
    kind, rows = _kind(metric), sum(sample.rows for sample in samples)
    mean = _mean(samples, metric, squared=kind == "rmse")
    if mean is None:
        return None
    value = math.sqrt(mean) if kind == "rmse" else mean
    if not all(sample.is_counted for sample in samples) or value < 0:
        return Estimate(value)
    if kind in ("accuracy", "acc") and value <= 1:
        return Estimate(value, wilson(value, rows), WILSON)
    if rows < LEAST_ROWS_OF_ERRORS:
        return Estimate(value)
    if kind in ("rmse", "mse"):
        low, high = (mean * rows / _chi_squared(z, rows) for z in (_Z, -_Z))
        return Estimate(value, (low, high) if kind == "mse" else (low**0.5, high**0.5), CHI_SQUARED)
    if kind == "mae" and (variance := _variance_of_errors(metric, value, samples)) is not None:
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
    """Return first - second."""
    value = 0.0 if math.isclose(first.value, second.value, rel_tol=1e-6) else first.value - second.value
    if first.limits is None or second.limits is None:
        return Estimate(value)
    below = math.hypot(first.value - first.limits[0], second.limits[1] - second.value)
    above = math.hypot(first.limits[1] - first.value, second.value - second.limits[0])
    return Estimate(value, (value - below, value + above))


def _kind(metric: str) -> str:
    return match[2].lower() if (match := _NAME.fullmatch(metric)) else ""


def _mean(samples: Sequence[Sample], metric: str, *, squared: bool = False) -> float | None:
    values = [sample.metrics.get(metric, math.nan) for sample in samples]
    total = sum(
        (value * value if squared else value) * sample.rows
        for value, sample in zip(values, samples, strict=True)
    )
    return total / sum(sample.rows for sample in samples) if samples and math.isfinite(total) else None


def _variance_of_errors(metric: str, mae: float, samples: Sequence[Sample]) -> float | None:
    """None without the squared errors, or if they are on another scale than the absolute ones."""
    prefix = metric[: -len("mae")]
    for name in samples[0].metrics:
        if name.startswith(prefix) and (kind := name.removeprefix(prefix).lower()) in ("rmse", "mse"):
            mse = _mean(samples, name, squared=kind == "rmse")
            if mse is not None and mse >= mae * mae * (1 - 1e-6):
                return max(mse - mae * mae, 0)
    return None


def _student(degrees: int) -> float:
    """Return the 97.5 % quantile of t (Abramowitz and Stegun 26.7.5)."""
    z = _Z
    terms = (
        z,
        (z**3 + z) / 4,
        (5 * z**5 + 16 * z**3 + 3 * z) / 96,
        (3 * z**7 + 19 * z**5 + 17 * z**3 - 15 * z) / 384,
        (79 * z**9 + 776 * z**7 + 1482 * z**5 - 1920 * z**3 - 945 * z) / 92160,
    )
    return sum(term * float(degrees) ** -power for power, term in enumerate(terms))


def _chi_squared(z: float, degrees: int) -> float:
    """Return the quantile that belongs to the normal quantile z (Wilson and Hilferty)."""
    variance = 2 / (9 * degrees)
    return degrees * (1 - variance + z * math.sqrt(variance)) ** 3
