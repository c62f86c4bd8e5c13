"""An event loop whose time jumps to the next timer. It runs the work of threads at once, so a seed
repeats.
"""

import asyncio
import datetime as dt
import selectors
from collections.abc import Callable
from typing import Any

START = 1_780_000_000.0


class _Selector(selectors.SelectSelector):
    seconds = 0.0

    def select(self, timeout: float | None = None) -> list[Any]:
        assert timeout is not None, "everything waits, and no timer runs"
        self.seconds += timeout
        return []


class VirtualLoop(asyncio.SelectorEventLoop):
    def __init__(self) -> None:
        self._timeline = _Selector()
        self.skipped_seconds = 0.0
        """How far the calendar is ahead of the timers, because months cannot be played second by second."""
        super().__init__(self._timeline)

    def time(self) -> float:
        return self._timeline.seconds

    def unix_time(self) -> float:
        return START + self.skipped_seconds + self.time()

    def utc_now(self) -> dt.datetime:
        return dt.datetime.fromtimestamp(self.unix_time(), dt.UTC)

    def run_in_executor(self, executor: Any, function: Callable[..., Any], *arguments: Any) -> Any:  # type: ignore[override]
        result = self.create_future()
        try:
            result.set_result(function(*arguments))
        except Exception as error:
            result.set_exception(error)
        return result


class Inline:
    """A loop for the driver, whose callers are already on the loop's thread and cannot wait for it."""

    def __init__(self, loop: VirtualLoop) -> None:
        self.call_soon, self.call_later = loop.call_soon, loop.call_later

    def call_soon_threadsafe(self, function: Callable[..., object], *arguments: Any) -> None:
        function(*arguments)
