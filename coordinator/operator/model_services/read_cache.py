"""Answers the repeated reads of settled ModelServices without asking the API server.

A service is reconciled every few seconds, because its timers and repairs depend on that. While it is ready
and nothing has changed, it gets the answers that the API server gave last time:

- An answer about the service's own objects holds until a watch reports a change to them.
- Any other answer, such as a namespace's LimitRanges or the pod defaults, holds for `UNWATCHED_SECONDS`.

While any of the watches is forbidden or broken, no answer is reused, so the services poll.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator, Mapping
from typing import Any, NamedTuple, TypeVar

from coordinator.operator.model_services import version_registry
from coordinator.operator.storage import cluster_objects
from federation.kube import client, errors, object_watch, stores
from federation.serving import server_objects
from federation.telemetry import logs

_log = logs.get_logger(__name__)

WATCHED_LABELS = {
    **dict.fromkeys((*server_objects.KINDS, "Pod"), server_objects.SERVICE_LABEL),
    "ConfigMap": f"{version_registry.SERVICE_LABEL},{cluster_objects.selector(version_registry.COMPONENT)}",
}
"""By kind, the selector of the watched objects. A list of such a kind must select only watched objects.

A watch keeps its objects in memory, so it omits the ConfigMaps with the apps of versions.
"""

UNWATCHED_SECONDS = 60.0
RETRY_SECONDS = 60.0
"""After how long a refused watch is tried again. Services poll meanwhile, so nothing waits for it."""

_Content = TypeVar("_Content")


class _Query(NamedTuple):
    """The name of a get, or the selectors of a list."""

    name: str = ""
    labels: str = ""
    fields: str = ""


class _Answer(NamedTuple):
    """content: an object, None for a missing one, or a listing. expires_at: on the event loop's clock."""

    content: Any
    expires_at: float


class ReadCache:
    """A `stores.Store` that passes all writes on. Callers must not change the objects that they read."""

    def __init__(self, api: client.Client) -> None:
        self._api = api
        self._answers: dict[tuple[str, str], dict[_Query, _Answer]] = {}
        """By kind and namespace."""
        self._changes = 0
        self._may_reuse = False

    @contextlib.contextmanager
    def reading_for(self, *, is_settled: bool) -> Iterator[None]:
        """Enclose the reconcile of one service. Only one may run at a time."""
        watches = WATCHED_LABELS.items()
        self._may_reuse = is_settled and all(self._api.is_watching(*watch) for watch in watches)
        try:
            yield
        finally:
            self._may_reuse = False

    async def run(self) -> None:
        """Watch until cancelled."""
        async with asyncio.TaskGroup() as group:
            for kind, label in WATCHED_LABELS.items():
                group.create_task(self._follow(kind, label))

    async def _follow(self, kind: str, label: str) -> None:
        has_warned = False
        while True:
            try:
                async with contextlib.aclosing(object_watch.follow(self._api, kind, labels=label)) as changes:
                    async for change in changes:
                        self._observe(change)
            except errors.KubernetesError as error:
                if not has_warned:
                    step = "apply Hanse's roles" if isinstance(error, errors.Forbidden) else ""
                    _log.warning("model services poll their objects", error=str(error), detail=step)
                has_warned = True
            await asyncio.sleep(RETRY_SECONDS)

    def _observe(self, change: stores.Change) -> None:
        if change.type == object_watch.LISTED:  # changes may have been missed
            self._changes += 1
            self._answers.clear()
            return
        key = stores.key_of(change.object)
        earlier = self._answers.get((key.kind, key.namespace), {}).get(_Query(key.name))
        self._invalidate(key)
        # An autoscaler's status changes all the time, and must not cause a request each time.
        if change.type == "MODIFIED" and earlier is not None and earlier.content is not None:
            versions = stores.version_of(change.object), stores.version_of(earlier.content)
            if stores.is_newer(*versions):
                self._store(key.kind, key.namespace, _Query(key.name), change.object)

    def _invalidate(self, key: stores.Key) -> None:
        """Drop the answers that this object is in, or could be in."""
        self._changes += 1
        now, place = asyncio.get_running_loop().time(), (key.kind, key.namespace)
        valid_answers = {
            query: answer
            for query, answer in self._answers.pop(place, {}).items()
            if query.name not in ("", key.name) and now < answer.expires_at
        }
        if valid_answers:
            self._answers[place] = valid_answers

    def _store(self, kind: str, namespace: str, query: _Query, content: Any) -> None:
        if kind == "ConfigMap" and query.name and content is not None and content.get("binaryData"):
            return  # an app has up to 1 MiB, and is read only to record or to evaluate a version
        is_watched = kind in WATCHED_LABELS
        if is_watched and query.name:
            labels = {} if content is None else content["metadata"].get("labels") or {}
            is_watched = WATCHED_LABELS[kind].partition(",")[0] in labels
        expires_at = math.inf if is_watched else asyncio.get_running_loop().time() + UNWATCHED_SECONDS
        self._answers.setdefault((kind, namespace), {})[query] = _Answer(content, expires_at)

    async def _read(
        self, kind: str, namespace: str, query: _Query, request: Callable[[], Awaitable[_Content]]
    ) -> _Content:
        answers = self._answers.get((kind, namespace), {})
        answer = answers.get(query)
        if self._may_reuse and answer is not None and asyncio.get_running_loop().time() < answer.expires_at:
            content: _Content = answer.content
            return content
        answers.pop(query, None)  # nobody may get it after this newer one
        changes_before = self._changes
        content = await request()
        if self._may_reuse and self._changes == changes_before:  # otherwise it may be outdated already
            self._store(kind, namespace, query, content)
        return content

    async def get(self, kind: str, name: str, namespace: str = "") -> stores.Object:
        stored = await self._read(
            kind, namespace, _Query(name), lambda: stores.find(self._api, kind, name, namespace)
        )
        if stored is None:
            raise errors.NotFound(f"get {kind} {namespace}/{name}: not found")
        return stored

    async def list(
        self, kind: str, namespace: str | None = None, *, labels: str = "", fields: str = ""
    ) -> stores.Listing:
        assert namespace, "a change invalidates only the answers about its own namespace"
        return await self._read(
            kind,
            namespace,
            _Query(labels=labels, fields=fields),
            lambda: self._api.list(kind, namespace, labels=labels, fields=fields),
        )

    def watch(self, *arguments: Any, **options: Any) -> AsyncGenerator[stores.Change, None]:
        return self._api.watch(*arguments, **options)

    async def create(self, obj: Mapping[str, Any]) -> stores.Object:
        self._invalidate(stores.key_of(obj))
        return await self._api.create(obj)

    async def replace(self, obj: Mapping[str, Any]) -> stores.Object:
        self._invalidate(stores.key_of(obj))
        return await self._api.replace(obj)

    async def apply(self, obj: Mapping[str, Any]) -> stores.Object:
        self._invalidate(stores.key_of(obj))
        return await self._api.apply(obj)

    async def patch(self, kind: str, name: str, namespace: str, patch: Mapping[str, Any]) -> stores.Object:
        self._invalidate(stores.Key(kind, name, namespace))
        return await self._api.patch(kind, name, namespace, patch)

    async def replace_status(
        self,
        kind: str,
        name: str,
        namespace: str,
        status: Mapping[str, Any],
        resource_version: str | None = None,
    ) -> stores.Object:
        self._invalidate(stores.Key(kind, name, namespace))
        return await self._api.replace_status(kind, name, namespace, status, resource_version)

    async def delete(self, kind: str, name: str, namespace: str = "", **preconditions: Any) -> stores.Object:
        self._invalidate(stores.Key(kind, name, namespace))
        return await self._api.delete(kind, name, namespace, **preconditions)
