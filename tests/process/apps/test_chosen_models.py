"""Which model a training starts with and which one it keeps, for each kind of app that Flower has."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from federation.models import stored_models
from tests.process import deaths, federations, running
from tests.process.apps.chosen_runs import (
    APPS,
    BEST,
    ROUNDS,
    card,
    run,
)

pytestmark = [pytest.mark.process, pytest.mark.slow]


@pytest.mark.full
@pytest.mark.promise("A training can keep its best round, stop early, and start from an earlier model")
@pytest.mark.parametrize(
    "app", [name if name == "a strategy" else pytest.param(name, marks=pytest.mark.full) for name in APPS]
)
def test_first_and_best_models_with_and_without_a_killed_aggregator(app: str, tmp_path: Path) -> None:
    """The second training starts with the model of the first. If its aggregator is killed in the middle and
    while it stores the model, model and card are the same.
    """
    first = run(tmp_path / "first", app, {"keep": {"metric": "away", "mode": "Min"}})
    assert first.report["reason"] == "AllRoundsDone"
    assert (card(first)["round"], card(first)["kept"]["rounds"]) == (BEST, ROUNDS)
    by_cluster = card(first)["kept_metrics"]["Evaluate"]["clusters"]
    assert {name: reply["metrics"]["away"] for name, reply in by_cluster.items()} == {
        "edge-1": 0,
        "edge-2": 0,
    }

    file = Path(first.report["results"]) / stored_models.MODEL
    sha256 = first.report["model"]["sha256"]
    model = {
        "from": {"url": file.as_uri(), "sha256": sha256},
        "keep": {"metric": "away", "mode": "Min"},
        "stopAfterRoundsWithoutGain": 2,
    }
    second = run(tmp_path / "second", app, model)
    assert second.report["reason"] == "NoMoreGain", second.report["message"]
    assert (card(second)["round"], second.report["rounds"]) == (1, 3)
    assert card(second)["parent"] == {"training": "lab/tiny", "round": BEST, "sha256": sha256}
    values = stored_models.open_model(Path(second.report["results"])).arrays.values()
    assert all((array == BEST + 1).all() for array in values)

    kills = {"aggregator.batch-sent": 5, "aggregator.model-written": 1}
    plan = deaths.Plan(tmp_path, kills, deaths.EACH_ROUND)
    killed = run(tmp_path / "killed", app, model, plan.environment)
    plan.assert_reached()
    assert card(killed) == card(second)
    restart = r" The ServerApp was restarted[^.]*\."
    assert re.subn(restart, "", killed.report["message"]) == (second.report["message"], 1)


def test_a_metric_that_does_not_exist_ends_the_training_in_its_first_round(tmp_path: Path) -> None:
    """The message lists the metrics that there are."""
    place = tmp_path / "run"
    place.mkdir()
    spec = {"model": {"keep": {"metric": "auc", "mode": "Max"}}}
    directory = federations.SimulationFiles(federations.honest(2), spec).write(place / "scenario")
    ran = running.simulate(place, directory)
    assert (ran.report["reason"], ran.report["rounds"]) == ("MetricUnknown", 1)
    assert "the evaluation has no auc; it has total." in ran.report["message"]
