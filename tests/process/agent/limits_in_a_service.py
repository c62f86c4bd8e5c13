"""Runs in the agent's unit on a virtual machine, and records what becomes of programs with limits."""

from __future__ import annotations

import asyncio
import json
import sys
from pathlib import Path

from edge_agent.sandboxes import cgroups, runtime
from federation.runtime import interface

FORKS = """
import os, time
count = 0
try:
    while count < 200:
        os.fork() or time.sleep(3600)
        count += 1
finally:
    print(count, flush=True)
    os._exit(0)
"""
SPINS = """
import time
began, used = time.monotonic(), time.process_time()
while time.monotonic() < began + 5:
    pass
print((time.process_time() - used) / (time.monotonic() - began))
"""
PROGRAMS = {
    "within-memory": ("print(len(b'x' * 20_000_000))", {"memory": "64Mi"}),
    "above-memory": ("print(len(b'x' * 200_000_000))", {"memory": "64Mi"}),
    "processor": (SPINS, {"cpu": "100m"}),
    "processes": (FORKS, {}),
}


async def main(cgroup: Path) -> None:
    directory, outcomes = Path("/var/lib/hanse/limits"), {}
    sandboxes = runtime.Sandboxes(directory, runtime.SandboxSettings(most_processes=64, cgroup=cgroup))
    for name, (program, limits) in PROGRAMS.items():
        argv = (sys.executable, "-S", "-c", program)
        await sandboxes.start(
            interface.Workload(name, argv, directory / name, resources=interface.Resources(limits=limits))
        )
        ended = await sandboxes.next_exit()
        outcomes[name] = ended.reason or ended.log_tail[-1]
    outcomes["cgroups"] = [path.parent.name for path in cgroup.glob("*/cgroup.procs")]  # noqa: ASYNC240
    (directory / "outcomes").write_text(json.dumps(outcomes))


if __name__ == "__main__":
    asyncio.run(main(cgroups.take_over()))
