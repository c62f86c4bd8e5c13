"""kopf's handlers. They add no finalizer, annotation or Event to users' objects.

A handler decides nothing. It passes the change to `controllers/informer.py`, which runs kopf, and the kind's
reconciler then compares what should run with what does. So a lost or repeated event is harmless.

    FederatedTraining   controllers/training_reconciler.py
    EdgeCluster         controllers/cluster_reconciler.py
    ModelService        model_services/reconciler.py, which has its own watch
"""

from __future__ import annotations

import copy
from collections.abc import Callable
from typing import Any

import aiohttp
import kopf

from federation.api import meta
from federation.kube import client, connection

IDLE_WORKER_SECONDS = 0.05
"""kopf has a worker for each object, which holds its last event while it waits for another. With the default
of five seconds, these workers would hold all objects that have changed in that time.
"""

_KINDS_BY_PATH = {
    f"/apis/{meta.API_VERSION}/federatedtrainings": "FederatedTraining",
    f"/apis/{meta.API_VERSION}/edgeclusters": "EdgeCluster",
}
_NO_OBJECT = "metadata.name=-"
"""A field selector that matches nothing, because no name begins with a hyphen."""


@kopf.on.event(meta.GROUP, meta.VERSION, "federatedtrainings")
async def on_federated_training(event: Any, memo: Any, **_: Any) -> None:
    """Queue a training that was applied, changed or deleted for `TrainingReconciler.reconcile`."""
    _notify(event, memo)


@kopf.on.event(meta.GROUP, meta.VERSION, "edgeclusters")
async def on_edge_cluster(event: Any, memo: Any, **_: Any) -> None:
    """Pass an edge that has joined, changed or left to `ClusterReconciler.observe`."""
    _notify(event, memo)


def _notify(event: Any, memo: Any) -> None:
    """Of an object in kopf's list, pass only the kind, because the informer then lists the store itself."""
    resource = event["object"]
    is_listed = event["type"] is None
    memo.notify_informer(event["type"], {"kind": resource["kind"]} if is_listed else copy.deepcopy(resource))


def _empty_lists(notify_informer: Callable[..., None]) -> aiohttp.ClientMiddlewareType:
    """Return a middleware with which kopf's lists have no objects, and which reports each list once.

    kopf needs only a list's resourceVersion, from which it watches. The informer lists the objects itself,
    which costs much less. If a list of a later kopf gets past this middleware, `_notify` reports it.
    """

    async def empty_list(
        request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType
    ) -> aiohttp.ClientResponse:
        kind = next((kind for path, kind in _KINDS_BY_PATH.items() if request.url.path.endswith(path)), None)
        if kind is None or "watch" in request.url.query:
            return await send(request)
        request.url = request.url.update_query(fieldSelector=_NO_OBJECT)
        response = await send(request)
        if response.ok:  # only now is the version fixed, so that the informer's list cannot be older
            notify_informer(None, {"kind": kind})
        return response

    return empty_list


@kopf.on.startup()
async def configure(settings: kopf.OperatorSettings, **_: Any) -> None:
    settings.posting.enabled = False
    settings.scanning.disabled = True
    settings.networking.request_timeout = connection.REQUEST_SECONDS
    settings.networking.connect_timeout = client.CONNECT_SECONDS
    settings.watching.server_timeout = int(max(client.WATCH_SECONDS))
    settings.watching.chunk_size = client.LIST_PAGE  # all trainings at once could exceed the memory limit
    settings.queueing.idle_timeout = IDLE_WORKER_SECONDS
    settings.process.ultimate_exiting_timeout = None  # after a failure, kopf would kill the process


@kopf.on.login()
async def login(memo: Any, **_: Any) -> kopf.AiohttpSession:
    """Give kopf its credentials. It asks again after a denial, when kubelet has replaced the token."""
    server, session = await connection.open_session(memo.kubeconfig, _empty_lists(memo.notify_informer))
    return kopf.AiohttpSession(server=server, aiohttp_session=session)


@kopf.on.cleanup()
async def report_exit(memo: Any, **_: Any) -> None:
    """Let the informer start another kopf at once. After a failed watch, this one ends only slowly."""
    memo.on_exit()
