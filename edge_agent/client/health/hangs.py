"""Ends a client whose app hangs, so that the agent starts it again.

A thread cannot interrupt an app. The saved state is that from before the message, so the next process loses
only work for which nobody waits.

A slow app must get through. Many apps load their data in the first call of each message type, and a restart
repeats that work. So a first call gets more time, and is ended only once in a training. A later call may take
twice as long as the longest call before it.
"""

from __future__ import annotations

import contextlib
import dataclasses
import faulthandler
import math
import os
import pathlib
import sys
import threading
from collections.abc import Callable

from flwr.app import Context, Message

from edge_agent.client import config, shutdown
from federation.api.statuses import reasons
from federation.runtime import interface
from federation.system import paused_clock, paused_deadlines
from federation.telemetry import logs

log = logs.get_logger(__name__)

FIRST_CALL_FACTOR = 5
"""A first call gets this multiple of the aggregator's limit."""


@dataclasses.dataclass(slots=True)
class _Call:
    began_at: float
    is_first: bool
    timer: threading.Timer | None = None


class Watchdog:
    """Watches one client's calls of its app.

    state_directory: survives a restart. termination_log: where to write why the process ends.
    """

    def __init__(self, state_directory: pathlib.Path, termination_log: pathlib.Path | None) -> None:
        self._termination_log = termination_log
        self._first_call_mark = state_directory / "first-call-ended"
        self._lock = threading.Lock()
        self._call: _Call | None = None
        self._answered_types: set[str] = set()
        self._longest_seconds = 0.0
        self.on_overdue: Callable[[], None] = lambda: None
        """Is called on the link's thread when a round or the session has ended without this client."""

    def around(self, app: shutdown.App) -> shutdown.App:
        """Return the app, wrapped so that `limit` applies to its calls."""

        def call_app(message: Message, context: Context) -> object:
            message_type = message.metadata.message_type
            call = _Call(paused_clock.monotonic(), is_first=message_type not in self._answered_types)
            with self._lock:
                self._call = call
            try:
                reply = app(message, context)
            finally:
                with self._lock:
                    if call.timer is not None:
                        call.timer.cancel()
                    self._call = None
            self._answered_types.add(message_type)
            self._longest_seconds = max(self._longest_seconds, paused_clock.monotonic() - call.began_at)
            return reply

        return call_app

    def limit(self, hang_seconds: float) -> float:
        """Limit the current call from its beginning, because a round has ended without it. Thread-safe.

        Return the seconds that the call gets; infinity if this sets no limit.
        """
        self.on_overdue()
        with self._lock:
            call = self._call
            if call is None or call.timer is not None or not hang_seconds > 0:
                return math.inf
            if call.is_first:
                hang_seconds *= math.inf if os.path.lexists(self._first_call_mark) else FIRST_CALL_FACTOR
            limit_seconds = max(hang_seconds, 2 * self._longest_seconds)
            if limit_seconds >= threading.TIMEOUT_MAX:
                return math.inf
            self._start_timer(call, limit_seconds)
            return limit_seconds

    def _start_timer(self, call: _Call, limit_seconds: float) -> None:
        seconds_left = call.began_at + limit_seconds - paused_clock.monotonic()
        call.timer = threading.Timer(
            max(seconds_left, paused_deadlines.POLL_SECONDS), self._end_process, [call, limit_seconds]
        )
        call.timer.daemon = True
        call.timer.start()

    def _end_process(self, call: _Call, limit_seconds: float) -> None:
        with self._lock:
            if self._call is not call:
                return
            if paused_clock.monotonic() < call.began_at + limit_seconds:  # an app has waited at a breakpoint
                self._start_timer(call, limit_seconds)
                return
            cause = config.describe_hang(f"for {math.ceil(limit_seconds):,} s")
            try:
                if call.is_first:
                    with contextlib.suppress(OSError):
                        self._first_call_mark.touch()
                faulthandler.dump_traceback(sys.__stderr__ or sys.stderr)
                log.error("client app hangs", detail=cause)
                if self._termination_log is not None:
                    reason = reasons.ClusterReason.CLIENT_EXITED
                    self._termination_log.write_text(interface.termination_message(reason, cause))
            finally:
                os._exit(config.HUNG)
