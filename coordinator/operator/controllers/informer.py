"""Runs kopf, and reports what its `handlers` receive as complete changes, like an informer of client-go.

kopf watches, renews its watches and lists again after a gap. It does not report when a list is complete, nor
which objects were deleted during a gap. So whenever kopf lists, `Informer` lists the store once too.

kopf runs in a thread of its own, as https://docs.kopf.dev/en/stable/embedding/ recommends: at its end it
cancels every task of its event loop.

As the main program, kopf would end the hub whenever a restarting API server denies a token.
"""

from __future__ import annotations

import asyncio
import functools
import json
import logging
import pathlib
import threading
import zlib
from collections.abc import Callable, Iterable

import kopf

from coordinator.operator import handlers  # noqa: F401  (the import registers them with kopf)
from coordinator.operator.controllers import cache
from federation.kube import client, errors, object_watch, stores
from federation.system import tasks
from federation.telemetry import logs

_log = logs.get_logger(__name__)

KINDS = ("FederatedTraining", "EdgeCluster")

SETTLING_SECONDS = 0.5
"""Lists of kopf that follow each other within this time cause one list of the store."""

FIRST_LIST_SECONDS = 2.0
"""How long the first list waits for that of kopf, after which it would have to be repeated."""

RETRY_SECONDS = 5.0
STOPPING_SECONDS = 1.0

RESYNC_SECONDS = 1800.0
"""A watch on a link that a NAT has forgotten reports nothing. One list in this time finds what it missed."""

logging.getLogger("kopf").setLevel(logging.WARNING)
logging.getLogger("kopf._core.reactor.running").addFilter(
    lambda record: not record.getMessage().startswith("OS signals are ignored")  # the hub handles them
)


async def _operate(memo: kopf.Memo, stop: threading.Event) -> None:
    try:
        await kopf.operator(standalone=True, clusterwide=True, stop_flag=stop, memo=memo)
    except Exception as error:
        if not stop.is_set():  # otherwise kopf has logged it
            _log.exception("kopf failed", error=str(error))
    finally:
        memo.on_exit()


def _pack(resource: stores.Object) -> stores.Object:
    """Return a resource in a fraction of its memory. Only a deletion needs its content again."""
    metadata = resource["metadata"]
    metadata.pop("managedFields", None)
    identity = {field: metadata.get(field) for field in ("name", "namespace", "uid", "resourceVersion")}
    return {
        "kind": resource["kind"],
        "metadata": identity,
        "json": zlib.compress(json.dumps(resource).encode(), 1),
    }


def _unpack(change: stores.Change) -> stores.Change:
    return stores.Change(change.type, json.loads(zlib.decompress(change.object["json"])))


class Informer:
    """Gives its sinks the changes that `object_watch.follow` would yield, in the event loop of `run`.

    kubeconfig: None in a pod.
    """

    def __init__(
        self, store: client.Client, *sinks: Callable[[stores.Change], None], kubeconfig: pathlib.Path | None
    ) -> None:
        self._store = store
        self._sinks = sinks
        self._kubeconfig = kubeconfig
        self._caches = {kind: cache.Cache() for kind in KINDS}
        self._stale = {kind: asyncio.Event() for kind in KINDS}
        self._restart = asyncio.Event()

    async def run(self) -> None:
        """Report changes until cancelled. Restart kopf when it has ended or does not watch a kind.

        kopf ends when credentials are denied once, even if they are valid again a second later. It never
        watches a kind whose CRD did not exist when it started.
        """
        async with asyncio.TaskGroup() as group:
            for kind in KINDS:
                group.create_task(self._resync(kind))
            while True:
                await self._watch()
                await asyncio.sleep(RETRY_SECONDS)
                _log.warning("watches begin again")

    async def _watch(self) -> None:
        loop, stop = asyncio.get_running_loop(), threading.Event()

        def call(function: Callable[..., None], *arguments: object) -> None:
            if not stop.is_set():  # this kopf was replaced, or the hub no longer leads
                loop.call_soon_threadsafe(function, *arguments)

        self._restart.clear()
        memo = kopf.Memo(
            kubeconfig=self._kubeconfig,
            notify_informer=functools.partial(call, self._observe),
            on_exit=functools.partial(call, self._restart.set),
        )
        thread = threading.Thread(target=asyncio.run, args=[_operate(memo, stop)], name="kopf", daemon=True)
        thread.start()
        try:
            await self._restart.wait()
        finally:
            stop.set()
            await asyncio.to_thread(thread.join, STOPPING_SECONDS)

    def _observe(self, type_: stores.ChangeType | None, resource: stores.Object) -> None:
        if type_ is None:  # kopf has listed the kind
            self._stale[resource["kind"]].set()
        else:
            self._process(type_, resource)

    def _process(self, type_: stores.ChangeType, resource: stores.Object) -> stores.Object:
        """Report a change unless it is known. Return the resource as the cache keeps it."""
        packed = _pack(resource)
        for effect in self._caches[resource["kind"]].observe(stores.Change(type_, packed)):
            self._report(
                [stores.Change(effect.type, resource) if effect.object is packed else _unpack(effect)]
            )
        return packed

    async def _resync(self, kind: str) -> None:
        """List the kind at the start, after each list of kopf, and from time to time."""
        lacked_crd = False
        await tasks.at_most(FIRST_LIST_SECONDS, self._stale[kind].wait())
        while True:
            self._stale[kind].clear()
            try:
                # Page by page, because all trainings at once would double the memory and block the loop.
                listing = await self._store.list(kind, consume=functools.partial(self._process, "ADDED"))
            except errors.KubernetesError as error:
                lacked_crd = lacked_crd or isinstance(error, errors.NotFound)
                step = "apply Hanse's CustomResourceDefinitions" if lacked_crd else ""
                _log.warning("resources not listed", kind=kind, error=str(error), detail=step)
                await asyncio.sleep(RETRY_SECONDS)
                continue
            self._report(map(_unpack, self._caches[kind].replace(listing)))
            del listing  # or a second copy of all objects would stay until the next list
            self._report([stores.Change(object_watch.LISTED, {"kind": kind})])
            if lacked_crd:
                lacked_crd = False
                self._restart.set()
            await tasks.at_most(RESYNC_SECONDS, self._stale[kind].wait())
            await asyncio.sleep(SETTLING_SECONDS)

    def _report(self, changes: Iterable[stores.Change]) -> None:
        for change in changes:
            for sink in self._sinks:
                sink(change)
