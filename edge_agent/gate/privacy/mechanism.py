"""Turns the replies of all copies into one private reply. Pure.

Each copy contributes a vector of integers with a norm of at most STEPS; a copy without a valid reply
contributes zeros. One person is in one part, so whatever the app does, that person moves the sum by at most
2 * STEPS. The sum gets Gaussian noise once. All later steps use only the noisy sum and public values: the
divisor is the number of parts, and not the number of copies that answered.
"""

from __future__ import annotations

import dataclasses
import functools
import hmac
import math
from collections.abc import Sequence

import numpy as np
import numpy.typing as npt

from edge_agent.gate.filters import replies
from edge_agent.policy.privacy import budget, integer_grid
from federation.api.owner_rules import dataset_privacy
from federation.wire import hanse_pb2 as pb

SENSITIVITY = 2 * integer_grid.STEPS


def compute_sigma(cost: float) -> float:
    """Return the standard deviation of the noise, in steps of the grid."""
    return SENSITIVITY / math.sqrt(cost)


def add_noise(
    total: integer_grid.Integers, sigma: float, secret: bytes, message_digest: bytes
) -> integer_grid.Integers:
    """Add noise. Equal noise on two sums would reveal their difference, so all arguments are in its seed."""
    seed = secret
    for ingredient in (message_digest, sigma.hex().encode(), total.astype("<i8").tobytes()):
        seed = hmac.digest(seed, ingredient, "sha256")
    return total + integer_grid.draw_noise(seed, total.size, sigma)


@dataclasses.dataclass(frozen=True, slots=True)
class Changes:
    """The question of a train message: how do the arrays change?

    Beside floats, arrays of integers do not change. BatchNorm's count of batches would use up the whole norm.

    shares_noise: other gates rely on this one's noise. What gets noise then follows from the message alone,
        which all members have signed. What a gate remembers of earlier messages is the hub's choice.
    """

    unchanged: replies.Reply
    clip_norm: float
    kind: budget.Kind = budget.Kind.ARRAYS
    shares_noise: bool = False

    @property
    def reach(self) -> float:
        """The longest contribution, in units of STEPS. The noise grows with it."""
        return 1.0

    @property
    def size(self) -> int:
        return sum(array.size for array in self.unchanged.arrays)

    def compute_contribution(self, reply: replies.Reply) -> integer_grid.Integers:
        with np.errstate(all="ignore"):
            change = np.concatenate(list(reply.changes()))
            return integer_grid.clip(np.where(self._may_change(), change, 0), self.clip_norm)

    def reply(self, noisy: integer_grid.Integers, divisor: int) -> replies.Reply:
        ends = np.cumsum([array.size for array in self.unchanged.arrays])
        changed = functools.partial(_apply_steps, compute_step(self.clip_norm, divisor))
        steps = np.split(np.where(self._may_change(by_message=self.shares_noise), noisy, 0), ends[:-1])
        return dataclasses.replace(self.unchanged, arrays=tuple(map(changed, self.unchanged.arrays, steps)))

    def _may_change(self, *, by_message: bool = False) -> npt.NDArray[np.bool_]:
        arrays = (self.unchanged.with_earlier_integers(()) if by_message else self.unchanged).arrays
        has_floats = not all(array.is_counter for array in arrays)
        return np.repeat(
            [not (has_floats and array.is_counter) for array in arrays], [array.size for array in arrays]
        )


def compute_step(clip_norm: float, divisor: int) -> float:
    """Return the change of the average for one step of the sum."""
    return clip_norm / integer_grid.STEPS / divisor


def _apply_steps(step: float, array: replies.Array, noisy: integer_grid.Integers) -> replies.Array:
    changed = array.with_change(lambda start, stop: noisy[start:stop].astype(np.float64) * step)
    return dataclasses.replace(changed, noisy_steps=noisy)


@dataclasses.dataclass(frozen=True, slots=True)
class Metrics:
    """The question of an evaluate message. Each metric's range is mapped to -1 to 1."""

    unchanged: replies.Reply
    ranges: Sequence[dataset_privacy.PrivateMetric]
    kind: budget.Kind = budget.Kind.METRICS

    @property
    def reach(self) -> float:
        return 1.0

    @property
    def size(self) -> int:
        return len(self.ranges)

    @property
    def step(self) -> float:
        """One step of the sum, where a metric's range is from -1 to 1."""
        return math.sqrt(self.size) / self.reach / integer_grid.STEPS

    def describe_noise(
        self, noisy: integer_grid.Integers, sigma: float, divisor: int
    ) -> replies.NoisyMetrics:
        scales = []
        for metric in self.ranges:
            minimum, maximum = _read_bounds(metric)
            deviation = sigma * self.step / divisor * (maximum - minimum) / 2
            scales.append(
                pb.MetricNoise(name=metric.name, deviation=deviation, minimum=minimum, maximum=maximum)
            )
        return replies.NoisyMetrics(noisy, sigma, tuple(scales))

    def compute_contribution(self, reply: replies.Reply) -> integer_grid.Integers:
        positions = [
            np.interp(reply.metrics.get(metric.name, math.nan), _read_bounds(metric), (-1, 1))
            for metric in self.ranges
        ]
        return integer_grid.clip(np.nan_to_num(np.array(positions)), math.sqrt(self.size))

    def reply(self, noisy: integer_grid.Integers, divisor: int) -> replies.Reply:
        positions = noisy * (self.step / divisor)
        metrics = {
            metric.name: float(np.interp(position, (-1, 1), _read_bounds(metric)))
            for metric, position in zip(self.ranges, positions, strict=True)
        }
        return dataclasses.replace(self.unchanged, metrics=metrics)


def _read_bounds(metric: dataset_privacy.PrivateMetric) -> tuple[float, float]:
    return float(metric.minimum), float(metric.maximum)


Question = Changes | Metrics
