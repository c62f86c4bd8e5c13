"""A journal deletes what nothing needs, and only that, whatever fails meanwhile."""

from __future__ import annotations

import contextlib
import functools
import os
import sqlite3
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from coordinator.aggregator.journal import database, entries, errors, lock, reader, removal, retention, schema
from tests.fakes import failing, power, system_calls
from tests.fakes.journals import FACTS, again, stored, with_array
from tests.unit.coordinator.aggregator.journal.conftest import (
    ZURICH,
    closed,
    nodes,
    pushed,
    received,
)
from tests.unit.coordinator.aggregator.journal.journal_snapshots import snapshot

DATA = b"x" * 20_000
BATCH = pushed("b1", "a", ZURICH.node)


@pytest.fixture
def journal(tmp_path: Path) -> Iterator[database.Journal]:
    """A journal with one round, whose reply is in segment 1."""
    with contextlib.closing(database.Journal(tmp_path, FACTS)) as opened:
        for entry in (BATCH, with_array(opened, "b1-7", DATA), closed(BATCH)):
            opened.append(entry)
        opened.commit()
        yield opened


def snapshot_in_segment_2(journal: database.Journal) -> entries.Snapshot:
    (region,) = journal.segments.allocate_apart([len(DATA)])
    region.write(0, DATA)
    return snapshot(1, 0, journal.read_position(), 2).model_copy(
        update={"arrays": stored(region, "", DATA).arrays}
    )


@contextlib.contextmanager
def without_space(monkeypatch: pytest.MonkeyPatch, directory: Path) -> Iterator[database.Journal]:
    """Open a journal whose index cannot grow."""
    connect = sqlite3.connect

    def connect_to_full_disk(*arguments: Any, **options: Any) -> sqlite3.Connection:
        connection = connect(*arguments, **options)
        connection.execute("pragma max_page_count = 1")  # SQLite raises it to the current size
        return connection

    monkeypatch.setattr(sqlite3, "connect", connect_to_full_disk)
    with contextlib.closing(database.Journal(directory, FACTS)) as opened:
        yield opened


def test_a_snapshot_frees_the_replies_that_it_replaces(journal: database.Journal) -> None:
    journal.compact(snapshot_in_segment_2(journal), b"", {})
    assert journal.segments.numbers() == [2]


def test_a_snapshot_lists_the_late_replies_that_may_come(journal: database.Journal, tmp_path: Path) -> None:
    """Its reply stays. The next one begins a file of its own, which does not keep this one alive."""
    journal.compact(snapshot_in_segment_2(journal), b"", {"b1-7": ("train.tune", "1")})
    assert journal.segments.numbers() == [1, 2]
    assert with_array(journal, "b2-7", DATA).arrays[0].segment == 3
    journal.close()
    (late,) = (
        reply for entry in again(tmp_path) if isinstance(entry, entries.Snapshot) for reply in entry.late
    )
    assert (late.message_id, late.message_type) == ("b1-7", "train.tune")


def test_a_snapshot_that_cannot_be_synced_frees_only_itself(
    journal: database.Journal, tmp_path: Path
) -> None:
    entry = snapshot_in_segment_2(journal)
    with failing.at("aggregator.snapshot-sync", tmp_path), pytest.raises(OSError, match="Input/output"):
        journal.compact(entry, b"", {})
    assert journal.segments.numbers() == [1]


@pytest.mark.parametrize("is_broken", [False, True], ids=["closed", "broken"])
def test_a_snapshot_that_comes_too_late_deletes_nothing(
    journal: database.Journal, tmp_path: Path, is_broken: bool
) -> None:
    entry = snapshot_in_segment_2(journal)
    if is_broken:
        journal.append(nodes())
        with failing.at("aggregator.journal-sync", tmp_path), pytest.raises(errors.JournalUnusableError):
            journal.commit()
    else:
        journal.close()
    journal.compact(entry, b"", {})
    journal.close()
    assert [entry.entry for entry in again(tmp_path)] == ["Pushed", "Received", "Closed"]


@pytest.mark.parametrize("last_call", ["Pushed", "Closed", "Pulled", "NodesGiven"])
def test_a_snapshot_leaves_what_the_app_did_before_its_start(last_call: str) -> None:
    """A late reply may have answered these calls, under the id of a message that is gone."""
    batch = pushed("b0", "a", ZURICH.node, waits=last_call == "Closed")
    late = (entries.Outcome(message_id="b0-7", reply="late-7"),)
    before: list[entries.Any] = {
        "Pushed": [batch],
        "Closed": [batch, received("late-7"), entries.Closed(batch_id="b0", outcomes=late)],
        "Pulled": [batch, received("late-7"), entries.Pulled(outcomes=late, main=True)],
        "NodesGiven": [batch, nodes()],
    }[last_call]
    numbered = list(enumerate([*before, received("b0-7"), BATCH, received("b1-7"), closed(BATCH)], 1))

    replaced = retention.replaced_numbers(numbered, snapshot(1, len(before), len(numbered), 4), ())

    assert replaced == {number for number, _ in numbered[-3:]}


def test_a_cut_ends_the_entries_of_this_process_too(journal: database.Journal, tmp_path: Path) -> None:
    journal.close()
    with contextlib.closing(database.Journal(tmp_path, FACTS)) as later:
        later.cut(1)
        assert later.recovered == [(BATCH, 1)]


def test_a_retry_is_known_to_this_process_too(journal: database.Journal) -> None:
    journal.reopen(1)
    assert journal.facts[schema.RETRY] == "1"


@pytest.mark.linux
@pytest.mark.parametrize("shorten", [lambda opened: opened.cut(1), lambda opened: opened.reopen(1)])
def test_a_power_failure_does_not_make_removed_entries_look_lost(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, shorten: Callable[[database.Journal], None]
) -> None:
    disk = power.Disk(tmp_path)
    disk.intercept_syncs(monkeypatch)
    with contextlib.closing(database.Journal(disk.root / "journal", FACTS)) as first:
        first.ensure_fact(schema.PREFIX, lambda: "ab12")
        first.append(nodes())
        first.append(nodes())
    for path in (
        disk.root / "journal" / schema.COMMITTED,
        disk.root / "journal",
    ):  # the kernel writes them at some time
        descriptor = os.open(path, os.O_RDONLY)
        disk.sync(descriptor)
        os.close(descriptor)

    with contextlib.closing(database.Journal(disk.root / "journal", FACTS)) as second:
        shorten(second)
        disk.take_images()
    monkeypatch.undo()

    assert len(again(disk.images[-1][0] / "journal")) < 2


def test_the_reason_is_recorded_before_arrays_go(
    journal: database.Journal, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise a crash would leave a journal that looks damaged."""
    is_recorded = []

    def check(path: Path) -> None:
        if Path(path).parent.name == schema.ARRAYS:
            is_recorded.append(schema.DROPPED in reader.read(tmp_path).facts)

    system_calls.before(monkeypatch, "unlink", check)
    journal.drop_arrays()
    assert is_recorded == [True]


def test_a_damaged_journal_of_another_app_is_not_replaced(tmp_path: Path) -> None:
    """It only looks empty."""
    with contextlib.closing(database.Journal(tmp_path, FACTS | {"app": "sha256:1"})) as opened:
        opened.append(nodes())
    with contextlib.closing(sqlite3.connect(tmp_path / schema.INDEX)) as connection, connection:
        connection.execute("delete from entries")
    with pytest.raises(errors.JournalDamagedError):
        database.Journal(tmp_path, FACTS | {"app": "sha256:2"})


def test_a_directory_with_the_uid_goes_also_without_an_index(tmp_path: Path) -> None:
    (tmp_path / "uid-3" / schema.ARRAYS).mkdir(parents=True)
    assert removal.remove(tmp_path / "uid-3", "uid-3")
    assert list(tmp_path.iterdir()) == []


def test_a_link_goes_without_what_it_leads_to(tmp_path: Path) -> None:
    for name in ("journal", "models/1"):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "journal/link").symlink_to(tmp_path / "models")
    lock.empty(tmp_path / "journal")
    assert (tmp_path / "models/1").is_dir()
    assert [path.name for path in (tmp_path / "journal").iterdir()] == [lock.LOCK]


@pytest.mark.linux
def test_the_index_is_the_last_to_go(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Only the index says whose files these are."""
    disk = power.Disk(tmp_path)
    for name in (schema.INDEX, schema.COMMITTED, "zz-rounds"):
        (disk.root / name).touch()
    descriptor = os.open(disk.root, os.O_RDONLY)
    disk.sync(descriptor)
    os.close(descriptor)
    disk.intercept_syncs(monkeypatch)

    lock.empty(disk.root)
    disk.take_images()

    for image, _ in disk.images:
        names = {path.name for path in image.iterdir()} - {lock.LOCK}
        assert not names or schema.INDEX in names, image


def test_a_snapshot_without_space_frees_only_itself(
    journal: database.Journal, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    journal.close()
    with without_space(monkeypatch, tmp_path) as full:
        with pytest.raises(errors.DiskFullError):
            full.compact(snapshot_in_segment_2(full), bytes(200_000), {})
        assert full.segments.numbers() == [1]


def test_arrays_go_from_a_full_disk_and_then_the_reason_has_space(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    connect = sqlite3.connect

    class FullWhileThereAreArrays(sqlite3.Connection):
        def execute(self, statement: str, *parameters: Any) -> sqlite3.Cursor:
            if "into facts" in statement and any((tmp_path / schema.ARRAYS).iterdir()):
                error = sqlite3.OperationalError("database or disk is full")
                error.sqlite_errorname = "SQLITE_FULL"
                raise error
            return super().execute(statement, *parameters)

    monkeypatch.setattr(sqlite3, "connect", functools.partial(connect, factory=FullWhileThereAreArrays))
    with contextlib.closing(database.Journal(tmp_path, FACTS)) as full:
        full.append(with_array(full, "b1-7", DATA))
        full.wait_for_space(lambda _: None)
        full.drop_arrays()
        assert full.segments.numbers() == []
    assert schema.DROPPED in reader.read(tmp_path).facts
