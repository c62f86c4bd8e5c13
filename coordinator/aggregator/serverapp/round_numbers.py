"""Determines the number of the app's current round.

An app may call a strategy's `start` several times (pre-train and tune, a sweep, one round in a loop), and
each start counts its rounds from 1. The status, metrics and the model card number them continuously. Flower's
strategies write the round's number into each message. Strategies of the older API report it when they choose
clients. Rounds of an app with its own loop are counted. The numbers are the same each time the app runs.
"""

from __future__ import annotations

import threading


class Numbering:
    """The last round that an app has started; 0 before the first. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._before = 0
        """The number of rounds in all earlier starts."""
        self._app_round = 0
        """The round's number within the current start."""
        self._is_chosen = False
        """Whether a strategy of the older API has reported the number. Its messages do not contain it."""
        self._reports_starts = False
        """Whether strategies report when a start begins. Their messages may belong to earlier rounds."""

    @property
    def round(self) -> int:
        """The last started round, numbered continuously."""
        with self._lock:
            return self._before + self._app_round

    @property
    def first_round(self) -> int:
        """The first round of the current start, numbered continuously."""
        with self._lock:
            return self._before + 1

    def through(self, app_round: int) -> int:
        """Convert a round of the current start to its continuous number."""
        with self._lock:
            return self._before + app_round

    def starts(self) -> None:
        """A strategy starts. Its first round follows the last started one."""
        with self._lock:
            self._reports_starts = True
            self._start_count()

    def restored(self, app_round: int) -> None:
        """A snapshot has restored the current start up to this round."""
        with self._lock:
            self._app_round = app_round

    def chooses(self, app_round: int) -> None:
        """A strategy of the older API chooses the clients of this round. It does so once for each round."""
        with self._lock:
            if self._is_chosen and app_round <= self._app_round:
                self._start_count()
            self._app_round, self._is_chosen = app_round, True

    def of_batch(self, named: int | None, *, trains_together: bool) -> int:
        """Return the continuous number of the round of a batch.

        named: the number in the messages.
        trains_together: whether the batch asks several clients to train, which begins a new round if nothing
            else reports its number.
        """
        with self._lock:
            if named is not None:
                if trains_together and named < self._app_round and not self._reports_starts:
                    self._start_count()
                self._app_round, self._is_chosen = named, False
            elif not self._is_chosen:
                self._app_round += trains_together
            return self._before + self._app_round

    def _start_count(self) -> None:
        self._before += self._app_round
        self._app_round, self._is_chosen = 0, False
