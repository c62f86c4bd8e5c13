"""Provides the environments of apps in a machine's cache. `clients/environments` does that on a cluster.

`edge_agent.packages` builds them, one at a time. It unpacks what the hub sends, so it runs in a sandbox that
has the network and the cache, but neither data nor the agent's keys.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import pathlib
import sys

from edge_agent.agent import config as configs
from edge_agent.agent.clients import app_environments, environment_turns
from edge_agent.agent.machine import machine_paths
from edge_agent.packages import build_request
from edge_agent.sandboxes import runtime as sandboxes
from federation.api import meta
from federation.api.statuses import reasons
from federation.apps import fetch_progress, image_probe, layout
from federation.apps import lock as locks
from federation.runtime import interface, processes
from federation.system import interpreter
from federation.wire.bandwidth import throttling
from federation.wire.messages import assignments
from federation.wire.network import addresses, proxies

_NAME, _REQUEST_FILE, _IMAGE, _OUTCOME = "packages", "order.json", "image.json", "outcome.json"
_Reason = reasons.ClusterReason


class Environments:
    def __init__(
        self, config: configs.AgentConfig, settings: sandboxes.SandboxSettings, throttle: throttling.Throttle
    ) -> None:
        assert config.machine is not None
        self._machine, self._hub_address, self._settings = config.machine, config.enrollment_address, settings
        self._at = machine_paths.MachinePaths.of(config)
        self._store, self._directory = self._at.packages, self._at.building
        self._throttle = throttle
        self._turns = environment_turns.Turns()
        self._keys: dict[str, str] = {}
        """The environments that assignments need, by uid."""

    def directory_of(self, assignment: assignments.Checked) -> pathlib.Path:
        """Only after `provide`."""
        return self._store / layout.ENVIRONMENTS / self._keys[assignment.uid]

    def forget(self, uid: str) -> None:
        self._keys.pop(uid, None)

    async def provide(
        self,
        assignment: assignments.Checked,
        lock: bytes,
        report: app_environments.Report,
        hub_wheels: app_environments.HubWheels,
    ) -> None:
        """As `clients.environments.Environments.provide`."""

        async def attempt() -> bool:
            request = self._request(assignment, hub_wheels())
            try:
                ended = await self._run(await asyncio.to_thread(self._workload, request, lock), report)
                outcome = json.loads(request.termination_log.read_bytes() or "{}")
            finally:
                processes.remove_tree(self._directory)  # the request has the proxy's password
            if ended.succeeded:
                self._keys[assignment.uid] = outcome["message"].split()[0]
                return True
            message = (
                outcome.get("message") or ended.message or f"building them failed: {ended.log_tail[-1:]}"
            )
            if ended.exit_code != build_request.TRY_AGAIN:
                raise app_environments.NoEnvironment(message)
            environment_turns.report_retry(report, outcome["reason"], message, ended.log_tail)
            return False

        await self._turns.until_built(attempt, report)

    def _request(
        self, assignment: assignments.Checked, hub_wheels: tuple[str, ...] | None
    ) -> build_request.BuildRequest:
        # As the gate, it connects only to the host with which the edge has joined, whatever the hub names.
        host, number = addresses.split(self._hub_address)
        if not (proxy := proxies.choose(self._hub_address, os.environ)):
            number = addresses.split(assignment.aggregator_address)[1]
        return build_request.BuildRequest(
            store=self._store,
            lock=self._directory / locks.FILE,
            image=self._directory / _IMAGE,
            needed=tuple(sorted(self._keys.values())),
            limit_bytes=int(meta.quantity(self._machine.packages_size)),
            credentials=self._at.agent.client_credentials(assignment),
            address=addresses.join(host, number),
            server_name=assignment.aggregator_server_name,
            proxy=proxy,
            throttle=self._throttle,
            mirrors=self._machine.package_mirrors,
            mirror_secrets=self._at.owner / "indexes",
            falls_back=self._machine.package_mirror_fallback,
            hub_wheels=hub_wheels,
            has_gpu=assignment.has_gpu,
            termination_log=self._directory / _OUTCOME,
        )

    def _workload(self, request: build_request.BuildRequest, lock: bytes) -> interface.Workload:
        processes.make_private_directory(self._store)
        image = image_probe.Image.here().model_dump_json().encode()
        logins = [request.mirror_secrets] if request.mirror_secrets.is_dir() else []
        sockets = [pathlib.Path(self._throttle.socket_path)] if self._throttle else []
        return interface.Workload(
            name=_NAME,
            argv=interpreter.command("edge_agent.packages", _REQUEST_FILE, python=sys.executable),
            directory=self._directory,
            files={
                _REQUEST_FILE: request.model_dump_json().encode(),
                locks.FILE: lock,
                _IMAGE: image,
                _OUTCOME: b"",
            },
            sandbox=interface.Sandbox(
                (request.credentials, *logins, *sockets),
                (self._store, request.termination_log),
                has_network=True,
                has_file_locks=True,
            ),
        )

    async def _run(self, workload: interface.Workload, report: app_environments.Report) -> interface.Exited:
        runtime = sandboxes.Sandboxes(self._directory / "logs", self._settings)
        report(_Reason.FETCHING_PACKAGES, "checking which of the app's packages and files the edge lacks")
        try:
            await runtime.start(workload)
            while True:
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(fetch_progress.READ_SECONDS):
                        return await runtime.next_exit()
                if progress := fetch_progress.read(processes.read_tail(runtime.log_path(_NAME), 1)):
                    report(_Reason.FETCHING_PACKAGES, progress)
        finally:
            await runtime.close(0)
