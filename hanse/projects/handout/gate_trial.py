"""Puts the forms of a simulation's replies through the gate's own code, to find what a rule loses."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator

import numpy as np

from edge_agent.client.replies import forms
from edge_agent.gate.filtering import drafts, reading
from edge_agent.gate.filters import replies
from federation.api import sentences
from federation.api.owner_rules import release as api
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, digests, npy

_SAMPLES = {
    forms.Kind.INTEGER: pb.Value(integer=0),  # as a status, it means success
    forms.Kind.REAL: pb.Value(real=0.5),
    forms.Kind.LIST: pb.Value(list=pb.ValueList()),
    forms.Kind.BOOLEAN: pb.Value(boolean=False),
    forms.Kind.TEXT: pb.Value(text=""),
    forms.Kind.BYTES: pb.Value(data=b""),
}


@dataclasses.dataclass(frozen=True)
class _Zeros:
    """The bytes of an array of zeros, which take no memory."""

    head: bytes
    size_bytes: int

    def __len__(self) -> int:
        return len(self.head) + self.size_bytes

    def read(self, position: int, length: int) -> bytes:
        return self.head[position : position + length].ljust(length, b"\0")


def read_numbers(form: forms.Form) -> dict[str, float]:
    """Return a sample of each metric in a reply, under the name by which a rule lists it."""
    method = reading.read_legacy_method(_build_message(form.message_type, form.sent).header)
    numbers = reading.read_metrics(_build_reply(form).header, method)
    return {name: number for name, number in numbers.items() if name != api.EXAMPLES_METRIC}


def find_loss(form: forms.Form, release: api.Release) -> str:
    """Return why the ServerApp would not get the reply as the app sent it; empty if it would.

    The count of examples, lists and the digits of numbers do not count, because a handout prints those.
    """
    message, reply = _build_message(form.message_type, form.sent), _build_reply(form)
    try:
        request = reading.read_request(message, release, examples=1, is_last_round=True, filter_names=())
        released = drafts.draft_reply(request, reading.read_reply(request, reply)).header
    except replies.Stopped as error:
        return f"the gate would stop the reply to a {form.message_type} message: {error}"
    changes = (*_compare_arrays(form, released), *_compare_values(form, released))
    return f"in the reply to a {form.message_type} message, the gate would {changes[0]}" if changes else ""


def list_conversions(form: forms.Form) -> list[tuple[str, np.dtype[np.generic], np.dtype[np.generic]]]:
    """Return each array that the type of the hub's array cannot hold exactly, with both types."""
    hub_types = {name: array.dtype for _, name, array in forms.list_arrays(form.sent)}
    return [
        (name, np.dtype(array.dtype), np.dtype(hub_types[name]))
        for _, name, array in forms.list_arrays(form.arrays)
        if array.dtype and hub_types.get(name) and not np.can_cast(array.dtype, hub_types[name])
    ]


def _compare_arrays(form: forms.Form, released: pb.MessageHeader) -> Iterator[str]:
    sent = {(record, name) for record, name, _ in forms.list_arrays(form.arrays)}
    arriving = {(record.name, entry.name) for record in released.records for entry in record.arrays.entries}
    added_records = {name: record for record, name in arriving - sent}
    for record, names in _group(sent - arriving).items():
        if hub_record := added_records.get(names[0]):
            yield f'rename the record "{record}" to "{hub_record}"; use that name in the reply'
        else:
            yield (
                f'drop {_quote(names)} from the record "{record}", because arrays leave only in replies to '
                "train messages, and only if the hub has sent them; send arrays of those names and shapes"
            )
    for record, names in _group(arriving - sent).items():
        yield (
            f'add the hub\'s own {_quote(names)} in the record "{record}", because a reply has all arrays of '
            "its message; return those arrays too"
        )
    for name, own_type, hub_type in list_conversions(form):
        if hub_type.kind != "f" and not np.can_cast(own_type, hub_type, "same_kind"):
            yield f'convert "{name}" from {own_type} to the hub\'s {hub_type}; send it as {own_type}'


def _compare_values(form: forms.Form, released: pb.MessageHeader) -> Iterator[str]:
    arriving = {
        (record.name, entry.name)
        for record in released.records
        for entry in (*record.metrics.entries, *record.config.entries)
    }
    kinds = {
        (record, name): kind
        for record, entries in (form.metrics | form.configs).items()
        for name, kind in entries.items()
        if kind is not forms.Kind.LIST
    }
    for record, names in _group(kinds.keys() - arriving).items():
        if record in form.metrics and (moved := [other for other, name in arriving if name == names[0]]):
            yield f'rename the record "{record}" to "{moved[0]}"; use that name in all replies'
        else:
            yield (
                f'drop {_quote(names)} from the record "{record}", because only up to '
                f"{api.MAXIMUM_METRIC_NAMES:,} integers and floats leave, as metrics; report them as such"
            )


def _group(entries: set[tuple[str, str]]) -> dict[str, list[str]]:
    names: dict[str, list[str]] = {}
    for record, name in sorted(entries):
        names.setdefault(record, []).append(name)
    return names


def _quote(names: list[str]) -> str:
    return sentences.listed([f'"{sentences.bounded(name, 60)}"' for name in names], 3)


def _build_reply(form: forms.Form) -> codec.OutgoingMessage:
    reply = _build_message(form.message_type, form.arrays)
    for field, records in (("metrics", form.metrics), ("config", form.configs)):
        for record, kinds in records.items():
            entries = [pb.NamedValue(name=name, value=_SAMPLES[kind]) for name, kind in kinds.items()]
            getattr(reply.header.records.add(name=record), field).entries.extend(entries)
    return reply


def _build_message(message_type: str, arrays: forms.Arrays) -> codec.OutgoingMessage:
    header = pb.MessageHeader(message_id="trial", message_type=message_type, has_content=True)
    sources: dict[bytes, codec.Buffer | codec.ByteSource] = {}
    for record, entries in arrays.items():
        stored = header.records.add(name=record, arrays=pb.Arrays()).arrays
        for name, array in entries.items():
            head = drafts.make_npy_header(np.dtype(array.dtype), array.shape) if array.dtype else b""
            digest = digests.digest(repr(array).encode())
            sources[digest] = source = _Zeros(head, array.size_bytes)
            serialization = npy.SERIALIZATION if array.dtype else ""
            stored.entries.add(
                name=name, serialization=serialization, digest=digest, length_bytes=len(source)
            )
    return codec.OutgoingMessage(header, sources)
