"""Deletes the ConfigMap that `hanse apply` has made for an app, when its last training is deleted.

Only `hanse apply` sets the labels. So an app that a user or a GitOps tool has created stays. An owner
reference would not do: a second training can name the ConfigMap, and a restore changes the owner's uid.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping

from coordinator.models.training_view import Training
from coordinator.operator.storage import cluster_objects
from federation.kube import errors, stores
from federation.telemetry import logs

_log = logs.get_logger(__name__)

LABELS = cluster_objects.labels("app")

GRACE_SECONDS = 60.0
"""`kubectl replace --force` deletes a training and creates it a moment later, without its app."""


class UnusedApps:
    """trainings: the known FederatedTrainings."""

    def __init__(self, store: stores.Store, trainings: Mapping[stores.Key, stores.Object]) -> None:
        self._store = store
        self._trainings = trainings
        self._due: asyncio.Queue[tuple[float, stores.Key]] = asyncio.Queue()

    def on_training_deleted(self, resource: stores.Object) -> None:
        training = Training(resource)
        if name := training.app_config_map:
            due_at = asyncio.get_running_loop().time() + GRACE_SECONDS
            self._due.put_nowait((due_at, stores.Key("ConfigMap", name, training.namespace)))

    async def run(self) -> None:
        """Delete apps until cancelled. `hanse models tidy` finds those that are missed."""
        while True:
            due_at, key = await self._due.get()
            await asyncio.sleep(due_at - asyncio.get_running_loop().time())
            try:
                await self._delete_if_unused(key)
            except errors.KubernetesError as error:
                _log.warning("app not removed", name=f"{key.namespace}/{key.name}", error=str(error))

    async def _delete_if_unused(self, key: stores.Key) -> None:
        config_map = await stores.find(self._store, *key)
        if config_map is None or not LABELS.items() <= (config_map["metadata"].get("labels") or {}).items():
            return
        if any(
            training_key.namespace == key.namespace and Training(resource).app_config_map == key.name
            for training_key, resource in self._trainings.items()
        ):
            return
        with contextlib.suppress(errors.NotFound, errors.Conflict):
            await self._store.delete(*key, uid=config_map["metadata"]["uid"])
        _log.info("app of a deleted training removed", name=f"{key.namespace}/{key.name}")
