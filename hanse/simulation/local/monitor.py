"""Follows a training through its status until it ends.

It works in the same way for local processes and for clusters: show each status, collect all metrics, and
detect the end, a training that can no longer continue, the timeout, silence and an interruption. It starts
and stops nothing.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import time
from collections.abc import AsyncIterator, Callable

from coordinator.models import training_status
from coordinator.models.training_status import Status
from federation.api.statuses.reasons import TrainingPhase
from federation.api.training import MetricsEntry
from federation.system import paused_deadlines
from hanse.common.display import view
from hanse.results import outcomes, simulation_advice

SETTLE_SECONDS = 3.0
"""An edge that has just connected offers no datasets for a moment. If the quorum is still impossible after
this time, it stays so.
"""

PULSE_SECONDS = 5.0
"""How often the view receives the time that the current round has taken."""

SILENCE_SECONDS = 300.0
"""By how much silence may outlast the deadline of a round. The deadline comes first, as it names the edge."""

STORING_SECONDS = 60.0
"""How long a training that ends early may take to store its model."""

Statuses = AsyncIterator[Status]

FINAL_PHASES = training_status.FINAL_PHASES | {"Suspended"}
_STORAGE = frozenset({"StorageFull", "StorageUnavailable"})
_NO_QUORUM = frozenset({"QuorumNotReached", "NoSuchDataset", "NoClusterSelected"})


@dataclasses.dataclass(frozen=True)
class Limits:
    """When a training is ended early; None: never.

    silence_seconds: the longest time without a new status and without a line in the app's logs.
    """

    timeout_seconds: float | None = None
    silence_seconds: float | None = None

    @classmethod
    def of(cls, timeout_seconds: float | None, deadline_seconds: float) -> Limits:
        """Return the user's timeout, or without one a limit for silence."""
        return cls(timeout_seconds, None if timeout_seconds else deadline_seconds + SILENCE_SECONDS)


class _Silence(Exception):
    """The limit for silence is reached."""


class Monitor:
    """Follows one training of a simulation that starts all its edges itself."""

    def __init__(
        self,
        title: str,
        edges: int,
        display: view.View,
        *,
        on_round: Callable[[int], None] = lambda number: None,
        on_interrupt: Callable[[], None] = lambda: None,
        settle_seconds: float = SETTLE_SECONDS,
        last_line: Callable[[], str] = lambda: "",
        logged_bytes: Callable[[], int] = lambda: 0,
        clock: Callable[[], float] = time.monotonic,
        paused_seconds: Callable[[], float] = lambda: 0.0,
    ) -> None:
        """Store the training's title, the number of edges, and the callbacks. The outcome's time is measured
        from now.

        on_round: called with the current round for each status that is not final.
        on_interrupt: called before an interrupted training stores its model.
        last_line: returns the last line that a client has written.
        logged_bytes: returns the size of the app's logs.
        paused_seconds: returns how long the app has waited at breakpoints. No limit counts this time.
        """
        self._title = title
        self._edges = edges
        self._view = display
        self._on_round, self._on_interrupt = on_round, on_interrupt
        self._settle_seconds = settle_seconds
        self._last_line = last_line
        self._logged_bytes = logged_bytes
        self._paused_seconds = paused_seconds
        self._clock: Callable[[], float] = lambda: clock() - paused_seconds()
        self._last_activity: object = None
        self._active_at = self._clock()
        self._round, self._round_began = 0, self._clock()
        self._started = self._clock()
        self._first_round: float | None = None
        self._ended: float | None = None
        self._status = Status()
        self._metrics: dict[tuple[int, str], MetricsEntry] = {}

    async def follow(
        self, statuses: Statuses, limits: Limits, end_early: Callable[[], Statuses] | None = None
    ) -> outcomes.Outcome:
        """Read statuses until a final one, a limit, or until a quorum is impossible. Return the outcome.

        end_early: asks the training to store its model and to end. Yields its final status, if it gets one.
            With it, a cancelled call returns an outcome, too.
        """
        try:
            async with self._timeout(limits.timeout_seconds):
                no_quorum = await self._read_to_the_end(statuses, limits.silence_seconds)
        except TimeoutError:
            cause = f"after {limits.timeout_seconds:g} s the training was still {self.outcome().state}"
            return await self._unfinished(outcomes.TIMED_OUT, "Timeout", cause, end_early)
        except _Silence:
            cause = f"nothing has happened for {limits.silence_seconds:g} s (--timeout replaces this limit)"
            return await self._unfinished(outcomes.TIMED_OUT, "Silence", cause, end_early)
        except asyncio.CancelledError:
            if end_early is None:
                raise
            self._on_interrupt()
            cause = "the command was interrupted"
            return await self._unfinished(outcomes.INTERRUPTED, "Interrupted", cause, end_early)
        self._ended = self._clock()
        outcome = self.outcome()
        if no_quorum:
            # A real federation would continue to wait, but here no further edges can join.
            outcome.state = "Failed"
        return outcome

    def _timeout(self, seconds: float | None) -> contextlib.AbstractAsyncContextManager[None]:
        if seconds is None:
            return contextlib.nullcontext()
        now = asyncio.get_running_loop().time() - self._paused_seconds()
        return paused_deadlines.timeout_at(now + seconds, self._paused_seconds)

    def outcome(self) -> outcomes.Outcome:
        """Return the outcome according to the last status."""
        return outcomes.outcome_of(self._title, self._status, list(self._metrics.values()), self._seconds())

    async def _unfinished(
        self, state: str, reason: str, cause: str, end_early: Callable[[], Statuses] | None
    ) -> outcomes.Outcome:
        self._ended = self._clock()
        outcome = self.outcome()
        outcome.state, outcome.reason = state, reason
        names_wait = outcome.message and (
            state == outcomes.TIMED_OUT or training_status.obstacle(self._status)
        )
        outcome.message = f"{cause}: {outcome.message}" if names_wait else cause
        if end_early is None or not self._round:
            return outcome
        with contextlib.suppress(*view.OUTPUT_LOST):
            self._view.note("storing the last model; press Ctrl-C to exit without it")
        with contextlib.suppress(TimeoutError, asyncio.CancelledError):
            async with asyncio.timeout(STORING_SECONDS):
                async for status in end_early():
                    self._status = simulation_advice.adapt_status(status)
        if self._status.phase in (
            TrainingPhase.COMPLETED,
            TrainingPhase.FAILED,
        ):  # it has ended by itself meanwhile
            return self.outcome()
        outcome.model = self.outcome().model
        return outcome

    async def _read_to_the_end(self, statuses: Statuses, silence_seconds: float | None) -> bool:
        """Read statuses until a final one. Return whether it stopped early because a quorum is impossible."""
        next_status: asyncio.Future[Status] | None = None
        try:
            while self._status.phase not in FINAL_PHASES:
                next_status = asyncio.ensure_future(anext(statuses))
                while not next_status.done():
                    no_quorum = self._is_quorum_impossible()
                    settled, _ = await asyncio.wait(
                        {next_status}, timeout=self._settle_seconds if no_quorum else PULSE_SECONDS
                    )
                    if not settled and no_quorum:
                        return True
                    if not settled:
                        self._view.waits(self._clock() - self._round_began, self._last_line())
                        if silence_seconds is not None and self._silent_seconds() >= silence_seconds:
                            raise _Silence
                self._record(simulation_advice.adapt_status(next_status.result()))
        finally:
            if next_status is not None:
                next_status.cancel()
                await asyncio.wait({next_status})  # the source is free for another reader only then
        return False

    def _silent_seconds(self) -> float:
        """Return for how long status and logs are the same. A wait for storage is no silence."""
        activity = self._status, self._logged_bytes()
        if activity != self._last_activity or training_status.obstacle(self._status) in _STORAGE:
            self._last_activity, self._active_at = activity, self._clock()
        return self._clock() - self._active_at

    def _is_quorum_impossible(self) -> bool:
        """Whether the current edges can never reach the quorum."""
        connected = {cluster.name for cluster in self._status.clusters if cluster.reason != "NotConnected"}
        if len(connected) < self._edges:
            return False
        reason = self._status.condition("QuorumReached").reason
        return reason in _NO_QUORUM and self._status.phase in (TrainingPhase.PENDING, TrainingPhase.WAITING)

    def _record(self, status: Status) -> None:
        self._status = status
        for entry in status.metrics:
            self._metrics[entry.round, entry.phase] = entry
        current = status.current_round
        if current != self._round:
            self._round, self._round_began = current, self._clock()
        if current and self._first_round is None:
            self._first_round = self._clock()
        if status.phase not in FINAL_PHASES:
            self._on_round(current)
        self._view.status(status)

    def _seconds(self) -> dict[str, float]:
        ended = self._ended or self._clock()
        first = self._first_round or ended
        return {"start": first - self._started, "rounds": ended - first, "total": ended - self._started}
