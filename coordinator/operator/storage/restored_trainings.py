"""Lets a training continue whose object was created again from a backup.

Such an object has a new uid, and usually no status. But the journal, the clients' state and the privacy
accounts at the edges are named by the old uid. So the hub keeps a record of each training that has begun, and
gives a restored object its status from it, with the original's uid and time of creation.

Records are ConfigMaps in the hub's own namespace: a user who could choose a uid could take over the clients
of another team's training. A record contains its own uid. If that differs, the record was restored too, which
tells a restored training from one that was deleted and created again.
"""

from __future__ import annotations

import contextlib
import hashlib
import itertools
import json
from collections.abc import Mapping
from typing import Any

from coordinator.operator.kube import round_history
from coordinator.operator.planning import run_identity, runs, snapshot
from coordinator.operator.storage import cluster_objects
from federation.api import meta
from federation.api import training as training_api
from federation.kube import errors, stores
from federation.telemetry import logs

_log = logs.get_logger(__name__)

PREFIX = "hanse-training-"
_COMPONENT = "restore"

_ORIGIN = (run_identity.ORIGINAL_UID, run_identity.ORIGINAL_CREATED_AT)
"""What a restored object takes from its record. A record of version 0.5.0 lacks the time."""


class Records:
    """The records of one hub."""

    def __init__(self, store: stores.Store, hub_namespace: str) -> None:
        self._store = store
        self._namespace = hub_namespace
        self._recorded: dict[stores.Key, tuple[object, ...]] = {}
        """By training: what its record was last compared with."""
        self._deleted: set[stores.Key] = set()
        self._listed: dict[str, tuple[str, bytes]] | None = None
        """By name: the uid and the digest of each record that was listed, and has not been compared since."""

    async def reconcile(self, run: run_identity.Run) -> stores.Object | None:
        """Return the object with its new status if it was restored. Otherwise update its record.

        Raises: KubernetesError, so that the training does not start before this is known.
        """
        training, status = run.resource, run.status
        key, metadata = stores.key_of(training), training["metadata"]
        has_results = _has_results(status)
        if self.is_current(run):
            return None
        if await self._is_listed_unchanged(run):
            self._recorded[key] = _summarize(run)
            return None
        try:
            record = await stores.find(self._store, *self._key(key))
        except errors.KubernetesError:
            if has_results:  # its edges must keep their assignments
                return None
            raise
        if record is not None and _belongs_to(record, training):
            data = record["data"]
            await adopt_history(self._store, training, data["objectUid"])
            if data["originalUid"] != run.original_uid:
                saved = status.stored() if status.phase else json.loads(data["status"])
                restored = for_generation(saved, metadata["generation"])
                restored |= {key: data[key] for key in _ORIGIN if key in data}
                _log.info("training restored", training=f"{key.namespace}/{key.name}")
                return await self._store.replace_status(*key, restored, stores.version_of(training))
        if has_results or record is not None:
            try:
                await self._write(run, record)
            except errors.KubernetesError as error:
                _log.warning("training not recorded for backups", uid=run.id, error=str(error))
                if not isinstance(error, errors.Invalid | errors.Forbidden):
                    return None
        self._recorded[key] = _summarize(run)
        return None

    def is_current(self, run: run_identity.Run) -> bool:
        """Return False if `reconcile` has yet to compare or write this run's record, as after an error."""
        return self._recorded.get(stores.key_of(run.resource)) == _summarize(run)

    def on_training_deleted(self, key: stores.Key) -> None:
        self._deleted.add(key)

    async def prune(self) -> None:
        """Delete the records of deleted trainings. After an error, the next call continues."""
        with contextlib.suppress(errors.KubernetesError):
            for key in list(self._deleted):
                with contextlib.suppress(errors.NotFound):
                    await self._store.delete(*self._key(key))
                self._deleted.discard(key)
                self._recorded.pop(key, None)

    def _key(self, training: stores.Key) -> stores.Key:
        digest = hashlib.sha256(f"{training.namespace}/{training.name}".encode()).hexdigest()
        return stores.Key("ConfigMap", f"{PREFIX}{digest[:32]}", self._namespace)

    async def _write(self, run: run_identity.Run, record: stores.Object | None) -> None:
        key = stores.key_of(run.resource)
        record = record or await self._store.create(cluster_objects.manifest(self._key(key), _COMPONENT))
        data = _build_data(run, record["metadata"]["uid"])
        if data != record.get("data"):
            await self._store.patch(*self._key(key), {"data": data})

    async def _is_listed_unchanged(self, run: run_identity.Run) -> bool:
        """Return whether one list of all records shows that this run's record is up to date.

        A new leader would otherwise send a request for each ended training. Running ones do not wait for it.
        """
        if self._listed is None and snapshot.is_over(run.status):
            self._listed = {}
            with contextlib.suppress(errors.KubernetesError):
                labels = cluster_objects.selector(_COMPONENT)
                for record in (await self._store.list("ConfigMap", self._namespace, labels=labels)).items:
                    metadata = record["metadata"]
                    self._listed[metadata["name"]] = metadata["uid"], _digest(record.get("data") or {})
        listed = (self._listed or {}).pop(self._key(stores.key_of(run.resource)).name, None)
        if listed is None:
            return False
        record_uid, digest = listed
        return digest == _digest(_build_data(run, record_uid))


def _build_data(run: run_identity.Run, record_uid: str) -> dict[str, str]:
    key = stores.key_of(run.resource)
    return {
        "training": f"{key.namespace}/{key.name}",
        "recordUid": record_uid,
        "objectUid": run.object_uid,
        **run.describe_origin(),
        "specDigest": spec_digest(run.resource),
        "status": json.dumps(run.status.stored(), sort_keys=True),
    }


def _digest(data: Mapping[str, str]) -> bytes:
    return hashlib.sha256(json.dumps(data, sort_keys=True).encode()).digest()


def _has_results(status: training_api.FederatedTrainingStatus) -> bool:
    return status.started_at is not None or snapshot.is_over(status)


def _summarize(run: run_identity.Run) -> tuple[object, ...]:
    """Return the facts whose change calls for a new record."""
    phase = run.status.phase if _has_results(run.status) else ""
    return run.id, run.object_uid, run.resource["metadata"].get("generation"), phase


def _belongs_to(record: stores.Object, training: stores.Object) -> bool:
    """Whether the record is of this object, or both were restored from a backup."""
    data = record.get("data")
    if not data:  # its first write was interrupted
        return False
    is_copy = data["recordUid"] != record["metadata"]["uid"] and data["specDigest"] == spec_digest(training)
    return bool(is_copy or data["objectUid"] == training["metadata"]["uid"])


def spec_digest(training: Mapping[str, Any]) -> str:
    return runs.digest(training_api.read_spec(training["spec"])[0])


def for_generation(status: Mapping[str, Any], generation: int) -> dict[str, Any]:
    """Return a saved status for a new object, whose generations count from 1 again."""
    observed = {"observedGeneration": generation}
    return {**status, **observed, "conditions": [entry | observed for entry in status.get("conditions", ())]}


def owner_reference(owner: Mapping[str, Any]) -> dict[str, str]:
    name, uid = owner["metadata"]["name"], owner["metadata"]["uid"]
    return {"apiVersion": meta.API_VERSION, "kind": owner["kind"], "name": name, "uid": uid}


async def adopt_history(store: stores.Store, training: stores.Object, former_uid: str) -> None:
    """Move the history of rounds to the new object's uid, by which readers find it. It can be repeated."""
    namespace, owner = training["metadata"]["namespace"], owner_reference(training)
    if former_uid == owner["uid"]:
        return
    copied_keys = []
    for number in itertools.count():
        key = stores.Key("ConfigMap", round_history.part_name(former_uid, number), namespace)
        if (part := await stores.find(store, *key)) is None:
            break
        copy = cluster_objects.manifest(
            key._replace(name=round_history.part_name(owner["uid"], number)), "rounds"
        )
        copy["metadata"]["ownerReferences"] = [owner]
        await store.apply(copy | {"binaryData": part.get("binaryData") or {}})
        copied_keys.append(key)
    for key in reversed(copied_keys):
        await store.delete(*key)
