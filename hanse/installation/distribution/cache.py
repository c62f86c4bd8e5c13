"""The cache directory of labs and images, which several processes can use at the same time.

A process that creates something holds the lock, writes to a temporary name and renames it. So no process sees
an incomplete file, and an interrupted run leaves only temporary files, which the next run deletes.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import shutil
import tempfile
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

Progress = Callable[[str], None]
"""Receives one line of text at a time."""

PARTIAL = ".partial-"


def directory(environment: Mapping[str, str]) -> Path:
    """Return the lab's cache directory: `$XDG_CACHE_HOME/hanse/lab`, or `~/.cache/hanse/lab`.

    Links are resolved, because a node sees only the real directories of its programs.
    """
    base = environment.get("XDG_CACHE_HOME") or str(
        Path(environment.get("HOME") or "~").expanduser() / ".cache"
    )
    return Path(base, "hanse", "lab").resolve()


@contextlib.contextmanager
def locked(root: Path, name: str, on_progress: Progress) -> Iterator[None]:
    """Hold the lock with this name. If it is taken, report once that this process is waiting.

    The kernel releases the lock when the process ends.
    """
    root.mkdir(parents=True, exist_ok=True)
    with (root / f".{name}.lock").open("a") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            on_progress(f"another process is preparing {name}; waiting for it")
            fcntl.flock(file, fcntl.LOCK_EX)
        yield


@contextlib.contextmanager
def new_file(path: Path, mode: int = 0o644) -> Iterator[Path]:
    """Yield a temporary path beside `path`, and rename it to `path` if the block succeeds."""
    with _writing_in(path.parent):
        partial = path.with_name(f"{PARTIAL}{os.getpid()}-{path.name}")
        try:
            yield partial
            partial.chmod(mode)
            partial.replace(path)
        finally:
            partial.unlink(missing_ok=True)


@contextlib.contextmanager
def new_directory(path: Path) -> Iterator[Path]:
    """Yield a temporary directory beside `path`, which replaces `path` if the block succeeds."""
    with _writing_in(path.parent):
        partial = Path(tempfile.mkdtemp(prefix=PARTIAL, dir=path.parent))
        partial.chmod(0o755)
        try:
            yield partial
            if path.exists():
                old = Path(tempfile.mkdtemp(prefix=PARTIAL, dir=path.parent))
                path.rename(old / "old")
                partial.rename(path)
                shutil.rmtree(old, ignore_errors=True)
            else:
                partial.rename(path)
        finally:
            shutil.rmtree(partial, ignore_errors=True)


def link(path: Path, target: Path) -> None:
    """Create or replace the link `path` to `target` atomically."""
    path.parent.mkdir(parents=True, exist_ok=True)
    if path.is_symlink() and path.readlink() == target:
        return
    # `remove_partial` must not delete this name, because links are created without a lock.
    partial = path.with_name(f".link-{os.getpid()}-{path.name}")
    partial.unlink(missing_ok=True)
    partial.symlink_to(target)
    partial.replace(path)


def remove_partial(root: Path) -> None:
    """Delete the temporary files of interrupted runs in `root`, unless somebody is writing there.

    Writers with different locks share a directory. So a file can be in use although the caller holds a lock.
    """
    with (
        contextlib.suppress(BlockingIOError, FileNotFoundError),
        _directory_lock(root, fcntl.LOCK_EX | fcntl.LOCK_NB),
    ):
        for path in root.glob(f"{PARTIAL}*"):
            remove(path)


def remove(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path, ignore_errors=True)
    else:
        path.unlink(missing_ok=True)


@contextlib.contextmanager
def _writing_in(parent: Path) -> Iterator[None]:
    """Create this directory, and keep `remove_partial` out of it."""
    parent.mkdir(parents=True, exist_ok=True)
    with _directory_lock(parent, fcntl.LOCK_SH):
        yield


@contextlib.contextmanager
def _directory_lock(path: Path, operation: int) -> Iterator[None]:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, operation)
        yield
    finally:
        os.close(descriptor)
