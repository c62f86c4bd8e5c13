"""Finds damage in a journal. An aggregator and `hanse journal verify` run the same checks.

A crash, a power loss and a full disk cause no damage: SQLite discards an incomplete transaction, and an entry
is written only after its arrays are durable. So every finding means that durable bytes have changed.

Damage is never repaired: clients have acted on every entry, so dropping one could change the model.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Mapping

from coordinator.aggregator.journal import entries, reader, schema, segments
from federation.wire.streams import outbox


@dataclasses.dataclass(frozen=True, slots=True)
class Damage:
    """A reason why a training cannot resume from its journal.

    description: part of a sentence.
    entry: its number; 0 for the whole journal.
    may_be_intact: another version or a repaired disk may be able to read it.
    """

    description: str
    entry: int = 0
    may_be_intact: bool = False


def in_facts(facts: Mapping[str, str]) -> Iterator[Damage]:
    # A process may have died before it wrote these facts, and release 0.1.0 writes no identity.
    if "format" in facts and facts["format"] not in map(str, schema.FORMATS):
        readable = f"{schema.FORMATS[0]} to {schema.FORMATS[-1]}"
        yield Damage(f"its format is {facts['format']}, this version reads {readable}", may_be_intact=True)
    elif facts.get(schema.IDENTITY) not in (None, schema.identity(facts)):
        yield Damage("the name, uid or app of its training is not what was written")
    elif not facts.get(schema.ROUNDS, "1").isdecimal():
        yield Damage("its number of rounds is not what was written")
    elif schema.CUT in facts:
        yield Damage(facts[schema.CUT])


def in_index(journal: reader.Contents) -> Iterator[Damage]:
    # A snapshot leaves gaps in the numbers before it. They stay if the snapshot is discarded or unreadable.
    prefix = journal.facts.get(schema.PREFIX, "")
    has_discarded = outbox.history_of(prefix) != prefix
    compacted = max(
        (line.number for line in journal.lines if isinstance(line.entry, entries.Snapshot | None)), default=0
    )
    last = 0
    for line in journal.lines:
        if line.number != last + 1 and line.number > compacted and not has_discarded:
            yield Damage(_missing(last + 1, line.number - 1), line.number)
        last = line.number
        if not line.is_intact:
            yield Damage(f"entry {last} is not what was written, its checksum differs", last)
        elif line.entry is None:
            yield Damage(
                f"entry {last} ({line.kind or 'no kind'}) is of no kind that this version knows", last
            )
    if journal.broken:
        yield Damage(f"{schema.INDEX} is malformed: {journal.broken}")
    elif last < journal.committed:
        yield Damage(_missing(last + 1, journal.committed))
    elif not journal.facts and (journal.lines or journal.segments):
        yield Damage(f"{schema.INDEX} is missing or incomplete")


def in_arrays(journal: reader.Contents) -> Iterator[Damage]:
    """Read all arrays in segments. The checksum of an entry covers its other arrays."""
    if missing := journal.missing_segments():
        if schema.DROPPED not in journal.facts:
            remainder = f", and {len(missing) - 1} more" if len(missing) > 1 else ""
            yield Damage(f"{segments.name_of(missing[0])} is missing{remainder}")
        return
    for line in journal.lines:
        owner = (
            f"the reply to {line.entry.message_id}"
            if isinstance(line.entry, entries.Received)
            else "the snapshot"
        )
        try:
            if why := next(filter(None, (_difference(journal, array) for array in line.arrays)), ""):
                yield Damage(f"{owner} is damaged, {why}", line.number)
        except OSError as error:
            yield Damage(f"{owner} cannot be read: {error}", line.number, may_be_intact=True)


def _difference(journal: reader.Contents, array: entries.StoredArray) -> str:
    """Return what is wrong with the bytes of an array; empty if they are correct. Raises: OSError."""
    name = segments.name_of(array.segment)
    if (missing_bytes := array.offset + array.length - journal.segments[array.segment]) > 0:
        return f"{name} ends {missing_bytes} bytes too early"
    digest = segments.digest_range(journal.directory / schema.ARRAYS / name, array.offset, array.length)
    return "" if digest == array.digest else f"{name} holds other bytes than were received"


def _missing(first: int, last: int) -> str:
    return f"entry {first} is missing" if first == last else f"entries {first} to {last} are missing"
