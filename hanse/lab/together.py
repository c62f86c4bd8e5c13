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
            return list(pool.map(work, items))
        except KeyboardInterrupt:
            interrupt.set()
            raise


def is_interrupted() -> bool:
    """Whether this thread works for a call of `together` that was interrupted."""
    interrupt = _interrupt.get(None)
    return interrupt is not None and interrupt.is_set()
