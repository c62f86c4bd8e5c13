"""The quorum of a round in Flower's older API, and the order in which its strategies get results."""

from __future__ import annotations

import flwr.server.strategy as strategies
import numpy as np
import pytest
from flwr.app import Message, RecordDict
from flwr.common import Code, FitRes, Status, ndarrays_to_parameters

from coordinator.aggregator.driver import app_handle, mailbox
from coordinator.aggregator.rounds import events
from coordinator.aggregator.serverapp import observer
from federation.flower import watch
from tests.fakes import exchange as fakes

driving = fakes.driving


class Proxy:
    """A client proxy as the older strategies see it."""

    def __init__(self, node_id: int) -> None:
        self.node_id, self.cid = node_id, str(node_id)


def fit(node: int, value: float) -> tuple[Proxy, FitRes]:
    return Proxy(node), FitRes(Status(Code.OK, ""), ndarrays_to_parameters([np.full(3, value)]), 1, {})


@pytest.fixture
def watched(driving: fakes.Driving):
    driving.join("kiel", "riga")
    training_observer = observer.TrainingObserver(driving.progress, app_handle.AppHandle(driving.driver))
    watching = watch.install(training_observer)
    yield training_observer
    watching.remove()


def test_rules_that_change_count_as_for_a_batch(
    driving: fakes.Driving, watched: observer.TrainingObserver
) -> None:
    """Lower ones at once, higher ones with the next round. A replayed round is not checked."""
    proxy, result = fit(fakes.node("kiel"), 0)
    result.status = Status(Code.FIT_NOT_IMPLEMENTED, "no fit here")
    failures = [(proxy, result), ValueError("no link")]

    def set_quorum(quorum: int) -> None:
        changed = events.RulesChanged(events.RoundRules(quorum=quorum), 0)
        driving.on_loop(lambda: driving.driver.handle(changed))

    set_quorum(2)
    strategies.FedAvg().aggregate_fit(1, [fit(1, 1)], failures)
    driving.grid.send_and_receive(
        Message(RecordDict(), node, "train") for node in driving.grid.get_node_ids()
    )
    set_quorum(1)
    strategies.FedAvg().aggregate_fit(2, [fit(1, 1)], failures)
    set_quorum(2)
    observer.TrainingObserver(
        driving.progress, app_handle.AppHandle(driving.driver), is_replaying=lambda: True
    ).fit_collected(2, [], failures)
    with pytest.raises(
        mailbox.TrainingOverError, match=r"1 of 3 .* 1 cluster \(no link\), kiel \(no fit here\)"
    ):
        strategies.FedAvg().aggregate_fit(server_round=2, results=[fit(1, 1)], failures=failures)


def test_a_round_of_the_older_api_needs_one_reply(watched: observer.TrainingObserver) -> None:
    """Flower would go on with a model that nobody has trained."""
    with pytest.raises(mailbox.TrainingOverError, match=r"0 of 1 cluster reported.*no link"):
        strategies.FedAvg().aggregate_fit(1, [], [ValueError("no link")])


def test_the_end_of_the_training_is_no_failed_client(watched: observer.TrainingObserver) -> None:
    """The older server collects a TrainingOver like any exception of a client; it is raised again."""
    over = mailbox.TrainingOverError("Cancelled", "deleted")
    with pytest.raises(mailbox.TrainingOverError, match="deleted"):
        strategies.FedAvg().aggregate_fit(1, [fit(1, 1)], [over])


def test_results_come_in_node_order(watched: observer.TrainingObserver) -> None:
    """The older server hands them over in the order of a set; the average has the same last bit each time."""
    values = {1: 0.1, 2: 0.7, 3: 1 / 3, 4: 1e-9}
    averages = set()
    for order in ([1, 2, 3, 4], [4, 3, 2, 1], [2, 4, 1, 3]):
        parameters, _ = strategies.FedAvg().aggregate_fit(1, [fit(node, values[node]) for node in order], [])
        assert parameters is not None
        averages.add(parameters.tensors[0])
    assert len(averages) == 1


@pytest.mark.filterwarnings("ignore:invalid value")
def test_an_average_over_no_examples_names_the_examples(watched: observer.TrainingObserver) -> None:
    results = [fit(fakes.node(name), 1) for name in ("kiel", "riga")]
    for _, result in results:
        result.num_examples = 0
    with pytest.raises(mailbox.TrainingOverError, match="because all clients reported 0 examples"):
        strategies.FedAvg(inplace=False).aggregate_fit(1, results, [])
