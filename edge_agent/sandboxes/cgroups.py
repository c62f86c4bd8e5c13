"""Limits the memory, CPU and processes of sandboxes, in a cgroup (version 2) that was delegated.

Source: https://systemd.io/CGROUP_DELEGATION/
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import pathlib
from collections.abc import Mapping

from federation.api import meta

ROOT = pathlib.Path("/sys/fs/cgroup")
CONTROLLERS = ("cpu", "memory", "pids")

_PERIOD_MICROSECONDS, _LEAST_QUOTA_MICROSECONDS = 100_000, 1000
_REMOVAL_TRIES, _REMOVAL_SECONDS = 500, 0.01


class NoCgroups(Exception):
    """Limits cannot be enforced. The text is a sentence for the machine's owner."""


def lacking() -> str:
    """Return why no process of this machine can have such a cgroup, as a sentence; empty if one can."""
    try:
        available = (ROOT / "cgroup.controllers").read_text().split()
    except OSError:
        return "this machine has no cgroup v2; start its kernel with systemd.unified_cgroup_hierarchy=1"
    if missing := [name for name in CONTROLLERS if name not in available]:
        return f"cgroup v2 lacks {missing[0]}; start the kernel with cgroup_enable={missing[0]}"
    return ""


def take_over() -> pathlib.Path:
    """Return this process's cgroup, ready for children with limits. Call it before any child starts.

    Raises: NoCgroups.
    """
    if problem := lacking():
        raise NoCgroups(problem)
    not_delegated = (
        "the agent has no cgroup of its own with the controllers cpu, memory and pids; run it as a service, "
        "or with `systemd-run --user --scope -p Delegate=yes`"
    )
    try:
        service_cgroup = ROOT / pathlib.Path("/proc/self/cgroup").read_text().rpartition("0::/")[2].strip()
        is_alone = (service_cgroup / "cgroup.procs").read_text().split() == [str(os.getpid())]
        if not is_alone or set(CONTROLLERS) - set(
            (service_cgroup / "cgroup.controllers").read_text().split()
        ):
            raise NoCgroups(not_delegated)
        (service_cgroup / "agent").mkdir(
            exist_ok=True
        )  # a cgroup that passes controllers on may have no processes
        (service_cgroup / "agent" / "cgroup.procs").write_text("0")
        (service_cgroup / "cgroup.subtree_control").write_text(" ".join(f"+{name}" for name in CONTROLLERS))
    except OSError as error:
        raise NoCgroups(not_delegated) from error
    return service_cgroup


def create(path: pathlib.Path, limits: Mapping[str, str], most_processes: int) -> None:
    """Make the cgroup of one sandbox.

    limits: Kubernetes quantities, of which zero is no limit. Raises: OSError, ValueError.
    """
    with contextlib.suppress(FileNotFoundError):
        path.rmdir()  # of an earlier start, with its limits and its count of kills
    path.mkdir()
    settings = {"pids.max": str(most_processes), "memory.oom.group": "1"}
    if memory := int(meta.quantity(limits.get("memory", "0"))):
        settings["memory.max"] = str(memory)
        if (path / "memory.swap.max").exists():
            settings["memory.swap.max"] = "0"
    if cores := meta.quantity(limits.get("cpu", "0")):
        quota = max(_LEAST_QUOTA_MICROSECONDS, int(cores * _PERIOD_MICROSECONDS))
        settings["cpu.max"] = f"{quota} {_PERIOD_MICROSECONDS}"
    for name, value in settings.items():
        (path / name).write_text(value)


def ran_out_of_memory(path: pathlib.Path) -> bool:
    with contextlib.suppress(OSError):
        return "oom_kill 0" not in (path / "memory.events").read_text().splitlines()
    return False


async def remove(path: pathlib.Path) -> None:
    """Kill what is left in it, and wait a few seconds for that."""
    with contextlib.suppress(OSError):  # Linux has this file since 5.14
        (path / "cgroup.kill").write_text("1")
    for _ in range(_REMOVAL_TRIES):
        try:
            return await asyncio.to_thread(path.rmdir)
        except OSError as error:
            if error.errno != errno.EBUSY:
                return
        await asyncio.sleep(_REMOVAL_SECONDS)
