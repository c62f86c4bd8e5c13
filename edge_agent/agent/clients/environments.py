"""Provides the environments of apps on an edge's claim for packages.

A pod builds each environment (`package_pods`). An environment that is known to be complete needs no pod
(`known_environments`).
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import re
import secrets
import time
from collections.abc import Awaitable, Callable

import pydantic

from edge_agent.agent import kube_objects
from edge_agent.agent.clients import (
    app_environments,
    client_workloads,
    environment_mounts,
    environment_turns,
    known_environments,
    package_pods,
    state_claims,
)
from edge_agent.agent.datasets import volumes
from edge_agent.packages import build_request
from federation.api import dataset as datasets
from federation.api import meta
from federation.api.statuses import reasons
from federation.apps import fetch_progress
from federation.kube import client, containers, errors
from federation.runtime import interface, pod_states
from federation.wire.messages import assignments

Reason = reasons.ClusterReason

OWNER = "edge-agent-packages"
"""The owner label of the pods. It separates them from clients."""

START_SECONDS = 300.0
"""How long a pod that does not start keeps its turn."""

_KEYS = re.compile(r"[0-9a-f]{64}( [0-9a-f]{64})*")


class Environments:
    def __init__(
        self,
        api: client.Client,
        runtime: interface.Runtime,
        settings: client_workloads.ClientSettings,
        claim: state_claims.ClaimSettings,
        served_keys: Callable[[], Awaitable[set[str]]],
    ) -> None:
        """`runtime` must be used for these pods only. claim: for the case that the owner has made none.

        served_keys: returns the keys of the environments that model servers need.
        """
        self._served_keys = served_keys
        self._api = api
        self._runtime = runtime
        self._settings = settings
        self._claim = claim
        self._turns = environment_turns.Turns()
        self._is_used = asyncio.Event()
        self._events: asyncio.Queue[interface.WorkloadEvent] = asyncio.Queue()
        self._built: dict[str, tuple[tuple[str, str, bool], str]] = {}
        """By uid: the app, the image and the GPU of an assignment, and the key of their environment."""
        self._hub_wheels: dict[str, tuple[str, ...] | None] = {}
        """By uid: what the owner's rule allowed when the environment was provided."""
        self._known = known_environments.KnownEnvironments()
        self._unchecked: set[str] = set()
        """The uids of the assignments that got their environment without a pod."""

    async def run(self) -> None:
        """Follow the pods until cancelled."""
        await self._is_used.wait()  # an edge without such apps needs no watch
        async for event in self._runtime.events():
            self._events.put_nowait(event)

    def key_of(self, assignment: assignments.Checked) -> str:
        """Return the key of an assignment's environment; empty until it is provided."""
        inputs, key = self._built.get(assignment.uid, (None, ""))
        return key if inputs == (assignment.app_digest, assignment.image, assignment.has_gpu) else ""

    def forget(self, uid: str) -> None:
        """The assignment has ended, so its environment may be removed when room is needed."""
        self._built.pop(uid, None)
        self._hub_wheels.pop(uid, None)
        self._unchecked.discard(uid)

    async def provide(
        self,
        assignment: assignments.Checked,
        prepare: Callable[[], Awaitable[package_pods.Prepared]],
        report: app_environments.Report,
        hub_wheels: app_environments.HubWheels,
    ) -> None:
        """Return when the environment is on the claim. Failures that may pass are reported and retried.

        Raises: NoEnvironment, interface.RuntimeFailure.
        """
        self._is_used.set()
        if assignment.uid in self._unchecked:  # its client starts again: somebody may have emptied the claim
            self.forget(assignment.uid)
            self._known.keep(())
        if self.key_of(assignment) and self._hub_wheels[assignment.uid] == hub_wheels():
            return

        async def attempt() -> bool:
            prepared = dataclasses.replace(await prepare(), hub_wheels=hub_wheels())
            key, ended = await self._find_or_build(assignment, prepared, report)
            if key:
                self._hub_wheels[assignment.uid] = prepared.hub_wheels
                inputs = (assignment.app_digest, assignment.image, assignment.has_gpu)
                self._built[assignment.uid] = (inputs, key)
            elif ended is not None:
                if ended.exit_code != build_request.TRY_AGAIN and not ended.disrupted:
                    raise app_environments.NoEnvironment(ended.message or _unexplained(ended))
                environment_turns.report_retry(report, ended.reason, ended.message, ended.log_tail)
            return bool(key)

        await self._turns.until_built(attempt, report)

    async def _find_or_build(
        self,
        assignment: assignments.Checked,
        prepared: package_pods.Prepared,
        report: app_environments.Report,
    ) -> tuple[str, interface.Exited | None]:
        """Return the environment's key, which is empty after a failure, and how a pod has ended."""
        try:
            claim = await self._ensure_claim()
            if not claim["spec"].get("volumeName"):  # the first pod decides on which node it will be
                prepared = dataclasses.replace(
                    prepared, binds_claim=True, near_claims=await self._claims_of(assignment.dataset)
                )
        except errors.KubernetesError as error:
            raise interface.RuntimeUnavailable(f"PVC {environment_mounts.CLAIM}: {error}") from error
        inputs = known_environments.Inputs.of(
            claim["metadata"]["uid"],
            prepared.lock,
            assignment.image,
            is_complete=assignment.evaluates is not None,
            hub_wheels=prepared.hub_wheels,
            has_gpu=assignment.has_gpu,
        )
        if key := self._known.use(inputs, time.time()):
            self._unchecked.add(assignment.uid)
            return key, None
        size = int(meta.quantity(claim["spec"]["resources"]["requests"]["storage"]))
        keys: list[str] = []
        try:
            ended = await self._run_pod(assignment, prepared, size, report)
            if ended is not None and ended.reason == build_request.BUILT and _KEYS.fullmatch(ended.message):
                keys = ended.message.split()
                self._known.add(inputs, keys[0], time.time())
        finally:
            self._known.keep(keys)  # a pod that has failed may have removed any of them
        return keys[0] if keys else "", ended

    async def _run_pod(
        self,
        assignment: assignments.Checked,
        prepared: package_pods.Prepared,
        claim_bytes: int,
        report: app_environments.Report,
    ) -> interface.Exited | None:
        """Return how the pod ended; None if it did not start in time."""
        for earlier in await self._runtime.list():  # of an earlier agent
            await self._runtime.stop(earlier.name, 0.0)
        try:
            jobs = await self._api.list(
                "Job", self._settings.namespace, labels=kube_objects.selector(client_workloads.LABELS)
            )
        except errors.KubernetesError as error:
            raise interface.RuntimeUnavailable(f"PVC {environment_mounts.CLAIM}: {error}") from error
        needed = (
            environment_mounts.mounted_keys(jobs.items)
            | await self._served_keys()
            | {key for _, key in self._built.values()}
        )
        name = f"packages-{secrets.token_hex(5)}"
        workload = package_pods.workload(
            name,
            assignment,
            prepared,
            self._settings,
            needed=needed,
            last_uses=self._known.last_uses(),
            limit_bytes=claim_bytes // 2,
        )
        report(Reason.FETCHING_PACKAGES, "checking which of the app's packages and files the edge lacks")
        try:
            await self._runtime.start(workload)
            return await self._follow(name, report)
        finally:
            await self._runtime.stop(name, 0.0)

    async def _follow(self, name: str, report: app_environments.Report) -> interface.Exited | None:
        loop = asyncio.get_running_loop()
        pod, deadline = "", loop.time() + START_SECONDS
        while pod or loop.time() < deadline:
            try:
                async with asyncio.timeout(fetch_progress.READ_SECONDS):
                    event = await self._events.get()
            except TimeoutError:
                if pod and (progress := await self._progress(pod)):
                    report(Reason.FETCHING_PACKAGES, progress)
                continue
            if event.name != name:
                continue
            if isinstance(event, interface.Exited):
                return event
            if isinstance(event, interface.Started):
                pod = event.handle
            else:
                reason = Reason(event.reason) if event.reason in reasons.CLIENT_HELD else Reason.NOT_ADMITTED
                report(reason, f"the pod that fetches the app's packages waits: {event.message}")
        return None

    async def _progress(self, pod: str) -> str:
        with contextlib.suppress(errors.KubernetesError):
            lines = await containers.log_tail(
                self._api, self._settings.namespace, pod, container=pod_states.CONTAINER, lines=1
            )
            return fetch_progress.read(lines)
        return ""

    async def _claims_of(self, dataset: str) -> tuple[str, ...]:
        """Return the claim from which a client mounts a dataset, if any. Raises: KubernetesError."""
        for manifest in (await self._api.list("EdgeDataset", self._settings.namespace)).items:
            with contextlib.suppress(pydantic.ValidationError, volumes.NotMountable, KeyError):
                if manifest["spec"]["name"] == dataset:
                    source = volumes.mount(
                        datasets.EdgeDataset.model_validate(manifest, extra="ignore")
                    ).source
                    return (source["persistentVolumeClaim"]["claimName"],)
        return ()

    async def _ensure_claim(self) -> client.Object:
        """Return the claim, and create it if it is missing. Raises: KubernetesError, RuntimeUnavailable."""
        namespace = self._settings.namespace
        try:
            claim = await self._api.get("PersistentVolumeClaim", environment_mounts.CLAIM, namespace)
        except errors.NotFound:
            metadata = {
                "name": environment_mounts.CLAIM,
                "namespace": namespace,
                "labels": {**package_pods.LABELS},
            }
            claim = await self._api.create(
                kube_objects.claim(metadata, self._claim.size, self._claim.storage_class)
            )
        if claim["metadata"].get("deletionTimestamp"):
            raise interface.RuntimeUnavailable(kube_objects.still_deleted(environment_mounts.CLAIM))
        return claim


def _unexplained(ended: interface.Exited) -> str:
    return (
        f"the pod that fetches the app's packages ended with {ended.signal or ended.exit_code}; the client's "
        "image must have python3, and this version of Hanse or a later one"
    )
