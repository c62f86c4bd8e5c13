"""Which client is stopped when a disk of 100 MiB, whose reserve is 10 MiB, fills up."""

from __future__ import annotations

import asyncio
import dataclasses
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from edge_agent.agent.clients import client_workloads
from edge_agent.agent.machine import disk_watch
from edge_agent.sandboxes import runtime
from federation.wire.messages import assignments
from tests.fakes import disks


class Edge:
    def __init__(self, disk: Path) -> None:
        self.disk = disk
        self.watch = disk_watch.DiskWatch(runtime.Sandboxes(disk, runtime.SandboxSettings()))
        self.trainings: dict[str, assignments.Checked] = {}

    async def start(self, *names: str, **changes: str) -> None:
        for name in names:
            (self.disk / name).mkdir(exist_ok=True)
            assignment = assignments.Assignment(name, "lab", name, "rows", "")
            self.trainings[name] = dataclasses.replace(assignment, **changes)
            await self.watch.add(self.trainings[name], [self.disk / name])

    async def list_stopped(self) -> list[str]:
        for name in self.trainings:
            await self.watch.check(client_workloads.make_name(name, name))
        return [name for name, assignment in self.trainings.items() if self.watch.has_stopped(assignment)]

    async def write(self, name: str, megabytes: int) -> list[str]:
        """Write until a client is stopped, and return those that are."""
        for _ in range(megabytes):
            with (self.disk / name / "file").open("ab") as file:
                file.write(bytes(2**20))
            if stopped := await self.list_stopped():
                return stopped
        return []

    @property
    def free_megabytes(self) -> int:
        status = os.statvfs(self.disk)
        return status.f_bavail * status.f_frsize // 2**20


@pytest.fixture
def edge(tmp_path: Path) -> Iterator[Edge]:
    with disks.mounted(tmp_path, 100) as disk:
        yield Edge(disk.path)


@pytest.mark.parametrize("state_megabytes", [0, 70, 89])
async def test_the_growing_client_is_stopped_and_not_the_largest(edge: Edge, state_megabytes: int) -> None:
    await edge.start("large", "endless")
    assert await edge.write("large", state_megabytes) == []
    assert await edge.write("endless", 100) == ["endless"]
    assert edge.free_megabytes >= 4
    assert edge.watch.list_filled() == {"lab/endless": edge.disk / "endless"}
    await edge.start("endless")
    assert await edge.list_stopped() == ["endless"]
    (edge.disk / "endless" / "file").unlink()
    assert await edge.list_stopped() == []


async def test_a_small_app_runs_on_a_disk_that_something_else_has_nearly_filled(edge: Edge) -> None:
    (edge.disk / "foreign").mkdir()
    await edge.start("small")
    (edge.disk / "small" / "link").symlink_to(edge.disk / "foreign")
    assert await edge.write("foreign", 93) == []
    assert await edge.write("small", 3) == []
    assert await edge.write("foreign", 3) == []


@pytest.mark.parametrize("change", ["app_digest", "run_config"])
async def test_a_changed_app_runs_beside_the_files_of_the_stopped_one(edge: Edge, change: str) -> None:
    await edge.start("app")
    assert await edge.write("app", 100) == ["app"]
    await edge.start("app", **{change: "fixed"})
    assert await edge.write("app", 2) == []
    assert await edge.write("app", 100) == ["app"]
    edge.watch.forget(edge.trainings["app"])
    assert await edge.list_stopped() == []


async def test_empty_files_can_fill_a_disk_too(edge: Edge) -> None:
    await asyncio.to_thread(subprocess.run, ["mount", "-o", "remount,nr_inodes=200", edge.disk], check=True)
    await edge.start("app")
    for number in range(175):
        (edge.disk / "app" / str(number)).touch()
    assert await edge.list_stopped() == []
    for number in range(175, 190):
        (edge.disk / "app" / str(number)).touch()
    assert await edge.list_stopped() == ["app"]


async def test_a_large_state_that_was_written_earlier_does_not_count_as_growth(edge: Edge) -> None:
    (edge.disk / "foreign").mkdir()
    await edge.start("app")
    assert await edge.write("app", 60) == []
    assert await edge.write("foreign", 31) == []
    assert await edge.write("app", 3) == []
