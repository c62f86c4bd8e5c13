"""Judges what a ServerApp has computed from `placeholders`. Pure.

Only a result that is shown to follow from averages is accepted: the average itself, or one linear combination
of the average and the model of this round and the last. That covers a server's learning rate and each kind of
momentum. Running the app twice on other placeholders would cover more, but would repeat what it writes and
logs, and Adam would magnify the rounding that differs between the runs.

One result cannot show where the factors come from. FedExP computes its rate from the norms of single updates,
and other methods do so for each array. So the rate has a bound, and all arrays must share their factors.

From a sum an app may compute anything, so only results that are shown to depend on single placeholders are
refused.
"""

from __future__ import annotations

import contextlib
import dataclasses
import enum
import math
from collections.abc import Iterator, Mapping, Sequence

import numpy as np
from flwr.app import Array

from coordinator.aggregator.masked import placeholders
from federation.flower import arrays as flower_arrays
from federation.masks import messages, ring

Arrays = Mapping[tuple[str, str], Array]
"""By the names of record and array."""

_ROUNDINGS = 8
"""How often an app's own average may have been rounded, in units of its type's precision."""

_RATE, _GROWTH, _MOMENTUM, _LOOK_AHEAD = np.eye(4)
"""The factors of a step: of average - model, of the model, of its last change, and of the last average - the
last model.
"""

_STEPS = (
    (0 * _RATE, [_RATE]),  # from the model toward the average
    (0 * _RATE, [_RATE + _GROWTH]),  # by an average of gradients
    (-_GROWTH, [_RATE + _GROWTH]),  # to a multiple of the average
    (0 * _RATE, [_RATE, _GROWTH]),
    (0 * _RATE, [_RATE, _MOMENTUM]),
    (0 * _RATE, [_RATE, _GROWTH, _MOMENTUM]),
    (0 * _RATE, [_RATE, _GROWTH, _MOMENTUM, _LOOK_AHEAD]),
)
"""Families of steps, each as fixed factors and the directions in which they are fitted."""

_LARGEST_GAIN = 16.0
"""A step's factor multiplies rounding errors. Without a bound, a large one would excuse every result."""

_LONGEST_STEP = 100.0
"""In units of average - model. A rate from the norms of placeholders is larger, because they are far apart.
"""


class Verdict(enum.Enum):
    """UNCHANGED: the arrays are the model that was sent. NOT_SHOWN: they have other names or shapes."""

    RIGHT = enum.auto()
    WRONG = enum.auto()
    UNCHANGED = enum.auto()
    NOT_SHOWN = enum.auto()


@dataclasses.dataclass(frozen=True)
class _Block:
    """Values in float64, in units of the placeholders' spread. precision: of the coarsest type involved."""

    result: ring.Values
    average: ring.Values
    model: ring.Values
    precision: float
    truncation: ring.Values
    last_average: ring.Values
    last_model: ring.Values

    @property
    def terms(self) -> ring.Values:
        """One row for each factor of a step."""
        last_change, last_step = self.model - self.last_model, self.last_average - self.last_model
        return np.stack([self.average - self.model, self.model, last_change, last_step])

    def follows_from(self, factors: ring.Values) -> bool:
        rate, _, momentum, look_ahead = np.minimum(np.abs(factors), _LARGEST_GAIN)
        if (momentum or look_ahead) and self.precision > np.finfo(np.float32).eps:
            return False  # the tolerance would be as wide as the placeholders
        # The app's last average had the rounding errors of the last placeholders.
        last_errors = np.abs(self.last_model) + placeholders.WIDEST_SPREAD * np.abs(self.last_average) + 1
        gain = rate + (momentum + look_ahead) * last_errors
        return self.is_near(self.model + factors @ self.terms, gain)

    def is_near(self, expected: ring.Values, gain: ring.Values | float = 1.0) -> bool:
        size = gain + np.abs(self.result) + np.abs(self.model)
        tolerance = _ROUNDINGS * self.precision * size + self.truncation
        return bool(np.isfinite(self.result).all() and (np.abs(self.result - expected) <= tolerance).all())


def of_averages(joints: Sequence[placeholders.Joint], arrays: Arrays) -> Verdict:
    """Judge arrays that an app has computed from averages.

    joints: the averages whose placeholders the app has read.
    """
    counterparts = [
        (joint, result) for joint in joints if (result := _counterpart(joint, arrays)) is not None
    ]
    changed = [
        pair for pair in counterparts if any((block.result != block.model).any() for block in _blocks(*pair))
    ]
    if not changed:
        return Verdict.UNCHANGED if counterparts else Verdict.NOT_SHOWN
    stepped = [pair for pair in changed if not all(block.is_near(block.average) for block in _blocks(*pair))]
    return Verdict.WRONG if stepped and not _is_step(stepped) else Verdict.RIGHT


def is_unmoved(joints: Sequence[placeholders.Joint]) -> bool:
    """Whether the averages equal the model that was sent, so that an unchanged model is the right result."""
    return all(block.is_near(block.model) for joint in joints for block in _blocks(joint, joint.array))


def misuses_sum(joint: placeholders.Joint, arrays: Arrays) -> bool:
    """Whether an array is a median, an extreme, a weighted average or one of the placeholders of a sum."""
    shape = joint.slot.shape
    results = [
        array.numpy()
        for (_, name), array in arrays.items()
        if _has_numbers(array, shape) and math.prod(shape) > (name != joint.slot.name)
    ]
    if not results:
        return False
    total, count = joint.array.numpy().astype(np.float64), len(joint.examples)
    first, offsets = (joint.values(position).astype(np.float64) for position in (0, 1))
    weighted = offsets + (first - offsets) * joint.examples[0] / sum(joint.examples)

    def equals(result: ring.Values, values: ring.Values) -> ring.Values:
        tolerance = _ROUNDINGS * float(np.finfo(np.float32).eps) * (np.abs(values) + np.abs(offsets))
        return np.asarray(np.abs(result - values) <= tolerance)

    return any(
        (equals(result, first) | equals(result, offsets)).all() or equals(result, weighted).all()
        for result in results
        if not (equals(result, total).all() or equals(result, total / count).all())
    )


def _counterpart(joint: placeholders.Joint, arrays: Arrays) -> Array | None:
    slot = joint.slot
    named = {
        record: array
        for (record, name), array in arrays.items()
        if name == slot.name and _has_numbers(array, slot.shape)
    }
    return named.get(slot.record, next(iter(named.values()), None))


def _has_numbers(array: Array, shape: tuple[int, ...]) -> bool:
    with contextlib.suppress(messages.StepRefusedError):
        return ring.layout_of(flower_arrays.bytes_of(array)).shape == shape
    return False


def _blocks(joint: placeholders.Joint, result: Array) -> Iterator[_Block]:
    results, averages = (ring.blocks(flower_arrays.bytes_of(array)) for array in (result, joint.array))
    past = joint.previous
    for values, average, model, last_average, last_model in zip(
        results,
        averages,
        joint.slot.model_blocks(),
        joint.slot.model_blocks() if past is None else ring.blocks(flower_arrays.bytes_of(past.array)),
        (past or joint).slot.model_blocks(),
        strict=True,
    ):
        spread = placeholders.spread_of(average).astype(np.float64)
        # An app may compute in float32 also if the type is wider, as PyTorch does.
        floats = [dtype for dtype in (values.dtype, average.dtype, np.dtype("f4")) if dtype.kind == "f"]
        precision = max(float(np.finfo(dtype).eps) for dtype in floats)
        truncation = (values.dtype.kind != "f") / spread
        yield _Block(
            values / spread,
            average / spread,
            model / spread,
            precision,
            truncation,
            last_average / spread,
            last_model / spread,
        )


def _is_step(stepped: Sequence[tuple[placeholders.Joint, Array]]) -> bool:
    """Whether one set of factors gives all results."""

    def blocks() -> Iterator[_Block]:
        return (block for joint, result in stepped for block in _blocks(joint, result))

    matrix, target = np.zeros((4, 4)), np.zeros(4)  # the normal equations of least squares
    for block in blocks():
        if not np.isfinite(block.result).all():
            return False
        terms = block.terms
        matrix, target = matrix + terms @ terms.T, target + terms @ (block.result - block.model)
    value_count = sum(math.prod(joint.slot.shape) for joint, _ in stepped)
    for fixed, free in _STEPS:
        if len(free) < value_count:  # as many factors as values would fit every result
            directions = np.array(free)
            residual = directions @ (target - matrix @ fixed)
            factors = fixed + np.linalg.lstsq(directions @ matrix @ directions.T, residual)[0] @ directions
            length = factors @ (_RATE - _GROWTH)
            factors += (np.clip(length, -_LONGEST_STEP, _LONGEST_STEP) - length) * _RATE
            if all(block.follows_from(factors) for block in blocks()):
                return True
    return False
