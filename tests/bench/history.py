"""What ended trainings cost a hub and an agent while they are idle, at a reconnect, and at a restart."""

from __future__ import annotations

import asyncio
import dataclasses
import json
import os
import re
import statistics
import time
from collections.abc import Awaitable, Callable
from pathlib import Path

from federation.api import training as training_api
from federation.kube import client, stores
from federation.wire import hanse_pb2
from federation.wire.messages import assignments
from tests.bench import figures, hanse, parts, processes
from tests.bench.old_federation import SYSTEM, TRAINING, Federation, read_cpu_seconds, until
from tests.fakes import controlplane, resources

MEMORY_LIMIT_MIB = 1024
"""That of the coordinator's container in manifests/hub/base."""
_REPETITIONS = 5
_QUIET_CORES = 0.03


@dataclasses.dataclass
class _Costs:
    """All times are CPU seconds, except those that have `wall` in their name."""

    idle_hub: float = 0.0
    idle_agent: float = 0.0
    service_requests: float = 0.0
    first_status: float = 0.0
    first_status_wall: float = 0.0
    reconnect: float = 0.0
    encoding: float = 0.0
    scrape: float = 0.0
    series: int = 0
    restart: float = 0.0
    restart_wall: float = 0.0
    listing: float = 0.0
    peak_mib: float = 0.0


class _Measurement:
    def __init__(self, federation: Federation, teams: list[str], idle_seconds: float) -> None:
        self._federation, self._api = federation, federation.api
        self._teams, self._idle_seconds = teams, idle_seconds
        self._ended = 0

    def _read_hub(self) -> float:
        return read_cpu_seconds(self._federation.hub_pid)

    def _read_agent(self) -> float:
        return read_cpu_seconds(self._federation.group.pid("agent"))

    async def begin(self) -> None:
        federation = self._federation
        await self._api.create(resources.namespace(SYSTEM))
        for team in self._teams:
            await federation.add_team(team)
        await federation.add_ended([(team, "served", False) for team in self._teams])
        federation.start_hub()
        await federation.start_agent()
        await asyncio.gather(*(federation.serve(team, "served") for team in self._teams))

    async def grow_to(self, count: int) -> None:
        """Add ended trainings, and let hub and agent write what they would have written at their end."""
        federation, numbers = self._federation, range(self._ended, count)
        await federation.stop_hub()
        await federation.add_ended(
            [
                (self._teams[number % len(self._teams)], f"old-{number}", number % 10 == 0)
                for number in numbers
            ]
        )
        self._ended = count
        federation.start_hub()
        await federation.wait_for_list()
        await self._wait_until_quiet()

    async def _wait_until_quiet(self) -> None:
        async def is_quiet() -> bool:
            before = self._read_hub() + self._read_agent()
            await asyncio.sleep(6)
            return self._read_hub() + self._read_agent() - before < 6 * _QUIET_CORES

        await until(is_quiet, "an idle hub")

    async def measure(self) -> _Costs:
        federation, costs = self._federation, _Costs()
        marks = federation.read_marks()
        await federation.stop_hub()
        began = time.monotonic()
        federation.start_hub()
        await federation.wait_for_list()
        costs.restart, costs.restart_wall = self._read_hub(), time.monotonic() - began
        costs.listing = statistics.median([await self._time_listing() for _ in range(3)])
        costs.series = len(re.findall(rb"^hanse_", await federation.scrape(), re.MULTILINE))
        await self._wait_until_quiet()
        if len(marks) != self._ended // 10 or federation.read_marks() != marks:
            raise hanse.BenchError("the agent has not kept the state of all failed trainings")

        requests = await federation.count_service_requests()
        hub, agent, minutes = self._read_hub(), self._read_agent(), self._idle_seconds / 60
        await asyncio.sleep(self._idle_seconds)
        costs.idle_hub, costs.idle_agent = (
            (self._read_hub() - hub) / minutes,
            (self._read_agent() - agent) / minutes,
        )
        requests = await federation.count_service_requests() - requests
        costs.service_requests = requests / minutes / len(self._teams)

        costs.scrape, _ = await self._repeat(federation.scrape)
        costs.reconnect, _ = await self._repeat(self._reconnect)
        costs.encoding = _time_encoding(marks)
        costs.first_status, costs.first_status_wall = await self._repeat(self._apply, self._delete)
        status = Path(f"/proc/{federation.hub_pid}/status").read_text(encoding="utf-8")  # noqa: ASYNC240
        costs.peak_mib = int(re.findall(r"VmHWM:\s+(\d+)", status)[0]) / 1024
        return costs

    async def _time_listing(self) -> float:
        began = time.process_time()
        trainings = [
            (training_api.read_spec(item["spec"]), training_api.read_status(item["status"]))
            for item in (await self._api.list(TRAINING)).items
        ]
        seconds = time.process_time() - began
        if len(trainings) != self._ended + len(self._teams):
            raise hanse.BenchError(f"the hub has {len(trainings)} trainings")
        return seconds

    async def _repeat(
        self, act: Callable[[], Awaitable[object]], undo: Callable[[], Awaitable[object]] | None = None
    ) -> tuple[float, float]:
        """Return the medians of the hub's CPU time and of the elapsed time."""
        cpu_seconds, wall_seconds = [], []
        for _ in range(_REPETITIONS):
            used, began = self._read_hub(), time.monotonic()
            await act()
            cpu_seconds.append(self._read_hub() - used)
            wall_seconds.append(time.monotonic() - began)
            if undo is not None:
                await undo()
        return statistics.median(cpu_seconds), statistics.median(wall_seconds)

    async def _reconnect(self) -> None:
        federation = self._federation
        sessions = federation.count_sessions()
        federation.link.cut()
        await until(lambda: asyncio.to_thread(lambda: federation.count_sessions() > sessions), "a reconnect")
        await asyncio.sleep(0.7)  # for the list, the agent's reports and the hub's next pass

    async def _apply(self) -> None:
        """Create a training that asks the edge and waits for a second one. Return at its first status."""
        created = await self._api.create(resources.training("new", self._teams[0], clusters={"minimum": 2}))
        async for change in self._api.watch(TRAINING, stores.version_of(created), self._teams[0]):
            if change.object.get("status", {}).get("phase"):
                return

    async def _delete(self) -> None:
        await asyncio.sleep(1)
        await self._api.delete(TRAINING, "new", self._teams[0])
        await asyncio.sleep(1)

    async def use_old_trainings(self) -> None:
        """Retry the oldest failed training until it has an aggregator, and serve the oldest model."""
        await self._api.patch(TRAINING, "old-0", self._teams[0], {"spec": {"retry": 1}})

        async def has_aggregator() -> bool:
            return bool((await self._api.list("Job", self._teams[0])).items)

        await until(has_aggregator, "the retry")
        await self._federation.serve(self._teams[1], "old-1")


def _time_encoding(marks: dict[Path, bytes]) -> float:
    failed = [assignments.from_text(json.loads(mark)["assignment"])[1] for mark in marks.values()]
    began = time.process_time()
    hanse_pb2.Assignments(assignments=map(assignments.to_wire, failed)).SerializeToString()
    return time.process_time() - began


async def _measure_sizes(
    plane: controlplane.ControlPlane, directory: Path, costs: dict[int, _Costs], *, quick: bool
) -> None:
    teams = [f"team-{number}" for number in range(2 if quick else 20)]
    async with await client.Client.connect(plane.kubeconfig) as api:
        with processes.Group(directory, os.environ | {"PYTHONPATH": str(hanse.ROOT)}) as group:
            federation = Federation(api, plane, group)
            measurement = _Measurement(federation, teams, idle_seconds=5 if quick else 60)
            await measurement.begin()
            for count in (0, 50) if quick else (0, 500, 5000):
                await measurement.grow_to(count)
                costs[count] = await measurement.measure()
            await measurement.use_old_trainings()
            await federation.link.stop()


_ROWS: dict[str, Callable[[_Costs], str]] = {
    "an idle minute": lambda costs: figures.duration(costs.idle_hub),
    "an idle minute of the agent": lambda costs: figures.duration(costs.idle_agent),
    "a new training's first status": lambda costs: figures.duration(costs.first_status),
    "the same, elapsed time": lambda costs: figures.duration(costs.first_status_wall),
    "a reconnect": lambda costs: figures.duration(costs.reconnect),
    "a scrape": lambda costs: figures.duration(costs.scrape),
    "metric series": lambda costs: f"{costs.series:,}",
    "a restart": lambda costs: figures.duration(costs.restart),
    "the same, elapsed time ": lambda costs: figures.duration(costs.restart_wall),
    "listing and parsing the trainings": lambda costs: figures.duration(costs.listing),
    "peak memory": lambda costs: f"{costs.peak_mib:.0f} MiB",
    "requests of a service in a minute": lambda costs: f"{costs.service_requests:.1f}",
}


def _measure(run: parts.Run) -> None:
    if missing := controlplane.missing():
        raise hanse.BenchError(missing)
    costs: dict[int, _Costs] = {}
    with run.step("a hub with more and more ended trainings") as directory:
        directory.mkdir()
        plane = controlplane.start(controllers=False)
        try:
            asyncio.run(_measure_sizes(plane, directory, costs, quick=run.quick))
        finally:
            plane.stop()
    if not costs:
        return
    header = ("ended trainings", *(f"{count:,}" for count in costs))
    run.table(header, ((text.strip(), *map(cell, costs.values())) for text, cell in _ROWS.items()))
    few, many, sizes = costs[0], costs[max(costs)], f"with {max(costs):,} against 0"
    run.target(f"the hub's idle minute, {sizes}", 2, many.idle_hub / few.idle_hub, "times")
    run.target(f"the agent's idle minute, {sizes}", 2, many.idle_agent / few.idle_agent, "times")
    run.target(f"a first status, {sizes}", 1.5, many.first_status / few.first_status, "times")
    added = (many.restart - few.restart) / (many.listing - few.listing)
    run.target("what ended trainings add to a restart, against listing and parsing them", 3, added, "times")
    lower_bound = few.reconnect + many.encoding
    run.target("a reconnect, against its lower bound", 1.5, many.reconnect / lower_bound, "times")
    run.target("peak memory, of the coordinator's limit", 50, 100 * many.peak_mib / MEMORY_LIMIT_MIB, "%")
    most_requests = max(size.service_requests for size in costs.values())
    run.target("the most requests of a settled service", 10, most_requests, "a minute")


PART = parts.Part("history", "A year of ended trainings", 700, _measure, counts_cpu_time=True)
