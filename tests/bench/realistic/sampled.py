"""Simulates many small sites, of which a few train in each round, with four systems on the same app."""

from __future__ import annotations

import dataclasses
import functools
import itertools
import json
import sys
import time
from collections.abc import Callable, Mapping
from pathlib import Path

from tests.bench import figures, hanse, parts, processes, stock, usage

APPS = Path(__file__).resolve().parent / "apps" / "sampled"
PFL, LOOP, FLOWER, HANSE = "pfl", "a plain loop", "Flower with Ray", "Hanse"
PFL_PYTHON = hanse.ROOT / ".venv-pfl" / "bin" / "python"
ROUNDS = 4
TIMEOUT_SECONDS = 600


@dataclasses.dataclass(frozen=True)
class Workload:
    """network: its name in the app's `task.py`."""

    network: str
    sites: int
    sampled: int
    rounds: int = ROUNDS

    def build_config(self, timings: Path) -> dict[str, object]:
        return {
            "num-server-rounds": self.rounds,
            "network": self.network,
            "sites": self.sites,
            "sampled": self.sampled,
            "timings-file": str(timings),
        }


@dataclasses.dataclass(frozen=True)
class Result:
    """first_round_seconds: from the command to the end of the first round."""

    round_seconds: figures.Spread
    first_round_seconds: float
    gigabytes: float


def _run_script(
    python: str, script: str, directory: Path, workload: Workload, config: Mapping[str, object]
) -> None:
    del workload
    directory.mkdir()
    environment = {**stock.environment(directory), "PYTHONPATH": str(APPS / "flower")}
    with processes.Group(directory, environment) as group:
        group.complete(script, [python, str(APPS / script), json.dumps(config)], TIMEOUT_SECONDS)


def _run_flower(directory: Path, workload: Workload, config: Mapping[str, object]) -> None:
    stock.simulation(
        directory,
        APPS,
        app=APPS / "flower",
        nodes=workload.sites,
        evaluating_nodes=0,
        rounds=workload.rounds,
        timeout_seconds=TIMEOUT_SECONDS,
        cores_each=1,
        run_config=config,
    )


def _run_hanse(directory: Path, workload: Workload, config: Mapping[str, object]) -> None:
    del workload, config
    hanse.simulate(directory.with_name("scenario"), directory, TIMEOUT_SECONDS, "--pool")


_SYSTEMS: Mapping[str, Callable[[Path, Workload, Mapping[str, object]], None]] = {
    PFL: functools.partial(_run_script, str(PFL_PYTHON), "with_pfl.py"),
    LOOP: functools.partial(_run_script, sys.executable, "with_loop.py"),
    FLOWER: _run_flower,
    HANSE: _run_hanse,
}


def _measure_system(system: str, workload: Workload, directory: Path) -> Result:
    """Raises: BenchError."""
    directory.mkdir()
    timings = directory / "timings.jsonl"
    config = workload.build_config(timings)
    if system == HANSE:  # a user writes the manifests once, so that is not timed
        hanse.write_federation(directory / "scenario", APPS / "flower", config, workload.sites)
    began = time.time()
    cost = usage.measure(lambda: _SYSTEMS[system](directory / "run", workload, config))
    lines = [json.loads(line) for line in timings.read_text(encoding="utf-8").splitlines()]
    if [line["updates"] for line in lines] != [workload.sampled] * workload.rounds:
        raise hanse.BenchError(f"not each of {workload.rounds} rounds had {workload.sampled} updates")
    ends = [line["ended_unix"] for line in lines]
    rounds = [later - earlier for earlier, later in itertools.pairwise(ends)]
    return Result(figures.spread(rounds), ends[0] - began, cost.gigabytes)


def _divide(value: float, baseline: float) -> float | None:
    return value / baseline if baseline > 0 else None


def judge(run: parts.Run, results: Mapping[tuple[int, str], Result]) -> None:
    """results: by the number of sites and the system. The systems are compared at the most sites."""
    sizes = sorted(sites for sites, system in results if system == HANSE)
    if not sizes:
        return
    few, many = sizes[0], sizes[-1]
    own, flower, loop = results[many, HANSE], results.get((many, FLOWER)), results.get((many, LOOP))
    seconds = own.round_seconds.median
    if flower is not None:
        run.target("a round, against Flower's", 1, seconds / flower.round_seconds.median, "times")
        first_round = own.first_round_seconds / flower.first_round_seconds
        run.target("the end of the first round, against Flower's", 1, first_round, "times")
        run.target("memory, against Flower's", 1, _divide(own.gigabytes, flower.gigabytes), "times")
    if flower is not None and loop is not None:
        loop_seconds = loop.round_seconds.median
        beyond = _divide(seconds - loop_seconds, flower.round_seconds.median - loop_seconds)
        run.target("a round's time beyond the plain loop, against Flower's", 0.5, beyond, "times")
    if few != many:
        growth = seconds / results[few, HANSE].round_seconds.median
        run.target(f"a round among {many:,} edges, against one among {few:,}", 1.15, growth, "times")


def _compare(run: parts.Run, workload: Workload, fewer_sites: int | None = None) -> None:
    """fewer_sites: a second size. pfl and the loop have no cost for a site that waits, so they skip it."""
    if run.quick:
        workload = dataclasses.replace(workload, sites=8, sampled=2, rounds=2)
        fewer_sites = fewer_sites and 4
    turns = [(workload, system) for system in _SYSTEMS]
    if fewer_sites:
        turns += [(dataclasses.replace(workload, sites=fewer_sites), system) for system in (HANSE, FLOWER)]
    results: dict[tuple[int, str], Result] = {}
    for sized, system in turns:
        with run.step(f"{system}, {sized.sites:,} sites") as directory:
            results[sized.sites, system] = _measure_system(system, sized, directory)
    judge(run, results)
    run.table(
        (f"{workload.sampled} sites in each round", "a round", "the first round has ended", "memory"),
        (
            (
                f"{system}, {sites:,} sites",
                result.round_seconds.duration_with_range,
                f"{result.first_round_seconds:.0f} s",
                f"{result.gigabytes:.2f} GB",
            )
            for (sites, system), result in results.items()
        ),
    )


PART = parts.Part(
    "sampled",
    "A few of many edges train",
    520,
    functools.partial(_compare, workload=Workload("images", sites=1000, sampled=50), fewer_sites=100),
)
TEXT_PART = parts.Part(
    "sampled-text",
    "A few of many edges train a text model",
    200,
    functools.partial(_compare, workload=Workload("texts", sites=300, sampled=20)),
)
