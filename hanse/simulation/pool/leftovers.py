"""Finds the threads and processes that an app's turn has left running.

A worker process has the modules, directory and data of the edge in whose turn it started. A thread sees those
of whichever edge has the turn. So neither may exist during another edge's turn.
"""

from __future__ import annotations

import contextlib
import functools
import gc
import re
import sys
import threading
import time
import weakref
from collections.abc import Collection, Iterator
from typing import Final

from federation.system import operating_system

ENDING_SECONDS: Final = 2.0
"""How long workers may take to end after a turn. Some libraries ask them to end, and do not wait."""

_HARMLESS_THREADS: Final = frozenset({"tqdm._monitor"})
"""The modules of threads that run no code of the app. This one redraws progress bars."""

_RESOURCE_TRACKERS: Final = (
    "multiprocessing.resource_tracker",
    "joblib.externals.loky.backend.resource_tracker",
)
"""Each starts a process that only removes semaphores and shared memory in the end."""


class Leftovers:
    """Use it on the main thread, which runs the apps."""

    def __init__(self) -> None:
        self._threads = weakref.WeakSet[threading.Thread]()

    @contextlib.contextmanager
    def watching(self) -> Iterator[None]:
        """Take each thread for an app's that the main thread, or such a thread, starts in this block."""
        original = threading.Thread.start

        @functools.wraps(original)
        def start(thread: threading.Thread) -> None:
            starter = threading.current_thread()
            is_of_app = starter is threading.main_thread() or starter in self._threads
            if is_of_app and type(thread).__module__ not in _HARMLESS_THREADS:
                self._threads.add(thread)
            original(thread)

        threading.Thread.start = start  # type: ignore[method-assign, assignment]
        try:
            yield
        finally:
            threading.Thread.start = original  # type: ignore[method-assign]

    def find(self) -> str:
        """Return what still runs, as a clause; empty if nothing does."""
        if not self._running():
            return ""
        gc.collect()  # an iterator of a DataLoader ends its workers when it is collected
        deadline = time.monotonic() + ENDING_SECONDS
        while (running := self._running()) and time.monotonic() < deadline:
            time.sleep(0.01)
        return running

    def _running(self) -> str:
        if operating_system.running_children() - _tracker_pids():
            return "the app keeps a worker process between messages"
        app_threads = set(self._threads).difference(_telemetry_threads())
        if names := [thread.name for thread in threading.enumerate() if thread in app_threads]:
            name = re.sub(r"[-_]\d+", "", names[0])  # the same sentence for all edges
            return f"the app keeps the thread {name!r} between messages"
        return ""


def _telemetry_threads() -> Collection[threading.Thread]:
    """Return the thread that flwr_datasets keeps even if its telemetry is off. It runs no code of the app.

    Another executor's idle thread could keep an edge's data in its thread-local variables.
    """
    state = getattr(sys.modules.get("flwr_datasets.common.telemetry"), "state", {})
    return getattr(state.get("executor"), "_threads", ())


def end_idle_joblib_workers() -> bool:
    """End the workers that joblib keeps for its next call, which starts new ones. Return whether it had any.

    scikit-learn's `n_jobs` uses them. joblib itself ends them after five idle minutes, so no app relies on
    them. Those of a `with Parallel()` block that is still open are not idle.
    """
    executor = getattr(sys.modules.get("joblib.externals.loky.reusable_executor"), "_executor", None)
    if executor is None or executor._flags.shutdown or executor._pending_work_items:
        return False
    backends = (item for item in gc.get_objects() if type(item).__name__ == "LokyBackend")
    if any(getattr(backend, "_workers", None) is executor for backend in backends):
        return False
    executor.shutdown(wait=True)
    return True


def _tracker_pids() -> set[int | None]:
    trackers = (getattr(sys.modules.get(name), "_resource_tracker", None) for name in _RESOURCE_TRACKERS)
    return {getattr(tracker, "_pid", None) for tracker in trackers}
