"""A simulation's advice is a command that works as printed, and keeps the finished rounds."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import numpy as np
import pytest
from safetensors import numpy as safetensors

from tests.process import federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

SPEC = {
    "app": {"source": {"path": "app"}, "runConfig": {"rounds": 3}},
    "clusters": {"minimum": 2},
    "client": {"maximumRestarts": 0},
}


def fail_in_round_2(directory: Path, behaviour: str) -> running.Run:
    edges = federations.honest(2) | {"edge-2": {"behaviour": behaviour, "from-round": 2}}
    scenario = federations.SimulationFiles(edges, SPEC).write(directory / "scenario")
    run = running.simulate(directory, scenario, "--pool")
    assert run.report["state"] == "Failed", run.diagnostics()
    return run


def test_the_advised_resume_lowers_a_minimum_that_needs_the_failed_edge(tmp_path: Path) -> None:
    message = fail_in_round_2(tmp_path, "raises").report["message"]
    _, without = re.findall(r"`hanse simulate (.*?)`", message)

    resumed = running.simulate(tmp_path, *shlex.split(without))

    assert resumed.report["state"] == "Completed", resumed.diagnostics()
    assert np.all(safetensors.load_file(resumed.report["model"]["path"])["bias"] == 3)


def test_no_resume_is_offered_for_bad_data(tmp_path: Path) -> None:
    run = fail_in_round_2(tmp_path, "nan")
    assert "to continue" not in run.stderr and "--resume" not in run.report["message"], run.diagnostics()
