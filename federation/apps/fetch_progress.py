"""The progress of a pod that fetches wheels and files. It is in the pod's log, where its starter reads it."""

from __future__ import annotations

import sys
import time
from collections.abc import Iterable

from federation.api import sentences

WORKLOAD_PREFIX = "wheels-"
"""Of the hub's Jobs that fetch from package indexes."""

READ_SECONDS = 2.0
_PREFIX = "progress: "


def show(text: str) -> None:
    sys.stdout.write(f"{_PREFIX}{text}\n")
    sys.stdout.flush()


def read(lines: Iterable[str]) -> str:
    """Return the text of the first of these lines that `show` has written; empty if there is none."""
    return next((line.removeprefix(_PREFIX) for line in lines if line.startswith(_PREFIX)), "")


class Counter:
    """Shows `TITLE: 3.0 MB of 8.0 MB`, at most once a second."""

    def __init__(self, title: str, done_bytes: int, total_bytes: int) -> None:
        self._title, self._done, self._total = title, done_bytes, total_bytes
        self._due_at = 0.0

    def advance(self, count: int) -> None:
        self._done += count
        if time.monotonic() >= self._due_at:
            self._due_at = time.monotonic() + 1
            show(f"{self._title}: {sentences.size(self._done)} of {sentences.size(self._total)}")
