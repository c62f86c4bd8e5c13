"""The agent's event loop. It connects the lifecycle to the hub, the policy, the gate and the clients.

Events come from the hub and from `client_runner`. After each, and once a second, `_reconcile` decides about
all active assignments again, so an edit by the owner or the end of a time window needs no event. A failed
training is dormant, and is decided again only when the hub changes it or the owner edits a resource.

The link to the hub is optional. The loop also runs while the edge has no valid certificate, so model servers,
approvals and the audit log work the same offline. `membership` adds the link once the edge has joined.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import dataclasses
import datetime as dt
import random
from collections.abc import AsyncIterator, Awaitable, Callable

from edge_agent.agent import (
    backends,
    client_runner,
    client_supervisor,
    credentials,
    decider,
    events,
    hub_access,
    hub_sender,
    instructions,
    lifecycle,
    owner_view,
)
from edge_agent.agent import config as configs
from edge_agent.agent import hub_link as links
from edge_agent.agent.clients import app_downloads, failed_trainings
from edge_agent.agent.gate_control import gate_access
from edge_agent.agent.owner import decision_log
from edge_agent.audit import writer
from edge_agent.gate import routes
from edge_agent.policy import decision
from federation.system import failpoints, tasks
from federation.telemetry import logs
from federation.trust import following
from federation.wire.messages import assignments

_log = logs.get_logger(__name__)


@dataclasses.dataclass(frozen=True, slots=True)
class AgentSettings:
    """What the agent needs from its environment. A simulation and a cluster differ only in `backend`."""

    cluster: str
    backend: backends.Backend
    stop_grace_seconds: float
    rng: random.Random
    now: Callable[[], dt.datetime]
    on_connection: Callable[[bool], None] = lambda _: None
    explain: Callable[[str], Awaitable[str]] = links.explain_nothing
    leaving: asyncio.Event | None = None
    follower: following.Follower = dataclasses.field(default_factory=following.Follower)
    evicted: asyncio.Event | None = None
    on_duplicate: Callable[[str], None] = lambda _: None
    on_copy: Callable[[], None] = lambda: None
    kept_state_days: float = configs.DEFAULT_KEPT_STATE_DAYS


class Agent:
    """One edge agent. `run` runs it until it is cancelled."""

    def __init__(self, settings: AgentSettings, *, agent_version: str) -> None:
        """Connect the parts, without starting anything."""
        self._agent_version = agent_version
        self._hub = hub_access.HubAccess()
        self._settings = settings
        self._backend = settings.backend
        self._lifecycle = lifecycle.AssignmentStateMachine()
        self._allowed_routes: dict[str, routes.Route] = {}
        self._decision_log = decision_log.DecisionLog(
            writer.AuditLog(self._backend.gate.state_directory, settings.cluster)
        )
        self._events: collections.deque[events.Event] = collections.deque()
        self._wake = asyncio.Event()
        self._has_started = asyncio.Event()
        self._tasks = asyncio.TaskGroup()
        self._decider = decider.Decider(settings.cluster, self._backend, self._lifecycle, settings.now)
        self._supervisor = client_supervisor.Supervisor(self._backend, self._tasks.create_task)
        self._owner_view = owner_view.OwnerView(
            self._backend, self._lifecycle, self._decider, self._supervisor
        )
        self._retention = failed_trainings.Retention(
            self._backend.gate.state_directory, settings.kept_state_days
        )
        servers = self._backend.servers
        self._sender = hub_sender.Sender(
            list_reports=self._lifecycle.reports,
            list_servings=dict if servers is None else servers.statuses,
            follower=settings.follower,
            leaving=settings.leaving,
            evicted=settings.evicted,
            now=settings.now,
        )
        client_credentials = credentials.ClientCredentials(
            cluster=settings.cluster,
            hub=self._hub,
            backend=settings.backend,
            rng=settings.rng,
            now=settings.now,
            follower=settings.follower,
        )
        self._runner = client_runner.ClientRunner(
            self._backend,
            self._lifecycle,
            self._decider,
            self._supervisor,
            client_credentials,
            hub=self._hub,
            stop_grace_seconds=settings.stop_grace_seconds,
            enqueue=self._enqueue,
            send_lines=self._sender.send_lines,
            spawn=self._tasks.create_task,
        )

    async def run(self) -> None:
        """Run until cancelled. The runtime stops the clients that are still running."""
        await self._update_offers()
        for existing in await self._backend.existing_clients():
            self._decider.hub = self._decider.hub or existing.hub
            self._runner.take_over(existing)
        self._has_started.set()
        servers, reviewed_apps = self._backend.servers, self._backend.reviewed_apps
        try:
            # A failed task would leave its assignment without an outcome, so the agent ends with its error.
            async with self._tasks:
                await tasks.together(
                    *([] if servers is None else [servers.run(self._sender.report_serving)]),
                    *([] if reviewed_apps is None else [reviewed_apps.run(self._download_app)]),
                    self._supervisor.run(),
                    self._runner.watch(),
                    self._run_loop(),
                    self._decision_log.run(),
                )
        except ExceptionGroup as group:
            raise group.exceptions[0] from group.exceptions[0].__cause__
        finally:
            self._runner.close()

    @contextlib.asynccontextmanager
    async def link_to(self, hub: hub_access.Hub) -> AsyncIterator[links.Link]:
        """Let the running agent use a hub that the edge has joined. The caller runs the link."""
        # The hub's first list must find the clients of an earlier agent, and its greeting needs the offers.
        await self._has_started.wait()
        settings, servers = self._settings, self._backend.servers
        self._hub.open(hub)
        try:
            yield links.Link(
                hub.channel,
                self._sender,
                agent_version=self._agent_version,
                processor=self._backend.processor,
                rng=settings.rng,
                hub_address=hub.address,
                explain=settings.explain,
                on_assignments=self._on_assignments,
                on_served=None if servers is None else servers.wanted,
                on_connection=self._on_connection,
                on_duplicate=self._on_duplicate,
                on_copy=settings.on_copy,
            )
        finally:
            self._hub.close()

    async def _download_app(self, digest: str) -> bytes:
        return await app_downloads.verified_download((await self._hub.wait()).download_channel, digest)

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
            decisions = self._reconcile(loop.time())
            if loop.time() >= poll_at:
                await self._poll(decisions)
                poll_at = loop.time() + self._backend.poll_seconds

    async def _update_offers(self) -> None:
        declared = await self._backend.declared()
        if declared is not self._decider.declared:
            self._decider.declared = declared
            self._lifecycle.wake_all()
            self._sender.offer(declared.offers, declared.policies)

    async def _poll(self, decisions: decider.Decisions) -> None:
        await self._runner.send_logs()
        await self._owner_view.update(self._settings.now(), decisions, self._runner.list_empty_datasets())
        for assignment in self._retention.collect_expired(self._settings.now()):
            self._enqueue(events.StateExpired(assignment))

    def _reconcile(self, now: float) -> decider.Decisions:
        # 1. Tell the lifecycle what has happened.
        happened = tuple(self._events)
        self._events.clear()
        # An exit is judged by the replies that came before it.
        exited = {event.uid for event in happened if isinstance(event, events.ClientExited)}
        last_routes = [route for uid, route in self._allowed_routes.items() if uid in exited]
        to_do = self._lifecycle.handle(now, *map(self._backend.gate.read_activity, last_routes), *happened)
        has_new_list = any(isinstance(event, events.AssignmentsReceived) for event in happened)
        if has_new_list:
            assigned = self._lifecycle.list_assigned()
            self._retention.follow(assigned)
            self._decision_log.retain(assigned)
        # 2. Decide about each active assignment, and audit the decisions before they take effect.
        decisions = self._decider.decide_all()
        if self._backend.has_audit_log:
            servers = self._backend.servers
            self._decision_log.record(decisions, () if servers is None else servers.decisions())
        allowed_routes = self._allowed_routes = {
            assignment.uid: self._backend.gate.build_route(self._decider.hub, assignment, decided, offer)
            for assignment, decided in decisions
            if isinstance(decided, decision.Allowed)
            and (offer := self._decider.find_offer(assignment.dataset)) is not None
        }
        # 3. Tell the lifecycle the decisions, which routes the gate holds, and which have work.
        to_do += self._lifecycle.handle(
            now,
            *(events.Decided(assignment.uid, decided) for assignment, decided in decisions),
            *map(self._read_hold, allowed_routes.values()),
            *map(self._backend.gate.read_activity, allowed_routes.values()),
        )
        # 4. Update the gate first, because a refused client takes time to stop.
        self._publish(allowed_routes)
        self._owner_view.confirm_reloads()
        for instruction in (*to_do, *self._lifecycle.rest()):
            if isinstance(instruction, instructions.Report):
                self._report(instruction)
            else:
                self._runner.execute(instruction)
        # 5. Only the hub's complete list shows which files of an earlier agent can go.
        if has_new_list:
            self._tasks.create_task(self._backend.prune(self._lifecycle.has_client))
        return decisions

    def _read_hold(self, route: routes.Route) -> events.Decided | events.GateHolds:
        """Return what the gate says about an allowed training. It may replace the policy's decision."""
        return gate_access.interpret_hold(route, self._backend.gate.read_hold(route), self._settings.now())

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

    def _report(self, report: instructions.Report) -> None:
        _log.info(
            "assignment reported",
            uid=report.uid,
            state=report.state.value,
            reason=report.reason,
            message=report.message,
        )
        self._sender.report(report)

    def _on_assignments(self, hub: str, assigned: tuple[assignments.Checked, ...]) -> None:
        failpoints.reach("agent.assigned")
        if hub != self._decider.hub:  # rules may select it
            self._lifecycle.wake_all()
        self._decider.hub = hub
        self._enqueue(events.AssignmentsReceived(assigned))

    def _on_connection(self, connected: bool) -> None:
        if connected:
            self._enqueue(events.SessionOpened())
        self._settings.on_connection(connected)

    def _on_duplicate(self, sentence: str) -> None:
        self._enqueue(events.FoundDuplicate())
        self._settings.on_duplicate(sentence)

    def _enqueue(self, event: events.Event) -> None:
        self._events.append(event)
        self._wake.set()
