"""Finds the claim with a namespace's wheels and files, and what must stay on it.

`hanse apply` uses it too, with its user's permissions.
"""

from __future__ import annotations

import base64
import platform
import sys
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from coordinator.models.training_view import KIND, Training
from coordinator.operator.planning import prerequisites
from coordinator.operator.storage import cluster_objects
from federation.api import meta
from federation.api import training as training_api
from federation.apps import bundle, layout
from federation.apps import errors as app_errors
from federation.apps import lock as locks
from federation.kube import errors, stores
from federation.telemetry import logs

if TYPE_CHECKING:
    from coordinator.operator import config

_log = logs.get_logger(__name__)


async def store_of(
    api: stores.Store,
    settings: config.CoordinatorConfig,
    namespace: str,
    spec: training_api.FederatedTrainingSpec,
) -> training_api.PackageStoreStatus | None:
    """Return where `hanse apply` uploads, and create that claim before an aggregator needs it.

    The start of the aggregator reports an unusable store, and a claim that cannot be created.
    """
    kubernetes = settings.kubernetes
    assert kubernetes is not None
    try:
        models = prerequisites.model_store(spec, kubernetes.models_claim, settings.model_store)
    except prerequisites.UnusableStoreError:
        return None
    claim = models.claim or kubernetes.models_claim
    try:
        if claim == kubernetes.models_claim:
            await cluster_objects.ensure_claim(
                api, namespace, claim, kubernetes.models_size, kubernetes.models_class
            )
    except errors.KubernetesError as error:
        _log.warning("claim not made", name=f"{namespace}/{claim}", error=str(error))
    return training_api.PackageStoreStatus(
        claim=claim,
        image=kubernetes.aggregator_image,
        processors=(platform.machine(),),
        pythons=("{}.{}".format(*sys.version_info[:2]),),
    )


def limit_bytes(claim: Mapping[str, Any]) -> int:
    """Return the size above which entries that nobody needs are removed."""
    return int(meta.quantity(claim["spec"]["resources"]["requests"]["storage"])) // 2


async def packed_app(api: stores.Store, training: Training) -> bytes | None:
    """Return what the training's ConfigMap has now. Raises: KubernetesError."""
    source = training.spec.app.source.config_map
    if source is None:
        return None
    return await cluster_objects.config_map(api, training.namespace, source.name, source.key)


async def needed(api: stores.Store, namespace: str) -> list[str] | None:
    """Return what `Store.shrink` must keep for unfinished trainings and for model services; None if that is
    not known for one of them.

    Raises: KubernetesError.
    """
    try:
        services = (await api.list("ModelService", namespace)).items
    except errors.NotFound:
        services = ()
    except errors.Forbidden:
        return None
    served = {service["spec"]["model"]["training"] for service in services}
    names = {layout.user_of(service["metadata"]["name"]) for service in services}
    for training in map(Training, (await api.list(KIND, namespace)).items):
        status = training.status.app
        if (training.has_ended and training.name not in served) or (status and not status.package_store):
            continue
        app = await packed_app(api, training)
        if status and (app is None or bundle.digest(app) != status.digest):
            return None
        names.update(_list_blobs(app))
    if services:  # a new edge may need an earlier version
        labels = cluster_objects.selector(cluster_objects.MODEL_APP)
        for config_map in (await api.list("ConfigMap", namespace, labels=labels)).items:
            packed = (config_map.get("binaryData") or {}).get(cluster_objects.MODEL_APP_KEY, "")
            names.update(_list_blobs(base64.b64decode(packed)))
    return sorted(names)


def _list_blobs(app: bytes | None) -> list[str]:
    try:
        lock = None if app is None else locks.of_bundle(app)
    except app_errors.AppError:
        return []  # the hub does not run this app either
    return [] if lock is None else [blob.sha256 for blob in lock.blobs]
