"""The arrays that a ServerApp finds in masked replies.

The hub has only the average or the sum of an array. If each reply held that value, a median of the replies
would look like a result. So the replies hold *placeholders*: made-up values with exactly that average or sum.
Any other combination of them differs from the real value, and `results` recognises that.

Placeholders follow from the real value and the array's name alone, so a resumed training gets the same.
"""

from __future__ import annotations

import dataclasses
import zlib
from collections.abc import Callable
from typing import Any

import numpy as np
from flwr.app import Array

from coordinator.aggregator.masked import updates
from federation.flower import arrays as flower_arrays
from federation.flower import serialising
from federation.masks import ring
from federation.wire.encoding import npy

WIDEST_SPREAD = 16

_WHOLE_OFFSET = 2**15
"""Offsets of integers are up to twice this. Those of 100 members still add up exactly in float32."""
_OFFSET_BITS = 7
_LEAST_SUM = 2.0**-10
"""A smaller sum gets offsets of this size, so that those of 0 do not vanish."""


@dataclasses.dataclass(frozen=True, eq=False)
class Joint:
    """One array of all replies of a batch.

    array: its real average or sum.
    examples: the num-examples of each reply, by which an average is weighted.
    is_spread: False if the placeholders of an average all have the real value.
    previous: the same array in the batch before, if the app has read that too.
    """

    slot: updates.Slot
    array: Array
    examples: tuple[float, ...]
    is_spread: bool = True
    previous: Joint | None = None

    def values(self, position: int) -> ring.Values:
        """Return the placeholder of the reply at this position."""
        real = self.array.numpy()
        if self.slot.is_summed:
            offsets = self._sum_offsets(real)
            return np.asarray(offsets if position else real - (len(self.examples) - 1) * offsets, real.dtype)
        if not self.is_spread:
            return real
        noise = self._generator().random(real.shape, np.float32) - np.float32(0.5)
        pattern = noise + np.copysign(np.float32(0.5), noise)
        return np.asarray(real + pattern * spread_of(real) * self._factors()[position], real.dtype)

    def _generator(self) -> np.random.Generator:
        return np.random.Generator(np.random.PCG64(zlib.crc32(self.slot.name.encode())))

    def _factors(self) -> list[float]:
        """Return numbers within ±1 whose weighted average is 0. They are skewed, so their median is not."""
        skewed = np.exp(np.linspace(-3, 0, len(self.examples)))
        return [float(factor) for factor in skewed - np.average(skewed, weights=self.examples)]

    def _sum_offsets(self, total: ring.Values) -> ring.Values:
        """Offsets of floats have seven bits and the size of the sum, so whole numbers add up exactly."""
        generator = self._generator()
        signs = generator.choice([-1, 1], total.shape)
        if total.dtype.kind != "f":
            return np.asarray(signs * generator.integers(_WHOLE_OFFSET, 2 * _WHOLE_OFFSET, total.shape))
        _, exponents = np.frexp(np.maximum(np.abs(total), _LEAST_SUM))
        mantissas = generator.integers(2 ** (_OFFSET_BITS - 1), 2**_OFFSET_BITS, total.shape)
        offsets = np.ldexp(signs * mantissas, exponents - _OFFSET_BITS)
        return np.asarray(offsets, total.dtype)


def spread_of(average: ring.Values) -> ring.Values:
    """Return how far the placeholders of an average are from it at most.

    A wide spread also shows strategies that treat only outliers differently. It costs four bits of an average
    that the app computes itself, which float16 cannot spare.
    """
    factor, least = (1, 2.0**-8) if average.dtype.itemsize < 4 else (WIDEST_SPREAD, 2.0**-4)
    return np.asarray(factor * np.maximum(np.abs(average), least))


class Placeholder(flower_arrays.ReceivedArray):
    """An array of one reply. It computes its values when they are read, and reports that.

    Setting `data` turns it into an ordinary array.
    """

    def __init__(self, joint: Joint, position: int, on_read: Callable[[Joint], None]) -> None:
        self.dtype, self.shape, self.stype = joint.array.dtype, joint.array.shape, npy.SERIALIZATION
        self.joint, self.position, self._on_read = joint, position, on_read

    def report_read(self) -> None:
        self._on_read(self.joint)

    def numpy(self) -> ring.Values:
        self.report_read()
        return self.joint.values(self.position)

    @property
    def data(self) -> bytes:
        values = self.numpy()
        return serialising.header_of(values.dtype, values.shape) + values.tobytes()

    @data.setter
    def data(self, value: bytes) -> None:
        self.__class__ = Array  # type: ignore[assignment]
        for name in ("joint", "position", "_on_read"):
            del self.__dict__[name]
        self.data = value

    def __copy__(self) -> Placeholder:
        return Placeholder(self.joint, self.position, self._on_read)

    def __deepcopy__(self, memo: dict[int, Any]) -> Placeholder:
        return self.__copy__()


Placeholder.__qualname__ = Array.__qualname__  # as for the other classes of received arrays
