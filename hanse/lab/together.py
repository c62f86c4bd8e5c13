"""Runs the same function for several clusters at once, in threads, because it mostly waits for other
programs.
"""

from __future__ import annotations

import concurrent.futures
import contextvars
import threading
from collections.abc import Callable, Sequence
from typing import TypeVar

_Item = TypeVar("_Item")
_Result = TypeVar("_Result")

_SIGNAL_SECONDS = 0.5

_interrupt: contextvars.ContextVar[threading.Event] = contextvars.ContextVar("interrupt")


def together(
    work: Callable[[_Item], _Result], items: Sequence[_Item], at_once: int | None = None
) -> list[_Result]:
    """Call `work` for all items, at most `at_once` at the same time.

    When all calls have ended, raise the first error or return the results. Python raises KeyboardInterrupt
    only in the main thread, so work that takes long must ask `is_interrupted`.
    """
    interrupt = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(
        at_once or max(1, len(items)), initializer=_interrupt.set, initargs=(interrupt,)
    ) as pool:
        try:
            calls = [pool.submit(work, item) for item in items]
            wait_for(calls)
            return [call.result() for call in calls]
        except KeyboardInterrupt:
            interrupt.set()
            raise
        finally:
            pool.shutdown(cancel_futures=True)


def wait_for(calls: Sequence[concurrent.futures.Future[_Result]]) -> None:
    """Wait until all calls have ended, or raise the error of one that fails."""
    while True:
        # A signal that the kernel gives to another thread would not end a wait without a timeout.
        ended, running = concurrent.futures.wait(calls, _SIGNAL_SECONDS, concurrent.futures.FIRST_EXCEPTION)
        for call in calls:
            if call in ended:
                call.result()
        if not running:
            return


def is_interrupted() -> bool:
    """Whether this thread works for a call of `together` that was interrupted."""
    interrupt = _interrupt.get(None)
    return interrupt is not None and interrupt.is_set()
