"""Hanse's reader of tables beside `pandas.read_csv`."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

from tests.bench import figures, hanse, parts

PYTHON = hanse.ROOT / ".venv-real-tables" / "bin" / "python"

_WRITE = """
import sys, numpy as np, pandas as pd
rows, draw = 100_000, np.random.default_rng(0)
for start in range(0, int(sys.argv[2]), rows):
    table = pd.DataFrame({f"value {number}": draw.normal(50, 20, rows).round(2) for number in range(6)})
    table = table.mask(draw.random(table.shape) < 0.05).assign(
        id=np.arange(start, start + rows),
        age=draw.integers(18, 95, rows),
        ward=draw.choice(["north", "south", "intensive care"], rows),
        seen=np.datetime64("2020-01-01") + draw.integers(1500, size=rows),
        outcome=draw.choice(["ill", "well"], rows),
    )
    table.to_csv(sys.argv[1], index=False, header=not start, mode="a")
"""
_READ = """
import json, resource, sys, time
{imports}
unit = 1 if sys.platform == "darwin" else 1024
def peak(): return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * unit
before, began = peak(), time.process_time()
{call}
print(json.dumps([time.process_time() - began, peak() - before]))
"""
_READERS = {
    "Hanse": _READ.format(
        imports="from federation.tables import reading, settings",
        call="reading.read(sys.argv[1], settings.Settings())",
    ),
    "pandas": _READ.format(imports="import pandas", call="pandas.read_csv(sys.argv[1])"),
}


def python(*words: object) -> str:
    return subprocess.run([PYTHON, *map(str, words)], check=True, capture_output=True, text=True).stdout


def _medians(program: str, table: Path, times: int) -> list[float]:
    samples = [json.loads(python("-c", program, table)) for _ in range(times)]
    return [figures.spread(values).median for values in zip(*samples, strict=True)]


def _measure(run: parts.Run) -> None:
    lines = []
    for rows in (100_000,) if run.quick else (500_000, 5_000_000):
        with run.step(f"{rows:,} rows") as directory:
            directory.mkdir()
            python("-c", _WRITE, table := directory / "table.csv", rows)
            costs = {name: _medians(code, table, 1 if run.quick else 3) for name, code in _READERS.items()}
            seconds, memory = (ours / theirs for ours, theirs in zip(*costs.values(), strict=True))
            run.target(f"CPU time for {rows:,} rows, against pandas", 3, seconds, "times")
            run.target(f"memory for {rows:,} rows, against pandas", 2, memory, "times")
            for name, (seconds, memory) in costs.items():
                lines.append(
                    [f"{name}, {rows:,} rows", figures.duration(seconds), f"{memory / figures.MB:.0f} MB"]
                )
    run.table(
        ("11 columns of numbers with missing values, texts and dates", "time", "memory beyond the imports"),
        lines,
    )


PART = parts.Part("tables", "Reading a table", 150, _measure)
