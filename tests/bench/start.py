"""What a user waits for before any work begins, against release 0.2.0."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from pathlib import Path

from tests.bench import figures, hanse, parts

_NOTEBOOK = """
import json, sys, time
import hanse

begins = []
for _ in range(2):
    begins.append(time.time())
    hanse.simulate(sys.argv[1], rounds=1, quiet=True)
print(json.dumps(begins))
"""

_HELP, _HOSPITALS = "`hanse --help`", "to the first round of the hospitals"
_LIMITS = {_HELP: 0.2, _HOSPITALS: 0.45}


def _help_seconds(source: hanse.Source, directory: Path) -> float:
    began = time.monotonic()
    subprocess.run(
        source.command("--help"), cwd=directory, env=source.environment, capture_output=True, check=True
    )
    return time.monotonic() - began


def _notebook_seconds(directory: Path) -> list[float]:
    """Return the seconds from each of two calls of `hanse.simulate` to its first round."""
    directory.mkdir()
    command = [sys.executable, "-P", "-c", _NOTEBOOK, str(hanse.HOSPITALS)]
    printed = subprocess.run(command, cwd=directory, capture_output=True, check=True).stdout
    starts = sorted(hanse.logged_at(run, "server app starts") for run in directory.glob("hanse-runs/*/"))
    return [started - began for began, started in zip(json.loads(printed), starts, strict=True)]


def _measure(run: parts.Run) -> None:
    samples: dict[tuple[str, hanse.Source], list[float]] = {}
    with hanse.released() as released:
        for source in (hanse.CURRENT, released) * (1 if run.quick else 3):
            with run.step(source.name) as directory:
                directory.mkdir()
                samples.setdefault((_HELP, source), []).append(_help_seconds(source, directory))
                training = hanse.hospitals(directory, source=source, rounds=1)
                samples.setdefault((_HOSPITALS, source), []).append(training.first_round_seconds)
    timings = {
        key: figures.spread(seconds) for key, seconds in sorted(samples.items(), key=lambda row: row[0][0])
    }
    for wait, limit in _LIMITS.items():
        now, before = (timings.get((wait, source)) for source in (hanse.CURRENT, released))
        ratio = now.median / before.median if now and before else None
        run.target(f"{wait}, against {released.name}", limit, ratio, "times")
    rows = [(f"{wait}, {source.name}", *timing.durations) for (wait, source), timing in timings.items()]
    with run.step("a notebook") as directory:
        for name, seconds in zip(("first", "second"), _notebook_seconds(directory), strict=True):
            rows.append(
                (f"the same for a notebook's {name} `hanse.simulate`", figures.duration(seconds), "", "")
            )
    run.table(("", "median", "lowest", "highest"), rows)


PART = parts.Part("start", "The start", 70, _measure)
