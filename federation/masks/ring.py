"""Updates as integers modulo 2^32 or 2^64, in which masks cancel exactly and order does not matter.

A member sends round(weight * (its array - the model's) / step). It may use its weight's part of the range, so
the sum never wraps. The aggregator divides the sum by the sum of the weights.
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Iterator, Sequence
from fractions import Fraction
from typing import Any

import numpy as np
import numpy.typing as npt
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from federation.masks import keys, messages
from federation.wire import codec, npy

Values = npt.NDArray[Any]
Source = codec.Buffer | codec.ByteSource

BLOCK = 2**15
"""Elements. A block stays in the processor's cache while all masks are applied."""

WIDE_STEP = 2.0**-24
NARROW_CHANGE = 64
"""With 32 bits, a value can change by at least this much in a round."""

NARROW_FROM_ELEMENTS = 2**14
"""Smaller arrays cost little with 64 bits, and hold the counters and variances that change by much."""

_WEIGHT_SPREAD = 1024
"""Beyond this ratio of weights, 32 bits would round away the updates of the smaller members."""


@dataclasses.dataclass(frozen=True)
class Scale:
    """How one array is sent. limit: the largest magnitude, in steps for each unit of weight."""

    dtype: np.dtype[Any]
    step: float
    limit: Fraction

    @property
    def signed(self) -> np.dtype[Any]:
        return np.dtype(f"<i{self.dtype.itemsize}")


class Grid:
    """The weights and scales of a round."""

    def __init__(self, offers: Sequence[messages.Offer]) -> None:
        noise_step, *other_steps = {offer.noise.step if offer.noise else 0.0 for offer in offers}
        self.is_shared = bool(noise_step) and not other_steps
        """All members add noise to integers of the same step, and send those with equal weights."""
        self.weights = {offer.member: 1 if self.is_shared else offer.weight for offer in offers}
        weights = self.weights.values()
        total = sum(weights)
        self._wide = Scale(
            np.dtype("<u8"), noise_step if self.is_shared else WIDE_STEP, (2**63 - 1) / Fraction(total)
        )
        self._narrow = self._wide
        if not self.is_shared and max(weights) < _WEIGHT_SPREAD * min(weights):
            step = 2.0 ** ((total * NARROW_CHANGE).bit_length() - 31)
            self._narrow = Scale(np.dtype("<u4"), step, (2**31 - 1) / Fraction(total))

    def scale(self, dtype: np.dtype[Any], shape: Sequence[int]) -> Scale:
        """dtype, shape: of an array of the model."""
        is_narrow = dtype.kind == "f" and dtype.itemsize <= 4 and math.prod(shape) >= NARROW_FROM_ELEMENTS
        return self._narrow if is_narrow else self._wide


def to_steps(values: Values, model: Values, weight: int, scale: Scale) -> Values:
    """Return a block as new unsigned integers. Raises: OverflowError, also for a value that is not finite."""
    with np.errstate(over="ignore", invalid="ignore"):
        steps = np.subtract(values, model, dtype=f"f{scale.dtype.itemsize}")
        steps *= weight / scale.step
    return within_limit(np.rint(steps, out=steps), weight, scale)


def within_limit(steps: Values, weight: int, scale: Scale) -> Values:
    """As `to_steps`, for whole numbers."""
    limit = int(scale.limit * weight)
    if not -limit <= steps.min().item() <= steps.max().item() <= limit:
        raise OverflowError(
            f"a value changed by more than {scale.limit * scale.step:.3g}, which secure aggregation cannot "
            "add; lower the learning rate"
        )
    return steps.astype(scale.signed).view(scale.dtype)


def to_average(total: Values, model: Values, weight: int, scale: Scale) -> Values:
    """Return a block of the unmasked sum as the average, in float64. weight: of all members in the sum."""
    average: Values = total.view(scale.signed) * (scale.step / weight) + model
    return average


@dataclasses.dataclass(frozen=True)
class Mask:
    key: bytes = dataclasses.field(repr=False)
    is_added: bool


class Masker:
    """Applies masks to the blocks of one array, in order. Each array has its own AES-CTR streams."""

    def __init__(
        self, masks: Sequence[Mask], record: str, name: str, shape: Sequence[int], scale: Scale
    ) -> None:
        self._streams = []
        for mask in masks:
            key = keys.derive("array", mask.key, record, name, scale.dtype.itemsize, *shape)
            cipher = Cipher(algorithms.AES(key[:16]), modes.CTR(key[16:]))
            self._streams.append((cipher.encryptor(), np.add if mask.is_added else np.subtract))
        block_bytes = min(BLOCK, math.prod(shape)) * scale.dtype.itemsize
        self._zeros, self._buffer = memoryview(bytes(block_bytes)), bytearray(block_bytes + 16)

    def apply(self, block: Values) -> Values:
        """Change the block in place, and return it."""
        zeros, mask = self._zeros[: block.nbytes], np.frombuffer(self._buffer, block.dtype, block.size)
        for stream, operation in self._streams:
            stream.update_into(zeros, self._buffer)
            operation(block, mask, out=block)
        return block


def layout_of(source: Source) -> npy.Header:
    """Raises: Refused unless the bytes are a .npy file of real numbers."""
    try:
        layout = npy.read_header(bytes(codec.slice_of(source, 0, min(len(source), npy.MAXIMUM_HEADER_BYTES))))
    except ValueError:
        layout = None
    if layout is None or layout.dtype.kind not in "fiu" or layout.total_bytes != len(source):
        raise messages.Refused("secure aggregation can add only numpy arrays of real numbers")
    return layout


def blocks(source: Source) -> Iterator[Values]:
    """Yield the values of a .npy file in C order. Raises: Refused."""
    layout = layout_of(source)
    start, length = layout.start, BLOCK * layout.dtype.itemsize
    if layout.fortran_order:
        values = np.frombuffer(codec.slice_of(source, start, len(source) - start), layout.dtype)
        source, start = values.reshape(layout.shape, order="F").tobytes(), 0
    for at in range(start, len(source), length):
        yield np.frombuffer(codec.slice_of(source, at, min(length, len(source) - at)), layout.dtype)
