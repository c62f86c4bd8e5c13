"""A round of one client on two ranks, beside the same training under plain `torchrun`."""

from __future__ import annotations

import dataclasses
import itertools
import json
import math
import os
import statistics
import sys
import time
from collections.abc import Callable
from pathlib import Path

from federation.system import library_settings, operating_system
from tests.bench import figures, hanse, machine, parts, processes
from tests.bench.realistic import systems
from tests.fakes import ports

RANKS = 2
TRAINING_SECONDS = 10
_REPETITIONS = 3
_MEMORY_SECONDS = 2.0
"""The ranks need both cores, so their memory is sampled seldom."""

_Start = Callable[[processes.Group, systems.Workload], None]


@dataclasses.dataclass(frozen=True)
class _Timing:
    """The medians of a run's rounds after the first, and the peak memory of all its processes."""

    round_seconds: float
    other_seconds: float
    memory_bytes: int


def _start_hanse(group: processes.Group, workload: systems.Workload) -> None:
    hanse.write_federation(
        group.directory / "federation", systems.APPS / "flower", workload.run_config | {"sites": 1}, clients=1
    )
    # The app of the other parts must not have this line, or its two sites would take turns.
    with (group.directory / "federation/app/resnet/client_app.py").open("a") as source:
        source.write('task.torch.distributed.init_process_group("gloo")\n')
    group.start("run", [*hanse.COMMAND, "simulate", "federation", "--set", f"spec.client.processes={RANKS}"])


def _start_torchrun(group: processes.Group, workload: systems.Workload) -> None:
    launcher = [sys.executable, "-m", "torch.distributed.run", f"--nproc-per-node={RANKS}"]
    address = ["--master-addr=127.0.0.1", f"--master-port={ports.reserve()}"]
    script = [str(systems.APPS / "torchrun_loop.py"), json.dumps(workload.run_config)]
    group.start("run", [*launcher, *address, *script], {"PYTHONPATH": str(systems.APPS / "flower")})


def _train(start: _Start, directory: Path, *, width: int, steps: int) -> _Timing:
    directory.mkdir()
    workload = systems.Workload(3, width, steps, directory / "timings.jsonl", "ResNet")
    workload.timings.touch()
    memory: dict[float, int] = {}
    with processes.Group(directory, {**os.environ, **library_settings.thread_limits(1, {})}) as group:
        start(group, workload)

        def has_ended() -> bool:
            if (slot := time.monotonic() // _MEMORY_SECONDS) not in memory:
                pids = {group.pid("run"), *operating_system.descendants(group.pid("run"))}
                memory[slot] = sum(map(machine.proportional_bytes, pids))
            return workload.timings.read_bytes().count(b"\n") == workload.rounds

        group.wait_until(has_ended, "the rounds", 600)
    pairs = list(itertools.pairwise(map(json.loads, workload.timings.read_text("utf-8").splitlines())))
    return _Timing(
        statistics.median(later["ended"] - earlier["ended"] for earlier, later in pairs),
        statistics.median(later["began"] - earlier["ended"] for earlier, later in pairs),
        max(memory.values()),
    )


def _summarize(timings: list[_Timing]) -> list[str]:
    rounds, others, memory = zip(*map(dataclasses.astuple, timings), strict=True)
    return [
        figures.spread(rounds).duration_with_range,
        figures.spread(others).duration_with_range,
        f"{statistics.median(memory) / figures.MB:.0f} MB",
    ]


def _measure(run: parts.Run) -> None:
    width, steps = (8 if run.quick else 64), 3
    if not run.quick:
        with run.step("the time of a step") as directory:
            trial = _train(_start_torchrun, directory, width=width, steps=steps)
            steps = math.ceil(steps * TRAINING_SECONDS / trial.round_seconds)
    starts = {"Hanse": _start_hanse, "torchrun": _start_torchrun}
    timings: dict[str, list[_Timing]] = {system: [] for system in starts}
    for system in list(starts) * (1 if run.quick else _REPETITIONS):
        with run.step(system) as directory:
            timings[system].append(_train(starts[system], directory, width=width, steps=steps))
    pairs = zip(timings["Hanse"], timings["torchrun"], strict=True)
    ratio = statistics.median(federated.round_seconds / plain.round_seconds for federated, plain in pairs)
    run.target("a round, against that under torchrun", 1.1, ratio, "times")
    run.table(
        (f"{steps} steps on each rank", "a round", "not training", "memory"),
        [(system, *_summarize(runs)) for system, runs in timings.items()],
    )


PART = parts.Part("ranks", "One client on two ranks", 300, _measure)
