"""Copies datasets from S3 buckets to PersistentVolumeClaims, and deletes claims that no dataset needs.

For each dataset it creates a claim, starts a pod that fetches the objects, and annotates the claim when they
are complete. All progress is stored in the API server, so a restarted agent continues where the last one
stopped. Only the fetching pod mounts the owner's Secret. `buckets` builds the objects and messages, and
`edge_agent.fetch` runs in the pod.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import random
from collections.abc import Callable, Container, Iterable, Mapping
from typing import Any

from edge_agent.agent import kube_objects
from edge_agent.agent.datasets import buckets, volume_states
from federation.api import dataset as datasets
from federation.api.statuses import reasons
from federation.kube import client, errors
from federation.runtime import interface, pods
from federation.system import backoff
from federation.telemetry import logs
from federation.wire.network import addresses, name_resolution, proxies

_log = logs.get_logger(__name__)

OWNER = "edge-agent-fetch"
"""The owner label of fetching pods. It separates them from clients, which the same agent runs in the same
namespace.
"""

FIRST_RETRY_SECONDS = 10.0
LONGEST_RETRY_SECONDS = 300.0
RESOLVE_SECONDS = 5.0
STOP_GRACE_SECONDS = 1.0
"""An interrupted fetch loses nothing, so it can be stopped quickly."""

Reason = reasons.EdgeDatasetReason


@dataclasses.dataclass(frozen=True, slots=True)
class FetchSettings:
    """Settings that all fetches of one agent share."""

    namespace: str
    image: str
    node_selector: Mapping[str, str] = dataclasses.field(default_factory=dict)
    tolerations: tuple[Mapping[str, Any], ...] = ()
    environment: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """HTTPS_PROXY and NO_PROXY, as the agent has them."""


@dataclasses.dataclass(slots=True)
class _Progress:
    """What this agent knows about a fetch in addition to its claim."""

    running: bool = False
    claim_uid: str = ""
    mark: str = ""
    waiting: str = ""
    failure: str = ""
    failures: int = 0
    due: float = 0.0


class BucketClaims:
    """The claims for all datasets in buckets, in one namespace."""

    def __init__(
        self, api: client.Client, runtime: interface.Runtime, settings: FetchSettings, rng: random.Random
    ) -> None:
        """`runtime` must be used for fetches only."""
        self._api = api
        self._runtime = runtime
        self._settings = settings
        self._rng = rng
        self._progress: dict[str, _Progress] = {}
        self._used = asyncio.Event()
        self._pruned_for: frozenset[str] | None = None
        self._stopping: set[asyncio.Task[None]] = set()

    async def run(self, on_change: Callable[[], None]) -> None:
        """Follow the state of fetching pods until cancelled. `on_change` is called when a volume may have
        changed.
        """
        try:
            await self._used.wait()  # most edges have no bucket and need no watch
            async for event in self._runtime.events():
                self._handle_event(event)
                on_change()
        finally:
            for task in self._stopping:
                task.cancel()

    async def volume(self, dataset: datasets.EdgeDataset) -> volume_states.Volume:
        """Take the next step towards a complete copy, and return the volume's state.

        Raises: errors.KubernetesError if the API server does not answer.
        """
        fetch = buckets.plan_fetch(dataset)
        assert fetch is not None
        try:
            state = await self._volume(fetch)
        except (buckets.NotFetchable, errors.Forbidden) as error:
            is_forbidden = isinstance(error, errors.Forbidden)
            message = buckets.not_allowed(fetch, str(error)) if is_forbidden else str(error)
            state = volume_states.Volume(exists=False, message=message, reason=Reason.FETCH_FAILED)
        return dataclasses.replace(state, fetch=fetch.name)

    async def prune(self, offered: Iterable[datasets.EdgeDataset], unreadable: Container[str]) -> None:
        """Delete claims and stop fetches that no dataset needs. Those of invalid datasets are kept.

        Args:
            offered: The datasets that the edge offers.
            unreadable: The owner's invalid resources, as "KIND NAME".
        """
        fetches = map(buckets.plan_fetch, offered)
        needed_names = frozenset(fetch.name for fetch in fetches if fetch is not None)
        if needed_names == self._pruned_for:
            return
        for name in self._progress.keys() - needed_names:
            del self._progress[name]
        try:
            claims = await self._list("PersistentVolumeClaim", buckets.CLAIM_LABELS)
            jobs = await self._list("Job", buckets.FETCH_LABELS)
            for resource in (*jobs, *claims):
                name, of = (
                    resource["metadata"]["name"],
                    resource["metadata"]["labels"].get(buckets.DATASET_LABEL),
                )
                if name in needed_names or f"EdgeDataset {of}" in unreadable:
                    continue
                if resource["kind"] == "Job":
                    self._stop(name)
                else:
                    _log.info("claim removed", name=name, dataset=of)
                    with contextlib.suppress(errors.NotFound, errors.Conflict):
                        await self._api.delete(
                            resource["kind"], name, self._settings.namespace, uid=resource["metadata"]["uid"]
                        )
        except errors.KubernetesError as error:
            _log.warning("claims not pruned", error=str(error))
            return
        self._pruned_for = needed_names

    async def _list(self, kind: str, labels: Mapping[str, str]) -> tuple[client.Object, ...]:
        selector = kube_objects.selector(labels)
        return (await self._api.list(kind, self._settings.namespace, labels=selector)).items

    def _stop(self, name: str) -> None:
        async def work() -> None:
            try:
                await self._runtime.stop(name, STOP_GRACE_SECONDS)
            except interface.RuntimeFailure as error:
                _log.warning("fetch not ended", workload=name, error=str(error))

        self._used.set()
        task = asyncio.create_task(work())
        self._stopping.add(task)
        task.add_done_callback(self._stopping.discard)

    async def _volume(self, fetch: buckets.Fetch) -> volume_states.Volume:
        progress = self._progress.setdefault(fetch.name, _Progress())
        claim = await self._claim(fetch)
        uid = claim["metadata"]["uid"]
        if trouble := buckets.why_unusable(fetch, claim):
            if claim["metadata"].get("deletionTimestamp"):
                return volume_states.fetching(trouble)
            raise buckets.NotFetchable(trouble)
        if progress.mark and progress.claim_uid == uid and not buckets.fetched(claim):
            claim = await self._mark(fetch, uid, progress.mark)
        if words := buckets.fetched(claim):
            return volume_states.Volume(
                exists=True,
                message=words,
                one_node=pods.is_for_one_node(claim),
                checksum=buckets.read_checksum(claim),
            )
        if not progress.running and asyncio.get_running_loop().time() >= progress.due:
            await self._start(fetch, progress, uid)
        if progress.waiting:
            message = buckets.no_volume(fetch, claim, await self._warning(claim))
            return volume_states.fetching(message or buckets.waiting(fetch, progress.waiting))
        if progress.failure:
            raise buckets.NotFetchable(buckets.failed(fetch, progress.failure))
        return volume_states.fetching(buckets.being_fetched(fetch))

    async def _claim(self, fetch: buckets.Fetch) -> client.Object:
        namespace = self._settings.namespace
        try:
            return await self._api.get("PersistentVolumeClaim", fetch.name, namespace)
        except errors.NotFound:
            pass
        try:
            created = await self._api.create(buckets.claim(fetch, namespace))
        except errors.Invalid as error:  # for example an invalid size
            raise buckets.NotFetchable(buckets.not_claimed(fetch, str(error))) from error
        _log.info("claim made", name=fetch.name, dataset=fetch.dataset)
        return created

    async def _mark(self, fetch: buckets.Fetch, uid: str, mark: str) -> client.Object:
        metadata = {"uid": uid, "annotations": {buckets.FETCHED_ANNOTATION: mark}}
        return await self._api.patch(
            "PersistentVolumeClaim", fetch.name, self._settings.namespace, {"metadata": metadata}
        )

    async def _warning(self, claim: client.Object) -> str:
        """Return the cluster's last warning event about a claim that has no volume yet."""
        if (claim.get("status") or {}).get("phase") == "Bound":
            return ""
        fields = f"type=Warning,involvedObject.uid={claim['metadata']['uid']}"
        events = (await self._api.list("Event", self._settings.namespace, fields=fields)).items
        latest = max(events, key=lambda event: str(event.get("lastTimestamp") or ""), default={})
        return str(latest.get("message") or "")

    async def _start(self, fetch: buckets.Fetch, progress: _Progress, claim_uid: str) -> None:
        settings = self._settings
        proxy = proxies.choose(addresses.join(fetch.host, fetch.port), settings.environment)
        ips = await _ips(fetch.host, fetch.port)
        if proxy and not buckets.is_nearby(ips):
            ips = await _ips(*proxies.place(proxy))
        else:
            proxy = ""
        if not ips:
            raise buckets.NotFetchable(buckets.not_resolved(fetch, proxy))
        nodes = (settings.node_selector, settings.tolerations)
        workload = buckets.workload(fetch, settings.namespace, settings.image, ips, *nodes, proxy)
        self._used.set()
        progress.running, progress.claim_uid, progress.mark = True, claim_uid, ""
        try:
            await self._runtime.start(workload)
        except interface.WorkloadExists:
            return  # an earlier agent started it, and its events are received too
        except interface.RuntimeFailure as error:
            self._failed(progress, str(error))
            return
        _log.info("fetch started", workload=fetch.name, dataset=fetch.dataset, uri=fetch.volume.url)

    def _handle_event(self, event: interface.WorkloadEvent) -> None:
        progress = self._progress.get(event.name)
        if progress is None:
            return
        if isinstance(event, interface.Waiting):
            progress.waiting = event.message
            return
        progress.waiting = ""
        if isinstance(event, interface.Started):
            progress.running = True
        elif event.succeeded:
            progress.running, progress.failure, progress.failures = False, "", 0
            progress.mark = buckets.mark(event.termination_message)
            _log.info("fetch ended", workload=event.name)
        else:
            why = buckets.why_ended(event)
            _log.warning("fetch failed", workload=event.name, message=why, detail="\n".join(event.log_tail))
            self._failed(progress, why)

    def _failed(self, progress: _Progress, why: str) -> None:
        progress.running, progress.failure = False, why
        seconds = backoff.seconds(progress.failures, FIRST_RETRY_SECONDS, LONGEST_RETRY_SECONDS)
        progress.failures += 1
        progress.due = asyncio.get_running_loop().time() + seconds * self._rng.uniform(0.8, 1.2)


async def _ips(host: str, number: int) -> tuple[str, ...]:
    """Return the addresses of a host; none if its name cannot be resolved."""
    try:
        async with asyncio.timeout(RESOLVE_SECONDS):
            return await name_resolution.ips(host, number)
    except (OSError, UnicodeError):  # a timeout is an OSError
        return ()
