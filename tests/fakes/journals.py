"""Opens journals and writes entries with arrays."""

from __future__ import annotations

from pathlib import Path

from coordinator.aggregator.journal import database, entries, segments, spares
from federation.wire.encoding import digests
from tests.unit.coordinator.aggregator.journal.conftest import ZURICH, closed, pushed, received

FACTS = {"training": "cardiology/hospitals", "uid": "uid-3"}


def again(directory: Path) -> list[entries.Any]:
    """What the next process finds."""
    opened = database.Journal(directory, FACTS)
    opened.close()
    return [entry for entry, _ in opened.recovered]


def add_round(
    journal: database.Journal, number: int, *, fingerprint: str = "same", reply_bytes: int = 20_000, **fields
) -> None:
    """Write the three entries of a round with one client. fields: further ones of its batch."""
    batch = pushed(f"b-{2 * number}", fingerprint, ZURICH.node, number=number).model_copy(update=fields)
    for entry in (
        batch,
        with_array(journal, batch.messages[0].message_id, bytes(reply_bytes)),
        closed(batch),
    ):
        journal.append(entry)
    journal.commit()


def add_spare(journal: database.Journal, number: int, start: int = 1, yielding_doubt: str = "") -> None:
    """Write a spare with one array for all entries until now, in a start of nine rounds."""
    (region,) = journal.segments.allocate_apart([100])
    region.write(0, bytes(100))
    state = f"state of {number}".encode()
    snapshot = entries.Snapshot(
        start=start,
        round=number,
        rounds=9,
        after=0,
        until=journal.read_position(),
        calls=0,
        messages=2 * number + 1,
        nodes=(ZURICH,),
        state_bytes=len(state),
        arrays=stored(region, "", bytes(100)).arrays,
    )
    spare = spares.Spare(snapshot=snapshot, late_messages={}, yielding_doubt=yielding_doubt)
    journal.add_spare(spare, state, frozenset())


def with_array(journal: database.Journal, message_id: str, data: bytes) -> entries.Received:
    region = journal.segments.allocate(len(data))
    region.write(0, data)
    return stored(region, message_id, data)


def stored(region: segments.Region, message_id: str, data: bytes) -> entries.Received:
    """A reply whose only array is in this segment."""
    array = entries.StoredArray(
        digest=digests.digest(data).hex(), segment=region.number, offset=region.offset, length=len(data)
    )
    return received(message_id).model_copy(update={"arrays": (array,)})
