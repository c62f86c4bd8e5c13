"""Keeps the objects of one model server as planned, and finds its state. Hub and edge agent share it.

The caller chooses the model and describes the objects. It calls `reconcile` at least once a minute, also
while the server is ready, because nothing watches the objects around the pods. All methods raise
KubernetesError.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Mapping, Sequence

from federation.api import sentences
from federation.api.statuses import conditions, reasons, server_pods
from federation.kube import client, errors, stores
from federation.serving import deployments, model_sources, rollouts, server_objects, source_scaling
from federation.telemetry import logs

_log = logs.get_logger(__name__)

FULL_CHECK_SECONDS = 30.0
"""After how long a call checks all objects again, because others may have changed or deleted them."""
_CHECKED_KINDS = ("Deployment", "Service", "NetworkPolicy")
"""These decide who gets an answer, so each call reads them."""

Progress = conditions.Progress
Reason = reasons.ModelServiceReason


@dataclasses.dataclass(frozen=True)
class Part:
    """A Deployment that must answer with `minimum` pods. title: for messages, such as `version 20`."""

    name: str
    minimum: int
    title: str


@dataclasses.dataclass(frozen=True)
class Plan:
    """What should run.

    build: returns the objects in the order of their application. It gets the IP addresses of their Services
        by name, and whether older pods must stop at once. It leaves out objects that need a missing address.
    parts: the steps, and last the model's own pods.
    shared: objects that the pods need, and that others use too. They are never deleted.
    absent: objects that must not exist.
    """

    build: Callable[[Mapping[str, str], bool], list[client.Object]]
    parts: Sequence[Part]
    tls_secret: str | None = None
    shared: Sequence[client.Object] = ()
    absent: Sequence[stores.Key] = ()


@dataclasses.dataclass(frozen=True)
class Outcome:
    """is_applied: False if an object was refused, so that the earlier pods stay.

    replicas: how many pods answer, with any version. uses_tls: all of them use TLS.
    version: that of the oldest ready pod; empty without one.
    pod_versions: those of all its pods, ready or not, and of the pods that it is about to start.
    """

    state: server_pods.State
    is_applied: bool
    replicas: int
    uses_tls: bool
    version: str
    pod_versions: frozenset[str]


@dataclasses.dataclass
class _Applied:
    """The manifests that were applied last, and the API server's answers to them.

    is_intact: as far as is known, the objects are still as they were applied.
    checked_at: when all of them were last applied or checked.
    """

    manifests: list[client.Object] = dataclasses.field(default_factory=list)
    is_intact: bool = False
    checked_at: float = 0.0
    objects: dict[stores.Key, client.Object] = dataclasses.field(default_factory=dict)
    is_pruned: bool = False

    @property
    def addresses(self) -> dict[str, str]:
        services = {key.name: stored for key, stored in self.objects.items() if key.kind == "Service"}
        return {name: stored["spec"].get("clusterIP") or "" for name, stored in services.items()}


class ServerReconciler:
    """One model server with its steps and sources. clock: Unix seconds."""

    def __init__(self, api: stores.Store, namespace: str, name: str, clock: Callable[[], float]) -> None:
        self._api = api
        self._namespace = namespace
        self._name = name
        self._clock = clock
        self._applied = _Applied()
        self._last_plan: Plan | None = None
        self._is_stopped = False

    async def reconcile(self, plan: Plan) -> Outcome:
        self._is_stopped = False
        # 1. The pods that exist need their sources, also if the plan is refused.
        pods = await deployments.list_pods(self._api, self._namespace, self._name)
        sources = await self._scale_sources(pods)
        replica_limit = model_sources.limit_replicas(pods) if sources.lacks_quota else None
        has_plain = plan.tls_secret is not None and server_objects.has_plain_pods(pods)

        # 2. Apply what is new, changed or deleted.
        deleted = await self._check_objects(plan)
        refusal = await self._try_apply(plan, replica_limit, stops_older_pods=has_plain)

        # 3. Find the state.
        state = refusal or await self._read_state(plan.parts, sources.fault)
        if refusal is None and plan.tls_secret is not None:
            state = server_objects.state_with_tls(state, plan.tls_secret, has_plain=has_plain)
        if deleted and state.progress is Progress.READY:
            message = f"{deleted[0].kind} {deleted[0].name} was deleted, and is created again."
            state = server_pods.State(Progress.RECONCILING, Reason.REPAIRING, message)

        # 4. Once no older pod is left, nothing needs a removed step or an earlier source.
        if state.progress is Progress.READY and not self._applied.is_pruned:
            await self._prune({manifest["metadata"]["name"] for manifest in self._applied.manifests})
            self._applied.is_pruned = True

        deployment = await stores.find(self._api, "Deployment", self._name, self._namespace) or {}
        versions = rollouts.list_ready_versions(pods)
        if state.progress is Progress.READY and deployment:  # the list of pods is a moment older
            versions = [rollouts.read_version(deployment["spec"]["template"])]
        elif advice := rollouts.advise_on_room(deployment, pods, source_lacks_quota=sources.lacks_quota):
            state = dataclasses.replace(state, message=f"{state.message} {advice}")
        if len(versions) > 1:
            message = f"{state.message} Versions {' and '.join(versions)} answer side by side."
            state = dataclasses.replace(state, message=message)
        return Outcome(
            state,
            is_applied=refusal is None,
            replicas=(deployment.get("status") or {}).get("availableReplicas") or 0,
            uses_tls=plan.tls_secret is not None and not has_plain,
            version=next(iter(versions), ""),
            pod_versions=rollouts.list_used_versions(deployment, pods),
        )

    async def maintain(self) -> tuple[str, frozenset[str]]:
        """Keep what runs, while the caller has no valid plan. Return `version` and `pod_versions`."""
        if self._last_plan is not None:
            outcome = await self.reconcile(self._last_plan)
            return outcome.version, outcome.pod_versions
        pods = await deployments.list_pods(self._api, self._namespace, self._name)
        await self._scale_sources(pods)
        return next(iter(rollouts.list_ready_versions(pods)), ""), rollouts.list_used_versions({}, pods)

    async def stop(self, absent: Sequence[stores.Key] = ()) -> None:
        """End all pods. The Service keeps its address, and its NetworkPolicy guards the pods that end."""
        if self._is_stopped:
            return
        self._applied, self._last_plan = _Applied(), None
        await deployments.remove(self._api, self._namespace, self._name, server_objects.POD_KINDS)
        await deployments.delete(self._api, absent)
        await self._prune({self._name})
        self._is_stopped = True

    async def remove(self, absent: Sequence[stores.Key] = ()) -> None:
        await self.stop(absent)
        await deployments.remove(self._api, self._namespace, self._name, server_objects.KINDS)

    async def _scale_sources(self, pods: Sequence[client.Object]) -> source_scaling.SourcesState:
        return await source_scaling.scale_sources(self._api, self._namespace, self._name, pods, self._clock())

    async def _check_objects(self, plan: Plan) -> list[stores.Key]:
        """Return the deleted objects of _CHECKED_KINDS. If any object has changed, all are applied again."""
        applied, deleted = self._applied, []
        for key in map(stores.key_of, applied.manifests):
            if key.kind not in _CHECKED_KINDS:
                continue
            stored = await stores.find(self._api, *key)
            if stored is None or "deletionTimestamp" in stored["metadata"]:
                _log.warning("object of a model server deleted", kind=key.kind, name=key.name)
                deleted.append(key)
            if not _is_unchanged(stored, applied.objects[key]):
                applied.is_intact = False
        if applied.is_intact and abs(self._clock() - applied.checked_at) >= FULL_CHECK_SECONDS:
            applied.is_intact = await self._check_other_objects(plan)
            applied.checked_at = self._clock()
        return deleted

    async def _check_other_objects(self, plan: Plan) -> bool:
        """Return whether the objects of the other kinds are as they were applied, with one request each."""
        try:
            await self._apply_others(plan)
            for manifest in self._applied.manifests:
                key = stores.key_of(manifest)
                if key.kind == "Secret":  # a hub may not read it
                    await deployments.apply(self._api, manifest)
                elif key.kind not in _CHECKED_KINDS:
                    stored = await stores.find(self._api, *key)
                    if not _is_unchanged(stored, self._applied.objects[key]):
                        return False
        except (errors.Invalid, errors.Forbidden, errors.Conflict):
            return False  # applying all objects either works or gives the state with the cause
        return True

    async def _try_apply(
        self, plan: Plan, replica_limit: int | None, *, stops_older_pods: bool
    ) -> server_pods.State | None:
        """Apply the plan. Return why an object was refused, or None."""
        try:
            for _ in range(2):  # the model's pods need the addresses of their steps and their source
                manifests = plan.build(self._applied.addresses, stops_older_pods)
                if replica_limit is not None:
                    manifests = server_objects.with_replicas(manifests, self._name, replica_limit)
                if manifests == self._applied.manifests and self._applied.is_intact:
                    break
                await self._apply(plan, manifests)
        except deployments.NameTakenError as error:
            return server_pods.State(Progress.STALLED, Reason.NAME_TAKEN, str(error))
        except (errors.Invalid, errors.Forbidden, errors.Conflict) as error:
            message = sentences.sentence(f"The API server rejects an object of the service: {error}")
            return server_pods.State(Progress.STALLED, Reason.NOT_ADMITTED, message)
        self._last_plan = plan
        return None

    async def _apply(self, plan: Plan, manifests: list[client.Object]) -> None:
        self._applied.is_intact = False  # any of the requests may fail
        for manifest in manifests:
            await deployments.check_name(self._api, manifest)
        await self._apply_others(plan)
        objects = {
            stores.key_of(manifest): await deployments.apply(self._api, manifest) for manifest in manifests
        }
        if manifests != self._applied.manifests:
            _log.info("model service applied", namespace=self._namespace, name=self._name)
        self._applied = _Applied(manifests, is_intact=True, checked_at=self._clock(), objects=objects)

    async def _apply_others(self, plan: Plan) -> None:
        for manifest in plan.shared:
            await self._api.apply(manifest)
        await deployments.delete(self._api, plan.absent)

    async def _read_state(self, parts: Sequence[Part], source_fault: str) -> server_pods.State:
        """Return the state of the first part that is not ready, or else of the last one."""
        for part in parts:
            deployment = await self._api.get("Deployment", part.name, self._namespace)
            state = server_pods.of_pods(deployment, part.minimum, part.title, "")
            if state.progress is Progress.READY:
                continue
            await deployments.retry_refused_pods(self._api, deployment, self._clock())
            pods = await deployments.list_pods(self._api, self._namespace, part.name)
            # A server without a source fails too, but only its source has the cause.
            fault = source_fault or server_pods.fault_of(pods)
            state = server_pods.of_pods(deployment, part.minimum, part.title, fault)
            if any(map(model_sources.has_timed_out, model_sources.starting(pods))):
                return dataclasses.replace(state, progress=Progress.STALLED)
            return state
        return state

    async def _prune(self, used_names: set[str]) -> None:
        """Delete the other sources and steps of this server, with the objects around them."""
        listing = await self._api.list("Deployment", self._namespace, labels=server_objects.SERVICE_LABEL)
        for deployment in listing.items:
            metadata = deployment["metadata"]
            if metadata["name"] in used_names:
                continue
            owners = {(owner["kind"], owner["name"]) for owner in metadata.get("ownerReferences") or ()}
            if metadata["labels"].get(model_sources.SERVER_LABEL) == self._name:
                await deployments.remove(self._api, self._namespace, metadata["name"], model_sources.KINDS)
            elif ("ModelService", self._name) in owners:
                await deployments.remove(self._api, self._namespace, metadata["name"], server_objects.KINDS)


def _is_unchanged(stored: client.Object | None, applied: client.Object) -> bool:
    if stored is None or stored["spec"] != applied["spec"]:
        return False
    fields = ("labels", "ownerReferences", "deletionTimestamp")
    return all(stored["metadata"].get(field) == applied["metadata"].get(field) for field in fields)
