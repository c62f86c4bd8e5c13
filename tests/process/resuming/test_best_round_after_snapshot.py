"""An aggregator that resumes from a snapshot still knows the best of the rounds before it."""

from pathlib import Path

import pytest

from tests.process import deaths
from tests.process.apps import chosen_runs

pytestmark = pytest.mark.process


@pytest.mark.slow
def test_the_best_round_is_kept_although_it_is_older_than_the_snapshot(tmp_path: Path) -> None:
    two_rounds_after_the_best = 2 * (chosen_runs.BEST + 2)
    plan = deaths.Plan(tmp_path, {"aggregator.batch-sent": two_rounds_after_the_best}, deaths.EACH_ROUND)
    model = {"keep": {"metric": "away", "mode": "Min"}}
    resumed = chosen_runs.run(tmp_path / "run", "a strategy", model, plan.environment)
    plan.assert_reached()
    assert chosen_runs.card(resumed)["round"] == chosen_runs.BEST
