"""Keeps a copy of a journal from which `onDivergence: RestartRound` discards finished rounds.

An app that has diverged cannot compute the model of those rounds again, so none can be stored. The copy is a
whole journal in `before-divergence/ROUND`. Only the one with the most rounds stays, and it is deleted with
the journal's arrays. Its segments are hard links where the file system has them.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import sqlite3
from pathlib import Path

from coordinator.aggregator.journal import schema
from federation.system import durable

DIRECTORY = "before-divergence"


def create(journal_directory: Path, index: sqlite3.Connection, current_round: int) -> None:
    """Copy the journal, unless a copy has as many rounds. Raises: OSError, sqlite3.Error."""
    parent = journal_directory / DIRECTORY
    durable.make_directory(parent)
    earlier_copies = [path for path in parent.iterdir() if path.name.isdecimal()]
    if any(int(path.name) >= current_round for path in earlier_copies):
        return
    draft = parent / "draft"
    shutil.rmtree(draft, ignore_errors=True)  # of a killed process
    durable.make_directory(draft / schema.ARRAYS)
    for segment in (journal_directory / schema.ARRAYS).iterdir():
        _link_or_copy(segment, draft / schema.ARRAYS / segment.name)
    with contextlib.closing(sqlite3.connect(draft / schema.INDEX)) as copied_index:
        index.backup(copied_index)
    for path in (draft / schema.INDEX, draft / schema.ARRAYS, draft):
        durable.sync(path)
    draft.rename(parent / str(current_round))
    durable.sync(parent)
    for path in earlier_copies:
        shutil.rmtree(path)


def delete(journal_directory: Path) -> None:
    shutil.rmtree(journal_directory / DIRECTORY, ignore_errors=True)


def _link_or_copy(source: Path, target: Path) -> None:
    try:
        os.link(source, target)
    except OSError:  # SMB shares have no hard links
        shutil.copyfile(source, target)
        durable.sync(target)
