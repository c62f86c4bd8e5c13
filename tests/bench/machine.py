"""What the measurements were taken on, so that figures of two runs are compared with open eyes."""

from __future__ import annotations

import datetime as dt
import importlib.metadata
import os
import platform
import re
import time
from pathlib import Path

PACKAGES = ("flwr", "grpcio", "numpy", "protobuf", "ray", "torch", "nvflare")
QUIET_CORES = 0.2
"""A machine is quiet if other work takes no more cores than this."""


def describe(now: dt.datetime) -> dict[str, str]:
    """Machine, versions and date, in words; what cannot be found out is left out."""
    facts = {
        "date": f"{now:%Y-%m-%d %H:%M} UTC",
        "processor": _first(Path("/proc/cpuinfo"), r"^model name\s*:\s*(.+)$") or platform.processor(),
        "cores": str(len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()),
        "memory": _memory(),
        "system": f"{platform.system()} {platform.release()}",
        "python": platform.python_version(),
        "hanse": _version("hanse"),
    }
    facts |= {name: _version(name) for name in PACKAGES}
    return {name: value for name, value in facts.items() if value}


def wait_until_quiet(timeout_seconds: float = 60) -> float:
    """Return the cores that other work takes in the end. The load average would still have the last part."""
    deadline = time.monotonic() + timeout_seconds
    while True:
        began, before = time.monotonic(), _busy_seconds()
        time.sleep(2)
        cores = (_busy_seconds() - before) / (time.monotonic() - began)
        if cores <= QUIET_CORES or time.monotonic() > deadline:
            return cores


def _busy_seconds() -> float:
    user, nice, system = Path("/proc/stat").read_text().split()[1:4]
    return (int(user) + int(nice) + int(system)) / os.sysconf("SC_CLK_TCK")


def _memory() -> str:
    kilobytes = _first(Path("/proc/meminfo"), r"^MemTotal:\s+(\d+) kB$")
    return f"{int(kilobytes) / 1e6:.0f} GB" if kilobytes else ""


def processor_seconds(pid: int) -> float:
    user_ticks, system_ticks = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[11:13]
    return (int(user_ticks) + int(system_ticks)) / os.sysconf("SC_CLK_TCK")


def memory_bytes(pid: int | None = None) -> int:
    """What a process has in memory now; by default this one."""
    kilobytes = _first(Path(f"/proc/{pid or 'self'}/status"), r"^VmRSS:\s+(\d+) kB$")
    return int(kilobytes or 0) * 1024


def proportional_bytes(pid: int) -> int:
    """A process's memory, with a share of each page that others have too; 0 if it has ended."""
    return int(_first(Path(f"/proc/{pid}/smaps_rollup"), r"^Pss:\s+(\d+) kB$") or 0) * 1024


def available_bytes() -> int | None:
    """Memory that programs may take without swapping, or None where the system does not say."""
    kilobytes = _first(Path("/proc/meminfo"), r"^MemAvailable:\s+(\d+) kB$")
    return int(kilobytes) * 1024 if kilobytes else None


def _version(package: str) -> str:
    try:
        return importlib.metadata.version(package)
    except importlib.metadata.PackageNotFoundError:
        return ""


def _first(path: Path, pattern: str) -> str:
    try:
        match = re.search(pattern, path.read_text(encoding="utf-8"), re.MULTILINE)
    except OSError:
        return ""
    return match.group(1) if match else ""
