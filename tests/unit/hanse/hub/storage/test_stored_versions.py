"""`hanse models delete`, `hanse models tidy` and `hanse trainings delete` delete only what nobody needs."""

import base64
import dataclasses
import json
import types
from collections.abc import Iterator
from pathlib import Path

import pytest

from coordinator.models import model_store
from coordinator.models.training_view import Training
from coordinator.operator.kube import memory
from coordinator.operator.storage import cluster_objects, finished_records
from federation.kube import errors, stores
from hanse.apps import on_clusters
from hanse.common.session.errors import Refused
from hanse.hub import trainings
from hanse.hub.storage import stored_versions, team_stores
from tests.fakes import resources, webhdfs

TEAM = "cardiology"
CLAIM = team_stores.Store("pvc://models")
BUCKET = team_stores.Store("s3://models")
READY = [{"type": "Ready", "status": "True"}]


def starting_from(namespace: str = TEAM, **source: str) -> stores.Object:
    return resources.training("tuned", namespace, model={"from": source})


def service(status: dict) -> stores.Object:
    return resources.resource("ModelService", "risk", TEAM, {"model": {"training": "base"}}, status)


def serving(version: str, store: str = "s3://models") -> stores.Object:
    model = {"training": "base", "version": version, "uri": f"{store}/{TEAM}/base/{version}"}
    return service({"conditions": READY, "model": model})


@pytest.mark.parametrize(
    ("store", "user", "is_used"),
    [
        (BUCKET, starting_from(url=f"s3://models/{TEAM}/base/3"), True),
        (BUCKET, starting_from(url=f"s3://models/{TEAM}/base/4"), False),
        (BUCKET, starting_from(url=f"s3://other/{TEAM}/base/3"), False),
        (BUCKET, starting_from("oncology", url=f"s3://models/{TEAM}/base/3"), True),
        (CLAIM, starting_from("oncology", url=f"pvc://models/{TEAM}/base/3"), False),
        (CLAIM, starting_from(url=f"pvc://models/{TEAM}/base/3"), True),
        (BUCKET, starting_from(training="base"), True),
        (BUCKET, starting_from(training="other"), False),
        (BUCKET, starting_from("oncology", training="base"), False),
        (BUCKET, serving("3"), True),
        (BUCKET, serving("3", "s3://other"), False),
        (BUCKET, serving("4"), False),
        (BUCKET, service({"conditions": READY, "clusters": [{"version": "3"}]}), True),
        (BUCKET, service({"conditions": READY, "clusters": [{"version": "4"}]}), False),
        (BUCKET, service({"conditions": [{"type": "Ready", "status": "False"}]}), True),
    ],
)
def test_who_uses_version_3(store: team_stores.Store, user: stores.Object, is_used: bool) -> None:
    is_service = user["kind"] == "ModelService"
    users = stored_versions.Users([] if is_service else [Training(user)], [user] if is_service else [])
    assert bool(users.of(team_stores.Version(store, TEAM, "base", "3", 0, 0))) is is_used


@dataclasses.dataclass
class Hub:
    """A session of a user, and a store with the versions 3 and 4 of the training `base`."""

    session: types.SimpleNamespace
    team: team_stores.Team
    key: model_store.Key

    @property
    def url(self) -> str:
        return model_store.training_url(self.team.store.url, TEAM, "base")

    def rounds(self) -> list[int]:
        return model_store.list_rounds(self.url, self.key)

    async def has(self, config_map: stores.Object) -> bool:
        return await stores.find(self.session.api, *stores.key_of(config_map)) is not None

    async def record(self, version: str) -> stores.Object:
        status = {
            "phase": "Completed",
            "model": {"uri": f"{self.url}/{version}", "sha256": "0" * 64, "round": 3},
        }
        data = {finished_records.KEY: json.dumps({"spec": resources.training()["spec"], "status": status})}
        record = cluster_objects.manifest(finished_records.key_of(TEAM, "base"), "record")
        return await self.session.api.create(record | {"data": data})


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[webhdfs.Server]:
    with webhdfs.serve(tmp_path_factory.mktemp("store")) as server:
        yield server


@pytest.fixture
def hub(server: webhdfs.Server, tmp_path: Path) -> Hub:
    data = {name: base64.b64encode(value).decode() for name, value in server.secret().items()}
    api = memory.MemoryStore([cluster_objects.manifest(stores.Key("Secret", "keys", TEAM)) | {"data": data}])
    store = team_stores.Store(f"{server.url}/{tmp_path.name}", secret="keys")
    hub = Hub(
        types.SimpleNamespace(api=api), team_stores.Team(TEAM, store=store), model_store.Key(server.secret())
    )
    for number in (3, 4):
        model_store.save(f"{hub.url}/{number}", {model_store.CARD: b"{}"}, hub.key)
    return hub


@pytest.mark.parametrize("recorded", ["3", "4", None])
async def test_a_record_goes_only_with_its_model(hub: Hub, recorded: str | None) -> None:
    record = recorded and await hub.record(recorded)

    await stored_versions.delete(
        hub.session, await stored_versions.deletion(hub.session, hub.team, "base", ["3"])
    )

    assert hub.rounds() == [4]
    assert record is None or await hub.has(record) is (recorded == "4")


async def test_a_model_stays_that_comes_into_use_while_the_user_confirms(hub: Hub) -> None:
    plan = await stored_versions.deletion(hub.session, hub.team, "base", ["3"])
    await hub.session.api.create(starting_from(url=f"{hub.url}/3"))
    with pytest.raises(Refused, match="training tuned starts from it"):
        await stored_versions.delete(hub.session, plan)
    with pytest.raises(Refused, match="is in use"):
        await stored_versions.deletion(hub.session, hub.team, "base", [])
    assert hub.rounds() == [3, 4]


def packed_app(name: str, *managers: str, is_packed: bool = True) -> stores.Object:
    config_map = cluster_objects.manifest(stores.Key("ConfigMap", name, TEAM))
    config_map["metadata"]["managedFields"] = [{"manager": manager} for manager in managers]
    if is_packed:
        config_map["metadata"]["annotations"] = {on_clusters.DIGEST_ANNOTATION: "sha256:1"}
    return config_map


async def test_tidying_deletes_the_apps_that_hanse_has_packed_for_no_training(hub: Hub) -> None:
    api = hub.session.api
    unused = await api.create(packed_app("unused", "hanse-cli"))
    others = [
        await api.create(packed_app("of-flux", "hanse-cli", "kustomize-controller")),
        await api.create(packed_app("of-a-user", is_packed=False)),
        await api.create(packed_app("hospitals-app", "hanse-cli")),
    ]
    await api.create(resources.training())
    await api.create(resources.training("far", "oncology", app={"source": {"configMap": {"name": "unused"}}}))

    await stored_versions.delete(hub.session, await stored_versions.leftovers(hub.session, hub.team))

    assert [await hub.has(app) for app in (unused, *others)] == [False, True, True, True]
    assert hub.rounds() == [3, 4]


async def test_an_app_stays_that_is_used_or_packed_again_while_the_user_confirms(hub: Hub) -> None:
    api = hub.session.api
    app = await api.create(packed_app("hospitals-app"))
    plan = await stored_versions.leftovers(hub.session, hub.team)
    await api.delete(*stores.key_of(app))
    await api.create(packed_app("hospitals-app"))
    await stored_versions.delete(hub.session, plan)
    assert await hub.has(app)

    plan = await stored_versions.leftovers(hub.session, hub.team)
    await api.create(resources.training())
    with pytest.raises(Refused, match="a training was created meanwhile"):
        await stored_versions.delete(hub.session, plan)
    assert await hub.has(app)


@pytest.mark.parametrize("whose", ["a failed training", "nobody"])
async def test_a_journal_is_deleted_only_without_its_training(hub: Hub, whose: str) -> None:
    """A name that is no uid could lead out of the directory of journals."""
    failed = await hub.session.api.create(resources.training(status={"phase": "Failed"}))
    uid = failed["metadata"]["uid"] if whose == "a failed training" else ".."
    with pytest.raises(Refused, match="nothing was deleted"):
        await stored_versions.delete(
            hub.session, stored_versions.Deletion(hub.team, journals={CLAIM: {uid: 1}})
        )

    left = stored_versions.Deletion(hub.team, journals={hub.team.store: {"of-a-deleted-training": 1}})
    await stored_versions.delete(hub.session, left)


async def test_a_training_stays_that_is_created_again_while_the_user_confirms(hub: Hub) -> None:
    api = hub.session.api
    training = await api.create(resources.training())
    plan = await trainings.deletion(hub.session, [f"{TEAM}/hospitals"])
    await api.delete(*stores.key_of(training))
    await api.create(resources.training())
    with pytest.raises(errors.Conflict):
        await trainings.delete(hub.session, plan)
    assert await api.get(*stores.key_of(training))


@pytest.mark.parametrize(("source", "is_packed"), [("hospitals-app", False), ("shared-app", True)])
async def test_an_app_that_was_not_packed_for_the_training_stays(
    hub: Hub, source: str, is_packed: bool
) -> None:
    app = await hub.session.api.create(packed_app("hospitals-app", is_packed=is_packed))
    await hub.session.api.create(resources.training(app={"source": {"configMap": {"name": source}}}))
    await trainings.delete(hub.session, await trainings.deletion(hub.session, [f"{TEAM}/hospitals"]))
    assert await hub.has(app)
