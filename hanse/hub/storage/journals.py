"""Finds and reads the journal of a training, in a directory or on a cluster."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import Any

from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.hub.storage import cluster_journal
from hanse.results import run_finder


def report(
    session: Session, where: str, keep: Path | None, hub_namespace: str, claim: str, *, arrays: bool
) -> dict[str, Any]:
    from coordinator.aggregator.journal import (
        reader,
        round_report,  # it imports Flower, which takes a second
    )

    try:
        if (directory := _directory(where, keep)) is not None:
            return round_report.document(directory, arrays=arrays)
    except reader.JournalUnreadableError as error:
        raise Refused(str(error)) from error

    with cluster_journal.only_damage_is_failure():
        return session.run(cluster_journal.document, where, hub_namespace, claim, arrays=arrays)


def _directory(where: str, keep: Path | None) -> Path | None:
    """Return the journal's directory; None if it is on a cluster."""
    if where and keep is None and os.path.lexists(where):
        return _only(_below(run_finder.exact(where) or Path(where)), where)
    root = keep or run_finder.RUNS
    if where and keep is None and (run := run_finder.exact(where)):
        return _only(_below(run), where)
    if keep is not None and not keep.is_dir():
        raise Refused(f"{keep}: no such directory")
    journals = _below(root) if root.is_dir() else []
    if not where:
        if not journals:
            raise Refused(f"no journal below {root}/; only a run with --keep leaves one, or pass a training")
        return max(journals, key=lambda journal: journal.stat().st_mtime)
    named = [journal for journal in journals if where in _names(journal)]
    if named:
        return max(named, key=lambda journal: journal.stat().st_mtime)
    if keep is None and len(where.split("/")) == 2 and all(part.strip(".") for part in where.split("/")):
        return None
    raise Refused(
        f"{where}: no such directory, and no training of this name has a journal below {root}/; pass a "
        "directory, or a training: in a kept run by NAME, NAMESPACE/NAME or uid (--keep DIR), on a cluster "
        "by NAMESPACE/NAME"
    )


def _below(directory: Path) -> list[Path]:
    from coordinator.aggregator.journal import schema

    return sorted(path.parent for path in directory.rglob(schema.INDEX))


def _only(journals: list[Path], where: str) -> Path:
    if not journals:
        raise Refused(f"{where}: no journal there; a run leaves one if it was started with --keep")
    if len(journals) > 1:
        listed = ", ".join(str(journal) for journal in journals[:5])
        raise Refused(f"{where}: {len(journals)} journals, name one: {listed}")
    return journals[0]


def _names(journal: Path) -> set[str]:
    """Return the names of a journal's training: NAMESPACE/NAME, NAME, uid."""
    from coordinator.aggregator.journal import reader

    with contextlib.suppress(reader.JournalUnreadableError):
        facts = reader.read(journal).facts
        training = facts.get("training", "")
        return {training, training.rpartition("/")[2], facts.get("uid", "")} - {""}
    return set()
