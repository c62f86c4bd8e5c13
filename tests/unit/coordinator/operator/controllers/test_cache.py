"""Tests that the hub's caches have the store's content after events in any order."""

import pickle
from typing import Any

import pytest

from coordinator.operator.controllers import cache
from federation.kube import stores

KEY = stores.Key("EdgeCluster", "zurich")


def resource(version: int, uid: str = "u1", name: str = "zurich") -> dict[str, Any]:
    """One EdgeCluster at one version."""
    return {"kind": "EdgeCluster", "metadata": {"name": name, "uid": uid, "resourceVersion": str(version)}}


def put(version: int, uid: str = "u1") -> stores.Change:
    return stores.Change("MODIFIED", resource(version, uid))


def gone(version: int, uid: str = "u1") -> stores.Change:
    return stores.Change("DELETED", resource(version, uid))


def listing(version: int, *items: dict[str, Any]) -> stores.Listing:
    return stores.Listing(items, str(version))


News = stores.Change | stores.Listing
CASES: dict[str, tuple[list[News], str | None, list[str]]] = {
    "the newer version stays": ([put(2), put(1)], "2", []),
    "what went away stays away": ([put(1), gone(2), put(1)], None, ["u1"]),
    "a list from before a deletion brings nothing back": ([gone(5), listing(4, resource(3))], None, []),
    "a list shows which objects were deleted during a gap": ([put(1), listing(5)], None, ["u1"]),
    "a list does not remove what is younger": ([put(7), listing(5)], "7", []),
    "a list does not make older": ([put(7), listing(5, resource(4))], "7", []),
    "another one of the same name": ([put(1), put(4, "u2")], "4", ["u1"]),
    "the end of an earlier one of the same name": ([put(4, "u2"), gone(3)], "4", []),
    "a late watch of an earlier one": (
        [listing(4, resource(4, "u2")), put(2), gone(3), put(5, "u2")],
        "5",
        [],
    ),
}


@pytest.mark.parametrize(("news", "want", "want_gone"), CASES.values(), ids=CASES)
def test_the_cache_follows(news: list[News], want: str | None, want_gone: list[str]) -> None:
    """Each case: the news, the version that is held after them, and whose end was noticed."""
    resources = cache.Cache()
    ended = []
    for update in news:
        effects = (
            resources.observe(update) if isinstance(update, stores.Change) else resources.replace(update)
        )
        ended += [effect.object["metadata"]["uid"] for effect in effects if effect.type == "DELETED"]
    cached = resources.get(KEY)
    assert (cached and stores.version_of(cached), ended) == (want, want_gone)


def test_deletions_are_not_remembered_for_ever() -> None:
    """Memory does not grow with the hub's age."""
    resources = cache.Cache()
    sizes = []
    for number in range(100_000, 100_000 + 2 * cache.REMEMBERED_DELETIONS):
        resources.observe(gone(number, f"u{number}"))
        sizes.append(len(pickle.dumps(resources)))
    assert max(sizes) == sizes[cache.REMEMBERED_DELETIONS]
