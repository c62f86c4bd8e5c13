"""The cache of apps' wheels, files and environments on the user's machine. Several processes share it.

    ~/.cache/hanse/apps/blobs/SHA256            a wheel or a file
    ~/.cache/hanse/apps/environments/KEY/       see federation/apps/environment.py
    ~/.cache/hanse/apps/environments/KEY.use    has its size; each user holds a shared lock on this file

Above its limit, the cache removes what was used least recently. It keeps the environments that a process
uses, and the blobs of the last hour, which a process may be about to read.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import math
import os
import shutil
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from federation.api import sentences
from federation.apps import bundle, shared_parts
from federation.apps import lock as locks
from federation.system import durable
from hanse.common.session.errors import Refused

LIMIT_VARIABLE = "HANSE_CACHE_GB"
DEFAULT_LIMIT_GB = 20.0
RECENT_SECONDS = 3600.0


class OtherContent(Refused):
    """A wheel or file does not have the hash that the lock says."""


def root() -> Path:
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "hanse", "apps").absolute()


def directory(name: str) -> Path:
    path = root() / name
    path.mkdir(parents=True, exist_ok=True, mode=0o700)
    return path


@contextlib.contextmanager
def explained() -> Iterator[None]:
    """Raise Refused with the next step in place of an error of the disk."""
    try:
        yield
    except OSError as error:
        if durable.is_full(error):
            raise Refused(
                f"the disk of {root()} is full; free some space, or set XDG_CACHE_HOME to another directory"
            ) from error
        raise Refused(f"{error.filename or root()}: {error.strerror or error}") from error


def has(blob: locks.Blob) -> bool:
    """Whether the cache has a blob. That counts as a use."""
    try:
        os.utime(path := root() / "blobs" / blob.sha256)
        return path.stat().st_size == blob.size
    except FileNotFoundError:
        return False


def store(name: str, chunks: Iterable[bytes], expected: locks.Blob | None = None) -> locks.Blob:
    """Store a blob. Raises: OtherContent, with nothing stored; OSError."""
    blobs, digest, size = directory("blobs"), hashlib.sha256(), 0
    with tempfile.NamedTemporaryFile(dir=blobs, prefix=".partial-") as partial:
        for chunk in chunks:
            size += len(chunk)
            if size > (expected.size if expected else locks.MAXIMUM_BLOB_BYTES):
                raise OtherContent(
                    f"{bundle.shown(name)} is larger than {'the lock says' if expected else 'a lock allows'}"
                )
            digest.update(chunk)
            partial.write(chunk)
        blob = locks.Blob(name, digest.hexdigest(), size)
        if expected is not None and blob.sha256 != expected.sha256:
            raise OtherContent(f"{bundle.shown(name)} has another hash than the lock says")
        partial.flush()
        Path(partial.name).replace(blobs / blob.sha256)
        Path(partial.name).touch()  # the block's end removes this name
    return blob


def chunks_of(file: Path) -> Iterator[bytes]:
    with file.open("rb") as stream:
        while chunk := stream.read(1024 * 1024):
            yield chunk


@contextlib.contextmanager
def environment(key: str, build: Callable[[Path], None], on_wait: Callable[[], None]) -> Iterator[Path]:
    """Yield an environment, which stays until the block ends.

    build: creates it at a path, if the cache lacks it. on_wait: is called if another process builds it.

    Raises: Refused for an error of the disk before the block.
    """
    with contextlib.ExitStack() as stack:
        with explained():
            path = directory("environments") / key
            use = stack.enter_context(path.with_suffix(".use").open("a"))
            fcntl.flock(use, fcntl.LOCK_SH)
            with path.with_suffix(".build").open("a") as turn:
                try:
                    fcntl.flock(turn, fcntl.LOCK_EX | fcntl.LOCK_NB)
                except BlockingIOError:
                    on_wait()
                    fcntl.flock(turn, fcntl.LOCK_EX)
                if not path.is_dir():
                    build(path)
                    path.with_suffix(".use").write_text(str(_size(path)))
            path.with_suffix(".use").touch()
        yield path


def trim() -> str:
    """Bring the cache below its limit. Return a sentence about what was removed; empty if nothing was.

    Raises: Refused if the limit is no number.
    """
    limit, removed = _limit_bytes(), 0
    entries = sorted(_entries())
    total = sum(shared_parts.count_fair_share(path.with_suffix(""), size) for _, size, path in entries)
    by_path = {path: (used_at, size) for used_at, size, path in entries}
    for path in shared_parts.order_for_removal(by_path):
        used_at, size = by_path[path]
        if total - removed <= limit:
            break
        with contextlib.suppress(OSError):  # it is in use, or another process has removed it
            freed = shared_parts.count_unshared(path.with_suffix(""), size)
            if path.suffix == ".use":
                _remove_environment(path)
            elif used_at < time.time() - RECENT_SECONDS:
                path.unlink()
            else:
                continue
            removed += freed
    if not removed:
        return ""
    return (
        f"{sentences.size(removed)} of packages and files that were used least recently are removed from "
        f"{root()}; {LIMIT_VARIABLE} raises its limit of {sentences.size(limit)}"
    )


def _limit_bytes() -> float:
    text = os.environ.get(LIMIT_VARIABLE) or str(DEFAULT_LIMIT_GB)
    with contextlib.suppress(ValueError):
        if 0 <= float(text) < math.inf:
            return float(text) * 10**9
    raise Refused(f"{LIMIT_VARIABLE} is {bundle.shown(text)}; give a number of gigabytes, such as 50")


def _entries() -> Iterator[tuple[float, int, Path]]:
    """Yield the time of the last use, the size and the path of each blob and of each `.use` file."""
    for path in (*root().glob("blobs/*"), *root().glob("environments/*.use")):
        with contextlib.suppress(OSError):
            status = path.stat()
            if path.suffix != ".use":
                yield status.st_mtime, status.st_size, path
            elif size := int(path.read_text() or 0) or sum(map(_size, _directories(path))):
                yield status.st_mtime, size, path


def _directories(use: Path) -> tuple[Path, Path]:
    """Return an environment's directory, and the one that an interrupted build leaves."""
    return use.with_suffix(""), use.with_name(f".{use.stem}.new")


def _remove_environment(use: Path) -> None:
    complete, partial = _directories(use)
    with use.open("a") as file:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        shutil.rmtree(partial, ignore_errors=True)
        with contextlib.suppress(FileNotFoundError):
            complete.rename(partial)  # an interruption must not leave half an environment under its name
        shutil.rmtree(partial, ignore_errors=True)
        file.truncate(0)


def _size(path: Path) -> int:
    return shared_parts.measure(path, root() / "blobs")
