"""Measures the time and the peak memory of a command with all its processes."""

from __future__ import annotations

import concurrent.futures
import contextlib
import dataclasses
import os
import time
from collections.abc import Callable
from pathlib import Path
from typing import Generic, TypeVar

from federation.system import operating_system
from tests.bench import machine

Result = TypeVar("Result")


@dataclasses.dataclass(frozen=True)
class Cost(Generic[Result]):
    result: Result
    seconds: float
    processor_seconds: float
    gigabytes: float

    @property
    def cells(self) -> tuple[str, ...]:
        return f"{self.seconds:.0f} s", f"{self.processor_seconds:.0f} s", f"{self.gigabytes:.2f} GB"


COLUMNS = ("whole command", "CPU time", "memory")


def measure(command: Callable[[], Result]) -> Cost[Result]:
    """Sample the processes that `command` starts. A page that they share counts once."""
    ticks: dict[int, int] = {}
    peak_bytes, began = 0, time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        running = thread.submit(command)
        while not concurrent.futures.wait([running], timeout=1).done:
            memory_bytes = 0
            for pid in operating_system.descendants(os.getpid()):
                with contextlib.suppress(OSError):
                    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
                    ticks[pid] = int(fields[11]) + int(fields[12])
                    memory_bytes += machine.proportional_bytes(pid)
            peak_bytes = max(peak_bytes, memory_bytes)
    processor_seconds = sum(ticks.values()) / os.sysconf("SC_CLK_TCK")
    return Cost(running.result(), time.monotonic() - began, processor_seconds, peak_bytes / 1e9)
