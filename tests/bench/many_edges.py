"""Many edges on one machine, and a torch app beside Flower's simulation engine.

Alone, in any size: `python -m tests.bench.many_edges [--torch] EDGES`.
"""

from __future__ import annotations

import argparse
import dataclasses
import datetime as dt
import json
import time
from collections.abc import Mapping
from pathlib import Path

from tests.bench import figures, hanse, machine, parts, report, stock, usage

DIGITS = hanse.ROOT / "simulations" / "digits-torch"
TORCH_ROUNDS = 10
_GIGABYTES = {100: 0.6, 1000: 1.5}
"""The limit for all processes together, by the number of edges."""


@dataclasses.dataclass(frozen=True)
class _Federation:
    """One simulation with a small model."""

    start_seconds: float
    round_seconds: float
    cost: usage.Cost[object]


def _small_model(directory: Path, edges: int, rounds: int) -> _Federation:
    timings, scenario = directory / "timings.jsonl", directory / "scenario"
    hanse.write_scenario(scenario, timings, clients=1, model_bytes=10_000, rounds=rounds)
    options = ("--edges", str(edges), "--pool", "--set", f"spec.clusters.minimum={edges}")
    began = time.time()
    cost: usage.Cost[object] = usage.measure(
        lambda: hanse.simulate(scenario, directory / "run", 1200, *options)
    )
    lines = [json.loads(line) for line in timings.read_text(encoding="utf-8").splitlines()]
    if [line["replies"] for line in lines] != [edges] * rounds:
        raise hanse.BenchError("not all edges have replied in each round")
    round_seconds = figures.after_the_first(lines).median
    return _Federation(lines[0]["began_unix"] - began, round_seconds, cost)


def _judge(run: parts.Run, current: Mapping[int, _Federation]) -> None:
    """current: the federations by their number of edges."""
    for edges, gigabytes in _GIGABYTES.items():
        if edges in current:
            run.target(
                f"{edges:,} edges: memory of all processes", gigabytes, current[edges].cost.gigabytes, "GB"
            )
    each = {edges: federation.round_seconds / edges for edges, federation in current.items()}
    if len(each) > 1:
        few, many = min(each), max(each)
        run.target(
            f"an edge's round among {many:,}, against one among {few}", 1, each[many] / each[few], "times"
        )


def _measure(run: parts.Run, *sizes: int) -> None:
    sizes = sizes or ((10, 20) if run.quick else (40, 100, 1000))
    current: dict[int, _Federation] = {}
    for edges in sizes:
        with run.step(f"{edges} edges") as directory:
            rounds = 80 if edges == 40 else 4
            current[edges] = _small_model(directory, edges, rounds)
    _judge(run, current)
    run.table(
        ("edges, 10 kB model, no gates", "to the first round", "a round", *usage.COLUMNS),
        (
            (
                f"{edges:,}",
                f"{federation.start_seconds:.1f} s",
                figures.duration(federation.round_seconds),
                *federation.cost.cells,
            )
            for edges, federation in current.items()
        ),
    )


def _measure_torch(run: parts.Run, edges: int = 0) -> None:
    edges, rounds = edges or (4 if run.quick else 200), 2 if run.quick else TORCH_ROUNDS
    options = ["--edges", str(edges), "--pool", "--set", f"spec.clusters.minimum={edges}"]
    options += ["--set", f"spec.app.runConfig.num-server-rounds={rounds}"]
    costs: dict[str, usage.Cost[object]] = {}
    with run.step("Hanse") as directory:
        costs["Hanse"] = usage.measure(lambda: hanse.simulate(DIGITS, directory, 900, *options))
    with run.step("Flower's own simulation (Ray)") as directory:
        costs["Flower's own simulation (Ray), a worker for each core"] = usage.measure(
            lambda: stock.simulation(
                directory, DIGITS, nodes=edges, rounds=rounds, cores_each=1, timeout_seconds=900
            )
        )
    seconds = [cost.seconds for cost in costs.values()]
    ratio = seconds[0] / seconds[1] if len(seconds) == 2 else None
    run.target(f"{edges} edges with torch, against Flower's simulation", 0.5, ratio, "times")
    run.table(
        (f"{rounds} rounds of digits-torch", *usage.COLUMNS),
        ((name, *cost.cells) for name, cost in costs.items()),
    )


PART = parts.Part("many-edges", "Many edges on one machine", 150, _measure)
TORCH_PART = parts.Part("many-torch", "Many edges with torch", 240, _measure_torch)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.many_edges", description=__doc__)
    parser.add_argument("edges", type=int)
    parser.add_argument("--torch", action="store_true", help="compare with Flower's simulation engine")
    parser.add_argument("--quick", action="store_true", help="with --torch: two rounds")
    arguments = parser.parse_args()
    run = parts.Run(arguments.quick, machine.describe(dt.datetime.now(dt.UTC)))
    (_measure_torch if arguments.torch else _measure)(run, arguments.edges)
    print(report.output(TORCH_PART if arguments.torch else PART, run))
    return 1 if run.failures else 0


if __name__ == "__main__":
    raise SystemExit(main())
