"""Follows the objects of one kind: every object, then its changes, without gaps."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncGenerator, AsyncIterator
from typing import Final

import structlog

from federation.kube import errors, stores

_log = structlog.get_logger(__name__)

RELIST_SECONDS = 5.0

LISTED: Final = "LISTED"
"""The type of the change that `follow` yields after each complete list."""

ByName = dict[str, stores.Object]
"""Objects by name."""


Known = dict[tuple[str, str], stores.Object]
"""Objects by namespace and name."""


async def follow(
    api: stores.Store,
    kind: str,
    namespace: str | None = None,
    *,
    labels: str = "",
    fields: str = "",
    cached: Known | None = None,
) -> AsyncGenerator[stores.Change, None]:
    """Yield every object as ADDED, then LISTED, then changes for ever. After a gap, list again.

    Invariant: the changes always add up to what the API server has. An object that was deleted during a gap
    is yielded as DELETED with its last known state.
    cached: the objects that the caller has from an earlier call, which failed. They are updated.

    Raises: KubernetesError, after the client's own retries. Once it has listed, it outlasts any outage.
    """
    objects = {} if cached is None else cached
    has_listed = False
    while True:
        try:
            listing = await api.list(kind, namespace, labels=labels, fields=fields)
        except errors.Unreachable as error:
            if not has_listed or isinstance(error, errors.AnswerTooLarge):
                raise
            _log.warning("resources not listed", kind=kind, error=str(error))
            await asyncio.sleep(RELIST_SECONDS)
            continue
        has_listed = True
        present = {_key(item): item for item in listing.items}
        for key in objects.keys() - present.keys():
            yield stores.Change("DELETED", objects.pop(key))
        for key, item in present.items():
            type_: stores.ChangeType = "MODIFIED" if key in objects else "ADDED"
            objects[key] = item
            yield stores.Change(type_, item)
        yield stores.Change(LISTED, {"kind": kind})
        watch = api.watch(kind, listing.resource_version, namespace, labels=labels, fields=fields)
        with contextlib.suppress(errors.Gone):
            async with contextlib.aclosing(watch) as changes:
                async for change in changes:
                    if change.type == "DELETED":
                        objects.pop(_key(change.object), None)
                    else:
                        objects[_key(change.object)] = change.object
                    yield change


@contextlib.asynccontextmanager
async def following(
    api: stores.Store, kind: str, namespace: str = "", *, labels: str = "", fields: str = ""
) -> AsyncIterator[AsyncIterator[ByName]]:
    """Return a stream with all objects of a kind in one namespace, now and after each change.

    The connection closes with the context. Changes that happen together may be yielded separately.
    """
    async with contextlib.aclosing(_states(api, kind, namespace, labels, fields)) as stream:
        yield stream


async def _states(
    api: stores.Store, kind: str, namespace: str, labels: str, fields: str
) -> AsyncGenerator[ByName, None]:
    objects: Known = {}
    is_listed = False
    changes = follow(api, kind, namespace, labels=labels, fields=fields, cached=objects)
    async with contextlib.aclosing(changes):
        async for change in changes:
            is_listed = is_listed or change.type == LISTED
            if is_listed:
                yield {name: obj for (_, name), obj in objects.items()}


def _key(obj: stores.Object) -> tuple[str, str]:
    return obj["metadata"].get("namespace") or "", obj["metadata"]["name"]
