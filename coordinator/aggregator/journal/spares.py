"""The format of a spare: a snapshot that is stored next to the replies, and replaces them only when needed.

A spare is a fact that points into a segment, so it needs neither a table nor a kind of entry of its
own. That segment has the spare's description, followed by the snapshot's attachment. Like the replies, it
is therefore deleted when the training ends.

A segment may have been deleted and its number reused, and a retry or `RestartRound` changes
entries. Neither is damage: a spare that no longer matches its digests or its entries is ignored.
"""

from __future__ import annotations

import contextlib
import dataclasses
import sqlite3
from collections.abc import Iterator, Mapping
from pathlib import Path

from coordinator.aggregator.journal import entries, schema, segments
from federation.wire.encoding import digests


class Spare(entries.Entry):
    """A snapshot that has not replaced any entry yet."""

    snapshot: entries.Snapshot
    late_messages: dict[str, tuple[str, str]]
    yielding_doubt: str
    """Why the replies are kept, if the spare may replace them when the volume runs short; otherwise empty."""


class _Description(entries.Entry):
    spare: Spare
    entries_digest: str
    attachment_digest: str
    attachment_bytes: int


@dataclasses.dataclass(frozen=True)
class StoredSpare:
    """A spare, and where it is."""

    spare: Spare
    description: entries.StoredArray
    attachment: entries.StoredArray
    entries_digest: str
    """Of the entries that it would replace, as they were when it was written."""

    @property
    def places(self) -> tuple[entries.StoredArray, ...]:
        return self.description, self.attachment, *entries.stored_in(self.spare.snapshot)

    @property
    def fact(self) -> tuple[str, str]:
        return name_fact(self.spare.snapshot.start), self.description.model_dump_json()


def name_fact(start: int) -> str:
    """Each start of a strategy has at most one spare."""
    return f"{schema.SPARE}{start}"


def digest_entries(index: sqlite3.Connection, snapshot: entries.Snapshot) -> str:
    """Return the digest of the entries that a snapshot covers. Raises: sqlite3.Error."""
    rows = index.execute(
        "select number, checksum from entries where number > ? and number <= ? order by number",
        (snapshot.after, snapshot.until),
    )
    return digests.digest(repr(rows.fetchall()).encode()).hex()


def write(store: segments.Segments, spare: Spare, attachment: bytes, entries_digest: str) -> StoredSpare:
    """Write a spare's description and attachment to a new segment, without syncing it. Raises: OSError."""
    description = _Description(
        spare=spare,
        entries_digest=entries_digest,
        attachment_digest=digests.digest(attachment).hex(),
        attachment_bytes=len(attachment),
    )
    encoded = description.model_dump_json().encode()
    (region,) = store.allocate_apart([len(encoded) + len(attachment)])
    try:
        region.write(0, encoded + attachment)
    except OSError:
        store.drop([region.number])
        raise
    place = entries.StoredArray(
        digest=digests.digest(encoded).hex(), segment=region.number, offset=region.offset, length=len(encoded)
    )
    return _locate(description, place)


def read_all(directory: Path, facts: Mapping[str, str]) -> Iterator[StoredSpare]:
    """Yield the spares whose descriptions are intact. `is_intact` checks the rest of their bytes."""
    for name, value in facts.items():
        if name.startswith(schema.SPARE):
            with contextlib.suppress(OSError, ValueError):
                place = entries.StoredArray.model_validate_json(value)
                if _has_digest(directory, place):
                    yield _locate(_Description.model_validate_json(read_bytes(directory, place)), place)


def is_intact(directory: Path, stored: StoredSpare) -> bool:
    """Whether all bytes of a spare are as they were written. This reads its arrays and files."""
    try:
        return all(_has_digest(directory, place) for place in stored.places)
    except OSError:
        return False


def read_bytes(directory: Path, place: entries.StoredArray) -> bytes:
    """Raises: OSError."""
    with _find_segment(directory, place).open("rb") as file:
        file.seek(place.offset)
        return file.read(place.length)


def _has_digest(directory: Path, place: entries.StoredArray) -> bool:
    path = _find_segment(directory, place)
    if place.offset + place.length > path.stat().st_size:
        return False
    return segments.digest_range(path, place.offset, place.length) == place.digest


def _find_segment(directory: Path, place: entries.StoredArray) -> Path:
    return directory / schema.ARRAYS / segments.name_of(place.segment)


def _locate(description: _Description, place: entries.StoredArray) -> StoredSpare:
    attachment = entries.StoredArray(
        digest=description.attachment_digest,
        segment=place.segment,
        offset=place.offset + place.length,
        length=description.attachment_bytes,
    )
    return StoredSpare(description.spare, place, attachment, description.entries_digest)
