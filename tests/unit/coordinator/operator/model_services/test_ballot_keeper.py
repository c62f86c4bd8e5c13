"""Where the hub takes a service's ballot from, and what it keeps when the ballot cannot go on."""

import dataclasses

import pytest

from coordinator.operator.model_services import (
    accepted_records,
    ballot_keeper,
    store_readers,
    version_registry,
)
from coordinator.operator.model_services.planning import ballots, served_models, version_records
from coordinator.operator.model_services.planning.ballot_records import Standing
from coordinator.operator.planning import prerequisites
from federation.api import service, training
from federation.api.statuses import reasons
from federation.kube import errors
from tests.fakes import resources
from tests.fakes.stores import Intercepted
from tests.sequences import hub

pytestmark = pytest.mark.asyncio
TEAM, SHA256 = "plant", "5b" * 32
SPEC = {"model": {"training": "wear"}, "clusters": {}, "rollout": {"metric": "auc"}}


def build_model(name: str, dataset: str = "rows", store: str = "models") -> service.ModelInService:
    of_training, _, version = name.partition(".")
    uri = f"pvc://{store}/{TEAM}/{of_training}/{version}"
    return service.ModelInService(training=of_training, version=version, uri=uri, dataset=dataset)


def build_trained(model: service.ModelInService, phase: str = "Completed") -> served_models.Trained:
    spec = {"model": {}, "server": {"image": None}, "client": {"image": None}, "digest": None}
    newest = training.ModelStatus(uri=model.uri, sha256=SHA256, round=1)
    return served_models.Trained(phase, newest, spec | {"dataset": model.dataset}, uid="of-the-training")


def serving(baseline: str) -> ballots.Edge:
    return ballots.Edge(ballots.Report(reasons.ServingState.SERVING, baseline))


FIRST, SECOND = build_model("wear.1"), build_model("wear.2")
OFFLINE = ballots.Edge(offline_since=0.0)


class UnreachableStore:
    async def read(self, *_) -> store_readers.Unread:
        return store_readers.Unread("the store does not answer")


class Hub:
    """One service with a rollout. The hub knows only the versions that a test records."""

    def __init__(self, server: hub.ApiServer, resource: dict) -> None:
        self.api, self.resource = Intercepted(server), resource
        self.uid, self.spec = resource["metadata"]["uid"], service.ModelServiceSpec.model_validate(SPEC)
        self.trainings = {(TEAM, "wear"): build_trained(FIRST)}
        images = prerequisites.ServerImages("image")
        self.registry = version_registry.Registry(
            self.api, UnreachableStore(), resource, self.trainings, images
        )
        self.restart()

    def restart(self) -> None:
        records = accepted_records.AcceptedRecords(self.api, lambda *_: None)
        self.keeper = ballot_keeper.BallotKeeper(records, lambda: 0.0)

    def refuse_writes(self) -> None:
        async def refuse(verb: str, *_) -> None:
            if verb == "apply":
                raise errors.Forbidden("denied by a policy")

        self.api.before = refuse

    async def record(self, *models: service.ModelInService) -> None:
        for model in models:
            await self.registry._save(version_records.Record(model=model, sha256=SHA256, origin={}), None)

    def set_status(self, baselines: dict[str, str], **roles: service.ModelInService) -> None:
        clusters = [
            {"name": name, "state": "Serving", "baseline": baseline, "reportedAt": "2026-01-01T00:00:00Z"}
            for name, baseline in baselines.items()
        ]
        self.resource["status"] = {role: model.manifest() for role, model in roles.items()}
        self.resource["status"]["clusters"] = clusters

    async def load(self, trained: served_models.Trained | None = None) -> Standing:
        return await self.keeper.load(self.resource, self.spec, trained, self.registry)

    async def advance(
        self,
        chosen: service.ModelInService,
        trained: served_models.Trained | None = None,
        *,
        is_pinned: bool = False,
        **edges: ballots.Edge,
    ) -> Standing:
        observed = ballot_keeper.Observed(chosen, is_pinned, trained, {}, edges)
        before = await self.load(trained)
        standing, _ = await self.keeper.advance(self.resource, self.spec, self.registry, before, observed)
        return standing

    async def accept_first(self) -> None:
        await self.record(FIRST)
        standing = await self.advance(FIRST, basel=serving("wear.1"))
        assert standing.ballot.accepted == "wear.1"
        self.set_status({"basel": "wear.1"}, model=FIRST, accepted=FIRST, offered=FIRST)


async def start_hub() -> Hub:
    server = hub.ApiServer()
    return Hub(server, await server.create(resources.resource("ModelService", "risk", TEAM, SPEC)))


def list_baselines(standing: Standing) -> dict[str, tuple[str, bool]]:
    return {name: (seat.baseline, seat.has_had_model) for name, seat in standing.ballot.seats.items()}


# ---- loading ----


async def test_after_a_restart_the_record_counts_rather_than_a_status_that_lags() -> None:
    the_hub = await start_hub()
    await the_hub.accept_first()
    await the_hub.advance(SECOND, build_trained(SECOND), basel=serving("wear.1"))
    the_hub.restart()
    assert (await the_hub.load()).ballot.candidate == "wear.2"


async def test_the_status_counts_once_the_training_is_deleted() -> None:
    the_hub = await start_hub()
    await the_hub.accept_first()
    the_hub.restart()
    the_hub.trainings.clear()
    standing = await the_hub.load()
    assert (standing.ballot.incumbent, standing.ballot.candidate) == ("wear.1", "")


@pytest.mark.parametrize(
    "roles",
    [
        {"model": "wear.1"},
        {"accepted": "wear.1", "offered": "wear.2"},
        {"accepted": "wear.1", "offered": "wear.1", "trial": "wear.2"},
        {"beforePin": "wear.2", "accepted": "wear.1", "model": "wear.1"},
    ],
    ids=",".join,
)
async def test_versions_without_a_record_are_taken_from_the_status(roles: dict[str, str]) -> None:
    """Each version is in another store, so its place cannot be guessed from a sibling's."""
    the_hub = await start_hub()
    models = {name: build_model(name, store=name.replace(".", "-")) for name in roles.values()}
    the_hub.set_status({"basel": "wear.1"}, **{role: models[name] for role, name in roles.items()})
    assert (await the_hub.load()).models == models


async def test_a_migration_does_not_accept_the_newest_version_that_only_edges_have() -> None:
    """An edge of 0.7.0 took the newest version although the hub had rejected it."""
    the_hub = await start_hub()
    await the_hub.record(FIRST, SECOND)
    the_hub.set_status({"basel": "wear.2"}, model=FIRST, accepted=FIRST, offered=FIRST)
    assert (await the_hub.load(build_trained(SECOND))).ballot.incumbent == "wear.1"


async def test_a_migration_keeps_the_votes() -> None:
    the_hub = await start_hub()
    the_hub.set_status({"basel": "wear.1"}, model=FIRST, accepted=FIRST, offered=SECOND)
    the_hub.resource["status"]["clusters"][0]["rejected"] = "wear.2"
    standing = await the_hub.advance(SECOND, basel=OFFLINE)
    assert ballots.count(standing.ballot).rejected == ["basel"]


async def test_a_version_that_served_without_a_rollout_needs_no_vote_but_the_next_one_does() -> None:
    the_hub = await start_hub()
    the_hub.set_status({"basel": "wear.1"}, model=SECOND, accepted=FIRST, offered=SECOND)
    the_hub.keeper.forget(the_hub.uid, serves_unchecked=True)
    standing = await the_hub.load()
    assert (standing.ballot.incumbent, standing.ballot.candidate) == ("", "wear.2")
    assert list_baselines(standing) == {"basel": ("wear.1", True)}
    the_hub.keeper.forget(the_hub.uid)  # it has a rollout again, but no edges
    assert (await the_hub.load()).ballot.incumbent == "wear.1"


# ---- advancing ----


async def test_the_first_version_is_offered_while_its_training_runs_again() -> None:
    the_hub = await start_hub()
    standing = await the_hub.advance(FIRST, build_trained(FIRST, "Running"), basel=OFFLINE)
    assert standing.ballot.offered == "wear.1"


async def test_a_pin_does_not_replace_the_first_version() -> None:
    the_hub = await start_hub()
    await the_hub.advance(SECOND, basel=OFFLINE)
    assert (await the_hub.advance(FIRST, is_pinned=True, basel=OFFLINE)).ballot.candidate == "wear.2"


async def test_a_pin_keeps_the_hub_from_reading_a_version_that_it_will_not_serve() -> None:
    the_hub = await start_hub()
    await the_hub.accept_first()
    await the_hub.advance(FIRST, build_trained(SECOND), is_pinned=True, basel=serving("wear.1"))
    assert the_hub.registry.describe_gaps() == ""


async def test_the_versions_of_an_open_vote_are_protected_from_pruning() -> None:
    the_hub = await start_hub()
    assert the_hub.keeper.list_versions(the_hub.uid) == []
    await the_hub.accept_first()
    await the_hub.advance(SECOND, build_trained(SECOND), basel=serving("wear.1"))
    assert the_hub.keeper.list_versions(the_hub.uid) == ["wear.1", "wear.2"]


@pytest.mark.parametrize(
    ("trained", "recorded", "candidate"),
    [
        pytest.param(build_trained(SECOND), [SECOND], "wear.2", id="completed"),
        pytest.param(build_trained(SECOND, "Running"), [SECOND], "", id="running"),
        pytest.param(build_trained(SECOND), [], "", id="its code is unknown"),
        pytest.param(build_trained(SECOND), [build_model("wear.2", "other")], "", id="another dataset"),
        pytest.param(None, [SECOND], "", id="no training"),
    ],
)
async def test_edges_vote_only_on_a_completed_version_that_they_can_get_and_compare(
    trained: served_models.Trained | None, recorded: list[service.ModelInService], candidate: str
) -> None:
    the_hub = await start_hub()
    await the_hub.accept_first()
    await the_hub.record(*recorded)
    assert (await the_hub.advance(FIRST, trained, basel=serving("wear.1"))).ballot.candidate == candidate


async def test_another_training_starts_a_new_ballot_in_which_edges_still_have_their_models() -> None:
    the_hub = await start_hub()
    await the_hub.accept_first()
    standing = await the_hub.advance(build_model("heat.1"), basel=OFFLINE)
    assert (standing.ballot.incumbent, standing.ballot.candidate) == ("", "heat.1")
    assert list_baselines(standing) == {"basel": ("wear.1", True)}


async def test_a_refused_record_stops_the_vote_but_follows_the_baselines() -> None:
    the_hub = await start_hub()
    await the_hub.accept_first()
    before = await the_hub.load()
    the_hub.refuse_writes()
    edges = {"basel": serving(""), "kiel": serving("wear.1")}
    standing = await the_hub.advance(SECOND, build_trained(SECOND), **edges)
    assert dataclasses.replace(standing.ballot, seats=before.ballot.seats) == before.ballot
    assert list_baselines(standing) == {"basel": ("", True), "kiel": ("wear.1", True)}


async def test_a_refused_record_does_not_keep_a_new_service_from_its_first_version() -> None:
    the_hub = await start_hub()
    the_hub.refuse_writes()
    assert (await the_hub.advance(FIRST, basel=serving("wear.1"))).ballot.accepted == "wear.1"
