"""Applies the pods that answer requests at this edge, and reports their state to the hub.

Like the hub's controllers it acts on the current state. What it must know after a restart is in an annotation
of each service's claim. So model servers keep running, and the owner's policy applies, while the hub is
unreachable.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import datetime as dt
import pathlib
from collections.abc import Awaitable, Callable, Mapping, Sequence

from edge_agent.agent import kube_objects
from edge_agent.agent.clients import client_workloads, state_claims
from edge_agent.agent.owner import owner_files
from edge_agent.agent.serving import (
    bookkeeping,
    choice,
    claim_layout,
    concealment,
    kept_versions,
    schedule,
    server_pods,
    server_watch,
)
from edge_agent.client import config as client_config
from edge_agent.policy import decision, kept_approvals
from federation.api.statuses import conditions, kept_models, reasons
from federation.kube import client, errors, stores
from federation.runtime import interface, pod_environments
from federation.runtime import pods as runtime_pods
from federation.serving import deployments, reconciler
from federation.system import tasks
from federation.telemetry import logs
from federation.wire.messages import assignments, served_models

_log = logs.get_logger(__name__)

POLL_SECONDS = 1.0
"""How often the owner's policies are compared."""
DECISION_SECONDS = 5.0
"""How often the owner's rules are applied again, because an approval expires without any change."""
RETRY_SECONDS = 2.0

RECORD_ANNOTATION = "hanse.dev/served-model"
LABELS = kube_objects.labels("served-models")
"""Labels of the claims with stored models, and of no other objects."""

_NAME_TAKEN = "at this edge, another service has the name of its objects; give the service another name"

State = reasons.ServingState
_Key = tuple[str, str]
_STATES = {
    conditions.Progress.READY: State.SERVING,
    conditions.Progress.RECONCILING: State.STARTING,
    conditions.Progress.STALLED: State.FAILED,
}


@dataclasses.dataclass(slots=True)
class _Server:
    """What is known of one service."""

    record: choice.Record
    objects: reconciler.ServerReconciler
    saved: str = ""
    """The record on the claim; empty without a claim."""
    status: served_models.Status | None = None
    answers: bool = False
    """Whether a pod was available when the Deployment was last read."""
    version: str = ""
    """That of its ready pods."""
    logged_message: str = ""
    has_changed: bool = True
    """Whether the hub, a client or Kubernetes has changed something since the last reconcile began."""
    changed_at: float = 0.0
    reconciled_at: float = 0.0
    state: State = State.STARTING
    """The result of the last reconcile. Under an egress policy, `status` may be older."""
    permissions: tuple[bool, ...] = ()
    """Which of its models the owner allowed at the last reconcile."""
    decided: tuple[served_models.ServedModel, decision.Decision] | None = None
    pace: concealment.Pace = dataclasses.field(default_factory=concealment.Pace)


class ModelServers:
    """Runs the model servers of one edge.

    claims: size and class of the claims. declared: the owner's resources.
    """

    def __init__(
        self,
        api: client.Client,
        settings: client_workloads.ClientSettings,
        platform: runtime_pods.Platform,
        claims: state_claims.ClaimSettings,
        declared: Callable[[], Awaitable[owner_files.Resources]],
        now: Callable[[], dt.datetime],
    ) -> None:
        self._api = api
        self._settings = settings
        self._platform = platform
        self._claims = claims
        self._declared = declared
        self._now = now
        self._servers: dict[_Key, _Server] = {}
        self._listed: frozenset[_Key] | None = None
        """The services in the hub's last list; None before the first."""
        self._changed = asyncio.Event()
        self._lock = asyncio.Lock()
        self._is_restored = asyncio.Event()
        self._is_platform_known = False
        self._watch = server_watch.ServerWatch(api, settings.namespace, self._on_objects_changed)

    # ---- what the hub and the clients say ------------------------------------------------------------------

    def wanted(self, hub: str, models: Sequence[served_models.ServedModel]) -> None:
        """The hub's complete list of models to serve."""
        self._listed = frozenset(model.key for model in models)
        for model in models:
            server = self._servers.get(model.key)
            if server is None:
                self._servers[model.key] = self._create_server(choice.Record(hub, model))
            elif (server.record.hub, server.record.wanted) != (hub, model):
                server.record = bookkeeping.note_request(server.record, hub, model)
                server.has_changed = True
        self._changed.set()

    async def kept_model(
        self,
        assignment: assignments.Assignment,
        environment_key: str,
        *,
        is_filtered: bool,
        has_personal_state: bool = False,
    ) -> tuple[client_workloads.ModelAccess, client_config.KeptModel] | None:
        """Return the mounts of a client that evaluates a model, and what it should store there. None if the
        client only takes part in a training, or if this edge does not serve the model any more.

        environment_key: of the client; empty if its app brings nothing.
        has_personal_state: its app has `personal-state`.

        Raises: interface.RuntimeFailure; RuntimeUnavailable may be retried.
        """
        evaluated = assignment.evaluates
        if evaluated is not None:
            await self._is_restored.wait()  # until then, another service's claim could pass for this one's
        server = None if evaluated is None else self._servers.get((assignment.namespace, evaluated.service))
        if evaluated is None or server is None:
            return None
        name = f"{evaluated.training}.{evaluated.version}"
        async with self._lock:
            if not self._has_its_name(server):
                raise interface.RuntimeFailure(_NAME_TAKEN)
            version = server.record.wanted.find_version(name)
            if version is not None and version.code_digest != bookkeeping.digest_code(assignment):
                raise interface.RuntimeFailure(
                    f"version {evaluated.version} has another app or run config than this evaluation; delete "
                    "the evaluation, and the hub starts the right one"
                )
            if has_personal_state and assignment.dataset != server.record.wanted.dataset:
                raise interface.RuntimeFailure(
                    f"the service uses the dataset {server.record.wanted.dataset}, so its state cannot be "
                    f"fitted on {assignment.dataset}; delete the evaluation, and the hub starts the right one"
                )
            try:
                await self._check_claim(server)
            except errors.KubernetesError as error:
                raise interface.RuntimeUnavailable(f"the model cannot be stored: {error}") from error
            record = claim_layout.make_room(server.record, name, server.version)
            record = bookkeeping.note_app(record, name, has_personal_state=has_personal_state)
            of_others = record.stored.keys() - {name}
            environments = {
                key: environment for key, environment in record.environments.items() if key in of_others
            }
            if environment_key and assignment.packages is not None:
                environments[name] = choice.Environment(environment_key, assignment.packages)
            record = dataclasses.replace(
                record,
                environments=environments,
                is_filtered=is_filtered or server.record.is_filtered,
                datasets=tuple(sorted({*server.record.datasets, assignment.dataset})),
            )
            if record.is_filtered and len(record.datasets) > 1:
                # An app could carry rows on the claim to the dataset whose rule releases more.
                raise interface.RuntimeFailure(
                    "under an egress policy, the models of one service stay with one dataset; create "
                    f"another ModelService for {assignment.dataset}"
                )
            server.record = record
            try:
                await self._ensure_claim(server)
            except errors.KubernetesError as error:
                raise interface.RuntimeUnavailable(f"the model cannot be stored: {error}") from error
        rule, is_baseline = record.wanted.rule, name == record.baseline
        kept_model = client_config.KeptModel(
            directory=pathlib.Path(client_workloads.MODELS),
            name=name,
            training=f"{assignment.namespace}/{evaluated.training}",
            is_stored=bookkeeping.is_stored(record, name),
            beside=choice.name_of(record.wanted) if is_baseline else record.baseline or record.serves,
            has_same_code=not is_baseline and bookkeeping.has_baselines_code(record, assignment),
            metric="" if rule is None else rule.metric,
            has_personal_state=has_personal_state,
        )
        access = claim_layout.plan_access(
            record,
            _claim_of(record),
            name,
            is_stored=kept_model.is_stored,
            reads_baseline=bool(record.baseline and kept_model.metric and kept_model.has_same_code),
        )
        return access, kept_model

    async def evaluated(
        self, assignment: assignments.Assignment, last_words: str, *, is_filtered: bool
    ) -> None:
        """A client that evaluated a model has ended."""
        evaluated, report = assignment.evaluates, kept_models.from_words(last_words)
        if evaluated is None or report is None:
            return
        texts, stored = report
        await self._is_restored.wait()
        async with self._lock:
            server = self._servers.get((assignment.namespace, evaluated.service))
            if server is None or not server.saved:  # without a claim, the client's files are gone
                return
            name = f"{evaluated.training}.{evaluated.version}"
            record = bookkeeping.note_evaluation(server.record, name, assignment, texts, stored)
            server.record = dataclasses.replace(record, is_filtered=is_filtered or record.is_filtered)
            server.has_changed = True
        _log.info("model stored", name=evaluated.service, version=evaluated.version)
        self._changed.set()

    def find_kept_rules(self, assignment: assignments.Assignment) -> kept_approvals.RuleNames:
        """Return the rules under which an assignment needs no approval, as it evaluates a kept version."""
        evaluated = assignment.evaluates
        server = None if evaluated is None else self._servers.get((assignment.namespace, evaluated.service))
        if evaluated is None or server is None:
            return ()
        name = f"{evaluated.training}.{evaluated.version}"
        return kept_versions.find_kept_rules(server.record, name, assignment)

    async def environment_keys(self) -> set[str]:
        """Return the keys of the environments that stored models need, once `run` knows them."""
        await self._is_restored.wait()
        records = [server.record for server in self._servers.values()]
        return {environment.key for record in records for environment in record.environments.values()}

    async def has_models(self) -> bool:
        """Return whether any service has a stored model, once `run` knows that."""
        await self._is_restored.wait()
        return any(server.record.stored for server in self._servers.values())

    def decisions(self) -> list[tuple[served_models.ServedModel, decision.Decision]]:
        """Return the policy's last decision about each model that the hub wants."""
        return [server.decided for server in self._servers.values() if server.decided is not None]

    def list_serving_requests(self, declared: owner_files.Resources) -> list[decision.Request]:
        """Return what the owner's policy must allow for the chosen models to keep serving."""
        records = (server.record for server in self._servers.values())
        return [self._request(record, record.serves, declared) for record in records if record.serves]

    def statuses(self) -> dict[_Key, served_models.Status]:
        """Return the last status of each service, for a new session with the hub."""
        return {key: server.status for key, server in self._servers.items() if server.status is not None}

    # ---- what should run -----------------------------------------------------------------------------------

    async def run(self, on_status: Callable[[_Key, served_models.Status], None]) -> None:
        """Keep the pods as the hub and the owner want them until cancelled.

        on_status: called with the key of a service and its status, when that has changed.
        """
        await tasks.together(self._watch.run(), self._keep_servers(on_status))

    def _on_objects_changed(self, name: str) -> None:
        for key, server in self._servers.items():
            if server_pods.name_of(*key) == name:
                server.has_changed = True
                self._changed.set()

    async def _keep_servers(self, on_status: Callable[[_Key, served_models.Status], None]) -> None:
        loop = asyncio.get_running_loop()
        last_declared: object = None
        decided_at = loop.time()
        while True:
            await tasks.at_most(POLL_SECONDS, self._changed.wait())
            self._changed.clear()
            declared = await self._declared()
            try:
                if not self._is_restored.is_set():
                    await self._restore()
                for key in self._unwanted():
                    await self._remove(key)
            except errors.KubernetesError as error:
                _log.warning("model servers not changed", error=str(error))
                await asyncio.sleep(RETRY_SECONDS)
                continue
            owners_part = (declared.policies, declared.config_maps, declared.offers)
            is_edited, last_declared = owners_part != last_declared, owners_part
            if decides_again := loop.time() >= decided_at + DECISION_SECONDS:
                decided_at = loop.time()
            for key, server in tuple(self._servers.items()):
                if is_edited or (
                    decides_again and self._list_permissions(server.record, declared) != server.permissions
                ):
                    server.has_changed = True
                if self._is_due(server, loop.time()):
                    if server.has_changed:
                        server.has_changed, server.changed_at = False, loop.time()
                    status = await self._try_reconcile(server, declared)
                    server.state, server.reconciled_at = status.state, loop.time()
                    is_filtered = self._is_filtered(server.record, declared)
                    public_status = concealment.without_details(status) if is_filtered else status
                    if public_status != server.status and (not is_filtered or server.pace.take(loop.time())):
                        server.status = public_status
                        on_status(key, public_status)

    def _is_due(self, server: _Server, now: float) -> bool:
        unchanged_seconds = server.reconciled_at - server.changed_at
        delay = schedule.compute_delay(server.state, unchanged_seconds, is_watched=self._watch.is_complete)
        return server.has_changed or now >= server.reconciled_at + delay

    def _list_permissions(self, record: choice.Record, declared: owner_files.Resources) -> tuple[bool, ...]:
        """Return whether the owner now allows each model that has a role. This needs no API request."""
        requests = [self._request(record, name, declared) for name in (record.serves, record.baseline)]
        for model in filter(None, (record.wanted, record.wanted.trial)):
            requests.append(self._request_wanted(dataclasses.replace(record, wanted=model), declared))
        return tuple(
            isinstance(declared.decide(request, self._now()), decision.Allowed) for request in requests
        )

    def _create_server(self, record: choice.Record, saved: str = "") -> _Server:
        self._watch.is_needed.set()
        name = server_pods.name_of(*record.wanted.key)
        objects = reconciler.ServerReconciler(
            self._api, self._settings.namespace, name, lambda: self._now().timestamp()
        )
        return _Server(record, objects, saved)

    def _is_filtered(self, record: choice.Record, declared: owner_files.Resources) -> bool:
        """Whether a `release` applies to the service, or applied to a client that wrote to its claim."""
        request = self._request(record, record.serves, declared)
        decided = declared.decide(request, self._now())
        return record.is_filtered or (isinstance(decided, decision.Allowed) and decided.release is not None)

    def _has_its_name(self, server: _Server) -> bool:
        """Of two services with one name, the one with the claim has it, or else the one that came first."""
        name = _claim_of(server.record)
        namesakes = [other for other in self._servers.values() if _claim_of(other.record) == name]
        return server is max(namesakes, key=lambda other: bool(other.saved), default=server)

    def _unwanted(self) -> list[_Key]:
        return [] if self._listed is None else [key for key in self._servers if key not in self._listed]

    async def remove_all(self) -> None:
        """Remove all model servers and their models, because the membership has ended.

        Raises: KubernetesError.
        """
        await self._restore()
        for key in tuple(self._servers):
            await self._remove(key)

    async def _restore(self) -> None:
        """Read what an earlier agent has stored. Raises: KubernetesError."""
        labels = kube_objects.selector(LABELS)
        for claim in (
            await self._api.list("PersistentVolumeClaim", self._settings.namespace, labels=labels)
        ).items:
            if claim["metadata"].get("deletionTimestamp"):
                continue  # its models go with it, so they are fetched again
            text = (claim["metadata"].get("annotations") or {}).get(RECORD_ANNOTATION, "")
            record = choice.from_text(text)
            if record is None:
                _log.warning("record of a model server not readable", name=claim["metadata"]["name"])
                continue
            record = dataclasses.replace(record, stateless=())  # the edge may have another default image now
            key = record.wanted.key
            server = self._servers.get(key)
            if server is not None:  # the hub's list arrived first
                record = bookkeeping.note_request(record, server.record.hub, server.record.wanted)
            self._servers[key] = self._create_server(record, saved=text)
        self._is_restored.set()

    async def _try_reconcile(self, server: _Server, declared: owner_files.Resources) -> served_models.Status:
        async with self._lock:
            server.permissions = self._list_permissions(server.record, declared)
            try:
                status = await self._reconcile(server, declared)
            except errors.KubernetesError as error:
                status = _build_status(
                    server, State.FAILED, f"The edge's API server rejects its pods: {error}."
                )
        if status.message != server.logged_message:  # the owner sees what an egress policy keeps from the hub
            server.logged_message = status.message
            _log.info(
                "model server reported", name="/".join(server.record.wanted.key), message=status.message
            )
        return status

    async def _reconcile(self, server: _Server, declared: owner_files.Resources) -> served_models.Status:
        """Apply or remove the objects of one service. Raises: KubernetesError."""
        if not self._has_its_name(server):
            return _build_status(server, State.FAILED, _sentence(_NAME_TAKEN))
        await self._check_claim(server)
        chosen, decided = self._choose(server.record, declared)
        request = self._request_wanted(server.record, declared)
        server.decided = (server.record.wanted, declared.decide(request, self._now()))
        if not isinstance(decided, decision.Allowed):
            await self._remove_pods(server)
            return _build_status(server, State.REFUSED, _sentence(decided.message), chosen)
        if all(offer.name != request.dataset for offer in declared.offers):
            await self._remove_pods(server)
            message = f"It serves only while it offers the dataset {request.dataset}; ask its owner."
            return _build_status(server, State.REFUSED, message)
        server.record = bookkeeping.note_choice(server.record, chosen)
        planned = server.record  # the hub's next request may arrive at any await, and is not allowed yet
        if server.saved:
            await self._ensure_claim(server)
        if not chosen.serves:
            await self._remove_pods(server)
            return _build_status(server, chosen.state, chosen.message, chosen)
        return await self._run_pods(server, planned, chosen, decided)

    async def _run_pods(
        self,
        server: _Server,
        planned: choice.Record,
        chosen: choice.Choice,
        decided: decision.Allowed,
    ) -> served_models.Status:
        outcome = await server.objects.reconcile(await self._plan(planned, decided))
        state, server.answers, server.version = outcome.state, outcome.replicas > 0, outcome.version
        is_ready = state.progress is conditions.Progress.READY
        server.record = bookkeeping.note_answers(server.record, outcome.version, is_rolled_out=is_ready)
        await self._ensure_claim(server)
        replicas = server_pods.replicas_of(server.record.wanted, decided)
        if replicas.maximum != server.record.wanted.maximum_replicas:
            message = f"{state.message} The edge's owner allows at most {replicas.maximum}."
            state = dataclasses.replace(state, message=message)
        if state.progress is not conditions.Progress.READY:
            message = f"{state.message} {chosen.message}".rstrip()
            return _build_status(server, _STATES[state.progress], message, chosen)
        message = chosen.message or state.message
        if chosen.state in (State.WAITING_FOR_MODEL, State.REFUSED):
            message += f" Version {outcome.version} answers meanwhile."
        return _build_status(server, chosen.state, message, chosen)

    async def _plan(self, record: choice.Record, allowed: decision.Allowed) -> reconciler.Plan:
        name = server_pods.name_of(*record.wanted.key)
        description = (record, record.serves, allowed, self._settings, await self._completed())
        deny = await stores.find(
            self._api, "NetworkPolicy", server_pods.DENY_POLICY, self._settings.namespace
        )
        callers_policy = None if deny is None else server_pods.callers_policy(name, deny)

        def build(addresses: Mapping[str, str], stops_older_pods: bool) -> list[client.Object]:
            objects = server_pods.build_source(*description)
            source_ip = addresses.get(objects[0]["metadata"]["name"])
            if source_ip is not None:
                objects += server_pods.build_objects(
                    *description, source_ip, stops_older_pods=stops_older_pods
                )
            return objects if callers_policy is None else [*objects, callers_policy]

        minimum = server_pods.replicas_of(record.wanted, allowed).minimum
        part = reconciler.Part(name, minimum, f"version {choice.version_of(record.serves)}")
        absent = [self._locate_callers_policy(record)] if callers_policy is None else []
        return reconciler.Plan(build, [part], allowed.tls_secret, absent=absent)

    def _locate_callers_policy(self, record: choice.Record) -> stores.Key:
        name = server_pods.callers_policy_name(server_pods.name_of(*record.wanted.key))
        return stores.Key("NetworkPolicy", name, self._settings.namespace)

    def _locate_claim(self, record: choice.Record) -> stores.Key:
        return stores.Key("PersistentVolumeClaim", _claim_of(record), self._settings.namespace)

    async def _check_claim(self, server: _Server) -> None:
        """Forget the models of a deleted claim, so that they are fetched again. Raises: KubernetesError."""
        if not server.saved:
            return
        claim = await stores.find(self._api, *self._locate_claim(server.record))
        if claim is None or "deletionTimestamp" in claim["metadata"]:
            _log.warning("claim with stored models deleted", name=_claim_of(server.record))
            server.record = dataclasses.replace(
                server.record, serves="", passed="", stored={}, environments={}, directories=()
            )
            server.saved = ""

    def _choose(
        self, record: choice.Record, declared: owner_files.Resources
    ) -> tuple[choice.Choice, decision.Decision]:
        """Return which model should answer, and whether the owner allows that. If the owner does not allow
        the app of a newer model, the earlier one stays.
        """

        def decide(name: str) -> decision.Decision:
            return declared.decide(self._request(record, name, declared), self._now())

        decided = declared.decide(self._request_wanted(record, declared), self._now())
        allows_baseline = isinstance(decide(record.baseline), decision.Allowed)
        if isinstance(decided, decision.Allowed):
            chosen = choice.choose(record, allows_baseline=allows_baseline)
            if _is_private(record.wanted.dataset, declared):
                chosen = choice.without_evaluation(chosen, record.wanted.dataset)
        else:
            chosen = choice.Choice(choice.choose_meanwhile(record), State.REFUSED, _sentence(decided.message))
        may_compare = self._may_compare_trial(record, declared)
        chosen = choice.with_trial(chosen, record, may_compare=may_compare, allows_baseline=allows_baseline)
        return chosen, decide(chosen.serves) if chosen.serves else decided

    def _may_compare_trial(self, record: choice.Record, declared: owner_files.Resources) -> bool:
        """Whether the owner allows the trial, and evaluating it would not spend a privacy budget."""
        trial = record.wanted.trial
        if trial is None or _is_private(trial.dataset, declared):
            return False
        request = self._request_wanted(dataclasses.replace(record, wanted=trial), declared)
        return isinstance(declared.decide(request, self._now()), decision.Allowed)

    def _request_wanted(self, record: choice.Record, declared: owner_files.Resources) -> decision.Request:
        """Return the request for the wanted model. A wrong copy of it says nothing about its code."""
        name = choice.name_of(record.wanted)
        if name in record.stored and not record.holds(name):
            record = dataclasses.replace(record, stored={}, environments={})
        return self._request(record, name, declared)

    def _request(self, record: choice.Record, name: str, declared: owner_files.Resources) -> decision.Request:
        """Return what the owner's policy decides about: a stored model, or the wanted one."""
        model, stored = record.wanted, record.stored.get(name)
        environment = record.environments.get(name)
        offer = next((offer for offer in declared.offers if offer.name == model.dataset), None)
        request = decision.Request(
            hub=record.hub,
            cluster=self._settings.cluster,
            namespace=model.namespace,
            training=name.partition(".")[0] or model.training,
            dataset=model.dataset,
            app_digest=model.app_digest if stored is None else stored.app_digest,
            image=server_pods.image_of(record, name, self._settings),
            own_image=self._settings.default_image,
            requests=model.requests,
            limits=model.limits,
            declared_examples=None if offer is None else offer.examples,
            use=decision.Use.SERVICE,
            signatures=None if stored is None else stored.signatures,
            config_maps=declared.config_maps,
            predictor=model.predictor,
            packages=None if environment is None else environment.packages,
        )
        return kept_versions.add_kept_rules(record, name, request)

    async def _completed(self) -> runtime_pods.Platform:
        """Return the platform with what only the API server knows."""
        if not self._is_platform_known:
            assigns_users = await self._api.serves(runtime_pods.OPENSHIFT)
            self._platform = dataclasses.replace(self._platform, assigns_users=assigns_users)
            self._is_platform_known = True
        namespace = self._settings.namespace
        environment = await pod_environments.read(self._api, namespace, namespace)
        return dataclasses.replace(self._platform, environment=environment)

    async def _ensure_claim(self, server: _Server) -> None:
        """Create the claim of a service, and store its record there. Raises: KubernetesError."""
        text = choice.to_text(server.record)
        if text == server.saved:
            return
        name, namespace = _claim_of(server.record), self._settings.namespace
        metadata = {"name": name, "namespace": namespace, "labels": dict(LABELS)}
        metadata["annotations"] = {RECORD_ANNOTATION: text}
        if not server.saved:
            claim = kube_objects.claim(metadata, self._claims.size, self._claims.storage_class)
            with contextlib.suppress(errors.AlreadyExists):
                await self._api.create(claim)
        stored = await self._api.patch("PersistentVolumeClaim", name, namespace, {"metadata": metadata})
        if stored["metadata"].get("deletionTimestamp"):
            raise errors.Conflict(kube_objects.still_deleted(name))
        server.saved = text

    async def _remove_pods(self, server: _Server) -> None:
        """Stop answering. The Service and the stored models stay. Raises: KubernetesError."""
        await server.objects.stop([self._locate_callers_policy(server.record)])
        server.answers, server.version = False, ""

    async def _remove(self, key: _Key) -> None:
        """Remove a service with its models. Raises: KubernetesError."""
        async with self._lock:
            if (server := self._servers.get(key)) is not None:
                if self._has_its_name(server):
                    await server.objects.remove([self._locate_callers_policy(server.record)])
                    await deployments.delete(self._api, [self._locate_claim(server.record)])
                del self._servers[key]
                _log.info("model server removed", name="/".join(key))


def _build_status(
    server: _Server, state: State, message: str, chosen: choice.Choice | None = None
) -> served_models.Status:
    status = served_models.Status(
        state, server.version, message, answers=server.answers, baseline=server.record.baseline
    )
    if chosen is None:
        return status
    record, needed = server.record, chosen.needed
    return dataclasses.replace(
        status,
        needs_evaluation=bool(needed),
        needed=needed,
        has_weights=bookkeeping.is_stored(record, needed) and record.stored[needed].reads_stored,
        rejected=chosen.rejected,
        verdicts=chosen.verdicts,
    )


def _is_private(dataset: str, declared: owner_files.Resources) -> bool:
    return any(offer.name == dataset and offer.protection is not None for offer in declared.offers)


def _claim_of(record: choice.Record) -> str:
    return server_pods.name_of(*record.wanted.key) + server_pods.CLAIM_SUFFIX


def _sentence(text: str) -> str:
    return f"{text[:1].upper()}{text[1:]}".rstrip(".") + "."
