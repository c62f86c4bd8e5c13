"""What is the memory store's own: publishing, history and following."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordinator.operator.kube import memory
from federation.kube import errors, object_watch, stores


def cluster(name: str, **spec: Any) -> stores.Object:
    return {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "EdgeCluster",
        "metadata": {"name": name},
        "spec": spec,
    }


async def test_every_write_is_published() -> None:
    """The callback sees writes in order, and nothing for a write that changes nothing."""
    changes: list[stores.Change] = []
    store = memory.MemoryStore([cluster("zurich")], on_change=changes.append)
    await store.apply(cluster("zurich"))
    await store.replace_status("EdgeCluster", "zurich", "", {"agentVersion": "0.1"})
    await store.delete("EdgeCluster", "zurich")
    assert [change.type for change in changes] == ["ADDED", "MODIFIED", "DELETED"]
    assert changes[1].object["status"] == {"agentVersion": "0.1"}


async def test_watch_from_a_forgotten_version_asks_for_a_resync() -> None:
    """If the changes since a version have been deleted, the watcher must list the objects again."""
    store = memory.MemoryStore(history_changes=2)
    start = (await store.list("EdgeCluster")).resource_version
    for name in ("a", "b", "c"):
        await store.apply(cluster(name))
    with pytest.raises(errors.Gone):
        await anext(store.watch("EdgeCluster", start))


@given(st.lists(st.tuples(st.sampled_from("abc"), st.integers(-1, 3), st.booleans()), max_size=25))
async def test_following_adds_up_to_the_store_whatever_gaps(writes: list[tuple[str, int, bool]]) -> None:
    """With a history of one change, the changes that a follower sees still add up to what is stored."""
    store = memory.MemoryStore(history_changes=1)
    following = object_watch.follow(store, "EdgeCluster")
    mirror: dict[stores.Key, stores.Object] = {}

    async def stored() -> dict[stores.Key, stores.Object]:
        return {stores.key_of(item): item for item in (await store.list("EdgeCluster")).items}

    async def catch_up() -> None:
        while mirror != await stored():
            change = await anext(following)
            if change.type == "DELETED":
                mirror.pop(stores.key_of(change.object))
            elif change.type != object_watch.LISTED:
                mirror[stores.key_of(change.object)] = change.object

    for name, value, read in writes:
        key = stores.Key("EdgeCluster", name)
        if value >= 0:
            await store.apply(cluster(name, value=value))
        elif key in await stored():
            await store.delete(*key)
        if read:
            await catch_up()
    await catch_up()
    assert mirror == await stored()


@pytest.mark.parametrize("selector", [{"fields": "metadata.name=b"}, {"labels": "team=b"}])
async def test_a_follower_sees_only_the_selected_objects_also_after_its_list(selector: dict) -> None:
    store = memory.MemoryStore()

    async def apply_all(value: int) -> None:
        for name in "ab":
            manifest = cluster(name, value=value)
            manifest["metadata"]["labels"] = {"team": name}
            await store.apply(manifest)

    await apply_all(1)
    changes = object_watch.follow(store, "EdgeCluster", **selector)
    listed = await anext(changes)
    assert (await anext(changes)).type == object_watch.LISTED
    await apply_all(2)
    changed = await anext(changes)
    await changes.aclose()
    assert [change.object["metadata"]["name"] for change in (listed, changed)] == ["b", "b"]
