"""The guide's comparison of methods, beside a plain loop and Flower's simulation."""

from __future__ import annotations

import json
import math
import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from tests.bench import hanse, parts, stock, sweep_checks, usage

_SWEEP = ("--sweep=method=scaffold", "--sweep=partition.alpha=0.1", "--sweep=seed=1,2")
_TRAINING_SECONDS = 60
_MARGIN = 1.3
"""A run also reads and evaluates, so its time grows more slowly than its epochs."""
_LONG_RUN_TOLERANCE = 1e-2
"""Many epochs amplify rounding errors, which may change the class of a row. The short runs are exact."""
_HANSE, _LOOP, _FLOWER = "`hanse simulate --pool --sweep`", "a plain loop", "Flower's own simulation (Ray)"


def _execute(directory: Path, *command: str | Path) -> str:
    """Return a command's output. Raises: BenchError."""
    environment = os.environ | {"PYTHONPATH": str(hanse.ROOT), "HANSE_CPU_INDEX": ""}  # asks no index
    ended = subprocess.run(
        command, cwd=directory, env=environment, capture_output=True, text=True, check=False
    )
    if ended.returncode:
        raise hanse.BenchError(f"a command ended with {ended.returncode}: {ended.stderr[-500:]}")
    return ended.stdout


def _simulate_with_flower(
    project: Path, runs: Sequence[Mapping[str, Any]], label: str
) -> list[dict[str, float]]:
    """Return the last round of each run."""
    results = []
    for number, settings in enumerate(runs):
        rounds = stock.simulation(
            project.with_name(f"flower-{label}-{number}"),
            project,
            nodes=settings["edges"],
            rounds=settings["num-server-rounds"],
            timeout_seconds=300,
            cores_each=1,
            run_config={name: settings[name] for name in ("method", "seed", "local-epochs")},
            parts=sorted(Path(settings["parts"]).iterdir()),
        )
        results.append(rounds[-1])
    return results


def _sweep(project: Path, *settings: str) -> usage.Cost[Any]:
    command = [*hanse.COMMAND, "simulate", project.name, "--pool", "-o", "json", *_SWEEP]
    command += [f"--set=spec.app.runConfig.{setting}" for setting in settings]
    return usage.measure(lambda: json.loads(_execute(project.parent, *command)))


def _loop(project: Path, sweep: usage.Cost[Any]) -> usage.Cost[Any]:
    return usage.measure(lambda: sweep_checks.run_plain_loop(sweep_checks.list_runs(project, sweep.result)))


def _check(name: str, sweep: usage.Cost[Any], other: usage.Cost[Any], tolerance: float) -> None:
    if differences := list(sweep_checks.find_differences(sweep.result, other.result, tolerance)):
        raise hanse.BenchError(f"{name} gives other results: {'; '.join(differences)}")


def _find_shortest_seconds(loop: usage.Cost[Any]) -> float:
    return min(float(result["seconds"]) for result in loop.result)


def _measure(run: parts.Run) -> None:
    with run.step("Hanse, the loop and Flower") as directory:
        directory.mkdir()
        project = directory / "digits"
        _execute(directory, sys.executable, *sweep_checks.read_arguments("python simulations/"))
        _execute(directory, *hanse.COMMAND, *sweep_checks.read_arguments("hanse new digits"))
        _sweep(project, "num-server-rounds=1")  # otherwise only the first system reads torch from the disk

        sweep = _sweep(project, "num-server-rounds=2") if run.quick else _sweep(project)
        loop, runs = _loop(project, sweep), sweep_checks.list_runs(project, sweep.result)
        flower = usage.measure(lambda: _simulate_with_flower(project, runs, "short"))
        _check(_LOOP, sweep, loop, sweep_checks.TOLERANCE)
        _check(_FLOWER, sweep, flower, sweep_checks.TOLERANCE)
        fixed_seconds = (sweep.processor_seconds - loop.processor_seconds) / len(runs)
        run.target("fixed cost: CPU time that Hanse adds to a short run", 20, fixed_seconds, "s")

        if not run.quick:
            factor = _MARGIN * _TRAINING_SECONDS / _find_shortest_seconds(loop)
            sweep = _sweep(project, f"local-epochs={math.ceil(factor * runs[0]['local-epochs'])}")
            loop, runs = _loop(project, sweep), sweep_checks.list_runs(project, sweep.result)
            flower = usage.measure(lambda: _simulate_with_flower(project, runs, "long"))
            _check(_LOOP, sweep, loop, _LONG_RUN_TOLERANCE)
            _check(_FLOWER, sweep, flower, _LONG_RUN_TOLERANCE)
    shortest = _find_shortest_seconds(loop)
    run.target("CPU time of the loop's shortest long run", _TRAINING_SECONDS, shortest, "s", at_least=True)
    for name, limit, cost in ((_LOOP, 1.5, loop), (_FLOWER, 1, flower)):
        run.target(f"long runs, against {name}", limit, sweep.seconds / cost.seconds, "times")
    costs = {_HANSE: sweep, _LOOP: loop, _FLOWER: flower}
    run.table(("both long runs", *usage.COLUMNS), ((name, *cost.cells) for name, cost in costs.items()))


PART = parts.Part("sweep", "A sweep of methods", 450, _measure)
