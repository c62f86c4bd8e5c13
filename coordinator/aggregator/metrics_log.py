"""Keeps the metrics of all rounds, and chooses those that the next report to the coordinator has. Pure."""

from __future__ import annotations

import collections
from collections.abc import Mapping

from federation.api import training
from federation.models import figure_coverage

Key = tuple[int, str]
"""A round and its phase."""


class MetricsLog:
    """A status shows only the last metrics, so a report does not grow while the hub is unreachable."""

    def __init__(self) -> None:
        self.values: dict[Key, Mapping[str, float]] = {}
        self.coverages: dict[Key, figure_coverage.Coverage] = {}
        self.provisional: Key | None = None
        """The entry that the strategy may still replace. Reports hold it back."""
        self._unreported: collections.deque[Key] = collections.deque(maxlen=training.KEPT_METRICS)
        self.pinned_round: int | None = None

    def put(self, key: Key, values: Mapping[str, float], coverage: figure_coverage.Coverage) -> None:
        self.values[key], self.coverages[key] = values, coverage
        if key in self._unreported:  # a duplicate would displace another round
            self._unreported.remove(key)
        self._unreported.append(key)

    def pin_round(self, number: int) -> None:
        """Keep the evaluations of this round in the status, however old they are."""
        self.pinned_round = number
        if (keys := self._select_for_status()) != list(self.values)[-training.KEPT_METRICS :]:
            self._unreported.extend(keys)

    def take_for_report(self, *, with_history: bool) -> list[Key]:
        """Return the entries that no report has had; with_history: all that a status shows."""
        keys = self._select_for_status() if with_history else list(self._unreported)
        self._unreported.clear()
        if self.provisional is not None and self.provisional in keys:
            self._unreported.append(self.provisional)
        return [key for key in keys if key != self.provisional]

    def _select_for_status(self) -> list[Key]:
        """Return the evaluations of the pinned round and the newest other entries, oldest first."""
        pinned = [
            key for key in self.values if key[0] == self.pinned_round and key[1] != training.MetricPhase.TRAIN
        ]
        newest = [key for key in self.values if key not in pinned][len(pinned) - training.KEPT_METRICS :]
        return [key for key in self.values if key in pinned or key in newest]
