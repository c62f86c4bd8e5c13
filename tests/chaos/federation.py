"""A federation whose processes may be killed. They are restarted, as on a cluster.

The coordinator and the agents are child processes of the harness, and they restart aggregators and clients as
usual. All connections between edges and hub, and between gates and aggregator, go through a proxy.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import datetime as dt
import json
import os
import secrets
import signal
import time
from pathlib import Path
from typing import Any

from coordinator.aggregator.resume import snapshots
from coordinator.models import training_status
from coordinator.operator import config as coordinator_config
from coordinator.operator.enrollment import tokens
from federation.api.training import read_status
from federation.runtime.processes import Child
from federation.system import failpoints, operating_system
from hanse.simulation.lab.bare import system
from hanse.simulation.local import processes
from hanse.simulation.local import scenario as scenarios
from tests.chaos import faults, proxy, scenario

CONTROL_PORT, ENROLLMENT_PORT, EXCHANGE_PORT = 7443, 7444, 7445
START_SECONDS = 60.0
RESTART_SECONDS = 0.3
"""What kubelet or an init system takes at least."""

MOST_RETRIES = 2

LEAVE_SECONDS = 45.0
"""After the end aggregator and clients go by themselves; a link that was forgotten may take 30 s of it."""

ROOT = Path(__file__).resolve().parents[2]
SITECUSTOMIZE = Path(__file__).resolve().parent / "patches"

RENEWING_SECONDS = 160.0
"""Certificates are valid from five minutes before they are issued, and are renewed at two thirds of their
lifetime. With this value they are renewed at once or after a few seconds, and are valid longer than any
connection is interrupted here.
"""

HUB = "tests.chaos.hub"
"""The coordinator whose manifest can be edited, where a plan has that."""


MODULES = {
    "coordinator": "coordinator",
    "aggregator": "coordinator.aggregator",
    "agent": "edge_agent",
    "client": "edge_agent.client",
    "gate": "edge_agent.gate",
}


@dataclasses.dataclass(frozen=True)
class Hosts:
    """The loopback addresses of a run: where processes listen, and where others connect."""

    listening: str
    dialled: str

    @classmethod
    def of(cls, slot: int) -> Hosts:
        """Return the addresses of one of up to 60 simultaneous runs."""
        last_octets = f"{os.getpid() // 250 % 250}.{os.getpid() % 250 + 1}"
        return cls(f"127.{64 + slot}.{last_octets}", f"127.{128 + slot}.{last_octets}")


class FederationLost(Exception):
    """The harness cannot continue. The text names the process that failed."""


class RunProcesses:
    """One run's processes. `start`, `ended`, `left`, `stop`."""

    def __init__(
        self, places: scenario.Places, plan: faults.Plan, hosts: Hosts, fork_server: str = ""
    ) -> None:
        """Write the manifests; nothing runs yet. fork_server: as for `processes.start`."""
        self._places = places
        self._plan = plan
        self._hosts = hosts
        self.checkouts: dict[str, Path] = {}
        """Another version for the coordinator or an edge."""
        self.checkout_servers: dict[Path, str] = {}
        """The fork server that has imported such a version, if there is one."""
        # What spoils an interpreter does so as it starts, and a fork is one that has started.
        self._fork_server = "" if self._needs_sitecustomize else fork_server
        self._scenario = scenario.write(places, plan.shape)
        self.status: dict[str, Any] = {}
        """The training's, as the coordinator published it last."""
        self.cluster_statuses: dict[str, dict[str, Any]] = {}
        """Those of the EdgeClusters, by name."""
        self.asked_rounds = 0
        """Those of the manifest that the coordinator knew when the training ended; 0 where it says none."""
        self.restarts = {"coordinator": 0, "agent": 0, "training": 0}
        ports = {"control": CONTROL_PORT, "exchange": EXCHANGE_PORT}
        self.links = {name: proxy.Proxy(hosts.listening, port) for name, port in ports.items()}
        self._final = asyncio.Event()
        self._children: dict[str, Child] = {}
        self._tasks: list[asyncio.Task[None]] = []
        self._pin = ""
        self._switched_off: set[str] = set()
        self.hub_module = HUB if plan.edits else MODULES["coordinator"]

    @property
    def edges(self) -> list[str]:
        return [edge.name for edge in self._scenario.edges]

    def module(self, role: str) -> str:
        """What a process of a role runs as."""
        return self.hub_module if role == "coordinator" else MODULES[role]

    @property
    def _needs_sitecustomize(self) -> bool:
        """Whether interpreters must lie about the time, send everything twice, or kill a gate."""
        return any(
            fault.kind in ("clock", "twice") or fault.target.startswith("gate.")
            for fault in self._plan.faults
        )

    def edit(self, setting: str) -> None:
        """Change the training's manifest: `spec.path=value`."""
        self._scenario = scenarios.with_settings(self._scenario, [setting])
        self._write_hub()

    async def start(self) -> None:
        """Start coordinator and agents. Raises: FederationLost, OSError."""
        self._places.logs.mkdir(exist_ok=True)
        for link in self.links.values():
            await link.start(self._hosts.dialled, link.port)
        self._write_coordinator()
        await self._start("coordinator")
        endpoints = await self._endpoints()
        self._pin = endpoints["ca_pin"]
        for edge in self._scenario.edges:
            self._write_agent(edge)
            await self._start(edge.name)

    async def switch_off(self, edge: str) -> None:
        """Kill an edge's agent, with which its gate and clients end, and do not restart it."""
        self._switched_off.add(edge)
        os.kill(self._children[edge].process.pid, signal.SIGKILL)
        await self._children[edge].process.wait()

    async def switch_on(self, edge: str, **settings: str) -> None:
        """Start an edge's agent again, with these changes of its settings."""
        path = self._places.edge(edge) / "config.json"
        changed = json.loads(path.read_text()) | {"keeps_earlier_clients": True} | settings
        _write_private(path, json.dumps(changed))
        await self._start(edge)

    async def ended(self) -> None:
        """Return when the training's status is final. Raises: FederationLost."""
        final = asyncio.create_task(self._final.wait())
        try:
            while not final.done():
                watching = {task for task in self._tasks if not task.done()}
                done, _ = await asyncio.wait({final, *watching}, return_when=asyncio.FIRST_COMPLETED)
                for task in done - {final}:
                    task.result()
        finally:
            final.cancel()

    async def left(self) -> list[str]:
        """Wait until aggregator and clients have gone by themselves; return what has not."""
        deadline = time.monotonic() + LEAVE_SECONDS
        while survivors := [*self.pids("aggregator"), *self.pids("client")]:
            if time.monotonic() > deadline:
                return [f"process {pid} is left after the end" for pid in survivors]
            await asyncio.sleep(0.05)
        return []

    async def stop(self) -> None:
        """End everything at once."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        for _ in range(200):
            survivors = [pid for role in MODULES for pid in self.pids(role)]
            for pid in survivors:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            if not survivors:
                break
            await asyncio.sleep(0.02)
        for child in self._children.values():
            await child.process.wait()
        for link in self.links.values():
            await link.stop()

    def pids(self, role: str) -> list[int]:
        """The living processes of a role, those of the first edge first."""
        edges = [edge.name for edge in self._scenario.edges]
        logs = {
            "coordinator": [self._places.logs / "coordinator.log"],
            "aggregator": self._places.aggregator_logs,
            "agent": [self._places.logs / f"{edge}.log" for edge in edges],
            "client": [log for edge in edges for log in self._places.client_logs(edge)],
            "gate": [self._places.gate_log(edge) for edge in edges],
        }[role]
        writers = operating_system.error_files(system.pids())
        return [pid for log in map(Path.resolve, logs) for pid in writers if writers[pid] == log]

    # -- processes -------------------------------------------------------------------------------

    async def _start(self, name: str) -> None:
        extra = {failpoints.VARIABLE: str(self._places.failpoints), "PYTHONPATH": str(ROOT)}
        if self._plan.snapshots:
            extra[snapshots.RULE_VARIABLE] = "rounds=1"
        if self._needs_sitecustomize:
            extra["PYTHONPATH"] = os.pathsep.join(map(str, (ROOT, SITECUSTOMIZE)))
        server = self._fork_server
        if name in self.checkouts:
            extra["PYTHONPATH"] = str(self.checkouts[name])
            server = self.checkout_servers.get(self.checkouts[name], "")
        is_hub = name == "coordinator"
        directory = self._places.coordinator if is_hub else self._places.edge(name)
        module = self.module("coordinator" if is_hub else "agent")
        self._children[name] = await processes.start(
            name,
            module,
            directory / "config.json",
            self._places.logs,
            read_stdout=is_hub,
            extra=extra,
            server=server,
        )
        self._tasks.append(asyncio.create_task(self._watch_hub() if is_hub else self._watch_agent(name)))

    async def _watch_agent(self, name: str) -> None:
        await self._children[name].process.wait()
        if name in self._switched_off:
            self._switched_off.remove(name)
        else:
            await self._start_again("agent", name)

    async def _watch_hub(self) -> None:
        child = self._children["coordinator"]
        assert child.stdout is not None
        while line := await child.stdout.readline():
            try:
                resource = json.loads(line).get("object", {})
            except ValueError:  # it was killed in the middle of a line
                continue
            if resource.get("kind") == "EdgeCluster":
                self.cluster_statuses[resource["metadata"]["name"]] = resource.get("status") or {}
            if resource.get("kind") == "FederatedTraining" and resource.get("status"):
                self.status = resource["status"]
                # An edit may arrive while a status is being written, and only the next one reflects it.
                is_current = self.status.get("observedGeneration") == resource["metadata"].get("generation")
                has_ended = training_status.has_ended(read_status(self.status))
                if is_current and has_ended and self._retry(resource):
                    continue
                if is_current and has_ended and not self._final.is_set():
                    self.asked_rounds = (resource["spec"].get("strategy") or {}).get("rounds", 0)
                    self._final.set()
        await child.process.wait()
        await self._start_again("coordinator", "coordinator")

    def _retry(self, resource: dict[str, Any]) -> bool:
        """Take the step that a failed training advises. Return whether it goes on."""
        seen = resource["spec"].get("retry", 0)
        if not self._plan.relies_on_members or not training_status.may_retry(read_status(self.status)):
            return False
        if seen == self.restarts["training"] < MOST_RETRIES:
            self.restarts["training"] += 1
            self._mend_disks()
            self.edit(f"spec.retry={self.restarts['training']}")
        return self.restarts["training"] > int(self.status.get("retry", 0))

    def _mend_disks(self) -> None:
        """A user removes the cause before a retry. A disk that still fails would fail the training again."""
        for fault in self._plan.faults:
            if fault.kind == "point" and fault.how:
                (mended := self._places.failpoints / "mended").write_text("0")
                mended.replace(self._places.failpoints / fault.target)

    async def _start_again(self, role: str, name: str) -> None:
        if self._final.is_set():  # a hub of processes would start the training again
            return
        self.restarts[role] += 1
        if self.restarts[role] > scenario.MAXIMUM_RESTARTS:
            tail = self._children[name].log_tail(1)
            raise FederationLost(f"{name} ends again and again: {tail[0] if tail else 'it said nothing'}")
        await asyncio.sleep(RESTART_SECONDS)
        await self._start(name)

    async def _endpoints(self) -> dict[str, str]:
        path = self._places.coordinator / "state" / "endpoints.json"
        deadline = time.monotonic() + START_SECONDS
        while not path.exists():
            if time.monotonic() > deadline:
                raise FederationLost("the coordinator opens no port")
            await asyncio.sleep(0.02)
        endpoints: dict[str, str] = json.loads(path.read_text())
        return endpoints

    # -- configurations --------------------------------------------------------------------------

    def _write_coordinator(self) -> None:
        directory = self._places.coordinator
        self._write_hub()
        expires_at = dt.datetime.now(dt.UTC) + dt.timedelta(hours=1)
        records = []
        for edge in self.edges:
            random_bytes = secrets.token_bytes(tokens.ID_BYTES + tokens.SECRET_BYTES)
            token, record = tokens.create(random_bytes, expires_at=expires_at, cluster=edge, approves=True)
            _write_private(self._places.root / f"{edge}.token", token.text + "\n")
            records.append(coordinator_config.JoinToken.of(record).model_dump(mode="json"))
        config = {
            "trust_domain": "hanse.local",
            "state_directory": str(directory / "state"),
            "enrollment_listen": f"{self._hosts.listening}:{ENROLLMENT_PORT}",
            "control_listen": f"{self._hosts.listening}:{CONTROL_PORT}",
            "aggregator_listen": f"{self._hosts.listening}:{EXCHANGE_PORT}",
            "advertised_host": self._hosts.dialled,
            "resources": [str(directory / "hub.yaml")],
            "join_tokens": records,
            "link_grace_seconds": self._plan.grace_seconds,
            "model_store": f"file://{self._places.models}",
            "publish_changes": True,
            "retries_failed_trainings": self._plan.relies_on_members,
        }
        if self._plan.renews:
            config["certificate_lifetimes"] = {
                "cluster_seconds": RENEWING_SECONDS, "client_seconds": RENEWING_SECONDS
            }  # fmt: skip
        _write_private(directory / "config.json", json.dumps(config))

    def _write_hub(self) -> None:
        directory = self._places.coordinator
        directory.mkdir(mode=0o700, exist_ok=True)
        scenarios.write_hub(self._scenario, directory / "hub.yaml.new")
        (directory / "hub.yaml.new").replace(directory / "hub.yaml")

    def _write_agent(self, edge: scenarios.Edge) -> None:
        directory = self._places.edge(edge.name)
        scenarios.write_edge(edge, directory / "resources")
        config = {
            "cluster": edge.name,
            "enrollment_address": f"{self._hosts.listening}:{ENROLLMENT_PORT}",
            "token_file": str(self._places.root / f"{edge.name}.token"),
            "ca_pin": self._pin,
            "trust_domain": "hanse.local",
            "resource_directory": str(directory / "resources"),
            "state_directory": str(directory / "state"),
            "log_level": "DEBUG",  # the clients' too: what they were asked and have kept is judged by it
        }
        _write_private(directory / "config.json", json.dumps(config))


def _write_private(path: Path, text: str) -> None:
    path.touch(mode=0o600)
    path.write_text(text, encoding="utf-8")
