"""Reads the commands of the guide's comparison of methods, and compares its results with an oracle's."""

from __future__ import annotations

import csv
import json
import math
import shlex
import statistics
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from tests.bench import hanse

_GUIDE = hanse.ROOT / "docs" / "guide" / "experiments.md"
TOLERANCE = 1e-6


def read_arguments(beginning: str) -> list[str]:
    """Return the arguments of the guide's command that begins so. They work in any directory."""
    (line,) = (line for line in _GUIDE.read_text("utf-8").splitlines() if line.startswith(f"    {beginning}"))
    words = shlex.split(line)[1:]
    return [str(hanse.ROOT / word) if word.startswith("simulations/") else word for word in words]


def list_runs(project: Path, sweep: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return each run's settings, and the directory of its `parts`. sweep: the output of `-o json`."""
    runs = []
    for settings in (run["settings"] for run in sweep["runs"]):
        pattern = f"alpha-{settings['partition.alpha']}-edges-10-seed-{settings['seed']}-*"
        (parts,) = (project / "partitions").glob(pattern)
        runs.append(settings | {"parts": str(parts)})
    return runs


def run_plain_loop(runs: Sequence[Mapping[str, Any]]) -> list[dict[str, float]]:
    """Return the oracle's result for each run. Raises: CalledProcessError."""
    command = [sys.executable, "-P", str(Path(__file__).with_name("plain_loop.py"))]
    return list(json.loads(subprocess.check_output(command, input=json.dumps(runs), text=True)))


def find_differences(
    sweep: Mapping[str, Any], results: Sequence[Mapping[str, float]], tolerance: float = TOLERANCE
) -> Iterator[str]:
    """Yield each run and each cell of the saved table that differs. results: in the order of `list_runs`."""
    accuracies: dict[tuple[str, float], list[float]] = {}
    for run, result in zip(sweep["runs"], results, strict=True):
        cell = run["settings"]["method"], run["settings"]["partition.alpha"]
        accuracies.setdefault(cell, []).append(result["accuracy"])
        for metric in ("accuracy", "loss"):
            if not math.isclose(run["metrics"][metric], result[metric], abs_tol=tolerance):
                yield f"{run['name']}: {metric} is {run['metrics'][metric]}, want {result[metric]}"
    (table,) = (Path(path) for path in sweep["tables"] if path.endswith(".csv"))
    for row in csv.DictReader(table.read_text("utf-8").splitlines()):
        values = accuracies.pop((row["method"], float(row["partition.alpha"])))
        expected = {"mean": statistics.fmean(values), "std": statistics.stdev(values), "seeds": len(values)}
        for column, value in expected.items():
            if not math.isclose(float(row[column]), value, abs_tol=tolerance):
                yield f"{row}: want {value} as {column}"
    for cell in accuracies:
        yield f"the table lacks {cell}"
