"""Lets each sync stamp its file with what is on the disk from then on, so that a test can take the rest away.

The stamp is an extended attribute, which follows renames and needs no channel out of a sandbox. It includes
the inode, because copying a file may copy its attributes. This module needs only the standard library,
because `tests/process/power_cuts.py` puts it into a copy of Hanse.
"""

from __future__ import annotations

import contextlib
import os
import stat
import zlib
from collections.abc import Iterator
from pathlib import Path

_ATTRIBUTE = "user.synced"


def sync(descriptor: int) -> None:
    """Stands for os.fsync."""
    _stamp(Path(f"/proc/self/fd/{descriptor}"))


def sync_tree(directory: Path) -> bool:
    for path in _list_files(directory):
        with contextlib.suppress(FileNotFoundError):
            _stamp(path)
    return True


def _stamp(path: Path) -> None:
    status = path.stat()
    if stat.S_ISREG(status.st_mode) and status.st_size:
        content = path.read_bytes()
        os.setxattr(path, _ATTRIBUTE, b"%d %d %d" % (status.st_ino, len(content), zlib.crc32(content)))


def count_synced_bytes(path: Path) -> int:
    """Return how many of a file's first bytes are on the disk."""
    with contextlib.suppress(OSError):
        inode, size, checksum = map(int, os.getxattr(path, _ATTRIBUTE).split())
        if inode == path.stat().st_ino and checksum == zlib.crc32(path.read_bytes()[:size]):
            return size
    return 0


def list_unsynced(directory: Path) -> list[str]:
    """Return the relative names of the files that a cut would damage. SQLite syncs its own without Python."""
    names = []
    for path in _list_files(directory):
        with contextlib.suppress(FileNotFoundError):
            if count_synced_bytes(path) < path.stat().st_size and ".sqlite" not in path.name:
                names.append(path.relative_to(directory).as_posix())
    return sorted(names)


def cut(directory: Path, *, leaves_zeros: bool = False) -> None:
    """Take from each file what was not synced. It is shortened, or keeps its length and has zeros."""
    for path in (directory / name for name in list_unsynced(directory)):
        size, synced_bytes = path.stat().st_size, count_synced_bytes(path)
        os.truncate(path, synced_bytes)
        os.truncate(path, size if leaves_zeros else synced_bytes)


def _list_files(directory: Path) -> Iterator[Path]:
    paths = (Path(parent, name) for parent, _, names in os.walk(directory) for name in names)
    return (path for path in paths if path.is_file() and not path.is_symlink())
