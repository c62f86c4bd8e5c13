"""Holds the names that a reconciler has to look at, now or later."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable

RETRY_SECONDS = 5.0
"""After how long something that failed is reconciled again, even without changes."""

CONFLICT_SECONDS = 0.25
"""After a conflict, the newer state usually arrives by itself. Otherwise it is read after this time."""


class WorkQueue:
    """Keys that are due now or at a later time, in Unix seconds. Each is in it at most once.

    wakeup: the event for which the controller's loop waits.
    """

    def __init__(self, wakeup: asyncio.Event) -> None:
        self._wakeup = wakeup
        self._due: set[str] = set()
        self._later: dict[str, float] = {}

    def add(self, keys: Iterable[str]) -> None:
        """Make these keys due now, and ask the controller for a pass."""
        self._due.update(keys)
        self._wakeup.set()

    def add_to_current_pass(self, keys: Iterable[str]) -> None:
        """Make these keys due during a pass that has yet to take them."""
        self._due.update(keys)

    def add_at(self, key: str, moment: float | None) -> None:
        """Make a key due at this time, which replaces an earlier given one; None: at no time."""
        if moment is None:
            self._later.pop(key, None)
        else:
            self._later[key] = moment

    def forget(self, key: str) -> None:
        """Remove the key of a deleted resource, and ask for a pass that gives its slots to others."""
        self._due.discard(key)
        self._later.pop(key, None)
        self._wakeup.set()

    def take(self, now: float) -> set[str]:
        """Remove and return the keys that are due."""
        due, self._due = self._due, set()
        for key in [key for key, moment in self._later.items() if moment <= now]:
            del self._later[key]
            due.add(key)
        return due

    def next_at(self) -> float | None:
        """Return the earliest time of a key that is not due yet."""
        return min(self._later.values(), default=None)
