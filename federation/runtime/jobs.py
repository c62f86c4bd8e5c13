"""Runs workloads as Kubernetes Jobs. It implements `interface.Runtime` with watches, without polling.

A Job owns all objects that belong to it, so they are deleted together (see `federation.runtime.pods`). When
watching begins, existing Jobs are taken over, and incomplete ones of an earlier process are removed.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import dataclasses
import functools
import itertools
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from typing import Any

import structlog

from federation.kube import client, containers, errors, kinds
from federation.runtime import (
    informer_cache,
    interface,
    pod_defaults,
    pod_environments,
    pod_states,
    pods,
    queued_jobs,
)
from federation.system import backoff

_log = structlog.get_logger(__name__)

LOG_SECONDS = 10.0
"""A node that does not return a log within this time counts as unreachable."""

PREDECESSOR_SECONDS = 5.0
"""How long a start waits until the previous workload of this name is deleted. A finalizer may block that for
ever.
"""

REPORT_AFTER_ATTEMPTS = 3
"""A deletion that fails this often is reported. Most failures are over by then."""

CLEAN_UP_SECONDS = 15.0
"""An ended pod is deleted within seconds. After this time its node counts as unreachable, and the pod is
deleted by force.
"""

FIRST_QUEUE_POLL_SECONDS, LONGEST_QUEUE_POLL_SECONDS = 2.0, 30.0
"""How often Kueue is asked why a Job waits. Only a message depends on the answer."""

_WAITS_BEFORE_THE_PULL = (pod_states.VOLUME_NOT_MOUNTED, pod_states.NETWORK_NOT_READY)
"""The end of these waits is reported, because their reason would otherwise stay throughout the image pull."""


@dataclasses.dataclass(slots=True, eq=False)
class _Entry:
    """The known state of one workload, and what was reported about it."""

    name: str
    namespace: str
    job_seen: bool = False
    started: bool = False
    stopping: bool = False
    waiting: tuple[str, str] | None = None
    ended: pod_states.Ended | None = None
    pod: str = ""
    scheduled_at: float | None = None
    """When its pod was first seen on a node before it ran, on the event loop's clock."""
    reading_log: asyncio.Task[tuple[str, ...]] | None = None
    finishing: asyncio.Task[None] | None = None
    asking_kueue: asyncio.Task[None] | None = None
    cause_of_wait: str = ""
    marking: dict[str, asyncio.Task[None]] = dataclasses.field(default_factory=dict)
    """By name, the pods of a reservation that are being marked as ready."""


class Jobs:
    """Runs workloads as Jobs of one API server."""

    def __init__(
        self,
        api: client.Client,
        namespaces: Sequence[str] | None,
        *,
        owner: str,
        platform: pods.Platform | None = None,
    ) -> None:
        """Run and watch workloads in these namespaces (None: all). The caller closes the client.

        owner: the value of a label that separates these workloads from those of another runtime in the same
            cluster, for example `coordinator`.
        platform: the operator's settings for all pods. The API server's features are detected.
        """
        self._api = api
        self._namespaces = namespaces
        self._owner = owner
        self._cache = informer_cache.InformerCache(api, namespaces, owner, self._on_change)
        self._entries: dict[str, _Entry] = {}
        self._creating: set[str] = set()
        self._removing: dict[str, asyncio.Task[None]] = {}
        self._events: collections.deque[interface.WorkloadEvent] = collections.deque()
        self._event_queued = asyncio.Event()
        self._cache_changed = asyncio.Event()
        self._watching: asyncio.Task[None] | None = None
        self._platform = platform or pods.Platform()
        self._platform_detected = False
        self._watch_error: BaseException | None = None
        self._closed = False

    @property
    def durable(self) -> bool:
        """Jobs keep running when this process ends."""
        return True

    async def start(self, workload: interface.Workload) -> None:
        self._check_open(workload.name)
        name = workload.name
        if name in self._creating:
            raise interface.WorkloadExists(name)
        self._creating.add(name)
        try:
            await self._wait_until_synced()
            await self._await_predecessor(name)
            await self._create(pods.owned(workload, self._owner))
        finally:
            self._creating.discard(name)
            self._on_change(name)

    async def stop(self, name: str, grace_seconds: float) -> None:
        """Stop the Job's pod with this grace period, then delete everything. See `interface.Runtime.stop`."""
        await self._wait_until_synced()
        entry = self._entries.get(name)
        if entry is None:
            return
        entry.stopping = True
        finishing = self._start_finishing(entry, grace_seconds)
        await asyncio.wait({finishing})
        if finishing.cancelled():
            raise interface.RuntimeClosed(
                f"workload {name}: the runtime was closed while it was being stopped"
            )
        finishing.result()

    async def list(self) -> tuple[interface.RunningWorkload, ...]:
        """Return the workloads that have not ended, by name. The handle is the pod's name."""
        await self._wait_until_synced()
        return tuple(
            interface.RunningWorkload(entry.name, entry.pod)
            for entry in sorted(self._entries.values(), key=lambda entry: entry.name)
            if entry.ended is None
        )

    async def events(self) -> AsyncIterator[interface.WorkloadEvent]:
        """Yield events in order until the runtime is closed.

        Raises: RuntimeFailure if a watch fails permanently, so that the reader does not continue without
        events.
        """
        self._start_watch()
        while True:
            while self._events:
                yield self._events.popleft()
            if self._closed:
                return
            if self._watch_error is not None:
                raise interface.RuntimeFailure(f"workloads are not seen any more: {self._watch_error!r}")
            self._event_queued.clear()
            await self._event_queued.wait()

    async def close(self, grace_seconds: float) -> None:
        """Stop watching. The Jobs keep running."""
        self._closed = True
        entries = self._entries.values()
        working = [
            task for entry in entries for task in (entry.finishing, entry.reading_log, entry.asking_kueue)
        ]
        working += self._removing.values()
        working += [task for entry in entries for task in entry.marking.values()]
        for task in (self._watching, *working):
            if task is not None:
                task.cancel()
                await asyncio.gather(task, return_exceptions=True)
        self._event_queued.set()

    # --- starting

    def _check_open(self, name: str) -> None:
        if self._closed:
            raise interface.RuntimeClosed(f"workload {name}: the runtime is closed")

    def _start_watch(self) -> None:
        if self._watching is None and not self._closed:
            self._watching = asyncio.create_task(self._cache.run())
            self._watching.add_done_callback(self._on_watch_ended)

    def _on_watch_ended(self, watching: asyncio.Task[None]) -> None:
        if not watching.cancelled() and (error := watching.exception()) is not None:
            _log.error("workloads not followed any more", error=repr(error))
            self._watch_error = error
            self._event_queued.set()

    async def _wait_until_synced(self) -> None:
        self._start_watch()
        if not self._closed:
            await self._cache.synced.wait()

    async def _await_predecessor(self, name: str) -> None:
        """Wait until the previous workload of this name is deleted.

        Raises: WorkloadExists if it is still running; RuntimeUnavailable if something blocks its deletion.
        """
        if name in self._removing:
            await _await_deletion(name, self._removing[name])
        entry = self._entries.get(name)
        if entry is None:
            return
        if entry.finishing is None:
            entry.started, entry.waiting = False, None  # so that its state is reported again to the new owner
            raise interface.WorkloadExists(name)
        await _await_deletion(name, entry.finishing)

    async def _create(self, workload: interface.Workload) -> None:
        """Create the suspended Job, then its other objects, then resume the Job or leave that to Kueue.
        After an error nothing is left.
        """
        namespace = workload.pod.namespace
        if self._namespaces is not None and namespace not in self._namespaces:
            raise interface.WorkloadNotStarted(workload.name, f"namespace {namespace} is not watched here")
        try:
            job = await self._create_job(workload)
        except errors.KubernetesError as error:
            raise not_started(workload.name, error) from error
        self._entries[workload.name] = _Entry(workload.name, namespace)
        try:
            for manifest in pods.dependents(workload, job["metadata"]["uid"]):
                await self._recreate(manifest)
            # Kueue itself names a queue if the namespace has a default one.
            patch = queued_jobs.submit(workload.pod) if queued_jobs.queue_of(job) else pods.resume()
            await self._api.patch("Job", workload.name, namespace, patch)
        except BaseException as error:
            # A suspended Job that is left behind would also be removed by the next process.
            del self._entries[workload.name]
            self._remove(workload.name, job)
            if isinstance(error, errors.KubernetesError):
                raise not_started(workload.name, error) from error
            raise

    async def _create_job(self, workload: interface.Workload) -> client.Object:
        name = workload.name
        if not self._platform_detected:
            assigns_users = await self._api.serves(pods.OPENSHIFT)
            self._platform = dataclasses.replace(self._platform, assigns_users=assigns_users)
            self._platform_detected = True
        home_namespace = self._platform.home_namespace
        environment = await pod_environments.read(self._api, home_namespace, workload.pod.namespace)
        resources = environment.defaults.filled(workload.resources)  # they replace Hanse's small requests
        job = pods.job(dataclasses.replace(workload, resources=resources), self._platform)
        job = pod_defaults.apply_to_template(job, environment)
        if workload.pod.queue_labels and await has_kueue(self._api, name):
            job = queued_jobs.held(job, workload.pod)
        try:
            return await self._api.create(job)
        except errors.Invalid as error:
            if not self._platform.restarts_in_place or not pods.rejects_restart_rules(str(error)):
                raise
            _log.info("killed programs start again in new pods", error=str(error))
            self._platform = dataclasses.replace(self._platform, restarts_in_place=False)
            return await self._create_job(workload)
        except errors.AlreadyExists as error:
            existing = await self._api.get("Job", name, workload.pod.namespace)
            if pods.owner_of(existing) != self._owner:
                raise interface.WorkloadNotStarted(name, f"{error}, and it is not Hanse's") from error
            # an earlier request whose outcome was unknown created it; it is being deleted
            if pods.was_never_resumed(existing):
                raise interface.RuntimeUnavailable(
                    f"workload {name}: half a start of it is there still"
                ) from error
            raise interface.WorkloadExists(name) from error  # another process created it a moment ago

    async def _recreate(self, obj: client.Object) -> None:
        """Create an object. An unused one with the same name, of an earlier workload, is deleted first."""
        try:
            await self._api.create(obj)
        except errors.AlreadyExists:
            metadata = obj["metadata"]
            if not await self._is_owned(obj["kind"], metadata["name"], metadata["namespace"]):
                raise
            with contextlib.suppress(errors.NotFound):
                await self._api.delete(obj["kind"], metadata["name"], metadata["namespace"])
            await self._api.create(obj)

    async def _is_owned(self, kind: str, name: str, namespace: str) -> bool:
        """Whether an object belongs to this runtime. Reading a Secret may be forbidden, so this sends a patch
        that only tests the label.
        """
        if kind != "Secret":
            return pods.owner_of(await self._api.get(kind, name, namespace)) == self._owner
        try:
            await self._api.patch(kind, name, namespace, pods.owner_test_patch(self._owner))
        # the object belongs to another owner, or may not be changed
        except (errors.Invalid, errors.Forbidden):
            return False
        return True

    def _remove(self, name: str, job: client.Object) -> None:
        """Delete a Job that never started, and its other objects, in the background."""
        metadata = job["metadata"]

        async def work() -> None:
            await self._retry(
                lambda: self._api.delete(
                    "Job",
                    metadata["name"],
                    metadata["namespace"],
                    propagation="Foreground",
                    uid=metadata["uid"],
                )
            )
            # The wait is limited, because the watch may have missed the deletion.
            await self._wait_until(lambda: metadata["uid"] in self._cache.removed, CLEAN_UP_SECONDS)

        if name not in self._removing and not self._closed:
            task = self._removing[name] = asyncio.create_task(work())
            task.add_done_callback(lambda _: self._removing.pop(name, None))

    # --- what the watches report

    def _on_change(self, name: str) -> None:
        """Report the state of a workload after one of its objects has changed.

        Users may edit the objects. One that cannot be read is skipped, so that it does not affect the others.
        """
        try:
            self._reconcile(name)
        except Exception:
            _log.exception("workload not understood", workload=name)

    def _reconcile(self, name: str) -> None:
        self._cache_changed.set()
        if name in self._creating or self._closed:
            return
        job = self._cache.jobs.get(name)
        entry = self._entries.get(name)
        if entry is None:
            if job is None or name in self._removing:
                return
            if pods.was_never_resumed(job):
                _log.info("half a start is removed", workload=name)
                self._remove(name, job)
                return
            entry = self._entries[name] = _Entry(name, job["metadata"]["namespace"])
        if job is not None:
            entry.job_seen = True
            self._report_state(entry, job)
        elif entry.finishing is None and entry.job_seen:
            entry.ended = entry.ended or _describe_removal()
            self._start_finishing(entry, 0)

    def _report_state(self, entry: _Entry, job: client.Object) -> None:
        pod = queued_jobs.own_pod(job, self._cache.pod_of(job))
        warnings = self._cache.warnings(job, pod)
        state = queued_jobs.state_of(job, pod_states.read(job, pod, warnings), entry.cause_of_wait)
        if queued_jobs.is_waiting(job) and isinstance(state, pod_states.Waiting) and entry.finishing is None:
            if entry.started:  # it was preempted
                entry.started, entry.waiting = False, None
            if entry.asking_kueue is None or entry.asking_kueue.done():
                entry.asking_kueue = asyncio.create_task(self._ask_kueue(entry, job))
        else:
            _stop_asking_kueue(entry)
        self._mark_placeholders(entry, job)
        if pod is not None:
            entry.pod = pod["metadata"]["name"]
        # The next start would not repeat a fault, such as an unreachable registry.
        has_fault = isinstance(state, pod_states.Waiting) and state.reason != interface.WAITING_FOR_QUOTA
        if pod is None or not pod["spec"].get("nodeName") or has_fault:
            entry.scheduled_at = None
        elif entry.scheduled_at is None and isinstance(state, pod_states.Accepted | pod_states.Waiting):
            entry.scheduled_at = asyncio.get_running_loop().time()
        if isinstance(state, pod_states.Running):
            self._report_started(entry)
            if pod is not None and entry.reading_log is None and pod_states.is_terminating(pod, warnings):
                # kubelet may delete the log of a pod that it evicts before the end is seen here.
                entry.reading_log = asyncio.create_task(self._read_log_tail(entry))
        elif isinstance(state, pod_states.Waiting) and not entry.started and entry.finishing is None:
            if entry.waiting != (state.reason, state.message):
                entry.waiting = (state.reason, state.message)
                self._emit(interface.Waiting(entry.name, state.reason, state.message, state.lacks_claim))
        elif isinstance(state, pod_states.Accepted) and not entry.started and entry.finishing is None:
            if entry.waiting is not None and entry.waiting[0] in _WAITS_BEFORE_THE_PULL:
                entry.waiting = None
                self._emit(interface.Waiting(entry.name, interface.POD_STARTING, "Its pod is starting."))
        elif isinstance(state, pod_states.Ended):
            # The Job has less information about the end than its pod had.
            if entry.ended is None or (pod is not None and state.reason != pod_states.REMOVED):
                entry.ended = state
            ran = state.exit_code is not None or state.signal is not None
            if ran and state.reason != pod_states.CONTAINER_NOT_CREATED and not state.failed_check:
                self._report_started(entry)
            self._start_finishing(entry, 0)

    def _mark_placeholders(self, entry: _Entry, job: client.Object) -> None:
        unmarked = queued_jobs.placeholders_to_mark(job, self._cache.pods_owned_by(job))
        for name in entry.marking.keys() - set(unmarked):
            entry.marking.pop(name).cancel()
        for name in set(unmarked) - entry.marking.keys():
            patch = functools.partial(
                self._api.patch, "Pod", name, entry.namespace, queued_jobs.mark_ready(), subresource="status"
            )
            entry.marking[name] = asyncio.create_task(self._retry(patch))

    async def _ask_kueue(self, entry: _Entry, job: client.Object) -> None:
        """Keep the cause of a Job's wait current, until cancelled."""
        labels = f"{queued_jobs.JOB_UID_LABEL}={job['metadata']['uid']}"
        for attempt in itertools.count():
            await asyncio.sleep(
                backoff.seconds(attempt, FIRST_QUEUE_POLL_SECONDS, LONGEST_QUEUE_POLL_SECONDS)
            )
            try:
                kind = await find_kueue_kind(self._api)
                records = (await self._api.list(kind, entry.namespace, labels=labels)).items if kind else ()
            except errors.KubernetesError as error:
                _log.info("queue not read", workload=entry.name, error=str(error))
            else:
                entry.cause_of_wait = queued_jobs.cause_of_wait(job, records)
                self._on_change(entry.name)

    def _report_started(self, entry: _Entry) -> None:
        if not entry.started:
            entry.started = True
            now = asyncio.get_running_loop().time()
            seconds_ago = None if entry.scheduled_at is None else now - entry.scheduled_at
            self._emit(interface.Started(entry.name, entry.pod, seconds_ago))

    def _emit(self, event: interface.WorkloadEvent) -> None:
        """Queue an event for the reader. Of several Waiting events only the last is kept."""
        last = self._events[-1] if self._events else None
        if (
            isinstance(event, interface.Waiting)
            and isinstance(last, interface.Waiting)
            and last.name == event.name
        ):
            self._events.pop()
        self._events.append(event)
        self._event_queued.set()

    # --- stopping

    def _start_finishing(self, entry: _Entry, grace_seconds: float) -> asyncio.Task[None]:
        """Return the task that ends this workload. There is only one."""
        if entry.finishing is None:
            _stop_asking_kueue(entry)
            entry.finishing = asyncio.create_task(self._finish(entry, grace_seconds))
        return entry.finishing

    async def _finish(self, entry: _Entry, grace_seconds: float) -> None:
        """Stop what is still running, save the end of the log, delete all objects, and report the end."""
        log: tuple[str, ...] = ()
        if entry.ended is None:
            log = await self._read_log_tail(entry)  # the node may delete the log once the pod has ended
            await self._end_pod(entry, grace_seconds)
        ended = entry.ended
        if ended is None or not ended.unreachable:
            log = await self._read_log_tail(entry) or log
        if entry.reading_log is not None:
            if log:
                entry.reading_log.cancel()
            else:
                log = await entry.reading_log
        await self._save_log(entry, log)
        await self._retry(
            lambda: self._api.delete(
                "Job", entry.name, entry.namespace, propagation="Foreground", patience_seconds=0
            ),
            entry,
        )
        patience = 0.0 if ended is not None and ended.unreachable else CLEAN_UP_SECONDS
        if await self._wait_until(lambda: entry.name not in self._cache.jobs, patience):
            await self._retry(lambda: self._remove_stray_pods(entry))
        else:
            patience = 0.0  # the Job has already waited for its pods
        while not await self._wait_until(lambda: self._is_deleted(entry), patience):
            patience = CLEAN_UP_SECONDS
            for pod in self._cache.pods_of(entry.name, entry.namespace):
                _log.warning("pod removed by force", workload=entry.name, pod=pod["metadata"]["name"])
                await self._delete_pod(pod, 0)
        ended = entry.ended or pod_states.Ended(None, None)
        if entry.stopping and ended.reason == pod_states.REMOVED:
            ended = pod_states.Ended(None, None)  # stopped by this runtime
        if self._entries.get(entry.name) is entry:
            del self._entries[entry.name]
        self._emit(
            interface.Exited(
                entry.name,
                ended.exit_code,
                ended.signal,
                log[-interface.LOG_TAIL_LINES :],
                ended.reason,
                ended.message,
                ended.termination_message,
                ended.disrupted and not entry.stopping,
                failed_check=ended.failed_check,
            )
        )

    async def _end_pod(self, entry: _Entry, grace_seconds: float) -> None:
        """Delete the pod, and wait slightly longer than its grace period."""
        grace = max(0, round(grace_seconds))
        # A pod without a node has no process to stop, and is deleted with its Job.
        scheduled_pods = [
            pod for pod in self._cache.pods_of(entry.name, entry.namespace) if pod["spec"].get("nodeName")
        ]
        for pod in scheduled_pods:
            # With a grace period of zero the API server does not wait for the node, so the minimum is one
            # second.
            await self._delete_pod(pod, max(1, grace))
        if scheduled_pods:
            await self._wait_until(
                lambda: entry.ended is not None or not self._cache.pods_of(entry.name, entry.namespace),
                grace + 5.0,
            )

    async def _delete_pod(self, pod: client.Object, grace_seconds: int) -> None:
        metadata = pod["metadata"]
        await self._retry(
            lambda: self._api.delete(
                "Pod",
                metadata["name"],
                metadata["namespace"],
                uid=metadata["uid"],
                grace_seconds=grace_seconds,
            )
        )

    async def _remove_stray_pods(self, entry: _Entry) -> None:
        """Delete pods that the Job's controller created while the Job was being deleted.

        The garbage collector would delete them a little later. The watch may not have reported them yet.
        """
        labels = f"{pods.selector(self._owner)},{pods.WORKLOAD_LABEL}={entry.name}"
        for pod in (await self._api.list("Pod", entry.namespace, labels=labels)).items:
            if not pod["spec"].get("nodeName"):
                await self._delete_pod(pod, 0)

    def _is_deleted(self, entry: _Entry) -> bool:
        return entry.name not in self._cache.jobs and not self._cache.pods_of(entry.name, entry.namespace)

    async def _wait_until(self, condition: Callable[[], bool], seconds: float) -> bool:
        """Wait until a condition of the watched objects is true. Return whether it is."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while not condition():
                    self._cache_changed.clear()
                    await self._cache_changed.wait()
        return condition()

    async def _save_log(self, entry: _Entry, lines: Sequence[str]) -> None:
        """Store the last lines where they outlive the Job, in place of those of the one before it."""
        job = self._cache.jobs.get(entry.name)
        config_map = None if job is None else pods.kept_log(job, lines)
        if config_map is None:
            return
        name, is_secret = config_map["metadata"]["name"], "data" not in config_map
        try:
            for kind in ("Secret", "ConfigMap") if is_secret else ("ConfigMap",):
                with contextlib.suppress(errors.NotFound):
                    await self._api.delete(kind, name, entry.namespace, patience_seconds=0)
            created = await self._api.create(config_map)
            if is_secret:
                await self._api.create(pods.kept_log_secret(created, lines))
        except errors.KubernetesError as error:
            _log.warning("log not kept", workload=entry.name, error=str(error))

    async def _read_log_tail(self, entry: _Entry) -> tuple[str, ...]:
        if not entry.pod or not entry.started:
            return ()
        try:
            async with asyncio.timeout(LOG_SECONDS):
                return await containers.log_tail(
                    self._api,
                    entry.namespace,
                    entry.pod,
                    container=pod_states.CONTAINER,
                    lines=interface.KEPT_LOG_LINES,
                    previous=entry.ended is not None and entry.ended.restarted,
                )
        except (errors.KubernetesError, TimeoutError) as error:
            _log.info("no log of an ended workload", workload=entry.name, error=str(error))
            return ()

    async def _retry(self, request: Callable[[], Awaitable[object]], entry: _Entry | None = None) -> None:
        """Repeat a request until it succeeds. An object that is gone or has changed counts as success.

        entry: the workload that has ended. Its end is reported after this, so until then a persistent failure
            is reported as Waiting.
        """
        for attempt in itertools.count(1):
            try:
                await request()
                return
            except (errors.NotFound, errors.Conflict):
                return
            except errors.KubernetesError as error:
                _log.warning("request is sent again", error=str(error))
                if entry is not None and attempt == REPORT_AFTER_ATTEMPTS:
                    self._emit(
                        interface.Waiting(entry.name, pod_states.NOT_ADMITTED, _NOT_REMOVED.format(error))
                    )
                await asyncio.sleep(backoff.seconds(attempt - 1, 1.0, informer_cache.RETRY_SECONDS))


_NOT_REMOVED = "It has ended, and the cluster does not let its Job be removed, which is tried again: {}."


async def has_kueue(api: client.Client, name: str) -> bool:
    """Whether the cluster has Kueue now. name: of a workload that names a queue. Raises: RuntimeFailure."""
    try:
        kind = await find_kueue_kind(api)
    except errors.KubernetesError as error:
        raise not_started(name, error) from error
    if kind is None:
        _log.warning("queue ignored without Kueue", workload=name)
    return kind is not None


async def find_kueue_kind(api: client.Client) -> kinds.Kind | None:
    """Return the kind of Kueue's records; None without Kueue. Raises: KubernetesError."""
    for kind in queued_jobs.WORKLOAD_KINDS:
        if await api.serves(kind.api_version):
            return kind
    return None


def _stop_asking_kueue(entry: _Entry) -> None:
    if entry.asking_kueue is not None:
        entry.asking_kueue.cancel()
        entry.asking_kueue, entry.cause_of_wait = None, ""


async def _await_deletion(name: str, leaving: asyncio.Future[Any]) -> None:
    """Wait until the rest of a workload is deleted. Raises: RuntimeUnavailable if it is not."""
    _, pending = await asyncio.wait({leaving}, timeout=PREDECESSOR_SECONDS)
    if pending:
        raise interface.RuntimeUnavailable(f"{name} is not deleted completely; remove its pod's finalizers")


def not_started(name: str, error: errors.KubernetesError) -> interface.RuntimeFailure:
    """Return the RuntimeFailure for an API server's error about a workload or an object that it needs."""
    if isinstance(error, errors.Unreachable):
        return interface.RuntimeUnavailable(f"workload {name}: not started yet: {error}")
    kind = interface.WorkloadImpossible if error.lasting else interface.WorkloadNotStarted
    return kind(name, str(error))


def _describe_removal() -> pod_states.Ended:
    return pod_states.Ended(
        None,
        None,
        pod_states.REMOVED,
        "A user deleted its Job. It starts again if it is still needed.",
        disrupted=True,
    )
