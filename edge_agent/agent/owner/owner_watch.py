"""Watches the owner's datasets and policies in the agent's namespace, checks the volumes that they name, and
writes their statuses.

While the API server is unreachable, the last known resources stay in force.
"""

from __future__ import annotations

import asyncio
import base64
import dataclasses
import datetime as dt
import pathlib
from collections.abc import Callable

from edge_agent.agent.datasets import bucket_claims, offers, volume_states
from edge_agent.agent.owner import owner_events, owner_files, owner_objects, owner_usage
from edge_agent.gate import gate_key
from edge_agent.policy import sources
from federation.api import dataset as datasets
from federation.api import policy as policies
from federation.audit import files as audit_files
from federation.kube import client, errors, object_watch
from federation.runtime import jobs, pods
from federation.system import tasks
from federation.telemetry import logs

_log = logs.get_logger(__name__)

VOLUMES_SECONDS = 10.0
"""How often to check that claims and ConfigMaps exist. Each check is a small request per dataset."""

AUDIT_SECONDS = 10.0
"""How often to read the end of the audit log. Each change is a request per policy."""

KUEUE_SECONDS = 30.0
"""How often the agent looks for a Kueue that a rule needs and the cluster lacks."""
RETRY_SECONDS = 2.0
"""Delay after a failed watch."""

KINDS = (datasets.EdgeDataset.INFO.kind, policies.EdgePolicy.INFO.kind)


class Owner:
    """The owner's datasets and policies in one namespace. `run` keeps them current."""

    def __init__(
        self,
        api: client.Client,
        namespace: str,
        *,
        buckets: bucket_claims.BucketClaims,
        now: Callable[[], dt.datetime],
    ) -> None:
        self._api = api
        self._buckets = buckets
        self._namespace = namespace
        self._now = now
        self._objects: dict[str, dict[str, client.Object]] = {}
        self._owned = owner_objects.Owned()
        self._volume_states: dict[str, volume_states.Volume] = {}
        self._declared = owner_files.Resources()
        self._usage = owner_usage.Usage()
        self._connection_error: str | None = None
        self._audit: policies.AuditStatus | None = None
        self._gate_key: str | None = None
        self.audit_storage = ""
        """Whether the audit log outlives the agent's pod, and if not, why."""
        self._ready = asyncio.Event()
        self._changed = asyncio.Event()
        self._statuses_stale = asyncio.Event()
        self._kueue_check: asyncio.TimerHandle | None = None

    async def declared(self) -> owner_files.Resources:
        """Return the current offers and policies. The first call waits until all resources have been read."""
        await self._ready.wait()
        return self._declared

    def set_usage(self, usage: owner_usage.Usage) -> None:
        """Write what waits and runs into the statuses, soon. Equal requests are listed once."""
        waiting = {
            policy: tuple({request.model_dump_json(): request for request in requests}.values())
            for policy, requests in usage.waiting.items()
        }
        usage = dataclasses.replace(usage, waiting=waiting)
        if usage != self._usage:
            self._usage = usage
            self._statuses_stale.set()

    def read_state(self) -> owner_events.OwnerState:
        return owner_events.OwnerState(self._owned, self._usage.waiting, self._usage.budgets)

    def set_connection_error(self, connection_error: str) -> None:
        """Take note of why the hub cannot see what is offered; empty: it can."""
        if connection_error != self._connection_error:
            self._connection_error = connection_error
            self._statuses_stale.set()

    async def run(self) -> None:
        """Watch until cancelled."""
        await tasks.together(
            *(self._follow(kind) for kind in KINDS),
            *(self._follow("ConfigMap", name) for name in policies.CONFIG_MAPS),
            self._check_volumes(),
            self._write_statuses(),
            self._buckets.run(self._changed.set),
        )

    async def follow_audit_log(self, gate_state_directory: pathlib.Path) -> None:
        """Publish the log's end and the gate's key in the policies' statuses until cancelled."""
        while True:
            try:
                fingerprint = await asyncio.to_thread(gate_key.fingerprint, gate_state_directory)
                if fingerprint != self._gate_key:  # the owner can replace it
                    self._gate_key = fingerprint
                    self._statuses_stale.set()
            except OSError as error:
                _log.warning("key of the gate not read", error=str(error))
            await self.read_audit_head(gate_state_directory)
            await asyncio.sleep(AUDIT_SECONDS)

    async def read_audit_head(self, gate_state_directory: pathlib.Path) -> None:
        try:
            head = await asyncio.to_thread(audit_files.head, gate_state_directory)
            end = (
                {}
                if head is None
                else {"sequence": head.sequence, "head": head.digest, "publicKey": head.public_key}
            )
            audit = policies.AuditStatus.model_validate({**end, "storage": self.audit_storage})
        except (OSError, ValueError) as error:
            _log.warning("end of the audit log not read", error=str(error))
            return
        if audit != self._audit:
            self._audit = audit
            self._statuses_stale.set()

    def _latest_audit(self, published: policies.AuditStatus | None) -> policies.AuditStatus | None:
        """A log that has become shorter must not erase the evidence of it."""
        audit = self._audit
        if audit is None or published is None:
            return audit or published
        if audit.public_key in ("", published.public_key) and audit.sequence <= published.sequence:
            return published.model_copy(update={"storage": audit.storage})
        return audit

    async def _follow(self, kind: str, name: str = "") -> None:
        """Keep the objects of a kind current, or only the one with this name."""
        fields = f"metadata.name={name}" if name else ""
        while True:
            try:
                async with object_watch.following(
                    self._api, kind, self._namespace, fields=fields
                ) as listings:
                    async for self._objects[name or kind] in listings:
                        self._read()
            except errors.KubernetesError as error:
                _log.warning("owner's objects cannot be watched", kind=kind, error=str(error))
                await asyncio.sleep(RETRY_SECONDS)

    def _read(self) -> None:
        if len(self._objects) < len(KINDS) + len(policies.CONFIG_MAPS):
            return
        before = self._owned
        self._owned = owner_objects.read(*(self._objects[kind].values() for kind in KINDS))
        for name, error in self._owned.unreadable.items():
            if name not in before.unreadable:
                _log.warning("object not readable", name=name, error=error)
        self._declare()
        self._changed.set()
        self._statuses_stale.set()

    def _declare(self) -> None:
        fresh = owner_objects.declared(self._owned, self._volume_states)
        config_maps = {
            name: self._objects[name].get(name, {}).get("data") or {} for name in policies.CONFIG_MAPS
        }
        fresh = dataclasses.replace(fresh, config_maps=config_maps)
        if fresh != self._declared:
            self._declared = fresh

    async def _check_volumes(self) -> None:
        await self._changed.wait()
        while True:
            self._changed.clear()
            objects = self._owned
            offered = [dataset for dataset in objects.datasets if dataset.name not in objects.shadowed]
            await self._buckets.prune(offered, objects.unreadable)
            current = {dataset.name: await self._volume(dataset) for dataset in objects.datasets}
            if current != self._volume_states:
                self._volume_states = current
                self._declare()
                self._statuses_stale.set()
            if not self._ready.is_set():
                _log.info("owner's objects read", datasets=len(current), policies=len(self._owned.policies))
                self._ready.set()
            await tasks.at_most(VOLUMES_SECONDS, self._changed.wait())

    async def _volume(self, dataset: datasets.EdgeDataset) -> volume_states.Volume:
        if dataset.spec.volume.s3 is not None:
            return await self._bucket(dataset)
        source = sources.describe(dataset.spec.volume)
        if source.resource is None:
            return volume_states.Volume()
        kind, name = source.resource
        title = f"dataset {dataset.spec.name} is stored in {kind} {name}"
        try:
            resource = await self._api.get(kind, name, self._namespace)
        except errors.NotFound:
            return volume_states.Volume(
                exists=False,
                message=f"{title}, which does not exist in namespace {self._namespace}; "
                "ask its owner to add it",
            )
        except errors.KubernetesError as error:
            _log.warning("volume cannot be looked at", dataset=dataset.name, error=str(error))
            return self._volume_states.get(dataset.name, volume_states.Volume())
        if resource.get("status", {}).get("phase") == "Lost":
            return volume_states.Volume(
                exists=False, message=f"{title}, which has lost its volume; ask its owner to repair it"
            )
        if kind == "PersistentVolumeClaim":
            return volume_states.Volume(exists=True, one_node=pods.is_for_one_node(resource))
        files = {name: text.encode() for name, text in (resource.get("data") or {}).items()}
        files |= {name: base64.b64decode(text) for name, text in (resource.get("binaryData") or {}).items()}
        size_bytes = sum(map(len, files.values())) or None
        return volume_states.Volume(exists=True, size_bytes=size_bytes, content=offers.digest_files(files))

    async def _bucket(self, dataset: datasets.EdgeDataset) -> volume_states.Volume:
        if dataset.name in self._owned.shadowed:
            return volume_states.Volume()
        while True:
            try:
                return await self._buckets.volume(dataset)
            except errors.KubernetesError as error:
                _log.warning("claim cannot be looked at", dataset=dataset.name, error=str(error))
            if dataset.name in self._volume_states:
                return self._volume_states[dataset.name]
            # Without an answer the dataset's state is unknown. Reporting it as missing would end the clients
            # of an earlier agent.
            await asyncio.sleep(RETRY_SECONDS)

    async def _write_statuses(self) -> None:
        await self._ready.wait()
        while True:
            await self._statuses_stale.wait()
            self._statuses_stale.clear()
            now, all_written = self._now(), True
            for dataset in self._owned.datasets:
                volume_state = self._volume_states.get(dataset.name, volume_states.Volume())
                if volume_state.exists and dataset.spec.name in self._usage.empty_datasets:
                    volume_state = volume_states.EMPTY_FOLDER
                used_by = self._usage.trainings.get(dataset.spec.name, ())
                status = owner_objects.dataset_status(
                    dataset, self._owned, volume_state, used_by, now, connection_error=self._connection_error
                )
                status = self._usage.add_to(status, dataset)
                all_written = await self._write(dataset, status) and all_written
            for policy in self._owned.policies:
                if f"EdgePolicy {policy.name}" not in self._owned.unreadable:
                    waiting = self._usage.waiting.get(policy.name, ())
                    lacks_kueue = await self._lacks_kueue_for(policy)
                    policy_status = owner_objects.policy_status(policy, now, waiting, lacks_kueue=lacks_kueue)
                    allowances = self._usage.allowances.get(policy.name) or None
                    policy_status = policy_status.model_copy(update={"allowances": allowances})
                    all_written = await self._write(policy, policy_status) and all_written
            owned = self._owned
            for resource in owned.invalid:
                why = owner_objects.invalid_status(resource, owned, now)
                all_written = await self._write(resource, why) and all_written
            if not all_written:
                asyncio.get_running_loop().call_later(RETRY_SECONDS, self._statuses_stale.set)

    async def _lacks_kueue_for(self, policy: policies.EdgePolicy) -> bool:
        if not any(rule.queue for rule in policy.spec.rules):
            return False
        try:
            if await jobs.find_kueue_kind(self._api) is not None:
                return False
        except errors.KubernetesError:  # the status cannot be written either, and that is tried again
            return False
        if self._kueue_check is not None:
            self._kueue_check.cancel()
        self._kueue_check = asyncio.get_running_loop().call_later(KUEUE_SECONDS, self._statuses_stale.set)
        return True

    async def report_leaving(self) -> None:
        """Write into the statuses that the agent has left the federation."""
        now = self._now()
        declared: tuple[owner_objects.Declared, ...] = (*self._owned.datasets, *self._owned.policies)
        for resource in declared:
            if f"{resource.kind} {resource.name}" not in self._owned.unreadable:
                await self._write(resource, owner_objects.status_after_leaving(resource, now))

    async def _write(
        self,
        resource: owner_objects.Declared,
        status: datasets.EdgeDatasetStatus | policies.EdgePolicyStatus,
    ) -> bool:
        """Write a status if it has changed. Return whether the API server has the current one."""
        if isinstance(resource, policies.EdgePolicy):
            published = resource.status.audit if resource.status else None
            status = status.model_copy(
                update={"audit": self._latest_audit(published), "gate_key": self._gate_key}
            )
        if status == resource.status:
            return True
        try:
            # An older CRD drops the fields that it lacks. If it refused them, the owner would see no request.
            await self._api.replace_status(
                resource.kind, resource.name, self._namespace, status.manifest(), is_strict=False
            )
        except errors.NotFound:
            pass  # the resource was deleted meanwhile
        except errors.KubernetesError as error:
            _log.warning("status not written", kind=resource.kind, name=resource.name, error=str(error))
            return False
        return True
