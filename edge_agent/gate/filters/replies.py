"""The values of a reply that may leave, and the interface of filters.

A filter is a pure function `(reply, settings) -> reply`. It may change values and remove metrics. To let
nothing pass, it raises an exception. Arrays are read in blocks, so that a model need not fit into memory:

    def halve(reply, settings):
        return reply.with_changes(lambda change: change / 2)
"""

from __future__ import annotations

import dataclasses
import enum
import math
from collections.abc import Callable, Container, Iterator, Mapping
from typing import Any, TypeAlias

import numpy as np
import numpy.typing as npt

from edge_agent.audit import privacy_records
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec

BLOCK_VALUES = 128 * 1024

Block: TypeAlias = npt.NDArray[np.float64]
Read: TypeAlias = Callable[[int, int], Block]
"""Returns the values from one index to before another, flat and in C order. It may be called repeatedly."""


class Cause(enum.StrEnum):
    """Why a reply was stopped, as the audit log states it. The manual's audit-log.md explains each."""

    APP_FAILED = "AppFailed"
    CLIENT_FAILED = "ClientFailed"
    STATE_LOST = "StateLost"
    DEADLINE_EXCEEDED = "DeadlineExceeded"
    REPLY_TOO_LARGE = "ReplyTooLarge"
    REPLY_UNREADABLE = "ReplyUnreadable"
    ARRAY_MISSING = "ArrayMissing"
    WRONG_SHAPE = "WrongShape"
    NOT_FINITE = "NotFinite"
    TOO_FEW_EXAMPLES = "TooFewExamples"
    FILTER_STOPPED = "FilterStopped"
    FILTER_FAILED = "FilterFailed"
    MESSAGE_REFUSED = "MessageRefused"
    RULE_CHANGED = "RuleChanged"
    WITHDRAWN = "Withdrawn"
    STEP_FAILED = "StepFailed"
    GATE_FAILED = "GateFailed"


class Stopped(Exception):
    """The reply does not leave. Only the owner reads the text, in the gate's log and the audit log.

    The text quotes no name, number or text of the app, because any of them could be a row. Only an installed
    filter may: its text goes into the gate's log alone.
    """

    cause = Cause.STEP_FAILED

    def __init__(self, text: str = "", cause: Cause | None = None) -> None:
        super().__init__(text)
        self.cause = cause or self.cause


class Refused(Stopped):
    """The reply does not leave, and the hub reads the text. Neither app nor data may influence it."""

    cause = Cause.MESSAGE_REFUSED


@dataclasses.dataclass(frozen=True, slots=True)
class Array:
    """An array that may leave. All but `values` is from the hub's message; `sent` has the hub's values."""

    record: str
    name: str
    dtype: np.dtype[Any]
    shape: tuple[int, ...]
    sent: Read
    values: Read
    noisy_steps: npt.NDArray[np.int64] | None = None
    """The change of a private reply, exactly as integers."""
    was_integer: bool = False
    """The hub sent integers under this name in an earlier round."""

    @property
    def size(self) -> int:
        return math.prod(self.shape)

    @property
    def is_integer(self) -> bool:
        """Whether the hub's type has whole numbers only. Booleans count as such."""
        return self.dtype.kind != "f"

    @property
    def is_counter(self) -> bool:
        """Whether the norm for integers applies.

        FedAvg returns floats for integers, so the type tells only in the first round. An edge that joins
        later knows PyTorch's counters by their name. A hub gains nothing by the name: it can send integers.
        """
        return self.is_integer or self.was_integer or self.name.endswith("num_batches_tracked")

    def spans(self) -> Iterator[tuple[int, int]]:
        """Yield the arguments with which a `Read` returns each block."""
        for start in range(0, self.size, BLOCK_VALUES):
            yield start, min(start + BLOCK_VALUES, self.size)

    def change(self, start: int, stop: int) -> Block:
        return self.values(start, stop) - self.sent(start, stop)

    def with_change(self, change: Read) -> Array:
        """Return the array whose values are the hub's plus `change`."""
        return dataclasses.replace(
            self, values=lambda start, stop: self.sent(start, stop) + change(start, stop)
        )


@dataclasses.dataclass(frozen=True, slots=True)
class OwnArray:
    """An array that the hub has not sent. The app has chosen its names and its bytes, which are unchecked."""

    record: str
    name: str
    source: codec.Buffer | codec.ByteSource


@dataclasses.dataclass(frozen=True, slots=True)
class NoisyMetrics:
    """The metrics of a private reply. All fields but `steps` are public.

    steps: their noisy sums, exactly as integers.
    sigma: the standard deviation of this gate's noise, in steps.
    scales: the same for each average, with its range.
    """

    steps: npt.NDArray[np.int64]
    sigma: float
    scales: tuple[pb.MetricNoise, ...]


@dataclasses.dataclass(frozen=True, slots=True)
class Reply:
    """All that an app can influence in what leaves.

    arrays: the allowed ones, in the order of the hub's message.
    metrics: the allowed ones that the app reported as finite numbers.
    claimed_examples: the app's own count, which never leaves.
    claimed_steps: the length to which a reviewed trainer says that it has clipped each person.
    passed: the names of the rule's filters. The hub reads them, so they must not depend on the data.
    own_arrays, loses_values: the app's other arrays, which leave masked or stop the reply; whether it has
        sent values that cannot leave at all. Both are set only for masks under a rule without `release`.
    privacy_record: for the audit line of a private dataset's reply. It does not leave.
    """

    arrays: tuple[Array, ...] = ()
    metrics: Mapping[str, float] = dataclasses.field(default_factory=dict)
    claimed_examples: float | None = None
    passed: tuple[str, ...] = ()
    own_arrays: tuple[OwnArray, ...] = ()
    loses_values: bool = False
    claimed_steps: float | None = None
    noisy_metrics: NoisyMetrics | None = None
    privacy_record: privacy_records.PrivacyRecord | None = None

    def with_earlier_integers(self, names: Container[str]) -> Reply:
        arrays = (dataclasses.replace(array, was_integer=array.name in names) for array in self.arrays)
        return dataclasses.replace(self, arrays=tuple(arrays))

    def changes(self) -> Iterator[Block]:
        """Yield the blocks of all arrays, less the hub's values."""
        return (array.change(*span) for array in self.arrays for span in array.spans())

    def norm(self) -> float:
        """Return the L2 norm of the change of all arrays."""
        return math.sqrt(sum(float(np.square(change).sum()) for change in self.changes()))

    def with_changes(
        self, convert: Callable[[Block], Block], where: Callable[[Array], bool] = lambda array: True
    ) -> Reply:
        """Return the reply in which each block of `changes` is converted when it is read.

        where: chooses the arrays to convert.
        """

        def converted(array: Array) -> Array:
            if not where(array):
                return array
            return array.with_change(lambda start, stop: convert(array.change(start, stop)))

        return dataclasses.replace(self, arrays=tuple(map(converted, self.arrays)))


Filter: TypeAlias = Callable[[Reply, Mapping[str, str]], Reply]
