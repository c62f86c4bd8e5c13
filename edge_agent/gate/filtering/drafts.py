"""Builds each byte that leaves, from the hub's message, the rule and the filtered values. Pure."""

from __future__ import annotations

import contextlib
import dataclasses
import io
import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import numpy as np
import numpy.typing as npt

from edge_agent.gate.filtering import notices, reading
from edge_agent.gate.filters import replies
from federation.api.owner_rules import release as api
from federation.api.text import globs
from federation.masks import messages as mask_messages
from federation.wire import hanse_pb2 as pb
from federation.wire import limits
from federation.wire.encoding import codec
from federation.wire.streams import outbox

WITHHELD = api.WITHHELD
"""All that the hub learns about a cause that the app or the data can influence."""


@dataclasses.dataclass(frozen=True, slots=True)
class Draft:
    """A message whose arrays are computed while it is written to disk, which sets digests and lengths.

    contents: the serialised bytes of each of `codec.entries_of(header)`. They are read once, in order.
    """

    header: pb.MessageHeader
    contents: Sequence[Iterable[codec.Buffer]] = ()


def make_reply_header(message: pb.MessageHeader) -> pb.MessageHeader:
    """Return the header of the reply to a message, with neither content nor error."""
    return pb.MessageHeader(
        message_id=outbox.reply_id(message.message_id),
        reply_to_message_id=message.message_id,
        run_id=message.run_id,
        source_node_id=message.destination_node_id,
        destination_node_id=message.source_node_id,
        group_id=message.group_id,
        message_type=message.message_type,
        created_at=message.created_at,
        ttl_seconds=message.ttl_seconds,
    )


def draft_error(message: pb.MessageHeader, error: Exception) -> Draft:
    """Return the error reply that leaves in place of a stopped one."""
    is_withheld = not isinstance(error, replies.Refused)
    cause = WITHHELD if is_withheld else str(error)
    header = make_reply_header(message)
    reason = f"the gate stopped the reply: {cause}"
    header.error.CopyFrom(
        pb.MessageError(code=api.STOPPED_CODE, reason=reason, has_reason=True, is_withheld=is_withheld)
    )
    return Draft(header)


def draft_reply(request: reading.Request, reply: replies.Reply) -> Draft:
    """Return the reply as Flower's strategies expect it. Arrays that may not leave have the hub's values."""
    message = request.message
    header = make_reply_header(message.header)
    header.has_content = True
    header.filters.extend(reply.passed)
    method = reading.read_legacy_method(message.header)
    released = {(array.record, array.name): array for array in reply.arrays}
    contents: list[Iterable[codec.Buffer]] = []
    for record in message.header.records if reading.is_training(message.header) else ():
        if not record.HasField("arrays"):
            continue
        name = "fitres.parameters" if record.name == "fitins.parameters" else record.name
        header.records.add(name=name, arrays=record.arrays)
        for entry in record.arrays.entries:
            array = released.get((record.name, entry.name))
            contents.append(read_chunks(message.arrays[entry.digest]) if array is None else _serialise(array))
    metrics = request.select_released(reply.metrics)
    is_private = "privacy" in reply.passed
    if not is_private:  # the rule chooses the type, which could otherwise carry a bit
        for name in metrics.keys() & {*(request.release.integer_metrics or ())}:
            metrics[name] = round(metrics[name])
    header.notices.extend(notices.check_form(request, metrics, is_private=is_private))
    if is_private:
        header.notices.extend(notices.check_private_update(reply.arrays))
        header.metric_noise.extend(reply.noisy_metrics.scales if reply.noisy_metrics else ())
    # A notice about values that masks hide would tell the hub something about this one edge.
    if request.masked_round is None and not {"masks", "privacy"} & set(reply.passed):
        header.notices.extend(notices.check_values(request.release, reply.arrays, _read_changes))
    if method is None:
        values = _to_values({**metrics, api.EXAMPLES_METRIC: request.examples})
        header.records.add(name=request.release.metric_record, metrics=values)
        return Draft(header, contents)
    if method == "evaluate":
        header.records.add(
            name="evaluateres.loss", metrics=_to_values({"loss": float(metrics.pop("loss", math.nan))})
        )
        if reading.OLDER_LOSS_METRIC in metrics:
            metrics["loss"] = metrics.pop(reading.OLDER_LOSS_METRIC)
    header.records.add(
        name=f"{method}res.num_examples", metrics=_to_values({"num_examples": request.examples})
    )
    header.records.add(name=f"{method}res.metrics", config=_to_values(metrics))
    status = header.records.add(name=f"{method}res.status", config=_to_values({"code": 0}))
    status.config.entries.add(name="message", value=pb.Value(text="Success"))
    return Draft(header, contents)


def count_content_bytes(reply: codec.OutgoingMessage, release: api.Release) -> int:
    """Return the bytes of a reply's values that come from the app. The rest is overhead, such as names."""
    arrays = (
        entry.length_bytes - reading.open_array(reply, entry)[0].start
        for entry in codec.entries_of(reply.header)
        if any(globs.matches(pattern, entry.name) for pattern in release.arrays)
    )
    entries = (
        entry
        for record in reply.header.records
        if record.name not in reading.OLDER_STATUS_RECORDS
        for entry in (*record.metrics.entries, *record.config.entries)
    )
    integers = {*(release.integer_metrics or ())} - {api.EXAMPLES_METRIC}
    metric_count = sum(entry.value.HasField("real") or entry.name in integers for entry in entries)
    if reading.is_evaluation(reply.header) and (receipt := mask_messages.text_in(reply.header)):
        with contextlib.suppress(mask_messages.StepRefusedError):  # another kind of receipt has no values
            metric_count += len(mask_messages.parse(mask_messages.MetricsReceipt, receipt).sums)
    return sum(arrays) + 8 * metric_count


def _to_values(numbers: Mapping[str, float]) -> pb.Values:
    values = pb.Values()
    for name, number in numbers.items():
        value = pb.Value(integer=number) if isinstance(number, int) else pb.Value(real=number)
        values.entries.add(name=name, value=value)
    return values


def read_chunks(source: codec.Buffer | codec.ByteSource) -> Iterator[codec.Buffer]:
    for position in range(0, len(source), limits.CHUNK_BYTES):
        yield codec.slice_of(source, position, min(limits.CHUNK_BYTES, len(source) - position))


def make_npy_header(dtype: np.dtype[Any], shape: tuple[int, ...]) -> bytes:
    """Return the bytes that numpy writes before the values of an array in C order."""
    file = io.BytesIO()
    np.lib.format.write_array_header_1_0(file, {"descr": dtype.str, "fortran_order": False, "shape": shape})
    return file.getvalue()


def _serialise(array: replies.Array) -> Iterator[bytes]:
    yield make_npy_header(array.dtype, array.shape)
    yield from (block.tobytes() for block in _convert_blocks(array))


def _read_changes(array: replies.Array) -> Iterator[replies.Block]:
    for span, block in zip(array.spans(), _convert_blocks(array), strict=True):
        yield block.astype(np.float64) - array.sent(*span)


def _convert_blocks(array: replies.Array) -> Iterator[npt.NDArray[Any]]:
    """Yield an array in the hub's type. Values beyond the type's range become its nearest."""
    lowest, highest = _find_range(array.dtype)
    for span in array.spans():
        block = array.values(*span)
        if not np.isfinite(block).all():
            raise replies.Stopped(
                f"array {array.name} has values that are not finite", replies.Cause.NOT_FINITE
            )
        if array.is_integer:  # toward the hub's value, so that a clipped change does not grow
            sent = array.sent(*span)
            block = sent + np.trunc(block - sent)
        yield np.clip(block, lowest, highest).astype(array.dtype)


def _find_range(dtype: np.dtype[Any]) -> tuple[float, float]:
    if dtype.kind == "b":
        return 0.0, 1.0
    if dtype.kind == "f":
        return float(np.finfo(dtype).min), float(np.finfo(dtype).max)
    bounds = np.iinfo(dtype)
    # The largest integer of 64 bits is rounded up as a float.
    return float(bounds.min), math.nextafter(bounds.max, 0) if dtype.itemsize == 8 else float(bounds.max)
