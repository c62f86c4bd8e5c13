"""Runs code that reads hostile input in a separate process, so that a crash or a hang does not affect the
tests.
"""

from __future__ import annotations

import resource
import subprocess
import sys

CPU_SECONDS = 120
"""CPU time, not wall time, so that a busy machine changes nothing."""


def run(module: str, *arguments: str) -> None:
    """Run `python -m module`; raises AssertionError with what it printed if it does not end well."""

    def limit() -> None:
        resource.setrlimit(resource.RLIMIT_CPU, (CPU_SECONDS, CPU_SECONDS))

    command = [sys.executable, "-X", "faulthandler", "-m", module, *arguments]
    ended = subprocess.run(command, preexec_fn=limit, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, (
        f"exit code {ended.returncode}\n{ended.stdout[-4000:]}{ended.stderr[-8000:]}"
    )
