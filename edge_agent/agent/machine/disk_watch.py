"""Stops a client that is filling a disk while the agent, the gate and other trainings still have space.

Quotas need root, and a fixed size would refuse apps with a large state. So an app may take all of a disk but
a reserve. If less than the reserve is free, a client is stopped that is still growing, and that has added
more than is left since twice the reserve was free. Its files stay, because they may be its state.

Free space is cheap to read. A directory is measured only after the free space has changed by an eighth.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import enum
import os
import pathlib
import subprocess
from collections.abc import Iterable

from edge_agent.agent.clients import client_workloads
from edge_agent.agent.sample_and_aggregate import copy_workloads
from edge_agent.sandboxes import runtime as sandboxes
from federation.telemetry import logs
from federation.wire.messages import assignments

_log = logs.get_logger(__name__)

POLL_SECONDS = 0.1
RESERVED_BYTES, RESERVED_FILES = 2**30, 100_000
"""A small disk reserves a tenth instead."""


class _Unit(enum.StrEnum):
    """What a disk can run out of, as an option of du."""

    BYTES = "--block-size=1"
    FILES = "--inodes"


class _Gauge:
    """What one directory takes of its disk, in one unit. Its methods block, and raise OSError."""

    def __init__(self, directory: pathlib.Path, unit: _Unit) -> None:
        self.directory, self.unit = directory, unit
        self._free, _ = self._read_space()
        self._used = self._baseline = self._measure()
        self.needed = 0
        """The free space with which a stopped client may run again; 0 if it is not stopped."""

    def check(self) -> None:
        free, reserve = self._read_space()
        if free >= self.needed:
            self.needed = 0
        if self.needed or abs(free - self._free) <= self._free / 8:
            return
        used = self._measure()
        is_growing = 0 < self._free - free < 10 * (used - self._used)  # it took a tenth of what has gone
        self._free, self._used = free, used
        self._baseline = used if free >= 2 * reserve else min(self._baseline, used)
        added = used - self._baseline
        if is_growing and free < min(reserve, added):
            # The disk may never have had twice the reserve. Removing the added files must always suffice.
            self.needed = min(2 * reserve, free + added // 2 + 1)

    def _read_space(self) -> tuple[int, int]:
        """Return what is free, and the reserve. Both are 0 for the files of btrfs, which counts none."""
        disk = os.statvfs(self.directory)
        if self.unit is _Unit.FILES:
            return disk.f_favail, min(RESERVED_FILES, disk.f_files // 10)
        return disk.f_bavail * disk.f_frsize, min(RESERVED_BYTES, disk.f_blocks * disk.f_frsize // 10)

    def _measure(self) -> int:
        """An app has made this tree. du follows no link in it, and takes any depth."""
        command = ("du", "--summarize", self.unit, f"{self.directory}/")
        printed = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL).stdout
        return int(printed.partition(b"\t")[0] or 0)


@dataclasses.dataclass
class _Client:
    assignment: assignments.Checked
    gauges: list[_Gauge]
    checking: asyncio.Task[None] | None = None

    @property
    def filled_directory(self) -> pathlib.Path | None:
        return next((gauge.directory for gauge in self.gauges if gauge.needed), None)


class DiskWatch:
    """Watches the directories in which clients write. A restarted agent gives each client another try."""

    def __init__(self, runtime: sandboxes.Sandboxes) -> None:
        self._runtime = runtime
        self._clients: dict[str, _Client] = {}
        """By the name of the workload."""

    async def add(self, assignment: assignments.Checked, directories: Iterable[pathlib.Path]) -> None:
        """Watch a client that is about to start. Raises: OSError."""
        watched = self._find(assignment) or _Client(assignment, [])
        earlier = {(gauge.directory, gauge.unit): gauge for gauge in watched.gauges}
        places = [(directory, unit) for directory in directories for unit in _Unit]
        gauges = [earlier.get(place) or await asyncio.to_thread(_Gauge, *place) for place in places]
        self._clients[_make_name(assignment)] = _Client(assignment, gauges, watched.checking)

    def forget(self, assignment: assignments.Checked) -> None:
        self._clients.pop(_make_name(assignment), None)

    def has_stopped(self, assignment: assignments.Checked) -> bool:
        client = self._find(assignment)
        return client is not None and client.filled_directory is not None

    def list_filled(self) -> dict[str, pathlib.Path]:
        """Return the directory that each stopped training has filled."""
        return {
            str(client.assignment.training): directory
            for client in list(self._clients.values())
            if (directory := client.filled_directory)
        }

    async def run(self) -> None:
        """Each client has a task of its own, so that one with many files delays no other."""
        async with asyncio.TaskGroup() as checks:
            while True:
                running = {copy_workloads.client_of(workload.name) for workload in await self._runtime.list()}
                for name, client in self._clients.items():
                    is_due = client.checking is None or client.checking.done()
                    if is_due and (name in running or client.filled_directory):
                        client.checking = checks.create_task(self.check(name))
                await asyncio.sleep(POLL_SECONDS)

    async def check(self, name: str) -> None:
        """Look at a client's disks, and end its sandboxes if it is filling one."""
        if (client := self._clients.get(name)) is None:
            return
        was_stopped = client.filled_directory is not None
        for gauge in client.gauges:
            with contextlib.suppress(OSError):  # the directory is gone
                await asyncio.to_thread(gauge.check)
            if gauge.needed:
                if not was_stopped:
                    _log.error(
                        "client stopped, because it fills a disk", name=name, path=str(gauge.directory)
                    )
                for workload in await self._runtime.list():
                    if copy_workloads.client_of(workload.name) == name and self._clients.get(name) is client:
                        self._runtime.evict(workload.name)
                return

    def _find(self, assignment: assignments.Checked) -> _Client | None:
        """Other code or settings may have fixed the app, so they start afresh."""
        client = self._clients.get(_make_name(assignment))
        if client is None or client.assignment.app_digest != assignment.app_digest:
            return None
        return client if client.assignment.run_config == assignment.run_config else None


def _make_name(assignment: assignments.Checked) -> str:
    return client_workloads.make_name(assignment.uid, assignment.name)
