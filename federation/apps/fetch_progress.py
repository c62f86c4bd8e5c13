"""The progress of a pod that fetches wheels and files. It is in the pod's log, where its starter reads it."""

from __future__ import annotations

import math
import sys
import threading
import time
from collections.abc import Callable, Iterable

from federation.api import sentences

WORKLOAD_PREFIX = "wheels-"
"""Of the hub's Jobs that fetch from package indexes."""

READ_SECONDS = 2.0
ESTIMATE_AFTER_SECONDS = 2.0
_PREFIX = "progress: "


def show(text: str) -> None:
    sys.stdout.write(f"{_PREFIX}{text}\n")
    sys.stdout.flush()


def read(lines: Iterable[str]) -> str:
    """Return the text of the first of these lines that `show` has written; empty if there is none."""
    return next((line.removeprefix(_PREFIX) for line in lines if line.startswith(_PREFIX)), "")


class Counter:
    """Shows `TITLE: 3.0 MB of 8.0 MB, about 40 s left`, at most once a second. Threads may share it.

    unit: what is counted, if it is not bytes.
    """

    def __init__(
        self, title: str, done: int, total: int, show: Callable[[str], None] = show, *, unit: str = ""
    ) -> None:
        self._title, self._total, self._show, self._unit = title, total, show, unit
        self._done = self._first = done
        self._due_at = self._began_at = time.monotonic()
        self._lock = threading.Lock()

    def reach(self, done: int) -> None:
        self.advance(done - self._done)

    def advance(self, count: int) -> None:
        with self._lock:
            self._done += count
            if (now := time.monotonic()) >= self._due_at:
                self._due_at = now + 1
                self._show(f"{self._title}: {self._amount()}{self._time_left(now - self._began_at)}")

    def _amount(self) -> str:
        if self._unit:
            return f"{self._done:,} of {self._total:,} {self._unit}"
        return f"{sentences.size(self._done)} of {sentences.size(self._total)}"

    def _time_left(self, seconds: float) -> str:
        if seconds < ESTIMATE_AFTER_SECONDS or not self._first < self._done < self._total:
            return ""
        left = seconds * (self._total - self._done) / (self._done - self._first)
        return f", about {math.ceil(left)} s left" if left < 100 else f", about {round(left / 60)} min left"
