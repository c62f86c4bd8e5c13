"""Ends a client process: between two messages in order, and during a call of the app at once.

The aggregator says goodbye when the training is over. The agent also sends SIGTERM, often first: it may
arrive while this process is still returning from sending its last reply.

A client exits with 0 only after a goodbye. Doing so at every SIGTERM would hide evictions, and would complete
a Job that Kueue has preempted.
"""

from __future__ import annotations

import contextlib
import os
import queue
import signal
import sys
import threading
from collections.abc import Callable
from typing import TypeVar

from flwr.app import Context, Message

from federation.system import parent_death
from federation.telemetry import logs

log = logs.get_logger(__name__)

App = Callable[[Message, Context], object]
_Item = TypeVar("_Item")

LAST_CALL_SECONDS = 2.0
"""After goodbye the app may run for this long. Its reply is no longer needed."""

GOODBYE_SECONDS = 1.0
"""How long an idle client in a pod waits for a goodbye that SIGTERM has overtaken. Its pod then shows
`Completed` instead of `Error`.
"""

_WAKE_SECONDS = 0.5


def wait_for_next(arrivals: queue.Queue[_Item]) -> _Item:
    """Return the next item, and let SIGTERM end the process meanwhile. Call it on the main thread.

    Python runs a handler only when that thread is awake. A signal that comes just before it blocks does not
    wake it, and the agent's SIGTERM often comes at that moment.
    """
    while True:
        with contextlib.suppress(queue.Empty):
            return arrivals.get(timeout=_WAKE_SECONDS)


class Shutdown:
    """Decides when this process may end. There is one for each client."""

    def __init__(self, goodbye_seconds: float = GOODBYE_SECONDS if os.getpid() == 1 else 0.0) -> None:
        self._working, self._over = threading.Event(), threading.Event()
        self._goodbye_seconds, self._has_goodbye = goodbye_seconds, threading.Event()
        self._status = 128 + signal.SIGTERM

    def interruptible(self, app: App) -> App:
        """Return the app, wrapped so that SIGTERM ends the process at once only while the app runs.

        At other times SIGTERM ends the process in order. Call this and the app on the main thread. While the
        app runs, its own SIGTERM handler is in force.
        """
        handler = signal.signal(signal.SIGTERM, self._leave)

        def call(message: Message, context: Context) -> object:
            nonlocal handler
            signal.signal(signal.SIGTERM, handler or signal.SIG_DFL)
            self._working.set()
            try:
                return app(message, context)
            finally:
                self._working.clear()
                handler = signal.signal(signal.SIGTERM, self._leave)

        return call

    def begins(self, status: int, detail: str) -> None:
        """End the process with this status soon, even if the app is still running. Thread-safe."""
        self._status = status
        self._has_goodbye.set()

        def force() -> None:
            while not self._over.wait(LAST_CALL_SECONDS):
                if self._working.is_set():
                    log.warning("client app still busy at the end", detail=detail)
                    sys.stderr.flush()
                    os._exit(status)

        threading.Thread(target=force, name="end", daemon=True).start()

    def acknowledge(self) -> None:
        """Record that the main thread is ending the process itself."""
        self._over.set()

    def _leave(self, *_: object) -> None:
        """Exit at SIGTERM, with the status of the aggregator's goodbye if there is one.

        Without a goodbye the status must not be 0, because the agent would not restart an evicted client.
        """
        self._has_goodbye.wait(self._goodbye_seconds)
        parent_death.leave(self._status)
