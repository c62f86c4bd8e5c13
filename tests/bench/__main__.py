"""Measures Hanse, stock Flower and a bare gRPC channel in one run on this machine: `python -m tests.bench
[--quick] [-o json]`.

Values from different days and machines cannot be compared, but ratios within one run can. Repetitions
alternate between the systems, so that a busy minute affects all of them. A measurement that is impossible is
listed as missing, and the others continue.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import dataclasses
import datetime as dt
import functools
import json
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.bench import bare, figures, hanse, machine, many, planning, report, stock

PAGE = hanse.ROOT / "docs" / "contribute" / "benchmarks.md"
RESULTS = hanse.ROOT / "bench-results" / "bench.json"
MB = report.MB


PLANNED = planning.Size(trainings=100, clusters=1000, clusters_each=10)


@dataclasses.dataclass(frozen=True)
class Plan:
    """How much is measured: rounds by model size, repetitions, (model, clients) for memory."""

    rounds: dict[int, int]
    """Measured `repetitions` times."""
    rounds_once: dict[int, int]
    """Measured once, and only for Hanse and the channel."""
    stock_rounds: dict[int, int]
    repetitions: int
    memory: tuple[tuple[int, int], ...]
    hospitals: int
    simulation: bool
    short_rounds: int
    processes: int
    """Clients of a run with a small model, each with its own process and agent."""
    clusters: int
    """Of the run with many clients, which has `clusters_rounds` rounds."""
    clusters_rounds: int


FULL = Plan(
    rounds={1 * MB: 60, 100 * MB: 8},
    rounds_once={1000 * MB: 3},
    stock_rounds={1 * MB: 4, 100 * MB: 3},
    repetitions=2,
    memory=((10 * MB, 2), (10 * MB, 8), (10 * MB, 32), (100 * MB, 2), (100 * MB, 8)),
    hospitals=2,
    simulation=True,
    short_rounds=3000,
    processes=40,
    clusters=300,
    clusters_rounds=40,
)
QUICK = Plan(
    rounds={1 * MB: 40, 100 * MB: 4},
    rounds_once={},
    stock_rounds={1 * MB: 2},
    repetitions=1,
    memory=((10 * MB, 8),),
    hospitals=1,
    simulation=False,
    short_rounds=500,
    processes=10,
    clusters=50,
    clusters_rounds=20,
)


def _gate_costs(run: hanse.Run) -> dict[str, float]:
    peaks = [peak for name, peak in run.peak_bytes.items() if name.endswith(".gate")]
    return {
        "round_seconds": run.gate_seconds / len(peaks) / len(run.rounds),
        "seconds_per_gb": run.gate_seconds / run.moved_bytes * 1e9,
        "peak_bytes": max(peaks),
    }


class Bench:
    """One run of the benchmark."""

    def __init__(self, plan: Plan, directory: Path) -> None:
        """Take what to measure and where to put what the processes write."""
        self._plan = plan
        self._directory = directory
        self._runs = 0
        self._left_out: list[str] = []
        self._peaks: dict[tuple[int, int], int] = {}
        self._client_peaks: dict[int, int] = {}
        self._gates: dict[int, dict[str, float]] = {}

    def run(self) -> dict[str, Any]:
        """Measure everything; the result is what `-o json` prints.

        Keys: machine; round_seconds (hanse, nothing_kept, not_recorded, flower, channel: entries with
        model_bytes, median, lowest, highest, number); aggregator_peak_bytes (model_bytes, clients,
        peak_bytes); client_peak_bytes (model_bytes, peak_bytes); many_processes (clients, median, lowest,
        highest, number); gate (model_bytes, round_seconds, seconds_per_gb, peak_bytes); hospitals;
        growth (short_rounds, many_clusters: rounds, seconds and memory as ratios); change_seconds, of a hub
        with PLANNED; targets; left_out.
        """
        described = machine.describe(dt.datetime.now(dt.UTC))
        rounds = self._rounds()
        results: dict[str, Any] = {
            "machine": described,
            "round_seconds": rounds,
            "aggregator_peak_bytes": self._memory(),
            "client_peak_bytes": [
                {"model_bytes": size, "peak_bytes": peak} for size, peak in sorted(self._client_peaks.items())
            ],
            "gate": [{"model_bytes": size} | costs for size, costs in sorted(self._gates.items())],
            "many_processes": self._many_processes(),
            "hospitals": self._hospitals(),
            "growth": self._growth(),
            "change_seconds": self._change_seconds(),
            "left_out": self._left_out,
        }
        results["targets"] = [
            {**dataclasses.asdict(target), "verdict": target.verdict} for target in report.targets(results)
        ]
        return results

    def _rounds(self) -> dict[str, list[dict[str, Any]]]:
        samples: dict[tuple[str, int], list[dict[str, float]]] = {}

        def take(name: str, size: int, number: int, at: Path) -> None:
            match name:
                case "channel":
                    lines = bare.rounds(at, model_bytes=size, number=number, timeout_seconds=300)
                case "hanse" | hanse.NOTHING_KEPT | hanse.NOT_RECORDED:
                    run = hanse.no_op(
                        at,
                        clients=2,
                        model_bytes=size,
                        rounds=number,
                        timeout_seconds=300,
                        without="" if name == "hanse" else name,
                    )
                    lines = run.rounds
                    if name == "hanse":
                        self._remember(size, 2, run)
                    elif name == hanse.NOT_RECORDED:  # no forks, whose memory includes their server's
                        self._gates[size] = _gate_costs(run)
                case _:
                    lines = stock.no_op(at, model_bytes=size, rounds=number, timeout_seconds=60.0 * number)
            samples.setdefault((name, size), []).extend(lines[1:])

        for repetition in range(1, self._plan.repetitions + 1):
            once = self._plan.rounds_once if repetition == 1 else {}
            for size, number in (self._plan.rounds | once).items():
                of = f"{size // MB} MB, {repetition} of {self._plan.repetitions}"
                for name, words in (
                    ("channel", "the bare channel"),
                    ("hanse", "Hanse"),
                    (hanse.NOTHING_KEPT, "Hanse that keeps nothing for a crash"),
                    (hanse.NOT_RECORDED, "Hanse that does not record rounds"),
                ):
                    if size in self._plan.rounds or name in ("channel", "hanse"):
                        self._measure(f"{words}, {of}", functools.partial(take, name, size, number))
        for size, number in self._plan.stock_rounds.items():
            title = f"stock Flower, {size // MB} MB (its rounds take long)"
            self._measure(title, functools.partial(take, "flower", size, number))
        for size in self._plan.rounds.keys() - self._plan.stock_rounds.keys():
            self._left_out.append(f"stock Flower, {size // MB} MB: not part of --quick")
        by_system: dict[str, list[dict[str, Any]]] = {
            name: [] for name in ("hanse", hanse.NOTHING_KEPT, hanse.NOT_RECORDED, "flower", "channel")
        }
        for (name, size), lines in sorted(samples.items()):
            with contextlib.suppress(ValueError):
                measured = figures.spread([line["seconds"] for line in lines])
                by_system[name].append({"model_bytes": size} | dataclasses.asdict(measured))
        return by_system

    def _growth(self) -> dict[str, Any]:
        """Whether late rounds of long runs take more than early ones."""
        plan, growth = self._plan, dict[str, Any]()

        def short(at: Path) -> None:
            run = hanse.no_op(
                at, clients=2, model_bytes=10_000, rounds=plan.short_rounds, timeout_seconds=plan.short_rounds
            )
            growth["short_rounds"] = dataclasses.asdict(figures.growth(run.rounds))

        def clusters(at: Path) -> None:
            at.mkdir()
            lines = many.rounds(at, clients=plan.clusters, number=plan.clusters_rounds)
            growth["many_clusters"] = dataclasses.asdict(figures.growth(lines))

        self._measure(f"{plan.short_rounds} short rounds", short)
        self._measure(f"{plan.clusters_rounds} rounds of {plan.clusters} clusters", clusters)
        return growth

    def _change_seconds(self) -> float | None:
        """What a change costs a hub that has much to do."""
        seconds = []

        def change(at: Path) -> None:
            seconds.append(asyncio.run(planning.change_seconds(PLANNED)))

        self._measure(f"a hub with {PLANNED.trainings} trainings and {PLANNED.clusters} clusters", change)
        return seconds[0] if seconds else None

    def _many_processes(self) -> dict[str, Any]:
        """Rounds with many client processes on this machine."""
        clients, by_size = self._plan.processes, dict[str, Any]()

        def measure(at: Path) -> None:
            run = hanse.no_op(at, clients=clients, model_bytes=10_000, rounds=40, timeout_seconds=600)
            measured = figures.after_the_first(run.rounds)
            by_size.update({"clients": clients, **dataclasses.asdict(measured)})

        self._measure(f"{clients} client processes", measure)
        return by_size

    def _remember(self, size: int, clients: int, run: hanse.Run) -> None:
        key, peak = (size, clients), run.peak_bytes["aggregator"]
        self._peaks[key] = max(self._peaks.get(key, 0), peak)
        for name, of_client in run.peak_bytes.items():
            if name.endswith(".client"):
                self._client_peaks[size] = max(self._client_peaks.get(size, 0), of_client)

    def _memory(self) -> list[dict[str, int]]:
        """Peaks by model and clients; what the rounds' own runs have shown already is not run again."""

        def measure(size: int, clients: int, at: Path) -> None:
            run = hanse.no_op(at, clients=clients, model_bytes=size, rounds=4, timeout_seconds=600)
            self._remember(size, clients, run)

        for size, clients in self._plan.memory:
            # Each client process holds a few models, each agent and client about 100 MB besides.
            needed, available = clients * (200 * MB + 7 * size), machine.available_bytes()
            title = f"the aggregator's memory, {clients} clients, {size // MB} MB"
            if (size, clients) in self._peaks:
                continue
            if available is not None and available < needed:
                short = f"{needed / 1e9:.0f} GB of memory are needed, {available / 1e9:.0f} are free"
                self._left_out.append(f"{title}: {short}")
            else:
                self._measure(title, functools.partial(measure, size, clients))
        return [
            {"model_bytes": size, "clients": clients, "peak_bytes": peak}
            for (size, clients), peak in sorted(self._peaks.items())
        ]

    def _hospitals(self) -> dict[str, Any]:
        first: list[float] = []
        rounds: list[float] = []
        measured: dict[str, Any] = {}

        def measure(at: Path) -> None:
            run = hanse.hospitals(at)
            first.append(run.first_round_seconds)
            rounds.append(run.rounds_seconds)

        for repetition in range(1, self._plan.hospitals + 1):
            self._measure(
                f"hanse simulate simulations/hospitals, {repetition} of {self._plan.hospitals}", measure
            )
        if first:
            measured["first_round_seconds"] = dataclasses.asdict(figures.spread(first))
            measured["rounds_seconds"] = dataclasses.asdict(figures.spread(rounds))
        if self._plan.simulation:

            def simulate(at: Path) -> None:
                lines = stock.hospitals(at, rounds=20, timeout_seconds=300)
                timing = figures.after_the_first(lines)
                measured["flower_simulation_round_seconds"] = dataclasses.asdict(timing)
                begun = figures.spread([lines[0]["seconds"]])
                measured["flower_simulation_first_round_seconds"] = dataclasses.asdict(begun)

            self._measure("Flower's own simulation of the hospitals (Ray)", simulate)
        else:
            self._left_out.append("Flower's own simulation (Ray): not part of --quick")
        return measured

    def _measure(self, title: str, measure: Callable[[Path], object]) -> None:
        self._runs += 1
        began = time.monotonic()
        print(f"{title} ...", end=" ", file=sys.stderr, flush=True)
        try:
            with tempfile.TemporaryDirectory(prefix="hanse-bench-", dir=self._directory) as temporary:
                measure(Path(temporary) / "run")
        except (hanse.BenchError, OSError, ValueError) as error:
            self._left_out.append(f"{title}: {error}")
            print(f"left out: {error}", file=sys.stderr, flush=True)
        else:
            print(f"{time.monotonic() - began:.0f} s", file=sys.stderr, flush=True)


def main() -> int:
    """Measure, write docs/contribute/benchmarks.md and bench-results/bench.json, print the table or JSON."""
    parser = argparse.ArgumentParser(prog="python -m tests.bench", description=__doc__)
    parser.add_argument(
        "--quick", action="store_true", help="take two minutes; do not write the documentation"
    )
    parser.add_argument("-o", "--output", choices=("text", "json"), default="text", help="what to print")
    parser.add_argument("--note", default="", help="a remark on the machine, e.g. what else ran on it")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="hanse-bench-") as directory:
        results = Bench(QUICK if arguments.quick else FULL, Path(directory)).run()
    if arguments.note:
        results["machine"]["note"] = arguments.note
    RESULTS.parent.mkdir(exist_ok=True)
    RESULTS.write_text(json.dumps(results, indent=2) + "\n", encoding="utf-8")
    table = report.markdown(results)
    if not arguments.quick:
        PAGE.write_text(report.put_between_markers(PAGE.read_text(encoding="utf-8"), table), encoding="utf-8")
    print(json.dumps(results, indent=2) if arguments.output == "json" else table)
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
