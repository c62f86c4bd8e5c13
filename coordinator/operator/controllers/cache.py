"""Keeps the newest version of each resource of one kind, like the store of a client-go informer."""

from __future__ import annotations

import collections
from collections.abc import Callable, Iterator, Mapping, ValuesView

from federation.kube import stores

REMEMBERED_DELETIONS = 1024
"""A list that began before a deletion may arrive after it, and must not restore the resource."""


def _read_uid(resource: stores.Object) -> str:
    return str(resource["metadata"]["uid"])


class Cache(Mapping[stores.Key, stores.Object]):
    """The resources of one kind.

    The watcher reports every change, and lists again after a gap. Changes may arrive twice, late or in any
    order: the newest version of a resource is kept, and deleted resources stay deleted.

    Invariant: after a list, the cache has the store's content at that time, with all later changes.

    identify: returns what tells a resource from another one of its name.
    """

    def __init__(self, identify: Callable[[stores.Object], str] = _read_uid) -> None:
        self._identify = identify
        self._items: dict[stores.Key, stores.Object] = {}
        self._deleted_uids: collections.OrderedDict[str, None] = collections.OrderedDict()

    def __getitem__(self, key: stores.Key) -> stores.Object:
        return self._items[key]

    def __iter__(self) -> Iterator[stores.Key]:
        return iter(self._items)

    def __len__(self) -> int:
        return len(self._items)

    def values(self) -> ValuesView[stores.Object]:
        return self._items.values()  # the inherited view looks up each key

    def observe(self, change: stores.Change) -> list[stores.Change]:
        """Process one change. Return its effects: none if it is known or outdated."""
        resource = change.object
        key, uid = stores.key_of(resource), self._identify(resource)
        cached = self._items.get(key)
        is_cached = cached is not None and self._identify(cached) == uid
        if change.type == "DELETED":
            self._deleted_uids[uid] = None
            if len(self._deleted_uids) > REMEMBERED_DELETIONS:
                self._deleted_uids.popitem(last=False)
            return [stores.Change("DELETED", self._items.pop(key))] if is_cached else []
        if uid in self._deleted_uids:
            return []
        # This also drops a late change of an earlier resource with the same name.
        if cached is not None and stores.is_newer(stores.version_of(cached), stores.version_of(resource)):
            return []
        if is_cached:
            if stores.version_of(self[key]) == stores.version_of(resource):
                return []
            effects = [stores.Change("MODIFIED", resource)]
        else:  # it may replace another resource with this name, whose deletion was missed
            effects = [] if cached is None else self.observe(stores.Change("DELETED", cached))
            effects.append(stores.Change("ADDED", resource))
        resource["metadata"].pop("managedFields", None)  # they can be half of the resource
        self._items[key] = resource
        return effects

    def revive(self, uid: str) -> None:
        """Accept the uid of a deleted resource again, because it was restored from a backup."""
        self._deleted_uids.pop(uid, None)

    def replace(self, listing: stores.Listing) -> list[stores.Change]:
        """Process a complete list. Return its effects, which include the deletions during a gap."""
        changes = [
            stores.Change("DELETED", self[key])
            for key in sorted(self.keys() - set(map(stores.key_of, listing.items)))
            # A newer resource was created after the list.
            if not stores.is_newer(stores.version_of(self[key]), listing.resource_version)
        ]
        changes += [stores.Change("ADDED", item) for item in listing.items]
        return [effect for change in changes for effect in self.observe(change)]
