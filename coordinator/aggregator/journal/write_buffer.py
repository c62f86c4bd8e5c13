"""Holds what was appended to a journal until it is durable, so that appending never waits for the disk."""

from __future__ import annotations

import dataclasses
import threading
from collections.abc import Callable

from coordinator.aggregator.journal import entries


@dataclasses.dataclass
class Pending:
    """One transaction: entries with their attachments, facts, and the callbacks that wait for them."""

    rows: list[tuple[entries.Any, bytes]] = dataclasses.field(default_factory=list)
    facts: dict[str, str] = dataclasses.field(default_factory=dict)
    callbacks: list[Callable[[], object]] = dataclasses.field(default_factory=list)

    @property
    def has_content(self) -> bool:
        return bool(self.rows or self.facts)


class WriteBuffer:
    """Thread-safe. One writer at a time calls `begin_write`, and then `end_write` or `put_back`."""

    def __init__(self) -> None:
        self.lock = threading.RLock()
        """Hold it to keep other threads from appending."""
        self._pending = Pending()
        self._is_writing = False

    def add_entry(self, entry: entries.Any, attachment: bytes) -> None:
        with self.lock:
            self._pending.rows.append((entry, attachment))

    def add_fact(self, name: str, value: str) -> None:
        with self.lock:
            self._pending.facts[name] = value

    def defer(self, callback: Callable[[], object]) -> bool:
        """Keep a callback for the next write. Return False if everything is durable already."""
        with self.lock:
            if not (self._pending.has_content or self._pending.callbacks or self._is_writing):
                return False
            self._pending.callbacks.append(callback)
            return True

    @property
    def has_callbacks(self) -> bool:
        with self.lock:
            return bool(self._pending.callbacks)

    def list_entries(self) -> list[entries.Any]:
        with self.lock:
            return [entry for entry, _ in self._pending.rows]

    def begin_write(self) -> Pending:
        with self.lock:
            pending, self._pending = self._pending, Pending()
            self._is_writing = pending.has_content
            return pending

    def end_write(self) -> None:
        self._is_writing = False

    def put_back(self, unwritten: Pending) -> None:
        """Take back what had no space on the disk. It stays ahead of what was added since."""
        with self.lock:
            newer = self._pending
            self._pending = Pending(
                unwritten.rows + newer.rows,
                unwritten.facts | newer.facts,
                unwritten.callbacks + newer.callbacks,
            )
            self._is_writing = False
