"""The journals of trainings that earlier releases have run.

`tests/process/resuming/test_stored_checkpoints.py` continues the interrupted ones.
"""

from __future__ import annotations

import contextlib
import json
import shutil
import sqlite3
from pathlib import Path

import pytest

from coordinator.aggregator.journal import entries, recovery, spares
from tests.golden import samples

pytestmark = pytest.mark.promise("Stored data of every release opens whole")

SUBJECTS = ("run", "failed", "interrupted", "journal-?", "clock", "clock-sent", "seed", "spare")


def unpack_journal(name: str, directory: Path) -> Path:
    (index,) = samples.unpack(name, directory).rglob("journal.sqlite")
    return index.parent


@pytest.mark.parametrize("name", [name for subject in SUBJECTS for name in samples.list_names(subject)])
def test_a_journal_has_every_stored_fact_and_entry(name: str, tmp_path: Path) -> None:
    journal = unpack_journal(name, tmp_path)
    copy = shutil.copytree(journal, tmp_path / "copy")
    with contextlib.closing(sqlite3.connect(copy / "journal.sqlite")) as index:
        facts = dict(index.execute("select name, value from facts"))
        stored = [json.loads(line) for (line,) in index.execute("select line from entries order by number")]

    contents = recovery.checked_contents(journal, {})

    facts.pop("noise-secret", None)  # only the aggregator's own connection reads it
    assert contents.facts == facts
    assert stored
    assert (
        samples.list_losses(stored, [json.loads(entries.write(line.entry)) for line in contents.lines]) == []
    )


def test_a_spare_snapshot_is_intact(tmp_path: Path) -> None:
    journal = unpack_journal("0.11.0-spare", tmp_path)
    (stored,) = spares.read_all(journal, recovery.checked_contents(journal, {}).facts)
    assert stored.spare.snapshot.round == 1
    assert spares.is_intact(journal, stored)
