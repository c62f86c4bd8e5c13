"""Runs the first seeds of `make chaos`, and seeds that found a fault once."""

from __future__ import annotations

import asyncio
import json
import math
import subprocess
import sys
from pathlib import Path

import pytest

from tests.chaos import faults, judging
from tests.chaos import running as chaos
from tests.process import running

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.full]

RUNS = 14

REGRESSIONS = [
    pytest.param(
        faults.Fault("point", "agent.client-started", value=1),
        id="an agent that was started again said that its owner declares nothing, and the training failed",
    ),
    pytest.param(
        faults.Fault("link", "control", "forget", after_call=6),
        id="a hub that missed the end of a training repeated it, and waited for clients for ever",
    ),
    pytest.param(
        faults.Fault("point", "coordinator.token-used", value=1),
        id="a hub that died as it let an edge in had spent the edge's token",
    ),
    pytest.param(
        faults.Fault("point", "agent.join-answered", value=1),
        id="an agent that died with its first certificate in hand needed another token",
    ),
]


@pytest.mark.promise("Random faults change no model and repeat no finished work")
@pytest.mark.parametrize("seed", [1, *(pytest.param(n, marks=pytest.mark.full) for n in range(2, RUNS + 1))])
def test_injured_federations_end_as_undisturbed_ones(seed: int, tmp_path: Path) -> None:
    """Each with the same model or a documented reason, and no finished work is done again."""
    command = ["--seed", str(seed), "--runs", "1", "--keep", str(tmp_path / "kept"), "-o", "json"]
    done = subprocess.run(
        [sys.executable, "-m", "tests.chaos", *command],
        cwd=running.ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    report = json.loads(done.stdout)
    assert report["runs"]
    assert report["failures"] == []
    assert report["redone_finished"] == 0
    assert report["reference"] + sum(report["reasons"].values()) == report["runs"]


@pytest.mark.parametrize("fault", REGRESSIONS)
def test_a_fault_that_once_broke_a_training(fault: faults.Fault, tmp_path: Path) -> None:
    """The training ends as if nothing had happened."""
    ends_as_undisturbed(fault, tmp_path)


@pytest.mark.parametrize("role", ["aggregator", "client"])
def test_messages_that_come_twice_change_nothing(role: str, tmp_path: Path) -> None:
    """Whole ones, each of them: no app is asked twice, and no reply counts twice."""
    ends_as_undisturbed(faults.Fault("twice", role), tmp_path)


def ends_as_undisturbed(fault: faults.Fault, tmp_path: Path) -> None:
    results: list[judging.Result] = []
    plan = faults.Plan(1, faults.SMALL, (fault,))
    runner = chaos.Runner(tmp_path)
    asyncio.run(runner.all([plan], jobs=1, ends_at=math.inf, on_result=results.append))
    (result,) = results
    assert (result.wrong, result.ended, result.finished) == ("", judging.REFERENCE, 0)
    assert result.hit
