"""The behaviour that every implementation of the store must have.

The Kubernetes store uses a real API server with Hanse's own kinds, so the resources here are valid.
"""

import asyncio
import contextlib
import datetime as dt
from collections.abc import AsyncIterator

import pytest

from coordinator.operator.kube import events, memory
from federation.kube import client, errors, object_watch, stores
from tests.fakes import controlplane, resources

KIND = "FederatedTraining"
KEY = stores.Key(KIND, "hospitals", "cardiology")
NOW = dt.datetime(2026, 3, 1, 12, tzinfo=dt.UTC)


@contextlib.asynccontextmanager
async def kubernetes_store(plane: controlplane.ControlPlane) -> AsyncIterator[stores.Store]:
    """A store over the session's API server, empty: what an earlier test left is removed first."""
    async with await client.Client.connect(plane.kubeconfig) as api:
        for name in ("cardiology", "aaa"):
            await api.apply(resources.namespace(name))
        for kind in (KIND, "EdgeCluster"):
            for item in (await api.list(kind)).items:
                metadata = item["metadata"]
                await api.delete(kind, metadata["name"], metadata.get("namespace", ""), uid=metadata["uid"])
        yield api


@pytest.fixture(params=["memory", pytest.param("kubernetes", marks=pytest.mark.controlplane)])
async def store(request: pytest.FixtureRequest) -> AsyncIterator[stores.Store]:
    """Every implementation of the port, one after the other."""
    if request.param == "memory":
        yield memory.MemoryStore()
        return
    async with kubernetes_store(request.getfixturevalue("control_plane")) as real_store:
        yield real_store


def rounds_of(resource: stores.Object) -> int:
    """What `of_team_a` was given."""
    return int(resource["spec"]["round"]["deadlineSeconds"]) // 10


def of_team_a(name: str = "hospitals", rounds: int = 3) -> stores.Object:
    training = resources.training(name, round={"deadlineSeconds": rounds * 10})
    training["metadata"]["labels"] = {"team": "a"}
    return training


async def test_get_of_a_missing_resource_names_it(store: stores.Store) -> None:
    """A missing resource is a typed error that names it."""
    with pytest.raises(errors.NotFound, match="FederatedTraining cardiology/hospitals"):
        await store.get(*KEY)


async def test_create_gives_uid_generation_and_version(store: stores.Store) -> None:
    """A created resource has what Kubernetes would give it, and can be read back."""
    created = await store.create(of_team_a())
    assert created["metadata"]["generation"] == 1
    assert created["metadata"]["uid"]
    assert created["metadata"]["creationTimestamp"]
    assert await store.get(*KEY) == created


async def test_create_twice_is_refused(store: stores.Store) -> None:
    """The second creation of a name fails."""
    await store.create(of_team_a())
    with pytest.raises(errors.AlreadyExists):
        await store.create(of_team_a())


async def test_returned_resources_are_copies(store: stores.Store) -> None:
    """Changing a returned resource does not change the stored one."""
    created = await store.create(of_team_a())
    created["spec"]["round"]["deadlineSeconds"] = 990
    assert rounds_of(await store.get(*KEY)) == 3


async def test_generation_counts_spec_changes_only(store: stores.Store) -> None:
    """Labels and status leave the generation alone; a new spec raises it by one."""
    created = await store.apply(of_team_a())
    labelled = of_team_a()
    labelled["metadata"]["labels"] = {"team": "b"}
    assert (await store.apply(labelled))["metadata"]["generation"] == 1
    with_status = await store.replace_status(*KEY, {"phase": "Running"})
    assert with_status["metadata"]["generation"] == 1
    changed = await store.apply(of_team_a(rounds=4))
    assert changed["metadata"]["generation"] == 2
    assert changed["status"] == {"phase": "Running"}
    assert changed["metadata"]["uid"] == created["metadata"]["uid"]


async def test_writing_what_is_stored_writes_nothing(store: stores.Store) -> None:
    """Applying the same spec or patching the same status keeps the resource version."""
    await store.apply(of_team_a())
    first = await store.replace_status(*KEY, {"phase": "Running"})
    assert await store.apply(of_team_a()) == first
    assert await store.replace_status(*KEY, {"phase": "Running"}) == first


async def test_status_write_against_an_old_version_conflicts(store: stores.Store) -> None:
    """A writer that decided on an old state must read again."""
    created = await store.create(of_team_a())
    await store.apply(of_team_a(rounds=5))
    with pytest.raises(errors.Conflict):
        await store.replace_status(*KEY, {"phase": "Running"}, stores.version_of(created))
    assert "phase" not in ((await store.get(*KEY)).get("status") or {})


async def test_list_is_ordered_and_filtered(store: stores.Store) -> None:
    """A list is ordered by namespace and name and holds one kind only."""
    elsewhere = of_team_a("zebra")
    elsewhere["metadata"]["namespace"] = "aaa"
    for resource in (of_team_a("b"), of_team_a("a"), elsewhere):
        await store.create(resource)
    cluster = {"apiVersion": "hanse.dev/v1alpha1", "kind": "EdgeCluster", "metadata": {"name": "zurich"}}
    await store.create(cluster | {"spec": {"acceptance": "Accepted"}})
    listing = await store.list(KIND)
    assert [item["metadata"]["name"] for item in listing.items] == ["zebra", "a", "b"]
    assert [i["metadata"]["name"] for i in (await store.list(KIND, "cardiology")).items] == ["a", "b"]


async def test_watch_yields_every_change_after_the_list(store: stores.Store) -> None:
    """A watch from a list's version misses nothing, in order."""
    listing = await store.list(KIND)
    await store.create(of_team_a())
    await store.apply(of_team_a(rounds=4))
    await store.delete(*KEY)
    watch = store.watch(KIND, listing.resource_version)
    changes = [await anext(watch) for _ in range(3)]
    await watch.aclose()
    assert [change.type for change in changes] == ["ADDED", "MODIFIED", "DELETED"]
    assert rounds_of(changes[1].object) == 4


async def test_watch_waits_for_the_next_change(store: stores.Store) -> None:
    """A watch with nothing to say waits, and wakes with the next write."""
    listing = await store.list(KIND)
    waiting = asyncio.ensure_future(anext(store.watch(KIND, listing.resource_version)))
    await asyncio.sleep(0)
    assert not waiting.done()
    await store.create(of_team_a())
    assert (await waiting).type == "ADDED"


async def test_delete_of_a_missing_resource_is_an_error(store: stores.Store) -> None:
    """The second deletion raises an error."""
    await store.create(of_team_a())
    await store.delete(*KEY)
    with pytest.raises(errors.NotFound):
        await store.delete(*KEY)


async def test_delete_spares_another_resource_of_the_name(store: stores.Store) -> None:
    """One that was deleted and created again is not the one that the caller means."""
    first = await store.create(of_team_a())
    await store.delete(*KEY, uid=first["metadata"]["uid"])
    second = await store.create(of_team_a())
    with pytest.raises(errors.Conflict):
        await store.delete(*KEY, uid=first["metadata"]["uid"])
    assert (await store.get(*KEY))["metadata"]["uid"] == second["metadata"]["uid"]


async def test_replace_and_delete_need_the_version_that_was_read(store: stores.Store) -> None:
    outdated = await store.create(of_team_a())
    patched = await store.patch(*KEY, {"metadata": {"labels": {"team": None, "ward": "7"}}})
    with pytest.raises(errors.Conflict):
        await store.replace(outdated)
    with pytest.raises(errors.Conflict):
        await store.delete(*KEY, resource_version=stores.version_of(outdated))
    assert (await store.list(KIND, labels="team")).items == ()
    assert (await store.list(KIND, labels="ward=7", fields="metadata.name=hospitals")).items == (patched,)


async def test_repeated_events_are_one_with_a_count(store: stores.Store) -> None:
    """Events with different text are separate, up to a limit. Their resource need not exist any more."""
    recorder, uid = events.Recorder(store, "test", lambda: NOW), "deleted"
    for _ in range(3):
        await recorder.record(KEY, uid, "Warning", "QuorumNotReached", "Two of three.")
    for number in range(15):
        await recorder.record(KEY, uid, "Normal", "RoundCompleted", f"Round {number} ended.")
    listing = await store.list("Event", KEY.namespace)
    assert {
        event["message"]: event["count"]
        for event in listing.items
        if event["involvedObject"].get("uid") == uid
    } == {
        "Two of three.": 3,
        **{f"Round {number} ended.": 1 for number in range(9)},
        "Round 14 ended.": 6,
    }


async def test_following_adds_up_to_what_is_stored(store: stores.Store) -> None:
    """What was there comes as ADDED, then each change, over every implementation alike."""
    await store.create(of_team_a("before"))
    changes = object_watch.follow(store, KIND)
    assert (await anext(changes)).object["metadata"]["name"] == "before"
    assert (await anext(changes)).type == object_watch.LISTED
    coming = asyncio.ensure_future(anext(changes))
    await store.apply(of_team_a("after"))
    assert (await coming).type == "ADDED"
    await store.delete(KIND, "before", "cardiology")
    assert (await anext(changes)).type == "DELETED"
