"""Runs the agent: passes events to the lifecycle and carries out its instructions.

Events come from the hub, the clients and the owner's data sets and policies. The instructions for one
assignment are carried out in order.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import dataclasses
import datetime as dt
import functools
import itertools
import random
from collections.abc import Awaitable, Callable
from typing import TypeVarTuple

import pydantic

from edge_agent.agent import client_supervisor, credentials, events, instructions, lifecycle
from edge_agent.agent import config as configs
from edge_agent.agent import hub_link as links
from edge_agent.agent.clients import app_downloads, client_workloads, failed_trainings, setups
from edge_agent.agent.datasets import offers
from edge_agent.agent.owner import decision_log, owner_files
from edge_agent.agent.platforms import backends
from edge_agent.agent.sample_and_aggregate import admission
from edge_agent.client import config as client_config
from edge_agent.gate import routes
from edge_agent.policy import combining, decision, reviews, rules
from federation.api import approvals, reasons
from federation.audit import writer
from federation.runtime import interface
from federation.system import failpoints, tasks
from federation.telemetry import logs
from federation.trust import credentials as trust
from federation.trust import following
from federation.wire import assignments

_log = logs.get_logger(__name__)
_Arguments = TypeVarTuple("_Arguments")

RETRY_SECONDS = 2.0
LONGEST_DELAY_SECONDS = 10.0
"""The longest delay between attempts to start a client while the edge does not answer or a quota is full.
Delays grow from RETRY_SECONDS to this value. Stopping such a training may take as long.
"""

REPORT_AFTER_SECONDS = 30.0
"""After this time the hub receives the reason why the client does not start. A restarting API server is back
earlier.
"""

_TEMPORARY_ERRORS = (interface.RuntimeUnavailable, interface.WorkloadNotStarted)
"""Errors of the edge, not of the client: the same start may succeed later."""


@dataclasses.dataclass(frozen=True, slots=True)
class AgentSettings:
    """What the agent needs from its environment. A simulation and a cluster differ only in `backend`."""

    cluster: str
    trust_domain: str
    backend: backends.Backend
    channel: trust.ReloadingChannel
    stop_grace_seconds: float
    rng: random.Random
    now: Callable[[], dt.datetime]
    hub_address: str = ""
    on_connection: Callable[[bool], None] = lambda _: None
    explain: Callable[[], Awaitable[str]] = links.not_explained
    leaving: asyncio.Event | None = None
    follower: following.Follower = dataclasses.field(default_factory=following.Follower)
    evicted: asyncio.Event | None = None
    on_duplicate: Callable[[str], None] = lambda _: None
    on_copy: Callable[[], None] = lambda: None
    kept_state_days: float = configs.DEFAULT_KEPT_STATE_DAYS


class Agent:
    """One edge agent. `run` runs it until it is cancelled."""

    def __init__(self, settings: AgentSettings, *, agent_version: str) -> None:
        """Connect the lifecycle to the hub link, without starting anything."""
        self._settings = settings
        self._backend = settings.backend
        self._lifecycle = lifecycle.AssignmentStateMachine()
        self._decision_log = decision_log.DecisionLog(
            writer.AuditLog(self._backend.gate.state_directory, settings.cluster)
        )
        self._events: collections.deque[events.Event] = collections.deque()
        self._wake = asyncio.Event()
        self._hub = ""
        self._declared = owner_files.Resources()
        self._locks: dict[str, asyncio.Lock] = {}
        self._tasks = asyncio.TaskGroup()
        self._uid_of: dict[str, str] = {}
        self._starting: set[str] = set()
        self._evaluations: dict[str, assignments.Checked] = {}
        """The assignments, by uid, whose client stores a model for a model service."""
        self._unwanted: set[str] = set()
        """Assignments that are to be stopped while their client is still being started."""
        self._expired: set[str] = set()
        """Failed trainings whose state this agent has removed."""
        self._reloaded: dict[str, str] = {}
        """By data set: the owner's latest reload, once no client has the earlier data open."""
        self._supervisor = client_supervisor.Supervisor(self._backend, self._tasks.create_task)
        self._admission = admission.Admission(
            self._backend.gate.state_directory,
            self._backend.witnessed_budgets,
            self._backend.gate_storage_problem,
        )
        self._credentials = credentials.ClientCredentials(
            cluster=settings.cluster,
            trust_domain=settings.trust_domain,
            channel=settings.channel,
            backend=settings.backend,
            rng=settings.rng,
            now=settings.now,
            follower=settings.follower,
        )
        servers = settings.backend.servers
        self.link = links.Link(
            settings.channel,
            agent_version=agent_version,
            processor=settings.backend.processor,
            rng=settings.rng,
            on_assignments=self._on_assignments,
            reports=self._lifecycle.reports,
            hub_address=settings.hub_address,
            on_connection=self._on_connected,
            explain=settings.explain,
            leaving=settings.leaving,
            follower=settings.follower,
            evicted=settings.evicted,
            on_duplicate=self._found_duplicate,
            on_copy=settings.on_copy,
            on_served=None if servers is None else servers.wanted,
            servings=dict if servers is None else servers.statuses,
        )

    async def run(self) -> None:
        """Run until cancelled. The runtime stops the clients that are still running.

        Raises: link.PermanentlyDenied.
        """
        self._declared = await self._backend.declared()
        self.link.offer(self._declared.offers, self._declared.policies)
        for existing in await self._backend.existing_clients():
            self._take_over(existing)
        servers, reviewed_apps = self._backend.servers, self._backend.reviewed_apps
        download = functools.partial(app_downloads.verified_download, self._settings.channel)
        try:
            # A failed task would leave its assignment without an outcome, so the agent ends with its error.
            async with self._tasks:
                await tasks.together(
                    *([] if servers is None else [servers.run(self.link.serving)]),
                    *([] if reviewed_apps is None else [reviewed_apps.run(download)]),
                    self.link.run(),
                    self._supervisor.run(),
                    self._watch_runtime(),
                    self._run_loop(),
                    self._decision_log.run(),
                )
        except ExceptionGroup as group:
            raise group.exceptions[0] from group.exceptions[0].__cause__
        finally:
            self._credentials.close()

    def _take_over(self, existing: backends.ExistingClient) -> None:
        uid = existing.assignment.uid
        _log.info("client found running", uid=uid, name=existing.name)
        self._hub = self._hub or existing.hub
        self._uid_of[existing.name] = uid
        self._backend.follow_log(existing.name)
        if existing.assignment.evaluates is not None:
            self._evaluations[uid] = existing.assignment
        self._credentials.take_over(existing.assignment)
        decided = self._decide_or_refuse(existing.assignment)
        is_filtered = not isinstance(decided, decision.Allowed) or decided.release is not None
        self._enqueue(events.ClientFound(existing.assignment, is_filtered, existing.setup))

    async def _run_loop(self) -> None:
        loop = asyncio.get_running_loop()
        poll_at = loop.time()
        while True:
            due = self._lifecycle.due_at()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout_at(poll_at if due is None else min(poll_at, due)):
                    await self._wake.wait()
            self._wake.clear()
            await self._update_offers()  # decide with the owner's current policies
            if loop.time() >= poll_at:
                await self._poll()
                poll_at = loop.time() + self._backend.poll_seconds
            self._advance_lifecycle(loop.time())

    async def _update_offers(self) -> None:
        declared = await self._backend.declared()
        if declared is not self._declared:
            self._declared = declared
            self.link.offer(declared.offers, declared.policies)

    async def _send_log(self, uid: str, name: str) -> None:
        if (lines := await self._backend.new_lines(name)) and self._lifecycle.sends_output(uid):
            self.link.log_lines(uid, lines)

    async def _poll(self) -> None:
        for name, uid in tuple(self._uid_of.items()):
            await self._send_log(uid, name)
        in_use: dict[str, list[str]] = {}
        for assignment in self._lifecycle.using_data():
            in_use.setdefault(assignment.dataset, []).append(assignment.training)
        waiting = self._approval_requests()
        if (reviewed_apps := self._backend.reviewed_apps) is not None:
            digests = (request.terms.app_digest for requests in waiting.values() for request in requests)
            reviewed_apps.want(list(filter(None, digests)), rules.list_approved_apps(self._declared.policies))
        self._backend.show_budgets(
            {
                offer.name: self._admission.status(
                    offer.protection, self._lifecycle.assignments(), self._supervisor.sentence(offer.name)
                )
                for offer in self._declared.offers
                if offer.protection is not None
            }
        )
        await self._backend.show_use(in_use, waiting, self._reloaded)
        self._limit_kept_state()

    def _limit_kept_state(self) -> None:
        """Remove the state of trainings that have failed longer ago than the owner allows."""
        directory, now = self._backend.gate.state_directory, self._settings.now()
        assigned = self._lifecycle.assignments()
        self._expired &= {assignment.uid for assignment in assigned if assignment.failed}
        try:
            failed_trainings.mark(
                directory, [entry for entry in assigned if entry.uid not in self._expired], now
            )
            limit = now - dt.timedelta(days=self._settings.kept_state_days)
            overdue = failed_trainings.list_failed_before(directory, limit)
        except OSError as error:  # the next poll tries again
            _log.warning("failed trainings not marked", error=str(error))
            return
        for assignment in overdue:
            self._expired.add(assignment.uid)
            self._enqueue(events.StateExpired(assignment))

    def _approval_requests(self) -> dict[str, list[approvals.ApprovalRequest]]:
        """Return what waits for the owner, by the name of the policy that asks."""
        waiting: dict[str, list[approvals.ApprovalRequest]] = {}
        for assignment in self._lifecycle.assignments():
            if assignment.failed:
                continue
            decided, offer = self._decide_or_refuse(assignment), self._offer(assignment.dataset)
            if not isinstance(decided, decision.Waiting) or decided.terms is None or offer is None:
                continue
            available = 0.0
            if (protection := offer.protection) is not None:
                available = self._admission.compute_available(
                    assignment, protection, self._lifecycle.assignments()
                )
            try:
                request = reviews.build_approval_request(
                    self._request(assignment, offer),
                    decided.rule,
                    self._declared.policies,
                    self._settings.now(),
                    protection=protection,
                    available=available,
                    dataset_bytes=offers.size_of(offer),
                    node_config=offer.node_config,
                    mirror=self._backend.mirror,
                    installed=None
                    if assignment.packages is None
                    else self._backend.find_installed(assignment.packages),
                )
            except Exception:  # an invalid assignment must not end the agent
                _log.debug("assignment not understood", uid=assignment.uid, exc_info=True)
                continue
            waiting.setdefault(decided.policy, []).append(request)
        for _, decided in self._backend.servers.decisions() if self._backend.servers else ():
            if isinstance(decided, decision.Waiting) and decided.terms is not None:
                leaves = ("The model answers requests at this edge; the hub learns its state.",)
                request = approvals.ApprovalRequest(
                    terms=decided.terms, rule=decided.rule, leaves=leaves, mirror=self._backend.mirror
                )
                waiting.setdefault(decided.policy, []).append(request)
        return waiting

    def _advance_lifecycle(self, now: float) -> None:
        happened = tuple(self._events)
        self._events.clear()
        to_do = self._lifecycle.handle(now, *happened)
        decisions = {
            assignment.uid: self._decide_or_refuse(assignment) for assignment in self._lifecycle.assignments()
        }
        if self._backend.has_audit_log:
            self._decision_log.record(
                [(assignment, decisions[assignment.uid]) for assignment in self._lifecycle.assignments()],
                self._backend.servers.decisions() if self._backend.servers else (),
            )
        allowed_routes = {
            assignment.uid: self._backend.gate.route_of(self._hub, assignment, allowed, offer)
            for assignment in self._lifecycle.assignments()
            if isinstance(allowed := decisions[assignment.uid], decision.Allowed)
            and (offer := self._offer(assignment.dataset)) is not None
        }
        to_do += self._lifecycle.handle(
            now,
            *(events.Decided(uid, decided) for uid, decided in decisions.items()),
            *map(self._hold_of, allowed_routes.values()),
        )
        self._publish(allowed_routes)
        stopping = self._lifecycle.list_datasets_of_stopping_clients()
        self._reloaded = {
            offer.name: offer.reload
            for offer in self._declared.offers
            if offer.reload and offer.name not in stopping
        }
        for instruction in to_do:
            self._execute(instruction)
        if any(isinstance(event, events.AssignmentsReceived) for event in happened):
            self._tasks.create_task(self._backend.prune(self._lifecycle.has_client))

    def _hold_of(self, route: routes.Route) -> events.Decided | events.GateHolds:
        """Return what the gate says about an allowed training. It may replace the policy's decision."""
        hold = self._backend.gate.hold_of(route)
        if hold is None or (hold.until is not None and self._settings.now() >= hold.until):
            return events.GateHolds(route.uid)
        if hold.stops_client:
            return events.Decided(
                route.uid, decision.Waiting(hold.reason, route.rule, hold.until, hold.message)
            )
        return events.GateHolds(route.uid, hold.reason, hold.message)

    def _publish(self, allowed_routes: dict[str, routes.Route]) -> None:
        """Open the gate for the running clients, and close it for all others."""
        states = self._lifecycle.states()
        try:
            self._backend.gate.publish(
                [
                    route
                    for uid, route in allowed_routes.items()
                    if self._lifecycle.appears_running(uid)
                    and (route.privacy is None or self._supervisor.follow(route))
                ]
            )
            for uid, route in allowed_routes.items():
                if route.release is not None:
                    self._backend.gate.mark_failure(route.name, states[uid] is lifecycle.State.FAILED)
        except OSError as error:  # the next poll tries again
            _log.warning("routes not published", error=str(error))

    def _decide_or_refuse(self, assignment: assignments.Checked) -> decision.Decision:
        try:
            return self._decide(assignment)
        except Exception as error:  # an invalid assignment must not end the agent
            # This is logged at debug level, because each assignment is decided every second. The refusal is
            # logged once.
            _log.debug("assignment not understood", uid=assignment.uid, exc_info=True)
            message = (
                f"{self._settings.cluster} cannot decide about this training ({type(error).__name__}); "
                "correct its spec.privacy and spec.client.resources"
            )
            return decision.Refused(reasons.ClusterReason.POLICY_DENIED, "", message)

    def _decide(self, assignment: assignments.Checked) -> decision.Decision:
        offer = self._offer(assignment.dataset)
        if offer is None or offer.unavailable:
            message = offer.unavailable if offer else None
            message = message or (
                f"{self._settings.cluster} offers no data set {assignment.dataset} now; "
                "ask its owner to declare it"
            )
            if offer is not None and offer.pending:
                return decision.Waiting(reasons.ClusterReason.DATASET_UNAVAILABLE, "", None, message)
            return decision.Refused(reasons.ClusterReason.DATASET_UNAVAILABLE, "", message)
        request = self._request(assignment, offer)
        is_private = offer.protection is not None
        if (
            is_private != self._lifecycle.runs_copies(assignment.uid)
            and assignment in self._lifecycle.using_data()
        ):
            message = f"the privacy of data set {offer.name} has changed; its client is stopped first"
            return decision.Waiting(reasons.ClusterReason.DATASET_UNAVAILABLE, "", None, message)
        now = self._settings.now()
        eventual = functools.partial(combining.decide_after_waiting, request, self._declared.policies, now)
        decided = self._backend.restrict(assignment, self._declared.decide(request, now), eventual)
        decided = self._admission.restrict(
            assignment, request, decided, offer.protection, self._lifecycle.assignments()
        )
        if not isinstance(decided, decision.Allowed):
            return decided
        setup = self._backend.setup_of(decided, _as_given(offer, decided))
        if self._backend.is_simulated:
            # Its user owns the data. It has no revisions, because a resumed run has the same data elsewhere.
            return dataclasses.replace(decided, setup=setup, allows_output=True)
        revision = self._backend.gate.revisions.follow(assignment, offer)
        setup = {**setup, **setups.of_revision(revision.number, revision.digest)}
        return dataclasses.replace(decided, setup=setup, data_revision=revision.number)

    def _request(self, assignment: assignments.Checked, offer: offers.Offer) -> decision.Request:
        return decision.read_request(
            assignment,
            hub=self._hub,
            cluster=self._settings.cluster,
            own_image=self._backend.default_image,
            declared_examples=offer.examples,
            config_maps=self._declared.config_maps,
        )

    def _offer(self, dataset: str) -> offers.Offer | None:
        return next((offer for offer in self._declared.offers if offer.name == dataset), None)

    def _on_assignments(self, hub: str, assigned: tuple[assignments.Checked, ...]) -> None:
        failpoints.reach("agent.assigned")
        self._hub = hub
        self._enqueue(events.AssignmentsReceived(assigned))

    def _on_connected(self, connected: bool) -> None:
        if connected:
            self._enqueue(events.SessionOpened())
        self._settings.on_connection(connected)

    def _found_duplicate(self, sentence: str) -> None:
        self._enqueue(events.FoundDuplicate())
        self._settings.on_duplicate(sentence)

    def _enqueue(self, event: events.Event) -> None:
        self._events.append(event)
        self._wake.set()

    def _execute(self, instruction: instructions.Instruction) -> None:
        match instruction:
            case instructions.Report():
                _log.info(
                    "assignment reported",
                    uid=instruction.uid,
                    state=instruction.state.value,
                    reason=instruction.reason,
                    message=instruction.message,
                )
                self.link.report(instruction)
            case instructions.FetchBundle():
                self._tasks.create_task(self._serialised(instruction.digest, self._fetch_app, instruction))
            case instructions.RequestCertificate():
                self._tasks.create_task(
                    self._serialised(instruction.uid, self._request_certificate, instruction.assignment)
                )
            case instructions.StartClient():
                self._tasks.create_task(self._serialised(instruction.uid, self._start_client, instruction))
            case instructions.StopClient():
                self._unwanted.add(instruction.uid)
                self._tasks.create_task(self._serialised(instruction.uid, self._stop_client, instruction))
            case instructions.Discard():
                self._tasks.create_task(self._serialised(instruction.uid, self._discard, instruction))

    async def _serialised(
        self, of: str, work: Callable[[*_Arguments], Awaitable[None]], *arguments: *_Arguments
    ) -> None:
        """Run tasks one after another: for an assignment (by uid) or for an app (by digest).

        The coroutine is made only at its turn, because the agent may end before that.
        """
        # asyncio locks are first in, first out, so a stop never overtakes the start before it. Locks are
        # never removed: a new lock would let a task pass those that wait for the old one.
        async with self._locks.setdefault(of, asyncio.Lock()):
            await work(*arguments)

    async def _fetch_app(self, instruction: instructions.FetchBundle) -> None:
        try:
            await app_downloads.fetch(self._settings.channel, instruction.digest, self._backend.bundle_store)
        except app_downloads.BundleNotFetched as error:
            self._enqueue(
                events.BundleNotFetched(
                    instruction.uid, instruction.digest, error.reason, error.message, error.may_retry
                )
            )
        else:
            self._enqueue(events.BundleFetched(instruction.uid, instruction.digest))

    async def _request_certificate(self, assignment: assignments.Checked) -> None:
        outcome = await self._credentials.request(assignment)
        failpoints.reach("agent.client-certified")
        self._enqueue(outcome)

    async def _start_client(self, instruction: instructions.StartClient) -> None:
        self._starting.add(instruction.uid)
        try:
            await self._start_with_retries(instruction)
        finally:
            self._starting.discard(instruction.uid)

    async def _start_with_retries(self, instruction: instructions.StartClient) -> None:
        """Retry the start while the edge refuses or does not answer, until the assignment is withdrawn."""
        begun, reported_reason = asyncio.get_running_loop().time(), ""
        for tries in itertools.count(1):
            try:
                return await self._create_workload(instruction)
            except (*_TEMPORARY_ERRORS, app_downloads.BundleNotFetched) as error:
                # This is not the client's fault, so it does not count as a restart.
                _log.warning("client waits to be started", uid=instruction.uid, error=str(error))
                reason, service = _unavailable_service(error)
                if (
                    reason != reported_reason
                    and asyncio.get_running_loop().time() - begun >= REPORT_AFTER_SECONDS
                ):
                    reported_reason = reason
                    why = f"{service} does not let the client start, which is tried again: {error}"
                    self._enqueue(events.ClientWaiting(instruction.uid, reason, why))
                await asyncio.sleep(min(RETRY_SECONDS * tries, LONGEST_DELAY_SECONDS))
                if instruction.uid in self._unwanted:  # no client was started, so there is none to stop
                    self._cannot_start(instruction, error)
                    return

    async def _create_workload(self, instruction: instructions.StartClient) -> None:
        name = client_workloads.name_of(instruction.uid, instruction.assignment.name)
        try:
            offer = self._offer(instruction.assignment.dataset)
            if offer is None or (offer.protection is None) != (instruction.decision.privacy is None):
                raise offers.DatasetUnavailable(
                    f"data set {instruction.assignment.dataset} is no longer offered"
                )
            offer = _as_given(offer, instruction.decision)
            await self._ensure_app(instruction.assignment)
            await self._ensure_environment(instruction.assignment)
            workload = await self._backend.workload(
                self._hub, instruction.assignment, instruction.decision, offer
            )
            if instruction.uid in self._unwanted:  # the hub can delay a start until the owner has refused it
                raise interface.RuntimeFailure("it was stopped before its start")
            self._uid_of[name] = instruction.uid
            if instruction.assignment.evaluates is not None:
                self._evaluations[instruction.uid] = instruction.assignment
            self._backend.follow_log(name)
            failpoints.reach("agent.client-starts")
            await self._supervisor.start(workload, instruction.assignment, offer)
            failpoints.reach("agent.client-started")
        except interface.WorkloadExists:
            # The client belongs to this assignment. Another agent of this cluster, which is about to end,
            # started it.
            _log.info("client runs already", uid=instruction.uid, name=name)
        except interface.WorkloadImpossible as error:
            self._cannot_start(instruction, error)
        except _TEMPORARY_ERRORS:
            raise
        except app_downloads.BundleNotFetched as error:
            if error.may_retry:
                raise
            self._not_started(instruction.uid, error.reason, error.message)
        except backends.NoEnvironment as error:
            self._not_started(instruction.uid, reasons.ClusterReason.APP_NOT_LOADABLE, str(error))
        except offers.DatasetUnavailable as error:
            self._not_started(instruction.uid, reasons.ClusterReason.DATASET_UNAVAILABLE, str(error))
        except (interface.RuntimeFailure, pydantic.ValidationError, OSError) as error:
            self._cannot_start(instruction, error)

    def _cannot_start(self, instruction: instructions.StartClient, error: Exception) -> None:
        detail = f"the client could not be started: {error}"
        self._not_started(instruction.uid, reasons.ClusterReason.CLIENT_START_FAILED, detail)

    def _not_started(self, uid: str, reason: reasons.ClusterReason, detail: str) -> None:
        _log.warning("client not started", uid=uid, detail=detail)
        self._enqueue(events.ClientExited(uid, None, detail, reason=reason, has_run=False))

    async def _ensure_app(self, assignment: assignments.Checked) -> None:
        """Fetch the app again if it was evicted while the client waited or ran."""
        if assignment.from_bundle:
            digest = assignment.app_digest
            await self._serialised(
                digest, app_downloads.fetch, self._settings.channel, digest, self._backend.bundle_store
            )

    async def _ensure_environment(self, assignment: assignments.Checked) -> None:
        """Wait for the app's packages. That may take hours, so a stop cancels it."""
        uid = assignment.uid

        def report(reason: reasons.ClusterReason, message: str) -> None:
            self._enqueue(events.ClientPreparing(uid, reason, message))

        async def until_unwanted() -> None:
            while uid not in self._unwanted:  # noqa: ASYNC110
                await asyncio.sleep(self._backend.poll_seconds)
            raise backends.NoEnvironment("the client was stopped before its packages were there")

        def hub_wheels() -> tuple[str, ...] | None:
            decided = self._decide_or_refuse(assignment)
            return decided.hub_wheels if isinstance(decided, decision.Allowed) else ()

        providing = self._backend.provide_environment(assignment, report, hub_wheels)
        if assignment.packages is None:
            await providing
        else:
            await tasks.together(providing, until_unwanted())
            self._enqueue(events.PackagesReady(uid))

    async def _stop_client(self, instruction: instructions.StopClient) -> None:
        self._unwanted.discard(instruction.uid)
        for name in [name for name, uid in self._uid_of.items() if uid == instruction.uid]:
            await self._supervisor.stop(name, self._settings.stop_grace_seconds)

    async def _discard(self, instruction: instructions.Discard) -> None:
        self._credentials.end(instruction.uid)
        self._evaluations.pop(instruction.uid, None)
        name = client_workloads.name_of(instruction.uid, instruction.assignment.name)
        self._uid_of.pop(name, None)
        await asyncio.to_thread(self._backend.gate.discard, name)
        await self._backend.discard(instruction.assignment)
        failpoints.reach("agent.client-forgotten")

    async def _watch_runtime(self) -> None:
        async for event in self._supervisor.events():
            uid = self._uid_of.get(event.name)
            if uid is None:
                continue
            if isinstance(event, interface.Started):
                _log.info("client started", uid=uid, name=event.name, pid=event.handle)
                self._enqueue(events.ClientStarted(uid))
            elif isinstance(event, interface.Waiting):
                _log.info("client waits", uid=uid, name=event.name, reason=event.reason)
                self._enqueue(events.ClientWaiting(uid, _reason(event.reason), event.message))
            elif uid in self._starting:
                # The event belongs to the previous client, which was stopped for the new one.
                _log.info("client before this one is gone", uid=uid, name=event.name)
            elif self._lifecycle.runs_copies(uid) and event.message:  # the data could not be divided
                self._not_started(uid, _reason(event.reason), event.message)
            elif event.failed_check and event.reason == reasons.ClusterReason.GPU_NOT_USABLE:
                # The app had no part in these words, so a release need not conceal them.
                self._not_started(uid, reasons.ClusterReason.GPU_NOT_USABLE, event.message)
            else:
                await self._on_client_exited(uid, event)

    async def _on_client_exited(self, uid: str, event: interface.Exited) -> None:
        how = (
            f"ended with exit code {event.exit_code}"
            if event.signal is None
            else f"was ended by {event.signal}"
        )
        _log.info(
            "client ended",
            uid=uid,
            name=event.name,
            exit_code=event.exit_code,
            signal=event.signal,
            reason=event.reason,
            message=event.message,
        )
        failpoints.reach("agent.client-ended")
        if (servers := self._backend.servers) is not None and uid in self._evaluations:
            await servers.evaluated(
                self._evaluations[uid],
                event.termination_message,
                is_filtered=self._lifecycle.is_filtered(uid),
            )
        await self._send_log(uid, event.name)
        cause = event.message
        if not cause and event.exit_code == client_config.HUNG:  # only a pod has a termination message
            cause = client_config.describe_hang("far beyond the deadline")
        detail = f"the client {how}" + (f": {cause}" if cause else "")
        self._enqueue(
            events.ClientExited(
                uid,
                event.exit_code,
                detail,
                event.log_tail,
                _reason(event.reason),
                disrupted=event.disrupted or event.exit_code == client_config.REPLACED,
            )
        )


def _as_given(offer: offers.Offer, allowed: decision.Allowed) -> offers.Offer:
    demands_masks = bool(allowed.masks and allowed.masks.is_demanded)
    return offers.adapt_to_training(offer, allowed.privacy, demands_masks=demands_masks)


def _unavailable_service(error: Exception) -> tuple[reasons.ClusterReason, str]:
    if isinstance(error, app_downloads.BundleNotFetched):
        return error.reason, "The missing app"
    if isinstance(error, interface.NameNotResolved):
        return reasons.ClusterReason.NETWORK_NOT_READY, "The edge's network"
    return reasons.ClusterReason.NOT_ADMITTED, "The edge"


def _reason(text: str) -> reasons.ClusterReason:
    """Return the runtime's reason as a ClusterReason. An unknown reason becomes a general one; the message
    has the details.
    """
    try:
        return reasons.ClusterReason(text)
    except ValueError:
        return reasons.ClusterReason.CLIENT_EXITED
