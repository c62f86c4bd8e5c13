"""Runs the agent on one Linux machine, as the setting `machine` asks for.

Clients are sandboxes that end with the agent. Their saved state stays, so that the next agent resumes them.
"""

from __future__ import annotations

import asyncio
import datetime as dt
import os
import pathlib
import sys
import threading
import time

import pydantic

from edge_agent.agent import bandwidth, credentials, membership
from edge_agent.agent import config as configs
from edge_agent.agent import hub_link as links
from edge_agent.agent.gate_control import gate_process
from edge_agent.agent.machine import agent_status, data_checks, disk, machine_capabilities, machine_paths
from edge_agent.agent.owner import owner_files, owner_webhook
from edge_agent.agent.platforms import departure, machine_backend, on_processes
from edge_agent.gate import config as gate_config
from edge_agent.gate import gate_key
from edge_agent.policy.privacy import budget
from edge_agent.sandboxes import cgroups
from edge_agent.sandboxes import runtime as sandboxes
from federation.api import meta
from federation.audit import files as audit_files
from federation.runtime import interface, processes
from federation.system import durable, tasks, version
from federation.telemetry import logs
from federation.wire.bandwidth import throttling

_log = logs.get_logger(__name__)

POLL_SECONDS = 0.5
TRIAL_SECONDS = 10.0
"""How soon a sandbox is tried again, if it has failed."""

_COSTS = pydantic.TypeAdapter(dict[str, budget.Cost])


async def run(config: configs.AgentConfig, stop: asyncio.Event) -> None:
    """Run until `stop`, or until the owner leaves. Raises: as `on_kubernetes.run`."""
    at = machine_paths.MachinePaths.of(config)
    try:
        for directory in (at.state, at.sockets):
            processes.make_private_directory(directory)
        with agent_status.as_only_agent(at), bandwidth.share(config) as throttle:
            await _Machine(config, at, throttle).run(stop)
    except OSError as error:
        raise interface.RuntimeFailure(str(error)) from error


class _Machine:
    def __init__(
        self, config: configs.AgentConfig, at: machine_paths.MachinePaths, throttle: throttling.Throttle
    ) -> None:
        assert config.machine is not None
        self._config, self._at, self._throttle = config, at, throttle
        cgroup: pathlib.Path | None = None
        try:
            cgroup, self._limits_problem = cgroups.take_over(), ""
        except cgroups.NoCgroups as error:
            self._limits_problem = str(error)
            _log.warning("trainings with limits for memory or CPU are refused", error=str(error))
        scratch_bytes = int(meta.quantity(config.machine.scratch_size))
        self._settings = sandboxes.SandboxSettings(scratch_bytes, config.machine.most_processes, cgroup)
        self._backend = machine_backend.MachineBackend(config, self._settings, throttle)
        self._status = agent_status.AgentStatus(
            version=version.VERSION, python=sys.executable, started_at=time.time()
        )
        self._leaving = asyncio.Event()
        self._trying = asyncio.Lock()  # all trials have one directory
        self._stored: dict[pathlib.Path, bytes] = {}
        self._writing = threading.Lock()  # the thread of a cancelled task goes on

    async def run(self, stop: asyncio.Event) -> None:
        config, backend, paths = self._config, self._backend, self._at.agent
        self._read_budgets()
        await asyncio.to_thread(backend.remove_leftovers)
        await self._check_disk()
        await self._try_sandbox()
        gate = await self._prepare_gate()
        taking_part = membership.take_part(
            config,
            backend,
            on_connection=lambda is_open: setattr(self._status, "is_connected", is_open),
            on_connection_error=lambda text: setattr(self._status, "connection_error", text),
            on_copy=lambda: setattr(self._status, "copy_seen_at", time.time()),
            leaving=self._leaving,
            throttle=self._throttle,
        )
        try:
            await tasks.together(
                taking_part,
                self._run_gate(gate),
                self._follow(),
                backend.data_watch.run(),
                backend.disk_watch.run(),
                self._webhook().run(),
                self._keep_trying_sandbox(),
                self._until_left(),
                stop.wait(),
            )
        except (credentials.NotEnrolled, links.PermanentlyDeniedError) as error:
            self._status.end = str(error)
            self._status.has_left = departure.has_left(error, self._leaving)
            raise
        finally:
            await backend.runtime.close(config.stop_grace_seconds)
            await asyncio.to_thread(processes.remove_tree, paths.data)  # copies of data
            self._status.is_connected = False
            await self._store()

    def _webhook(self) -> owner_webhook.Webhook:
        return owner_webhook.Webhook(
            self._config.cluster,
            self._at.agent.gate_state,
            lambda: self._backend.report_writer.facts,
            lambda: owner_webhook.url_in_file(self._at.owner),
            lambda: dt.datetime.now(dt.UTC),
        )

    async def _prepare_gate(self) -> gate_config.GateConfig | None:
        """Return None on a full disk. The agent still connects, to learn whose files it may remove."""
        address = f"unix:{self._at.socket}"
        try:
            gate = await asyncio.to_thread(
                on_processes.prepare_gate, self._config, self._backend, address, self._throttle
            )
        except OSError as error:
            if not durable.is_full(error):
                raise
            return None
        return gate.model_copy(update={"hub_address": self._config.enrollment_address})

    async def _run_gate(self, gate: gate_config.GateConfig | None) -> None:
        while gate is None:
            await asyncio.sleep(POLL_SECONDS)
            gate = await self._prepare_gate()
        await gate_process.run(gate, self._config.gate_log or self._at.agent.logs / "gate.log")

    async def _check_disk(self) -> None:
        backend, problem = self._backend, await asyncio.to_thread(disk.problem, self._at)
        if problem and not backend.disk_problem:
            _log.error("no client runs", error=problem)
        elif backend.disk_problem and not problem and backend.capabilities.sandbox_problem:
            async with self._trying:
                await self._try_sandbox()  # it may have failed only for lack of space
        backend.disk_problem = problem

    async def _until_left(self) -> None:
        """Return if the hub does not confirm in time that the owner leaves."""
        while not self._at.leaving.exists():  # noqa: ASYNC110
            await asyncio.sleep(POLL_SECONDS)
        self._leaving.set()
        await asyncio.sleep(departure.NOTIFY_SECONDS)
        self._status.end = "the hub was not told that this edge leaves"
        _log.warning("hub not told that this edge leaves")

    async def _try_sandbox(self) -> None:
        at = self._at
        problem = next(filter(None, map(data_checks.of_shared, (at.owner, at.resources, at.state))), "")
        if os.geteuid() == 0:
            problem = "the agent runs as root, whom a sandbox does not confine; run it as another user"
        problem = problem or await sandboxes.problem(at.state / "trial", self._settings)
        if problem and problem != self._backend.capabilities.sandbox_problem:
            _log.error("no client can start", error=problem)
        gpus = len(self._settings.gpus())
        unusable = None if problem else await sandboxes.gpu_problem(at.state / "trial", self._settings)
        gpu_problem = str(unusable or "")
        if gpu_problem and gpu_problem != self._backend.capabilities.gpu_problem:
            _log.warning("trainings with a GPU are refused", error=gpu_problem)
        self._backend.capabilities = self._status.capabilities = machine_capabilities.Capabilities(
            sandbox_problem=problem,
            limits_problem=self._limits_problem,
            gpus=gpus,
            gpu_problem=gpu_problem,
            gpu_finding=(unusable.fault, unusable.next_step) if unusable else None,
        )

    async def _keep_trying_sandbox(self) -> None:
        while True:
            await asyncio.sleep(TRIAL_SECONDS)
            capabilities = self._backend.capabilities
            if (
                capabilities.sandbox_problem
                or capabilities.gpu_problem
                or capabilities.gpus != len(self._settings.gpus())
            ):
                async with self._trying:
                    await self._try_sandbox()

    def _read_budgets(self) -> None:
        file = self._at.witnessed_budgets
        try:
            self._backend.witnessed_budgets.update(_COSTS.validate_json(file.read_bytes()))
        except FileNotFoundError:
            pass
        except (OSError, ValueError):
            self._backend.gate_storage_problem = (
                f"{file} is damaged; restore or remove it, and restart the agent"
            )

    async def _follow(self) -> None:
        while True:
            await self._check_disk()
            await self._store()
            await asyncio.sleep(POLL_SECONDS)

    async def _store(self) -> None:
        declared = await self._backend.declared()
        try:
            await asyncio.to_thread(self._write_all, declared, dict(self._backend.witnessed_budgets))
        except OSError as error:
            if not self._backend.disk_problem:
                _log.warning("report for the owner not written", error=str(error))

    def _write_all(self, declared: owner_files.Resources, budgets: dict[str, float]) -> None:
        backend, at = self._backend, self._at
        with self._writing:
            if budgets:
                self._write(at.witnessed_budgets, _COSTS.dump_json(budgets, indent=1))
            faults = {
                offer.name: backend.fault_of(offer) or backend.file_problems.get(offer.name, "")
                for offer in declared.offers
            }
            self._status.dataset_problems = {name: fault for name, fault in faults.items() if fault}
            self._status.filled_directories = backend.disk_watch.list_filled()
            self._status.rules_problem = backend.rules.problem
            self._status.gate_key = gate_key.fingerprint(at.agent.gate_state)
            self._status.audit_head = audit_files.head_in(at.audit)
            content = self._status.model_dump_json(indent=1).encode()
            try:
                self._write(at.agent_status, content, disposable=True)
            except OSError as error:
                if not durable.is_full(error):
                    raise
                with at.agent_status.open("r+b") as file:  # the block that it has needs no free space
                    file.truncate(file.write(content))
                self._stored[at.agent_status] = content

    def _write(self, path: pathlib.Path, content: bytes, *, disposable: bool = False) -> None:
        if self._stored.get(path) != content:
            durable.replace(path, content, disposable=disposable)
            self._stored[path] = content
