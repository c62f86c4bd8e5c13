"""Everything that differs between Linux and macOS. Windows runs Hanse in WSL, which is Linux.

Clusters run Linux. The commands and `hanse simulate` also run on a laptop, so each function here has a second
way for a system without Linux's own calls and without /proc. The functions ask for the call, not for the
system's name, because sandboxes and old kernels lack some calls too.

tests/process/simulation/test_without_linux.py runs a simulation on the second ways. Ruff refuses these
calls elsewhere.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import functools
import mmap
import os
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import IO, Final

from federation.system import releases

LONGEST_TRANSFER_BYTES: Final = 2**30
"""The most bytes for one read or write. Linux shortens a call of 2 GiB or more, and macOS refuses it."""

_PROC: Final = Path("/proc")
_SYNC_FILE_RANGE_WRITE: Final = 2
_SYNCFS_REPORTS_ERRORS: Final = (5, 8)

SMB_FILE_SYSTEMS: Final = ("cifs", "smb3")
_REMOTE_FILE_SYSTEMS: Final = (
    *SMB_FILE_SYSTEMS,
    "9p",
    "beegfs",
    "ceph",
    "fuse",
    "gpfs",
    "lustre",
    "nfs",
    "virtiofs",
)


def memory_file() -> IO[bytes]:
    """Return an empty, unbuffered file without a name. On Linux, it needs no room on a disk."""
    if create := getattr(os, "memfd_create", None):
        return os.fdopen(create("hanse"), "w+b", buffering=0)
    return tempfile.TemporaryFile(buffering=0)


def is_linux() -> bool:
    return os.uname().sysname == "Linux"


@functools.cache
def c_function(name: str) -> Callable[..., int] | None:
    """Return a function of the C library; None if this system's library lacks it."""
    try:
        function: Callable[..., int] = getattr(ctypes.CDLL(None, use_errno=True), name)
    except (OSError, AttributeError):
        return None
    return function


# --- files


_is_syncing = True


def stop_syncing() -> None:
    """Let each sync return at once, in a process whose files nobody reads after a power failure."""
    global _is_syncing
    _is_syncing = False


def is_syncing() -> bool:
    return _is_syncing


def sync(descriptor: int) -> None:
    """Block until a file's content, or the names in a directory, are on the disk. Raises: OSError.

    On macOS, fsync leaves the bytes in the drive's cache, and only F_FULLFSYNC empties that.
    """
    if not _is_syncing:
        return
    if (full_sync := getattr(fcntl, "F_FULLFSYNC", None)) is not None:
        try:
            fcntl.fcntl(descriptor, full_sync)
            return
        except OSError as error:
            if error.errno not in (errno.ENOTSUP, errno.EINVAL, errno.ENOTTY):  # as on network file systems
                raise
    os.fsync(descriptor)


def sync_tree(directory: Path) -> bool:
    """Sync a directory and all below it with one flush of the drive. Raises: OSError.

    Returns False, with nothing synced, where that call proves nothing: before Linux 5.8 it reports no failed
    write, and FUSE and network file systems need not pass it on.
    """
    if not _is_syncing:
        return True
    descriptor = os.open(directory, os.O_RDONLY | os.O_CLOEXEC)
    try:
        syncfs = c_function("syncfs")
        is_remote = read_file_system(descriptor).startswith(_REMOTE_FILE_SYSTEMS)
        if syncfs is None or is_remote or releases.read_minor(os.uname().release) < _SYNCFS_REPORTS_ERRORS:
            return False
        if syncfs(descriptor) == 0:
            return True
        if (number := ctypes.get_errno()) in (errno.ENOSYS, errno.EPERM):  # a sandbox refuses the call
            return False
        raise OSError(number, os.strerror(number), str(directory))
    finally:
        os.close(descriptor)


def read_file_system(descriptor: int) -> str:
    """Return the type of an open file's file system, such as `cifs`; empty if the system does not list it."""
    return _read_device_type(os.fstat(descriptor).st_dev)


@functools.cache
def _read_device_type(device: int) -> str:
    with contextlib.suppress(OSError):
        for line in (_PROC / "self/mountinfo").read_text(errors="replace").splitlines():
            if line.split()[2] == f"{os.major(device)}:{os.minor(device)}":
                return line.partition(" - ")[2].split()[0]
    return ""


def sync_data(descriptor: int) -> None:
    """Like `sync`, but the time of the file's last change may be lost. Raises: OSError."""
    if _is_syncing:
        getattr(os, "fdatasync", sync)(descriptor)


def begin_sync(descriptor: int, offset: int, length: int) -> None:
    """Start writing part of a file to the disk, so that a later sync takes less time.

    This guarantees nothing; only a sync does. It does nothing on systems other than Linux.
    """
    if sync_file_range := c_function("sync_file_range"):
        sync_file_range(
            descriptor, ctypes.c_int64(offset), ctypes.c_int64(length), ctypes.c_uint(_SYNC_FILE_RANGE_WRITE)
        )


def advise_huge_pages(memory: memoryview) -> None:
    """Ask Linux for transparent huge pages for a writable block that is about to be filled completely.

    This is only advice, and numpy's switch for the same advice also turns it off.
    """
    advice, madvise = getattr(mmap, "MADV_HUGEPAGE", None), c_function("madvise")
    if advice is None or madvise is None or os.environ.get("NUMPY_MADVISE_HUGEPAGE") == "0":
        return
    address = ctypes.addressof(ctypes.c_char.from_buffer(memory))
    offset_in_page = address % mmap.PAGESIZE
    madvise(ctypes.c_void_p(address - offset_in_page), ctypes.c_size_t(offset_in_page + len(memory)), advice)


def drop_cached_pages(descriptor: int) -> None:
    """Drop a file's written pages from Linux's page cache. Raises: OSError."""
    if sys.platform == "linux" and hasattr(os, "posix_fadvise"):
        os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)


def unnamed_file(directory: Path) -> int:
    """Return the descriptor of a new file that is gone when it is closed. Raises: OSError."""
    if hasattr(os, "O_TMPFILE"):
        with contextlib.suppress(OSError):  # not all file systems support it
            return os.open(directory, os.O_TMPFILE | os.O_RDWR | os.O_CLOEXEC, 0o600)
    descriptor, path = tempfile.mkstemp(dir=directory)
    Path(path).unlink()
    return descriptor


# --- the machine


def cores() -> int:
    """Return how many CPUs this process may use."""
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1


def has_screen() -> bool:
    """Whether a browser can open a window."""
    variables = ("DISPLAY", "WAYLAND_DISPLAY", "BROWSER", "WSL_DISTRO_NAME")
    return not is_linux() or any(os.environ.get(name) for name in variables)


@contextlib.contextmanager
def reserved_port() -> Iterator[int]:
    """Yield a free port of 127.0.0.1 for a server that sets SO_REUSEPORT.

    Linux keeps the port free for that server, also between two of its processes. Other systems may hand a
    connection to the socket that only reserves the port, so there the port is released at once.
    """
    with socket.socket() as reservation:
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        reservation.bind(("127.0.0.1", 0))
        port: int = reservation.getsockname()[1]
        if not is_linux():
            reservation.close()
        yield port


# --- forks


def can_fork() -> bool:
    """Whether a fork server can run: on Linux 5.3 or newer, with /proc.

    On macOS, a fork crashes in system libraries that its parent has used, such as numpy's Accelerate.
    """
    if not (is_linux() and (_PROC / "self" / "fd").is_dir() and hasattr(os, "pidfd_open")):
        return False
    try:
        os.close(process_descriptor(os.getpid()))
    except OSError:
        return False
    return True


def process_descriptor(pid: int) -> int:
    """Return a descriptor that becomes readable when the process ends. Needs `can_fork`."""
    if sys.platform == "linux":
        return os.pidfd_open(pid)
    else:
        raise OSError(errno.ENOSYS, "only Linux has descriptors of processes")


def schedule_as_batch(pid: int) -> None:
    """Keep a waking thread of this process and of its forks from displacing a running one, if possible."""
    if sys.platform == "linux":
        with contextlib.suppress(OSError):  # some sandboxes lack it
            os.sched_setscheduler(pid, os.SCHED_BATCH, os.sched_param(0))


# --- other processes


def has_proc() -> bool:
    """Whether /proc describes the processes. Without it, a question about them starts `ps` or `lsof`."""
    return (_PROC / "thread-self" / "children").exists()


def running_children() -> set[int]:
    """Return this process's children that still run, also those that native code has started.

    The exit status of the others stays for their owner to collect.
    """
    if hasattr(os, "waitid"):
        options = os.WEXITED | os.WNOHANG | os.WNOWAIT
        try:
            os.waitid(os.P_ALL, 0, options)
        except ChildProcessError:  # the usual case, and the quickest answer
            return set()
        if has_proc():
            running = set()
            for child in _children(os.getpid(), of_all_threads=True):
                with contextlib.suppress(ChildProcessError):
                    if not os.waitid(os.P_PID, child, options):
                        running.add(child)
            return running
    return {pid for pid, parent in _running_parents().items() if parent == os.getpid()}


def descendants(pid: int) -> list[int]:
    """Return the descendants of a process, parents before their children.

    It may leave out what other threads of a descendant have started: gRPC's threads are too many to ask.
    """
    parents = None if has_proc() else _running_parents()
    family = [pid]
    for member in family:
        if parents is None:
            family += _children(member, of_all_threads=member == pid)
        else:
            family += [child for child, parent in parents.items() if parent == member]
    return family[1:]


def error_files(pids: Iterable[int]) -> dict[int, Path]:
    """Return where the standard error of each process goes. Processes that have ended are left out."""
    files: dict[int, Path] = {}
    if has_proc():
        for pid in pids:
            with contextlib.suppress(OSError):
                files[pid] = (_PROC / str(pid) / "fd" / "2").readlink()
    elif listed := ",".join(map(str, pids)):
        # Each line is a field: `p` and a process, or `n` and the name of its file.
        for line in _output("lsof", "-a", "-d", "2", "-p", listed, "-F", "pn")[1]:
            if line.startswith("p"):
                pid = int(line[1:])
            elif line.startswith("n"):
                files[pid] = Path(line[1:])
    return files


def resident_bytes() -> int:
    """Return this process's resident memory; 0 without /proc."""
    try:
        descriptor = os.open(f"{_PROC}/self/statm", os.O_RDONLY)  # a client reads it after each message
    except OSError:
        return 0
    try:
        return int(os.read(descriptor, 256).split()[1]) * os.sysconf("SC_PAGE_SIZE")
    finally:
        os.close(descriptor)


def peak_memory_bytes(pid: int) -> int | None:
    """Return the kernel's high-water mark of resident memory; None for an ended process, or without /proc."""
    with contextlib.suppress(OSError):
        for line in (_PROC / str(pid) / "status").read_text().splitlines():
            if line.startswith("VmHWM:"):
                return int(line.split()[1]) * 1024
    return None


def _children(pid: int, *, of_all_threads: bool) -> list[int]:
    """Return the children of a process's main thread or of all its threads, from /proc."""
    threads = _PROC / str(pid) / "task"
    children: list[int] = []
    with contextlib.suppress(OSError):  # the process has ended
        for thread in threads.iterdir() if of_all_threads else [threads / str(pid)]:
            with contextlib.suppress(OSError):  # the thread has ended
                children += map(int, (thread / "children").read_text().split())
    return children


def _running_parents() -> dict[int, int]:
    """Return the parent of each running process."""
    own_pid, lines = _output("ps", "-A", "-o", "pid=", "-o", "ppid=", "-o", "stat=")
    rows = (line.split() for line in lines)
    return {int(pid): int(parent) for pid, parent, state in rows if int(pid) != own_pid and state[0] != "Z"}


def _output(*command: str) -> tuple[int, list[str]]:
    """Run one of the system's programs. Return its process id and the lines that it printed."""
    with subprocess.Popen(
        command,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        env={**os.environ, "PATH": "/usr/bin:/bin:/usr/sbin:/sbin"},
    ) as process:
        return process.pid, os.fsdecode(process.communicate()[0]).splitlines()
