"""Deletes the journal of a deleted training: `python -m coordinator.aggregator.journal.removal DIRECTORY
UID`.

A journal contains the updates of each cluster. The hub runs this program where the journal is stored, after
the aggregator has ended.
"""

from __future__ import annotations

import sys
import time
from pathlib import Path

from coordinator.aggregator.journal import lock
from federation.telemetry import logs

log = logs.get_logger(__name__)

HELD_SECONDS = 300.0
"""How long to wait for the journal's writer. A stopped aggregator, or one on a lost node, has
ended by then.
"""


def remove(directory: Path, uid: str) -> bool:
    """Delete a training's journal, if it exists and belongs to this training. Return whether it did.

    A directory whose name is not the uid may by now belong to another training with the same name.

    Raises: lock.LockHeldError, OSError.
    """
    if not directory.is_dir():
        return False
    is_named_by_uid = directory.name == uid
    with lock.held(directory):
        if not is_named_by_uid and _uid_of(directory) != uid:
            return False
        lock.clear(directory)
        if is_named_by_uid:
            (directory / lock.LOCK).unlink()
            directory.rmdir()
    return True


def _uid_of(directory: Path) -> str:
    from coordinator.aggregator.journal import reader  # it imports Flower

    try:
        return reader.read(directory).facts.get("uid", "")
    except reader.JournalUnreadableError:
        return ""


def main() -> int:
    """Wait until no process writes the journal, then delete it."""
    logs.configure("tidy")
    directory, uid = Path(sys.argv[1]), sys.argv[2]
    until = time.monotonic() + HELD_SECONDS
    while True:
        try:
            if remove(directory, uid):
                log.info("journal of a deleted training removed", path=str(directory))
        except lock.LockHeldError as error:
            if time.monotonic() > until:
                log.error("journal not removed", error=str(error))
                return 1
            time.sleep(1.0)
        except OSError as error:
            log.error("journal not removed", error=str(error))
            return 1
        else:
            return 0


if __name__ == "__main__":
    sys.exit(main())
