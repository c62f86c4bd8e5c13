"""Remembers the accepted version of each ModelService beyond the service's deletion.

A GitOps tool may prune a service and apply it again. The new object would take the training's newest model,
even one that `spec.rollout` has rejected. So a ConfigMap that the *training* owns has the accepted version,
and protects it from `keepRounds`. The same goes for the versions of offline edges, which keep serving because
they do not learn of the deletion.

A service with a ballot keeps it in the same ConfigMap, under a key of its own. All methods raise
KubernetesError.
"""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

import pydantic

from coordinator.models import model_uses
from coordinator.operator.model_services.planning import ballot_records, served_models
from coordinator.operator.storage import cluster_objects
from federation.api import meta, service
from federation.api.statuses import reasons
from federation.kube import errors, stores
from federation.telemetry import logs

_log = logs.get_logger(__name__)

PREFIX, COMPONENT, KEY = "hanse-accepted-", "accepted-model", "status.json"
BALLOT_KEY = "ballot.json"
_OFFLINE_FIELDS = ("name", "state", "version", "baseline", "lastOffered", "restored", "reportedAt")


class _Record(NamedTuple):
    """Describes one ConfigMap.

    status: has only `accepted`, and in `clusters` the edges that are offline.
    training_uid: of its owner; empty if a backup has restored it without one.
    ballot: as text; empty if it has none.
    """

    status: service.ModelServiceStatus
    training_uid: str
    ballot: str = ""


class AcceptedRecords:
    """on_use: called with the key of a ConfigMap and the models that it protects, when they change."""

    def __init__(
        self, store: stores.Store, on_use: Callable[[stores.Key, frozenset[model_uses.Use]], None]
    ) -> None:
        self._store = store
        self._on_use = on_use
        self._records: dict[stores.Key, _Record] = {}

    async def refresh(self) -> None:
        """Read all records. Nothing watches them, so the hub calls this from time to time."""
        records_before = dict(self._records)
        listing = await self._store.list("ConfigMap", labels=cluster_objects.selector(COMPONENT))
        listed = {stores.key_of(config_map): _parse(config_map) for config_map in listing.items}
        for key in records_before.keys() | listed.keys():
            if self._records.get(key) is records_before.get(key):  # otherwise `keep` has written it meanwhile
                self._note(key, listed.get(key))

    async def find(
        self, resource: stores.Object, training: served_models.Trained
    ) -> service.ModelServiceStatus | None:
        """Return what a service of this name has accepted from its training, and its offline edges."""
        record = await self._read(resource, resource["spec"]["model"]["training"], training.uid)
        return None if record is None else record.status

    async def find_ballot(
        self, resource: stores.Object, training: str, training_uid: str
    ) -> ballot_records.Standing | None:
        """Return the ballot that a service of this name has recorded for this training."""
        record = await self._read(resource, training, training_uid)
        standing = None if record is None else ballot_records.from_text(record.ballot)
        if record is None or standing is None:
            return None
        # A hub that was rolled back to 0.10.0 may have stored another accepted version beside this ballot.
        return standing if standing.ballot.accepted == _read_model(record).name else None

    async def keep(self, resource: stores.Object, status: Mapping[str, Any], training_uid: str) -> None:
        """Record the new status of a service without a ballot. It has an accepted model."""
        key, record = key_of(resource), _Record(_select_fields(status), training_uid)
        try:
            await self._write(resource, record)
        except (errors.Forbidden, errors.Invalid) as error:  # it is tried again after the next refresh
            _log.warning("accepted version not recorded", name=key.name, error=str(error))
            self._note(key, record)

    async def keep_ballot(
        self, resource: stores.Object, standing: ballot_records.Standing, training_uid: str
    ) -> None:
        """Record a ballot that has an accepted version, and the offline edges in the service's status."""
        accepted = standing.models[standing.ballot.accepted].manifest()
        status = _select_fields((resource.get("status") or {}) | {"accepted": accepted})
        await self._write(resource, _Record(status, training_uid, ballot_records.to_text(standing)))

    async def _read(self, resource: stores.Object, training: str, training_uid: str) -> _Record | None:
        config_map = await stores.find(self._store, *key_of(resource))
        record = None if config_map is None else _parse(config_map)
        if record is None or _read_model(record).training != training:
            return None
        # The record of an earlier training with this name is about to be removed by Kubernetes.
        return record if record.training_uid in ("", training_uid) else None

    async def _write(self, resource: stores.Object, record: _Record) -> None:
        key = key_of(resource)
        if self._records.get(key) == record:
            return
        manifest = cluster_objects.manifest(key, COMPONENT)
        owner = {"apiVersion": meta.API_VERSION, "kind": "FederatedTraining", "uid": record.training_uid}
        manifest["metadata"]["ownerReferences"] = [owner | {"name": _read_model(record).training}]
        manifest["data"] = {
            "service": resource["metadata"]["name"],
            KEY: record.status.model_dump_json(by_alias=True, exclude_none=True),
        }
        if record.ballot:
            manifest["data"][BALLOT_KEY] = record.ballot
        await self._store.apply(manifest)
        self._note(key, record)

    async def delete(self, resource: stores.Object) -> None:
        """Delete a service's record, if it has one."""
        key = key_of(resource)
        if key in self._records:
            with contextlib.suppress(errors.NotFound):
                await self._store.delete(*key)
            self._note(key, None)

    def _note(self, key: stores.Key, record: _Record | None) -> None:
        if record is None:
            self._records.pop(key, None)
            self._on_use(key, frozenset())
            return
        self._records[key] = record
        sentence = f"ConfigMap {key.name} records it for a service"
        uses = model_uses.of_status(
            key.namespace, _read_model(record).training, record.status.manifest(), sentence
        )
        if (standing := ballot_records.from_text(record.ballot)) is not None:
            names = {*standing.models, *(seat.baseline for seat in standing.ballot.seats.values())}
            uses |= model_uses.of_names(key.namespace, names, sentence)
        self._on_use(key, uses)


def _select_fields(status: Mapping[str, Any]) -> service.ModelServiceStatus:
    offline = [
        {field: entry[field] for field in _OFFLINE_FIELDS if field in entry}
        for entry in status.get("clusters", ())
        if entry["state"] == reasons.ServingState.NOT_CONNECTED
    ]
    return service.ModelServiceStatus.model_validate({"accepted": status["accepted"], "clusters": offline})


def _read_model(record: _Record) -> service.ModelInService:
    assert record.status.accepted is not None
    return record.status.accepted


def key_of(resource: stores.Object) -> stores.Key:
    _, name, namespace = stores.key_of(resource)
    return stores.Key("ConfigMap", f"{PREFIX}{hashlib.sha256(name.encode()).hexdigest()[:16]}", namespace)


def _parse(config_map: stores.Object) -> _Record | None:
    """Return the record in a ConfigMap; None if a user has damaged it."""
    try:
        status = service.ModelServiceStatus.model_validate_json(config_map["data"][KEY], extra="ignore")
    except (KeyError, pydantic.ValidationError):
        return None
    if status.accepted is None:
        return None
    owners = config_map["metadata"].get("ownerReferences") or ()
    training_uid = next((owner["uid"] for owner in owners), "")
    return _Record(status, training_uid, config_map["data"].get(BALLOT_KEY, ""))
