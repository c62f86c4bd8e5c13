"""The checks of a client's reply before it is aggregated. Pure.

A harmful update (NaN, wrong shape or type, too large, extreme norm) is refused, and the refusal names the
cause. `check_header` runs before any array bytes have arrived, so that a reply of 10 GB costs nothing.
`check_layout` compares the description of an array with its bytes, and only then is that description
trusted. `check_values` reads blocks, so that an update is never completely in memory.

`latitudes` decides which arrays may have something other than plain numbers.
"""

from __future__ import annotations

import collections
import dataclasses
import enum
import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

import numpy as np
import numpy.typing as npt

from coordinator.aggregator.rounds import events
from federation.api import training
from federation.api.statuses.reasons import UpdateViolation
from federation.wire.encoding import npy

Array = npt.NDArray[Any]
Block = tuple[Array, Array | None]

EXAMPLES_KEY = "num-examples"
# Clients choose the names of arrays, so they are shortened in messages.
_MAXIMUM_MESSAGE = 2000
_MAXIMUM_NAME = 100
# A status cuts the end of a long sentence, which names the setting.
_NAME_IN_STATUS = 50


@dataclasses.dataclass(frozen=True, slots=True)
class Limits:
    """The limits in spec.updateChecks.

    maximum_update_bytes: for all arrays of one reply together.
    maximum_examples: for the example count of one reply.
    maximum_norm: for the L2 norm of received - sent; None for no limit.
    hides_values: a refusal says nothing about the update's values but that they break a limit. The hub reads
        it, and must not learn a single update from a confidential aggregator.
    is_masked: the replies come from gates that mask them, and Hanse itself reads their arrays.
    """

    maximum_update_bytes: int
    maximum_examples: int
    maximum_norm: float | None = None
    structure: training.Structure = training.Structure.AS_SENT
    hides_values: bool = False
    is_masked: bool = False


class Latitude(enum.Enum):
    """What an array of a reply may be, apart from a plain .npy file or bytes under the app's own label."""

    NONE = enum.auto()
    ANY_NUMBERS = enum.auto()
    """Numbers with an unusual header, or with bytes after them."""
    ANY_BYTES = enum.auto()


GetLatitude = Callable[[str], Latitude]
"""Returns the latitude of an array by its name. It may read from the disk, so it is asked last."""


def refuse(violation: UpdateViolation, message: str, array: str = "") -> events.Refused:
    """Return why an update is refused. Every refusal is created here."""
    return events.Refused(violation.value, message[:_MAXIMUM_MESSAGE], array[:_MAXIMUM_NAME])


def refuse_structure(violation: UpdateViolation, difference: str, array: str = "") -> events.Refused:
    """Return the refusal of a reply that differs from what was sent, with the setting that allows it."""
    if len(array) > _NAME_IN_STATUS:
        difference = difference.replace(array, f"…{array[-_NAME_IN_STATUS:]}")
    return refuse(violation, f"{difference}; to allow it, set spec.updateChecks.structure: Any", array)


def refuse_opaque(finding: str, array: str, limits: Limits) -> events.Refused:
    """Return the refusal of bytes whose values cannot be checked, with the setting that would allow them."""
    if limits.is_masked:
        return refuse(UpdateViolation.UNREADABLE, finding, array)
    if limits.maximum_norm is not None:
        why = "spec.updateChecks.maximumNorm cannot be checked for such bytes"
        return refuse(UpdateViolation.UNREADABLE, f"{finding}; {why}", array)
    return refuse_structure(UpdateViolation.UNREADABLE, finding, array)


def read_limits(spec: training.FederatedTrainingSpec, *, hides_values: bool) -> Limits:
    bounds = spec.update_checks
    return Limits(
        bounds.maximum_update_bytes,
        bounds.maximum_examples,
        float(bounds.maximum_norm) if bounds.maximum_norm else None,
        bounds.structure,
        hides_values=hides_values,
        is_masked=spec.masks_updates,
    )


@dataclasses.dataclass(frozen=True, slots=True)
class ArrayDescription:
    """One array as described in a message's header. dtype has numpy's format; shape is in elements."""

    name: str
    dtype: str
    shape: tuple[int, ...]
    length_bytes: int = 0
    serialization: str = npy.SERIALIZATION


# Record name -> its arrays, both in the message's order.
Description = Mapping[str, Sequence[ArrayDescription]]


def check_header(
    kind: events.Kind,
    sent: Description,
    received: Description,
    metrics: Mapping[str, object],
    limits: Limits,
    get_latitude: GetLatitude = lambda _: Latitude.NONE,
) -> events.Refused | None:
    """Check the header of a reply, before any of its arrays has arrived.

    Shapes: AsSent applies to replies to Train messages with exactly one non-empty ArrayRecord that has
    floating arrays. The reply's record may have another name, and there may be further records. Its arrays
    must have the sent names and shapes, in any order, and compatible dtypes (see `_types_fit`). An array that
    was sent as uint8 (an opaque model, such as XGBoost's) may change its shape, and one that was sent as
    opaque bytes its type too.
    Units: metrics are the values of all MetricRecords by key. Only the example count is checked.

    Returns the first violation: size, example count, then structure.
    """
    total = sum(entry.length_bytes for entries in received.values() for entry in entries)
    if total > limits.maximum_update_bytes:
        return refuse(
            UpdateViolation.TOO_LARGE,
            f"the reply has {total} bytes of arrays, at most {limits.maximum_update_bytes} are allowed"
            " (spec.updateChecks.maximumUpdateBytes)",
        )
    if problem := check_examples(metrics, limits):
        return problem
    for entries in received.values():
        for entry in entries:
            if (finding := _check_description(entry)) and get_latitude(entry.name) is Latitude.NONE:
                return refuse_opaque(finding, entry.name, limits)
    if kind is not events.Kind.TRAIN or limits.structure is training.Structure.ANY or not any(sent.values()):
        return None
    if not any(received.values()):
        return refuse_structure(
            UpdateViolation.MISSING_ARRAY,
            f"the reply has no arrays, {sum(map(len, sent.values()))} were sent",
        )
    if (model := find_sent_model(sent)) is None:
        return None
    return _check_structure(sent[model], received[find_reply_record(model, sent, received)], get_latitude)


def find_sent_model(sent: Description) -> str | None:
    """Return the name of the record to which AsSent applies; None if the message has no such record."""
    full = [name for name, entries in sent.items() if entries]
    if len(full) == 1 and any(_is_floating(entry) for entry in sent[full[0]]):
        return full[0]
    return None


def find_reply_record(model: str, sent: Description, received: Description) -> str:
    """Return the name of the reply's record that corresponds to the sent one.

    This is the one with the same name; otherwise the first with the same array names; otherwise the first
    that is not empty.
    """
    if received.get(model):
        return model
    sent_names = {entry.name for entry in sent[model]}
    full = [name for name, entries in received.items() if entries]
    return next((name for name in full if {entry.name for entry in received[name]} == sent_names), full[0])


def read_examples(metrics: Mapping[str, object]) -> int | None:
    """Return the example count of a reply that passed check_header; None if it has none.

    It is an integer, and becomes 0 only for 0.
    """
    value = metrics.get(EXAMPLES_KEY)
    if not isinstance(value, int | float):
        return None
    return max(1, round(value)) if value else 0


def check_examples(metrics: Mapping[str, object], limits: Limits) -> events.Refused | None:
    """Check the example count of a reply, if there is one. 0 is valid, for a cluster without rows."""
    if EXAMPLES_KEY not in metrics:
        return None
    value = metrics[EXAMPLES_KEY]
    if isinstance(value, bool) or not isinstance(value, int | float):
        problem = f"{EXAMPLES_KEY} is not a number"
    elif (isinstance(value, float) and not math.isfinite(value)) or value < 0:
        problem = f"{EXAMPLES_KEY} is {value}, it must be 0 or more and finite"
    elif value > limits.maximum_examples:
        problem = (
            f"{EXAMPLES_KEY} is {value}, at most {limits.maximum_examples} are allowed"
            " (spec.updateChecks.maximumExamples)"
        )
    else:
        return None
    return refuse(UpdateViolation.EXAMPLE_COUNT_INVALID, problem)


def check_layout(header: npy.Header, entry: ArrayDescription) -> events.Refused | None:
    """Check that the .npy header of an array matches its description. Flower's older API sends none."""
    if not entry.dtype:
        return None
    if header.dtype != npy.dtype_of(entry.dtype):
        return refuse(
            UpdateViolation.DTYPE_MISMATCH,
            f"array {entry.name} is said to be {entry.dtype}, its bytes are {header.dtype}",
            entry.name,
        )
    if header.shape != entry.shape:
        return refuse(
            UpdateViolation.SHAPE_MISMATCH,
            f"array {entry.name} is said to have shape {_format_shape(entry.shape)},"
            f" its bytes have {_format_shape(header.shape)}",
            entry.name,
        )
    return None


def check_values(
    arrays: Iterable[tuple[str, Iterable[Block]]],
    metrics: Mapping[str, object],
    limits: Limits,
    *,
    allows_infinity: bool = False,
) -> events.Accepted | events.Refused:
    """Check the values of a reply that passed check_header, block by block.

    arrays: name and blocks of each array of the reply. A block has the received values and the sent ones for
        the same elements, with the same shape. The sent values are None if there are none, or if no norm is
        needed; they count as zero. Pass the arrays in the order of the sent message, so that the norm is
        bit-identical.
    allows_infinity: refuse only NaN.

    Invariant: floating arrays contain only finite values. The L2 norm, in float64, of received - sent over
    all arrays that were sent or returned as floats is at most limits.maximum_norm. Other integers, booleans
    and opaque bytes are not checked.
    """
    squares: list[float] = []
    for name, values in arrays:
        position, square = 0, 0.0
        for received, before in values:
            if received.dtype.kind not in "fc" and (before is None or before.dtype.kind != "f"):
                break
            finite = ~np.isnan(received) if allows_infinity else np.isfinite(received)
            if not finite.all():
                at = position + int(np.argmin(finite))
                value = received.reshape(-1)[at - position]
                fault = "is not finite" if limits.hides_values else f"is {value} at element {at}"
                return refuse(
                    UpdateViolation.NOT_FINITE,
                    f"array {name} {fault}; every value must be finite,"
                    " so check the data and the learning rate",
                    name,
                )
            position += received.size
            if limits.maximum_norm is not None:
                square += _sum_squares(received, before)
        squares.append(square)
    if limits.maximum_norm is not None:
        norm = math.sqrt(math.fsum(squares)) if all(map(math.isfinite, squares)) else math.inf
        if not norm <= limits.maximum_norm:
            norm_text = "too large" if limits.hides_values else f"{norm:.6g}"
            return refuse(
                UpdateViolation.NORM_EXCEEDED,
                f"the update's L2 norm is {norm_text}, at most {limits.maximum_norm:g} is allowed"
                " (spec.updateChecks.maximumNorm)",
            )
    return events.Accepted(read_examples(metrics))


# -- Helpers --------------------------------------------------------------------------------------


def _format_shape(shape: Iterable[int]) -> str:
    return "(" + ", ".join(map(str, shape)) + ")"


def _is_floating(entry: ArrayDescription) -> bool:
    dtype = npy.dtype_of(entry.dtype)
    return dtype is not None and dtype.kind in "fc"


def _check_description(entry: ArrayDescription) -> str:
    """Return why a description cannot be that of a plain .npy file. Flower's older API sends none."""
    if entry.serialization != npy.SERIALIZATION or not entry.dtype:
        return ""
    dtype = npy.dtype_of(entry.dtype)
    if dtype is None:
        return f"array {entry.name} is said to be {entry.dtype[:40]}, which is not a type that can be read"
    if not npy.can_be_made(entry.shape, dtype):
        return f"array {entry.name} is said to have more dimensions or bytes than numpy can count"
    data_bytes = math.prod(entry.shape) * dtype.itemsize
    if not data_bytes < entry.length_bytes <= data_bytes + npy.MAXIMUM_HEADER_BYTES:
        return (
            f"array {entry.name} has {entry.length_bytes} bytes, which does not fit a {entry.dtype} array "
            f"of shape {_format_shape(entry.shape)}"
        )
    return ""


_FITTING = {"f": "fiu", "i": "iu", "u": "iu"}
"""For each kind of numpy type that was sent, the kinds that may be returned."""

_MAXIMUM_NUMBER_BYTES = 8
"""safetensors cannot store wider numbers."""


def _types_fit(sent: ArrayDescription, received: ArrayDescription) -> bool:
    """Whether an array may be returned with this type.

    Strategies turn float32 into float64 and averaged integers into floats, while a torch or Keras model
    always answers in its own types. So floats of any width, and integers, may replace floats, and integers
    may replace integers. Every other type must be the same as was sent.
    """
    want, received_type = npy.dtype_of(sent.dtype), npy.dtype_of(received.dtype)
    if want is None or received_type is None:
        return sent.dtype == received.dtype
    return want == received_type or (
        received_type.kind in _FITTING.get(want.kind, "") and received_type.itemsize <= _MAXIMUM_NUMBER_BYTES
    )


def _check_structure(
    sent: Sequence[ArrayDescription], received: Sequence[ArrayDescription], get_latitude: GetLatitude
) -> events.Refused | None:
    """Compare the arrays one by one, in the order in which they were sent."""
    repeated = [name for name, number in collections.Counter(e.name for e in received).items() if number > 1]
    if repeated:
        text = f"array {repeated[0]} is in the reply twice"
        return refuse(UpdateViolation.UNEXPECTED_ARRAY, text, repeated[0])
    by_name = {entry.name: entry for entry in received}
    for want in sent:
        received_entry = by_name.pop(want.name, None)
        if received_entry is None:
            text = f"array {want.name} was sent and is not in the reply"
            return refuse_structure(UpdateViolation.MISSING_ARRAY, text, want.name)
        is_same = (want.dtype, want.shape) == (received_entry.dtype, received_entry.shape)
        if is_same or get_latitude(want.name) is Latitude.ANY_BYTES:
            continue
        if not _types_fit(want, received_entry):
            text = f"array {want.name} was sent as {want.dtype} and came back as {received_entry.dtype}"
            return refuse_structure(UpdateViolation.DTYPE_MISMATCH, text, want.name)
        if received_entry.shape != want.shape and npy.dtype_of(want.dtype) != np.dtype(np.uint8):
            sent_as, came_as = _format_shape(want.shape), _format_shape(received_entry.shape)
            text = f"array {want.name} was sent with shape {sent_as} and came back as {came_as}"
            return refuse_structure(UpdateViolation.SHAPE_MISMATCH, text, want.name)
    if by_name:
        extra = next(iter(by_name))
        text = f"array {extra} is in the reply and was not sent"
        return refuse_structure(UpdateViolation.UNEXPECTED_ARRAY, text, extra)
    return None


def _sum_squares(received: Array, before: Array | None) -> float:
    """Return the sum of squares of received - before, in float64, in numpy's fixed pairwise order."""
    wide = np.complex128 if received.dtype.kind == "c" else np.float64
    with np.errstate(over="ignore", invalid="ignore"):
        difference = received.astype(wide)
        if before is not None:
            difference -= before
        return float(np.sum(np.square(np.abs(difference))))
