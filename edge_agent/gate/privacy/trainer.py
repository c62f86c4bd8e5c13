"""Takes the sums of a reviewed trainer. Pure.

The owner trusts the app to turn each person into a vector of integers with a norm of at most STEPS, and to
return their exact sum. Another version of one person then moves the sum by at most 2 * STEPS, as in
`mechanism`, so noise and accountant are the same.

The sum must reach the noise as it is. It is not relative to the hub's weights, whose size would round it. It
passes no filter, because a threshold would let one person move the share of all others. The clipping norm
only scales the noisy sum.
"""

from __future__ import annotations

import dataclasses
import math

import numpy as np

from edge_agent.gate.filtering import reading
from edge_agent.gate.filters import replies
from edge_agent.gate.privacy import mechanism
from edge_agent.policy.privacy import integer_grid
from federation.api.owner_rules import dataset_privacy

MAXIMUM_MESSAGE_BYTES = 16 * 2**20
"""With larger messages, the hub could fill the trainer's memory until one person decides whether it fails."""
_LARGEST_SUM = 2**52
"""Floats hold such integers exactly. It takes 68 billion persons to reach it."""


def check(request: reading.Request) -> None:
    """Refuse a message that a reviewed trainer may not get. Raises: replies.Refused."""
    if request.message.total_bytes() > MAXIMUM_MESSAGE_BYTES:
        raise replies.Refused(
            f"a DP-SGD trainer takes messages of up to {MAXIMUM_MESSAGE_BYTES >> 20} MiB; send only the "
            "arrays that it trains"
        )
    # The gate would fill both from one array of the app. The hub could then average their noise away.
    if len({array.name for array in request.unchanged.arrays}) < len(request.unchanged.arrays):
        raise replies.Refused("two records have an array of the same name; send a DP-SGD trainer one model")


@dataclasses.dataclass(frozen=True, slots=True)
class Changes(mechanism.Changes):
    def compute_contribution(self, reply: replies.Reply) -> integer_grid.Integers:
        return _read_sums(reply, np.concatenate([array.values(0, array.size) for array in reply.arrays]))


@dataclasses.dataclass(frozen=True, slots=True)
class Metrics(mechanism.Metrics):
    """A person adds -STEPS to STEPS to each metric."""

    @property
    def reach(self) -> float:
        return math.sqrt(self.size)

    def compute_contribution(self, reply: replies.Reply) -> integer_grid.Integers:
        return _read_sums(reply, np.array([reply.metrics.get(metric.name, 0.0) for metric in self.ranges]))


def _read_sums(reply: replies.Reply, sums: integer_grid.Reals) -> integer_grid.Integers:
    """Return a trainer's sums as integers.

    Raises: replies.Stopped for the reply of an ordinary app, which an owner has trusted by mistake.
    """
    if reply.claimed_steps != integer_grid.STEPS:
        raise replies.Stopped(
            f"the app is not a DP-SGD trainer: it does not report {dataset_privacy.TRAINER_STEPS}"
        )
    if not (np.abs(sums) <= _LARGEST_SUM).all() or (sums != np.trunc(sums)).any():
        raise replies.Stopped("the trainer's sums are not whole numbers of steps")
    return sums.astype(np.int64)
