"""A lock that allows only one process to write a journal.

An aggregator on a node without network continues while the hub starts another one, and two writers would
destroy the journal. The lock is a POSIX lock on a separate file. It ends with its process, and processes
forked by an app do not have it. On NFS the server keeps it while the node answers (version 4: for the length
of its lease, usually 90 seconds). A node that is cut off for longer loses the lock without notice, and some
file systems have no locks between nodes. So a writer also checks its `Tenure` before each transaction.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

from coordinator.aggregator.journal import schema
from federation.system import durable

LOCK = "lock"


class LockHeldError(Exception):
    """Another process holds the journal's lock. The message is part of a sentence."""


def hold(directory: Path) -> int:
    """Lock a journal for this process. Closing the returned descriptor unlocks it. Raises: LockHeldError,
    OSError.
    """
    descriptor = os.open(directory / LOCK, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.lockf(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        os.close(descriptor)
        if error.errno in (errno.EACCES, errno.EAGAIN):
            raise LockHeldError(
                f"{directory}: another aggregator of this training writes its journal"
            ) from error
        raise
    return descriptor


class Tenure:
    """Tells a writer whether another one has opened the journal after it.

    The lock file's size counts the writers, because a hole needs no space on a full disk.
    """

    def __init__(self, descriptor: int) -> None:
        """Count the holder of this lock as the latest writer. Raises: OSError."""
        self._descriptor = descriptor
        self._number = os.fstat(descriptor).st_size + 1
        os.ftruncate(descriptor, self._number)

    def check(self) -> None:
        """Raise OSError if there is a later writer."""
        if os.fstat(self._descriptor).st_size != self._number:
            raise OSError(errno.ESTALE, "another aggregator of this training has taken the journal over")


def empty(directory: Path) -> None:
    """Delete a journal's content, unless another process is writing it. Raises: LockHeldError, OSError."""
    with held(directory):
        clear(directory)


@contextlib.contextmanager
def held(directory: Path) -> Iterator[None]:
    """Hold a journal's lock while the block runs. Raises: LockHeldError, OSError."""
    descriptor = hold(directory)
    try:
        yield
    finally:
        os.close(descriptor)


def clear(directory: Path) -> None:
    """Delete a journal's content, except the lock, which this process holds. Raises: OSError."""
    # The index is deleted last, because a journal without it counts as damaged.
    for path in sorted(directory.iterdir(), key=lambda path: (path.name.startswith(schema.INDEX), path.name)):
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        elif path.name != LOCK:
            path.unlink()
        durable.sync(directory)
