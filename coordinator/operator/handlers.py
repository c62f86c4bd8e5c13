"""kopf's handlers. They add no finalizer, annotation or Event to users' objects.

A handler decides nothing. It passes the change to `controllers.informer`, which runs kopf and fills `memo`.
`controllers.controller` then compares what should run with what does, so a lost or repeated event is
harmless.
"""

from __future__ import annotations

import copy
from typing import Any

import kopf

from federation.api import meta
from federation.kube import connection


@kopf.on.event(meta.GROUP, meta.VERSION, "federatedtrainings")
async def on_federated_training(event: Any, memo: Any, **_: Any) -> None:
    """A training was applied, changed or deleted. The controller plans it again."""
    memo.notify_informer(event["type"], copy.deepcopy(event["object"]))


@kopf.on.event(meta.GROUP, meta.VERSION, "edgeclusters")
async def on_edge_cluster(event: Any, memo: Any, **_: Any) -> None:
    """An edge has joined, changed or left. The controller plans the trainings that it concerns again."""
    memo.notify_informer(event["type"], copy.deepcopy(event["object"]))


@kopf.on.startup()
async def configure(settings: kopf.OperatorSettings, **_: Any) -> None:
    settings.posting.enabled = False
    settings.scanning.disabled = True
    settings.process.ultimate_exiting_timeout = None  # after a failure, kopf would kill the process


@kopf.on.login()
async def login(memo: Any, **_: Any) -> kopf.ConnectionInfo:
    """Runs again whenever the server denies the token. By then kubelet has replaced it."""
    access = await connection.access(memo.kubeconfig)
    return kopf.ConnectionInfo(
        server=access.server,
        ca_path=access.ca_file,
        certificate_path=access.certificate_file,
        private_key_path=access.key_file,
        token=access.token,
    )


@kopf.on.cleanup()
async def report_exit(memo: Any, **_: Any) -> None:
    """After a failed watch, kopf waits for the other ones. The next kopf need not wait for that."""
    memo.on_exit()
