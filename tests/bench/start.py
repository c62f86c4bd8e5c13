"""What a user waits for before any work begins."""

from __future__ import annotations

import collections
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


def _help_seconds(directory: Path) -> float:
    began = time.monotonic()
    subprocess.run([*hanse.COMMAND, "--help"], cwd=directory, capture_output=True, check=True)
    return time.monotonic() - began


def _notebook_seconds(directory: Path) -> list[float]:
    """Return the seconds from each of two calls of `hanse.simulate` to its first round."""
    directory.mkdir()
    command = [sys.executable, "-P", "-c", _NOTEBOOK, str(hanse.HOSPITALS)]
    printed = subprocess.run(command, cwd=directory, capture_output=True, check=True).stdout
    starts = sorted(hanse.logged_at(run, "server app starts") for run in directory.glob("hanse-runs/*/"))
    return [started - began for began, started in zip(json.loads(printed), starts, strict=True)]


def _measure(run: parts.Run) -> None:
    samples: dict[str, list[float]] = collections.defaultdict(list)
    for _ in range(1 if run.quick else 3):
        with run.step("the commands") as directory:
            directory.mkdir()
            samples[_HELP].append(_help_seconds(directory))
            samples[_HOSPITALS].append(hanse.hospitals(directory, rounds=1).first_round_seconds)
        with run.step("a notebook") as directory:
            for name, seconds in zip(("first", "second"), _notebook_seconds(directory), strict=True):
                samples[f"the same for a notebook's {name} `hanse.simulate`"].append(seconds)
    rows = [(wait, *figures.spread(seconds).durations) for wait, seconds in samples.items() if seconds]
    run.table(("", "median", "lowest", "highest"), rows)


PART = parts.Part("start", "The start", 50, _measure)
