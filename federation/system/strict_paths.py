"""Asks whether a file is there, and raises OSError if the system cannot tell.

From Python 3.14, `Path.exists` and its kin return False for any error, such as a missing permission or a
failing disk. Use these functions where a missing file lifts a protection, or lets Hanse replace a record.
"""

from __future__ import annotations

import errno
import stat
from pathlib import Path


def exists(path: Path) -> bool:
    return _read_mode(path) != 0


def is_file(path: Path) -> bool:
    return stat.S_ISREG(_read_mode(path))


def is_dir(path: Path) -> bool:
    return stat.S_ISDIR(_read_mode(path))


def _read_mode(path: Path) -> int:
    try:
        return path.stat().st_mode
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.ENOTDIR, errno.ELOOP):
            return 0
        raise
