"""Finds a full disk below the agent's state. The owner's commands look themselves, because the agent may be
unable to write a report.
"""

from __future__ import annotations

import os

from edge_agent.agent.machine import machine_paths

LEAST_FREE_BYTES = 2**20
"""With less, the disk counts as full: a client's start and a round's audit lines must fit."""
_LEAST_FREE_FILES = 64


def problem(at: machine_paths.MachinePaths) -> str:
    """Return a sentence for the machine's owner; empty if there is free space."""
    return "; ".join(find_shortage(at) or ())


def find_shortage(at: machine_paths.MachinePaths) -> tuple[str, str] | None:
    """Return the fault and the next step if the disk is full."""
    try:
        status = os.statvfs(at.state)
    except OSError:
        return None
    lacks_files = status.f_files > 0 and status.f_favail < _LEAST_FREE_FILES  # btrfs counts none
    if status.f_bavail * status.f_frsize >= LEAST_FREE_BYTES and not lacks_files:
        return None
    return (
        f"the disk of {at.state} is full",
        "free or add space. `hanse audit archive DIR` moves old lines of the audit log to another disk, and "
        f"`du -s{' --inodes' if lacks_files else 'h'} "
        f"{at.agent.clients}/*` shows what each training keeps until it is deleted on the hub",
    )
