"""Reads masked replies, and computes the average or the sum of each array."""

from __future__ import annotations

import dataclasses
import itertools
import math
import pathlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TypeVar

import numpy as np
from flwr.app import Array, Message, RecordDict

from federation.flower import arrays as flower_arrays
from federation.flower import messages as flower_messages
from federation.flower import serialising
from federation.masks import keys, messages, ring, rules, unmasking
from federation.system import durable
from federation.wire.encoding import codec, digests, npy

_Answer = TypeVar("_Answer", bound=messages.Message)


@dataclasses.dataclass(frozen=True)
class Slot:
    """One masked array.

    dtype: of its average or sum.
    is_whole: the clients' values are integers.
    model: the array from which the clients' changes count; None: from zero.
    """

    record: str
    name: str
    dtype: str
    shape: tuple[int, ...]
    scale: ring.Scale
    is_whole: bool
    is_summed: bool = False
    model: ring.Source | None = dataclasses.field(default=None, compare=False)

    def model_blocks(self) -> Iterator[ring.Values]:
        if self.model is not None:
            return ring.blocks(self.model)
        size = math.prod(self.shape)
        return (np.zeros(min(ring.BLOCK, size - start)) for start in range(0, size, ring.BLOCK))


@dataclasses.dataclass(frozen=True)
class Update:
    reply: Message
    receipt: messages.Receipt
    arrays: dict[Slot, ring.Source]

    @property
    def layout(self) -> frozenset[Slot | int]:
        """Its masked arrays, or the positions of its masked metrics. Only equal layouts add up."""
        if isinstance(self.receipt, messages.MetricsReceipt):
            return frozenset(range(len(self.receipt.sums)))
        return frozenset(self.arrays)


def answer_in(reply: Message, kind: type[_Answer]) -> _Answer:
    """Return the answer of secure aggregation in a reply. Raises: StepRefusedError."""
    record = reply.content.get(messages.RECORD) if reply.has_content() else None
    return messages.parse(kind, None if record is None else record.get(messages.FIELD))


def capability_in(reply: Message) -> messages.Capability:
    """Return what a gate states beside its Identity. A newer gate may be able to do more."""
    record = reply.content.get(messages.RECORD)
    stated = None if record is None else record.get(messages.CAPABILITY_FIELD)
    number = stated if isinstance(stated, int) else 0
    return messages.Capability(min(max(number, 0), max(messages.Capability)))


def read(reply: Message, sent: codec.OutgoingMessage, current: rules.Round, gate_key: bytes) -> Update:
    """Check a masked reply against the message that it answers, and return its update.

    Raises: StepRefusedError.
    """
    plan = messages.plan_in(sent.header)
    of_arrays = messages.Receipt if plan is None else messages.PlannedReceipt
    receipt = answer_in(reply, messages.MetricsReceipt if current.grid.metrics else of_arrays)
    if not keys.is_signed(gate_key, current.digest, receipt.signature):
        raise messages.StepRefusedError("its update was not masked for this round")
    if isinstance(receipt, messages.MetricsReceipt):
        if len(receipt.sums) not in (0, len(current.grid.metrics)):
            raise messages.StepRefusedError("its reply has other metrics than it has offered")
        return Update(reply, receipt, {})
    received = {
        (record, name): flower_arrays.bytes_of(array)
        for record, arrays in reply.content.array_records.items()
        for name, array in arrays.items()
    }
    masked = set(receipt.masked)
    slots = list(_sent_slots(sent, received, masked, current.grid, plan))
    if isinstance(receipt, messages.PlannedReceipt) and plan is not None and plan.has_own_arrays:
        slots += _own_slots(received, slots, receipt.own_types, current.grid)
    for slot in slots:
        layout = ring.layout_of(received[slot.record, slot.name])
        if (layout.dtype, layout.shape) != (slot.scale.dtype, slot.shape):
            raise messages.StepRefusedError(f"its array {slot.name[:100]} is not masked")
    return Update(reply, receipt, {slot: received[slot.record, slot.name] for slot in slots})


def _sent_slots(
    sent: codec.OutgoingMessage,
    received: Mapping[tuple[str, str], ring.Source],
    masked: set[int],
    grid: ring.Grid,
    plan: messages.Plan | None,
) -> Iterator[Slot]:
    """Yield the masked arrays whose names and shapes the hub has chosen."""
    if plan is not None and plan.has_only_own_arrays:
        return
    entries = ((record.name, entry) for record in sent.header.records for entry in record.arrays.entries)
    for position, (record, entry) in enumerate(entries):
        if (record, entry.name) not in received:
            raise messages.StepRefusedError(f"its reply lacks array {entry.name[:100]}")
        if position not in masked:
            continue
        model = sent.arrays[entry.digest]
        layout = ring.layout_of(model)
        is_whole = layout.dtype.kind != "f"
        if plan is None or plan.has_model:
            dtype, scale = (
                "float64" if is_whole else layout.dtype.name,
                grid.scale(layout.dtype, layout.shape),
            )
            yield Slot(record, entry.name, dtype, layout.shape, scale, is_whole=is_whole, model=model)
        else:
            scale = grid.sum_scale(layout.dtype)
            yield Slot(record, entry.name, "int64", layout.shape, scale, is_whole=True, is_summed=True)


def _own_slots(
    received: Mapping[tuple[str, str], ring.Source],
    model: Sequence[Slot],
    own_types: Sequence[str],
    grid: ring.Grid,
) -> list[Slot]:
    """Return the arrays that the app has chosen. All must be masked."""
    of_model, model_records = {(slot.record, slot.name) for slot in model}, {slot.record for slot in model}
    own_names = [names for names in received if names not in of_model]
    if len(own_names) != len(own_types):
        raise messages.StepRefusedError("its reply has arrays that are not masked")
    slots = []
    for (record, name), own_type in zip(own_names, own_types, strict=True):
        shape, is_whole = ring.layout_of(received[record, name]).shape, own_type == "int64"
        if record in model_records:
            dtype = "float64" if is_whole else own_type
            slots.append(Slot(record, name, dtype, shape, grid.added_scale(), is_whole=is_whole))
        else:
            scale = grid.sum_scale(np.dtype(own_type))
            slots.append(Slot(record, name, own_type, shape, scale, is_whole=is_whole, is_summed=True))
    return slots


def combined(
    updates: Sequence[Update],
    masks: Sequence[ring.Mask],
    weight: int,
    spool_directory: pathlib.Path | None,
    on_sum: Callable[[Slot, ring.Values], None] = lambda slot, steps: None,
) -> dict[Slot, Array]:
    """Return the average or the sum of each masked array. All updates must have the same slots.

    weight: of all updates together.
    on_sum: sees each block of an unmasked sum, in steps.
    """

    def blocks(slot: Slot) -> Iterator[bytes]:
        masker = ring.Masker(masks, slot.record, slot.name, slot.shape, slot.scale)
        sums = unmasking.sums([update.arrays[slot] for update in updates], masker)
        for total, before in zip(sums, slot.model_blocks(), strict=True):
            on_sum(slot, total.view(slot.scale.signed))
            if slot.is_summed:
                yield ring.to_sum(total, slot.scale).astype(slot.dtype).tobytes()
            else:
                yield ring.to_average(total, before, weight, slot.scale).astype(slot.dtype).tobytes()

    slots = updates[0].arrays
    if spool_directory is not None and sum(map(len, slots.values())) >= flower_arrays.SPOOL_FROM_BYTES:
        try:
            file = flower_arrays.SpoolFile(spool_directory)
            return {slot: _array(slot, blocks(slot), file) for slot in slots}
        except OSError as error:
            if not durable.is_full(error):
                raise
    return {slot: _array(slot, blocks(slot), None) for slot in slots}


def _array(slot: Slot, blocks: Iterator[bytes], file: flower_arrays.SpoolFile | None) -> Array:
    dtype = np.dtype(slot.dtype)
    head = serialising.header_of(dtype, slot.shape)
    if file is None:
        return Array(slot.dtype, slot.shape, npy.SERIALIZATION, b"".join((head, *blocks)))
    region = file.allocate(len(head) + math.prod(slot.shape) * dtype.itemsize)
    hasher, position = digests.start(), 0
    for block in itertools.chain([head], blocks):
        region.write(position, block)
        hasher.update(block)
        position += len(block)
    digest = hasher.digest(digests.DIGEST_BYTES)
    return flower_arrays.SpooledArray(slot.dtype, slot.shape, npy.SERIALIZATION, region, digest)


def with_arrays(reply: Message, arrays: Mapping[Slot, Array]) -> Message:
    """Return a reply without its Receipt, and with these arrays in place of the masked ones."""
    content = RecordDict({name: record for name, record in reply.content.items() if name != messages.RECORD})
    records = content.array_records
    for slot, array in arrays.items():
        records[slot.record][slot.name] = array
    return flower_messages.with_content(reply, content)
