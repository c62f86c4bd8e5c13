"""Runs the checks of `checks` on a reply that is stored on disk.

It describes a message's arrays to `checks` and reads their values in blocks. Checking a reply of any size
needs a few megabytes of memory.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import functools
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import numpy.typing as npt

from coordinator.aggregator.rounds import events
from coordinator.aggregator.updates import checks, incoming
from federation.api import reasons
from federation.flower import older_clients, secagg
from federation.wire import codec, npy
from federation.wire import hanse_pb2 as pb

_BLOCK_BYTES = 4 * 1024 * 1024

CHECKS_AT_ONCE = 2
"""How many threads check long replies, each with a few blocks in memory. Other replies wait on disk."""

OpenSource = Callable[[bytes], codec.Buffer | codec.ByteSource]
"""Returns an array's serialised bytes by their digest."""
_BRIEF_BYTES = 1280 * 1024
"""Replies up to this size are checked directly. That takes half a millisecond, as long as using another
thread.
"""


class Verifier:
    """Checks replies against the messages that they answer."""

    def __init__(self, limits: checks.Limits) -> None:
        self._limits = limits
        self._checking = concurrent.futures.ThreadPoolExecutor(CHECKS_AT_ONCE, thread_name_prefix="check")

    def check_header(self, sent: pb.MessageHeader, reply: pb.MessageHeader) -> events.Refused | None:
        """Check the header of a reply, before its arrays have arrived."""
        refused = self._check_bounds(reply) or _check_serialization(sent, reply)
        if refused is not None:
            return refused
        later = _lacks_dtypes(sent) or _lacks_dtypes(reply)
        kind = events.Kind.QUERY if later or allows_any_structure(sent) else events.kind_of(sent.message_type)
        return checks.check_header(kind, describe(sent), describe(reply), read_metrics(reply), self._limits)

    def _check_bounds(self, reply: pb.MessageHeader) -> events.Refused | None:
        """Refuse a header whose content would take long to check, needs too much space, or is hidden behind
        another record.
        """
        distinct = codec.distinct_entries(reply).values()
        total = sum(entry.length_bytes for entry in distinct)
        # including long byte strings in configs, which are read at once
        if total > self._limits.maximum_update_bytes:
            text = f"the reply has {total} bytes, at most {self._limits.maximum_update_bytes} are allowed"
            return checks.refuse(
                reasons.UpdateViolation.TOO_LARGE, f"{text} (spec.updateChecks.maximumUpdateBytes)"
            )
        for entry in codec.entries_of(reply):
            # Check this before lengths are multiplied: a product of a hundred thousand numbers takes minutes.
            if len(entry.shape) > npy.MAXIMUM_DIMENSIONS:
                text = (
                    f"array {entry.name[:100]} has {len(entry.shape)} dimensions,"
                    f" at most {npy.MAXIMUM_DIMENSIONS} are allowed"
                )
                return checks.refuse(reasons.UpdateViolation.UNREADABLE, text, entry.name)
        for record in reply.records:
            if record.WhichOneof("kind") == "metrics":
                # Check each record separately, because the strategy may use any of them for weights.
                refused = checks.check_examples(_read_numbers(record.metrics), self._limits)
                if refused is not None:
                    return refused
        return None

    async def check_values(
        self, sent: codec.OutgoingMessage, header: pb.MessageHeader, reply: incoming.Reply
    ) -> events.Accepted | events.Refused:
        """Check a complete reply: its .npy headers, then its values. A long one is checked in
        another thread.
        """
        if sum(entry.length_bytes for entry in codec.distinct_entries(header).values()) <= _BRIEF_BYTES:
            return self._check_values(sent, header, reply)
        loop = asyncio.get_running_loop()
        return await loop.run_in_executor(self._checking, self._check_values, sent, header, reply)

    def _check_values(
        self, sent: codec.OutgoingMessage, header: pb.MessageHeader, reply: incoming.Reply
    ) -> events.Accepted | events.Refused:
        described = describe(header)
        entries = {(record, entry.name): entry for record, entry in iterate_arrays(header)}
        for record, arrays in described.items():
            for array in arrays:
                refused = checks.check_npy_header(
                    _read_npy_prefix(reply.open_source(entries[record, array.name].digest)), array
                )
                if refused is not None:
                    return refused
        if events.kind_of(sent.header.message_type) is not events.Kind.TRAIN:
            return events.Accepted(
                checks.read_examples(read_metrics(header))
            )  # this is not an update, so any value is valid
        if (_lacks_dtypes(sent.header) or _lacks_dtypes(header)) and not allows_any_structure(sent.header):
            # Flower's older API sends neither dtype nor shape, but they are in the bytes, which are available
            # now.
            described = describe(header, reply.open_source)
            before = describe(sent.header, sent.arrays.__getitem__)
            refused = checks.check_header(
                events.Kind.TRAIN, before, described, read_metrics(header), self._limits
            )
            if refused is not None:
                return refused
        counterparts = (
            self._find_counterparts(sent, described) if self._limits.maximum_norm is not None else {}
        )
        place = {name: index for index, name in enumerate(counterparts)}
        ordered = sorted(
            ((record, array) for record, arrays in described.items() for array in arrays),
            key=lambda pair: place.get(pair[1].name, len(place)),
        )
        values = (
            (
                array.name,
                _read_blocks(
                    reply.open_source(entries[record, array.name].digest), counterparts.get(array.name)
                ),
            )
            for record, array in ordered
            if array.serialization == npy.SERIALIZATION
        )
        return checks.check_values(values, read_metrics(header), self._limits)

    @staticmethod
    def _find_counterparts(
        sent: codec.OutgoingMessage, reply: checks.Description
    ) -> dict[str, codec.Buffer | codec.ByteSource]:
        """Return the serialised bytes of the sent arrays, by name and in order; empty if the reply has other
        names.
        """
        described = describe(sent.header)
        model = checks.find_sent_model(described)
        if model is None or not any(reply.values()):
            return {}
        record = next(record for record in sent.header.records if record.name == model)
        return {entry.name: sent.arrays[entry.digest] for entry in record.arrays.entries}


def describe(
    header: pb.MessageHeader, open_source: OpenSource | None = None
) -> dict[str, list[checks.ArrayDescription]]:
    """Return a message's array records in the form for `checks`.

    open_source: if given, arrays without a description in the header are described by their own .npy headers.
    """
    return {
        record.name: [_describe_array(entry, open_source) for entry in record.arrays.entries]
        for record in header.records
        if record.WhichOneof("kind") == "arrays" and not older_clients.is_placeholder(record.arrays.entries)
    }


def _describe_array(entry: pb.ArrayEntry, open_source: OpenSource | None) -> checks.ArrayDescription:
    dtype, shape = entry.dtype, tuple(entry.shape)
    if open_source is not None and not dtype and entry.serialization == npy.SERIALIZATION:
        layout = read_layout(open_source(entry.digest))
        dtype, shape = layout.dtype.str, layout.shape
    return checks.ArrayDescription(entry.name, dtype, shape, entry.length_bytes, entry.serialization)


def allows_any_structure(sent: pb.MessageHeader) -> bool:
    """Whether the reply may have any structure: for custom actions (train.something) and secure
    aggregation.
    """
    return "." in sent.message_type or any(record.name == secagg.RECORD_NAME for record in sent.records)


def _lacks_dtypes(header: pb.MessageHeader) -> bool:
    return any(not entry.dtype for _, entry in iterate_arrays(header))


def iterate_arrays(header: pb.MessageHeader) -> Iterator[tuple[str, pb.ArrayEntry]]:
    """Yield each array with its record's name, without the byte strings of configs, which codec.entries_of
    includes.
    """
    for record in header.records:
        if record.WhichOneof("kind") == "arrays" and not older_clients.is_placeholder(record.arrays.entries):
            for entry in record.arrays.entries:
                yield record.name, entry


def read_metrics(header: pb.MessageHeader) -> dict[str, object]:
    """Return the numbers in a message's metric records, single or in lists, by key."""
    metrics: dict[str, object] = {}
    for record in header.records:
        if record.WhichOneof("kind") == "metrics":
            metrics.update(_read_numbers(record.metrics))
    return metrics


def _read_numbers(metrics: pb.Values) -> dict[str, object]:
    """Return the numbers of one metric record, and also an invalid example count, so that it is detected."""
    numbers: dict[str, object] = {}
    for entry in metrics.entries:
        kind = entry.value.WhichOneof("kind")
        if kind in ("integer", "large_integer", "real", "boolean"):
            numbers[entry.name] = getattr(entry.value, kind)
        elif kind == "list":
            numbers[entry.name] = list(entry.value.list.reals)
        elif entry.name == checks.EXAMPLES_KEY:
            numbers[entry.name] = None
    return numbers


def _check_serialization(sent: pb.MessageHeader, reply: pb.MessageHeader) -> events.Refused | None:
    """Refuse an array that was sent in numpy's format and returned in another one, which Flower cannot read.

    This also applies to additional arrays of an update. An app with its own format sends its arrays in that
    format.
    """
    formats = {entry.name: entry.serialization for _, entry in iterate_arrays(sent)}
    update = events.kind_of(sent.message_type) is events.Kind.TRAIN and not allows_any_structure(sent)
    serializations = {npy.SERIALIZATION, *formats.values()}
    for _, entry in iterate_arrays(reply):
        if entry.serialization == npy.SERIALIZATION:
            continue
        new = update and bool(formats) and entry.serialization not in serializations
        if new or formats.get(entry.name) == npy.SERIALIZATION:
            text = f"array {entry.name[:100]} is in the format {entry.serialization[:40]!r}, not in numpy's"
            text += "; return its bytes as a uint8 array, and set spec.updateChecks.structure: Any"
            return checks.refuse(reasons.UpdateViolation.UNREADABLE, text, entry.name)
    return None


def _read_npy_prefix(source: codec.Buffer | codec.ByteSource) -> bytes:
    """Return the beginning of an array's bytes, which contains its header."""
    return bytes(codec.slice_of(source, 0, min(len(source), npy.MAXIMUM_HEADER_BYTES)))


def _read_blocks(
    reply: codec.Buffer | codec.ByteSource, sent: codec.Buffer | codec.ByteSource | None
) -> Iterator[checks.Block]:
    """Yield the values of a serialised array, with the sent values if both can be compared.

    Corresponding elements are compared even if the two files have different layouts (a longer header, Fortran
    order).
    """
    layout = read_layout(reply)
    start, dtype, fortran = layout.start, layout.dtype, layout.fortran_order
    before: Callable[[int, int], npt.NDArray[Any]] | None = None
    if sent is not None:
        sent_layout = read_layout(sent)
        if is_comparable(sent_layout, layout):
            if sent_layout.fortran_order == fortran:
                before = functools.partial(read_elements, sent, sent_layout.start, sent_layout.dtype)
            else:  # this is rare, and then one array is read at once
                ordered = _read(sent, sent_layout.start, len(sent) - sent_layout.start, sent_layout.dtype)
                turned = ordered.reshape(layout.shape, order="F" if sent_layout.fortran_order else "C").ravel(
                    "F" if fortran else "C"
                )

                def before(first: int, last: int) -> npt.NDArray[Any]:
                    return turned[first:last]

    count = (len(reply) - start) // max(1, dtype.itemsize)
    step = max(1, _BLOCK_BYTES // max(1, dtype.itemsize))
    for first in range(0, count, step):
        last = min(first + step, count)
        yield read_elements(reply, start, dtype, first, last), None if before is None else before(first, last)


def is_comparable(sent: npy.Header, received: npy.Header) -> bool:
    """Whether the difference of two arrays is a change of the model.

    It is not for a single integer that is returned for a float. Such a number counts something, for example
    the batches that a BatchNorm layer has processed, and became a float only when the strategy averaged it.
    """
    if sent.shape != received.shape:
        return False
    if sent.dtype == received.dtype:
        return True
    counts = received.dtype.kind in "iu" and not received.shape
    return sent.dtype.kind in "fiu" and received.dtype.kind in "fiu" and not counts


def read_elements(
    source: codec.Buffer | codec.ByteSource, start: int, dtype: np.dtype[Any], first: int, last: int
) -> npt.NDArray[Any]:
    """Return the elements from `first` to before `last` of an array whose values begin at `start`."""
    return _read(source, start + first * dtype.itemsize, (last - first) * dtype.itemsize, dtype)


def read_layout(source: codec.Buffer | codec.ByteSource) -> npy.Header:
    """Return the header of a serialised array. Raises: ValueError."""
    return npy.read_header(_read_npy_prefix(source))


def _read(
    source: codec.Buffer | codec.ByteSource, position: int, length: int, dtype: np.dtype[Any]
) -> npt.NDArray[Any]:
    return np.frombuffer(codec.slice_of(source, position, length), dtype=dtype)
