"""Runs the checks of `checks` on a reply that is stored on disk.

It describes a message's arrays to `checks` and reads their values in blocks. Checking a reply of any size
needs a few megabytes of memory.

Flower carries any bytes under any label, so the hub checks whatever numpy would decode, and passes the rest
on unopened.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import dataclasses
import functools
import math
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import numpy as np
import numpy.typing as npt

from coordinator.aggregator.rounds import events
from coordinator.aggregator.updates import checks, incoming, latitudes
from federation.api.statuses import reasons
from federation.flower import older_clients, secagg
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, npy, payloads

_BLOCK_BYTES = 4 * 1024 * 1024

CHECKS_AT_ONCE = 2
"""How many threads check long replies, each with a few blocks in memory. Other replies wait on disk."""

OpenSource = Callable[[bytes], codec.Buffer | codec.ByteSource]
"""Returns an array's serialised bytes by their digest."""
_BRIEF_BYTES = 1280 * 1024
"""Replies up to this size are checked directly. That takes half a millisecond, as long as using another
thread.
"""


UNCHECKED = (
    "Some updates had opaque bytes instead of numpy arrays, so Hanse checked their size but not their values."
)
NORM_SKIPPED = (
    "Warning: spec.updateChecks.maximumNorm does not limit arrays in the app's own format; to check "
    "them, send ordinary numpy arrays."
)


class Verifier:
    """Checks replies against the messages that they answer."""

    def __init__(self, limits: checks.Limits, on_unchecked: Callable[[str], object] = lambda _: None) -> None:
        """on_unchecked: gets a sentence about an accepted update that a check has skipped, on any thread."""
        self._limits, self._on_unchecked = limits, on_unchecked
        self._checking = concurrent.futures.ThreadPoolExecutor(CHECKS_AT_ONCE, thread_name_prefix="check")

    def check_header(self, sent: codec.OutgoingMessage, reply: pb.MessageHeader) -> events.Refused | None:
        """Check the header of a reply, before its arrays have arrived."""
        if refused := self._check_bounds(reply):
            return refused
        allowed = self._build_latitudes(sent)
        for _, entry in iterate_arrays(reply):
            if refused := allowed.check_label(entry):
                return refused
        is_described = not _lacks_dtypes(sent.header) and not _lacks_dtypes(reply)
        has_structure = is_described and not allows_any_structure(sent.header)
        kind = events.kind_of(sent.header.message_type) if has_structure else events.Kind.QUERY
        return checks.check_header(
            kind, describe(sent.header), describe(reply), read_metrics(reply), self._limits, allowed.get
        )

    def _build_latitudes(self, sent: codec.OutgoingMessage) -> latitudes.Latitudes:
        is_training = events.kind_of(sent.header.message_type) is events.Kind.TRAIN
        return latitudes.Latitudes(
            sent,
            [entry for _, entry in iterate_arrays(sent.header)],
            self._limits,
            is_update=is_training and not allows_any_structure(sent.header),
        )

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
        allowed = self._build_latitudes(sent)
        described, metrics = describe(header), read_metrics(header)
        entries = {(record, entry.name): entry for record, entry in iterate_arrays(header)}
        sources = {key: reply.open_source(entry.digest) for key, entry in entries.items()}
        for record, arrays in described.items():
            for array in arrays:
                key = record, array.name
                if refused := allowed.check_bytes(entries[key], array, sources[key]):
                    return refused
        if events.kind_of(sent.header.message_type) is not events.Kind.TRAIN:
            return events.Accepted(checks.read_examples(metrics))  # not an update, so any value is valid
        if (_lacks_dtypes(sent.header) or _lacks_dtypes(header)) and not allows_any_structure(sent.header):
            # Flower's older API sends neither dtype nor shape, but they are in the bytes, which are available
            # now.
            described = describe(header, reply.open_source, allowed.is_read_by_numpy)
            before = describe(sent.header, sent.arrays.__getitem__)
            refused = allowed.check_norm_is_possible() or checks.check_header(
                events.Kind.TRAIN, before, described, metrics, self._limits, allowed.get
            )
            if refused is not None:
                return refused
        return self._check_update(sent, described, sources, metrics)

    def _check_update(
        self,
        sent: codec.OutgoingMessage,
        described: checks.Description,
        sources: Mapping[tuple[str, str], codec.Buffer | codec.ByteSource],
        metrics: Mapping[str, object],
    ) -> events.Accepted | events.Refused:
        """Check that all numbers are finite, and the norm of those under numpy's label."""
        has_norm = self._limits.maximum_norm is not None
        counterparts = self._find_counterparts(sent, described) if has_norm else {}
        place = {name: index for index, name in enumerate(counterparts)}
        ordered = sorted(
            ((record, array) for record, arrays in described.items() for array in arrays),
            key=lambda pair: place.get(pair[1].name, len(place)),
        )
        of_numpy: list[tuple[str, Iterator[checks.Block]]] = []
        of_app: list[tuple[str, Iterator[checks.Block]]] = []
        has_opaque = False
        for record, array in ordered:
            source = sources[record, array.name]
            numbers = payloads.read_numbers(source)
            has_opaque |= len(source) > (0 if numbers is None else numbers.layout.total_bytes)
            if numbers is not None and array.serialization == npy.SERIALIZATION:
                of_numpy.append((array.name, _read_blocks(source, numbers, counterparts.get(array.name))))
            elif numbers is not None:
                of_app.append((array.name, _read_blocks(source, numbers, None)))
        verdict = checks.check_values(of_numpy, metrics, self._limits)
        if of_app and isinstance(verdict, events.Accepted):
            without_norm = dataclasses.replace(self._limits, maximum_norm=None)
            # Only the app's own code decodes these, unless Flower ignores labels. It may use infinite bounds.
            is_own = not latitudes.ignores_labels(sent.header)
            verdict = checks.check_values(of_app, metrics, without_norm, allows_infinity=is_own)
        if isinstance(verdict, events.Accepted) and not self._limits.is_masked:
            if has_opaque:
                self._on_unchecked(UNCHECKED)
            if has_norm and len(of_numpy) < len(ordered):
                self._on_unchecked(NORM_SKIPPED)
        return verdict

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


def _has_numpys_label(entry: pb.ArrayEntry) -> bool:
    return entry.serialization == npy.SERIALIZATION


def describe(
    header: pb.MessageHeader,
    open_source: OpenSource | None = None,
    is_read_by_numpy: Callable[[pb.ArrayEntry], bool] = _has_numpys_label,
) -> dict[str, list[checks.ArrayDescription]]:
    """Return a message's array records in the form for `checks`.

    open_source: if given, arrays without a description in the header are described by their own .npy headers.
    is_read_by_numpy: which arrays that applies to. An app's own reader may expect any type and shape.
    """

    def describe_array(entry: pb.ArrayEntry) -> checks.ArrayDescription:
        dtype, shape = entry.dtype, tuple(entry.shape)
        needs_layout = not dtype and is_read_by_numpy(entry)
        if open_source and needs_layout and (numbers := payloads.read_numbers(open_source(entry.digest))):
            dtype, shape = numbers.layout.dtype.str, numbers.layout.shape
        return checks.ArrayDescription(entry.name, dtype, shape, entry.length_bytes, entry.serialization)

    return {
        record.name: [describe_array(entry) for entry in record.arrays.entries]
        for record in header.records
        if record.WhichOneof("kind") == "arrays" and not older_clients.is_placeholder(record.arrays.entries)
    }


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


def _read_blocks(
    reply: codec.Buffer | codec.ByteSource,
    numbers: payloads.Numbers,
    sent: codec.Buffer | codec.ByteSource | None,
) -> Iterator[checks.Block]:
    """Yield the values of a serialised array, with the sent values if both can be compared.

    Corresponding elements are compared even if the two files have different layouts (a longer header, Fortran
    order).
    """
    layout = numbers.layout
    start, dtype, fortran = layout.start, layout.dtype, layout.fortran_order
    before: Callable[[int, int], npt.NDArray[Any]] | None = None
    if sent is not None:
        if (sent_numbers := payloads.read_numbers(sent)) is None:
            raise ValueError("spec.updateChecks.maximumNorm cannot be checked against opaque bytes")
        sent_layout = sent_numbers.layout
        if is_comparable(sent_layout, layout):
            if sent_layout.fortran_order == fortran:
                before = functools.partial(read_elements, sent, sent_layout.start, sent_layout.dtype)
            else:  # this is rare, and then one array is read at once
                sent_bytes = sent_layout.total_bytes - sent_layout.start
                ordered = _read(sent, sent_layout.start, sent_bytes, sent_layout.dtype)
                turned = ordered.reshape(layout.shape, order="F" if sent_layout.fortran_order else "C").ravel(
                    "F" if fortran else "C"
                )

                def before(first: int, last: int) -> npt.NDArray[Any]:
                    return turned[first:last]

    count = math.prod(layout.shape)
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


def _read(
    source: codec.Buffer | codec.ByteSource, position: int, length: int, dtype: np.dtype[Any]
) -> npt.NDArray[Any]:
    return np.frombuffer(codec.slice_of(source, position, length), dtype=dtype)
