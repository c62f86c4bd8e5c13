"""Averages updates as Flower's strategies do, with the memory of a few blocks instead of two models.

Flower's function reads every update as a whole, and holds the average twice: as numpy arrays, and serialised.
Here each array is averaged in blocks that stay in the CPU's cache. A large average is written to a file
as it is made. Flower adds the same numbers in the same order, so the result has the same bytes.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import functools
import math
import pathlib
import sys
import types
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Final, cast

import numpy as np
import numpy.typing as npt
from flwr.app import Array, ArrayRecord, RecordDict

from federation.flower import arrays as flower_arrays
from federation.flower import serialising
from federation.system import durable, operating_system
from federation.wire.encoding import codec, digests, npy

BLOCK_BYTES: Final = 1024 * 1024
"""A block of one update, one of the average and one of their product fit into a core's cache together."""

THREADS: Final = 4
"""The most threads that average a large model, each one array. More wait for memory, not for the CPU."""

_NAME: Final = "aggregate_arrayrecords"

Term = tuple[Array, float]
"""An array of one update, and its weight."""


def average(
    records: Sequence[RecordDict], weighted_by: str, spool_directory: pathlib.Path | None = None
) -> ArrayRecord:
    """Return the weighted average of all arrays, by name.

    records: the content of the replies.
    weighted_by: the metric with the weight of a reply, before they are divided by their sum.
    spool_directory: where the bytes of a large average are stored; None: in memory.

    Raises: KeyError if a reply lacks the metric; ZeroDivisionError if the sum of the weights is 0; ValueError
    if arrays of one name have shapes that cannot be added; OSError if an update cannot be read.
    """
    weights = [cast(float, next(iter(record.metric_records.values()))[weighted_by]) for record in records]
    total = sum(weights)
    terms: dict[str, list[Term]] = {}
    for record, factor in zip(records, [weight / total for weight in weights], strict=True):
        for arrays in record.array_records.values():
            for name, array in arrays.items():
                terms.setdefault(name, []).append((array, factor))
    size = sum(len(flower_arrays.bytes_of(of_name[0][0])) for of_name in terms.values())
    if spool_directory is not None and size >= flower_arrays.SPOOL_FROM_BYTES:
        try:
            return _record(terms, flower_arrays.SpoolFile(spool_directory))
        except OSError as error:
            if not durable.is_full(error):
                raise
    return _record(terms, None)


def _record(terms: dict[str, list[Term]], file: flower_arrays.SpoolFile | None) -> ArrayRecord:
    averages: Iterable[Array]
    if file is None:
        averages = [_averaged(of_name, None) for of_name in terms.values()]
    else:
        handling = np.geterr()  # each thread has its own

        def averaged_on_thread(of_name: Sequence[Term]) -> Array:
            with np.errstate(**handling):
                return _averaged(of_name, file)

        with concurrent.futures.ThreadPoolExecutor(min(THREADS, operating_system.cores())) as threads:
            averages = list(threads.map(averaged_on_thread, terms.values()))
    averaged = ArrayRecord()
    for name, array in zip(terms, averages, strict=True):  # the constructor would read all bytes
        averaged[name] = array
    return averaged


def _averaged(terms: Sequence[Term], file: flower_arrays.SpoolFile | None) -> Array:
    sources = [flower_arrays.bytes_of(array) for array, _ in terms]
    header = _common_header([array for array, _ in terms], sources)
    if header is None:
        return _plainly_averaged(terms)
    dtype, shape = header.dtype, header.shape
    head = serialising.header_of(dtype, shape)
    factors = [factor for _, factor in terms]
    blocks = _blocks(sources, factors, header)
    if file is None:
        result = np.empty(math.prod(shape), dtype)
        for first, block in blocks:
            result[first : first + len(block)] = block
        return Array(str(dtype), shape, npy.SERIALIZATION, b"".join((head, result.view(np.uint8).data)))
    region = file.allocate(len(head) + math.prod(shape) * dtype.itemsize)
    region.write(0, head)
    hasher, is_finite = digests.start(), True
    hasher.update(head)
    for first, block in blocks:
        data = block.view(np.uint8).data
        hasher.update(data)
        region.write(len(head) + first * dtype.itemsize, data)
        is_finite = is_finite and bool(np.isfinite(block).all())
    region.is_finite = is_finite
    digest = hasher.digest(digests.DIGEST_BYTES)
    return flower_arrays.SpooledArray(str(dtype), shape, npy.SERIALIZATION, region, digest)


def _common_header(
    arrays: Sequence[Array], sources: Sequence[codec.Buffer | codec.ByteSource]
) -> npy.Header | None:
    """Return the header that all updates have; None if they are not the same kind of plain floating array."""
    common: npy.Header | None = None
    for array, source in zip(arrays, sources, strict=True):
        if array.stype != npy.SERIALIZATION:
            return None
        try:
            header = npy.read_header(
                bytes(codec.slice_of(source, 0, min(len(source), npy.MAXIMUM_HEADER_BYTES)))
            )
        except ValueError:
            return None
        is_plain = header.dtype.kind == "f" and serialising.is_simple(header.dtype) and bool(header.shape)
        if not is_plain or header.fortran_order or header.total_bytes != len(source):
            return None
        if common is not None and header != common:
            return None
        common = header
    return common


def _blocks(
    sources: Sequence[codec.Buffer | codec.ByteSource], factors: Sequence[float], header: npy.Header
) -> Iterator[tuple[int, npt.NDArray[Any]]]:
    """Yield parts of the average, with the index of their first element. Each is valid until the next."""
    dtype, count = header.dtype, math.prod(header.shape)
    step = max(1, BLOCK_BYTES // dtype.itemsize)
    length = min(step, count)
    joint, product, read = (np.empty(length, dtype) for _ in range(3))
    for first in range(0, count, step):
        size = min(step, count - first)
        for number, (source, factor) in enumerate(zip(sources, factors, strict=True)):
            values = _read(source, header.start + first * dtype.itemsize, read[:size])
            if number == 0:
                np.multiply(values, factor, out=joint[:size])
            else:
                np.add(joint[:size], np.multiply(values, factor, out=product[:size]), out=joint[:size])
        yield first, joint[:size]


def _read(source: codec.Buffer | codec.ByteSource, position: int, into: npt.NDArray[Any]) -> npt.NDArray[Any]:
    """Return values at this position: a view if they are in memory, otherwise they are read into `into`."""
    if isinstance(source, flower_arrays.SpoolRegion):
        source.read_into(position, into.view(np.uint8).data)
        return into
    return np.frombuffer(codec.slice_of(source, position, into.nbytes), into.dtype)


def _plainly_averaged(terms: Sequence[Term]) -> Array:
    """Average as Flower does: for integers, single numbers, and arrays that differ."""
    joint: Any = None
    for array, factor in terms:
        if joint is None:
            joint = array.numpy() * factor
        else:
            joint += array.numpy() * factor
    return Array(np.asarray(joint))


@contextlib.contextmanager
def used(
    spool_directory: pathlib.Path | None,
    prepare: Callable[[Sequence[RecordDict], str], Sequence[RecordDict]] = lambda records, weighted_by: (
        records
    ),
) -> Iterator[None]:
    """Let Flower's strategies, and apps that have imported Flower's function, average with this module.

    spool_directory: as for `average`.
    prepare: may check or replace the records of each average.
    """
    from flwr.serverapp.strategy import strategy_utils  # if it is missing, Flower's own average is used

    flowers: Callable[..., ArrayRecord] = getattr(strategy_utils, _NAME)

    @functools.wraps(flowers)
    def aggregate(records: Sequence[RecordDict], weighting_metric_name: str) -> ArrayRecord:
        return average(prepare(records, weighting_metric_name), weighting_metric_name, spool_directory)

    # `vars` would load a module that is imported lazily.
    modules = [module for module in list(sys.modules.values()) if type(module) is types.ModuleType]
    users = [
        (module, name)
        for module in modules
        for name, value in vars(module).copy().items()
        if value is flowers
    ]
    for module, name in users:
        setattr(module, name, aggregate)
    try:
        yield
    finally:
        for module, name in users:
            setattr(module, name, flowers)
