"""How soon many agents have their assignments when they connect at once, and after the hub was killed.

The coordinator is the real process, on one core. The agents' links share this process, on the other cores.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import datetime as dt
import os
import random
import statistics
import sys
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import NamedTuple

from coordinator import open_files
from coordinator.operator import config, server
from coordinator.operator.enrollment import authority
from edge_agent.agent import hub_link, hub_sender, membership
from federation.system import tasks
from federation.system.version import VERSION
from federation.telemetry import logs
from federation.trust import credentials, identity
from federation.wire.bandwidth import throttling
from tests.bench import figures, hanse, machine, parts
from tests.fakes import written

LIMIT_SECONDS = 60.0
_PATIENCE_SECONDS = 90.0


class _Cost(NamedTuple):
    """How long the agents have waited, and what the hub has used meanwhile."""

    seconds: float
    processor_seconds: float
    memory_bytes: float


class _Agents:
    def __init__(self, count: int) -> None:
        self.names = [f"edge-{number:04}" for number in range(count)]
        self.assigned: set[str] = set()
        self.all_assigned = asyncio.Event()

    async def connect(self, name: str, directory: Path, endpoints: config.Endpoints) -> None:
        def on_assignments(*_: object) -> None:
            self.assigned.add(name)
            if len(self.assigned) == len(self.names):
                self.all_assigned.set()

        def on_connection(is_open: bool) -> None:
            self.assigned.discard(name)
            self.all_assigned.clear()

        channel = credentials.CredentialDirectory(directory / name).reloading_channel(
            endpoints.control_address,
            endpoints.control_server_name,
            membership.CHANNEL_OPTIONS,
            throttle=throttling.UNLIMITED,
        )
        await hub_link.Link(
            channel,
            hub_sender.Sender(),
            agent_version=VERSION,
            rng=random.Random(name),
            on_assignments=on_assignments,
            on_connection=on_connection,
        ).run()


def _enroll(directory: Path, names: list[str]) -> config.CoordinatorConfig:
    settings = config.CoordinatorConfig(
        state_directory=directory / "hub", resources=(directory / "clusters",)
    )
    settings.resources[0].mkdir(parents=True)
    now = dt.datetime.now(dt.UTC)
    ca = authority.load_or_create(settings.state_directory / "ca", settings.trust_domain, now)
    issuer = authority.Authority(ca, now=lambda: now, lifetimes=settings.certificate_lifetimes)
    for name in names:
        issuer.write_credentials(directory / name, identity.ClusterIdentity(settings.trust_domain, name))
    clusters = [written.resource("EdgeCluster", name, None, {"acceptance": "Accepted"}) for name in names]
    written.write(settings.resources[0] / "clusters.yaml", clusters)
    return settings


@contextlib.asynccontextmanager
async def _hub(settings: config.CoordinatorConfig, core: int) -> AsyncIterator[tuple[int, config.Endpoints]]:
    """Yield the process id and the addresses of a coordinator once it listens. Kill it afterwards."""
    file, log, endpoints = (
        settings.state_directory / name for name in ("config.json", "log", server.ENDPOINTS)
    )
    file.write_text(settings.model_dump_json(exclude_defaults=True), encoding="utf-8")
    endpoints.unlink(missing_ok=True)
    with log.open("wb") as output:
        command = (sys.executable, "-m", "coordinator", "--config", str(file))
        process = await asyncio.create_subprocess_exec(
            *command, cwd=hanse.ROOT, stdin=asyncio.subprocess.PIPE, stdout=output, stderr=output
        )
    try:
        os.sched_setaffinity(process.pid, {core})
        while not endpoints.exists():
            if process.returncode is not None:
                raise hanse.BenchError(f"the coordinator ended: {log.read_text(encoding='utf-8')[-300:]}")
            await asyncio.sleep(0.05)
        yield process.pid, config.Endpoints.model_validate_json(endpoints.read_bytes())
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await process.wait()


async def storm(directory: Path, count: int, cores: list[int]) -> dict[str, _Cost]:
    """Return the cost of both cases. Raises: BenchError if an agent stays away."""
    logs.configure("bench", "ERROR")
    open_files.raise_limit()
    hub_core, *other_cores = cores
    os.sched_setaffinity(0, other_cores or [hub_core])
    agents, costs = _Agents(count), {}
    settings = _enroll(directory, agents.names)

    async def wait_for_all(text: str, pid: int) -> None:
        began, used_before = time.monotonic(), machine.processor_seconds(pid)
        await tasks.at_most(_PATIENCE_SECONDS, agents.all_assigned.wait())
        if missing := count - len(agents.assigned):
            raise hanse.BenchError(f"{text}: {missing} agents were missing after {_PATIENCE_SECONDS:g} s")
        used = machine.processor_seconds(pid) - used_before
        costs[text] = _Cost(time.monotonic() - began, used, machine.memory_bytes(pid))

    async with asyncio.TaskGroup() as group:
        async with _hub(settings, hub_core) as (pid, endpoints):
            links = [group.create_task(agents.connect(name, directory, endpoints)) for name in agents.names]
            await wait_for_all("connect at once", pid)
        same_port = settings.model_copy(update={"control_listen": endpoints.control_address})
        async with _hub(same_port, hub_core) as (pid, _):
            await wait_for_all("are back after a restart", pid)
            for link in links:
                link.cancel()
    return costs


def _measure(run: parts.Run) -> None:
    count = 20 if run.quick else 3000
    cores, samples = sorted(os.sched_getaffinity(0)), collections.defaultdict(list)
    for _ in range(1 if run.quick else 3):
        with run.step(f"{count} agents") as directory:
            for text, cost in asyncio.run(storm(directory, count, cores)).items():
                samples[text].append(cost)
    rows = []
    for text, costs in samples.items():
        median = _Cost(*map(statistics.median, zip(*costs, strict=True)))
        run.target(f"{count:,} agents {text}", LIMIT_SECONDS, median.seconds, "s")
        memory = f"{median.memory_bytes / figures.MB:.0f} MB"
        rows.append((text, figures.duration(median.processor_seconds), memory))
    run.table(("agents", "hub's CPU time", "hub's memory"), rows)


PART = parts.Part("reconnect", "Many agents on one hub", 300, _measure)
