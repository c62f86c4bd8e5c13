"""Raises a process's limit of open files, which is often 1,024. Each connection needs one."""

import contextlib
import resource


def raise_limit() -> None:
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    with contextlib.suppress(ValueError):  # some systems report no limit, and refuse to set that
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
