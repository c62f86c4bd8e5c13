"""A `stores.Store` in memory, for simulations and tests.

It has the versions, generations, conflicts and watches with gaps of an API server. It checks no schema, and
all fields have one manager. Selectors may have the terms `key` and `key=value`.
"""

import asyncio
import collections
import datetime as dt
import pickle
import uuid
from collections.abc import AsyncGenerator, Callable, Iterable, Mapping
from typing import Any

from federation.api import meta
from federation.kube import errors, stores

HISTORY_CHANGES = 512
"""How many changes are kept for watches. Each can have some kilobytes of status. A watch that is
further behind must list again, which costs one copy of everything.
"""

_SERVER_FIELDS = ("uid", "generation", "creationTimestamp", "resourceVersion")


class _Version:
    """One version of an object. Nobody changes `object`; callers get copies."""

    def __init__(self, obj: Mapping[str, Any]) -> None:
        self._pickled = pickle.dumps(obj)
        self.object = self.copy()

    def copy(self) -> stores.Object:
        """Return a deep copy, in a tenth of the time of `copy.deepcopy`."""
        duplicate: stores.Object = pickle.loads(self._pickled)  # noqa: S301  (its own bytes)
        return duplicate


class MemoryStore:
    """Not thread-safe."""

    def __init__(
        self,
        objects: Iterable[Mapping[str, Any]] = (),
        *,
        now: Callable[[], dt.datetime] = lambda: dt.datetime.now(dt.UTC),
        new_uid: Callable[[], str] = lambda: str(uuid.uuid4()),
        on_change: Callable[[stores.Change], None] = lambda change: None,
        history_changes: int = HISTORY_CHANGES,
    ) -> None:
        """Start with `objects`. Those that have a uid keep it.

        on_change: called before each write takes effect. It must not change the object. If it raises an
            error, nothing is written.
        """
        self._now = now
        self._new_uid = new_uid
        self._on_change = on_change
        self._objects: dict[stores.Key, _Version] = {}
        self._version = 0
        self._history = collections.deque[tuple[stores.ChangeType, _Version]](maxlen=history_changes)
        self._written = asyncio.Event()
        for obj in objects:
            self._put(obj, None, obj["metadata"].get("uid", ""))

    async def get(self, kind: str, name: str, namespace: str = "") -> stores.Object:
        return self._stored(stores.Key(kind, name, namespace)).copy()

    async def list(
        self, kind: str, namespace: str | None = None, *, labels: str = "", fields: str = ""
    ) -> stores.Listing:
        versions = (self._objects[key] for key in sorted(self._objects, key=stores.list_order))
        selected = (
            stored for stored in versions if _is_selected(stored.object, kind, namespace, labels, fields)
        )
        return stores.Listing(tuple(stored.copy() for stored in selected), str(self._version))

    async def watch(
        self,
        kind: str,
        resource_version: str,
        namespace: str | None = None,
        *,
        labels: str = "",
        fields: str = "",
    ) -> AsyncGenerator[stores.Change, None]:
        position = int(resource_version)
        while True:
            if position == self._version:
                await self._written.wait()
            behind = self._version - position  # each write has its own version
            if not 0 < behind <= len(self._history):
                raise errors.Gone(f"changes of {kind} since version {position} are no longer kept")
            type_, changed = self._history[-behind]
            position += 1
            if _is_selected(changed.object, kind, namespace, labels, fields):
                yield stores.Change(type_, changed.copy())

    def is_watching(self, kind: str, labels: str) -> bool:
        """As `client.Client.is_watching`. A watch in memory has no connection that could break."""
        return True

    async def create(self, obj: Mapping[str, Any]) -> stores.Object:
        key = stores.key_of(obj)
        if key in self._objects:
            raise errors.AlreadyExists(f"{_title(key)} exists already")
        if obj["metadata"].get("resourceVersion"):
            raise errors.Invalid(f"{_title(key)}: resourceVersion should not be set on objects to be created")
        return self._put(obj, None)

    async def replace(self, obj: Mapping[str, Any]) -> stores.Object:
        stored = self._stored(stores.key_of(obj), obj["metadata"].get("resourceVersion", ""))
        return self._put(obj, stored.object.get("status"))

    async def apply(self, obj: Mapping[str, Any]) -> stores.Object:
        stored = self._objects.get(stores.key_of(obj))
        return self._put(obj, None if stored is None else stored.object.get("status"))

    async def patch(self, kind: str, name: str, namespace: str, patch: Mapping[str, Any]) -> stores.Object:
        return await self.replace(merge_patch(self._stored(stores.Key(kind, name, namespace)).object, patch))

    async def replace_status(
        self,
        kind: str,
        name: str,
        namespace: str,
        status: Mapping[str, Any],
        resource_version: str | None = None,
    ) -> stores.Object:
        return self._put(
            self._stored(stores.Key(kind, name, namespace), resource_version or "").object, dict(status)
        )

    async def delete(
        self, kind: str, name: str, namespace: str = "", *, uid: str = "", resource_version: str = ""
    ) -> stores.Object:
        last = self._stored(stores.Key(kind, name, namespace), resource_version, uid)
        return self._commit("DELETED", last.copy())

    def _stored(self, key: stores.Key, version: str = "", uid: str = "") -> _Version:
        """Return an object that meets these preconditions. Raises: NotFound, Conflict."""
        stored = self._objects.get(key)
        if stored is None:
            raise errors.NotFound(f"{_title(key)} does not exist")
        metadata = stored.object["metadata"]
        if version not in ("", metadata["resourceVersion"]) or uid not in ("", metadata["uid"]):
            raise errors.Conflict(f"{_title(key)} changed since it was read")
        return stored

    def _put(self, obj: Mapping[str, Any], status: stores.Object | None, uid: str = "") -> stores.Object:
        """Store an object with this status instead of its own. An unchanged object keeps its version."""
        updated = {**obj, "metadata": dict(obj["metadata"]), "status": status}
        if status is None:
            del updated["status"]
        metadata, stored = updated["metadata"], self._objects.get(stores.key_of(obj))
        if stored is None:
            created_at = meta.timestamp(self._now())
            metadata.update(uid=uid or self._new_uid(), generation=1, creationTimestamp=created_at)
            return self._commit("ADDED", updated)
        metadata.update({field: stored.object["metadata"][field] for field in _SERVER_FIELDS})
        if updated.get("spec") != stored.object.get("spec"):
            metadata["generation"] += 1
        return stored.copy() if updated == stored.object else self._commit("MODIFIED", updated)

    def _commit(self, type_: stores.ChangeType, obj: stores.Object) -> stores.Object:
        obj["metadata"]["resourceVersion"] = str(self._version + 1)
        committed = _Version(obj)
        self._on_change(stores.Change(type_, committed.object))
        self._version += 1
        if type_ == "DELETED":
            del self._objects[stores.key_of(obj)]
        else:
            self._objects[stores.key_of(obj)] = committed
        self._history.append((type_, committed))
        # Current waiters have the old event. Later ones wait for the next write.
        self._written.set()
        self._written = asyncio.Event()
        return committed.copy()


def merge_patch(target: Any, patch: Any) -> Any:
    """Source: RFC 7386."""
    if not isinstance(patch, Mapping):
        return patch
    merged = dict(target) if isinstance(target, Mapping) else {}
    for name, value in patch.items():
        if value is None:
            merged.pop(name, None)
        else:
            merged[name] = merge_patch(merged.get(name), value)
    return merged


def _is_selected(obj: stores.Object, kind: str, namespace: str | None, labels: str, fields: str) -> bool:
    """Of the fields, only the name can be selected."""
    if obj["kind"] != kind:
        return False
    key = stores.key_of(obj)
    return (
        namespace in (None, "", key.namespace)
        and matches(labels, obj["metadata"].get("labels") or {})
        and matches(fields, {"metadata.name": key.name})
    )


def matches(selector: str, values: Mapping[str, str]) -> bool:
    terms = (term.partition("=") for term in selector.split(",") if term)
    return all(values.get(name) == value if equals else name in values for name, equals, value in terms)


def _title(key: stores.Key) -> str:
    return f"{key.kind} {key.namespace}/{key.name}" if key.namespace else f"{key.kind} {key.name}"
