"""Adds up persons, so that none adds a vector longer than `steps`. The privacy rests on this file."""

import math
from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
import numpy.typing as npt

CLIP_NORM = 1.0  # a gradient of this length or more counts as `steps`

Integers = npt.NDArray[np.int64]


def clipped(vector: npt.NDArray[np.float64], steps: int) -> Integers:
    """Return integers with a length of at most `steps`; zeros if a value is not finite."""
    length = float(np.linalg.norm(vector))
    if not math.isfinite(length):
        return np.zeros(vector.shape, np.int64)
    integers = np.trunc(vector * (steps / max(length, CLIP_NORM))).astype(np.int64)
    while integers @ integers > steps**2:  # integers prove the bound, whatever error the floats had
        integers -= np.sign(integers)
    return integers


def total(contribution: Callable[[Any], Integers], persons: Sequence[Any], size: int) -> Integers:
    """Add integers, which is exact. A person whose computation fails adds nothing."""
    sums, errors = np.zeros(size, np.int64), []
    for person in persons:
        try:
            with np.errstate(all="ignore"):
                sums += contribution(person)
        except Exception as error:
            errors.append(repr(error))
    if errors:
        print(f"{len(errors)} of {len(persons)} persons add nothing; the first error: {errors[0]}")
    if len(errors) == len(persons):  # a gate counts a failed trainer as zeros, which this sum is anyway
        raise ValueError("the computation fails for all persons; the client's log has the first error")
    return sums
