"""A journal whose node lost its power has every entry that was reported as durable."""

from __future__ import annotations

import contextlib
import sqlite3
from pathlib import Path
from typing import Any

import pytest

from coordinator.aggregator.journal import database, entries
from tests.fakes import power
from tests.fakes.journals import FACTS, again, stored, with_array
from tests.unit.coordinator.aggregator.journal.conftest import closed, nodes, pushed
from tests.unit.coordinator.aggregator.journal.journal_snapshots import snapshot

JOURNAL = "journals/uid-3"
SYNCHRONOUS_FULL = 2


def append_round(journal: database.Journal, number: int) -> list[entries.Any]:
    batch = pushed(f"b{number}", f"content {number}", number=number)
    replies = [
        with_array(journal, message.message_id, bytes([number]) * 900).model_copy(
            update={"node": message.node}
        )
        for message in batch.messages
    ]
    appended = [nodes(), batch, *replies, closed(batch)]
    for entry in appended:
        journal.append(entry)
    return appended


def compact(journal: database.Journal, rounds: int) -> entries.Snapshot:
    """Replace the first rounds, with two calls of the app each, by a snapshot with one array."""
    model = b"global arrays" * 300
    (region,) = journal.segments.allocate_apart([len(model)])
    region.write(0, model)
    fields = {"arrays": stored(region, "", model).arrays, "state_bytes": 5, "calls": 2 * rounds}
    entry = snapshot(rounds, 0, journal.read_position(), 3 * rounds).model_copy(update=fields)
    journal.compact(entry, b"state", {})
    return entry


@pytest.mark.promise("A loss of power loses nothing that was confirmed")
@pytest.mark.linux
def test_committed_entries_survive_a_power_failure(tmp_path: Path) -> None:
    disk = power.Disk(tmp_path)
    versions: list[list[entries.Any]] = [[]]
    with pytest.MonkeyPatch.context() as patch:
        disk.intercept_syncs(patch)
        with contextlib.closing(database.Journal(disk.root / JOURNAL, FACTS)) as journal:
            for number in (1, 2, 3):
                versions.append(versions[-1] + append_round(journal, number))
                journal.commit()
                disk.acknowledge(len(versions) - 1)
                if number == 2:
                    versions.append([compact(journal, number)])
                    disk.take_images()

    for image, acknowledged in disk.images:
        assert again(image / JOURNAL) in versions[acknowledged:], image


def test_sqlite_syncs_each_commit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The images of the test above rely on it. Some builds of SQLite have a weaker default."""
    connect, connections = sqlite3.connect, []

    def connect_without_syncs(*arguments: Any, **options: Any) -> sqlite3.Connection:
        connections.append(connect(*arguments, **options))
        connections[-1].execute("pragma synchronous = off")
        return connections[-1]

    monkeypatch.setattr(sqlite3, "connect", connect_without_syncs)
    with contextlib.closing(database.Journal(tmp_path, FACTS)) as journal:
        journal.append(nodes())
        journal.commit()
        (writer,) = (connection for connection in connections if connection.total_changes)
        assert writer.execute("pragma synchronous").fetchone() == (SYNCHRONOUS_FULL,)
        assert writer.execute("pragma journal_mode").fetchone() == ("wal",)
