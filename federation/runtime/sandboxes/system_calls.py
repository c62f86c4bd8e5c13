"""Compiles the seccomp filter of a sandbox with libseccomp: the system calls that namespaces do not confine.

It is a list of what is denied, because apps bring libraries that nobody here has seen.
"""

from __future__ import annotations

import ctypes
import errno
import functools
import tempfile
from collections.abc import Iterator

_LIBRARY = "libseccomp.so.2"
_ALLOW, _RETURN_ERRNO = 0x7FFF0000, 0x00050000
_EQUAL, _GREATER, _MASKED_EQUAL = 4, 6, 7

_FAMILIES = (1, 2, 10, 16)
"""AF_UNIX, AF_INET, AF_INET6, AF_NETLINK. AF_VSOCK would reach the hypervisor from any network namespace."""
_ABSENT = (
    *("add_key", "keyctl", "request_key"),  # the agent's session has keyrings too
    "io_uring_setup",  # its operations pass no filter
    *("bpf", "perf_event_open", "userfaultfd", "ptrace", "syslog"),
)
_SET_LOCK = (6, 7, 37, 38)
"""Commands of fcntl: F_SETLK, F_SETLKW, F_OFD_SETLK, F_OFD_SETLKW."""
_WATCH_FILE = (5, 36, 1024, 1026)
"""F_GETLK, F_OFD_GETLK, F_SETLEASE, F_NOTIFY."""


class _Comparison(ctypes.Structure):
    """struct scmp_arg_cmp."""

    _fields_ = (
        ("argument", ctypes.c_uint),
        ("operator", ctypes.c_int),
        ("first", ctypes.c_uint64),
        ("second", ctypes.c_uint64),
    )


def is_available() -> bool:
    try:
        ctypes.CDLL(_LIBRARY)
    except OSError:
        return False
    return True


def _rules(has_file_locks: bool) -> Iterator[tuple[str, int, _Comparison | None]]:
    """Yield a system call, the errno that it gets, and the condition for that."""
    yield from ((name, errno.ENOSYS, None) for name in _ABSENT)
    yield "socket", errno.EAFNOSUPPORT, _Comparison(0, _GREATER, max(_FAMILIES))
    for family in set(range(max(_FAMILIES))) - set(_FAMILIES):
        yield "socket", errno.EAFNOSUPPORT, _Comparison(0, _EQUAL, family)
    if has_file_locks:
        return
    yield from ((name, errno.ENOSYS, None) for name in ("inotify_add_watch", "fanotify_init"))
    # A lock succeeds and does nothing, because HDF5 and SQLite do not read a file that they cannot lock.
    yield "flock", 0, None
    for commands, answer in ((_SET_LOCK, 0), (_WATCH_FILE, errno.EINVAL)):
        # The kernel ignores the upper half of the argument.
        yield from (
            ("fcntl", answer, _Comparison(1, _MASKED_EQUAL, 2**32 - 1, number)) for number in commands
        )


@functools.cache
def compiled(*, has_file_locks: bool) -> bytes:
    """Return the filter for this processor. A program for another one is killed. Raises: OSError."""
    library = ctypes.CDLL(_LIBRARY)
    library.seccomp_init.restype = ctypes.c_void_p
    context = ctypes.c_void_p(library.seccomp_init(_ALLOW))
    try:
        for name, answer, condition in _rules(has_file_locks):
            number = library.seccomp_syscall_resolve_name(name.encode())
            conditions = (0, None) if condition is None else (1, ctypes.byref(condition))
            if status := library.seccomp_rule_add_array(context, _RETURN_ERRNO | answer, number, *conditions):
                raise OSError(-status, f"libseccomp cannot filter {name}")
        with tempfile.TemporaryFile() as file:
            if status := library.seccomp_export_bpf(context, file.fileno()):
                raise OSError(-status, "libseccomp cannot compile the filter")
            file.seek(0)
            return file.read()
    finally:
        library.seccomp_release(context)
