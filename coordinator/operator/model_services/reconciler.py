"""Keeps the objects and the status of each ModelService as its spec and its training's model ask.

Start reading in `ModelServices._try_reconcile`.

Like the controller of trainings it acts on the current state, never on events. Each service is checked
again from time to time, because neither a failing pod nor a deleted Service changes its Deployment. For a
settled service, `read_cache` answers these checks.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import time
from collections.abc import Callable, Collection, Mapping
from typing import Any

import pydantic

from coordinator.models import model_uses
from coordinator.operator.model_services import (
    accepted_records,
    ballot_keeper,
    choice_records,
    deleted_trainings,
    edges,
    read_cache,
    service_objects,
    status_writer,
    store_readers,
    version_registry,
)
from coordinator.operator.model_services.planning import (
    acceptance,
    edge_serving,
    served_models,
    served_versions,
)
from coordinator.operator.planning import prerequisites
from coordinator.operator.sessions import links
from coordinator.operator.storage import cluster_objects, models_in_use
from federation.api import sentences, service
from federation.api.statuses import conditions, reasons
from federation.kube import client, errors, object_watch, stores
from federation.runtime import pod_environments, pods
from federation.serving import reconciler, server_objects
from federation.telemetry import logs

_log = logs.get_logger(__name__)

KIND = "ModelService"
TRAINING = "FederatedTraining"
RECORD = "ConfigMap"
CLUSTER = "EdgeCluster"

RECHECK_SECONDS = 5.0
"""How often a service is looked at."""
RETRY_SECONDS = 5.0
"""After how long a refused or failed request is repeated."""
ABSENT_SECONDS = 60.0
"""How often to look whether the kind ModelService has been installed. Also the delay after an unexpected
error.
"""
BATCH_SECONDS_PER_EDGE = 0.003
"""For how long changes are collected after a pass, as for a training. A pass costs time and bytes for each
edge, and each edge causes passes, so without this a rollout's cost would grow with the square of the edges.
"""
RECORDS_SECONDS = 60.0
"""How often the records of accepted versions are listed, to notice those that were deleted."""

Reason = reasons.ModelServiceReason
_Key = tuple[str, str]


@dataclasses.dataclass(frozen=True)
class _HubPlan:
    runnable: service_objects.RunnableService
    settings: service_objects.ServiceSettings
    trained: served_models.Trained | None


class ModelServices:
    """The ModelServices of one hub."""

    def __init__(
        self,
        api: client.Client,
        images: prerequisites.ServerImages,
        settings: service_objects.ServiceSettings,
        clock: Callable[[], float] = time.time,
        client_image: str = "",
    ) -> None:
        """Nothing happens before `run`.

        client_image: the hub's image for clients of trainings that name none.
        """
        self._api = api
        self._reads = read_cache.ReadCache(api)
        self._settled: set[_Key] = set()
        """The services that were ready when they were last reconciled, and that no change has made due."""
        self._images = images
        self._settings = settings
        self._clock = clock
        self._assigns_users: bool | None = None
        self._services: object_watch.Known = {}
        self._deployments: object_watch.Known = {}
        self._trainings: dict[_Key, served_models.Trained] = {}
        self._listed_kinds: set[str] = set()
        self._servers: dict[str, reconciler.ServerReconciler] = {}
        """By the uid of their service."""
        self._statuses = status_writer.StatusWriter(api, clock)
        self._choices = choice_records.ChoiceRecords(api)
        self._accepted = accepted_records.AcceptedRecords(api, self._report_recorded_use)
        self._ballots = ballot_keeper.BallotKeeper(self._accepted, clock)
        self._edges = edges.Edges(api, self._ballots, client_image, clock)
        self._readers = store_readers.StoreReaders(api, self._read_settings, clock)
        self._reconciled_once: set[_Key] = set()
        """The services that were reconciled at least once. Edges get no list before all are."""
        self._due: set[_Key] = set()
        self._has_work = asyncio.Event()
        self._models_in_use: models_in_use.ModelsInUse | None = None

    def cached(self) -> Collection[client.Object]:
        return self._services.values()

    def report_use_to(self, models: models_in_use.ModelsInUse) -> None:
        """Keep the models of services from being deleted. Call it before `run`."""
        self._models_in_use = models
        models.await_services()

    def _report_use(self, change: stores.Change) -> None:
        if self._models_in_use is None:
            return
        if change.type == object_watch.LISTED:
            if {KIND, RECORD} <= self._listed_kinds:
                self._models_in_use.services_listed()
        elif change.object["kind"] == KIND:
            self._models_in_use.observe(change)

    def _report_recorded_use(self, record: stores.Key, uses: frozenset[model_uses.Use]) -> None:
        if self._models_in_use is not None:
            self._models_in_use.set_uses(record, uses)

    def use(self, agents: links.AgentLinks) -> None:
        """Serve models at edges as well, through the hub's sessions with their agents."""
        self._edges.agents = agents
        agents.on_serving = lambda _: self._notify(_has_clusters)

    async def run(self) -> None:
        """Reconcile until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._follow(KIND, self._services))
            labels = server_objects.selector()
            group.create_task(self._follow("Deployment", self._deployments, labels))
            group.create_task(self._follow_records())
            group.create_task(self._reads.run())
            group.create_task(self._loop())

    # ---- what has changed ----------------------------------------------------------------------------------

    def observe(self, change: stores.Change) -> None:
        """A training, an EdgeCluster, a service or one of its Deployments has changed."""
        resource, is_gone = change.object, change.type == "DELETED"
        if change.type == object_watch.LISTED:
            self._listed_kinds.add(resource["kind"])
        self._report_use(change)
        if change.type == object_watch.LISTED:
            self._notify(_has_clusters)
        elif resource["kind"] == TRAINING:
            self._on_training_changed(resource, is_gone=is_gone)
        elif resource["kind"] == CLUSTER:
            self._on_cluster_changed(resource, is_gone=is_gone)
        elif resource["kind"] == KIND and is_gone:
            self._edges.forget(_read_key(resource))
            self._servers.pop(resource["metadata"]["uid"], None)
            self._ballots.forget(resource["metadata"]["uid"])
            self._choices.forget(resource["metadata"]["uid"])
            self._statuses.forget(resource["metadata"]["uid"])
            self._has_work.set()
        else:
            self._due.add(_find_service_key(resource))
            self._has_work.set()

    def _on_training_changed(self, resource: Mapping[str, Any], *, is_gone: bool = False) -> None:
        """A training has changed. Only its spec, its model and its phase matter here."""
        key = _read_key(resource)
        if (
            concerned := self._edges.evaluations.observe_training(key, None if is_gone else resource)
        ) is not None:
            self._due.add(concerned)
            self._has_work.set()
            return
        current, previous = None if is_gone else served_models.trained(resource), self._trainings.get(key)
        if (
            current is not None
            and previous is not None
            and current.model == previous.model
            and not current.metrics
        ):
            # A status has only the last rounds' metrics, so keep those of a model from an earlier round.
            current = dataclasses.replace(current, metrics=previous.metrics)
        if previous == current:
            return
        if current is None:
            del self._trainings[key]
        else:
            self._trainings[key] = current
        self._notify(lambda resource: resource["spec"]["model"]["training"] == key[1], key[0])

    def _on_cluster_changed(self, resource: Mapping[str, Any], *, is_gone: bool = False) -> None:
        """An EdgeCluster has changed. Its labels, datasets and membership matter here."""
        name = str(resource["metadata"]["name"])
        previous = self._edges.clusters.pop(name, None)
        if not is_gone:
            self._edges.clusters[name] = edge_serving.read_candidate(resource)
        if is_gone or previous != self._edges.clusters[name]:
            self._notify(_has_clusters)

    def _notify(self, concerns: Callable[[client.Object], bool], namespace: str | None = None) -> None:
        for key, resource in self._services.items():
            if namespace in (None, key[0]) and concerns(resource):
                self._due.add(key)
        self._has_work.set()

    async def _follow(self, kind: str, cached: object_watch.Known, labels: str = "") -> None:
        has_warned = False
        while True:
            delay = RETRY_SECONDS
            try:
                changes = object_watch.follow(self._api, kind, labels=labels, cached=cached)
                async with contextlib.aclosing(changes) as stream:
                    async for change in stream:
                        has_warned = False
                        self.observe(change)
            except errors.KubernetesError as error:
                is_absent = isinstance(error, errors.NotFound | errors.Forbidden)
                # The API server may learn of a role a moment after the hub has started.
                delay = ABSENT_SECONDS if is_absent and has_warned else RETRY_SECONDS
                if not has_warned:
                    step = "apply Hanse's CustomResourceDefinitions and roles" if is_absent else ""
                    _log.warning("model services not followed", kind=kind, error=str(error), detail=step)
                has_warned = True
            await asyncio.sleep(delay)

    async def _follow_records(self) -> None:
        while True:
            try:
                await self._accepted.refresh()
            except errors.KubernetesError as error:
                _log.warning("model services not followed", kind=RECORD, error=str(error))
                await asyncio.sleep(RETRY_SECONDS)
                continue
            if RECORD not in self._listed_kinds:
                self.observe(stores.Change(object_watch.LISTED, {"kind": RECORD}))
            await asyncio.sleep(RECORDS_SECONDS)

    # ---- reconciling ---------------------------------------------------------------------------------------

    async def _loop(self) -> None:
        again_at: dict[_Key, float] = {}
        batched_until: dict[_Key, float] = {}
        loop = asyncio.get_running_loop()
        while True:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout_at(min(again_at.values(), default=None)):
                    await self._has_work.wait()
            self._has_work.clear()
            if not {TRAINING, CLUSTER} <= self._listed_kinds:
                continue
            again_at |= {key: batched_until.get(key, 0.0) for key in self._due}
            self._settled -= self._due
            self._due = set()
            for key in sorted(key for key, moment in again_at.items() if moment <= loop.time()):
                del again_at[key]
                batched_until.pop(key, None)
                seconds = await self._try_reconcile(key)
                if seconds is not None:
                    again_at[key] = loop.time() + seconds
                    batched_until[key] = loop.time() + BATCH_SECONDS_PER_EDGE * self._edges.count(key)
            if KIND in self._listed_kinds and self._services.keys() <= self._reconciled_once:
                self._edges.complete()

    async def _try_reconcile(self, key: _Key) -> float | None:
        """Reconcile one service. Return after how many seconds to look again without a change, or None."""
        resource, is_settled = self._services.get(key), key in self._settled
        self._settled.discard(key)
        if resource is None or "deletionTimestamp" in resource["metadata"]:
            return None
        try:
            with self._reads.reading_for(is_settled=is_settled):
                state, status = await self._reconcile(await self._choices.restored(resource))
            await self._choices.keep(resource, status)
            await self._statuses.write(resource, state, status)
        except errors.KubernetesError as error:
            _log.warning("model service not reconciled", name="/".join(key), error=str(error))
            return RETRY_SECONDS
        except Exception as error:  # one service must not end the hub for all others
            _log.warning("model service not reconciled", name="/".join(key), error=str(error), exc_info=error)
            return ABSENT_SECONDS
        if state.progress is conditions.Progress.READY:
            self._settled.add(key)
        return RECHECK_SECONDS

    async def _reconcile(self, resource: client.Object) -> tuple[served_models.State, dict[str, Any]]:
        """Apply the objects of a service. Return its state, and its status without conditions."""
        key = _read_key(resource)
        if key[0] == self._settings.hub_namespace or key[0].startswith("kube-"):
            self._reconciled_once.add(key)
            # Its pods could mount any Secret in the namespace, including the federation's CA.
            why = f"Namespace {key[0]} is not for model services. Create it in another namespace."
            return _stalled(Reason.NOT_ADMITTED, why), {}
        registry = version_registry.Registry(
            self._reads, self._readers, resource, self._trainings, self._images
        )
        try:
            spec = service.ModelServiceSpec.model_validate(resource["spec"])
        except pydantic.ValidationError:
            return await self._serve_at_hub(resource, registry)  # its status has the reason
        trained = self._trainings.get((key[0], spec.model.training))
        spec, about_mode = served_models.with_mode(spec, trained)
        await registry.load()
        resumed = await self._resume(resource, spec, trained, registry)
        if isinstance(resumed, served_models.State):
            self._reconciled_once.add(key)
            return resumed, {}
        uid = resource["metadata"]["uid"]
        if spec.rollout is None or spec.clusters is None:
            self._ballots.forget(uid, serves_unchecked=spec.rollout is None)
            before = served_models.follow_pin(spec, resumed)
        else:
            before = resumed
        state, status, has_ballot = await self._serve(resource | {"status": before}, spec, trained, registry)
        if not has_ballot:
            if "beforePin" in before:
                status["beforePin"] = before["beforePin"]
            status = acceptance.accept_at_hub(before, status, is_pinned=bool(spec.model.version))
            await self._record_accepted(resource, spec, status)
        if spec.rollout is not None and not spec.model.version:
            newest_version = None if trained is None else trained.completed_version
            if skipped := acceptance.count_skipped(before, status, newest_version):
                status["skipped"] = skipped
        used_names = {f"{use.training}.{use.version}" for use in model_uses.of(resource | {"status": status})}
        await registry.prune({*used_names, *self._ballots.list_versions(uid)})
        for note in filter(None, (registry.describe_gaps(), model_uses.describe_unknown_uses(status))):
            state = dataclasses.replace(state, message=f"{state.message} {note}")
        if about_mode and state.progress is conditions.Progress.READY:
            state = dataclasses.replace(state, message=f"{state.message} {about_mode}")
        return state, status

    async def _resume(
        self,
        resource: client.Object,
        spec: service.ModelServiceSpec,
        trained: served_models.Trained | None,
        registry: version_registry.Registry,
    ) -> dict[str, Any] | served_models.State:
        """Return the status from which to continue, or why a re-created service has to wait."""
        status: dict[str, Any] = resource.get("status") or {}
        if spec.rollout is None or trained is None or "model" in status or "offered" in status:
            return status
        record = await self._accepted.find(resource, trained)
        if record is None or (recorded := record.accepted) is None:
            return status
        if trained.model is not None:  # the store's endpoint or Secret may have changed
            newest = served_models.read_newest(recorded.training, trained)
            recorded = served_models.with_access_of(newest, recorded)
        model = await registry.complete(recorded)
        if (gap := registry.find_gap(model)) is None:
            models = dict.fromkeys(("model", "offered", "accepted"), model.manifest())
            return status | models | {"clusters": [entry.manifest() for entry in record.clusters]}
        if gap.is_pending:
            message = f"It is reading version {model.version}, which it accepted before it was re-created."
            return served_models.State(conditions.Progress.RECONCILING, Reason.READING_VERSION, message)
        if spec.model.version:
            return status
        return _stalled(
            Reason.ACCEPTED_VERSION_MISSING,
            f"The service is waiting for version {model.version}, which it accepted before it was "
            f"re-created, because newer versions may have been rejected: {gap.cause.rstrip('.')}. Restore "
            "that version, set spec.model.version, or start with the newest version by deleting the "
            f"ConfigMap {accepted_records.key_of(resource).name}.",
        )

    async def _record_accepted(
        self, resource: client.Object, spec: service.ModelServiceSpec, status: Mapping[str, Any]
    ) -> None:
        if spec.rollout is None:
            await self._accepted.delete(resource)
        elif (accepted := served_models.read_model(status, "accepted")) is not None:
            training = self._trainings.get((resource["metadata"]["namespace"], accepted.training))
            if training is not None:
                await self._accepted.keep(resource, status, training.uid)

    async def _serve(
        self,
        resource: client.Object,
        spec: service.ModelServiceSpec,
        trained: served_models.Trained | None,
        registry: version_registry.Registry,
    ) -> tuple[served_models.State, dict[str, Any], bool]:
        """Serve at the hub, at edges, or at both. Return as `_reconcile`, and whether it has a ballot."""
        key = _read_key(resource)
        if spec.clusters is None:
            self._edges.forget(key)
            self._reconciled_once.add(key)
            return *await self._serve_at_hub(resource, registry), False
        outcome = await self._edges.reconcile(resource, spec, trained, registry)
        self._reconciled_once.add(key)
        state, status = outcome.state, outcome.fields
        if spec.hub:
            at_hub, hub_fields = await self._serve_at_hub(resource, registry, outcome)
            state, status = edge_serving.both(at_hub, state), hub_fields | status
        else:
            if any(_is_owned_by(deployment, resource) for deployment in self._deployments.values()):
                await self._find_server(resource).remove()
            if (offered := served_models.read_model(status, "offered")) is not None:
                status["model"] = status["offered"]
                about_ballot = outcome.about_ballot and f"{outcome.about_ballot} {state.message}"
                state = served_models.with_rejection(state, spec, trained, offered, about_ballot)
        if outcome.about_ballot not in state.message:  # the service is not ready
            state = dataclasses.replace(state, message=f"{state.message} {outcome.about_ballot}")
        return state, status, outcome.has_ballot

    def _find_server(self, resource: client.Object) -> reconciler.ServerReconciler:
        uid = resource["metadata"]["uid"]
        if uid not in self._servers:
            self._servers[uid] = reconciler.ServerReconciler(self._reads, *_read_key(resource), self._clock)
        return self._servers[uid]

    async def _serve_at_hub(
        self,
        resource: client.Object,
        registry: version_registry.Registry,
        at_edges: edges.Outcome | None = None,
    ) -> tuple[served_models.State, dict[str, Any]]:
        """Apply the objects of a service on the hub's cluster. Return as `_reconcile`."""
        before, server = resource.get("status") or {}, self._find_server(resource)
        previous_fields = {key: before[key] for key in ("model", "url", "replicas") if key in before}
        planned = await self._plan(resource, registry, None if at_edges is None else at_edges.at_hub)
        if isinstance(planned, served_models.State):
            return planned, previous_fields | _describe_pods(resource, *await server.maintain())
        runnable = planned.runnable
        outcome = await server.reconcile(_plan_server(runnable, planned.settings))
        about_pods = _describe_pods(resource, outcome.version, outcome.pod_versions)
        if not outcome.is_applied:
            return outcome.state, previous_fields | about_pods
        scheme = "https" if outcome.uses_tls else "http"
        about_ballot = "" if at_edges is None else at_edges.about_ballot
        state = served_models.with_rejection(
            outcome.state, runnable.spec, planned.trained, runnable.model, about_ballot
        )
        return state, {
            "model": runnable.model.manifest(),
            "url": f"{scheme}://{runnable.name}.{runnable.namespace}.svc",
            "replicas": outcome.replicas,
            **about_pods,
        }

    async def _plan(
        self,
        resource: client.Object,
        registry: version_registry.Registry,
        decided: service.ModelInService | served_models.State | None,
    ) -> _HubPlan | served_models.State:
        """Return what should run on the hub's cluster, or why the spec cannot be followed.

        decided: see `edges.Outcome.at_hub`.
        """
        namespace, name = _read_key(resource)
        try:
            spec = service.ModelServiceSpec.model_validate(resource["spec"])
            earlier = served_models.read_model(resource.get("status") or {}, "model")
        except pydantic.ValidationError as error:  # another release has written it
            why = f"{error.errors()[0]['loc']}: {error.errors()[0]['msg']}"
            return _stalled(Reason.NOT_ADMITTED, f"This hub cannot read the service: {why}.")
        trained = self._trainings.get((namespace, spec.model.training))
        is_served = earlier is not None and earlier.training == spec.model.training
        if trained is None and (spec.model.store is not None or not is_served):
            trained = await deleted_trainings.trained(self._reads, namespace, spec.model)
        spec, _ = served_models.with_mode(spec, trained)
        chosen = decided or await registry.choose(spec, trained, earlier)
        if isinstance(chosen, served_models.State):
            return chosen
        image = spec.image or chosen.image or self._images.default
        steps = [step.image for step in (spec.steps.before, spec.steps.after) if step is not None]
        if not all(self._images.allows(reference) for reference in (image, *steps)):
            why = self._images.why_not("Model servers", "the image")
            return _stalled(Reason.IMAGE_NOT_ALLOWED, why)
        try:
            store = served_models.store_of(chosen)
            one_node = await cluster_objects.is_for_one_node(
                self._reads, namespace, store.claim or chosen.package_claim or ""
            )
        except prerequisites.UnusableStoreError as error:
            return _stalled(Reason.STORE_UNUSABLE, str(error))
        try:
            settings = await self._read_settings(namespace)
        except pod_environments.InvalidDefaults as error:
            return _stalled(Reason.NOT_ADMITTED, f"{error}.")
        uid = resource["metadata"]["uid"]
        runnable = service_objects.RunnableService(namespace, name, uid, spec, chosen, image, one_node)
        return _HubPlan(runnable, settings, trained)

    async def _read_settings(self, namespace: str) -> service_objects.ServiceSettings:
        """Return the settings with what only the API server knows."""
        if self._assigns_users is None:
            self._assigns_users = await self._api.serves(pods.OPENSHIFT)
        environment = await pod_environments.read(self._reads, self._settings.hub_namespace, namespace)
        platform = dataclasses.replace(
            self._settings.platform, assigns_users=self._assigns_users, environment=environment
        )
        return dataclasses.replace(self._settings, platform=platform)


def _plan_server(
    runnable: service_objects.RunnableService, settings: service_objects.ServiceSettings
) -> reconciler.Plan:
    def build(addresses: Mapping[str, str], has_plain_pods: bool) -> list[client.Object]:
        completed = dataclasses.replace(runnable, addresses=addresses, has_plain_pods=has_plain_pods)
        return service_objects.build(completed, settings)

    spec, model = runnable.spec, runnable.model
    parts = [
        reconciler.Part(runnable.name_of(name), step.replicas.minimum, f"the step {name}")
        for name, step in runnable.steps.items()
    ]
    parts.append(
        reconciler.Part(runnable.name, spec.replicas.minimum, f"version {model.version} of {model.training}")
    )
    tls_secret = None if spec.tls is None else spec.tls.secret_name
    return reconciler.Plan(
        build, parts, tls_secret, shared=[cluster_objects.build_account(runnable.namespace)]
    )


def _describe_pods(
    resource: client.Object, ready_version: str, pod_versions: Collection[str]
) -> dict[str, Any]:
    """Return the fields of the status that say which models the hub's pods have."""
    earlier_names = (resource.get("status") or {}).get("hubModels") or ()
    training = resource["spec"]["model"]["training"]
    names = served_versions.list_hub_models(earlier_names, training, pod_versions, ready_version)
    return {"hubModels": names, "hubVersion": ready_version} if ready_version else {"hubModels": names}


def _has_clusters(resource: client.Object) -> bool:
    return "clusters" in resource["spec"]


def _read_key(resource: Mapping[str, Any]) -> _Key:
    return resource["metadata"].get("namespace") or "", resource["metadata"]["name"]


def _is_owned_by(deployment: client.Object, resource: client.Object) -> bool:
    owners = deployment["metadata"].get("ownerReferences") or ()
    return any(owner["uid"] == resource["metadata"]["uid"] for owner in owners)


def _find_service_key(resource: Mapping[str, Any]) -> _Key:
    """Return the key of a ModelService, or of the one that owns this object."""
    namespace, name = _read_key(resource)
    owners = resource["metadata"].get("ownerReferences") or ()
    return namespace, next((str(owner["name"]) for owner in owners if owner["kind"] == KIND), name)


def _stalled(reason: Reason, message: str) -> served_models.State:
    return served_models.State(conditions.Progress.STALLED, reason, sentences.sentence(message))
