"""Decides what follows when a journal's disk is full or fails."""

from __future__ import annotations

import threading
from collections.abc import Callable

from coordinator.aggregator.journal import disk_space, errors
from federation.telemetry import logs

log = logs.get_logger(__name__)


class DiskFaults:
    """While a training runs, writers wait for space, and a failure calls `on_failure`. Thread-safe."""

    def __init__(self) -> None:
        self.waits_for_space = False
        self.on_failure: Callable[[str], object] = lambda _: None
        self.failed_write: Exception | None = None
        """After it, the file's content is unknown, so nothing more may be written."""
        self._has_training_ended = threading.Event()

    def end_training(self) -> None:
        self._has_training_ended.set()

    def wait_before_retry(self) -> bool:
        """Wait a moment for space. Return whether to try the write again."""
        return self.waits_for_space and not self._has_training_ended.wait(disk_space.RETRY_SECONDS)

    def report(self, why: str) -> None:
        log.error("disk of the journal failed", error=why)
        if not self._has_training_ended.is_set():
            self.on_failure(why)

    def report_failed_read(self, error: Exception) -> None:
        self.report(f"the journal cannot be read: {error}")

    def report_failed_write(self, error: Exception) -> errors.JournalUnusableError:
        """Return the exception for the writer."""
        self.failed_write = error
        why = f"the journal cannot be written: {error}"
        self.report(why)
        return errors.JournalUnusableError(why)

    def raise_if_broken(self) -> None:
        if (error := self.failed_write) is not None:
            raise errors.JournalUnusableError(f"the journal cannot be written: {error}") from error
