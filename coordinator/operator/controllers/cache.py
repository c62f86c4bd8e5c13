"""What the controller knows between two plans, so that a change costs only what it concerns.

`Cache` has the resources, `SelectorIndex` the clusters that match each training's selector, and `Queue` the
keys that are due. They do no input or output.
"""

from __future__ import annotations

import collections
from collections.abc import Iterable, Iterator, Mapping

from federation.api import meta
from federation.kube import stores

REMEMBERED_DELETIONS = 1024
"""A list that began before a deletion may arrive after it, and must not restore the resource."""


class Cache(Mapping[stores.Key, stores.Object]):
    """The resources of one kind.

    The watcher reports every change, and lists again after a gap. Changes may arrive twice, late or in any
    order: the newest version of a resource is kept, and deleted resources stay deleted.

    Law: after a list, the cache has the store's content at that time, with all later changes.
    """

    def __init__(self) -> None:
        self._items: dict[stores.Key, stores.Object] = {}
        self._deleted_uids: collections.OrderedDict[str, None] = collections.OrderedDict()

    def __getitem__(self, key: stores.Key) -> stores.Object:
        return self._items[key]

    def __iter__(self) -> Iterator[stores.Key]:
        return iter(self._items)

    def __len__(self) -> int:
        return len(self._items)

    def observe(self, change: stores.Change) -> list[stores.Change]:
        """Process one change. Return its effects: none if it is known or outdated."""
        resource = change.object
        key, uid = stores.key_of(resource), resource["metadata"]["uid"]
        cached = self._items.get(key)
        is_cached = cached is not None and cached["metadata"]["uid"] == uid
        if change.type == "DELETED":
            self._deleted_uids[uid] = None
            if len(self._deleted_uids) > REMEMBERED_DELETIONS:
                self._deleted_uids.popitem(last=False)
            return [stores.Change("DELETED", self._items.pop(key))] if is_cached else []
        if uid in self._deleted_uids:
            return []
        if is_cached:
            cached_version, version = stores.version_of(self[key]), stores.version_of(resource)
            if cached_version == version or stores.is_newer(cached_version, version):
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


_NONE: frozenset[str] = frozenset()


class SelectorIndex:
    """Which clusters match the selector of which training. A change of one compares only that one.

    Law: the result does not depend on the order of the updates.
    """

    def __init__(self) -> None:
        self._labels: dict[str, Mapping[str, str]] = {}
        self._selectors: dict[str, meta.LabelSelector] = {}
        self._matched: dict[str, set[str]] = {}

    def training(self, uid: str, selector: meta.LabelSelector) -> None:
        """Add a training, or update its selector."""
        if self._selectors.get(uid) == selector:
            return
        self._selectors[uid] = selector
        self._matched[uid] = {name for name, labels in self._labels.items() if selector.matches(labels)}

    def cluster(self, name: str, labels: Mapping[str, str] | None) -> None:
        """Add a cluster, or update its labels; None removes it."""
        if self._labels.get(name) == labels:
            return
        if labels is None:
            del self._labels[name]
        else:
            self._labels[name] = labels
        for uid, selector in self._selectors.items():
            if labels is not None and selector.matches(labels):
                self._matched[uid].add(name)
            else:
                self._matched[uid].discard(name)

    def forget(self, uid: str) -> None:
        self._selectors.pop(uid, None)
        self._matched.pop(uid, None)

    def clusters(self, uid: str) -> frozenset[str] | set[str]:
        return self._matched.get(uid, _NONE)

    def trainings(self, cluster: str) -> set[str]:
        return {uid for uid, names in self._matched.items() if cluster in names}


class Queue:
    """Keys that are due now or at a later time, in Unix seconds. Each is in it at most once."""

    def __init__(self) -> None:
        self._due: set[str] = set()
        self._later: dict[str, float] = {}

    def add(self, keys: Iterable[str]) -> None:
        """Make these keys due now."""
        self._due.update(keys)

    def add_at(self, key: str, moment: float | None) -> None:
        """Make a key due at this time, which replaces an earlier given one; None: at no time."""
        if moment is None:
            self._later.pop(key, None)
        else:
            self._later[key] = moment

    def forget(self, key: str) -> None:
        self._due.discard(key)
        self._later.pop(key, None)

    def take(self, now: float) -> set[str]:
        """Remove and return the keys that are due."""
        due, self._due = self._due, set()
        for key in [key for key, moment in self._later.items() if moment <= now]:
            del self._later[key]
            due.add(key)
        return due

    def next_at(self) -> float | None:
        """Return the earliest time of a key that is not due yet."""
        return min(self._later.values(), default=None)
