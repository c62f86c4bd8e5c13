"""The quantiles of Student's t distribution, because scipy is too large a dependency for them. Pure."""

from __future__ import annotations

import functools
import math
import statistics
from typing import Final

_NEARLY_NORMAL: Final = 10_000
"""From so many degrees of freedom on, two terms of the expansion are exact to 1e-11."""
_MOST_STEPS: Final = 1000
_PRECISION: Final = 1e-15


@functools.lru_cache(maxsize=1024)
def quantile(level: float, degrees: float) -> float:
    """Return the t below which this share lies. level: above 0.5. degrees: any number from 1 on."""
    t = z = statistics.NormalDist().inv_cdf(level)
    if degrees >= _NEARLY_NORMAL:  # Abramowitz and Stegun 26.7.5
        return z + (z**3 + z) / 4 / degrees + (5 * z**5 + 16 * z**3 + 3 * z) / 96 / degrees / degrees
    # The tail is convex, so Newton's steps rise to the quantile from the normal one without overshooting.
    for _ in range(_MOST_STEPS):
        step = (_compute_tail(t, degrees) - (1 - level)) / _compute_density(t, degrees)
        t += step
        if step < 1e-12 * t:
            break
    return t


def _compute_density(t: float, degrees: float) -> float:
    scale = math.lgamma((degrees + 1) / 2) - math.lgamma(degrees / 2) - math.log(degrees * math.pi) / 2
    return math.exp(scale - (degrees + 1) / 2 * math.log1p(t * t / degrees))


def _compute_tail(t: float, degrees: float) -> float:
    """Return the share above t, from the series of the incomplete beta function (DLMF 8.17.8)."""
    x = t * t / (degrees + t * t)
    total = term = 1.0
    number = 0
    while term > _PRECISION * total:
        term *= x * ((degrees + 1) / 2 + number) / (1.5 + number)
        total, number = total + term, number + 1
    return 0.5 - t * _compute_density(t, degrees) * total
