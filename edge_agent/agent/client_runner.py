"""Carries out the lifecycle's instructions: fetches apps and certificates, and starts and stops clients.

The instructions for one assignment run in order. Each outcome returns to the lifecycle as an event.
"""

from __future__ import annotations

import asyncio
import collections
import dataclasses
import itertools
import signal
from collections.abc import Awaitable, Callable, Coroutine
from typing import TypeVarTuple

import pydantic

from edge_agent.agent import (
    backends,
    client_supervisor,
    credentials,
    events,
    hub_access,
    instructions,
    lifecycle,
)
from edge_agent.agent import decider as deciders
from edge_agent.agent.clients import (
    app_downloads,
    app_environments,
    client_workloads,
    private_settings,
    state_directories,
)
from edge_agent.agent.datasets import offers
from edge_agent.client import config as client_config
from edge_agent.policy import decision
from federation.api import sentences
from federation.api.statuses import reasons
from federation.runtime import interface, processes
from federation.system import failpoints, tasks
from federation.telemetry import logs
from federation.wire.messages import assignments

_log = logs.get_logger(__name__)

_CHECKED_BEFORE_THE_APP = (reasons.ClusterReason.GPU_NOT_USABLE, reasons.ClusterReason.DATASET_UNAVAILABLE)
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

_ILLEGAL_INSTRUCTION = (
    "It ran an instruction that the node's CPU does not have, such as AVX. Ask the edge's owner to check the "
    "node's CPU type, which a virtual machine may restrict, or use packages that are built for it."
)

_OLDER_IMAGE = (
    "Its image has a Hanse before 0.13.0, which lets undeclared records and the text of errors leave the "
    "edge. Rebuild the image in spec.client.image on the current client image."
)

_TEMPORARY_ERRORS = (interface.RuntimeUnavailable, interface.WorkloadNotStarted)
"""Errors of the edge, not of the client: the same start may succeed later."""


@dataclasses.dataclass(slots=True)
class _Client:
    """What the runner knows about the client of one assignment."""

    name: str | None = None
    """Of its workload; None before the first start."""
    evaluation: assignments.Checked | None = None
    """Its assignment, if it stores a model for a model service."""
    is_starting: bool = False
    found_no_files: bool = False
    is_unwanted: bool = False
    """A stop waits for its turn, so the start before it must give up."""


class ClientRunner:
    """Runs the clients of one agent.

    enqueue: passes an event to the lifecycle. send_lines: passes a client's log lines to the hub, by uid.
    spawn: runs a coroutine until the agent ends.
    """

    def __init__(
        self,
        backend: backends.Backend,
        machine: lifecycle.AssignmentStateMachine,
        decider: deciders.Decider,
        supervisor: client_supervisor.Supervisor,
        client_credentials: credentials.ClientCredentials,
        *,
        hub: hub_access.HubAccess,
        stop_grace_seconds: float,
        enqueue: Callable[[events.Event], None],
        send_lines: Callable[[str, list[str]], None],
        spawn: Callable[[Coroutine[None, None, None]], object],
    ) -> None:
        self._backend = backend
        self._lifecycle = machine
        self._decider = decider
        self._supervisor = supervisor
        self._credentials = client_credentials
        self._hub = hub
        self._stop_grace_seconds = stop_grace_seconds
        self._enqueue = enqueue
        self._send_lines = send_lines
        self._spawn = spawn
        self._clients = collections.defaultdict[str, _Client](_Client)
        """By uid."""
        self._locks: dict[str, asyncio.Lock] = {}

    def execute(self, instruction: instructions.Task) -> None:
        """Begin to carry out an instruction, and return at once."""
        match instruction:
            case instructions.FetchBundle():
                self._spawn(self._run_in_turn(instruction.digest, self._fetch_app, instruction))
            case instructions.RequestCertificate():
                self._spawn(
                    self._run_in_turn(instruction.uid, self._request_certificate, instruction.assignment)
                )
            case instructions.DropCertificate():
                self._spawn(self._run_in_turn(instruction.uid, self._drop_certificate, instruction))
            case instructions.StartClient():
                self._spawn(self._run_in_turn(instruction.uid, self._start_client, instruction))
            case instructions.StopClient():
                self._clients[instruction.uid].is_unwanted = True
                self._spawn(self._run_in_turn(instruction.uid, self._stop_client, instruction))
            case instructions.Discard():
                self._spawn(self._run_in_turn(instruction.uid, self._discard, instruction))

    def take_over(self, existing: backends.ExistingClient) -> None:
        """Adopt a client that an earlier agent has started."""
        _log.info("client found running", uid=existing.assignment.uid, name=existing.name)
        self._track(existing.name, existing.assignment)
        self._credentials.take_over(existing.assignment)
        decided = self._decider.decide(existing.assignment)
        is_filtered = not isinstance(decided, decision.Allowed) or decided.release is not None
        self._enqueue(events.ClientFound(existing.assignment, is_filtered, existing.setup))

    async def send_logs(self) -> None:
        for uid in self._lifecycle.states():
            if (client := self._clients.get(uid)) is not None and client.name is not None:
                await self._send_log(uid, client.name)

    def close(self) -> None:
        """Stop renewing the clients' certificates."""
        self._credentials.close()

    def _track(self, name: str, assignment: assignments.Checked) -> None:
        client = self._clients[assignment.uid]
        client.name = name
        client.evaluation = None if assignment.evaluates is None else assignment
        self._backend.follow_log(name)

    async def _send_log(self, uid: str, name: str) -> None:
        if (lines := await self._backend.new_lines(name)) and self._lifecycle.sends_output(uid):
            self._send_lines(uid, lines)

    async def _run_in_turn(
        self, key: str, work: Callable[[*_Arguments], Awaitable[None]], *arguments: *_Arguments
    ) -> None:
        """Run tasks one after another: for an assignment (by uid) or for an app (by digest).

        The coroutine is made only at its turn, because the agent may end before that.
        """
        # asyncio locks are first in, first out, so a stop never overtakes the start before it. Locks are
        # never removed: a new lock would let a task pass those that wait for the old one.
        async with self._locks.setdefault(key, asyncio.Lock()):
            await work(*arguments)

    async def _fetch_app(self, instruction: instructions.FetchBundle) -> None:
        try:
            await self._download(instruction.digest)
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

    async def _drop_certificate(self, instruction: instructions.DropCertificate) -> None:
        """Remove the route's directory as well, because agent and gate scan these directories constantly."""
        self._credentials.end(instruction.uid)
        name = client_workloads.make_name(instruction.uid, instruction.assignment.name)
        await asyncio.to_thread(processes.remove_tree, self._backend.gate.routes_directory / name)

    async def _start_client(self, instruction: instructions.StartClient) -> None:
        client = self._clients[instruction.uid]
        client.is_starting = True
        try:
            await self._start_with_retries(instruction)
        finally:
            client.is_starting = False

    async def _start_with_retries(self, instruction: instructions.StartClient) -> None:
        """Retry the start while the edge refuses or does not answer, until the assignment is withdrawn."""
        begun, reported_reason = asyncio.get_running_loop().time(), ""
        for tries in itertools.count(1):
            try:
                return await self._create_workload(instruction)
            except (*_TEMPORARY_ERRORS, app_downloads.BundleNotFetched) as error:
                # This is not the client's fault, so it does not count as a restart.
                _log.warning("client waits to be started", uid=instruction.uid, error=str(error))
                reason, service = _explain_delay(error)
                if (
                    reason != reported_reason
                    and asyncio.get_running_loop().time() - begun >= REPORT_AFTER_SECONDS
                ):
                    reported_reason = reason
                    why = f"{service} does not let the client start, which is tried again: {error}"
                    self._enqueue(events.ClientWaiting(instruction.uid, reason, why))
                await asyncio.sleep(min(RETRY_SECONDS * tries, LONGEST_DELAY_SECONDS))
                if self._clients[instruction.uid].is_unwanted:  # no workload exists that could report its end
                    self._report_start_error(instruction, error)
                    return

    async def _create_workload(self, instruction: instructions.StartClient) -> None:
        name = client_workloads.make_name(instruction.uid, instruction.assignment.name)
        try:
            offer = self._decider.find_offer(instruction.assignment.dataset)
            if offer is None or (offer.protection is None) != (instruction.decision.privacy is None):
                raise offers.DatasetUnavailable(
                    f"dataset {instruction.assignment.dataset} is no longer offered"
                )
            offer = deciders.adapt_offer(offer, instruction.decision)
            await self._ensure_app(instruction.assignment)
            if instruction.decision.privacy is not None:
                await asyncio.to_thread(
                    private_settings.check, self._backend.bundle_store, instruction.assignment
                )
            await self._ensure_environment(instruction.assignment)
            workload = await self._backend.workload(
                self._decider.hub, instruction.assignment, instruction.decision, offer
            )
            # The hub can delay a start until the owner has refused it.
            if self._clients[instruction.uid].is_unwanted:
                raise interface.RuntimeFailure("it was stopped before its start")
            self._track(name, instruction.assignment)
            failpoints.reach("agent.client-starts")
            await self._supervisor.start(workload, instruction.assignment, offer)
            failpoints.reach("agent.client-started")
        except interface.WorkloadExists:
            # The client belongs to this assignment. Another agent of this cluster, which is about to end,
            # started it.
            _log.info("client runs already", uid=instruction.uid, name=name)
        except interface.WorkloadImpossible as error:
            self._report_start_error(instruction, error)
        except _TEMPORARY_ERRORS:
            raise
        except app_downloads.BundleNotFetched as error:
            if error.may_retry:
                raise
            self._report_no_start(instruction.uid, error.reason, error.message)
        except app_environments.NoEnvironment as error:
            self._report_no_start(instruction.uid, reasons.ClusterReason.APP_NOT_LOADABLE, str(error))
        except offers.DatasetUnavailable as error:
            self._report_no_start(instruction.uid, reasons.ClusterReason.DATASET_UNAVAILABLE, str(error))
        except state_directories.LostKey as error:
            self._report_no_start(instruction.uid, reasons.ClusterReason.STATE_LOST, str(error))
        except (interface.RuntimeFailure, pydantic.ValidationError, OSError) as error:
            self._report_start_error(instruction, error)

    def _report_start_error(self, instruction: instructions.StartClient, error: Exception) -> None:
        detail = f"the client could not be started: {error}"
        self._report_no_start(instruction.uid, reasons.ClusterReason.CLIENT_START_FAILED, detail)

    def _report_no_start(self, uid: str, reason: reasons.ClusterReason, detail: str) -> None:
        _log.warning("client not started", uid=uid, detail=detail)
        self._enqueue(events.ClientExited(uid, None, detail, reason=reason, has_run=False))

    async def _ensure_app(self, assignment: assignments.Checked) -> None:
        """Fetch the app again if it was evicted while the client waited or ran."""
        if assignment.from_bundle:
            digest = assignment.app_digest
            await self._run_in_turn(digest, self._download, digest)

    async def _download(self, digest: str) -> None:
        hub = await self._hub.wait()
        await app_downloads.fetch(hub.download_channel, digest, self._backend.bundle_store)

    async def _ensure_environment(self, assignment: assignments.Checked) -> None:
        """Wait for the app's packages. That may take hours, so a stop cancels it."""
        uid = assignment.uid

        def report(reason: reasons.ClusterReason, message: str) -> None:
            self._enqueue(events.ClientPreparing(uid, reason, message))

        async def fail_when_unwanted() -> None:
            while not self._clients[uid].is_unwanted:  # noqa: ASYNC110
                await asyncio.sleep(self._backend.poll_seconds)
            raise app_environments.NoEnvironment("the client was stopped before its packages were there")

        def read_hub_wheels() -> tuple[str, ...] | None:
            decided = self._decider.decide(assignment)
            return decided.hub_wheels if isinstance(decided, decision.Allowed) else ()

        providing = self._backend.provide_environment(assignment, report, read_hub_wheels)
        if assignment.packages is None:
            await providing
        else:
            await tasks.together(providing, fail_when_unwanted())
            self._enqueue(events.PackagesReady(uid))

    async def _stop_client(self, instruction: instructions.StopClient) -> None:
        client = self._clients[instruction.uid]
        client.is_unwanted = False
        if client.name is not None:
            await self._supervisor.stop(client.name, self._stop_grace_seconds)

    async def _discard(self, instruction: instructions.Discard) -> None:
        self._credentials.end(instruction.uid)
        self._clients.pop(instruction.uid, None)
        name = client_workloads.make_name(instruction.uid, instruction.assignment.name)
        await asyncio.to_thread(self._backend.gate.discard, name)
        await self._backend.discard(instruction.assignment)
        self._lifecycle.wake(instruction.uid)  # a successor's decision writes some of the files again
        failpoints.reach("agent.client-forgotten")

    def list_empty_datasets(self) -> frozenset[str]:
        """Return the datasets in whose folder a client has found no files, and will look again."""
        states = self._lifecycle.states()
        return frozenset(
            assignment.dataset
            for assignment in self._lifecycle.assignments()
            if (client := self._clients.get(assignment.uid)) is not None
            and client.found_no_files
            and states[assignment.uid] in (lifecycle.State.RESTARTING, lifecycle.State.RUNNING)
        )

    async def watch(self) -> None:
        """Turn the runtime's events into those of the lifecycle, until cancelled."""
        async for event in self._supervisor.events():
            uid = next((uid for uid, client in self._clients.items() if client.name == event.name), None)
            if uid is None:
                continue
            if isinstance(event, interface.Started):
                self._clients[uid].found_no_files = False
                _log.info("client started", uid=uid, name=event.name, pid=event.handle)
                self._enqueue(events.ClientStarted(uid, event.scheduled_seconds_ago))
            elif isinstance(event, interface.Waiting) and event.reason == interface.POD_STARTING:
                self._enqueue(events.ClientWaitEnded(uid))
            elif isinstance(event, interface.Waiting):
                if event.reason == reasons.ClusterReason.DATASET_UNAVAILABLE:
                    self._clients[uid].found_no_files = True
                _log.info("client waits", uid=uid, name=event.name, reason=event.reason)
                self._enqueue(events.ClientWaiting(uid, _parse_reason(event.reason), event.message))
            elif self._clients[uid].is_starting:
                # The event belongs to the previous client, which was stopped for the new one.
                _log.info("client before this one is gone", uid=uid, name=event.name)
            elif self._lifecycle.runs_copies(uid) and event.message:  # the data could not be divided
                self._report_no_start(uid, _parse_reason(event.reason), event.message)
            elif event.failed_check and event.reason in _CHECKED_BEFORE_THE_APP:
                # The app has not run, so this message may leave even under a `release`.
                self._clients[uid].found_no_files = event.reason == reasons.ClusterReason.DATASET_UNAVAILABLE
                self._report_no_start(uid, _parse_reason(event.reason), event.message)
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
        servers, evaluation = self._backend.servers, self._clients[uid].evaluation
        if servers is not None and evaluation is not None:
            await servers.evaluated(
                evaluation,
                event.termination_message,
                is_filtered=self._lifecycle.is_filtered(uid),
            )
        await self._send_log(uid, event.name)
        cause = event.message
        if not cause and event.exit_code == client_config.HUNG:  # only a pod has a termination message
            cause = client_config.describe_hang("far beyond the deadline")
        elif not cause and event.exit_code == client_config.DEVICE_FAILED:
            cause = client_config.DEVICE_FAILURE
        elif not cause and (event.signal == "SIGILL" or event.exit_code == 128 + signal.SIGILL):
            cause = _ILLEGAL_INSTRUCTION
        elif not cause and _has_rejected_reply_check(event):
            cause = _OLDER_IMAGE
        detail, reason = f"the client {how}" + (f": {cause}" if cause else ""), _parse_reason(event.reason)
        if loss := client_config.STATE_LOSSES.get(event.exit_code or 0):
            detail, reason = sentences.sentence(event.message or loss), reasons.ClusterReason.STATE_LOST
        self._enqueue(
            events.ClientExited(
                uid,
                event.exit_code,
                detail,
                event.log_tail,
                reason,
                disrupted=event.disrupted or event.exit_code == client_config.REPLACED,
                is_rehearsal=event.exit_code == client_config.REHEARSED,
            )
        )


def _has_rejected_reply_check(event: interface.Exited) -> bool:
    """Whether argparse has ended the client, which it does before the app is loaded."""
    complaint = f"unrecognized arguments: {client_config.CHECKS_REPLIES}"
    return event.exit_code == 2 and any(complaint in line for line in event.log_tail)


def _explain_delay(error: Exception) -> tuple[reasons.ClusterReason, str]:
    if isinstance(error, app_downloads.BundleNotFetched):
        return error.reason, "The missing app"
    if isinstance(error, interface.NameNotResolved):
        return reasons.ClusterReason.NETWORK_NOT_READY, "The edge's network"
    return reasons.ClusterReason.NOT_ADMITTED, "The edge"


def _parse_reason(text: str) -> reasons.ClusterReason:
    """Return the runtime's reason as a ClusterReason. An unknown reason becomes a general one; the message
    has the details.
    """
    try:
        return reasons.ClusterReason(text)
    except ValueError:
        return reasons.ClusterReason.CLIENT_EXITED
