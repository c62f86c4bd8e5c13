"""Manages the workloads of aggregators, from the start until all of their objects are deleted.

With a durable runtime (Kubernetes Jobs) it finds workloads that an earlier coordinator started. It takes them
over with their credentials, or stops them if no training needs them.
"""

from __future__ import annotations

import asyncio
import dataclasses
import functools
import pathlib
from collections.abc import AsyncIterator, Callable, Collection, Coroutine
from typing import Any, Final, Protocol

from coordinator.aggregator import config, final_report
from coordinator.operator import config as hub_config
from coordinator.operator.aggregators import aggregator_state, exports, journal_cleanup
from coordinator.operator.planning import desired, prerequisites, retries, runs, snapshot, status
from coordinator.operator.sessions import links
from federation.api.text import untrusted_text
from federation.apps import fetch_progress
from federation.kube import errors
from federation.runtime import interface as runtimes
from federation.system import failpoints
from federation.telemetry import logs
from federation.trust import identity as identities

_log = logs.get_logger(__name__)

DRAIN_SECONDS = 2.0
"""The end of a process may be detected before the last messages on its stream are read."""

REFUSED_SECONDS = 5.0
"""After how long the removal of an unneeded aggregator is retried."""

LEFTOVER_SECONDS = 15.0
"""How long to wait for the deletion of an aggregator's objects. Trainings are planned one after another, so
this delays others.
"""

STORING_SECONDS = 60.0
"""How long an aggregator may take to store its last model when the training is stopped."""

_PAUSED_STAGES = frozenset({desired.Stage.SUSPENDED, desired.Stage.NOT_ACCEPTED, desired.Stage.WAITING})
"""Stages in which an aggregator ends and is later resumed from its journal. This end is not a failure."""

CLOCKS_DIFFER_SECONDS = 60.0
"""The possible difference between the API server's clock, which dates trainings, and the coordinator's, which
dates certificates.
"""

ENVIRONMENT: Final = {"PYTHONUNBUFFERED": "1", "PYTHONHASHSEED": "0"}
"""Environment variables of all aggregators. With a fixed hash seed, an app that runs again iterates over sets
of strings in the same order.
"""

NAME_PREFIX = "aggregator-"
CLEANUP_PREFIX = "tidy-"

PrepareWorkload = Callable[[snapshot.Training, int], Coroutine[Any, Any, runtimes.Workload]]
"""Writes the aggregator's credentials and returns its workload, for a number of clusters."""


class Launcher(Protocol):
    """Prepares the start of aggregators for one kind of runtime."""

    async def prepare_workload(self, training: snapshot.Training, clusters: int) -> runtimes.Workload:
        """Write the aggregator's credentials, and return its workload."""
        ...

    async def renew(self, training: snapshot.Training) -> None:
        """Give an aggregator whose pod waits new credentials, and the hub's claim if that was deleted.

        Raises: KubernetesError.
        """
        ...

    def cleanup(self, training: snapshot.Training) -> runtimes.Workload:
        """Return the workload that deletes the journal of a training that was deleted while it
        was running.
        """
        ...

    def track(self, training: snapshot.Training) -> runtimes.Workload | None:
        """Return the workload that logs a training in its experiment tracker; None if this hub does not do
        that.
        """
        ...


class Fetches(Protocol):
    """Follows the workloads that fetch packages from an index."""

    def observe(self, event: runtimes.WorkloadEvent) -> None: ...


class Workloads:
    """The aggregators of one hub."""

    def __init__(
        self,
        *,
        runtime: runtimes.Runtime,
        sessions: links.AggregatorLinks,
        prepare_workload: PrepareWorkload,
        now: Callable[[], float],
        stop_grace_seconds: float,
        on_change: Callable[[str], None],
        trackers: exports.Exports | None = None,
        renew: Callable[[snapshot.Training], Coroutine[Any, Any, None]] | None = None,
        fetches: Fetches | None = None,
    ) -> None:
        """Nothing happens before `watch`.

        on_change: called with the uid of the changed training; empty if it is unknown.
        trackers, fetches: receive the events of their workloads.
        renew: see `Launcher.renew`.
        """
        self._trackers = trackers
        self._fetches = fetches
        self._runtime = runtime
        self._sessions = sessions
        self._prepare_workload = prepare_workload
        self._renew = renew
        self._now = now
        self._stop_grace_seconds = stop_grace_seconds
        self._on_change = on_change
        self._processes: dict[str, aggregator_state.Process] = {}
        self._running: set[str] = set()
        self._background_tasks: set[asyncio.Task[None]] = set()
        self._sweeping: set[str] = set()
        self._disruptions: dict[str, str] = {}
        """Why `end_all` has stopped workloads, by name."""
        self._exits: dict[str, snapshot.Exit] = {}
        self._waits: dict[str, snapshot.Problem] = {}
        """Why workloads do not run, by name. The runtime may report that before they are taken over."""
        self._listed = asyncio.Event()
        self._cleanups = journal_cleanup.JournalCleanups(runtime)

    def find(self, uid: str) -> aggregator_state.Process | None:
        """Return a training's aggregator, if there is one."""
        return self._processes.get(uid)

    def read_state(self, training: snapshot.Training) -> snapshot.Aggregator:
        """Return the state of a training's aggregator for the planner."""
        uid, process = training.uid, self.find(training.uid)
        left = None if process is None or process.exit is None else process.exit.finished
        if process is not None and process.gone and process.terminating is not None:
            # If it was stopped because the app is not accepted, the training has already started.
            is_halted = process.suspended and isinstance(training.app, snapshot.App)
            # One that was started to store the last round is not replaced, so its end must stay known.
            is_suspended = training.spec.suspend and (process.suspended or not training.spec.stop)
            if training.has_ended or is_suspended or is_halted:
                # It has ended, and the status has its end. The record is no longer needed.
                self.drop(process)
                process = None
        reported, has_reported = self._sessions.observed(uid), self._sessions.has_connected(uid)
        return aggregator_state.observed(
            training, process, left, reported, has_reported=has_reported, now=self._now()
        )

    def find_reconnect_deadline(self, training: snapshot.Training) -> float:
        """Return until when to wait for the reports of an aggregator that was taken over, in Unix seconds.

        Only after it has connected can it receive the order to store its model and to end.
        """
        process = self.find(training.uid)
        if (
            process is None
            or process.adopted_at is None
            or process.exit is not None
            or process.waits_for_quota
        ):
            return 0.0
        reported = self._sessions.observed(training.uid)
        if reported.address and (reported.progress.round or reported.progress.finished):
            return 0.0
        return process.adopted_at + aggregator_state.RECONNECT_SECONDS

    async def apply(
        self, training: snapshot.Training, plan: desired.DesiredState, restart_at: float | None
    ) -> bool:
        """Start or stop the aggregator as planned. Return whether one was started or adopted."""
        process = self.find(training.uid)
        clusters = sum(membership.placed or membership.is_queued for membership in plan.members)
        if plan.aggregator_wanted:
            if process is not None and process.suspended and process.gone:
                self.drop(process)
                process = None
                self._on_change(training.uid)  # this plan still contains it
            if process is None:
                await self.start(training, clusters)
                return self.find(training.uid) is not None
            if process.waiting is not None and process.exit is None:
                await self._keep_waiting(process, training, clusters)
            elif restart_at is not None and restart_at <= self._now():
                number = self._sessions.observed(training.uid).progress.round
                await self.restart(process, training, clusters, number)
        elif process is not None and self.find_reconnect_deadline(training) <= self._now():
            if process.terminating is None:
                process.suspended = plan.stage in _PAUSED_STAGES
            has_rounds = self._sessions.observed(training.uid).progress.round > 0
            storing = plan.stage is desired.Stage.STOPPING and has_rounds
            self.terminate(process, max(self._stop_grace_seconds, STORING_SECONDS if storing else 0.0))
        return False

    async def _keep_waiting(
        self, process: aggregator_state.Process, training: snapshot.Training, clusters: int
    ) -> None:
        """Keep the pod of a waiting aggregator as its training describes it, with a valid certificate.

        Other resources or another queue are how a user helps a pod that is not admitted.
        """
        if process.terminating is not None:
            return
        is_startable = prerequisites.why_not_startable(training.app) is None
        if not process.is_launched_for(training) and is_startable:
            await self.restart(
                process, training, clusters, self._sessions.observed(training.uid).progress.round
            )
        elif self._renew is not None and process.renew_at <= self._now():
            try:
                await self._renew(training)
                process.renew_at = self._now() + process.renewal_seconds
            except errors.KubernetesError as error:
                _log.warning("certificate not renewed", uid=training.uid, error=str(error))
                process.renew_at = self._now() + aggregator_state.NOT_NOW_SECONDS
            self._on_change(training.uid)

    async def take_over(self, training: snapshot.Training, *, over: bool) -> None:
        """Register the aggregator that an earlier coordinator has started.

        over: the training has ended. Then only a running aggregator is registered, to be stopped.
        """
        if not self._runtime.durable or training.uid in self._processes:
            return
        await self._listed.wait()
        name = workload_name(training.uid)
        if name in self._running:
            process = self._processes[training.uid] = aggregator_state.Process(training.uid)
            self._adopt(process, training)
        elif not over and (ended := self._exits.pop(name, None)) is not None and _ends_training(ended):
            process = self._processes[training.uid] = aggregator_state.Process(training.uid)
            self._adopt_ended(process, training, ended)

    async def start(self, training: snapshot.Training, clusters: int) -> None:
        """Start a training's aggregator, or take over a running one. Without the app, only the latter is
        possible.
        """
        process = self._processes[training.uid] = aggregator_state.Process(training.uid)
        process.queue_labels, process.server = training.queue_labels, training.spec.server
        title = f"{training.namespace}/{training.name}"
        name = workload_name(training.uid)
        try:
            if self._runtime.durable:
                await self._listed.wait()
            ended, process.exit = process.exit or self._exits.pop(name, None), None
            if ended is not None and _ends_training(ended):
                self._adopt_ended(process, training, ended)
            elif await self._is_running(name):
                self._adopt(process, training)
            elif prerequisites.why_not_startable(training.app) is not None:
                del self._processes[training.uid]  # the training waits for its app, and the status shows that
                return
            else:
                self._sessions.expect(training.uid, training.namespace, training.name)
                failpoints.reach("coordinator.aggregator-starts")
                with process.launch():
                    await self._runtime.start(await self._prepare_workload(training, clusters))
                failpoints.reach("coordinator.aggregator-started")
                process.ran, process.began_at = True, self._now()
                _log.info("aggregator started", training=title, uid=training.uid)
        except runtimes.WorkloadExists:
            self._adopt(process, training)
        except (runtimes.RuntimeFailure, errors.KubernetesError, OSError) as error:
            if isinstance(error, OSError):
                error = runtimes.not_started(name, error)
            if isinstance(error, runtimes.WorkloadImpossible) and not training.has_begun:
                process.exit = snapshot.Exit(f"it could not be started, {error}")
            else:  # it may be started later, or the training has results to lose
                process.exit = aggregator_state.refused(str(error), begun=training.has_begun)
                process.ended_at, process.ran = self._now(), True
            _log.warning("aggregator not started", training=title, uid=training.uid, error=str(error))
        self._on_change(training.uid)

    async def restart(
        self, process: aggregator_state.Process, training: snapshot.Training, clusters: int, round_number: int
    ) -> None:
        """Restart an aggregator that has crashed or is unreachable. The new one resumes from its journal."""
        died, process.exit = process.exit, None
        process.queue_labels, process.server, process.waiting = (
            training.queue_labels,
            training.spec.server,
            None,
        )
        process.start_problem = None if died is None or died.refused else died.not_now
        if died is not None:
            process.restarts = process.restarts.another(round_number, died)
        try:
            with process.launch():
                await self._remove(process)
                self._sessions.expect_again(training.uid)
                await self._runtime.start(await self._prepare_workload(training, clusters))
            process.began_at, process.adopted_at = self._now(), None
            _log.info("aggregator started again", training=f"{training.namespace}/{training.name}")
        except (runtimes.RuntimeFailure, errors.KubernetesError, OSError) as error:
            begun = training.has_begun or process.began_at > 0
            process.exit = aggregator_state.refused(str(error), died, begun=begun)
            process.ended_at = self._now()
            title = f"{training.namespace}/{training.name}"
            _log.warning("aggregator not started", training=title, uid=training.uid, error=str(error))
        self._on_change(training.uid)

    async def _remove(self, process: aggregator_state.Process) -> None:
        """Delete what is left of an aggregator. Raises: RuntimeUnavailable if something prevents that."""
        try:
            async with asyncio.timeout(LEFTOVER_SECONDS):
                await self._runtime.stop(workload_name(process.uid), 0.0)
        except TimeoutError as error:
            why = f"what is left of {workload_name(process.uid)} does not go; remove its pod's finalizers"
            raise runtimes.RuntimeUnavailable(why) from error

    async def end_all(self, cause: str) -> None:
        """End each aggregator that was started so far. It is restarted, and that does not count as a crash.

        Raises: RuntimeFailure.
        """
        while any(process.launching for process in self._processes.values()):  # noqa: ASYNC110
            await asyncio.sleep(0.1)
        names = [entry.name for entry in await self._runtime.list() if entry.name.startswith(NAME_PREFIX)]
        self._disruptions |= dict.fromkeys(names, cause)
        await asyncio.gather(*(self._runtime.stop(name, 0.0) for name in names))

    def terminate(self, process: aggregator_state.Process, wait_seconds: float) -> None:
        """Give an aggregator time to end by itself, then stop it. A second call does not extend the time."""
        if process.terminating is not None:
            process.grace_seconds = min(process.grace_seconds, process.waited_seconds + wait_seconds)
            return
        process.grace_seconds = wait_seconds

        async def work() -> None:
            # It ends by itself after its last report or when it receives the order. It is killed only after
            # that.
            while process.exit is None and process.waited_seconds < process.grace_seconds:
                await asyncio.sleep(0.1)
                process.waited_seconds += 0.1
            await self._stop(workload_name(process.uid))

        process.terminating = self._run_in_background(work(), process.uid)

    def drop(self, process: aggregator_state.Process) -> None:
        """Forget an aggregator that has ended."""
        if self._processes.get(process.uid) is process:
            del self._processes[process.uid]
            self._sessions.forget(process.uid)

    def forget(self, uid: str, cleanup: runtimes.Workload | None = None) -> None:
        """Stop the aggregator of a deleted training now. Then run `cleanup`, which deletes its journal."""
        process = self._processes.pop(uid, None)
        self._exits.pop(workload_name(uid), None)
        self._sessions.forget(uid)
        if process is not None:
            self.terminate(process, 0.0)
        if cleanup is not None:
            self._run_in_background(
                self._clean_up(cleanup, None if process is None else process.terminating), uid
            )

    async def _clean_up(self, workload: runtimes.Workload, ending: asyncio.Task[None] | None) -> None:
        if ending is not None:
            await asyncio.wait({ending})
        await self._cleanups.run(workload)

    def sweep(self, live_uids: Collection[str]) -> None:
        """Stop aggregators whose trainings were deleted or may not run. `live_uids` has the uids of all other
        trainings.
        """
        for process in [process for uid, process in self._processes.items() if uid not in live_uids]:
            self.forget(process.uid)  # its training was deleted while it was being started, or may not run
        if not self._runtime.durable:
            return
        unclaimed = (self._running | self._exits.keys()) - {workload_name(uid) for uid in self._processes}
        if not any(name.startswith(NAME_PREFIX) for name in unclaimed):
            return  # the usual case must not cost more with many trainings
        for name in self._exits.keys() - {workload_name(uid) for uid in live_uids}:
            del self._exits[name]
        owned_names = {workload_name(uid) for uid in (*live_uids, *self._processes)}
        for name in sorted(self._running - owned_names - self._sweeping):
            if name.startswith(NAME_PREFIX):
                _log.info("aggregator that is not wanted is ended", workload=name)
                self._sweeping.add(name)
                self._run_in_background(self._stop(name))

    async def watch(self) -> None:
        """Follow the runtime's events until it is closed."""
        if self._runtime.durable:
            # Include workloads that wait for a node or an image, for which there are no events.
            self._running |= {workload.name for workload in await self._runtime.list()}
            # Workloads that ended before the watch began are reported at once, as started and then as ended.
            self._listed.set()
            self._on_change("")
        events: AsyncIterator[runtimes.WorkloadEvent] = self._runtime.events()
        async for event in events:
            if event.name.startswith(fetch_progress.WORKLOAD_PREFIX):
                if self._fetches is not None:
                    self._fetches.observe(event)
                continue
            if event.name.startswith(exports.PREFIX):
                if self._trackers is not None and isinstance(event, runtimes.Exited):
                    self._trackers.ended(event)
                elif self._trackers is not None and isinstance(event, runtimes.Waiting):
                    self._trackers.waiting(event)
                continue
            process = next((p for p in self._processes.values() if workload_name(p.uid) == event.name), None)
            self._waits.pop(event.name, None)
            if isinstance(event, runtimes.Exited):
                if cause := self._disruptions.pop(event.name, ""):
                    event = dataclasses.replace(event, disrupted=True, message=cause)
                self._running.discard(event.name)
                self._sweeping.discard(event.name)
                if event.name.startswith(CLEANUP_PREFIX):
                    self._cleanups.ended(event)
                elif process is not None and process.ran and not process.launching:
                    # Run this in the background, so that reports about other workloads are not delayed.
                    self._run_in_background(self._on_exit_after_drain(process, event), process.uid)
                elif process is not None and not process.launching:
                    self._on_exit(process, event)
                elif process is not None:
                    _log.info("aggregator before this one is gone", uid=process.uid)
                elif self._runtime.durable:
                    self._exits[event.name] = read_exit(event)
            elif isinstance(event, runtimes.Waiting) and event.name.startswith(CLEANUP_PREFIX):
                if event.lacks_claim:
                    self._run_in_background(self._cleanups.give_up(event.name))
            elif isinstance(event, runtimes.Waiting) and event.reason == runtimes.POD_STARTING:
                if process is not None:
                    process.waiting, process.began_at = None, self._now()
            elif isinstance(event, runtimes.Waiting):
                self._waits[event.name] = snapshot.Problem(event.reason, event.message)
                if process is not None:
                    process.waiting = self._waits[event.name]
                    if not process.waits_for_quota:  # most waits are over before that
                        process.renew_at = self._now() + aggregator_state.NOT_NOW_SECONDS
            else:
                self._running.add(event.name)
                if process is not None:
                    process.waiting, process.began_at = None, self._now()
            self._on_change(process.uid if process is not None else event.name.removeprefix(NAME_PREFIX))

    async def _on_exit_after_drain(self, process: aggregator_state.Process, event: runtimes.Exited) -> None:
        await self._sessions.drained(process.uid, DRAIN_SECONDS)
        self._on_exit(process, event)

    def _on_exit(self, process: aggregator_state.Process, event: runtimes.Exited) -> None:
        process.exit, process.ended_at, process.waiting = read_exit(event), self._now(), None
        process.restarts = process.restarts.after(process.ended_at - process.began_at)
        if process.adopted_at is not None and not _ends_training(process.exit):
            self.drop(process)  # it was stopped for a pause that is over, so the next one starts
        _log.info("aggregator ended", uid=process.uid, reason=process.exit.description)

    async def _is_running(self, name: str) -> bool:
        if not self._runtime.durable:
            return False
        return name in self._running or any(workload.name == name for workload in await self._runtime.list())

    def _adopt_ended(
        self, process: aggregator_state.Process, training: snapshot.Training, ended: snapshot.Exit
    ) -> None:
        # If it is restarted, the new one is expected.
        self._sessions.expect(training.uid, training.namespace, training.name, training.certified_since)
        process.exit, process.ended_at, process.ran = ended, self._now(), True
        title = f"{training.namespace}/{training.name}"
        _log.info("aggregator had ended", training=title, reason=ended.description)

    def _adopt(self, process: aggregator_state.Process, training: snapshot.Training) -> None:
        process.adopted_at, process.ran = self._now(), True
        process.began_at = process.adopted_at
        process.queue_labels = training.queue_labels
        process.server = None if training.is_edited else training.spec.server  # while no coordinator led
        process.waiting = self._waits.get(workload_name(training.uid))
        # Its certificate was issued after the training was created. An older one belongs to an earlier
        # training with this name.
        self._sessions.expect(training.uid, training.namespace, training.name, training.certified_since)
        _log.info("aggregator taken over", training=f"{training.namespace}/{training.name}", uid=training.uid)

    async def _stop(self, name: str) -> None:
        try:
            await self._runtime.stop(name, self._stop_grace_seconds)
        except runtimes.RuntimeFailure as error:
            _log.warning("aggregator not stopped", workload=name, error=str(error))
            if name in self._sweeping:
                await asyncio.sleep(REFUSED_SECONDS)
                self._sweeping.discard(name)

    def _run_in_background(self, work: Coroutine[Any, Any, None], uid: str = "") -> asyncio.Task[None]:
        task = asyncio.create_task(work)
        self._background_tasks.add(task)
        task.add_done_callback(functools.partial(self._on_task_done, uid))
        return task

    def _on_task_done(self, uid: str, task: asyncio.Task[None]) -> None:
        self._background_tasks.discard(task)
        self._on_change(uid)


def read_exit(event: runtimes.Exited) -> snapshot.Exit:
    """Return how an aggregator ended, for the planner."""
    how = f"signal {event.signal}" if event.signal else f"exit status {event.exit_code}"
    if event.exit_code == final_report.FALLS_BACK:  # a local process has no termination message
        how = "the ServerApp could not repeat its finished rounds"
    finished = final_report.read(event.termination_message) if event.termination_message else None
    if event.exit_code == final_report.JOURNAL_GONE:
        finished = aggregator_state.JOURNAL_GONE
    why = event.message if event.reason == final_report.NOT_NOW else ""
    not_now = None if finished is not None else aggregator_state.not_now(event.exit_code, why)
    return snapshot.Exit(
        untrusted_text.text(event.message) or how,
        untrusted_text.lines(event.log_tail),
        event.reason,
        finished,
        not_now,
        disrupted=event.disrupted or event.exit_code == final_report.FALLS_BACK,
    )


def _ends_training(exit_: snapshot.Exit) -> bool:
    """Return whether a training is over when its aggregator ends. In a pause, only the aggregator ends."""
    finished = exit_.finished
    return finished is None or finished.outcome is not final_report.Outcome.PAUSED


def cleanup_name(uid: str) -> str:
    """Return the name of the workload that deletes the journal of a training."""
    return f"{CLEANUP_PREFIX}{uid}"[: runtimes.MAXIMUM_NAME_LENGTH].rstrip("-")


def workload_name(uid: str) -> str:
    """Return the name of the workload that runs a training's aggregator."""
    return f"{NAME_PREFIX}{uid}"[: runtimes.MAXIMUM_NAME_LENGTH].rstrip("-")


def build_config(
    training: snapshot.Training,
    clusters: int,
    settings: hub_config.CoordinatorConfig,
    *,
    app_bundle: pathlib.Path | None,
    **fields: Any,
) -> config.AggregatorConfig:
    """Return the configuration of a training's aggregator.

    clusters: how many take part now.
    app_bundle: where the aggregator reads its app, unless that is installed in its image.
    fields: the fields that differ between processes and pods.
    """
    app = training.app
    assert isinstance(app, snapshot.App)
    installed = config.InstalledApp(client_app=app.client_app, server_app=app.server_app or None)
    return config.AggregatorConfig(
        namespace=training.namespace,
        name=training.name,
        uid=training.uid,
        spec=training.spec.manifest(),
        spec_digest=runs.digest(training.spec),
        hub_server_name=identities.CoordinatorIdentity(settings.trust_domain).server_name,
        trust_domain=settings.trust_domain,
        log_level=settings.log_level,
        certified_since=training.certified_since - CLOCKS_DIFFER_SECONDS,
        reached_round=training.status.current_round,
        retry=training.status.retry or 0,
        must_resume=retries.must_resume(training.status),
        expected_clusters=max(clusters, 1),
        transferred=status.transferred(training.status),
        link_grace_seconds=settings.link_grace_seconds,
        start_grace_seconds=settings.start_grace_seconds,
        app_bundle=app_bundle if app.bundled else None,
        app_digest=app.digest if app.bundled else "",
        installed_app=None if app.bundled else installed,
        **fields,
    )


def locate_first_model(training: snapshot.Training) -> config.FirstModel | None:
    """Return where the aggregator finds its first model; None for the app's own, or if it has a copy."""
    first = training.first_model
    if first is None:
        return None
    return config.FirstModel(
        url=first.url, sha256=first.sha256, training=first.training, endpoint=first.output.endpoint or ""
    )


def read_resources(training: snapshot.Training) -> runtimes.Resources:
    """Return the requests and limits of the training's aggregator."""
    resources = training.spec.server.resources
    return runtimes.Resources(resources.requests, resources.limits)
