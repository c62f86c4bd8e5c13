"""A coordinator and an agent as processes on a real API server, to which ended trainings can be added."""

from __future__ import annotations

import asyncio
import base64
import datetime as dt
import os
import re
import secrets
import signal
import sys
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import aiohttp

from coordinator.operator import config, server
from coordinator.operator.enrollment import token_secrets, tokens
from edge_agent.agent import config as agent_config
from federation.api.statuses import conditions
from federation.apps import bundle
from federation.kube import client, stores
from tests.bench import hanse, processes
from tests.chaos import proxy
from tests.fakes import apps, controlplane, ports, resources, written

EDGE, SYSTEM, TRAINING = "budapest", "hanse-system", "FederatedTraining"
_PATIENCE_SECONDS = 600.0
_WRITERS = 8
_ENDED_AT = "2026-01-01T00:00:00Z"
_DECLARED = [
    resources.resource(
        "EdgeDataset",
        "heart",
        "default",
        {"name": "heart-disease", "volume": {"configMap": {"name": "rows"}}},
    ),
    resources.resource(
        "EdgePolicy", "owner", "default", {"rules": [{"name": "all", "approval": "Automatic"}]}
    ),
    {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "rows", "namespace": "default"},
        "data": {"rows.csv": "1,2,3"},
    },
]
_SERVICE_RESOURCES = (
    "configmaps|deployments|horizontalpodautoscalers|limitranges|modelservices|networkpolicies|"
    "persistentvolumeclaims|poddisruptionbudgets|pods|secrets|serviceaccounts|services"
)


def read_cpu_seconds(pid: int) -> float:
    """Read the clock of `clock_getcpuclockid`, because /proc counts only hundredths of a second."""
    return time.clock_gettime((~pid << 3) | 2)


async def until(holds: Callable[[], Awaitable[object]], awaited: str, poll_seconds: float = 0.2) -> None:
    deadline = time.monotonic() + _PATIENCE_SECONDS
    while not await holds():
        if time.monotonic() > deadline:
            raise hanse.BenchError(f"{awaited}: not within {_PATIENCE_SECONDS:g} s")
        await asyncio.sleep(poll_seconds)


def _build_status(namespace: str, name: str, digest: str, *, has_failed: bool) -> dict[str, Any]:
    """Return a status with all that `simulations/hospitals` leaves in its own."""
    phase, reason = ("Failed", "QuorumLost") if has_failed else ("Completed", "AllRoundsDone")
    true_types = {phase, "Accepted", "QuorumReached", "Stalled" if has_failed else "Ready"}
    all_types = {*true_types, "Ready", "Running", "Completed", "Failed", "Suspended", "Stopped"}
    condition = {"reason": reason, "message": "The training is over.", "lastTransitionTime": _ENDED_AT}
    cluster = {
        "state": "Completed",
        "message": "It participated until the training ended.",
        "round": 20,
        "examples": 221,
        "lastUpdateAt": _ENDED_AT,
        "bytesUp": 24616,
        "bytesDown": 24514,
    }
    loss = {"loss": "0.44702210310541446"}
    values = {"Train": loss, "Evaluate": loss | {"accuracy": "0.8237885462555", "auc": "0.8405532870346"}}
    return ({"retry": 0} if has_failed else {}) | {
        "observedGeneration": 1,
        "phase": phase,
        "conditions": [
            condition | {"type": type_, "status": str(type_ in true_types), "observedGeneration": 1}
            # In another order, the hub would write the status again, which it does not for its own.
            for type_ in sorted(all_types, key=lambda type_: (type_ not in conditions.TYPES, type_))
        ],
        "startedAt": _ENDED_AT,
        "completedAt": _ENDED_AT,
        "ending": {"cause": "The training is over.", "remedy": "", "notices": []},
        "round": {"current": 20, "total": 20, "startedAt": _ENDED_AT, "medianSeconds": "0.095"},
        "clusters": [cluster | {"name": edge} for edge in (EDGE, "cleveland", "long-beach", "zurich")],
        "metrics": [
            {"round": number, "phase": kind, "values": values[kind]}
            for number in range(16, 21)
            for kind in values
        ],
        "model": {"uri": f"pvc://hanse-models/{namespace}/{name}/20", "sha256": "5b" * 32, "round": 20},
        "app": {"digest": digest},
        "transfer": {"bytesUp": 98428, "bytesDown": 98058},
        "phaseSeconds": {"Aggregate": "0.172", "Evaluate": "0.808", "Train": "1.048"},
        "summary": {"round": "20/20", "clusters": "1/1", "metric": "accuracy=0.819", "reason": reason},
    }


class Federation:
    """The agent reaches the hub through `link`, at another address of the loopback interface."""

    def __init__(self, api: client.Client, plane: controlplane.ControlPlane, group: processes.Group) -> None:
        self.api, self.group, self._directory = api, group, group.directory
        self._app = bundle.pack(apps.write(self._directory / "app"))
        self._enrollment_port, self._control_port, self._metrics_port = (ports.reserve() for _ in range(3))
        self.link = proxy.Proxy("127.0.0.1", self._control_port)
        self._hub = config.CoordinatorConfig(
            state_directory=self._directory / "hub",
            advertised_host="127.0.0.2",
            enrollment_listen=f"127.0.0.1:{self._enrollment_port}",
            control_listen=f"127.0.0.1:{self._control_port}",
            kubernetes=config.KubernetesConfig(
                kubeconfig=plane.kubeconfig,
                namespace=SYSTEM,
                pod_name="coordinator",
                pod_ip="127.0.0.1",
                aggregator_image="hanse/coordinator",
                door_directory=None,
                health_listen=f"127.0.0.1:{self._metrics_port}",
            ),
        )
        self._starts = 0
        self._sessions_before_start = 0

    @property
    def hub_pid(self) -> int:
        return self.group.pid(f"hub-{self._starts}")

    def start_hub(self) -> None:
        self._sessions_before_start = self.count_sessions() if self._starts else 0
        self._starts += 1
        file = self._directory / "hub.json"
        file.write_text(self._hub.model_dump_json(exclude_defaults=True), encoding="utf-8")
        self.group.start(f"hub-{self._starts}", (sys.executable, "-m", "coordinator", "--config", str(file)))

    def count_sessions(self) -> int:
        return self.group.said("agent").count("session open")

    async def wait_for_list(self) -> None:
        """Wait until the agent is back, and the new hub has ended the first pass, which sends the lists."""

        async def has_list() -> bool:
            if self.count_sessions() == self._sessions_before_start:
                return False
            return (
                re.search(rb"^hanse_reconcile_seconds_total (?!0\.0$)", await self.scrape(), re.M) is not None
            )

        await until(has_list, "the agent's list", poll_seconds=1)

    async def stop_hub(self) -> None:
        os.kill(self.hub_pid, signal.SIGTERM)
        await asyncio.to_thread(os.waitid, os.P_PID, self.hub_pid, os.WEXITED | os.WNOWAIT)

    async def start_agent(self) -> None:
        endpoints = self._hub.state_directory / server.ENDPOINTS
        await until(lambda: asyncio.to_thread(endpoints.exists), "the hub's start")
        await self.link.start("127.0.0.2", self._control_port)
        token, record = tokens.create(
            secrets.token_bytes(tokens.ID_BYTES + tokens.SECRET_BYTES),
            expires_at=dt.datetime.now(dt.UTC) + dt.timedelta(hours=1),
            approves=True,
        )
        await self.api.create(token_secrets.secret_of(record, SYSTEM))
        declared = self._directory / "declared"
        declared.mkdir()
        written.write(declared / "edge.yaml", _DECLARED)
        (self._directory / "token").write_text(token.text)
        settings = agent_config.AgentConfig(
            cluster=EDGE,
            enrollment_address=self._hub.enrollment_listen,
            token_file=self._directory / "token",
            ca_pin=config.Endpoints.model_validate_json(endpoints.read_bytes()).ca_pin,
            state_directory=self._directory / "edge",
            resource_directory=declared,
        )
        file = self._directory / "agent.json"
        file.write_text(settings.model_dump_json(exclude_defaults=True), encoding="utf-8")
        self.group.start("agent", (sys.executable, "-m", "edge_agent", "--config", str(file)))

    async def add_team(self, namespace: str) -> None:
        await self.api.create(resources.namespace(namespace))
        await self.api.create(resources.claim("hanse-models", namespace))
        app = {"app.fab": base64.b64encode(self._app.data).decode()}
        metadata = {"name": "hospitals-app", "namespace": namespace}
        await self.api.create(
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "binaryData": app}
        )

    async def add_ended(self, trainings: list[tuple[str, str, bool]]) -> None:
        """Create trainings by namespace, name, and whether they have failed. The hub must not run."""
        remaining = iter(trainings)

        async def write() -> None:
            for namespace, name, has_failed in remaining:
                await self.api.create(resources.training(name, namespace, clusters={"minimum": 1}))
                status = _build_status(namespace, name, self._app.digest, has_failed=has_failed)
                await self.api.replace_status(TRAINING, name, namespace, status)

        await asyncio.gather(*(write() for _ in range(_WRITERS)))

    async def serve(self, namespace: str, training: str) -> None:
        """Create a service for a training's model, and report its pod as running."""
        spec = {"model": {"training": training}}
        await self.api.create(resources.resource("ModelService", training, namespace, spec))

        async def is_serving() -> bool:
            if deployment := await stores.find(self.api, "Deployment", training, namespace):
                counts = ("replicas", "updatedReplicas", "readyReplicas", "availableReplicas")
                status = dict.fromkeys(counts, deployment["spec"]["replicas"])
                status["observedGeneration"] = deployment["metadata"]["generation"]
                await self.api.replace_status("Deployment", training, namespace, status)
            status = (await self.api.get("ModelService", training, namespace)).get("status") or {}
            return any(condition["reason"] == "Serving" for condition in status.get("conditions", ()))

        await until(is_serving, f"service {namespace}/{training}", poll_seconds=1)

    async def scrape(self) -> bytes:
        async with (
            aiohttp.ClientSession() as session,
            session.get(f"http://127.0.0.1:{self._metrics_port}/metrics") as answer,
        ):
            return await answer.read()

    async def count_service_requests(self) -> int:
        async with self.api.http.answer("GET", "/metrics", action="get metrics", verb="get") as answer:
            text = await answer.text()
        pattern = rf'^apiserver_request_total{{.*[,{{]resource="(?:{_SERVICE_RESOURCES})".*}} (\S+)$'
        return sum(int(float(count)) for count in re.findall(pattern, text, re.MULTILINE))

    def read_marks(self) -> dict[Path, bytes]:
        """Return the files that say since when a training has failed. They are removed with its state."""
        return {path: path.read_bytes() for path in (self._directory / "edge").glob("**/failed.json")}
