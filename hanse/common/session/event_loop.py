"""Runs a coroutine to its end, for a command or for `import hanse`. An interruption cancels it.

A command owns its process and handles the signals. A function owns neither, and in Jupyter its thread already
runs an event loop. So its coroutine gets another thread, and the caller's KeyboardInterrupt is passed on.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import signal
from collections.abc import Coroutine
from concurrent import futures
from typing import Any, TypeVar

_T = TypeVar("_T")

REPEATED_SIGNAL_SECONDS = 1.0
"""Signals within this time count as one: `timeout` and `make` repeat a signal to the process group."""

_WAKE_SECONDS = 0.2
"""A signal that reaches another thread does not end a wait of the main thread."""


def until_signal(work: Coroutine[Any, Any, _T]) -> _T:
    """Return the result in a command. Raises: what `work` raises, which is CancelledError after a signal."""
    return asyncio.run(_until_signal(work))


async def _until_signal(work: Coroutine[Any, Any, _T]) -> _T:
    task = asyncio.current_task()
    assert task is not None
    loop = asyncio.get_running_loop()
    not_before = loop.time()

    def interrupt() -> None:
        nonlocal not_before
        if loop.time() >= not_before:
            not_before = loop.time() + REPEATED_SIGNAL_SECONDS
            task.cancel()

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is not signal.SIG_IGN:  # as below nohup
            loop.add_signal_handler(number, interrupt)
    return await work


def in_thread(work: Coroutine[Any, Any, _T]) -> _T:
    """Like `until_signal`, in a process that belongs to the caller."""
    loop = asyncio.new_event_loop()
    task = loop.create_task(work)

    def complete() -> None:
        with asyncio.Runner(loop_factory=lambda: loop) as runner:
            runner.run(asyncio.wait({task}))

    with futures.ThreadPoolExecutor(1, "hanse") as thread:
        completion = thread.submit(contextvars.copy_context().run, complete)
        try:
            while not completion.done():
                try:
                    futures.wait([completion], _WAKE_SECONDS)
                except KeyboardInterrupt:
                    _cancel(task)
        finally:
            _cancel(task)  # the caller's own signal handler may raise any exception
    return task.result()


def _cancel(task: asyncio.Task[Any]) -> None:
    with contextlib.suppress(RuntimeError):  # the loop has ended
        task.get_loop().call_soon_threadsafe(task.cancel)
