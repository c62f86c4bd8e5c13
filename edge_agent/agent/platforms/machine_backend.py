"""Decides what the sandbox of each client, division and copy sees.

An app may write only below its state and its results. The agent opens no file there, because it could be a
link to a key.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import hmac
import os
import pathlib
import time
from collections.abc import Callable, Mapping
from typing import Any

from edge_agent.agent import config as configs
from edge_agent.agent.clients import app_downloads, app_environments, client_workloads
from edge_agent.agent.datasets import offers
from edge_agent.agent.machine import (
    data_checks,
    data_watch,
    disk_watch,
    environments,
    machine_capabilities,
    machine_paths,
    owner_rules,
)
from edge_agent.agent.owner import owner_files, owner_report
from edge_agent.agent.platforms import process_backend
from edge_agent.agent.sample_and_aggregate import copy_workloads
from edge_agent.client import config as client_config
from edge_agent.parts import division_files
from edge_agent.policy import decision
from edge_agent.sandboxes import runtime as sandboxes
from federation.api.owner_rules import approvals
from federation.api.statuses import reasons
from federation.apps import layout
from federation.runtime import interface, processes
from federation.telemetry import logs
from federation.wire.bandwidth import throttling
from federation.wire.messages import assignments

_log = logs.get_logger(__name__)

KEPT_LOG_DAYS = 7


class MachineBackend(process_backend.ProcessBackend):
    bundle_store: app_downloads.Archives

    def __init__(
        self,
        config: configs.AgentConfig,
        settings: sandboxes.SandboxSettings,
        throttle: throttling.Throttle,
    ) -> None:
        self._at = at = machine_paths.MachinePaths.of(config)
        runtime = sandboxes.Sandboxes(at.agent.logs, settings)
        self.rules = owner_rules.Rules(at)
        report = owner_report.Report(
            resource_directory=at.resources, apps_directory=at.reviews, audit_directory=at.audit
        )
        self.report_writer = owner_report.Writer(at.report, report)
        super().__init__(
            cluster=config.cluster,
            paths=at.agent,
            runtime=runtime,
            directory=self.rules,
            log_path=runtime.log_path,
            log_level=config.log_level,
            gate_address=f"unix:{at.socket}",
            report=self.report_writer,
        )
        self.bundle_store = app_downloads.Archives(at.agent.bundles)
        if config.machine is not None and config.machine.package_mirrors:
            falls_back = config.machine.package_mirror_fallback
            self.mirror = approvals.Mirror.FIRST if falls_back else approvals.Mirror.ONLY
        self.capabilities = machine_capabilities.Capabilities(sandbox_problem="it has not been tried yet")
        self.disk_problem = ""
        self.file_problems: dict[str, str] = {}
        """What the last start of a client has found among the files of a dataset."""
        self._environments = environments.Environments(config, settings, throttle)
        self.data_watch = data_watch.DataWatch()
        self.disk_watch = disk_watch.DiskWatch(runtime)
        self._declared = owner_files.Resources()
        self._declaring = asyncio.Lock()

    async def declared(self) -> owner_files.Resources:
        async with self._declaring:
            in_files = await super().declared()
            current = dataclasses.replace(
                in_files, offers=await self.data_watch.with_contents(in_files.offers)
            )
            if current != self._declared:
                self._declared = current
            return self._declared

    def restrict(
        self,
        assignment: assignments.Checked,
        decided: decision.Decision,
        eventual: Callable[[], decision.Decision],
    ) -> decision.Decision:
        if isinstance(decided, decision.Allowed) and self.disk_watch.has_stopped(assignment):
            why = (  # without figures, which the app could choose
                "the app has nearly filled a disk of this machine, so its client is stopped; fix the app if "
                "it writes without end, or ask the owner for space, who finds the files with `hanse doctor`"
            )
            return decision.Waiting(reasons.ClusterReason.STORAGE_FULL, decided.rule, None, why)
        if self.disk_problem and not isinstance(decided, decision.Refused):
            if isinstance(decided, decision.Waiting):
                return decided
            why = (
                "this machine's disk is full; its owner finds the next step with `hanse doctor`, such as "
                "`hanse audit archive DIR`"
            )
            return decision.Waiting(reasons.ClusterReason.STORAGE_FULL, decided.rule, None, why)
        is_waiting = isinstance(decided, decision.Waiting)
        return self.capabilities.restrict(assignment, decided, eventual() if is_waiting else decided)

    async def provide_environment(
        self,
        assignment: assignments.Checked,
        report: app_environments.Report,
        hub_wheels: app_environments.HubWheels,
    ) -> None:
        lock = await asyncio.to_thread(app_environments.announced_lock, self.bundle_store, assignment)
        if assignment.packages is not None:
            await self._environments.provide(assignment, lock, report, hub_wheels)

    async def workload(
        self, hub: str, assignment: assignments.Checked, allowed: decision.Allowed, offer: offers.Offer
    ) -> interface.Workload:
        await asyncio.to_thread(self._check, offer)
        client = await super().workload(hub, assignment, allowed, offer)
        client = await asyncio.to_thread(self._confined, client, assignment, allowed, offer)
        _, *results = client.sandbox.writes  # the client's directory has its state, and that of its copies
        await self.disk_watch.add(assignment, map(pathlib.Path, (client.directory, *results)))
        return client

    def _check(self, offer: offers.Offer) -> None:
        """Refuse a dataset that a sandbox may not see. Raises: offers.DatasetUnavailable."""
        self.file_problems.pop(offer.name, None)
        if not (fault := self.fault_of(offer)) and offer.directory is not None:
            fault = self.file_problems[offer.name] = data_checks.of_files(offer.directory)
        if fault:
            raise offers.DatasetUnavailable(data_checks.for_the_hub(offer))

    def fault_of(self, offer: offers.Offer) -> str:
        """Return what shows without a look at each file, as a sentence for the owner; or nothing."""
        return data_checks.of_offer(offer, self._at) or data_checks.of_neighbours(
            offer, self.rules.read().offers
        )

    def _confined(
        self,
        client: interface.Workload,
        assignment: assignments.Checked,
        allowed: decision.Allowed,
        offer: offers.Offer,
    ) -> interface.Workload:
        app = pathlib.Path(client.directory, "bundle")
        files, settings = _reconfigured(
            client, app_directory=None, app_bundle=app, app_digest=assignment.app_digest
        )
        writes = (settings.state_directory, *filter(None, [settings.results_directory]))
        for directory in (app, settings.state_directory):
            processes.make_private_directory(directory)
        if settings.results_directory is not None:
            settings.results_directory.mkdir(parents=True, exist_ok=True)
        processes.write_private_file(app / "app.fab", self.bundle_store.read(assignment.app_digest))
        environment = {**client.environment, "HOME": str(settings.state_directory)}
        reads = [self._at.sockets, app]  # the directory, because a restarted gate makes a new socket
        if assignment.packages is not None:
            reads.append(self._environments.directory_of(assignment))
            environment[layout.ENVIRONMENT_VARIABLE] = str(reads[-1])
        if offer.protection is None:  # otherwise only copies start, and each gets its part
            reads.append(offers.place(offer, self.paths.data))
        return dataclasses.replace(
            client,
            files=files,
            environment=environment,
            resources=client_workloads.compute_resources(assignment, allowed),
            sandbox=interface.Sandbox(tuple(reads), writes),
        )

    async def division_workload(
        self, client: interface.Workload, offer: offers.Offer, order: division_files.PartitionRequest
    ) -> interface.Workload:
        workload = await super().division_workload(client, offer, order)
        source, parts = (
            await asyncio.to_thread(offers.place, offer, self.paths.data),
            self.paths.data / client.name,
        )
        await asyncio.to_thread(processes.make_private_directory, parts)
        summary = workload.directory / copy_workloads.SUMMARY_NAME
        return dataclasses.replace(workload, sandbox=interface.Sandbox((source,), (parts, summary)))

    async def copy_workload(
        self,
        client: interface.Workload,
        assignment: assignments.Checked,
        offer: offers.Offer,
        order: division_files.PartitionRequest,
        copy: int,
    ) -> interface.Workload:
        workload = await super().copy_workload(client, assignment, offer, order, copy)
        # Not below `state`, in which an earlier client of this training may have left links.
        state = pathlib.Path(client.directory, "copies", copy_workloads.generation(order), str(copy))
        await asyncio.to_thread(processes.make_private_directory, state)
        key_file = pathlib.Path(workload.directory, client_workloads.STATE_KEY_NAME)
        files, _ = _reconfigured(workload, state_directory=state, state_key_file=key_file)
        key = hmac.digest(client.files[client_workloads.STATE_KEY_NAME], str(copy).encode(), "sha256")
        part = self.paths.data / client.name / str(copy)
        return dataclasses.replace(
            workload,
            files={**files, client_workloads.STATE_KEY_NAME: key},
            environment={**workload.environment, "HOME": str(state)},
            sandbox=interface.Sandbox((*client.sandbox.reads, part), (state,)),
        )

    def follow_log(self, name: str) -> None:
        """As on a cluster, live lines leave only through the gate."""

    async def discard(self, assignment: assignments.Checked) -> None:
        self._environments.forget(assignment.uid)
        self.disk_watch.forget(assignment)
        await super().discard(assignment)
        if os.path.lexists(directory := self.paths.client(assignment)):  # noqa: ASYNC240
            _log.warning("client's files not removed, the agent tries again", path=str(directory))
        await asyncio.to_thread(self._remove_old_logs)

    def remove_leftovers(self) -> None:
        """Remove what a killed agent has left, such as the parts of a private dataset. No client may run."""
        for directory in (self.paths.data, self._at.building):
            processes.remove_tree(directory)
        self._remove_old_logs()

    def _remove_old_logs(self) -> None:
        for log in self.paths.logs.glob("client-*"):
            with contextlib.suppress(OSError):  # a running client's log is renamed when it is full
                if time.time() - log.stat().st_mtime > KEPT_LOG_DAYS * 86_400:
                    log.unlink()


def _reconfigured(
    workload: interface.Workload, **changes: Any
) -> tuple[Mapping[str, bytes], client_config.ClientConfig]:
    """Return a client's files with a changed configuration, and that configuration."""
    settings = client_config.ClientConfig.read(workload.files[client_workloads.CONFIG_NAME]).model_copy(
        update=changes
    )
    return {**workload.files, client_workloads.CONFIG_NAME: settings.model_dump_json().encode()}, settings
