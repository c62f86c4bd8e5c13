"""A journal with some rounds, and ways to damage it."""

from __future__ import annotations

import sqlite3
from pathlib import Path

from coordinator.aggregator.journal import database, entries, round_report, schema
from tests.fakes.journals import FACTS, with_array
from tests.unit.coordinator.aggregator.journal.conftest import (
    BASEL,
    closed,
    nodes,
    pushed,
    received,
)


def damages(directory: Path) -> list[str]:
    """What `verify` finds."""
    return [finding["what"] for finding in round_report.document(directory, arrays=True)["damages"]]


def played(directory: Path) -> list[entries.Any]:
    """A journal of two rounds; the second is not over."""
    opened = database.Journal(directory, FACTS)
    first, second = pushed("b1", "a"), pushed("b2", "c", number=2)
    refused = received("b1-9", BASEL.node).model_copy(
        update={"verdict": entries.RefusedReply(reason="NotFinite", message="NaN in layer 1")}
    )
    appended = [
        nodes(),
        first,
        with_array(opened, "b1-7", b"g" * 100_000),
        refused,
        closed(first),
        entries.Resumed(at_unix=0.0),
        second,
        received("b2-7"),
    ]
    for entry in appended:
        opened.append(entry)
    opened.close()
    return appended


def insertion(line: str) -> str:
    """The statement that adds entry 9, with a correct checksum."""
    return f"insert into entries values (9, '{line}', x'', {entries.checksum(line, b'')})"


def change(directory: Path, statement: str) -> None:
    """Damage the index."""
    with sqlite3.connect(directory / schema.INDEX) as connection:
        connection.executescript(statement)
    connection.close()
