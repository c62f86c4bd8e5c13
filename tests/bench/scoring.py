"""`hanse predict` beside the time that a training's client needs to read the same rows."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import numpy as np

from tests.bench import figures, parts

_PART_ROWS = 100_000
_MEASURE = """
import json, pathlib, resource, sys, time
from federation.analytics import reading, settings
from federation.analytics.training import records
from federation.models import stored_models
from hanse.cli import root
from hanse.results import scored_files
project, table = sys.argv[1:]
sys.path.insert(0, project + "/app")
from tabular import features
began = time.process_time()
{call}
unit = 1 if sys.platform == "darwin" else 1024
print(json.dumps([time.process_time() - began, resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * unit]))
"""
_PARSING, _FEATURES, _PREDICT = "a client parses them", "a client parses and encodes them", "`hanse predict`"
_CALLS = {
    _PARSING: "reading.read(table, settings.Settings())",
    _FEATURES: (
        "schema = records.unpack(stored_models.open_model(pathlib.Path(project, 'run')).arrays)[1]\n"
        "features.matrix(reading.read(table, settings.Settings()), schema)"
    ),
    _PREDICT: "root.app(['predict', project + '/run', table, '--to', table + '.out'], standalone_mode=False)",
}


def write_table(path: Path, rows: int) -> None:
    draw = np.random.default_rng(0)
    with path.open("w") as file:
        file.write("stay id,age,sugar,pressure,weight,spend,ward,seen,outcome\n")
        for start in range(0, rows, _PART_ROWS):
            count = min(_PART_ROWS, rows - start)
            days = (np.datetime64("2020-01-01") + draw.integers(1500, size=count)).tolist()
            columns = (
                [f"S{number}" for number in range(start, start + count)],
                draw.integers(18, 95, count).tolist(),
                *draw.normal(100, 20, (2, count)).round(2).tolist(),
                [f"{value:.1f} kg" for value in draw.normal(75, 12, count)],
                [f"${value:.2f}" for value in draw.uniform(10, 100, count)],
                draw.choice(["north", "south", "intensive care", "NA"], count).tolist(),
                [f"{day:%d/%m/%Y}" for day in days],
                draw.choice(["ill", "well"], count).tolist(),
            )
            file.writelines(",".join(map(str, row)) + "\n" for row in zip(*columns, strict=True))


def _python(*words: object) -> str:
    command = [sys.executable, *map(str, words)]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def _measure(run: parts.Run) -> None:
    lines = []
    with run.step("scoring") as directory:
        directory.mkdir()
        project, table = directory / "stays", directory / "table.csv"
        write_table(table, 1000)
        hanse = ("-m", "hanse.cli.main")
        _python(*hanse, "new", project, "--partition", table, "--edges", 2, "--time", "seen")
        _python(*hanse, "simulate", project, "--offline", "--keep", project / "run")
        for rows in (100_000,) if run.quick else (1_000_000, 3_000_000):
            write_table(table, rows)
            costs = {
                name: json.loads(_python("-c", _MEASURE.format(call=call), project, table).splitlines()[-1])
                for name, call in _CALLS.items()
            }
            ratio = costs[_PREDICT][0] / costs[_PARSING][0]
            run.target(f"CPU time for {rows:,} rows, against parsing them", 2, ratio, "times")
            lines += [
                [f"{name}, {rows:,} rows", figures.duration(seconds), f"{memory / figures.MB:.0f} MB"]
                for name, (seconds, memory) in costs.items()
            ]
    run.table(("9 columns with ids, units, amounts and day-first dates", "CPU time", "peak memory"), lines)


PART = parts.Part("scoring", "Predicting the rows of a file", 90, _measure)
