"""Remembers which model each ModelService has chosen, outside its status.

A backup restores a service without its status. It would then take the newest model, even one that
`spec.rollout` has rejected, and `keepRounds` would delete the good one. So a ConfigMap beside the service has
the choice. The service owns it, and a backup restores it without an owner.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from typing import Any

from coordinator.operator.model_services.planning import edge_serving
from coordinator.operator.storage import cluster_objects, restored_trainings
from federation.api import service
from federation.api.statuses import reasons
from federation.kube import errors, stores
from federation.telemetry import logs

_log = logs.get_logger(__name__)

PREFIX = "hanse-served-"
KEY = "choice.json"

_FIELDS = ("model", "offered", "trial", "accepted", "beforePin")
_REPORTED_FIELDS = ("version", "baseline", "rejected", "verdicts", "reportedAt")


class ChoiceRecords:
    def __init__(self, store: stores.Store) -> None:
        self._store = store
        self._recorded: dict[str, Mapping[str, Any]] = {}
        """By the uid of a service, what its record has."""

    async def restored(self, resource: stores.Object) -> stores.Object:
        """Return the service with its recorded choice, if it has no status. Raises: KubernetesError."""
        status = resource.get("status") or {}
        if status.get("conditions"):
            return resource
        record = await stores.find(self._store, *_key_of(resource))
        if record is None:
            return resource
        owners = record["metadata"].get("ownerReferences") or ()
        if any(owner["uid"] != resource["metadata"]["uid"] for owner in owners):
            return resource  # it belongs to a deleted service, and Kubernetes is about to remove it
        return resource | {"status": status | _read(record)}

    async def keep(self, resource: stores.Object, status: Mapping[str, Any]) -> None:
        """Record the choice in a new status. Raises: KubernetesError, unless the API server refuses it."""
        uid, choice = resource["metadata"]["uid"], {name: status[name] for name in _FIELDS if name in status}
        if entries := status.get("clusters"):
            choice["clusters"] = {entry["name"]: edge_serving.read_last_version(entry) for entry in entries}
            choice["reports"] = {
                entry["name"]: {field: entry[field] for field in _REPORTED_FIELDS if field in entry}
                for entry in entries
            }
        if choice == self._recorded.get(uid, {}):
            return
        key = _key_of(resource)
        record = cluster_objects.manifest(key, "served-model")
        record["metadata"]["ownerReferences"] = [restored_trainings.owner_reference(resource)]
        try:
            await self._store.apply(record | {"data": {KEY: json.dumps(choice, sort_keys=True)}})
        except (errors.Forbidden, errors.Invalid) as error:
            _log.warning("served model not recorded for backups", name=key.name, error=str(error))
        self._recorded[uid] = choice

    def forget(self, uid: str) -> None:
        self._recorded.pop(uid, None)


def _key_of(resource: stores.Object) -> stores.Key:
    _, name, namespace = stores.key_of(resource)
    return stores.Key("ConfigMap", f"{PREFIX}{hashlib.sha256(name.encode()).hexdigest()[:16]}", namespace)


def _read(record: stores.Object) -> dict[str, Any]:
    """Return the fields of the status in a record; none if a user has damaged it."""
    try:
        choice = json.loads(record["data"][KEY])
        entries = [
            service.ServingCluster.model_validate(
                {"name": name, "state": reasons.ServingState.NOT_CONNECTED, "lastVersion": version}
                | choice.get("reports", {}).get(name, {})
                | {"restored": True}
            ).manifest()
            for name, version in choice.get("clusters", {}).items()
        ]
        return {"clusters": entries} | {
            name: service.ModelInService.model_validate(choice[name]).manifest()
            for name in _FIELDS
            if name in choice
        }
    except (AttributeError, KeyError, TypeError, ValueError):
        return {}
