"""Writes the status of ModelServices, and an Event for each change of version."""

from __future__ import annotations

import contextlib
import datetime as dt
from collections.abc import Callable, Mapping
from typing import Any

from coordinator.operator.kube import events
from coordinator.operator.model_services.planning import served_versions
from federation.api.statuses import conditions, server_pods
from federation.kube import errors, stores
from federation.telemetry import logs

_log = logs.get_logger(__name__)

VERSION_CHANGED = "VersionChanged"
_COMPONENT = "hanse-coordinator"


class StatusWriter:
    def __init__(self, store: stores.Store, clock: Callable[[], float]) -> None:
        self._store = store
        self._clock = clock
        self._announced: dict[str, Mapping[str, str]] = {}
        """By the uid of a service, the versions that Events have named. A cached status can be older."""

    async def write(self, resource: stores.Object, state: server_pods.State, fields: dict[str, Any]) -> None:
        """Write the status with these fields, or raise KubernetesError."""
        before = resource.get("status") or {}
        generation = resource["metadata"]["generation"]
        current = conditions.common(state.progress, state.reason, state.message)
        merged = conditions.merge(before.get("conditions") or (), current, generation, self._clock())
        status = {"observedGeneration": generation, "conditions": merged, **fields}
        if versions := served_versions.read_versions(fields):
            status["versions"] = served_versions.summarise(versions)
        await self._announce(resource, versions)  # first, so that a crash loses no Event
        if status != before:
            with contextlib.suppress(errors.NotFound, errors.Conflict):  # a newer state arrives by itself
                await self._store.replace_status(
                    *stores.key_of(resource), status, stores.version_of(resource)
                )

    def forget(self, uid: str) -> None:
        self._announced.pop(uid, None)

    async def _announce(self, resource: stores.Object, versions: Mapping[str, str]) -> None:
        uid, key = resource["metadata"]["uid"], stores.key_of(resource)
        before = self._announced.get(uid, served_versions.read_versions(resource.get("status") or {}))
        for message in served_versions.describe_changes(before, versions):
            # A Recorder that is kept would overwrite an earlier change once it has written ten.
            recorder = events.Recorder(self._store, _COMPONENT, self._read_clock)
            try:
                await recorder.record(key, uid, "Normal", VERSION_CHANGED, message)
            except (errors.Forbidden, errors.Invalid) as error:
                _log.warning("event not written", name=key.name, message=message, error=str(error))
        self._announced[uid] = versions

    def _read_clock(self) -> dt.datetime:
        return dt.datetime.fromtimestamp(self._clock(), dt.UTC)
