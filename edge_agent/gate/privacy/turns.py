"""Asks the copies of an app, turn by turn.

With a fixed reply time, each turn begins and ends at a moment that was set before any copy got the message.
So a slow copy can neither signal to the hub nor take time from a copy of a later turn.
A turn begins when the gate gives the message to the copies. It does not wait for a trainer to confirm the
message, because that moment could depend on the data. It runs to its end if the hub ends its session.

If the hub suspends the training or makes the copies restart, the turn starts over. The gate needs up to two
seconds to notice that, so a turn should be two seconds longer than the app needs. Without `copiesAtOnce`,
copies lose their `context.state` when they or the agent restart.
"""

from __future__ import annotations

import asyncio
import contextlib
import pathlib
from collections.abc import Mapping

import numpy as np

from edge_agent.gate.filtering import steps
from edge_agent.gate.filters import replies
from edge_agent.gate.privacy import mechanism, notes
from edge_agent.policy.privacy import budget, integer_grid
from federation.api.owner_rules import dataset_privacy
from federation.system import paused_deadlines
from federation.telemetry import logs
from federation.telemetry.log_reasons import LogReason

_log = logs.get_logger(__name__)

FINISHING_SECONDS = 2.0
"""Hides how long it takes to drop late copies, to add noise and to store the sum."""


class Turns:
    """The turns of one message. They begin now."""

    def __init__(self, protection: budget.Protection, route_directory: pathlib.Path) -> None:
        self._protection, self._directory = protection, route_directory
        self._is_fixed = protection.privacy.reply_time is dataset_privacy.ReplyTime.FIXED
        self._ends_at = paused_deadlines.loop_time()

    async def compute_total(self, question: mechanism.Question, ask: steps.Ask) -> integer_grid.Integers:
        """Return the sum of the copies' contributions. Nothing that a copy does raises an error."""
        total, answered = np.zeros(question.size, np.int64), 0

        async def add(copy: int) -> None:
            nonlocal total, answered
            try:
                if (reply := await ask(copy)) is None:
                    raise replies.Stopped("its reply was stopped")
                contribution = await asyncio.to_thread(question.compute_contribution, reply)
            except Exception as error:
                self._warn(copy, str(error) if isinstance(error, replies.Stopped) else type(error).__name__)
            else:
                total += contribution
                answered += 1

        try:
            for turn, copies in enumerate(self._protection.turns):
                notes.write(self._directory, notes.TURN, turn)
                await self._await_turn({copy: asyncio.create_task(add(copy)) for copy in copies})
        finally:
            notes.write(self._directory, notes.TURN, 0)
        notes.write(self._directory, notes.ANSWERED, answered)
        return total

    async def _await_turn(self, asking: Mapping[int, asyncio.Task[None]]) -> None:
        """Wait for the end of a turn, and cancel its late copies.

        Their tasks are not awaited: one may wait for a thread, whose time depends on the copy's reply.
        """
        begins_at = self._ends_at if self._is_fixed else paused_deadlines.loop_time()
        self._ends_at = begins_at + self._protection.privacy.turn_seconds
        try:
            if self._is_fixed:
                await paused_deadlines.sleep_until(self._ends_at)
            else:
                with contextlib.suppress(TimeoutError):
                    async with paused_deadlines.timeout_at(self._ends_at):
                        await asyncio.wait(asking.values())
        finally:
            late_copies = [copy for copy, task in asking.items() if task.cancel()]
        for copy in late_copies:
            self._warn(copy, "no reply within spec.privacy.turnSeconds")

    def _warn(self, copy: int, cause: str) -> None:
        _log.warning(
            "copy counts as no change",
            reason=LogReason.COPY_WITHOUT_REPLY,
            name=f"{self._directory.name}-{copy}",
            error=cause,
        )

    async def await_reply_time(self) -> None:
        if self._is_fixed:
            await paused_deadlines.sleep_until(self._ends_at + FINISHING_SECONDS)
