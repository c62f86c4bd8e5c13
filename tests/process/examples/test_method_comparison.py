"""The commands of docs/guide/experiments.md give the table of an independent plain loop."""

from __future__ import annotations

import contextlib
import runpy
from pathlib import Path

import pytest

from tests.bench import sweep_checks
from tests.process import running

pytestmark = [pytest.mark.torch, pytest.mark.process]

# SCAFFOLD first uses its control variates in round 2, and an update of them in round 3.
SHORT = ("--set=spec.app.runConfig.num-server-rounds=3", "--set=spec.app.runConfig.local-epochs=1")


def complete(place: Path, *arguments: str) -> running.Run:
    run = running.Run(place, *arguments, as_installed=True)  # its own fork server imports torch once
    try:
        assert run.wait() == 0, run.diagnostics()
    finally:
        run.end()
    return run


def test_each_cell_of_the_guides_sweep_equals_that_of_a_plain_loop(tmp_path: Path) -> None:
    with contextlib.chdir(tmp_path):
        runpy.run_path(*sweep_checks.read_arguments("python simulations/"), run_name="__main__")
    complete(tmp_path, *sweep_checks.read_arguments("hanse new digits"))
    command = sweep_checks.read_arguments("hanse simulate digits")
    sweep = complete(tmp_path, *command, *SHORT, "--timeout=86400", "-o", "json")

    runs = sweep_checks.list_runs(tmp_path / "digits", sweep.report)
    results = sweep_checks.run_plain_loop(runs)
    assert len({round(result["loss"], 6) for result in results}) == 3 * 2 * 3, "each setting has an effect"
    assert list(sweep_checks.find_differences(sweep.report, results)) == []

    (faster,) = sweep_checks.run_plain_loop([runs[0] | {"learning-rate": 1.01 * runs[0]["learning-rate"]}])
    assert list(sweep_checks.find_differences(sweep.report, [faster, *results[1:]]))
