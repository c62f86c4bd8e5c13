"""The invariants of `tests.sequences.serving` hold for any sequence of operations."""

import asyncio
import sys
from collections.abc import Iterator

import hypothesis
import pytest
from hypothesis import stateful
from hypothesis import strategies as st

from coordinator.operator.model_services import edges
from federation.api import conditions
from tests.sequences import clock, models, serving, test_sequences
from tests.sequences.serving import HUB

_only_errors_are_logged = test_sequences._only_errors_are_logged

SETTLED_SECONDS = 70
SECONDS = st.sampled_from([SETTLED_SECONDS, 1, 8])
EDGES = st.sampled_from(models.EDGES)
PLACES = st.sampled_from([HUB, *models.EDGES])
SCORES = st.sampled_from([0.1, 0.8, 0.9])


class Service(stateful.RuleBasedStateMachine):
    def __init__(self) -> None:
        super().__init__()
        self.runner = asyncio.Runner(loop_factory=clock.VirtualLoop)
        self.world = serving.World(self.runner.get_loop())

    def step(self, operation, seconds: int = SETTLED_SECONDS) -> None:
        self.runner.run(operation)
        self.runner.run(self.world.wait(seconds))
        if seconds >= SETTLED_SECONDS:
            self.runner.run(self.world.check_settled())

    @property
    def status(self) -> dict:
        return self.runner.run(self.world.read_status())

    @stateful.initialize(hub_has_metrics=st.booleans())
    def begin(self, hub_has_metrics) -> None:
        self.measuring = [*models.EDGES, HUB] if hub_has_metrics else models.EDGES
        self.step(self.world.begin(), 0)
        self.join("basel", 0)
        self.train(0.8, 0.8, 20)

    def teardown(self) -> None:
        """Once all faults are gone, each place answers."""
        with self.runner:
            if sys.exception() is not None or not self.world.scores:
                return
            for edge in self.world.edges.values():
                edge.has_dataset, edge.is_halted, edge.is_cut_off = True, False, False
            for cluster in self.world.clusters.values():
                cluster.refused_kind = ""
            self.runner.get_loop().skipped_seconds += edges.RETRY_SECONDS
            self.step(asyncio.sleep(0))
            assert self.world.answering.keys() == self.world.clusters.keys(), self.status

    @stateful.rule(score=SCORES, at_basel=SCORES, seconds=SECONDS)
    def train(self, score, at_basel, seconds) -> None:
        self.step(self.world.train(dict.fromkeys(self.measuring, score) | {"basel": at_basel}), seconds)

    @stateful.rule(name=EDGES, seconds=SECONDS)
    def join(self, name, seconds) -> None:
        if name not in self.world.edges:
            self.step(self.world.join(name), seconds)

    @stateful.rule(
        name=EDGES, what=st.sampled_from(["has_dataset", "is_halted", "is_cut_off"]), seconds=SECONDS
    )
    def switch(self, name, what, seconds) -> None:
        if name in self.world.edges:
            self.step(self.world.switch(name, what), seconds)

    @stateful.rule(
        place=PLACES, kind=st.sampled_from(serving.KINDS), is_refused=st.booleans(), seconds=SECONDS
    )
    def delete(self, place, kind, is_refused, seconds) -> None:
        if place in self.world.clusters:
            self.world.clusters[place].refused_kind = kind if is_refused else ""
            self.step(self.world.delete(place, kind), seconds)

    @stateful.rule(name=EDGES, seconds=SECONDS)
    def lose_models(self, name, seconds) -> None:
        if name in self.world.edges:
            self.step(self.world.delete(name, serving.CLAIM), seconds)

    @stateful.rule(place=PLACES, seconds=SECONDS)
    def restart(self, place, seconds) -> None:
        if place in self.world.clusters:
            self.step(self.world.restart(place), seconds)

    @stateful.rule(seconds=SECONDS)
    def restore(self, seconds) -> None:
        self.step(self.world.restore_without_statuses(), seconds)


@pytest.mark.timeout(600 + 5 * test_sequences.SEQUENCES)
def test_the_invariants_of_serving_hold_for_randomized_sequences() -> None:
    settings = hypothesis.settings(
        max_examples=max(test_sequences.SEQUENCES // 3, 1),
        stateful_step_count=test_sequences.STEPS,
        suppress_health_check=list(hypothesis.HealthCheck),
    )
    stateful.run_state_machine_as_test(Service, settings=settings)


@pytest.fixture
def service() -> Iterator[Service]:
    service = Service()
    with service.runner:
        yield service


@pytest.mark.parametrize("hub_has_metrics", [True, False])
def test_a_rejected_version_is_no_edges_first_model(service: Service, hub_has_metrics: bool) -> None:
    service.begin(hub_has_metrics)
    service.train(0.1, 0.1, 20)
    for what in ("has_dataset", "has_dataset", "is_halted", "is_halted"):
        service.switch("basel", what, 10)
    service.lose_models("basel", 1)
    service.join("kiel", SETTLED_SECONDS)
    assert (service.world.answering["basel"], service.world.answering["kiel"]) == ("1", "1")


def test_an_edge_answers_only_while_it_has_the_dataset(service: Service) -> None:
    service.begin(hub_has_metrics=True)
    service.switch("basel", "has_dataset", 10)
    assert "basel" not in service.world.answering
    service.switch("basel", "has_dataset", 20)
    assert service.world.answering["basel"] == "1"


def test_column_and_events_show_different_versions(service: Service) -> None:
    service.begin(hub_has_metrics=True)
    assert service.status["versions"] == "1"
    service.join("kiel", 20)
    service.train(0.9, 0.1, 20)
    assert service.status["versions"] == "2 (the hub, kiel), 1 (basel)"
    events = service.runner.run(service.world.api.list("Event")).items
    assert sorted(event["message"] for event in events if "replaces" in event["message"]) == [
        "Version 2 replaces version 1 at kiel.",
        "Version 2 replaces version 1 at the hub.",
    ]


@pytest.mark.parametrize("place", [HUB, "basel"])
@pytest.mark.parametrize("kind", ["Service", "NetworkPolicy"])
def test_a_service_is_not_ready_until_a_deleted_object_is_back(
    service: Service, place: str, kind: str
) -> None:
    service.begin(hub_has_metrics=True)
    service.delete(place, kind, True, 10)
    assert conditions.get(service.status, "Ready")["status"] == "False"
    service.delete(place, kind, False, 15)
    assert conditions.get(service.status, "Ready")["status"] == "True"
    assert service.runner.run(service.world.clusters[place].find(kind))


def test_a_new_edge_gets_no_model_with_the_app_of_another_version(service: Service) -> None:
    service.begin(hub_has_metrics=True)
    service.step(service.world.train(dict.fromkeys(service.measuring, 0.1), "sha256:" + "b" * 64), 1)
    service.join("kiel", 20)
    assert "kiel" not in service.world.answering and "has another app now" in str(service.status)
    service.step(service.world.train(dict.fromkeys(service.measuring, 0.9), "sha256:" + "b" * 64))
    assert service.status["versions"] == service.world.answering["kiel"] == "3"


@pytest.mark.parametrize("hub_has_metrics", [True, False])
def test_an_upgrade_does_not_accept_the_rejected_offer(service: Service, hub_has_metrics: bool) -> None:
    service.begin(hub_has_metrics)
    service.train(0.1, 0.1, 20)
    status = service.status
    good = status.pop("accepted")
    metrics = dict.fromkeys(good["metrics"], "0.1")
    status["offered"] = good | {"version": "2", "uri": good["uri"][:-1] + "2", "metrics": metrics}
    service.step(service.world.restart(HUB), 0)
    service.step(service.world.api.replace_status("ModelService", serving.NAME, serving.TEAM, status), 0)
    service.join("kiel", 30)
    assert service.world.answering["kiel"] == "1"


def test_pods_without_tls_stop_at_once_when_a_service_gets_tls(service: Service) -> None:
    service.begin(hub_has_metrics=True)
    api, run = service.world.api, service.runner.run
    before = run(api.find("Deployment"))["spec"]
    metadata = before["template"]["metadata"] | {"name": "plain", "namespace": serving.TEAM}
    run(api.create(before["template"] | {"apiVersion": "v1", "kind": "Pod", "metadata": metadata}))
    resource = run(api.find("ModelService"))
    resource["spec"]["tls"] = {"secretName": "certificate"}
    service.step(api.apply(resource), 10)
    after = run(api.find("Deployment"))["spec"]
    assert [spec["strategy"]["rollingUpdate"]["maxUnavailable"] for spec in (before, after)] == [0, "100%"]
