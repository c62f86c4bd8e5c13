"""Compares the directions of updates without keeping them.

An update is the difference between a reply and the model that was sent. Its sketch has 4,096 numbers: each
element is added to one of them with a fixed random sign. The angle between two sketches is close to the angle
between the updates (Charikar et al. 2002, Finding frequent items in data streams): the error of the cosine is
about 0.02. Only a few thousand elements are read, so the time does not depend on the size of the model.
"""

from __future__ import annotations

import functools
import math
from collections.abc import Mapping
from typing import Any, Final

import numpy as np
import numpy.typing as npt

from coordinator.aggregator.rounds import events
from coordinator.aggregator.updates import incoming, verification
from federation.masks import messages as mask_messages
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, payloads

WIDTH: Final = 4096
ELEMENTS: Final = 4 * WIDTH
"""The most elements of an update that its sketch uses."""

Sums = npt.NDArray[np.float32]

ARRAYS: Final = 4
"""How many arrays of a model are used, the largest ones."""

PIECES: Final = 2
"""From how many places of an array elements are read."""

_ARRAY_ELEMENTS: Final = ELEMENTS // ARRAYS


def read_sketch(sent: codec.OutgoingMessage, header: pb.MessageHeader, reply: incoming.Reply) -> Sums | None:
    """Return the sketch of an accepted update; None for masked updates and for opaque bytes.

    Raises: OSError, ValueError or EOFError if the arrays cannot be read any more.
    """
    is_update = events.kind_of(sent.header.message_type) is events.Kind.TRAIN
    if not is_update or verification.allows_any_structure(sent.header) or mask_messages.text_in(sent.header):
        return None
    returned = {entry.name: entry for _, entry in verification.iterate_arrays(header)}
    largest = sorted(
        (
            (entry, returned[entry.name])
            for _, entry in verification.iterate_arrays(sent.header)
            if entry.name in returned
        ),
        key=lambda pair: (-pair[0].length_bytes, pair[0].name),
    )
    update = np.zeros(ELEMENTS, np.float32)
    is_empty = True
    for number, (before, after) in enumerate(largest[:ARRAYS]):
        change = _change(sent.arrays[before.digest], reply.open_source(after.digest))
        if change is not None:
            update[number * _ARRAY_ELEMENTS : number * _ARRAY_ELEMENTS + change.size] = change
            is_empty = False
    return None if is_empty else sketch(update)


def _change(
    sent: codec.Buffer | codec.ByteSource, received: codec.Buffer | codec.ByteSource
) -> npt.NDArray[np.float32] | None:
    """Return some elements of received - sent; None if the difference is no change of a model."""
    sent_numbers, received_numbers = payloads.read_numbers(sent), payloads.read_numbers(received)
    if sent_numbers is None or received_numbers is None:
        return None
    before, after = sent_numbers.layout, received_numbers.layout
    is_model = before.dtype.kind == "f" and verification.is_comparable(before, after)
    if not is_model or before.fortran_order != after.fortran_order:
        return None
    count = math.prod(before.shape)
    length = min(count, _ARRAY_ELEMENTS // PIECES)
    places = (
        [0] if count <= length else [(count - length) * number // (PIECES - 1) for number in range(PIECES)]
    )
    with np.errstate(over="ignore", invalid="ignore"):
        return np.concatenate(
            [
                np.subtract(
                    verification.read_elements(received, after.start, after.dtype, place, place + length),
                    verification.read_elements(sent, before.start, before.dtype, place, place + length),
                    dtype=np.float32,
                    casting="unsafe",
                )
                for place in places
            ]
        )


def sketch(update: npt.NDArray[Any]) -> Sums:
    """Return the sketch of ELEMENTS numbers. All updates of a round must have the same order."""
    with np.errstate(over="ignore", invalid="ignore"):
        sums: Sums = (update.astype(np.float32, copy=False) * _signs()).reshape(-1, WIDTH).sum(axis=0)
    return sums


def drifts(sketches: Mapping[str, Sums]) -> dict[str, float]:
    """Return how far each update points away from the sum of the others: 1 - cosine, from 0 to 2.

    Updates of zeros or with numbers that are not finite are left out, and so is a single update.
    """
    usable = {name: sums.astype(np.float64) for name, sums in sketches.items() if np.isfinite(sums).all()}
    if len(usable) < 2:
        return {}
    total = np.sum(list(usable.values()), axis=0)
    drift_by_cluster = {}
    for name, change in usable.items():
        sum_of_others = total - change
        lengths = math.sqrt(float(change @ change) * float(sum_of_others @ sum_of_others))
        if lengths > 0 and math.isfinite(lengths):
            drift_by_cluster[name] = round(
                1.0 - min(max(float(change @ sum_of_others) / lengths, -1.0), 1.0), 4
            )
    return drift_by_cluster


@functools.cache
def _signs() -> Sums:
    # a separate generator, because an app's random numbers must not change
    return np.random.default_rng(7).choice(np.array([-1.0, 1.0], np.float32), ELEMENTS)
