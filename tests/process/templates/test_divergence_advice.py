"""A learning rate that is too high gets advice that works."""

import re
import shlex

import pytest

from tests.fakes import terminal
from tests.process import federations

pytestmark = [pytest.mark.process, pytest.mark.slow]


def test_the_proposed_command_ends_the_divergence(tmp_path, start) -> None:
    assert terminal.hanse("new", tmp_path / "demo").exit_code == 0
    run = start("simulate", tmp_path / "demo", "--pool", "--set", "spec.app.runConfig.learning-rate=50")
    assert run.wait() == 1, run.diagnostics()
    printed = " ".join((run.stdout + run.stderr).split())
    assert "lower the learning rate, then run the simulation again" in printed
    assert "has diverged" in printed
    assert not re.search("Completed|minimumFraction|spec.model.from", printed)

    for _ in range(3):  # 5 and 0.5 may still be too high
        if not (advice := re.search(r"hanse simulate (.*?) +# a tenth", run.stdout)):
            break
        run = start("simulate", *shlex.split(advice[1]))
        run.wait()
    assert run.wait() == 0 and "lab/demo: Completed" in run.stdout, run.diagnostics()


def test_nan_without_a_loss_and_a_wrong_shape_get_their_own_remedies(tmp_path, start) -> None:
    reports = {}
    for behaviour in ("nan", "shape"):
        files = federations.SimulationFiles({"edge-1": {}, "edge-2": {"behaviour": behaviour}})
        run = start("simulate", files.write(tmp_path / behaviour), "--pool", "-o", "json")
        assert run.wait() == 1 and run.report["reason"] == "QuorumLost", run.diagnostics()
        reports[behaviour] = run.report["message"]
    assert "lower the learning rate" in reports["nan"] and "missing values" in reports["nan"]
    assert "return the arrays that it received" in reports["shape"] and "learning" not in reports["shape"]
