"""Computes the digests by which the journal recognizes a message that the app sends again after a restart.

The *fingerprint* covers the whole content. The *outline* ignores the stamps in the message's config (see
`stamps`), so it stays the same if the app names its run after the time. Arrays, nodes and all other values
are part of both.
"""

from __future__ import annotations

import itertools
import zlib
from collections.abc import Callable, Iterator

from coordinator.aggregator.journal import replay
from coordinator.aggregator.resume import stamps
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import digests

MAXIMUM_PARTS = 64
"""How many parts of a message the journal knows by name, to say which one differs after a restart."""

MAXIMUM_LIST_ITEMS = 16
"""A longer list of strings is a vocabulary or a table's header, and is not searched for stamps."""

_PART_CHARACTERS = 80
_HANSES_RECORDS = "hanse."
"""These carry keys and labels of secure aggregation, which must be exactly equal."""


def describe_call(node: int, header: pb.MessageHeader, is_known: Callable[[str], bool]) -> replay.Call:
    """Return what the journal records and compares of a message.

    Args:
        node: The recipient.
        header: The message without its arrays' bytes.
        is_known: Whether a string is the same in every process, although it may look like a stamp.
    """
    checksums = compute_checksums(header)
    if next(list_stamped(header), None) is None:
        return replay.Call(node, fingerprint(header), checksums)
    masked = pb.MessageHeader()
    masked.CopyFrom(header)
    stamped_parts = set()
    for name, value in list_stamped(masked):
        texts = [text for text in _list_texts(value) if stamps.has_stamp(text)]
        if not texts or not all(map(is_known, texts)):
            stamped_parts.add(name)
        value.text = repr([stamps.mask(text) for text in _list_texts(value)])
    return replay.Call(node, fingerprint(header), checksums, fingerprint(masked), frozenset(stamped_parts))


def fingerprint(header: pb.MessageHeader) -> str:
    """Return the digest of a message's content: its type, its values, and the digests of its arrays.

    Its id, times and group are not included, because they differ in each run.
    """
    stable_header = pb.MessageHeader(
        destination_node_id=header.destination_node_id,
        message_type=header.message_type,
        records=header.records,
        has_content=header.has_content,
    )
    return digests.digest(stable_header.SerializeToString(deterministic=True)).hex()


def compute_checksums(header: pb.MessageHeader) -> dict[str, int]:
    """Return the CRC-32 of a message's first parts by name: of each value, and of each record of arrays."""
    parts = itertools.islice(_list_parts(header), MAXIMUM_PARTS)
    return {name: zlib.crc32(content) for name, content in parts}


def _list_parts(header: pb.MessageHeader) -> Iterator[tuple[str, bytes]]:
    for record in header.records:
        if record.HasField("arrays"):
            yield record.name[:_PART_CHARACTERS], record.SerializeToString(deterministic=True)
        for entry in (*record.config.entries, *record.metrics.entries):
            yield _name_part(record, entry), entry.SerializeToString(deterministic=True)


def _name_part(record: pb.Record, entry: pb.NamedValue) -> str:
    return f"{record.name}[{entry.name!r}]"[:_PART_CHARACTERS]


def list_stamped(header: pb.MessageHeader) -> Iterator[tuple[str, pb.Value]]:
    """Yield the name and the value of each entry of the app's configs that has a stamp."""
    for record in header.records:
        if record.name.startswith(_HANSES_RECORDS):
            continue
        for entry in record.config.entries:
            value = entry.value
            is_time = stamps.is_unix_time(value.integer or value.real)
            if is_time or any(map(stamps.has_stamp, _list_texts(value))):
                yield _name_part(record, entry), value


def _list_texts(value: pb.Value) -> list[str]:
    if value.HasField("text"):
        return [value.text]
    return list(value.list.texts) if len(value.list.texts) <= MAXIMUM_LIST_ITEMS else []
