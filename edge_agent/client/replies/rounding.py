"""Rounds an update so that its exact difference from the model ends in zero bits, which compress well. Pure.

The result has ordinary floats, so the hub needs no second format. It depends only on the reply and the model,
so a restart changes nothing. No error is carried to the next round: that would be state of a model's size.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any

import numpy as np
import numpy.typing as npt

from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, delta_encoding, digests, npy

STEP = 1 / 32
"""The largest error of a value, in units of the root mean square of its array's change."""

_BLOCK_BYTES = 256 * 1024


def rounded(reply: codec.OutgoingMessage, request: codec.OutgoingMessage) -> codec.OutgoingMessage:
    """Round the large float arrays that the request has with the same name, type and shape."""
    header, arrays = pb.MessageHeader(), dict(reply.arrays)
    header.CopyFrom(reply.header)
    pairs = delta_encoding.pairs(reply, [request], request.digests)
    new_digests: dict[bytes, bytes] = {}
    for record in header.records:
        for entry in record.arrays.entries:
            if (pair := pairs.pop(entry.digest, None)) and (array := _round_array(pair)):
                new_digests[entry.digest] = digests.digest(array)
                arrays[new_digests[entry.digest]] = array
            entry.digest = new_digests.get(entry.digest, entry.digest)
    return codec.OutgoingMessage(
        header, {digest: arrays[digest] for digest in codec.distinct_entries(header)}
    )


def _round_array(pair: delta_encoding.Pair) -> bytearray | None:
    layout = delta_encoding.layout_of(pair.array)
    if layout is None or layout.dtype.str not in ("<f2", "<f4", "<f8"):
        return None
    with np.errstate(all="ignore"):
        squares = sum(
            float(np.square(after.astype(np.float64) - before).sum())
            for after, before in _blocks(pair, layout)
        )
        change = math.sqrt(squares / math.prod(layout.shape))
        if not 0 < change < float(np.finfo(layout.dtype).max):  # the hub's checks must see a NaN
            return None
        array = bytearray(codec.slice_of(pair.array, 0, layout.start))
        for after, before in _blocks(pair, layout):
            array += _round_block(after, before, change).data
    return array


def _blocks(
    pair: delta_encoding.Pair, layout: npy.Header
) -> Iterator[tuple[npt.NDArray[Any], npt.NDArray[Any]]]:
    for position in range(layout.start, layout.total_bytes, _BLOCK_BYTES):
        length = min(_BLOCK_BYTES, layout.total_bytes - position)
        after, before = (codec.slice_of(source, position, length) for source in (pair.array, pair.base))
        yield np.frombuffer(after, layout.dtype), np.frombuffer(before, layout.dtype)


def _round_block(after: npt.NDArray[Any], before: npt.NDArray[Any], change: float) -> npt.NDArray[Any]:
    float_type = np.finfo(after.dtype)
    origin = delta_encoding.ordered(before.data, after.itemsize)
    _, exponents = np.frexp(np.maximum(np.abs(after), max(change, float(float_type.tiny))))
    spare_bits = math.frexp(change * STEP)[1] - exponents + float_type.nmant
    zero_bits = np.maximum(spare_bits, 0).astype(origin.dtype)
    distance = delta_encoding.ordered(after.data, after.itemsize) - origin
    distance += (np.ones_like(origin) << zero_bits) >> 1
    values = delta_encoding.bits_of(origin + (distance >> zero_bits << zero_bits)).view(after.dtype)
    # A pruned weight stays zero, and a variance stays positive.
    return np.where(np.isfinite(values) & (np.sign(values) == np.sign(after)), values, after)
