"""The invariants of `tests.sequences.serving` hold for any sequence of operations."""

import asyncio
import json
import sys
from collections.abc import Iterator

import hypothesis
import pytest
from hypothesis import stateful
from hypothesis import strategies as st

from coordinator.operator.model_services import evaluation_runs
from coordinator.operator.model_services.planning import ballots
from edge_agent.agent.serving import model_servers
from federation.api.statuses import conditions
from tests.sequences import clock, models, run_length, serving
from tests.sequences.serving import HUB

_only_errors_are_logged = run_length._only_errors_are_logged

SETTLED_SECONDS = 90
SECONDS = st.sampled_from([SETTLED_SECONDS, 1, 8])
EDGES = st.sampled_from(models.EDGES)
PLACES = st.sampled_from([HUB, *models.EDGES])
SWITCHES = ("has_dataset", "is_halted", "is_cut_off", "is_private", "is_broken", "is_lagging")
SCORES = st.sampled_from([0.1, 0.8, 0.9])


class Service(stateful.RuleBasedStateMachine):
    def __init__(self) -> None:
        super().__init__()
        self.runner = asyncio.Runner(loop_factory=clock.VirtualLoop)
        self.world = serving.World(self.runner.get_loop())
        self.code = "first"
        self.is_settled = False

    def step(self, operation, seconds: int = SETTLED_SECONDS) -> None:
        self.runner.run(operation)
        self.runner.run(self.world.wait(seconds))
        self.is_settled = seconds >= SETTLED_SECONDS
        if self.is_settled:
            self.runner.run(self.world.check_settled())

    def step_without_change(self, operation, seconds: int) -> None:
        """Check invariant 4 of `ballot_search`, unless a ballot may be about to end anyway."""
        accepted, was_settled = self.status.get("accepted"), self.is_settled
        self.step(operation, min(seconds, 1))
        if was_settled and accepted and "accepted" in self.status:
            assert self.status["accepted"]["uri"] == accepted["uri"], self.status
        self.step(asyncio.sleep(0), seconds)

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
        """Once all faults are gone, each place answers, and a better version reaches all of them."""
        with self.runner:
            if sys.exception() is not None or not self.world.scores:
                return
            for edge in self.world.edges.values():
                edge.has_dataset = True
                edge.is_halted = edge.is_cut_off = edge.is_private = edge.is_broken = edge.is_lagging = False
            for cluster in self.world.clusters.values():
                cluster.refused_kind, cluster.is_full, cluster.refuses_ballots = "", False, False
            self.runner.get_loop().skipped_seconds += evaluation_runs.RETRY_SECONDS
            self.step(self.world.select(None))
            assert self.world.answering.keys() == self.world.clusters.keys(), self.status
            self.pin(None, 1)
            self.train(1.0, 1.0, 45)
            assert set(self.world.answering.values()) == {str(len(self.world.scores))}, self.status

    @stateful.rule(score=SCORES, at_basel=SCORES, seconds=SECONDS)
    def train(self, score, at_basel, seconds) -> None:
        self.step(
            self.world.train(dict.fromkeys(self.measuring, score) | {"basel": at_basel}, self.code), seconds
        )

    @stateful.rule(
        code=st.sampled_from(["first", "second"]),
        value_range=st.sampled_from([None, "0, 1", "0, 9"]),
        image=st.sampled_from([None, "custom"]),
    )
    def edit(self, code, value_range=None, image=None) -> None:
        self.code = code
        self.step(self.world.edit(code, value_range, image), 1)

    @stateful.rule(version=st.sampled_from([None, None, "1", "2", "3"]), seconds=SECONDS)
    def pin(self, version, seconds) -> None:
        if version is None:
            self.step(self.world.set_pin(None), seconds)
        elif f"{serving.TRAINING}.{version}" in self.world.api.files:
            self.step_without_change(self.world.set_pin(version), seconds)

    @stateful.rule(name=EDGES, seconds=SECONDS)
    def expire(self, name, seconds) -> None:
        if name in self.world.edges:
            self.step(self.world.expire(name), seconds)

    @stateful.rule(place=PLACES, is_full=st.booleans())
    def fill_nodes(self, place, is_full) -> None:
        if place in self.world.clusters:
            self.world.clusters[place].is_full = is_full

    @stateful.rule(seconds=SECONDS)
    def lose_records(self, seconds) -> None:
        self.step(self.world.lose_records(), seconds)

    @stateful.rule(name=EDGES, seconds=SECONDS)
    def join(self, name, seconds) -> None:
        if name not in self.world.edges:
            self.step(self.world.join(name), seconds)

    @stateful.rule(name=EDGES, what=st.sampled_from(SWITCHES), seconds=SECONDS)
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
            self.step_without_change(self.world.restart(place), seconds)

    @stateful.rule(seconds=SECONDS)
    def restore(self, seconds) -> None:
        self.step_without_change(self.world.restore_without_statuses(), seconds)

    @stateful.rule(seconds=SECONDS)
    def recreate(self, seconds) -> None:
        self.step_without_change(self.world.recreate_service(), seconds)

    @stateful.rule(seconds=SECONDS)
    def upgrade(self, seconds) -> None:
        self.step(self.world.remove_ballot(), seconds)

    @stateful.rule(excluded=st.none() | EDGES, seconds=SECONDS)
    def select(self, excluded, seconds) -> None:
        self.step(self.world.select(excluded), seconds)

    @stateful.rule(is_refused=st.booleans(), seconds=SECONDS)
    def refuse_ballots(self, is_refused, seconds) -> None:
        self.world.api.refuses_ballots = is_refused
        self.step(asyncio.sleep(0), seconds)

    @stateful.rule(skipped=st.sampled_from([ballots.OFFLINE_SECONDS, ballots.CONNECTED_SECONDS]))
    def skip_time(self, skipped) -> None:
        self.runner.get_loop().skipped_seconds += skipped
        self.step(asyncio.sleep(0), 8)

    @stateful.rule()
    def prune(self) -> None:
        self.world.prune()


@pytest.mark.slow
@pytest.mark.timeout(600 + 5 * run_length.SEQUENCES)
def test_the_invariants_of_serving_hold_for_randomized_sequences() -> None:
    settings = hypothesis.settings(
        max_examples=max(run_length.SEQUENCES // 3, 1),
        stateful_step_count=run_length.STEPS,
        suppress_health_check=list(hypothesis.HealthCheck),
    )
    machine = Service if run_length.IS_LONG_RUN else hypothesis.seed(0)(lambda: Service())
    stateful.run_state_machine_as_test(machine, settings=settings)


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
    service.join("kiel", 0)
    service.join("riga", 20)
    service.train(0.9, 0.1, 20)
    assert service.status["versions"] == "2 (the hub, kiel and 1 more), 1 (basel)"
    events = service.runner.run(service.world.api.list("Event")).items
    assert sorted(event["message"] for event in events if "replaces" in event["message"]) == [
        "Version 2 replaces version 1 at kiel, riga.",
        "Version 2 replaces version 1 at the hub.",
    ]


@pytest.mark.parametrize("place", [HUB, "basel"])
@pytest.mark.parametrize("kind", ["Service", "NetworkPolicy"])
def test_a_service_is_not_ready_until_a_deleted_object_is_back(
    service: Service, place: str, kind: str
) -> None:
    service.begin(hub_has_metrics=True)
    service.delete(place, kind, True, 10 if place == HUB else 65)  # an agent checks these once a minute
    assert conditions.get(service.status, "Ready")["status"] == "False"
    service.delete(place, kind, False, 15 if place == HUB else 65)
    assert conditions.get(service.status, "Ready")["status"] == "True"
    assert service.runner.run(service.world.clusters[place].find(kind))


@pytest.mark.promise("A version answers everywhere with its own weights, code and run config")
@pytest.mark.parametrize("has_records", [True, False])
def test_a_new_edge_gets_the_accepted_version_after_edits(service: Service, has_records: bool) -> None:
    service.begin(hub_has_metrics=True)
    service.edit("second", "0, 9", "custom")
    service.train(0.1, 0.1, 1)
    if not has_records:
        service.lose_records(1)
    service.join("kiel", 25)
    assert service.world.clusters["kiel"].copy == ("1", serving.pack("first").digest, serving.DEFAULTS, "")


@pytest.mark.parametrize("edit", [("second",), ("first", "0, 9"), ("first", None, "custom")])
def test_an_edge_compares_two_versions_each_with_its_own_code(service: Service, edit: tuple) -> None:
    service.begin(hub_has_metrics=False)
    service.edit(*edit)
    service.train(0.1, 0.1, 25)
    assert service.world.answering["basel"] == "1" and "version 1 has 0.8" in str(service.status)
    service.world.scores["1"]["basel"] = 0.05  # its data have changed
    service.train(0.1, 0.1, 25)
    assert service.world.answering["basel"] == "3"


@pytest.mark.parametrize("hub_has_metrics", [True, False])
def test_a_rejected_version_answers_only_while_it_is_pinned(service: Service, hub_has_metrics: bool) -> None:
    service.begin(hub_has_metrics)
    service.edit("second", "0, 9", "custom")
    service.train(0.1, 0.1, 20)
    service.edit("first")
    service.pin("2", 1)
    service.join("kiel", 30)
    assert service.status["versions"] == "2" and service.status["accepted"]["version"] == "1"
    assert service.status["model"]["metrics"] == ({"auc": "0.1"} if hub_has_metrics else {})
    service.restore(1)
    service.pin(None, 40)
    assert service.world.answering == {HUB: "1", "basel": "1", "kiel": "1"}


def test_an_edit_changes_no_image_of_a_version_without_a_record(service: Service) -> None:
    service.begin(hub_has_metrics=True)
    service.edit("second", image="custom")
    service.lose_records(12)
    assert [cluster.copy.image for cluster in service.world.clusters.values()] == ["", ""]


def test_a_failed_comparison_is_no_pass_and_the_advised_step_works(service: Service) -> None:
    service.begin(hub_has_metrics=False)
    service.world.scores["1"]["basel"] = float("nan")
    service.train(0.9, 0.9, 15)
    assert service.world.answering["basel"] == "1" and "remove spec.rollout" in str(service.status)
    for rollout in (None, {"metric": "auc"}):
        change = {"spec": {"rollout": rollout}}
        service.step(service.world.api.patch("ModelService", serving.NAME, serving.TEAM, change), 10)
        assert service.world.answering["basel"] == "2"


@pytest.mark.slow
def test_an_offline_edge_holds_up_no_version_until_it_rejects_it(service: Service) -> None:
    service.begin(hub_has_metrics=False)
    service.join("kiel", 20)
    reported_at = service.status["clusters"][0]["reportedAt"]
    service.switch("basel", "is_cut_off", 1)
    service.train(0.9, 0.1, 20)
    assert service.status["accepted"]["version"] == "1"
    service.restart(HUB, 1)
    service.expire("basel", 10)
    assert (service.status["accepted"]["version"], service.world.answering["basel"]) == ("2", "1")
    assert f"at {reported_at}, said that version 1" in service.status["clusters"][0]["message"]
    service.switch("basel", "is_cut_off", 20)
    service.expire("basel", 10)
    assert service.status["accepted"]["version"] == "1"


def test_the_status_names_no_version_whose_pods_never_start(service: Service) -> None:
    service.begin(hub_has_metrics=True)
    for is_full, version in ((True, "1"), (False, "3")):
        for place in (HUB, "basel"):
            service.fill_nodes(place, is_full)
        service.train(0.9, 0.9, 20)
        assert service.status["versions"] == service.status["accepted"]["version"] == version


async def upgrade_from_0_8(world: serving.World) -> None:
    """Remove all that 0.8.0 has not stored, and restart hub and agent."""
    cluster = world.clusters["basel"]
    (claim,) = (await cluster.list(serving.CLAIM)).items
    record = json.loads(claim["metadata"]["annotations"][model_servers.RECORD_ANNOTATION])
    del record["passed"], record["wanted"]["versions"], record["wanted"]["is_pinned"]
    fields = ("metric", "value", "beside", "beside_value", "app_digest", "signatures")
    record["stored"] = {
        name: {field: noted[field] for field in fields} for name, noted in record["stored"].items()
    }
    change = {"metadata": {"annotations": {model_servers.RECORD_ANNOTATION: json.dumps(record)}}}
    await cluster.patch(serving.CLAIM, claim["metadata"]["name"], "hanse", change)
    status = await world.read_status() | {"clusters": [{"name": "basel", "state": "Serving", "version": "1"}]}
    await world.api.replace_status("ModelService", serving.NAME, serving.TEAM, status)
    await world.lose_records()
    await world.restart(HUB)
    await world.restart("basel")


def test_an_upgrade_evaluates_no_version_of_an_unedited_training(service: Service) -> None:
    service.begin(hub_has_metrics=True)
    service.step(upgrade_from_0_8(service.world), 20)
    assert service.world.evaluated == [("basel", "1")]
    assert conditions.get(service.status, "Ready")["status"] == "True"


def test_an_upgrade_replaces_a_wrong_copy_or_says_that_it_cannot_know(service: Service) -> None:
    service.begin(hub_has_metrics=True)
    service.edit("first", "0, 9")
    service.train(0.1, 0.1, 1)
    world, basel = service.world, service.world.clusters["basel"]
    basel.copy = basel.files["study.1"] = basel.copy._replace(run_config={"value-range": "0, 9"})
    world.wrong_copies, world.store_is_readable = [basel.copy], False
    service.step(upgrade_from_0_8(world), 15)
    assert world.answering["basel"] == "1"
    assert "does not know the app and run config of version 1" in str(service.status)
    world.store_is_readable = True
    service.step(asyncio.sleep(0), 25)
    assert basel.copy.run_config == serving.DEFAULTS and "does not know" not in str(service.status)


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


@pytest.mark.slow
def test_an_edge_that_was_expelled_offline_stays_in_the_status_until_it_is_deleted(service: Service) -> None:
    def step(operation) -> dict[str, dict]:
        service.runner.run(operation)
        service.runner.run(asyncio.sleep(SETTLED_SECONDS))
        return {entry["name"]: entry for entry in service.status["clusters"]}

    api, expelled = service.world.api, {"spec": {"acceptance": "Expelled"}}
    service.begin(True)
    for name in ("kiel", "riga"):
        service.step(service.world.join(name))
    service.step(service.world.switch("kiel", "is_cut_off"))
    step(api.patch("EdgeCluster", "riga", "", expelled))
    entries = step(api.patch("EdgeCluster", "kiel", "", expelled))
    assert entries.keys() == {"basel", "kiel"}
    version = entries["basel"]["version"]
    assert f"expelled while offline, so it may serve version {version}" in entries["kiel"]["message"]
    assert step(api.delete("EdgeCluster", "kiel", "")).keys() == {"basel"}
