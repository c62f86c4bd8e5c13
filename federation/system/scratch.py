"""Temporary directories that do not stay on the disk when their process is killed.

A process locks its directory as long as it lives. The next process that needs a directory of the same kind
removes those that no process has locked.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import pathlib
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from typing import Final

_LOCK: Final = "lock"

_GUARD: Final = """
while IFS= read -r line; do words=$line; done
rm -rf -- "$1"
[ -z "$words" ] || printf '%s\\n' "$words" >&2
"""


@contextlib.contextmanager
def directory(kind: str) -> Iterator[pathlib.Path]:
    """Create an empty directory, and remove it at the end.

    kind: a word for its purpose; part of its name, so that users recognise it.

    Raises: OSError.
    """
    prefix = f"hanse-{kind}-"
    _remove_abandoned(pathlib.Path(tempfile.gettempdir()), prefix)
    with tempfile.TemporaryDirectory(prefix=prefix) as place, contextlib.ExitStack() as stack:
        with contextlib.suppress(OSError):  # a file system without locks
            lock = stack.enter_context(pathlib.Path(place, f"new-{_LOCK}").open("w"))
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            # Rename it only now, so that no other process finds it without the lock.
            pathlib.Path(lock.name).rename(pathlib.Path(place, _LOCK))
        content = pathlib.Path(place, "content")
        content.mkdir()
        yield content


@contextlib.contextmanager
def guard(place: pathlib.Path) -> Iterator[Callable[[str], None]]:
    """Have a shell remove a directory as soon as this process crashes or is killed. Raises: OSError.

    Yields:
        A function that sets the line which the shell then prints.
    """
    command = ["/bin/sh", "-c", _GUARD, "hanse-guard", str(place)]
    with subprocess.Popen(
        command, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, start_new_session=True
    ) as shell:

        def set_last_words(line: str) -> None:
            assert shell.stdin is not None
            with contextlib.suppress(BrokenPipeError):
                shell.stdin.write(f"{line}\n".encode(errors="replace"))

        try:
            yield set_last_words
        finally:
            shell.kill()  # a fork of this process may keep the pipe open


def _remove_abandoned(parent: pathlib.Path, prefix: str) -> None:
    """Remove directories of this user whose process has ended."""
    for place in parent.glob(f"{prefix}*"):
        with contextlib.suppress(OSError):  # it is in use, has no lock yet, or was just removed
            if place.lstat().st_uid != os.getuid() or place.is_symlink():
                continue
            with (place / _LOCK).open() as lock:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                shutil.rmtree(place, ignore_errors=True)
