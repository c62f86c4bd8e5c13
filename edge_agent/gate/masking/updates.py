"""Masks the arrays of a reply, block by block. Pure."""

from __future__ import annotations

import collections
import dataclasses
import itertools
from collections.abc import Callable, Iterable, Iterator, Sequence

import numpy as np

from edge_agent.gate.filtering import drafts
from edge_agent.gate.filters import replies
from federation.masks import messages, ring
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, digests, npy

Content = Iterable[codec.Buffer]

_MAXIMUM_NAME_CHARACTERS = 1024


@dataclasses.dataclass(frozen=True)
class _Steps:
    """One array on the grid, before its masks. own_type: None for an array that the hub has sent."""

    shape: tuple[int, ...]
    scale: ring.Scale
    blocks: Iterator[ring.Values]
    own_type: messages.OwnType | None = None


def mask_draft(
    plain: drafts.Draft,
    reply: replies.Reply,
    plan: messages.Plan | None,
    *,
    grid: ring.Grid,
    weight: int,
    masks: Sequence[ring.Mask],
    signature: bytes,
    on_complete: Callable[[bytes], None],
) -> drafts.Draft:
    """Return the draft with the reply's arrays masked. Its other arrays have the hub's own values.

    on_complete: gets the digest of the masked bytes, before the draft is read to its end.
    Raises: messages.StepRefusedError, replies.Refused.
    """
    header, has_only_own_arrays = plain.header, plan is not None and plan.has_only_own_arrays
    for record in [record for record in header.records if record.HasField("arrays") and has_only_own_arrays]:
        header.records.remove(record)
    names = [key for key, _ in _list_entries(header)]
    counts = collections.Counter(names)
    unmasked = dict(zip(names, plain.contents[: len(names)], strict=True))
    steps = {}
    for array in reply.arrays:
        # A record that the reply has renamed would otherwise leave unmasked.
        if counts[array.record, array.name] != 1:
            raise messages.StepRefusedError("the reply has other arrays than the message")
        steps[array.record, array.name] = _quantise_sent(
            array, unmasked[array.record, array.name], plan, grid, weight
        )
    positions = tuple(position for position, key in enumerate(names) if key in steps)
    model_records = {array.record for array in reply.arrays}
    _add_entries(header, reply.own_arrays)
    for app_array in reply.own_arrays:
        steps[app_array.record, app_array.name] = _quantise_own(
            app_array, grid, weight if app_array.record in model_records else None
        )

    hasher, order = digests.start(), [key for key, _ in _list_entries(header) if key in steps]

    def content(key: tuple[str, str]) -> Iterator[codec.Buffer]:
        array = steps[key]
        masker = ring.Masker(masks, *key, array.shape, array.scale)
        yield drafts.make_npy_header(array.scale.dtype, array.shape)
        for block in array.blocks:
            masked_bytes = masker.apply(block).view(np.uint8).data
            hasher.update(masked_bytes)
            yield masked_bytes
        if key == order[-1]:
            on_complete(hasher.digest())

    contents: list[Content] = []
    for key, entry in _list_entries(header):
        if key in steps:
            entry.dtype, entry.shape[:] = steps[key].scale.dtype.name, steps[key].shape
        contents.append(content(key) if key in steps else unmasked[key])
    receipt = messages.Receipt(signature=signature, masked=positions)
    if plan is not None:
        own_types = tuple(own_type for key in order if (own_type := steps[key].own_type))
        receipt = messages.PlannedReceipt(signature=signature, masked=positions, own_types=own_types)
    messages.attach(header, receipt)
    return drafts.Draft(header, contents)


def mask_metrics(
    metrics: replies.NoisyMetrics | None, grid: ring.Grid, masks: Sequence[ring.Mask], signature: bytes
) -> messages.MetricsReceipt:
    """Return the receipt with a private dataset's masked sums. metrics: None if none leave in this round."""
    if metrics is None:
        return messages.MetricsReceipt(signature=signature, masked=(), sums=(), sigma=0)
    sums = grid.create_metrics_masker(masks).apply(ring.within_limit(metrics.steps, 1, grid.metrics_scale()))
    return messages.MetricsReceipt(signature=signature, masked=(), sums=sums.tolist(), sigma=metrics.sigma)


def _list_entries(header: pb.MessageHeader) -> list[tuple[tuple[str, str], pb.ArrayEntry]]:
    return [
        ((record.name, entry.name), entry) for record in header.records for entry in record.arrays.entries
    ]


def _quantise_sent(
    array: replies.Array, content: Content, plan: messages.Plan | None, grid: ring.Grid, weight: int
) -> _Steps:
    """Return an array that the hub has sent as integers on the grid.

    content: the bytes that would leave without masks. They have the hub's type, so the sum holds no more
    bits than a release allows.
    """
    is_summed = plan is not None and not plan.has_model
    scale = grid.sum_scale(array.dtype) if is_summed else grid.scale(array.dtype, array.shape)

    def changes() -> Iterator[ring.Values]:
        position = 0
        for chunk in itertools.islice(content, 1, None):  # the first is the .npy header
            values = np.frombuffer(chunk, array.dtype)
            for start in range(0, values.size, ring.BLOCK):
                block = values[start : start + ring.BLOCK]
                if is_summed:
                    yield ring.to_summand(block, scale)
                else:
                    yield ring.to_steps(block, array.sent(position, position + block.size), weight, scale)
                position += block.size

    def noisy_steps() -> Iterator[ring.Values]:
        """Shares of noise add up only if nothing is rounded before the sum."""
        assert array.noisy_steps is not None
        for start in range(0, array.size, ring.BLOCK):
            yield ring.within_limit(array.noisy_steps[start : start + ring.BLOCK], 1, scale)

    return _Steps(array.shape, scale, noisy_steps() if grid.is_shared else changes())


def _add_entries(header: pb.MessageHeader, own_arrays: Sequence[replies.OwnArray]) -> None:
    """Give each of the app's own arrays an entry. Raises: replies.Refused."""
    if len(own_arrays) > messages.MAXIMUM_OWN_ARRAYS:
        raise replies.Refused(
            f"secure aggregation adds up at most {messages.MAXIMUM_OWN_ARRAYS:,} arrays beside the model; "
            "join them"
        )
    records, used_names = (
        {record.name: record for record in header.records},
        {key for key, _ in _list_entries(header)},
    )
    for app_array in own_arrays:
        is_reserved = app_array.record == messages.RECORD or (
            app_array.record in records and not records[app_array.record].HasField("arrays")
        )
        is_long = max(len(app_array.record), len(app_array.name)) > _MAXIMUM_NAME_CHARACTERS
        # Two arrays with the same names would get the same masks.
        if is_reserved or is_long or (app_array.record, app_array.name) in used_names:
            raise replies.Refused(
                "an array of the reply has the names of another array, the name of the record for metrics, "
                f"or a name of more than {_MAXIMUM_NAME_CHARACTERS} characters; rename it"
            )
        used_names.add((app_array.record, app_array.name))
        if app_array.record not in records:
            records[app_array.record] = header.records.add(name=app_array.record)
        records[app_array.record].arrays.entries.add(name=app_array.name, serialization=npy.SERIALIZATION)


def _quantise_own(app_array: replies.OwnArray, grid: ring.Grid, weight: int | None) -> _Steps:
    """Return an array of the app's own as integers on the grid.

    weight: None for an array that is summed. Raises: replies.Refused.
    """
    try:
        layout = ring.layout_of(app_array.source)
    except messages.StepRefusedError as refusal:
        raise replies.Refused(f"{refusal}; remove the reply's other arrays") from None
    scale = grid.sum_scale(layout.dtype) if weight is None else grid.added_scale()

    def blocks() -> Iterator[ring.Values]:
        try:
            for block in ring.blocks(app_array.source):
                if weight is None:
                    yield ring.to_summand(block, scale)
                else:
                    yield ring.to_steps(block, np.zeros(()), weight, scale)
        except OverflowError:
            raise replies.Refused(
                "an array beside the model has a value that is not finite or beyond "
                f"{scale.limit * scale.step:.3g}, which secure aggregation cannot add; scale it down"
            ) from None

    if layout.dtype.kind != "f":
        return _Steps(layout.shape, scale, blocks(), "int64")
    return _Steps(layout.shape, scale, blocks(), "float32" if layout.dtype.itemsize <= 4 else "float64")
