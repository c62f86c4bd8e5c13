"""Watches the Deployments and pods of an edge's model servers, so that the agent need not poll them."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable

from federation.kube import client, errors, object_watch, stores
from federation.serving import model_sources, server_objects
from federation.system import tasks
from federation.telemetry import logs

_log = logs.get_logger(__name__)

RETRY_SECONDS = 60.0
"""How long after a failed watch the next one is tried."""

_KINDS = ("Deployment", "Pod")


class ServerWatch:
    """on_change: called with the name of a server whose Deployment, source or pod has changed."""

    def __init__(self, api: client.Client, namespace: str, on_change: Callable[[str], None]) -> None:
        self._api = api
        self._namespace = namespace
        self._on_change = on_change
        self._watched_kinds: set[str] = set()
        self._contents: dict[stores.Key, object] = {}
        self.is_needed = asyncio.Event()
        """Set it when the edge has a service. Until then, nothing is requested."""

    @property
    def is_complete(self) -> bool:
        """Whether each change is reported. Otherwise the caller has to poll."""
        return len(self._watched_kinds) == len(_KINDS)

    async def run(self) -> None:
        """Watch until cancelled."""
        await self.is_needed.wait()
        await tasks.together(*map(self._follow, _KINDS))

    async def _follow(self, kind: str) -> None:
        cached: object_watch.Known = {}
        has_warned = False
        try:
            while True:
                try:
                    await self._report_changes(kind, cached)
                except errors.KubernetesError as error:
                    self._watched_kinds.discard(kind)
                    if not has_warned:
                        _log.warning("model servers are polled, not watched", kind=kind, error=str(error))
                    has_warned = True
                await asyncio.sleep(RETRY_SECONDS)
        finally:
            self._watched_kinds.discard(kind)

    async def _report_changes(self, kind: str, cached: object_watch.Known) -> None:
        labels = server_objects.SERVICE_LABEL
        changes = object_watch.follow(self._api, kind, self._namespace, labels=labels, cached=cached)
        async with contextlib.aclosing(changes):
            async for change in changes:
                if change.type == object_watch.LISTED:
                    self._watched_kinds.add(kind)
                elif self._is_news(change):
                    object_labels = change.object["metadata"]["labels"]
                    self._on_change(object_labels.get(model_sources.SERVER_LABEL) or object_labels[labels])

    def _is_news(self, change: stores.Change) -> bool:
        """An annotation is none. The agent itself writes one while a quota refuses a pod."""
        key, resource = stores.key_of(change.object), change.object
        before = self._contents.pop(key, None)
        if change.type == "DELETED":
            return True
        status = {**(resource.get("status") or {}), "observedGeneration": None}
        self._contents[key] = resource["spec"], status, resource["metadata"].get("deletionTimestamp")
        return self._contents[key] != before
