"""What the sandbox of a machine costs: at a client's start, in a round, and in an idle agent's memory."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import statistics
import sys
import time
from pathlib import Path

from edge_agent.sandboxes import runtime as sandboxes
from federation.runtime import interface, processes
from federation.telemetry import logs
from tests.bench import figures, hanse, parts
from tests.bench.figures import MB
from tests.fakes import sandbox_host, waiting
from tests.process import federations, hubs, machines


async def _start_seconds(directory: Path, starts: int) -> list[float]:
    """Return the median times of an empty program, without and with a sandbox. The two take turns."""
    runtimes = processes.Processes(directory), sandboxes.Sandboxes(directory, sandboxes.SandboxSettings())
    workload = interface.Workload("empty", (sys.executable, "-S", "-c", ""), directory / "work")
    times: list[list[float]] = [[], []]
    for _ in range(starts):
        for runtime, measured in zip(runtimes, times, strict=True):
            began = time.monotonic()
            await runtime.start(workload)
            async for event in runtime.events():
                if isinstance(event, interface.Exited):
                    assert event.succeeded, event
                    break
            measured.append(time.monotonic() - began)
    return list(map(statistics.median, times))


def _resident_bytes(pid: str) -> int:
    return int(Path("/proc", pid, "statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")


def _train(place: Path, rounds: int, *, has_sandbox: bool) -> tuple[list[float], list[int]]:
    """Return the seconds of each round but the first, and the bytes of the idle agent and its gate."""
    timings = place / "timings.jsonl"
    files = federations.SimulationFiles(federations.honest(2)).write(place / "scenario")
    config = hanse.no_op_config(timings, model_bytes=10 * MB, rounds=rounds)
    spec = {"app": {"source": {"path": str(hanse.APP)}, "runConfig": config}}
    federations.write_yaml(files / "training.yaml", federations.training_manifest(spec))
    memory: list[int] = []
    with contextlib.ExitStack() as running:
        hub = machines.Hub(place / "hub", files, list(federations.honest(2)))
        running.callback(hub.close)
        for edge, token in hub.tokens.items():
            resources = files / "edges" / edge
            if not has_sandbox:
                agent = hub.do(hubs.start_agent(place, resources, hub.endpoints, token, place))
                running.callback(hub.do, agent.stop(10))
                continue
            site = machines.Site(place / edge)
            running.callback(site.end)
            site.join(hub.invitation(edge))
            waiting.until(site.at.socket.exists)
            assert site.agent is not None
            pid = site.agent.pid
            gates = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
            memory = [_resident_bytes(process) for process in (str(pid), *gates)]
            for manifest in resources.glob("*.yaml"):
                manifest.replace(site.at.resources / manifest.name)
        while hub.status().get("phase") not in ("Completed", "Failed"):
            time.sleep(1)
    return [json.loads(line)["seconds"] for line in timings.read_text().splitlines()[1:]], memory


def _measure(run: parts.Run) -> None:
    logs.configure("bench", "ERROR")  # the hub is in this process
    sandbox_host.require_bubblewrap()
    starts: list[float] = []
    rounds: list[list[float]] = [[], []]
    memory: list[int] = []
    with run.step("starts") as directory:
        starts = asyncio.run(_start_seconds(directory, 3 if run.quick else 40))
    for has_sandbox in (False, True) if run.quick else (False, True, True, False):
        with run.step("rounds in a sandbox" if has_sandbox else "rounds in a process") as directory:
            seconds, sizes = _train(directory, 4 if run.quick else 100, has_sandbox=has_sandbox)
            rounds[has_sandbox].extend(seconds)
            memory = sizes or memory
    medians = list(map(statistics.median, rounds)) if all(rounds) else []
    run.target("what the sandbox adds to a start", 0.2, starts[1] - starts[0] if starts else None, "s")
    run.target(
        "a round in a sandbox, against one without",
        1.05,
        medians[1] / medians[0] if medians else None,
        "times",
    )
    rows = (
        ("an empty Python starts and ends", starts),
        ("a round of two edges that only return 10 MB", medians),
    )
    run.table(
        ("median", "process", "sandbox"),
        [(title, *map(figures.duration, pair)) for title, pair in rows if pair],
    )
    names = ("the agent", "its gate")
    run.table(
        ("idle", "memory"), [(name, f"{size / MB:.0f} MB") for name, size in zip(names, memory, strict=False)]
    )


PART = parts.Part("sandbox", "The sandbox of a machine", 150, _measure)
