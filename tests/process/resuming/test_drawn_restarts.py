"""A drawn app meets a restart at which something else differs. Its model equals that of the run without the
restart, or a condition says why not.

HANSE_TEST_DRAWS=N sets the number of draws. With 33, each API meets each difference.
"""

from __future__ import annotations

import json
import os
import re
from pathlib import Path
from typing import Any

import pytest

from coordinator.models import model_store
from hanse.results import live_status
from tests.process import running
from tests.process.restarts import draws

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.linux]

IN_CI = 3
EACH_PAIR = len(draws.APIS) * len(draws.DIFFERENCES)
_COUNT = os.environ.get("HANSE_TEST_DRAWS")
DRAWS = [
    pytest.param(draw, id=str(draw), marks=() if _COUNT or number < IN_CI else pytest.mark.full)
    for number, draw in enumerate(draws.draw(os.environ["HANSE_TEST_SEED"], int(_COUNT or EACH_PAIR)))
]


def simulate(draw: draws.Draw, place: Path, *, has_restart: bool) -> running.Run:
    scenario = draw.write(place, has_restart=has_restart)
    return running.simulate(place, scenario, "--keep", place / "kept", environment=draw.environment)


def diverged(run: running.Run) -> str:
    conditions = live_status.read(run.place / "kept")["training"]["status"]["conditions"]
    return "".join(condition["message"] for condition in conditions if condition["type"] == "Diverged")


def losses_in_card(run: running.Run) -> set[tuple[Any, ...]]:
    card = json.loads((run.place / "kept" / model_store.CARD).read_text())
    return {(loss["cluster"], loss["part"], loss["kind"], loss["round"]) for loss in card["state_losses"]}


def expected_state_losses(draw: draws.Draw) -> set[tuple[Any, ...]]:
    """Return whose `context.state` cannot fit, and from which round."""
    if not draw.has_client_state:
        return set()
    if draw.difference in ("state-lost", "older-state"):
        kind = "Lost" if draw.difference == "state-lost" else "Older"
        return {("edge-1", "context.state", kind, draw.crash_round)}
    if draw.difference in ("older-journal", "app-differs-and-goes-on"):
        return {("edge-1", "context.state", "Later", 2)}
    return set()


@pytest.mark.promise("After a restart, the model is that of an unbroken run, or a condition says why not")
@pytest.mark.parametrize("draw", DRAWS)
def test_the_model_is_the_same_or_a_condition_says_why_not(draw: draws.Draw, tmp_path: Path) -> None:
    run = simulate(draw, tmp_path / "restarted", has_restart=True)

    assert (run.place / "signals/crash").exists(), run.diagnostics()
    log = (run.place / "kept/logs/aggregator.log").read_text()
    assert "outside its working directory" not in log, "the faults must not prevent snapshots"
    if draw.difference == "app-differs":
        assert (run.report["state"], run.report["reason"]) == ("Failed", "ResumeDiverged"), run.diagnostics()
        assert "Train of round 2, sends something else" in run.report["message"]
        return
    assert (run.report["state"], run.report["rounds"]) == ("Completed", draws.ROUNDS), run.diagnostics()
    if draw.difference == "app-differs-and-goes-on":
        assert "Train of round 2, sends something else" in diverged(run)
    if losses := expected_state_losses(draw):
        assert losses <= losses_in_card(run), run.diagnostics()
        for cluster, part, _, number in losses:
            assert re.search(rf"In round {number}, {cluster}[^.]* {part}", diverged(run))
    elif draw.difference != "app-differs-and-goes-on":
        unbroken = simulate(draw, tmp_path / "unbroken", has_restart=False)
        assert run.report["model"]["sha256"] == unbroken.report["model"]["sha256"], run.diagnostics()
        assert run.report["metrics"] == unbroken.report["metrics"]
        # A script's volume has the digests with which a restart checks that the script has begun alike.
        is_unchecked = (draw.api, draw.difference) == ("script", "state-lost")
        assert bool(diverged(run)) == (is_unchecked or draw.difference == "older-journal"), diverged(run)
