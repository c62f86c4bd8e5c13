"""An aggregator that resumes from a snapshot still knows the best of the rounds before it."""

from pathlib import Path

import pytest

from tests.process import deaths
from tests.process.apps import test_chosen_models

pytestmark = pytest.mark.process


def test_the_best_round_is_kept_although_it_is_older_than_the_snapshot(tmp_path: Path) -> None:
    two_rounds_after_the_best = 2 * (test_chosen_models.BEST + 2)
    plan = deaths.Plan(tmp_path, {"aggregator.batch-sent": two_rounds_after_the_best}, deaths.EACH_ROUND)
    model = {"keep": {"metric": "away", "mode": "Min"}}
    resumed = test_chosen_models.run(tmp_path / "run", "a strategy", model, plan.environment)
    plan.assert_reached()
    assert test_chosen_models.card(resumed)["round"] == test_chosen_models.BEST
