"""The integer grid on which changes and noise are added. Pure.

The last bits of a sum of floats can show what was below the noise. So a change becomes integers first, and
the noise is a Gaussian rounded to integers. Their sum equals the rounded sum of the change and an unrounded
Gaussian. Rounding a private result reveals nothing more, so the accountant's formula holds unchanged.
"""

from __future__ import annotations

import hashlib
import math

import numpy as np
import numpy.typing as npt

from federation.api.owner_rules import dataset_privacy

Integers = npt.NDArray[np.int64]
Reals = npt.NDArray[np.float64]

STEPS = dataset_privacy.GRID_STEPS
"""The clipping norm in steps of the grid."""


def clip(change: Reals, clip_norm: float) -> Integers:
    """Return a flat change in steps of the grid, with an L2 norm of at most STEPS.

    A change with a value that is not finite counts as no change.
    """
    largest = float(np.abs(change).max(initial=0.0))
    if not math.isfinite(largest) or largest == 0:
        return np.zeros(change.shape, np.int64)
    direction = change / largest  # the squares of the change itself may overflow
    scale = min(largest / clip_norm, 1 / float(np.linalg.norm(direction)))
    # Rounding towards zero never lengthens it. Integers prove the bound, whatever error the floats had.
    steps = np.trunc(direction * (scale * STEPS)).astype(np.int64)
    while int(steps @ steps) > STEPS**2:
        steps -= np.sign(steps)
    return steps


def draw_noise(seed: bytes, count: int, sigma: float) -> Integers:
    """Return `count` rounded draws from N(0, sigma²), by the Box-Muller transform of SHAKE-256(seed)."""
    words = np.frombuffer(hashlib.shake_256(seed).digest(16 * count), "<u8").reshape(2, count)
    uniform = (words.astype(np.float64) + 0.5) / 2.0**64
    normal = np.sqrt(-2 * np.log(uniform[0])) * np.cos(2 * np.pi * uniform[1])
    draws: Integers = np.rint(sigma * normal).astype(np.int64)
    return draws
