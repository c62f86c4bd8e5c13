"""Keeps the copies that Hanse makes of a user's rows away from other users and out of git."""

from __future__ import annotations

import contextlib
import os
import shutil
import stat
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import BinaryIO

from federation.apps import bundle
from federation.system import durable

IGNORE_FILE = ".gitignore"
FILE_MODE, DIRECTORY_MODE = 0o600, 0o700

_HEADING = "# Copies of your data, which Hanse keeps out of git.\n"


def protect_directory(directory: Path, ignore_file: Path, pattern: str) -> None:
    """Create a private directory, or make it private, and add a pattern to an ignore file. Raises: OSError.

    The ignore file is never inside a dataset, where an app would find it.
    """
    directory.mkdir(DIRECTORY_MODE, exist_ok=True)
    directory.chmod(DIRECTORY_MODE)
    add_patterns(ignore_file, [pattern])


@contextlib.contextmanager
def replace_file(path: Path) -> Iterator[BinaryIO]:
    """Yield a stream whose content replaces a file if the block succeeds. Raises: OSError.

    A new file is private, and an existing one keeps its mode and group. Until the block ends, the content is
    in a file without a name, so that even a killed process leaves no rows behind.
    """
    with tempfile.TemporaryFile(dir=path.parent) as unnamed:
        yield unnamed
        unnamed.seek(0)
        with durable.replacing(path) as partial:
            _exclude_from_git([path, partial])
            partial.touch(FILE_MODE, exist_ok=False)
            with partial.open("wb") as file:
                shutil.copyfileobj(unnamed, file)
            # Without the earlier group, its mode would open the file to other people, so it stays private.
            with contextlib.suppress(FileNotFoundError, PermissionError):
                earlier = path.stat()
                os.chown(partial, -1, earlier.st_gid)
                partial.chmod(stat.S_IMODE(earlier.st_mode))


def _exclude_from_git(paths: Sequence[Path]) -> None:
    """Have the repository that contains these files ignore them, without a change to its work tree.

    The files are in one directory. Nothing happens outside a repository, or without git. Raises: OSError.
    """
    directory = paths[0].parent
    command = ["git", "rev-parse", "--show-prefix", "--git-path", "info/exclude"]
    try:
        answer = subprocess.run(command, cwd=directory, capture_output=True, check=True).stdout
    except (FileNotFoundError, subprocess.CalledProcessError):
        return
    prefix, exclude_file = os.fsdecode(answer).removesuffix("\n").split("\n", 1)
    (directory / exclude_file).parent.mkdir(exist_ok=True)
    add_patterns(directory / exclude_file, [bundle.to_pattern(prefix + path.name) for path in paths])


def add_patterns(ignore_file: Path, patterns: Sequence[str]) -> None:
    """Append the patterns that an ignore file does not have yet. Raises: OSError."""
    text = os.fsdecode(ignore_file.read_bytes()) if ignore_file.exists() else ""
    if missing := [pattern for pattern in patterns if pattern not in text.splitlines()]:
        start = "" if not text or text.endswith("\n") else "\n"
        heading = "" if _HEADING in text else _HEADING
        with ignore_file.open("ab") as file:
            file.write(os.fsencode(start + heading + "".join(f"{pattern}\n" for pattern in missing)))
