"""The time of the round state machine, and its one timer."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from federation.system import paused_clock, paused_deadlines


class RoundClock:
    """A monotonic clock that can stand still. Any thread may read it."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        monotonic: Callable[[], float],
        wall_clock: Callable[[], float],
        on_timer: Callable[[float], None],
    ) -> None:
        """Start the clock. on_timer: gets the current time, when that of `wake_at` has come."""
        self._loop, self._monotonic, self._on_timer = loop, monotonic, on_timer
        self.unix_now = wall_clock
        self._stopped_at: float | None = None
        self._stopped_seconds = 0.0
        self._timer: asyncio.TimerHandle | None = None
        self._due: float | None = None

    def now(self) -> float:
        """Return the time in seconds, without those in which the clock was stopped."""
        stopped_at = self._stopped_at  # read once, because the event loop may reset it meanwhile
        return self._monotonic() - self._stopped_seconds if stopped_at is None else stopped_at

    def stop(self) -> None:
        self._stopped_at = self.now()

    def resume(self) -> None:
        if self._stopped_at is None:
            return
        self._stopped_seconds = self._monotonic() - self._stopped_at
        self._stopped_at = None
        if self._due is not None:
            self.wake_at(self._due)

    def wake_at(self, due: float, least_seconds: float = 0.0) -> None:
        """Set the timer. It replaces the earlier one."""
        self.cancel_timer()
        self._due = due
        delay_seconds = max(least_seconds, due - self.now())
        self._timer = self._loop.call_later(delay_seconds, self._fire, due, paused_clock.paused_seconds())

    def cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def _fire(self, due: float, paused_before: float) -> None:
        self._timer = None
        if paused_clock.paused_seconds() > paused_before:  # an app has waited at a breakpoint meanwhile
            self.wake_at(due, paused_deadlines.POLL_SECONDS)
            return
        if self._stopped_at is not None:
            return  # `resume` sets the timer again
        self._due = None
        # A timer may fire slightly too early, but the state machine asks for each time only once.
        self._on_timer(max(due, self.now()))
