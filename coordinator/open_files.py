"""Raises a process's limit of open files, which is often 1,024. Each connection needs one."""

import contextlib
import resource

_ALLOWED_WITHOUT_LIMIT = 10_240
"""macOS reports no hard limit, and may refuse to set more than this."""


def raise_limit() -> int:
    """Return the limit afterwards. Later child processes inherit it."""
    limit, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    new_limit = max(limit, _ALLOWED_WITHOUT_LIMIT) if hard_limit == resource.RLIM_INFINITY else hard_limit
    with contextlib.suppress(ValueError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (new_limit, hard_limit))
        limit = new_limit
    return limit
