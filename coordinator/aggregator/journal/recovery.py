"""Decides whether a training resumes from a journal. A journal is used whole or not at all.

Nothing is repaired. Clients have acted on every durable entry, so a journal without some of them could lead
to another model. A journal that is refused stays as it is.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Mapping
from pathlib import Path

from coordinator.aggregator.journal import damage, errors, reader, schema
from federation.system import durable


def checked_contents(directory: Path, facts: Mapping[str, str]) -> reader.Contents:
    """Read the journal of the training that `facts` identify. The caller holds the lock.

    Raises: as database.Journal; sqlite3.Error if the disk cannot be read now.
    """
    # The previous process may have ended after a failed sync, and then the page cache differs from the disk.
    for name in (schema.INDEX, f"{schema.INDEX}-wal"):
        with contextlib.suppress(FileNotFoundError):
            durable.forget_cached(directory / name)
    journal = reader.read_locked(directory)
    _refuse(directory, damage.in_facts(journal.facts))
    is_over = schema.DROPPED in journal.facts
    difference = next((name for name in facts if journal.facts.get(name) not in (None, facts[name])), None)
    if difference in (None, "app"):  # damage to the journal of another training does not matter
        _refuse(directory, damage.in_index(journal))
    if difference is not None:
        why = f"the journal's {difference} is {journal.facts[difference]}"
        is_needed = difference == "app" and journal.lines and not is_over
        kind = errors.JournalOfAnotherAppError if is_needed else errors.JournalObsoleteError
        raise kind(f"{why}, and this aggregator's is {facts[difference]}")
    if schema.END in journal.facts or (is_over and journal.missing_segments()):
        raise errors.JournalEndedError(journal.facts.get(schema.END, ""))
    _refuse(directory, damage.in_arrays(journal))
    return journal


def _refuse(directory: Path, findings: Iterable[damage.Damage]) -> None:
    for finding in findings:
        kind = errors.JournalUnusableError if finding.may_be_intact else errors.JournalDamagedError
        raise kind(f"{directory}: {finding.description}")
