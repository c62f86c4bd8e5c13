"""An edge without Kubernetes: clients are local processes, and the owner's resources are files on
the same disk.

Simulations use it most. It is in this package because the agent's setting `resource_directory` selects it.
"""

from __future__ import annotations

import asyncio
import os
import pathlib
import sys
from collections.abc import Callable

from edge_agent.agent import backends
from edge_agent.agent.clients import app_downloads, client_workloads, state_directories
from edge_agent.agent.datasets import offers
from edge_agent.agent.owner import owner_files, owner_report, owner_usage
from edge_agent.agent.sample_and_aggregate import copy_workloads
from edge_agent.client import config as client_config
from edge_agent.gate import local_certificates
from edge_agent.parts import division_files
from edge_agent.policy import decision
from federation.runtime import interface, processes
from federation.wire.messages import assignments


class ProcessBackend(backends.Backend):
    def __init__(
        self,
        *,
        cluster: str,
        paths: client_workloads.AgentPaths,
        runtime: interface.Runtime,
        directory: owner_files.Directory,
        log_path: Callable[[str], pathlib.Path],
        log_level: client_config.LogLevel,
        gate_address: str,
        keeps_earlier_clients: bool = False,
        is_simulated: bool = False,
        report: owner_report.Writer | None = None,
        client_files: pathlib.Path | None = None,
        reply_forms: pathlib.Path | None = None,
    ) -> None:
        """`log_path` returns the log file of a workload."""
        self._cluster = cluster
        self.is_simulated = is_simulated
        self.paths = paths
        self.runtime = runtime
        self._directory = directory
        self._log_path = log_path
        self._client_files, self._reply_forms = client_files, reply_forms
        self._log_level = log_level
        self._gate_address = gate_address
        self._keeps_earlier_clients = keeps_earlier_clients
        self.reviewed_apps = self._report = report
        self._tails: dict[str, LogTail] = {}
        self.bundle_store = app_downloads.Unpacked(paths.bundles)  # clients read them from the agent's disk

    async def declared(self) -> owner_files.Resources:
        return await asyncio.to_thread(self._directory.read)

    async def workload(
        self, hub: str, assignment: assignments.Checked, allowed: decision.Allowed, offer: offers.Offer
    ) -> interface.Workload:
        location = await asyncio.to_thread(offers.place, offer, self.paths.data)
        state_key = await asyncio.to_thread(
            state_directories.provide, self.paths, assignment, is_synced=not self.is_simulated
        )
        return client_workloads.build_process(
            assignment,
            allowed,
            cluster=self._cluster,
            paths=self.paths,
            node_config=offers.node_config(offer, location),
            results=offer.results,
            files=self._client_files,
            forms=self._reply_forms,
            state_key=state_key,
            upstream=self._choose_upstream(assignment, allowed, offer),
            python=sys.executable,
            log_level=self._log_level,
        )

    def _choose_upstream(
        self, assignment: assignments.Checked, allowed: decision.Allowed, offer: offers.Offer
    ) -> client_workloads.Upstream:
        return client_workloads.Upstream(
            self._gate_address, local_certificates.SERVER_NAME, self.gate.issue_pass(assignment).files
        )

    async def division_workload(
        self, client: interface.Workload, offer: offers.Offer, order: division_files.PartitionRequest
    ) -> interface.Workload:
        if not offers.named_files(offer):  # a process has no mount that could replace a fixed path
            raise offers.DatasetUnavailable("spec.nodeConfig must name the data with $(MOUNT_PATH)")
        source = await asyncio.to_thread(offers.place, offer, self.paths.data)
        parts = self.paths.data / client.name
        await asyncio.to_thread(processes.remove_tree, parts)
        targets = {part: parts / str(part) for part in range(order.parts)}
        return copy_workloads.division_process(
            client, order.model_copy(update={"source": source, "targets": targets})
        )

    async def copy_workload(
        self,
        client: interface.Workload,
        assignment: assignments.Checked,
        offer: offers.Offer,
        order: division_files.PartitionRequest,
        copy: int,
    ) -> interface.Workload:
        return copy_workloads.copy_process(
            client,
            order,
            copy,
            node_config=offers.node_config(offer, self.paths.data / client.name / str(copy)),
            pass_files=self.gate.issue_pass(assignment, copy).files,
        )

    async def show_usage(self, usage: owner_usage.Usage) -> None:
        if self._report is not None:
            await self._report.write(await self.declared(), usage)

    def follow_log(self, name: str) -> None:
        """Follow the log from its current end."""
        self._tails[name] = LogTail(self._log_path(name))

    async def new_lines(self, name: str) -> list[str]:
        tail = self._tails.get(name)
        return await asyncio.to_thread(tail.read_new) if tail is not None else []

    async def discard(self, assignment: assignments.Checked) -> None:
        """Remove the client's directory with its keys and state."""
        name = client_workloads.make_name(assignment.uid, assignment.name)
        self._tails.pop(name, None)
        await asyncio.to_thread(processes.remove_tree, self.paths.data / name)  # its parts
        await asyncio.to_thread(processes.remove_tree, self.paths.client(assignment))

    async def prune(self, is_wanted: Callable[[str], bool]) -> None:
        """Remove the directories of clients that ended with an earlier agent."""
        if self._keeps_earlier_clients:
            return
        await asyncio.to_thread(self.gate.prune, is_wanted)
        names = await asyncio.to_thread(self.paths.client_names)
        for name in names:
            if not is_wanted(name):
                await asyncio.to_thread(processes.remove_tree, self.paths.clients / name)


BYTES_PER_READ = 64 * 1024
"""The most that is read at once. With one call per second this is far more than a reader can follow."""


class LogTail:
    """The new lines of a client's log file. If a client logs too fast, lines are skipped here."""

    def __init__(self, path: pathlib.Path) -> None:
        """Start at the current end of the file."""
        self._path = path
        self._offset = path.stat().st_size if path.exists() else 0

    def read_new(self) -> list[str]:
        """Return the complete lines since the last call; only the latest if there are too many. Blocks
        briefly.
        """
        try:
            with self._path.open("rb") as file:
                size = file.seek(0, os.SEEK_END)
                start = max(self._offset, size - BYTES_PER_READ)
                file.seek(start)
                content = file.read(BYTES_PER_READ)
        except FileNotFoundError:
            return []
        end = content.rfind(b"\n") + 1
        if end == 0 and len(content) < BYTES_PER_READ:
            return []
        self._offset = start + (end or len(content))
        return content[: end or len(content)].decode("utf-8", "replace").splitlines()
