"""Starts the processes of other systems in their own process groups, and ends them with all child
processes.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from federation.system import operating_system
from tests.bench.hanse import BenchError

_GRACE_SECONDS = 5.0
_POLL_SECONDS = 0.1


class Group:
    """Some processes that begin and end together; use it as a context."""

    def __init__(self, directory: Path, environment: Mapping[str, str]) -> None:
        """Logs go to `directory`, one for each process."""
        self.directory = directory
        self._environment = dict(environment)
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._completed: set[str] = set()

    def __enter__(self) -> Group:
        return self

    def __exit__(self, *_: object) -> None:
        descendants = []
        for process in self._processes.values():
            for pid in operating_system.descendants(process.pid) if process.poll() is None else ():
                with contextlib.suppress(ProcessLookupError):
                    descendants.append(operating_system.process_descriptor(pid))
        for sign in (signal.SIGTERM, signal.SIGKILL):
            for process in self._processes.values():
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, sign)
            deadline = time.monotonic() + _GRACE_SECONDS
            for process in self._processes.values():
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(max(0.0, deadline - time.monotonic()))
        for descriptor in descendants:  # some systems give their workers a session of their own
            with contextlib.suppress(ProcessLookupError):
                signal.pidfd_send_signal(descriptor, signal.SIGKILL)
            os.close(descriptor)
        for process in self._processes.values():
            assert process.stdin is not None
            process.stdin.close()

    def start(self, name: str, command: Sequence[str], variables: Mapping[str, str] | None = None) -> None:
        """Start a process; what it says goes to NAME.log."""
        with (self.directory / f"{name}.log").open("ab") as log:
            self._processes[name] = subprocess.Popen(
                command,
                cwd=self.directory,
                env={**self._environment, **(variables or {})},
                stdin=subprocess.PIPE,  # Hanse's processes end when it closes
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def complete(self, name: str, command: Sequence[str], timeout_seconds: float) -> None:
        """Run a process to its end. Raises: BenchError."""
        self.start(name, command)
        process = self._processes[name]
        self.wait_until(lambda: process.poll() == 0, name, timeout_seconds, may_end=(name,))
        self._completed.add(name)

    def pid(self, name: str) -> int:
        return self._processes[name].pid

    def said(self, name: str) -> str:
        """Return the output of a process until now."""
        return (self.directory / f"{name}.log").read_text(encoding="utf-8", errors="replace")

    def wait_until(
        self,
        condition: Callable[[], bool],
        awaited: str,
        timeout_seconds: float,
        *,
        may_end: Sequence[str] = (),
    ) -> None:
        """Wait until the condition holds.

        Raises: BenchError after the timeout, or when a process ends that must not.
        """
        deadline = time.monotonic() + timeout_seconds
        while not condition():
            for name, process in self._processes.items():
                code = process.poll()
                if (
                    code is not None
                    and (code or name not in {*may_end, *self._completed})
                    and not condition()
                ):
                    last = self.said(name).strip().splitlines()[-1:] or [""]
                    raise BenchError(f"{awaited}: {name} ended with {code}: {last[0]}")
            if time.monotonic() > deadline:
                raise BenchError(f"{awaited}: not within {timeout_seconds:g} s")
            time.sleep(_POLL_SECONDS)
