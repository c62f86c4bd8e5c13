"""Keeps this process's signal handlers from the workers that an app forks.

A fork inherits the handlers, and the descriptors through which asyncio and `faulthandler` report a signal.
So a worker would survive the SIGTERM of `multiprocessing`, and this process would act on it instead.
"""

from __future__ import annotations

import contextlib
import os
import signal
import threading
from collections.abc import Collection, Iterator

_handled: list[int] = []
_forking_thread = threading.local()


@contextlib.contextmanager
def reset_in_forks(numbers: Collection[int]) -> Iterator[None]:
    """Give Python's default handlers of these signals to each process that is forked within a block."""
    outer = _handled.copy()
    _handled.extend(numbers)
    try:
        yield
    finally:
        _handled[:] = outer


def _block() -> None:
    """A pool may terminate a worker before that has run at all, so the signal must wait for `_reset`."""
    _forking_thread.mask = signal.pthread_sigmask(signal.SIG_BLOCK, _handled)


def _unblock() -> None:
    signal.pthread_sigmask(signal.SIG_SETMASK, _forking_thread.mask)


def _reset() -> None:
    if _handled:
        signal.set_wakeup_fd(-1)
    while _handled:  # the worker's own forks keep the handlers that it sets
        number = _handled.pop()
        signal.signal(number, signal.default_int_handler if number == signal.SIGINT else signal.SIG_DFL)
    _unblock()


os.register_at_fork(before=_block, after_in_parent=_unblock, after_in_child=_reset)
