"""Prints a command's warnings, with `-v` each request, and bugs. All on standard error."""

from __future__ import annotations

import logging
import sys
import traceback

from hanse.cli.common import output
from hanse.common.display import log_events


def to_stderr() -> None:
    """Print what Hanse's code logs, from the level that `-v` or `-q` chooses."""
    log_events.to_stderr(_least_level)


def _least_level() -> str:
    return "debug" if output.is_set(output.VERBOSE) else "error" if output.is_set(output.QUIET) else "warning"


class _Requests(logging.Handler):
    """Prints a line for each request of a command that was given `-v`."""

    def emit(self, record: logging.LogRecord) -> None:
        if output.is_set(output.VERBOSE):
            print(f"hanse: {record.getMessage()}", file=sys.stderr)


_REQUESTS = _Requests()


def show_requests() -> None:
    from federation.kube import connection  # importing aiohttp takes a fifth of a second

    logger = logging.getLogger(connection.__name__)
    logger.setLevel(logging.DEBUG)
    logger.addHandler(_REQUESTS)  # once, however often


def bug(error: Exception) -> int:
    """Print what a command did not expect, in full with `-v`. Returns: the exit code."""
    if {"-v", "--verbose"} & set(sys.argv):
        traceback.print_exception(error)
    print(
        f"hanse: {type(error).__name__}: {' '.join(str(error).split())}; this is a bug of Hanse: run the "
        "command again with -v, and report what it prints",
        file=sys.stderr,
    )
    return output.FAILED
