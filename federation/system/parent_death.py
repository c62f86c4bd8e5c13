"""Ends this process when the process that started it ends, and when a container is asked to stop.

The parent keeps the write end of the pipe that is this process's stdin, and never writes to it. When the
parent ends, even by SIGKILL, the kernel closes the pipe, and this process reads the end of the file.
"""

from __future__ import annotations

import atexit
import os
import pathlib
import signal
import stat
import sys
import threading
from collections.abc import Callable
from typing import NoReturn

EXIT_CODE = 86
"""The exit status of a process whose parent has ended. No other error uses it, so it can be recognised in
logs.
"""

CLEAN_END_SECONDS = 10.0
"""How long an orderly end may take before the process is killed. The parent has ended, so nothing waits for
the result.
"""


def hold(
    on_parent_gone: Callable[[], object] | None = None,
    *,
    clean_end_seconds: float = CLEAN_END_SECONDS,
    descriptor: int = 0,
    end_process: Callable[[int], object] = os._exit,
) -> threading.Thread | None:
    """Watch the lifeline on a daemon thread. Return the thread, or None if `descriptor` is not a pipe.

    If stdin is a terminal, a file or /dev/null (in a shell or a pod), there is no lifeline.
    At the end of the file `on_parent_gone` is called on that thread. With asyncio, pass
    `functools.partial(loop.call_soon_threadsafe, stop.set)`. The process is killed `clean_end_seconds` later,
    or at once without a callback. `descriptor` itself is replaced by /dev/null, so that child processes have
    an input that ends.
    """
    try:
        mode = os.fstat(descriptor).st_mode
    except OSError:
        return None
    if not (stat.S_ISFIFO(mode) or stat.S_ISSOCK(mode)):
        return None
    duplicate = os.dup(descriptor)  # child processes do not inherit this copy
    with pathlib.Path(os.devnull).open("rb") as nothing:
        os.dup2(nothing.fileno(), descriptor)
    watcher = threading.Thread(
        target=_watch,
        args=(duplicate, on_parent_gone, clean_end_seconds, end_process),
        name="lifeline",
        daemon=True,
    )
    watcher.start()
    return watcher


def exit_on_sigterm() -> None:
    """End at SIGTERM, also as a container's first process, for which the kernel ignores SIGTERM by default.

    For processes that may end at any moment. Without this, stopping the container would take until SIGKILL.
    """
    if os.getpid() == 1:
        signal.signal(signal.SIGTERM, lambda *_: os._exit(128 + signal.SIGTERM))


def leave(status: int, *, seconds: float = CLEAN_END_SECONDS) -> NoReturn:
    """End this process like Python does, but without waiting for threads that an app has started.

    Functions that an app registered with `atexit` run for at most `seconds`: experiment trackers send their
    last data then. A later request to end the process does not shorten this. Call it on the main thread.
    """
    signal.signal(signal.SIGTERM, lambda *_: None)
    limit = threading.Timer(seconds, os._exit, (status,))
    limit.daemon = True
    limit.start()
    try:
        # This must run first, as in Python. Otherwise multiprocessing waits for workers that were not asked
        # to end.
        if pools := sys.modules.get("concurrent.futures.process"):
            pools._python_exit()
        atexit._run_exitfuncs()
        sys.stdout.flush()
        sys.stderr.flush()
    finally:
        os._exit(status)


def _watch(
    descriptor: int,
    on_parent_gone: Callable[[], object] | None,
    clean_end_seconds: float,
    end_process: Callable[[int], object],
) -> None:
    while True:
        try:
            if not os.read(descriptor, 4096):
                break
        except OSError:
            break
    try:
        if on_parent_gone is not None:
            on_parent_gone()
            threading.Event().wait(clean_end_seconds)
    finally:
        end_process(EXIT_CODE)
