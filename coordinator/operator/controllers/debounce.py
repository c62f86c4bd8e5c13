"""Decides how long the controller waits between two passes.

A plan of a thousand clusters takes a tenth of a second, and each of them causes several changes when a
training starts. Without delays the hub would plan instead of serving them. But the last steps of a start wait
for each other, while the hub has nothing else to do. So a few plans may come early, if changes have stopped.
"""

from __future__ import annotations

import asyncio

BURST_SECONDS = 0.02
"""Changes within this time are planned together. Users do not notice the delay, and there are at most fifty
plans per second.
"""

FACTOR, SECONDS_PER_CLUSTER = 16.0, 0.003
"""A delay takes this many times as long as the last plans, up to a limit by the number of clusters."""

EARLY_PLANS = 3
"""How many delays in a row may end early: for the last reports, the aggregator's start, and its address."""


class Debouncer:
    """Delays the next plan. Times are those of the event loop."""

    def __init__(self) -> None:
        self._ends_at = self._quiet_seconds = 0.0
        self._early_plans = 0

    def begin_delay(self, took_seconds: float, clusters: int) -> None:
        """Begin the delay after a pass that took this long."""
        seconds = min(FACTOR * took_seconds, SECONDS_PER_CLUSTER * clusters)
        self._ends_at = asyncio.get_running_loop().time() + seconds
        self._quiet_seconds = seconds / FACTOR

    async def wait(self, changed: asyncio.Event) -> None:
        """Wait until the next plan is due. changed: each change sets it, and this method clears it."""
        loop = asyncio.get_running_loop()
        while True:
            changed.clear()
            await asyncio.sleep(max(BURST_SECONDS, min(self._quiet_seconds, self._ends_at - loop.time())))
            if loop.time() >= self._ends_at:
                self._early_plans = 0
                return
            if not changed.is_set() and self._early_plans < EARLY_PLANS:
                self._early_plans += 1
                return
