"""Compiles the seccomp filter of a sandbox with libseccomp: the system calls that namespaces do not confine.

It is a list of what is denied, because apps bring libraries that nobody here has seen.
"""

from __future__ import annotations

import ctypes
import errno
import functools
import stat
from collections.abc import Iterator

from federation.system import operating_system

_LIBRARY = "libseccomp.so.2"
_ALLOW, _RETURN_ERRNO = 0x7FFF0000, 0x00050000
_EQUAL, _GREATER, _MASKED_EQUAL = 4, 6, 7

_FAMILIES = (1, 2, 10, 16)
"""AF_UNIX, AF_INET, AF_INET6, AF_NETLINK. AF_VSOCK would reach the hypervisor from any network namespace."""
_ABSENT = (
    *("add_key", "keyctl", "request_key"),  # the agent's session has keyrings too
    "io_uring_setup",  # its operations pass no filter
    *("clone3", "openat2"),  # no filter can read their flags; libraries then use clone and openat
    *("bpf", "perf_event_open", "userfaultfd", "ptrace", "syslog"),
)
_SET_LOCK = (6, 7, 37, 38)
"""Commands of fcntl: F_SETLK, F_SETLKW, F_OFD_SETLK, F_OFD_SETLKW."""
_SIGNAL_BY_FILE = (1024, 1026, 1036)
"""F_SETLEASE, F_NOTIFY, F_SET_RW_HINT. F_GETLK stays, for SQLite: it finds no lock of any sandbox."""
_NEW_USER_NAMESPACE = 0x10000000
_MODE_ARGUMENTS = {
    "chmod": 1,
    "fchmod": 1,
    "fchmodat": 2,
    "fchmodat2": 2,
    "creat": 1,
    "mknod": 1,
    "mknodat": 2,
}
_FLAGS_ARGUMENTS = {"open": 1, "openat": 2}
"""The mode follows the flags. It counts only with one of `_CREATING`: O_CREAT and __O_TMPFILE."""
_CREATING = (0o100, 0o20000000)
_NUMBERS = {"openat2": 437, "fchmodat2": 452}
"""An older libseccomp lacks these names. The numbers are the same on x86-64 and arm64."""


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


def _has_bit(argument: int, bit: int) -> _Comparison:
    return _Comparison(argument, _MASKED_EQUAL, bit, bit)


def _rules(has_file_locks: bool) -> Iterator[tuple[str, int, list[_Comparison]]]:
    """Yield a system call, the errno that it gets, and the conditions for that."""
    yield from ((name, errno.ENOSYS, []) for name in _ABSENT)
    yield from ((name, errno.EPERM, [_has_bit(0, _NEW_USER_NAMESPACE)]) for name in ("clone", "unshare"))
    yield "socket", errno.EAFNOSUPPORT, [_Comparison(0, _GREATER, max(_FAMILIES))]
    for family in set(range(max(_FAMILIES))) - set(_FAMILIES):
        yield "socket", errno.EAFNOSUPPORT, [_Comparison(0, _EQUAL, family)]
    for bit in (stat.S_ISUID, stat.S_ISGID):  # whoever ran such a file would get the agent's rights
        yield from ((name, errno.EPERM, [_has_bit(mode, bit)]) for name, mode in _MODE_ARGUMENTS.items())
        for name, flags in _FLAGS_ARGUMENTS.items():
            for flag in _CREATING:
                yield name, errno.EPERM, [_has_bit(flags, flag), _has_bit(flags + 1, bit)]
    if has_file_locks:
        return
    yield from ((name, errno.ENOSYS, []) for name in ("inotify_add_watch", "fanotify_init"))
    # A lock succeeds and does nothing, because HDF5 and SQLite do not read a file that they cannot lock.
    yield "flock", 0, []
    for commands, answer in ((_SET_LOCK, 0), (_SIGNAL_BY_FILE, errno.EINVAL)):
        # The kernel ignores the upper half of the argument.
        yield from (
            ("fcntl", answer, [_Comparison(1, _MASKED_EQUAL, 2**32 - 1, number)]) for number in commands
        )


@functools.cache
def compiled(*, has_file_locks: bool) -> bytes:
    """Return the filter for this architecture. A program for another one is killed. Raises: OSError."""
    library = ctypes.CDLL(_LIBRARY)
    library.seccomp_init.restype = ctypes.c_void_p
    context = ctypes.c_void_p(library.seccomp_init(_ALLOW))
    try:
        for name, answer, conditions in _rules(has_file_locks):
            number = _NUMBERS.get(name) or library.seccomp_syscall_resolve_name(name.encode())
            array = (_Comparison * len(conditions))(*conditions)
            action = _RETURN_ERRNO | answer
            if status := library.seccomp_rule_add_array(context, action, number, len(array), array):
                raise OSError(-status, f"libseccomp cannot filter {name}")
        with operating_system.memory_file() as file:
            if status := library.seccomp_export_bpf(context, file.fileno()):
                raise OSError(-status, "libseccomp cannot compile the filter")
            file.seek(0)
            return file.read()
    finally:
        library.seccomp_release(context)
