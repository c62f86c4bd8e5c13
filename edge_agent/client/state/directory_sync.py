"""Syncs what an app changes in its directory, because a reply may rely on those files.

Otherwise a power failure could take back a file whose effect the aggregator already has, and the next round
would start from older state. A removal or a rename is synced through the directory that it has changed.
"""

from __future__ import annotations

import contextlib
import errno
import hashlib
import os
import pathlib
import stat
import time
from typing import NamedTuple

from federation.system import durable

_TICK_NS = 20_000_000
_COARSE_TICK_NS = 2_000_000_000
"""How long a file's times can stay the same despite a write; the second one if they are whole seconds."""


class Stamp(NamedTuple):
    """Differs after a change of a file or a directory, unless that came in the same tick of the clock."""

    inode: int
    size_bytes: int
    changed_ns: int

    @classmethod
    def of_status(cls, status: os.stat_result) -> Stamp:
        return cls(status.st_ino, status.st_size, status.st_ctime_ns)

    def may_hide_change(self, listed_ns: int) -> bool:
        """Whether a write just after this moment could have left the stamp as it is."""
        is_coarse = self.changed_ns % 1_000_000_000 == 0
        return listed_ns < self.changed_ns + (_COARSE_TICK_NS if is_coarse else _TICK_NS)


class DirectorySync:
    """The directory of one app. Use it between two messages, on the thread that runs the app."""

    def __init__(self, directory: pathlib.Path) -> None:
        self._directory = directory
        self._synced: dict[str, Stamp] = {}
        self._synced_ns = 0
        self._doubtful: dict[str, tuple[Stamp, bytes]] = {}
        """The files whose sync has failed, each with the digest of what the app had written."""

    def sync(self) -> bool:
        """Sync all changes since the last call, and return whether there were any.

        Raises: OSError.
        """
        listed_ns, stamps = time.time_ns(), self._list_stamps()
        self._check_doubtful(stamps)
        paths = [
            path
            for path, stamp in stamps.items()
            if stamp != self._synced.get(path) or stamp.may_hide_change(self._synced_ns)
        ]
        try:
            durable.sync_several(self._directory, [pathlib.Path(path) for path in paths])
        except OSError:
            for path in paths:
                with contextlib.suppress(OSError):  # such as a directory
                    self._doubtful[path] = stamps[path], _compute_digest(path)
            raise
        has_changed, self._synced, self._synced_ns = stamps != self._synced, stamps, listed_ns
        return has_changed

    def _check_doubtful(self, stamps: dict[str, Stamp]) -> None:
        """Linux reports a failed write only once, so ask the disk what it has. Raises: OSError."""
        for path, (stamp, digest) in list(self._doubtful.items()):
            if stamps.get(path) == stamp:
                durable.forget_cached(pathlib.Path(path))
                if _compute_digest(path) != digest:
                    raise OSError(errno.EIO, "the disk has lost a write of the app", path)
            del self._doubtful[path]

    def _list_stamps(self) -> dict[str, Stamp]:
        """Links need no entry, because they are synced with their directory. Compiled code is disposable."""
        stamps = {str(self._directory): Stamp.of_status(self._directory.stat())}
        waiting = [str(self._directory)]
        while waiting:
            with (
                contextlib.suppress(FileNotFoundError, PermissionError),
                os.scandir(waiting.pop()) as entries,
            ):
                for entry in entries:
                    with contextlib.suppress(FileNotFoundError):  # a thread of the app has removed it
                        status = entry.stat(follow_symlinks=False)
                        is_folder = stat.S_ISDIR(status.st_mode) and entry.name != "__pycache__"
                        if is_folder:
                            waiting.append(entry.path)
                        if is_folder or stat.S_ISREG(status.st_mode):
                            stamps[entry.path] = Stamp.of_status(status)
        return stamps


def _compute_digest(path: str) -> bytes:
    with pathlib.Path(path).open("rb") as file:
        return hashlib.file_digest(file, "sha256").digest()
