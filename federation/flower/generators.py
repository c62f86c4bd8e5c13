"""Reads and restores the state of random generators."""

from __future__ import annotations

import random
from typing import Any, Final

import numpy as np

KINDS: Final = (random.Random, np.random.Generator, np.random.RandomState)

OTHER_LIBRARIES: Final = ("tensorflow", "keras", "mlx", "cupy", "paddle")
"""These have global generators too, which Hanse cannot read or restore."""

_BIT_GENERATORS: Final = (
    np.random.MT19937,
    np.random.Philox,
    np.random.PCG64,
    np.random.PCG64DXSM,
    np.random.SFC64,
)


def bit_generator_of(value: object) -> object:
    """Return None unless the value is a generator of numpy."""
    if isinstance(value, np.random.RandomState):
        return value._bit_generator
    return value.bit_generator if isinstance(value, np.random.Generator) else None


def is_supported(generator: object) -> bool:
    """Whether `state_of` returns its whole state. A subclass may have more."""
    bits = bit_generator_of(generator)
    return type(generator) in KINDS and (bits is None or type(bits) in _BIT_GENERATORS)


def state_of(generator: Any) -> Any:
    """Return the generator's state as plain values and numpy arrays."""
    if isinstance(generator, random.Random):
        return generator.getstate()
    if isinstance(generator, np.random.RandomState):
        return generator.get_state(legacy=False)
    return generator.bit_generator.state


def set_state(generator: Any, state: Any) -> None:
    """Restore a generator of Python or numpy.

    Raises: ValueError, TypeError, LookupError or OverflowError for an invalid state.
    """
    if isinstance(generator, random.Random):
        generator.setstate(state)
    # numpy accepts a position outside the table of MT19937 or Philox, and crashes at the next draw.
    elif not (0 <= state["state"].get("pos", 0) <= 624 and 0 <= state.get("buffer_pos", 0) <= 4):
        raise ValueError("the position of a generator is outside its table")
    elif isinstance(generator, np.random.RandomState):
        generator.set_state(state)
    else:
        generator.bit_generator.state = state
