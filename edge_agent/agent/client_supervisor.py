"""Starts and stops clients. An ordinary client is one workload, which goes straight to the runtime.

On a private dataset, copies of the app run. To the rest of the agent, a training's copies are one client.
That client has started once the data are divided, and ends only when it is stopped. Whether a copy starts,
fails or ends may depend on a person, so only the owner's log shows it. In a queue, the client waits
whenever its reservation has no quota. A reviewed trainer is a group of one copy.

With a fixed reply time, a turn's copies start at a moment that no copy can move: they could read a delay from
their clocks, and one person would then influence all of them.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import pathlib
from collections.abc import AsyncIterator, Callable, Coroutine

import pydantic

from edge_agent.agent import backends
from edge_agent.agent.datasets import offers
from edge_agent.agent.sample_and_aggregate import copy_workloads, pinning
from edge_agent.gate import routes
from edge_agent.gate.privacy import notes
from edge_agent.parts import division_files
from edge_agent.policy.privacy import budget
from federation.api.owner_rules import dataset_privacy
from federation.api.statuses import reasons
from federation.runtime import interface
from federation.system import backoff, tasks
from federation.telemetry import logs
from federation.telemetry.log_reasons import LogReason
from federation.wire.messages import assignments

_log = logs.get_logger(__name__)

POLL_SECONDS = 0.1
GRACE_SECONDS = 1.0
"""For a copy whose turn is over. It gets none if the hub or other copies could time its end."""
CHANGE_SECONDS = 1.0
"""From the end of a fixed turn to the start of the next copies, whether or not the earlier ones are gone."""
LONGEST_DELAY_SECONDS = 30.0
CLOSED_SECONDS = 3.0
"""Between two groups of one client. The hub can have a group restarted. The gate must see the route close
and begin its turn again, or the new copies would get only the rest of the turn.
"""


@dataclasses.dataclass(slots=True)
class _Group:
    client: interface.Workload
    assignment: assignments.Checked
    offer: offers.Offer
    protection: budget.Protection
    directory: pathlib.Path
    stopping: asyncio.Event = dataclasses.field(default_factory=asyncio.Event)
    ended: asyncio.Event = dataclasses.field(default_factory=asyncio.Event)
    has_quota: asyncio.Event = dataclasses.field(default_factory=asyncio.Event)
    summary: division_files.Summary | None = None
    """Set once the copies may run."""

    @property
    def has_fixed_turns(self) -> bool:
        return self.protection.privacy.reply_time is dataset_privacy.ReplyTime.FIXED

    def grace_seconds(self) -> float:
        """A copy saves its state before it replies, so it loses nothing without a grace period."""
        return 0 if self.has_fixed_turns or self.stopping.is_set() else GRACE_SECONDS


class Supervisor:
    """Stands between the agent and its runtime. Workloads that are no copies pass through.

    spawn: runs a coroutine until the agent ends.
    """

    def __init__(
        self, backend: backends.Backend, spawn: Callable[[Coroutine[None, None, None]], object]
    ) -> None:
        self._backend, self._spawn = backend, spawn
        self._groups: dict[str, _Group] = {}
        self._exits: dict[str, asyncio.Future[interface.Exited]] = {}
        self._events: asyncio.Queue[interface.WorkloadEvent] = asyncio.Queue()
        self._problems: dict[str, str] = {}
        """Why the last division of a dataset failed."""
        self._is_clean = asyncio.Event()
        self._not_before: dict[str, float] = {}
        """When a stopped group may start again, on the event loop's clock."""

    async def run(self) -> None:
        """Follow the runtime until it is closed."""
        self._spawn(self._stop_leftovers())
        async for event in self._backend.runtime.events():
            client = copy_workloads.client_of(event.name)
            if client == event.name:
                self._events.put_nowait(event)
            elif isinstance(event, interface.Exited):
                if (ending := self._exits.pop(event.name, None)) is not None:
                    ending.set_result(event)
            elif event.name == copy_workloads.reservation_name(client):
                if event.name in self._exits and client in self._groups:  # not that of an earlier agent
                    self._quota_changed(self._groups[client], event)
            elif isinstance(event, interface.Waiting):
                if event.reason != interface.POD_STARTING:
                    _log.warning("copy waits", name=event.name, reason=event.reason, message=event.message)
                if event.name == copy_workloads.name_of(client, None):
                    self._events.put_nowait(dataclasses.replace(event, name=client))

    async def events(self) -> AsyncIterator[interface.WorkloadEvent]:
        while True:
            yield await self._events.get()

    async def start(
        self, client: interface.Workload, assignment: assignments.Checked, offer: offers.Offer
    ) -> None:
        """Start the client, or on a private dataset its copies. Raises: as `interface.Runtime.start`."""
        if offer.protection is None:
            await self._backend.runtime.start(client)
            return
        directory = routes.locate_state(self._backend.gate.state_directory, client.name)
        group = self._groups[client.name] = _Group(client, assignment, offer, offer.protection, directory)
        self._spawn(self._supervise(group))

    async def stop(self, name: str, grace_seconds: float) -> None:
        if (group := self._groups.get(name)) is None:
            await self._backend.runtime.stop(name, grace_seconds)
        else:
            group.stopping.set()
            await group.ended.wait()

    def follow(self, route: routes.Route) -> bool:
        """Take note of a private route's current turns. Return whether the gate may open it."""
        group = self._groups.get(route.name)
        if group is None or group.summary is None or route.privacy is None:
            return False
        if route.privacy.has_trainer != group.protection.has_trainer:
            return False
        group.protection = route.privacy
        return group.has_quota.is_set()

    def sentence(self, dataset: str) -> str:
        """Return what the owner should know about the copies on a dataset."""
        sentences = [self._problems.get(dataset, "")]
        for group in self._groups.values():
            answered = notes.read(group.directory, notes.ANSWERED)
            if group.offer.name != dataset or group.summary is None:
                continue
            if answered is not None and group.protection.has_trainer:
                outcome = "answered" if answered else "did not answer"
                sentences.append(f"{group.assignment.training}: the trainer {outcome} the last message")
            elif answered is not None:
                sentences.append(
                    f"{group.assignment.training}: {answered} of {group.protection.privacy.parts} copies "
                    f"answered the last message (empty parts: {group.summary.empty_parts})"
                )
            sentences.append(group.summary.notes)
        return "; ".join(filter(None, dict.fromkeys(sentences)))

    async def _stop_leftovers(self) -> None:
        """Stop the copies of an earlier agent. The gate asks new ones again."""
        runtime = self._backend.runtime
        names = [workload.name for workload in await runtime.list()]
        await asyncio.gather(
            *(runtime.stop(name, 0) for name in names if copy_workloads.client_of(name) != name)
        )
        self._is_clean.set()

    async def _supervise(self, group: _Group) -> None:
        await self._is_clean.wait()
        clock = asyncio.get_running_loop().time
        if (remaining_seconds := self._not_before.get(group.client.name, 0.0) - clock()) > 0:
            await tasks.at_most(remaining_seconds, group.stopping.wait())
        is_over = asyncio.Event()
        async with asyncio.TaskGroup() as reserving:
            if group.client.pod.queue_labels:
                reserving.create_task(self._keep_reserved(group, is_over))
                await tasks.together(group.has_quota.wait(), group.stopping.wait())
            else:
                group.has_quota.set()
            outcome = await self._run_copies(group)
            is_over.set()
        del self._groups[group.client.name]
        self._not_before = {name: moment for name, moment in self._not_before.items() if moment > clock()}
        self._not_before[group.client.name] = clock() + CLOSED_SECONDS
        self._events.put_nowait(outcome)
        group.ended.set()

    async def _keep_reserved(self, group: _Group, is_over: asyncio.Event) -> None:
        failures = 0
        while not is_over.is_set():
            reservation = copy_workloads.reservation(group.client, max(map(len, group.protection.turns)))
            reason, message = interface.WAITING_FOR_QUOTA, "Its Job was removed, and enters the queue again."
            try:
                await self._run(reservation, is_over, lambda: 0)
            except interface.RuntimeFailure as error:
                reason, message = reasons.ClusterReason.NOT_ADMITTED, f"It cannot enter its queue: {error}"
            if not is_over.is_set():
                self._quota_changed(group, interface.Waiting(reservation.name, reason, message))
            await tasks.at_most(backoff.seconds(failures, 1.0, LONGEST_DELAY_SECONDS), is_over.wait())
            failures += 1

    def _quota_changed(self, group: _Group, event: interface.Started | interface.Waiting) -> None:
        if isinstance(event, interface.Waiting):
            group.has_quota.clear()
            self._events.put_nowait(dataclasses.replace(event, name=group.client.name))
        else:
            group.has_quota.set()
            self._report_start(group)

    def _report_start(self, group: _Group) -> None:
        if group.summary is not None and group.has_quota.is_set():
            handle = "a trainer" if group.protection.has_trainer else f"{group.protection.copies} copies"
            self._events.put_nowait(interface.Started(group.client.name, handle))

    async def _run_copies(self, group: _Group) -> interface.Exited:
        name = group.client.name
        outcome = interface.Exited(name, 0, None)
        if group.stopping.is_set():
            return outcome
        try:
            order = await self._divide(group)
        except (offers.DatasetUnavailable, interface.RuntimeFailure, OSError) as error:
            _log.warning("data set not divided", dataset=group.offer.name, error=str(error))
            self._problems[group.offer.name] = f"the data cannot be divided: {error}"
            cause = str(error) if self._backend.is_simulated else "its owner finds the cause in its status"
            message = f"dataset {group.offer.name} cannot be divided into parts: {cause}."
            outcome = interface.Exited(
                name, 1, None, reason=reasons.ClusterReason.DATASET_UNAVAILABLE, message=message
            )
        else:
            if order is not None:
                self._problems.pop(group.offer.name, None)
                self._report_start(group)
                await self._take_turns(group, order)
        return outcome

    async def _divide(self, group: _Group) -> division_files.PartitionRequest | None:
        """Return how the data are divided; None if the group was stopped first."""
        settings = pinning.settings_of(group.protection)
        pin = pinning.read(group.directory) or pinning.Pin(settings=settings, ignores_zeros=False)
        if pin.settings != settings:
            raise offers.DatasetUnavailable("its spec has changed during the training")
        order = division_files.PartitionRequest(
            source=copy_workloads.SOURCE,
            privacy=group.protection.privacy,
            secret=pin.secret,
            named_files=offers.named_files(group.offer),
            numbered_digest=pin.numbered_digest,
            is_for_trainer=group.protection.has_trainer,
            declared_persons=group.offer.examples,
            ignores_zeros=pin.ignores_zeros,
        )
        workload = await self._backend.division_workload(group.client, group.offer, order)
        ended = await self._run(workload, group.stopping, lambda: 0)
        if group.stopping.is_set():
            return None
        summary = _summary(workload, ended)
        if summary.problem or not ended.succeeded:  # the client's image can write a summary when it fails
            raise offers.DatasetUnavailable(summary.problem or "the client's image does not start")
        pin.numbered_digest, pin.trainer_persons = summary.numbered_digest, group.protection.trainer_persons
        await asyncio.to_thread(pinning.write, group.directory, pin)
        group.summary = summary
        _log.info(
            "data set divided",
            reason=LogReason.DATASET_DIVIDED,
            dataset=group.offer.name,
            detail=summary.notes,
            empty_parts=summary.empty_parts,
        )
        return order.model_copy(update={"numbered_digest": summary.numbered_digest})

    async def _take_turns(self, group: _Group, order: division_files.PartitionRequest) -> None:
        last_runs: dict[int, asyncio.Task[None]] = {}

        async def run(copy: int, is_over: asyncio.Event, earlier_run: asyncio.Task[None] | None) -> None:
            if earlier_run is not None:  # a copy that is slow to end delays only itself
                await earlier_run
            await self._keep_running(group, order, copy, is_over)

        async with asyncio.TaskGroup() as running:
            while not group.stopping.is_set():
                copies, is_over = _current_turn(group), asyncio.Event()
                for copy in copies:
                    last_runs[copy] = running.create_task(run(copy, is_over, last_runs.get(copy)))
                while not group.stopping.is_set() and _current_turn(group) == copies:
                    await tasks.at_most(POLL_SECONDS, group.stopping.wait())
                is_over.set()
                if not group.has_fixed_turns:
                    await asyncio.gather(*last_runs.values())
                elif copies:
                    await tasks.at_most(CHANGE_SECONDS, group.stopping.wait())

    async def _keep_running(
        self, group: _Group, order: division_files.PartitionRequest, copy: int, is_over: asyncio.Event
    ) -> None:
        name, failures = copy_workloads.name_of(group.client.name, copy), 0
        while not is_over.is_set():
            delay = backoff.seconds(failures, 1.0, LONGEST_DELAY_SECONDS)
            try:
                workload = await self._backend.copy_workload(
                    group.client, group.assignment, group.offer, order, copy
                )
                ended = await self._run(workload, is_over, group.grace_seconds)
            except (interface.RuntimeFailure, OSError) as error:
                _log.warning("copy not started", name=name, error=str(error))
            else:
                if ended.succeeded:  # the training has probably ended
                    delay = LONGEST_DELAY_SECONDS
                elif not is_over.is_set():
                    _log.warning("copy ended", name=name, exit_code=ended.exit_code, message=ended.message)
            failures += 1
            await tasks.at_most(delay, is_over.wait())

    async def _run(
        self, workload: interface.Workload, is_over: asyncio.Event, grace_seconds: Callable[[], float]
    ) -> interface.Exited:
        """Run a workload until it ends or `is_over` is set. Raises: interface.RuntimeFailure."""
        runtime = self._backend.runtime
        ending: asyncio.Future[interface.Exited] = asyncio.get_running_loop().create_future()
        self._exits[workload.name] = ending
        try:
            await runtime.start(workload)
        except interface.WorkloadExists:  # of an agent that is about to end
            await runtime.stop(workload.name, 0)
            raise
        await tasks.together(asyncio.wait({ending}), is_over.wait())
        await runtime.stop(workload.name, grace_seconds())
        return await asyncio.shield(ending)


def _current_turn(group: _Group) -> range:
    if not group.has_quota.is_set():
        return range(0)
    turns = group.protection.turns
    return turns[(notes.read(group.directory, notes.TURN) or 0) % len(turns)]


def _summary(workload: interface.Workload, ended: interface.Exited) -> division_files.Summary:
    """Return what a division has written: a pod as its termination message, a process as a file."""
    with contextlib.suppress(OSError, pydantic.ValidationError):
        file = pathlib.Path(workload.directory, copy_workloads.SUMMARY_NAME)
        return division_files.Summary.model_validate_json(ended.termination_message or file.read_bytes())
    return division_files.Summary(
        problem=ended.message or " ".join(("the division has failed", *ended.log_tail[-1:]))
    )
