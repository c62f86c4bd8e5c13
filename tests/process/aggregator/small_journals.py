"""Puts a training's journal on a small disk."""

from __future__ import annotations

import os
import shutil
import signal

from tests.fakes import disks
from tests.process import running


def journal_on(run: running.Run, disk: disks.Disk, *, full: bool = False) -> None:
    """Move the journal to the small disk: kill its aggregator, and start another one there.

    The coordinator is stopped meanwhile, so that it does not start one too early. full: the disk has no space
    for the files that SQLite needs to open the journal.
    """
    coordinator, aggregator = run.pid("coordinator"), run.pid("aggregator")
    os.kill(coordinator, signal.SIGSTOP)
    os.kill(aggregator, signal.SIGKILL)
    run.until(lambda: aggregator not in run.processes(), "the aggregator is gone")
    (journal,) = run.temporary.glob("*/coordinator/state/aggregators/*/*/work/journal/journal.sqlite")
    shutil.move(journal.parent, disk.path / "journal")
    journal.parent.symlink_to(disk.path / "journal")
    if full:
        (disk.path / "journal" / "journal.sqlite-shm").unlink()
        disk.fill()
    os.kill(coordinator, signal.SIGCONT)
