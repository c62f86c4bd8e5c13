"""What the aggregator says about its members, and about the figures that it pools from their replies."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
import pytest
from flwr.app import ConfigRecord, Message, MetricRecord, RecordDict
from flwr.client import NumPyClient
from flwr.clientapp import ClientApp
from flwr.common import ndarrays_to_parameters
from flwr.server import LegacyContext, ServerConfig
from flwr.server import strategy as legacy
from flwr.server.workflow import DefaultWorkflow
from flwr.serverapp.strategy import FedAvg

from coordinator.aggregator import endings, final_report, hub_messages, progress_collector
from federation.apps import tracebacks
from federation.flower import host
from federation.models import app_metrics
from tests.fakes import exchange as fakes
from tests.fakes import strategy_runs
from tests.fakes.strategy_runs import StrategyRun, adds, start

run = strategy_runs.run
federation = fakes.federation


def measures(metrics: Callable[[int], dict[str, float]], examples: int = 10) -> fakes.Answer:
    """An app whose evaluation has these metrics in each round."""

    def answer(message: Message, context: Any) -> Message:
        if message.metadata.message_type == "train":
            return adds(1)(message, context)
        values = metrics(message.content["config"]["server-round"]) | {"num-examples": examples}
        return Message(RecordDict({"m": MetricRecord(values)}), reply_to=message)

    return answer


class InTurn(FedAvg):
    """Evaluates each round on one cluster."""

    def __init__(self, clusters: Sequence[str]) -> None:
        super().__init__()
        self._clusters = clusters

    def configure_evaluate(self, server_round: int, *arguments: Any) -> list[Message]:
        node = fakes.node(self._clusters[server_round - 1])
        messages = super().configure_evaluate(server_round, *arguments)
        return [message for message in messages if message.metadata.dst_node_id == node]


def last_evaluation(run: StrategyRun) -> str:
    """Return it as the hub receives and shows it."""
    sent = hub_messages.progress_to_wire(run.federation.progress.report(with_history=True))
    entry = [entry for entry in hub_messages.progress_from_wire(sent).metrics if entry.phase == "Evaluate"][
        -1
    ]
    return app_metrics.line(entry.values, "", entry.coverage)


def ending(run: StrategyRun) -> final_report.Finished:
    describer = endings.Endings(run.federation.progress, run.observer, tracebacks.AppCode())
    return describer.explain_updates(describer.describe_return())


@pytest.mark.parametrize(
    ("metrics", "examples", "shown"),
    [
        ({"loss": math.nan, "auc": 0.5}, 10, "auc=0.700 loss=nan"),
        ({"loss": math.nan, "auc": math.nan}, 0, "auc=0.800 loss=2.000"),
        ({"loss": 5.0, "auc": math.nan}, 10, "auc=0.800 (2 of 3 clusters) loss=3.000"),
        ({"auc": 0.5}, 10, "auc=0.700 loss=2.000 (2 of 3 clusters)"),
        ({}, 10, "auc=0.800 loss=2.000 (each from 2 of 3 clusters)"),
    ],
    ids=["NaN loss", "no test rows", "one class", "no loss", "withheld"],
)
@pytest.mark.parametrize("has_strategy", [True, False])
def test_a_pooled_figure_covers_all_members_or_says_so(
    run: StrategyRun, metrics: dict[str, float], examples: int, shown: str, has_strategy: bool
) -> None:
    run.joined_by(
        geneva=measures(lambda _: metrics, examples),
        lausanne=measures(lambda _: {"loss": 1.0, "auc": 0.7}),
        zurich=measures(lambda _: {"loss": 3.0, "auc": 0.9}),
    )
    if has_strategy:
        FedAvg().start(run.grid, start(), num_rounds=1)
    else:
        content = RecordDict({"config": ConfigRecord({"server-round": 1})})
        run.grid.send_and_receive(Message(content, node, "evaluate") for node in run.grid.get_node_ids())

    assert last_evaluation(run) == shown
    assert ending(run).succeeded
    assert ("not finite at geneva" in ending(run).render()) == ("nan" in shown)


@pytest.mark.parametrize(
    ("is_filtered", "shown"), [(True, "loss=4.000 (1 of 2 clusters)"), (False, "loss=nan")]
)
def test_the_older_api_has_a_nan_loss_only_if_no_gate_has_put_it_there(
    run: StrategyRun, is_filtered: bool, shown: str
) -> None:
    def site(loss: float) -> ClientApp:
        class Site(NumPyClient):
            def fit(self, parameters: Any, config: Any) -> Any:
                return parameters, 1, {}

            def evaluate(self, parameters: Any, config: Any) -> Any:
                return loss, 5, {}

        return ClientApp(lambda _: Site().to_client())

    run.joined_by(geneva=site(math.nan), zurich=site(4.0))
    run.federation.progress.filtered_nodes = {fakes.node("geneva")} if is_filtered else set()
    strategy = legacy.FedAvg(initial_parameters=ndarrays_to_parameters([np.zeros(2)]))
    context = host.make_context(fakes.RUN_ID, host.SERVER_NODE_ID, {}, {})
    DefaultWorkflow()(run.grid, LegacyContext(context, ServerConfig(num_rounds=1), strategy))

    assert last_evaluation(run) == shown


@pytest.mark.parametrize(
    ("quiet", "noisy", "turns", "course"),
    [
        ([0.01, 0, 0], [0, 1, 1], "qnn", ""),
        ([0.01, 0, 0], [0, 1, 30], "qnn", "went from 1.000 in round 2 to 30.00 in round 3 on the same"),
        ([0, 0.01, 0.5], [1, 0, 0], "nqq", ""),
        ([0.01, 0, 0.5], [0, 1, 0], "qnq", "went from 0.010 in round 1 to 0.500 in round 3"),
        ([0.01, 0, 0], [0, 1, math.nan], "qnn", "to nan in round 3"),
    ],
    ids=["noisier site", "grown there", "near zero", "first site again", "turned NaN"],
)
def test_a_sampled_loss_is_compared_on_the_same_clusters(
    run: StrategyRun, quiet: list[float], noisy: list[float], turns: str, course: str
) -> None:
    run.joined_by(
        q=measures(lambda number: {"mse": quiet[number - 1]}),
        n=measures(lambda number: {"mse": noisy[number - 1]}),
    )
    InTurn(turns).start(run.grid, start(), num_rounds=3)

    assert last_evaluation(run).endswith(" (1 of 2 clusters)")
    assert ending(run).reason == ("ModelDiverged" if course else "AllRoundsDone")
    assert course in ending(run).render()


def test_card_and_message_name_the_members_that_came_or_went_also_after_a_snapshot(run: StrategyRun) -> None:
    run.joined_by(geneva=adds(1), lausanne=adds(2), zurich=adds(3))
    arrays = FedAvg().start(run.grid, start(), num_rounds=2).arrays
    run.federation.expect("basel", "geneva", "zurich")
    run.federation.client("basel", adds(4))
    FedAvg(min_available_nodes=3, min_train_nodes=3).start(run.grid, arrays, num_rounds=1)

    progress, restored = run.federation.progress, progress_collector.Collector()
    restored.restore(3, progress.export_state())
    restored.selected_clusters = progress.selected_clusters
    for collector in (progress, restored):
        assert collector.list_members() == {
            "basel": {"first_round": 3, "last_round": 3, "rounds": 1},
            "geneva": {"first_round": 1, "last_round": 3, "rounds": 3},
            "lausanne": {"first_round": 1, "last_round": 2, "rounds": 2},
            "zurich": {"first_round": 1, "last_round": 3, "rounds": 3},
        }
        assert collector.describe_members() == [
            "The members have changed: basel joined in round 3, "
            "lausanne was removed on purpose after round 2."
        ]
        assert collector.list_metrics()[-1]["coverage"] == {"members": 4, "replied": 3}
