"""Many edges on one machine."""

from __future__ import annotations

import dataclasses
import json
import time
from collections.abc import Mapping
from pathlib import Path

from tests.bench import figures, hanse, parts, usage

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


def _measure(run: parts.Run) -> None:
    sizes = (10, 20) if run.quick else (40, 100, 1000)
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


PART = parts.Part("many-edges", "Many edges on one machine", 150, _measure)
