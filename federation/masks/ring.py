"""Updates as integers modulo 2^32 or 2^64, in which masks cancel exactly and order does not matter.

A member sends round(weight * (its array - the model's) / step). It may use its weight's part of the range, so
the sum never wraps. The aggregator divides the sum by the sum of the weights. The weights are the declared
examples: they are known in advance, which lets a sum fit into 32 bits.

An array that is summed has no weight and no model, and the step of its integers is 1.

Members that share noise send their noisy integers as they are, because rounding could remove a share.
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
from federation.wire.encoding import codec, npy

Values = npt.NDArray[Any]
Source = codec.Buffer | codec.ByteSource

BLOCK = 2**15
"""Elements. A block stays in the CPU's cache while all masks are applied."""

WIDE_STEP = 2.0**-24
NARROW_CHANGE = 64
"""With 32 bits, a value can change by at least this much in a round."""

NARROW_FROM_ELEMENTS = 2**14
"""Smaller arrays cost little with 64 bits, and hold the counters and variances that change by much."""

_WEIGHT_SPREAD = 1024
"""Beyond this ratio of weights, 32 bits would round away the updates of the smaller members."""


@dataclasses.dataclass(frozen=True)
class Scale:
    """How one array is sent.

    limit: the largest magnitude, in steps for each unit of weight.
    labels: are a part of the masks' keys, so that values on different scales never add up.
    """

    dtype: np.dtype[Any]
    step: float
    limit: Fraction
    labels: tuple[str, ...] = ()

    @property
    def signed(self) -> np.dtype[Any]:
        return np.dtype(f"<i{self.dtype.itemsize}")


class Grid:
    """The weights and scales of a round."""

    def __init__(self, offers: Sequence[messages.Offer]) -> None:
        noise = offers[0].noise
        noise_step = noise.step if noise else 0.0
        meanings = {offer.noise.meaning if offer.noise else None for offer in offers}
        self.is_shared = noise is not None and len(meanings) == 1
        """All members add noise to integers of the same step, and send those with equal weights."""
        self.weights = {offer.member: 1 if self.is_shared else offer.weight for offer in offers}
        self.divisors = dict(self.weights)
        """An average is the sum, divided by these numbers of all members in it."""
        self.metrics: tuple[messages.MetricRange, ...] = ()
        """What a round adds up in place of arrays."""
        for offer in offers:
            if self.is_shared and isinstance(offer.noise, messages.SumNoise):
                self.divisors[offer.member], self.metrics = offer.noise.divisor, offer.noise.metrics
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
        """Return the scale on which an array is masked.

        dtype, shape: of an array of the model.
        """
        is_narrow = dtype.kind == "f" and dtype.itemsize <= 4 and math.prod(shape) >= NARROW_FROM_ELEMENTS
        return self._narrow if is_narrow else self._wide

    def added_scale(self) -> Scale:
        """Return the scale of an array that a reply adds to the model. It has no earlier value to be near."""
        return dataclasses.replace(self._wide, labels=("added",))

    def create_metrics_masker(self, masks: Sequence[Mask]) -> Masker:
        return Masker(masks, "", "", (len(self.metrics),), self.metrics_scale())

    def metrics_scale(self) -> Scale:
        return dataclasses.replace(self._wide, labels=("metrics",))

    def sum_scale(self, dtype: np.dtype[Any]) -> Scale:
        """Return the scale of an array that is summed without weights. Integers are not rounded."""
        step, label = (WIDE_STEP, "sum") if dtype.kind == "f" else (1.0, "count")
        return Scale(np.dtype("<u8"), step, (2**63 - 1) / Fraction(len(self.weights)), (label,))


def to_steps(values: Values, model: Values, weight: int, scale: Scale) -> Values:
    """Return a block as new unsigned integers. Raises: OverflowError, also for a value that is not finite."""
    with np.errstate(over="ignore", invalid="ignore"):
        steps = np.subtract(values, model, dtype=f"f{scale.dtype.itemsize}")
        steps *= weight / scale.step
    return within_limit(np.rint(steps, out=steps), weight, scale)


def to_summand(values: Values, scale: Scale) -> Values:
    """As `to_steps`, for a sum. Integers do not pass through floats, which have only 53 bits."""
    if values.dtype.kind == "f":
        return to_steps(values, np.zeros(()), 1, scale)
    return within_limit(values, 1, scale)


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


def to_sum(total: Values, scale: Scale) -> Values:
    """Return a block of the unmasked sum of `to_summand`, in int64 or float64."""
    steps = total.view(scale.signed)
    return steps if scale.step == 1 else steps * scale.step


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
            key = keys.derive("array", mask.key, record, name, scale.dtype.itemsize, *shape, *scale.labels)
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
    """Return the type and the shape of an array's bytes.

    Raises: StepRefusedError unless the bytes are a .npy file of real numbers or booleans.
    """
    try:
        layout = npy.read_header(bytes(codec.slice_of(source, 0, min(len(source), npy.MAXIMUM_HEADER_BYTES))))
    except ValueError:
        layout = None
    if layout is None or layout.dtype.kind not in "fiub" or layout.total_bytes != len(source):
        raise messages.StepRefusedError("secure aggregation can add only numpy arrays of real numbers")
    return layout


def blocks(source: Source) -> Iterator[Values]:
    """Yield the values of a .npy file in C order. Raises: StepRefusedError."""
    layout = layout_of(source)
    start, length = layout.start, BLOCK * layout.dtype.itemsize
    if layout.fortran_order:
        values = np.frombuffer(codec.slice_of(source, start, len(source) - start), layout.dtype)
        source, start = values.reshape(layout.shape, order="F").tobytes(), 0
    for at in range(start, len(source), length):
        yield np.frombuffer(codec.slice_of(source, at, min(length, len(source) - at)), layout.dtype)
