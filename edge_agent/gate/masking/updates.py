"""Masks the arrays of a reply, block by block. Pure."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterable, Iterator, Sequence

import numpy as np

from edge_agent.gate.filtering import drafts
from edge_agent.gate.filters import replies
from federation.masks import messages, ring
from federation.wire import codec, digests

Content = Iterable[codec.Buffer]
ToSteps = Callable[[replies.Array, Content, ring.Scale], Iterator[ring.Values]]
"""Yields an array's blocks on the grid, given the bytes that would leave without masks."""


def weighted_changes(weight: int) -> ToSteps:
    """The values have the hub's type before they are scaled, so the sum holds no more bits than a release
    allows.
    """

    def to_steps(array: replies.Array, content: Content, scale: ring.Scale) -> Iterator[ring.Values]:
        position = 0
        for chunk in itertools.islice(content, 1, None):  # the first is the .npy header
            values = np.frombuffer(chunk, array.dtype)
            for start in range(0, values.size, ring.BLOCK):
                block = values[start : start + ring.BLOCK]
                yield ring.to_steps(block, array.sent(position, position + block.size), weight, scale)
                position += block.size

    return to_steps


def noisy_steps(array: replies.Array, content: Content, scale: ring.Scale) -> Iterator[ring.Values]:
    """Shares of noise add up only if nothing is rounded before the sum."""
    assert array.noisy_steps is not None
    for start in range(0, array.size, ring.BLOCK):
        yield ring.within_limit(array.noisy_steps[start : start + ring.BLOCK], 1, scale)


def masked(
    plain: drafts.Draft,
    arrays: Sequence[replies.Array],
    to_steps: ToSteps,
    *,
    grid: ring.Grid,
    masks: Sequence[ring.Mask],
    signature: bytes,
    on_complete: Callable[[bytes], None],
) -> drafts.Draft:
    """Return the draft with these arrays masked. Its other arrays have the hub's own values.

    on_complete: gets the digest of the masked bytes, before the draft is read to its end.
    Raises: messages.Refused.
    """
    released = {(array.record, array.name): array for array in arrays}
    entries = [(record.name, entry) for record in plain.header.records for entry in record.arrays.entries]
    positions = [at for at, (record, entry) in enumerate(entries) if (record, entry.name) in released]
    # A record that the reply has renamed would otherwise leave unmasked.
    if not positions or len(positions) != len(arrays):
        raise messages.Refused("the reply has other arrays than the message")
    hasher, contents = digests.start(), list(plain.contents)

    def content(array: replies.Array, position: int, scale: ring.Scale) -> Iterator[codec.Buffer]:
        masker = ring.Masker(masks, array.record, array.name, array.shape, scale)
        yield drafts.npy_header(scale.dtype, array.shape)
        for block in to_steps(array, plain.contents[position], scale):
            masked_bytes = masker.apply(block).view(np.uint8).data
            hasher.update(masked_bytes)
            yield masked_bytes
        if position == positions[-1]:
            on_complete(hasher.digest())

    for position in positions:
        record, entry = entries[position]
        array = released[record, entry.name]
        scale = grid.scale(array.dtype, array.shape)
        entry.dtype, entry.shape[:] = scale.dtype.name, array.shape
        contents[position] = content(array, position, scale)
    messages.attach(plain.header, messages.Receipt(signature=signature, masked=tuple(positions)))
    return drafts.Draft(plain.header, contents)
