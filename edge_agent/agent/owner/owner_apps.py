"""Keeps apps in ConfigMaps, so that the owner can read them without the hub. No code of an app runs.

These are the apps that wait for an approval, and the approved ones, with which a later version is compared.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import math
from collections.abc import Awaitable, Callable, Sequence

from edge_agent.agent import kube_objects
from edge_agent.agent.clients import app_downloads
from federation.api.owner_rules import approvals
from federation.kube import client, errors
from federation.system import tasks
from federation.telemetry import logs

_log = logs.get_logger(__name__)

LABELS = kube_objects.labels("review")
RETRY_SECONDS = 10.0
MAXIMUM_BYTES = 48 * 2**20
"""Of all apps together. The hub chooses the apps, and must not be able to fill the edge's API server."""

_DIGEST = "hanse.dev/app-digest"
_SIZE = "hanse.dev/app-bytes"

Download = Callable[[str], Awaitable[bytes]]


class ReviewedApps:
    """`run` makes the ConfigMaps follow `want`."""

    def __init__(self, api: client.Client, namespace: str, maximum_bytes: int = MAXIMUM_BYTES) -> None:
        self._api = api
        self._namespace = namespace
        self._maximum_bytes = maximum_bytes
        self._waiting: tuple[str, ...] = ()
        self._approved: tuple[str, ...] = ()
        self._sizes: dict[str, int] | None = None
        """Bytes by digest of the stored apps; None until they are listed, and after an error."""
        self._without_room: set[str] = set()
        self._changed = asyncio.Event()
        self._is_told = False

    def want(self, waiting: Sequence[str], approved: Sequence[str]) -> None:
        """Take the digests of the apps. The oldest approval comes first; its app is the first to go."""
        needed_apps = tuple(waiting), tuple(approved)
        if needed_apps != (self._waiting, self._approved) or not self._is_told:
            (self._waiting, self._approved), self._is_told = needed_apps, True
            self._without_room.clear()
            self._changed.set()

    async def run(self, download: Download) -> None:
        """Run until cancelled. download: raises app_downloads.BundleNotFetched."""
        while await self._changed.wait():
            self._changed.clear()
            try:
                is_complete = await self._update(download)
            except errors.KubernetesError as error:
                _log.warning("apps not stored for review", error=str(error))
                self._sizes, is_complete = None, False
            if not is_complete:
                await tasks.at_most(RETRY_SECONDS, self._changed.wait())
                self._changed.set()

    async def _update(self, download: Download) -> bool:
        sizes = self._sizes = await self._stored() if self._sizes is None else self._sizes
        for digest in sizes.keys() - {*self._waiting, *self._approved}:
            await self._remove(digest, sizes.pop(digest))
        is_complete = True
        for digest in self._waiting:
            if digest in sizes or digest in self._without_room:
                continue
            try:
                data = await download(digest)
            except app_downloads.BundleNotFetched as error:
                _log.warning("app not fetched for review", digest=digest, error=error.message)
                is_complete = is_complete and not error.may_retry
                continue
            if await self._make_room(sizes, len(data)):
                await self._store(digest, data)
                sizes[digest] = len(data)
            else:
                _log.warning("no room to store the app for review", digest=digest)
                self._without_room.add(digest)
        return is_complete

    async def _make_room(self, sizes: dict[str, int], needed_bytes: int) -> bool:
        room = self._maximum_bytes - needed_bytes
        if sum(size for digest, size in sizes.items() if digest in self._waiting) > room:
            return False
        for digest in self._approved:
            if sum(sizes.values()) > room and digest in sizes and digest not in self._waiting:
                await self._remove(digest, sizes.pop(digest))
        return True

    async def _stored(self) -> dict[str, int]:
        """Return the complete apps, and remove the parts of others."""
        listing = await self._api.list("ConfigMap", self._namespace, labels=kube_objects.selector(LABELS))
        names = {item["metadata"]["name"] for item in listing.items}
        sizes = {}
        for item in listing.items:
            annotations = item["metadata"].get("annotations") or {}
            digest, size = annotations.get(_DIGEST, ""), annotations.get(_SIZE, "")
            if size.isdecimal() and len(size) < 10 and names.issuperset(_part_names(digest, int(size))):
                sizes[digest] = int(size)
            else:
                await self._delete(item["metadata"]["name"])
        return sizes

    async def _store(self, digest: str, data: bytes) -> None:
        """The first part is written last, so a reader that finds it finds all."""
        for number, name in reversed(list(enumerate(_part_names(digest, len(data))))):
            part = data[number * approvals.APP_PART_BYTES : (number + 1) * approvals.APP_PART_BYTES]
            metadata = {
                "name": name,
                "namespace": self._namespace,
                "labels": dict(LABELS),
                "annotations": {_DIGEST: digest, _SIZE: str(len(data))},
            }
            content = {"binaryData": {approvals.APP_KEY: base64.b64encode(part).decode()}, "immutable": True}
            with contextlib.suppress(errors.AlreadyExists):
                await self._api.create(
                    {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, **content}
                )

    async def _remove(self, digest: str, size_bytes: int) -> None:
        for name in _part_names(digest, size_bytes):
            await self._delete(name)

    async def _delete(self, name: str) -> None:
        with contextlib.suppress(errors.NotFound):
            await self._api.delete("ConfigMap", name, self._namespace)


def _part_names(digest: str, size_bytes: int) -> list[str]:
    count = math.ceil(size_bytes / approvals.APP_PART_BYTES)
    return [approvals.app_part_name(digest, number) for number in range(count)]
