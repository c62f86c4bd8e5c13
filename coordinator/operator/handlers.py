"""kopf's handlers. They add no finalizer, annotation or Event to users' objects.

A handler decides nothing. It passes the change to `controllers/informer.py`, which runs kopf, and the kind's
reconciler then compares what should run with what does. So a lost or repeated event is harmless.

    FederatedTraining   controllers/training_reconciler.py
    EdgeCluster         controllers/cluster_reconciler.py
    ModelService        model_services/reconciler.py, which has its own watch
"""

from __future__ import annotations

import copy
from typing import Any

import kopf

from federation.api import meta
from federation.kube import connection


@kopf.on.event(meta.GROUP, meta.VERSION, "federatedtrainings")
async def on_federated_training(event: Any, memo: Any, **_: Any) -> None:
    """Queue a training that was applied, changed or deleted for `TrainingReconciler.reconcile`."""
    memo.notify_informer(event["type"], copy.deepcopy(event["object"]))


@kopf.on.event(meta.GROUP, meta.VERSION, "edgeclusters")
async def on_edge_cluster(event: Any, memo: Any, **_: Any) -> None:
    """Pass an edge that has joined, changed or left to `ClusterReconciler.observe`."""
    memo.notify_informer(event["type"], copy.deepcopy(event["object"]))


@kopf.on.startup()
async def configure(settings: kopf.OperatorSettings, **_: Any) -> None:
    settings.posting.enabled = False
    settings.scanning.disabled = True
    settings.process.ultimate_exiting_timeout = None  # after a failure, kopf would kill the process


@kopf.on.login()
async def login(memo: Any, **_: Any) -> kopf.ConnectionInfo:
    """Give kopf its credentials. It asks again after a denial, when kubelet has replaced the token."""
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
    """Let the informer start another kopf at once. After a failed watch, this one ends only slowly."""
    memo.on_exit()
