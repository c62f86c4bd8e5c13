"""What the jobs of the `everyday` part share: a row of its table, and the CPU time of a command."""

from __future__ import annotations

import dataclasses
import os
import resource
import statistics
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.bench import hanse

HANSE = ("-m", "hanse.cli.main")
"""The arguments with which a Python runs the `hanse` CLI."""


@dataclasses.dataclass(frozen=True)
class Comparison:
    """A job's CPU time and that of its baseline. limit: the target for their ratio."""

    job: str
    seconds: float
    baseline_seconds: float
    limit: float

    @property
    def ratio(self) -> float:
        return self.seconds / self.baseline_seconds


def build_environment(directory: Path) -> dict[str, str]:
    """Return variables with which Hanse runs from this checkout, and keeps its state in `directory`."""
    return os.environ | {"PYTHONPATH": str(hanse.ROOT), "XDG_STATE_HOME": str(directory / "state")}


def run_command(directory: Path, *words: object) -> str:
    """Return the output of a command. Raises: BenchError."""
    result = subprocess.run(
        list(map(str, words)),
        cwd=directory,
        env=build_environment(directory),
        capture_output=True,
        text=True,
        check=False,
    )
    if result.returncode:
        raise hanse.BenchError(f"a command exited with {result.returncode}: {result.stderr[-500:]}")
    return result.stdout


def time_commands(directory: Path, commands: Mapping[str, Sequence[object]], times: int) -> dict[str, float]:
    """Return the median CPU seconds of each command, with its start and its children. They take turns."""
    seconds: dict[str, list[float]] = {name: [] for name in commands}
    for _ in range(times):
        for name, words in commands.items():
            before = _read_children_seconds()
            run_command(directory, *words)
            seconds[name].append(_read_children_seconds() - before)
    return {name: statistics.median(values) for name, values in seconds.items()}


def _read_children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
