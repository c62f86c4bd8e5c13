"""Writes files and directories to the disk, so that they are complete after a crash or a power failure.

Every file is synced before anything relies on it, unless its writer declares it *disposable*. A disposable
file may be missing, empty or all zeros at the next start, and its reader must expect that. Readers of other
files check what they can too, because some SD cards ignore a flush.

A file that was written and synced may lose its name in a power failure, because the name is in its directory.
So callers also sync the directory where that matters.
"""

from __future__ import annotations

import contextlib
import errno
import itertools
import os
import pathlib
import shutil
import stat
import sys
from collections.abc import Collection, Iterator

from federation.system import operating_system

MOST_SEPARATE_SYNCS = 64
"""Each sync flushes the drive, which takes milliseconds. For more paths, the file system is synced once."""
_EARLIER = ".old"


def sync(path: pathlib.Path) -> None:
    """Block until a file's content, or the names in a directory, are on the disk. Raises: OSError."""
    if not operating_system.is_syncing():
        return
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)  # do not wait for a pipe
    try:
        if (
            operating_system.read_file_system(descriptor) in operating_system.SMB_FILE_SYSTEMS
            and path.is_file()
        ):
            with path.open("r+b") as writable:  # SMB ignores the sync of a descriptor that only reads
                operating_system.sync(writable.fileno())
        else:
            operating_system.sync(descriptor)
    except OSError as error:
        if error.errno != errno.EINVAL or not path.is_dir():  # SMB shares cannot sync a directory
            raise
    finally:
        os.close(descriptor)


def sync_several(root: pathlib.Path, paths: Collection[pathlib.Path]) -> None:
    """Sync files and directories that are in `root`, unless they are gone. Raises: OSError."""
    if not operating_system.is_syncing():
        return
    if len(paths) > MOST_SEPARATE_SYNCS and operating_system.sync_tree(root):
        return
    try:
        for path in paths:
            with contextlib.suppress(FileNotFoundError):
                if path.is_file() or path.is_dir():  # pipes and sockets have no content
                    sync(path)
    except PermissionError:  # a file can only be synced alone if it can be opened
        if not operating_system.sync_tree(root):
            raise


def sync_directory(root: pathlib.Path) -> None:
    """Sync a directory with all files and directories below it. Raises: OSError."""
    if not operating_system.is_syncing():
        return
    below = (path for path in root.rglob("*") if not path.is_symlink())
    first = list(itertools.islice(below, MOST_SEPARATE_SYNCS))
    if len(first) < MOST_SEPARATE_SYNCS or not operating_system.sync_tree(root):
        sync_several(root, [*first, *below, root])


@contextlib.contextmanager
def replacing(path: pathlib.Path, *, disposable: bool = False) -> Iterator[pathlib.Path]:
    """Yield a path at which to create a file or a directory. It replaces `path` if the block succeeds.

    Readers never see an incomplete one. Only one writer may replace a path at a time.

    A directory cannot replace another in one step, so the earlier one is first renamed. If it cannot be
    computed again, read it with `locate` and delete it with `remove`.

    Args:
        disposable: Nothing is synced, so a power failure may damage the result.

    Raises: OSError.
    """
    partial = path.with_name(f".{path.name}.new")
    _remove(partial)  # a killed process may have left it
    try:
        yield partial
        is_directory = partial.is_dir()
        if not disposable:
            (sync_directory if is_directory else sync)(partial)
        if is_directory and os.path.lexists(path):
            _remove(_name_earlier(path))
            path.rename(_name_earlier(path))
        partial.replace(path)
    except BaseException:
        _remove(partial)
        raise
    if not disposable:
        _sync_name(path)
    if is_directory:
        _remove(_name_earlier(path))


def locate(path: pathlib.Path) -> pathlib.Path:
    """Return `path`, or the earlier directory if `replacing` was interrupted between its two renames."""
    earlier = _name_earlier(path)
    return earlier if earlier.exists() and not path.exists() else path


def list_names(parent: pathlib.Path) -> list[str]:
    """Return the names in a directory that `locate` finds, without those that begin with a dot."""
    names = {path.name for path in parent.glob("[!.]*")}
    names |= {path.name[1:].removesuffix(_EARLIER) for path in parent.glob(f".*{_EARLIER}")}
    return sorted(names)


def remove(path: pathlib.Path) -> None:
    """Delete a directory that `replacing` has written, so that no earlier one returns. Raises: OSError."""
    for directory in (_name_earlier(path), path):
        if directory.exists():
            shutil.rmtree(directory)
            _sync_name(directory)


def replace(path: pathlib.Path, content: bytes, mode: int = 0o666, *, disposable: bool = False) -> None:
    """Write a file with `replacing`. It has its mode before it has content."""
    with replacing(path, disposable=disposable) as partial:
        partial.touch(mode, exist_ok=False)
        partial.write_bytes(content)


def is_blank(content: bytes) -> bool:
    """Whether a file's content is what a power failure leaves of one that was not synced."""
    return not content.strip(b"\0")


def _name_earlier(path: pathlib.Path) -> pathlib.Path:
    return path.with_name(f".{path.name}{_EARLIER}")


def _sync_name(path: pathlib.Path) -> None:
    with contextlib.suppress(PermissionError):  # a drop box, which this user can write to but not open
        sync(path.parent)


def _remove(path: pathlib.Path) -> None:
    try:
        path.unlink(missing_ok=True)
    except OSError:  # a directory
        shutil.rmtree(path, ignore_errors=True)


def forget_cached(path: pathlib.Path) -> None:
    """Drop a file from the page cache, so that later reads return what is on the disk.

    If Linux cannot write a page, it reports the error once, to the next process that syncs the file, and then
    treats the page as written. Reads return the new bytes until the page is evicted, then the old bytes from
    the disk. Only written pages can be dropped, so the file is synced first, which raises an error that was
    not reported yet. Paths that are not files are ignored. Raises: OSError.
    Source: Rebello et al. 2020, Can Applications Recover from fsync Failures?, USENIX ATC.
    """
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)  # do not wait for a pipe
    try:
        if stat.S_ISREG(os.fstat(descriptor).st_mode):
            operating_system.sync(descriptor)
            operating_system.drop_cached_pages(descriptor)
    finally:
        os.close(descriptor)


def is_full(error: BaseException) -> bool:
    """Whether the error means that the disk or a quota on it is full."""
    return isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT)


def measure_free_bytes(directory: pathlib.Path) -> int:
    """Return the free space. A file system that does not report its size counts as unlimited."""
    try:
        usage = shutil.disk_usage(directory)
    except OSError:
        return sys.maxsize
    return usage.free if usage.total else sys.maxsize


def make_directory(path: pathlib.Path, mode: int = 0o777) -> None:
    """Create a directory and its missing parents, and write its name to the disk.

    mode: of the directory itself; its parents have the default mode. Raises: OSError.
    """
    if not path.parent.exists():
        make_directory(path.parent)
    path.mkdir(mode=mode, exist_ok=True)
    _sync_name(path)
