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
    work: Callable[[_Item], _Result],
    items: Sequence[_Item],
    at_once: int | None = None,
    *,
    fail_fast: bool = False,
) -> list[_Result]:
    """Call `work` for all items, at most `at_once` at the same time.

    When all calls have ended, raise the first error or return the results. Python raises KeyboardInterrupt
    only in the main thread, so work that takes long must ask `is_interrupted`.
    fail_fast: an error interrupts the running calls too.
    """
    interrupt = threading.Event()
    pool = concurrent.futures.ThreadPoolExecutor(
        at_once or max(1, len(items)), initializer=_interrupt.set, initargs=(interrupt,)
    )
    try:
        calls = [pool.submit(work, item) for item in items]
        running = set(calls)
        errors: list[BaseException] = []
        while running and not (errors and fail_fast):
            # A signal that the kernel gives to another thread would not end a wait without a timeout.
            ended, running = concurrent.futures.wait(
                running, _SIGNAL_SECONDS, concurrent.futures.FIRST_EXCEPTION
            )
            errors += [error for call in calls if call in ended and (error := call.exception())]
            if errors:
                running = {call for call in running if not call.cancel()}
        if errors:
            raise errors[0]
        return [call.result() for call in calls]
    finally:
        interrupt.set()
        pool.shutdown(cancel_futures=True)


def is_interrupted() -> bool:
    """Whether this thread works for a call of `together` that was interrupted."""
    interrupt = _interrupt.get(None)
    return interrupt is not None and interrupt.is_set()
