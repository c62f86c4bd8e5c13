"""Reading a journal changes nothing of it, and finds what was written."""

from __future__ import annotations

import contextlib
import sqlite3
import threading
from pathlib import Path

import pytest

from coordinator.aggregator.journal import database, entries, reader, round_report, schema
from tests.fakes.journals import FACTS, with_array
from tests.unit.coordinator.aggregator.journal.conftest import (
    BASEL,
    ZURICH,
    nodes,
    outcomes,
    pushed,
    received,
)
from tests.unit.coordinator.aggregator.journal.damaged_journals import change, damages, insertion, played


def state_of(directory: Path) -> dict[str, tuple[int, bytes]]:
    """All files, with times and bytes."""
    return {
        str(path.relative_to(directory)): (
            path.stat().st_mtime_ns,
            path.read_bytes() if path.is_file() else b"",
        )
        for path in sorted(directory.rglob("*"))
    }


def test_what_happened_is_told_round_by_round(tmp_path: Path) -> None:
    """Batches with what became of each message; a restart where it was."""
    played(tmp_path)
    timeline = round_report.timeline(reader.read(tmp_path))
    assert [(event["entry"], event["what"]) for event in timeline] == [
        (1, "Nodes"),
        (2, "Batch"),
        (6, "Restart"),
        (7, "Batch"),
    ]
    first, second = timeline[1]["messages"], timeline[3]["messages"]
    assert [(m["cluster"], m["outcome"], m["verdict"], m["examples"]) for m in first] == [
        ("zurich", "Given", "Accepted", 3),
        ("basel", "Given", "Refused", None),
    ]
    assert first[0]["bytes"] > 100_000
    assert first[1]["detail"] == "NotFinite: NaN in layer 1"
    assert [(m["cluster"], m["outcome"]) for m in second] == [("zurich", "Came"), ("basel", "Waiting")]
    assert timeline[3]["round"] == 2


def test_late_replies_and_errors_are_told(tmp_path: Path) -> None:
    """The replies are: one after its batch was closed, one that replaces another message's reply, and one
    that is missing.
    """
    opened = database.Journal(tmp_path, FACTS)
    first, second = pushed("b1", "a"), pushed("b2", "c", BASEL.node, ZURICH.node, number=2)
    mine = entries.Outcome(message_id="b1-7", reply="b1-7")
    stands_in = entries.Outcome(message_id="b2-9", reply="b1-9")
    none = entries.Outcome(message_id="b2-7", code=1, reason="the deadline passed")
    for entry in (
        nodes(),
        first,
        received("b1-7"),
        entries.Closed(batch_id="b1", outcomes=(mine,)),
        second,
        received("b1-9", BASEL.node),
        entries.Closed(batch_id="b2", outcomes=(stands_in, none)),
    ):
        opened.append(entry)
    opened.close()
    _, first_batch, two = round_report.timeline(reader.read(tmp_path))
    assert [(m["outcome"], m["late"]) for m in first_batch["messages"]] == [
        ("Given", False),
        ("Missing", True),
    ]
    assert [(m["outcome"], m["detail"]) for m in two["messages"]] == [
        ("Given", "the late reply to b1-9 was used"),
        ("Error", "the deadline passed"),
    ]


def test_reading_changes_nothing(tmp_path: Path) -> None:
    """Neither a closed journal nor one that an aggregator has open: no file, no byte, no time."""
    played(tmp_path)
    for opened in (None, database.Journal(tmp_path, FACTS)):
        if opened is not None:
            opened.append(nodes())
            opened.commit()
        before = state_of(tmp_path)
        contents = reader.read(tmp_path)
        assert len(contents.lines) == (8 if opened is None else 9)
        assert damages(tmp_path) == []
        assert state_of(tmp_path) == before
        if opened is not None:
            opened.close()


def test_what_is_read_while_it_is_written_is_a_beginning_of_it(tmp_path: Path) -> None:
    """Also while SQLite moves its log into the index, again and again."""
    opened = database.Journal(tmp_path, FACTS)
    stop, appended = threading.Event(), 0

    def write() -> None:
        nonlocal appended
        with contextlib.closing(sqlite3.connect(tmp_path / schema.INDEX)) as mover:
            while not stop.is_set() and appended < 1000:
                opened.append(received(f"m{appended}"), bytes(20_000))
                opened.commit()
                appended += 1
                if not appended % 3:
                    mover.execute("pragma wal_checkpoint")

    writer = threading.Thread(target=write)
    writer.start()
    reads = 0
    try:
        while reads < 10:
            before = appended
            try:
                contents = reader.read(tmp_path)
            except reader.JournalUnreadableError:  # written to faster than it can be read; try again
                continue
            assert not contents.broken
            assert len(contents.lines) >= max(before, contents.committed)
            assert [line.number for line in contents.lines] == list(range(1, len(contents.lines) + 1))
            assert all(line.entry for line in contents.lines)
            reads += 1
    finally:
        stop.set()
        writer.join()
        opened.close()


def test_a_whole_journal_has_no_damage(tmp_path: Path) -> None:
    """Whether it is over or not."""
    played(tmp_path)
    assert damages(tmp_path) == []
    opened = database.Journal(tmp_path, FACTS)
    opened.drop_arrays()
    opened.close()
    assert damages(tmp_path) == []
    assert reader.read(tmp_path).facts[schema.DROPPED] == "the training is over"


def test_entries_that_a_later_version_wrote_are_named(tmp_path: Path) -> None:
    """`show` continues after such entries. Entries before a snapshot may be missing."""
    played(tmp_path)
    change(tmp_path, insertion('{"entry":"Summary","round":1}'))
    change(tmp_path, "delete from entries where number between 2 and 6")
    (finding,) = damages(tmp_path)
    assert "entry 9 (Summary) is of no kind that this version knows" in finding
    assert [event["what"] for event in round_report.timeline(reader.read(tmp_path))] == [
        "Nodes",
        "Batch",
        "Summary",
    ]


@pytest.mark.parametrize("content", [None, b"", b"no database at all" * 1000])
def test_what_is_no_journal_is_said(tmp_path: Path, content: bytes | None) -> None:
    if content is not None:
        (tmp_path / schema.INDEX).write_bytes(content)
    want = {None: "there is no journal", b"": "it is empty"}.get(content, "not a database")
    with pytest.raises(reader.JournalUnreadableError, match=want):
        reader.read(tmp_path)


def test_after_a_cut_numbers_go_on(tmp_path: Path) -> None:
    """So that a gap is always damage."""
    opened = database.Journal(tmp_path, FACTS)
    for index in range(4):
        opened.append(pushed(f"b{index}", "a"))
    opened.close()
    later = database.Journal(tmp_path, FACTS)
    later.cut(1)
    later.append(nodes())
    later.close()
    assert [line.number for line in reader.read(tmp_path).lines] == [1, 2]


def test_outcomes_that_were_fetched_one_by_one_are_told(tmp_path: Path) -> None:
    """An app that polls."""
    opened = database.Journal(tmp_path, FACTS)
    batch = pushed("b1", "a", waits=False)
    fetched = outcomes(batch)[:1]
    for entry in (nodes(), batch, received("b1-7"), entries.Pulled(outcomes=fetched, main=True)):
        opened.append(entry)
    opened.close()
    (message, second_message) = round_report.timeline(reader.read(tmp_path))[1]["messages"]
    assert (message["outcome"], second_message["outcome"]) == ("Given", "Waiting")


def test_a_snapshot_is_told_and_its_arrays_are_looked_at(tmp_path: Path) -> None:
    """What it stands for is no gap; a changed byte of it is damage."""
    journal = database.Journal(tmp_path, FACTS)
    journal.append(nodes())
    journal.append(pushed("b1", "a"))
    stored = with_array(journal, "of", b"z" * 80_000).arrays
    snapshot = entries.Snapshot(
        start=1, round=3, rounds=9, after=0, until=journal.read_position(), calls=0, messages=3, nodes=(),
        state_bytes=5, arrays=stored,
    )  # fmt: skip
    journal.compact(snapshot, b"state", {})
    journal.append(pushed("b2", "b", number=4))
    journal.close()
    contents = reader.read(tmp_path)
    timeline = round_report.timeline(contents)
    assert [event["what"] for event in timeline] == ["Snapshot", "Batch"]
    assert (timeline[0]["round"], timeline[0]["calls"], timeline[0]["bytes"] > 80_000) == (3, 2, True)
    assert damages(tmp_path) == []
    (segment,) = (tmp_path / schema.ARRAYS).iterdir()
    segment.write_bytes(segment.read_bytes()[:-1] + b"!")
    (damage,) = damages(tmp_path)
    assert "the snapshot is damaged" in damage


@pytest.mark.parametrize("at", [1e300, -1e300, 1e15])
def test_a_time_that_there_is_not_is_said_to_be_none(tmp_path: Path, at: float) -> None:
    """An entry whose checksum holds may say any number."""
    played(tmp_path)
    change(tmp_path, insertion(entries.write(entries.Resumed(at_unix=at))))
    assert round_report.timeline(reader.read(tmp_path))[-1]["at"] == "no time that there is"
    assert damages(tmp_path) == []
