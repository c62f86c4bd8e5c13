"""Holds clients back while a restarted ServerApp replays its journal.

A client may connect with a finished reply. The driver can use that reply only after the app has sent its
message again. So clients wait until the app has resent all open messages, or until a time limit.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from federation.system import tasks

ADMIT_SECONDS = 5.0
"""After a replay, how long any client waits for the app's threads to resend their open messages."""

REPEAT_SECONDS = 300.0
"""How long a client waits whose own message is among them. The app's thread may compute something first."""

POLL_SECONDS = 0.2


class Admission:
    """Admits nobody at first. A new training calls `admit_all` at once."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._admits_all = asyncio.Event()
        self._admits_unaffected = asyncio.Event()
        self._will_resend: Callable[[int], bool] = lambda _: False

    def start_time_limits(self, will_resend: Callable[[int], bool]) -> None:
        """Begin the wait. will_resend: whether the app has yet to resend to a node; it must not block."""
        self._will_resend = will_resend
        self._loop.call_later(ADMIT_SECONDS, self._admits_unaffected.set)
        self._loop.call_later(REPEAT_SECONDS, self._admits_all.set)

    def admit_all(self) -> None:
        self._admits_all.set()
        self._admits_unaffected.set()

    async def wait_until_admitted(self, node: int) -> None:
        await self._admits_unaffected.wait()
        while not self._admits_all.is_set() and self._will_resend(node):
            await tasks.at_most(POLL_SECONDS, self._admits_all.wait())
