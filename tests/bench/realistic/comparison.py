"""Runs the same training on each system, and compares what is not training.

The sites record when their training begins and ends, so no system's own clock is needed. A round lasts from
the end of the slower site's training to that in the next round. The first round is left out, because it
includes the start of processes.
"""

from __future__ import annotations

import bisect
import dataclasses
import functools
import itertools
import json
import statistics
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from federation.system import library_settings, operating_system
from tests.bench import figures, machine, parts, processes, stock
from tests.bench.figures import MB
from tests.bench.realistic import lines, systems

HANSE = "Hanse"
_SYSTEMS: Mapping[str, Callable[[processes.Group, systems.Workload, lines.Lines], None]] = {
    HANSE: systems.start_hanse,
    "stock Flower": systems.start_flower,
    "NVFLARE": systems.start_nvflare,
}
_REPETITIONS = 3
"""The speed of shared cores drifts, so the systems run in turns, and each has each place once."""
_MEMORY_SECONDS = 0.5
_TIMEOUT_SECONDS = 900.0


@dataclasses.dataclass(frozen=True)
class _Network:
    """name: in `task.NETWORKS`. full, quick: the rounds, the width and the steps of each round."""

    name: str
    size: str
    full: tuple[int, int, int]
    quick: tuple[int, int, int]


_RESNET = _Network("ResNet", "45 MB", full=(4, 64, 12), quick=(2, 8, 4))
_DISTILBERT = _Network("DistilBert", "268 MB", full=(3, 768, 4), quick=(2, 12, 2))


@dataclasses.dataclass(frozen=True)
class Sample:
    """The bytes that all lines had carried at a time, in Unix seconds."""

    at: float
    down_bytes: int
    up_bytes: int


@dataclasses.dataclass(frozen=True)
class Round:
    """The medians of a system's rounds. The bytes are those of one site."""

    seconds: float
    other_seconds: float
    """All but the training of the slower site."""
    down_bytes: float
    up_bytes: float

    @property
    def link_seconds(self) -> float:
        return (self.down_bytes + self.up_bytes) / lines.BYTES_PER_SECOND + lines.ROUND_TRIP_SECONDS

    @property
    def own_seconds(self) -> float:
        """What neither the training nor the line needs."""
        return self.other_seconds - self.link_seconds


def round_of(trainings: Sequence[Mapping[str, float]], samples: Sequence[Sample]) -> Round:
    """trainings: the lines of `task.train`, of at least two whole rounds."""
    in_order = sorted(trainings, key=lambda training: training["ended"])
    slowest = list({training["round"]: training for training in in_order}.values())
    # While the last site to begin trains, no model is on a line.
    begins = {
        training["round"]: training["began"] for training in sorted(trainings, key=lambda t: t["began"])
    }
    carried = [samples[bisect.bisect(samples, at, key=lambda sample: sample.at)] for at in begins.values()]
    pairs, carried_pairs = list(itertools.pairwise(slowest)), list(itertools.pairwise(carried))
    sites = len(trainings) / len(slowest)
    return Round(
        statistics.median(later["ended"] - earlier["ended"] for earlier, later in pairs),
        statistics.median(later["began"] - earlier["ended"] for earlier, later in pairs),
        statistics.median(later.down_bytes - earlier.down_bytes for earlier, later in carried_pairs) / sites,
        statistics.median(later.up_bytes - earlier.up_bytes for earlier, later in carried_pairs) / sites,
    )


def _train(system: str, model: _Network, directory: Path, *, quick: bool) -> tuple[Round, int]:
    """Return the round, and the peak memory of the server's processes in bytes. Raises: BenchError."""
    (directory / "home").mkdir(parents=True)
    rounds, width, steps = model.quick if quick else model.full
    workload = systems.Workload(rounds, width, steps, directory / "timings.jsonl", model.name)
    workload.timings.touch()
    environment = {**stock.environment(directory / "home"), **library_settings.thread_limits(1, {})}
    samples: list[Sample] = []
    memory: dict[float, int] = {}
    with lines.Lines() as network, processes.Group(directory, environment) as group:
        _SYSTEMS[system](group, workload, network)

        def has_ended() -> bool:
            ended = workload.timings.read_bytes().count(b"\n") == rounds * len(systems.SITES)
            samples.append(Sample(time.time(), *network.carried_bytes))
            if (slot := time.monotonic() // _MEMORY_SECONDS) not in memory:
                server = group.pid(systems.SERVER)
                pids = {server, *operating_system.descendants(server)}
                memory[slot] = sum(map(machine.proportional_bytes, pids))
            return ended

        group.wait_until(
            has_ended, f"the rounds of {system}", _TIMEOUT_SECONDS, may_end=(systems.SUBMISSION,)
        )
    trainings = list(map(json.loads, workload.timings.read_text(encoding="utf-8").splitlines()))
    return round_of(trainings, samples), max(memory.values())


def list_turns(repetitions: int) -> list[str]:
    """Return the order of the runs. Each repetition begins with another system."""
    names = list(_SYSTEMS)
    return [
        names[(first + place) % len(names)] for first in range(repetitions) for place in range(len(names))
    ]


def summarize(runs: Sequence[tuple[Round, int]]) -> list[str]:
    """Return a system's cells: the medians of its runs, and the range of each time."""
    seconds = [(run.seconds, run.other_seconds, run.own_seconds) for run, _ in runs]
    sizes = [(run.down_bytes, run.up_bytes, memory_bytes) for run, memory_bytes in runs]
    return [
        *(figures.spread(column).duration_with_range for column in zip(*seconds, strict=True)),
        *(f"{statistics.median(column) / MB:.1f} MB" for column in zip(*sizes, strict=True)),
        str(len(runs)),
    ]


def _measure(model: _Network, run: parts.Run) -> None:
    results: dict[str, list[tuple[Round, int]]] = {system: [] for system in _SYSTEMS}
    for system in list_turns(1 if run.quick else _REPETITIONS):
        with run.step(system) as directory:
            results[system].append(_train(system, model, directory, quick=run.quick))
    share = ratio = None
    if rounds := [measured for measured, _ in results[HANSE]]:
        share = statistics.median(100 * measured.own_seconds / measured.seconds for measured in rounds)
        ratio = statistics.median(measured.other_seconds / measured.link_seconds for measured in rounds)
    run.target("Hanse's own share of the round", 1, share, "%")
    run.target("Hanse's time outside the training, against the link's", 1.03, ratio, "times")
    times = ("a round", "not training", "neither training nor transfer")
    sizes = ("down, each site", "up, each site", "server's memory")
    run.table(
        (f"{model.size}, 100 Mbit/s, 20 ms", *times, *sizes, "runs"),
        [(system, *summarize(runs)) for system, runs in results.items() if runs],
    )


PART = parts.Part("realistic", "A ResNet-18 at two sites", 1800, functools.partial(_measure, _RESNET))
DISTILBERT_PART = parts.Part(
    "distilbert", "The whole DistilBERT at two sites", 3600, functools.partial(_measure, _DISTILBERT)
)
