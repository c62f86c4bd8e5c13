"""Creates and removes the temporary directory with the state of a simulation.

The apps' working directories are in it, and an app may have sent or saved an absolute path. So a resumed run
gets the same directory again.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import os
import tempfile
from collections.abc import Callable
from pathlib import Path

from federation.runtime import processes
from hanse.simulation.local import checkpoints

JANITOR_SECONDS = 20
"""A killed run's janitor deletes for 8 seconds. After this time, its pid belongs to another process."""

REMOVING_THREADS = 16
"""A removal mostly waits for the disk, which on some file systems takes milliseconds for each file."""


async def create(resumed: checkpoints.Checkpoint | None, note: Callable[[str], None]) -> Path:
    """Return a new directory that only this user can read."""
    if resumed is not None and (earlier := resumed.temporary_state) is not None:
        if resumed.janitor_pid:
            await _wait_for_exit(resumed.janitor_pid)
        try:
            earlier.mkdir(mode=0o700)  # an existing one may be another user's
        except OSError as error:
            note(
                f"the apps get another working directory, because {earlier} cannot be made: {error.strerror}"
            )
        else:
            return earlier
    return Path(tempfile.mkdtemp(prefix="hanse-"))


def remove(state: Path) -> None:
    """Remove the directory with everything below it, as far as this user can. Raises nothing."""
    with (
        contextlib.suppress(OSError, RuntimeError),  # the latter: no thread can be started
        concurrent.futures.ThreadPoolExecutor(REMOVING_THREADS) as threads,
    ):
        if not (edges := state / "edges").is_symlink():
            threads.map(processes.remove_tree, edges.iterdir())
    processes.remove_tree(state)


async def _wait_for_exit(pid: int) -> None:
    with contextlib.suppress(ProcessLookupError, PermissionError, TimeoutError):
        async with asyncio.timeout(JANITOR_SECONDS):
            while True:
                os.kill(pid, 0)
                await asyncio.sleep(0.1)
