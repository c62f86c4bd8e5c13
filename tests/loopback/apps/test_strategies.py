"""Flower's strategies and workflows over the exchange: which model is kept, and what status says of it."""

from __future__ import annotations

import math
from typing import Any

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord, MetricRecord
from flwr.client import NumPyClient
from flwr.client.mod import secaggplus_mod
from flwr.clientapp import ClientApp
from flwr.common import ndarrays_to_parameters
from flwr.server import LegacyContext, ServerConfig
from flwr.server import strategy as legacy
from flwr.server.workflow import DefaultWorkflow, SecAggPlusWorkflow
from flwr.serverapp import Grid
from flwr.serverapp.strategy import FedAvg, QFedAvg, Result

from coordinator.aggregator.driver import mailbox
from federation.flower import host
from tests.fakes import exchange as fakes
from tests.fakes import strategy_runs
from tests.fakes.strategy_runs import StrategyRun, adds, start

run = strategy_runs.run

CLUSTERS = ("geneva", "lausanne", "zurich")

federation = fakes.federation


# -- rounds ------------------------------------------------------------------------------------------


def test_rounds_of_several_starts_are_numbered_through(run: StrategyRun) -> None:
    """One round in a loop, then three in a row: seven rounds, each with its own metrics."""
    run.joined_by(geneva=adds(1), zurich=adds(3))
    arrays = start()
    for _ in range(4):
        arrays = FedAvg().start(run.grid, arrays, num_rounds=1).arrays
    FedAvg().start(run.grid, arrays, num_rounds=3)

    assert run.measured("Evaluate", "w") == {number: 2.0 * number for number in range(1, 8)}
    report = run.federation.progress.report()
    assert (report.round, report.rounds_total, run.observer.round) == (7, 7, 7)


def test_a_start_that_calls_flowers_start_in_a_loop(run: StrategyRun) -> None:
    """The strategy's own `start` does what an app does otherwise."""

    class UntilGood(FedAvg):
        def start(self, grid: Grid, initial_arrays: ArrayRecord, **_: Any) -> Result:  # type: ignore[override]
            while True:
                result = super().start(grid, initial_arrays, num_rounds=1)
                initial_arrays = result.arrays
                if result.evaluate_metrics_clientapp[1]["w"] >= 6:  # type: ignore[operator]
                    return result

    run.joined_by(geneva=adds(1), zurich=adds(3))
    UntilGood().start(run.grid, start())

    assert run.measured("Evaluate", "w") == {1: 2.0, 2: 4.0, 3: 6.0}


class Site(NumPyClient):
    """Adds 1 to the model."""

    def fit(self, parameters: Any, config: Any) -> Any:
        return [parameters[0] + 1], 1, {}

    def evaluate(self, parameters: Any, config: Any) -> Any:
        return float(parameters[0][0]), 1, {}


@pytest.mark.parametrize("is_secure", [False, True])
def test_rounds_of_the_older_apis_workflows(run: StrategyRun, is_secure: bool) -> None:
    """A round of the secure aggregation asks clients to train four times, and is one round."""
    mods = [secaggplus_mod] if is_secure else []
    run.joined_by(
        **{name: ClientApp(lambda context: Site().to_client(), mods=mods) for name in CLUSTERS}  # type: ignore[arg-type]
    )
    secure = SecAggPlusWorkflow(num_shares=3, reconstruction_threshold=2, max_weight=1.0, timeout=60.0)
    strategy = legacy.FedAvg(
        min_available_clients=3, min_fit_clients=3, initial_parameters=ndarrays_to_parameters([np.zeros(2)])
    )
    context = host.make_context(fakes.RUN_ID, host.SERVER_NODE_ID, {}, {})
    workflow = DefaultWorkflow(fit_workflow=secure if is_secure else None)
    workflow(run.grid, LegacyContext(context, ServerConfig(num_rounds=2), strategy))

    assert run.measured("Evaluate", "loss") == {
        1: pytest.approx(1, abs=0.1),
        2: pytest.approx(2, abs=0.1),
    }
    assert (run.federation.progress.report().round, run.observer.round) == (2, 2)


# -- the stored model --------------------------------------------------------------------------------


def test_the_arrays_that_a_strategy_returns_are_the_model(run: StrategyRun) -> None:
    """A strategy may return its best round, or what it made of the last one."""

    class Halved(FedAvg):
        def start(self, *args: Any, **kwargs: Any) -> Result:
            result = super().start(*args, **kwargs)
            result.arrays = ArrayRecord({"half": Array(result.arrays["w"].numpy() / 2)})
            return result

    run.joined_by(geneva=adds(1), zurich=adds(3))
    Halved().start(run.grid, start(), num_rounds=3)

    assert (run.model, run.observer.round) == ({"half": [3.0]}, 3)


def test_a_result_that_is_not_finite_ends_the_training(run: StrategyRun) -> None:
    """A model with NaN or infinite values is useless, so it is not stored."""

    class Broken(FedAvg):
        def start(self, *args: Any, **kwargs: Any) -> Result:
            return Result(arrays=ArrayRecord({"w": Array(np.array([np.nan]))}))

    with pytest.raises(mailbox.TrainingOverError, match="array w that the strategy returned is not finite"):
        Broken().start(run.grid, start())


# -- weights and metrics -----------------------------------------------------------------------------

ROWS = {"num-examples": 10}


@pytest.mark.parametrize("auc", [{}, {"auc": math.nan}], ids=["left out", "not computed"])
def test_a_site_that_lacks_a_metric_keeps_its_weights(run: StrategyRun, auc: dict[str, float]) -> None:
    """Of two sites, one has patients of one class only; a third one counts twice."""
    has: dict[str, float | int] = {"auc": 0.8, "loss": 1.0}
    run.joined_by(
        geneva=adds(1, {**ROWS, "loss": 4.0, **auc}),
        lausanne=adds(2, {**ROWS, **has}),
        zurich=adds(3, {"num-examples": 20, **has, "auc": 0.5}),
    )
    result = FedAvg().start(run.grid, start(), num_rounds=2)

    assert run.model["w"] == pytest.approx([4.5])
    for metrics in (result.train_metrics_clientapp[2], result.evaluate_metrics_clientapp[2]):
        assert metrics["auc"] == pytest.approx(0.6)
        assert metrics["loss"] == pytest.approx(1.75)
    assert run.measured("Train", "auc") == {1: pytest.approx(0.6), 2: pytest.approx(0.6)}
    lacks = run.federation.cluster_progress("geneva")
    assert (lacks.reason, lacks.examples) == ("MetricMissing", 10)
    assert lacks.message == (
        "its reply has no finite value for auc, which is averaged over the other clusters; "
        "the app has none, or the owner's policy withholds it"
    )
    assert run.federation.cluster_progress("zurich").reason == ""


def test_a_site_that_lacks_the_weight_is_left_out(run: StrategyRun) -> None:
    """Without the weight the strategy cannot aggregate the site's update. The status reports it, and the
    other sites continue.
    """
    run.joined_by(geneva=adds(1, {"loss": 1.0}), zurich=adds(3, {**ROWS, "loss": 1.0}))
    FedAvg().start(run.grid, start(), num_rounds=1)

    assert run.model["w"] == [3.0]
    refused = run.federation.cluster_progress("geneva")
    assert refused.reason == "UpdateRefused"
    assert "weighted by metric num-examples, and its reply lacks it" in refused.message


def test_a_loss_that_updates_are_weighted_by_is_finite(run: StrategyRun) -> None:
    """One that is not would make the whole model NaN."""
    run.joined_by(
        geneva=adds(1, {**ROWS, "train_loss": math.nan}), zurich=adds(3, {**ROWS, "train_loss": 1.0})
    )
    QFedAvg(client_learning_rate=0.1).start(run.grid, start(), num_rounds=1)

    assert np.isfinite(run.model["w"]).all()
    assert "weighted by metric train_loss" in run.federation.cluster_progress("geneva").message


def test_a_site_without_rows_has_the_weight_0(run: StrategyRun) -> None:
    """Its update takes part and changes nothing."""
    run.joined_by(geneva=adds(100, {"num-examples": 0}), zurich=adds(3, ROWS))
    result = FedAvg().start(run.grid, start(), num_rounds=2)

    assert run.model["w"] == [6.0]
    assert result.evaluate_metrics_clientapp[2]["w"] == 6.0
    assert run.federation.cluster_progress("geneva").examples == 0


def test_a_round_without_any_rows_changes_nothing(run: StrategyRun) -> None:
    """Flower's average would divide by zero; another division by zero is the app's own."""
    run.joined_by(geneva=adds(1, {"num-examples": 0}), zurich=adds(3, {"num-examples": 0}))
    result = FedAvg().start(run.grid, initial := start(), num_rounds=1)
    assert result.arrays is initial
    assert (result.train_metrics_clientapp, result.evaluate_metrics_clientapp) == ({}, {})

    def divide(*_: object) -> MetricRecord:
        return MetricRecord({"x": 1 / 0})

    run.federation.expect("geneva", "zurich", "lausanne")
    run.federation.client("lausanne", adds(1, ROWS))
    run.federation.until_state("lausanne", "Ready")
    with pytest.raises(ZeroDivisionError):
        FedAvg(train_metrics_aggr_fn=divide).start(run.grid, start(), num_rounds=1)
