"""Kills this process if it outlives a request to stop, even while native code holds Python's GIL.

Python's own signal handlers need the GIL. That of `faulthandler` does not, and writes to a shell that waits.
"""

from __future__ import annotations

import contextlib
import faulthandler
import os
import signal
import subprocess
from collections.abc import Iterator
from typing import Final

from federation.serving import stopping

_SHELL: Final = """
read -r line || exit
sleep "$1" && kill -KILL "$2" &
cat
kill 0
"""
"""At the end of its input, the process has exited and its number may be reused, so the countdown stops."""


@contextlib.contextmanager
def enforced(seconds: float) -> Iterator[None]:
    """Enforce the deadline within a block. Set the handlers of the signals first; they still run."""
    command = ["/bin/sh", "-c", _SHELL, "hanse-deadline", f"{seconds:.0f}", str(os.getpid())]
    with subprocess.Popen(
        command,
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    ) as shell:
        assert shell.stdin is not None
        for number in stopping.SIGNALS:
            faulthandler.register(number, shell.stdin, all_threads=False, chain=True)
        try:
            yield
        finally:
            for number in stopping.SIGNALS:
                faulthandler.unregister(number)
            os.killpg(shell.pid, signal.SIGKILL)  # a fork of this process may keep the pipe open
