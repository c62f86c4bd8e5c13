"""Waits for threads, and for the moments at which the hub may learn something."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from typing import ParamSpec, TypeVar

_Parameters = ParamSpec("_Parameters")
_Result = TypeVar("_Result")


async def run_in_thread(
    work: Callable[_Parameters, _Result], *args: _Parameters.args, **kwargs: _Parameters.kwargs
) -> _Result:
    """Like `asyncio.to_thread`, but a cancelled caller waits for the work: its successor uses the files."""
    running = asyncio.ensure_future(asyncio.to_thread(work, *args, **kwargs))
    try:
        return await asyncio.shield(running)
    finally:
        while not running.done():
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.wait({running})


def find_next_tick(began_at: float, now: float, interval_seconds: float) -> float:
    """Return the first moment after `now` that is whole intervals after `began_at`; `now` without a grid."""
    if not interval_seconds:
        return now
    return began_at + ((now - began_at) // interval_seconds + 1) * interval_seconds


async def await_tick(began_at: float, interval_seconds: float) -> None:
    """Wait for `find_next_tick` on the event loop's clock."""
    now = asyncio.get_running_loop().time()
    await asyncio.sleep(find_next_tick(began_at, now, interval_seconds) - now)
