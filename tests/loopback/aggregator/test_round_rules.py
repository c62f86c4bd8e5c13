"""The rules of a round hold for every kind of app."""

from __future__ import annotations

import concurrent.futures
import dataclasses
from collections.abc import Iterator

import numpy as np
import pytest
from flwr.app import Context, Message, RecordDict
from flwr.client import NumPyClient
from flwr.clientapp import ClientApp
from flwr.common import ndarrays_to_parameters
from flwr.server import Server, SimpleClientManager
from flwr.server import strategy as legacy
from flwr.server.compat.grid_client_proxy import GridClientProxy
from flwr.serverapp.strategy import FedAvg

from coordinator.aggregator.driver import app_handle, mailbox
from coordinator.aggregator.rounds import events, round_rules
from coordinator.aggregator.serverapp import observer
from federation.api.statuses import reasons
from federation.flower import watch
from tests.fakes import exchange as fakes
from tests.fakes import strategy_runs

federation = fakes.federation


class Echo(NumPyClient):
    def fit(self, parameters, config):
        return parameters, 1, {}


def raises(message: Message, context: Context) -> Message:
    raise KeyError("age")


class App:
    """A ServerApp of one round with three clusters. The ClientApps of bonn and kiel fail."""

    def __init__(self, federation: fakes.Federation, kind: events.Sender) -> None:
        self.federation, self.kind = federation, kind
        is_legacy = kind is events.Sender.OLDER_API
        self.observer = observer.TrainingObserver(
            federation.progress, app_handle.AppHandle(federation.driver)
        )
        self.grid = fakes.a_grid(
            federation.driver,
            federation.progress,
            federation.journal,
            training_observer=self.observer,
            is_legacy=is_legacy,
        )
        trains = ClientApp(client_fn=lambda _: Echo().to_client()) if is_legacy else strategy_runs.adds(1)
        federation.expect("bonn", "kiel", "riga")
        for cluster, answer in {"bonn": raises, "kiel": raises, "riga": trains}.items():
            federation.client(cluster, answer)
        federation.started()

    def handle(self, event: events.Event) -> None:
        self.federation.on_loop(lambda: self.federation.driver.handle(event))

    def set_rules(self, **values: object) -> None:
        self.handle(events.RulesChanged(dataclasses.replace(fakes.RULES, **values), 0))

    def run(self) -> None:
        nodes = self.grid.get_node_ids()
        if self.kind is events.Sender.STRATEGY:
            FedAvg(fraction_evaluate=0).start(self.grid, strategy_runs.start(), num_rounds=1)
        elif self.kind is events.Sender.OWN_LOOP:
            content = RecordDict({"arrays": strategy_runs.start()})
            self.grid.send_and_receive(Message(content, node, "train") for node in nodes)
        else:
            clients = SimpleClientManager()
            for node in nodes:
                clients.register(GridClientProxy(node, self.grid, fakes.RUN_ID))
            strategy = legacy.FedAvg(
                fraction_evaluate=0, initial_parameters=ndarrays_to_parameters([np.zeros(1)])
            )
            Server(client_manager=clients, strategy=strategy).fit(1, None)


@pytest.fixture(params=[events.Sender.STRATEGY, events.Sender.OWN_LOOP, events.Sender.OLDER_API])
def app(request: pytest.FixtureRequest, federation: fakes.Federation) -> Iterator[App]:
    server_app = App(federation, request.param)
    watching = watch.install(server_app.observer)
    yield server_app
    server_app.handle(events.StopAsked("Cancelled"))
    watching.remove()


def test_a_quorum_that_is_raised_after_the_start_applies(app: App) -> None:
    app.run()
    app.set_rules(quorum=2)
    with pytest.raises(mailbox.TrainingOverError, match=r"round 2 .*the ClientApp failed; ") as ended:
        app.run()
    assert ended.value.reason == "ClientAppFailed"
    assert "bonn" not in str(ended.value)  # only the errors list their clusters, of which more may follow


def test_no_round_starts_with_too_few_clusters(app: App) -> None:
    app.set_rules(quorum=3)
    app.handle(events.NodeRemoved(fakes.node("kiel"), "ClusterLeft", "", 0))
    with pytest.raises(
        mailbox.TrainingOverError, match=r"2 clusters can participate, but 3 are required\. Missing: kiel"
    ):
        app.run()


def test_a_blocked_round_continues_when_the_rule_is_loosened(
    app: App, monkeypatch: pytest.MonkeyPatch
) -> None:
    reason = reasons.TrainingReason.WAITING_FOR_CLUSTERS

    def blocks(rules: round_rules.RoundRules, tally: round_rules.Tally) -> round_rules.Violation | None:
        return (
            round_rules.Violation(reason, "wait", blocks=True)
            if round_rules.quorum_lost(rules, tally)
            else None
        )

    monkeypatch.setattr(round_rules, "CHECKS", (blocks,))
    app.set_rules(quorum=2)
    running = concurrent.futures.ThreadPoolExecutor(1).submit(app.run)
    app.federation.until(lambda: app.federation.progress.report().reason == reason)
    assert not running.done()
    app.set_rules(quorum=1)
    running.result()
    assert app.federation.on_loop(app.federation.progress.report).reason == ""
