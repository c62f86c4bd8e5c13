"""Passes results from the event loop to the app's threads, and wakes them when the training ends."""

from __future__ import annotations

import concurrent.futures
import threading
from collections.abc import Iterable

from flwr.app import Message

from coordinator.aggregator.driver import (
    payloads,
)

Replies = concurrent.futures.Future[list[Message]]
"""Done when a batch is closed. It raises TrainingOverError if the training ends first."""


class TrainingOverError(BaseException):
    """The training ended during a call of the Grid.

    It is not an Exception, so that an app that catches all exceptions does not delay the end.
    """

    def __init__(self, reason: str, message: str, remedy: str = "") -> None:
        super().__init__(message)
        self.reason = reason
        self.message = message
        self.remedy = remedy


class Mailbox:
    """The driver fills it, and `AppHandle` reads it."""

    def __init__(self) -> None:
        self.app_may_start: concurrent.futures.Future[None] = concurrent.futures.Future()
        self.round_checked = threading.Event()
        self.early_end: TrainingOverError | None = None
        """Why the training ended before the app returned."""
        self._awaited_batches: dict[str, Replies] = {}
        self._results: dict[str, payloads.Result] = {}
        self._results_lock = threading.Lock()

    def start_app(self) -> None:
        if not self.app_may_start.done():
            self.app_may_start.set_result(None)

    def put_result(self, result: payloads.Result) -> None:
        with self._results_lock:
            self._results[result.outcome.message_id] = result

    def pop_results(self, message_ids: Iterable[str]) -> list[payloads.Result]:
        """Remove and return the results that these messages have until now."""
        with self._results_lock:
            return [
                self._results.pop(message_id) for message_id in message_ids if message_id in self._results
            ]

    def add_waiter(self, batch_id: str, replies: Replies) -> None:
        self._awaited_batches[batch_id] = replies

    def pop_waiter(self, batch_id: str) -> Replies | None:
        """Return the future of a batch; None if no thread waits for it."""
        replies = self._awaited_batches.pop(batch_id, None)
        return None if replies is None or replies.done() else replies

    def abandon_batch(self, batch_id: str, reason: str, message: str, remedy: str = "") -> None:
        if replies := self.pop_waiter(batch_id):
            replies.set_exception(TrainingOverError(reason, message, remedy))

    def end(self, reason: str, message: str, remedy: str = "") -> None:
        """End every wait of the app. The first reason stays."""
        self.early_end = self.early_end or TrainingOverError(reason, message, remedy)
        if not self.app_may_start.done():
            self.app_may_start.set_exception(TrainingOverError(reason, message, remedy))
        for batch_id in list(self._awaited_batches):
            self.abandon_batch(batch_id, reason, message, remedy)
        self.round_checked.set()
