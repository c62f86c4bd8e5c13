"""The whole agent of a cluster, from its settings to its Jobs, on the small API server.

The test plays the owner, the hub and the node. It sees only what they see, and the gate's directories.
"""

from __future__ import annotations

import asyncio
import base64
import collections
import contextlib
import dataclasses
import datetime as dt
import json
import pathlib
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

import pytest

from edge_agent.agent import backends, client_supervisor, config
from edge_agent.agent.clients import client_workloads
from edge_agent.agent.lifecycle import restarts
from edge_agent.agent.platforms import on_kubernetes
from edge_agent.agent.sample_and_aggregate import budget_backup
from edge_agent.gate import routes
from federation.audit import events, files
from federation.kube import client, errors
from federation.runtime import pods
from federation.wire import hanse_pb2
from federation.wire.messages import assignments
from tests.fakes import agent_link, api_server, kubernetes_edge, resources, waiting

NAMESPACE = "hanse"
PATIENCE_SECONDS = 180
"""A scenario takes a few seconds. Unlike pytest's timeout, this one shows for what it has waited."""


@dataclasses.dataclass(frozen=True)
class Job:
    """A Job with the files of all its Secrets."""

    manifest: dict
    files: dict[str, bytes]

    @property
    def name(self) -> str:
        return self.manifest["metadata"]["name"]

    @property
    def uid(self) -> str:
        return self.manifest["metadata"]["uid"]

    @property
    def pod(self) -> dict:
        return self.manifest["spec"]["template"]["spec"]

    @property
    def container(self) -> dict:
        return self.pod["containers"][0]

    @property
    def config(self) -> dict:
        return json.loads(self.files["config.json"])

    @property
    def mounts(self) -> dict[str, dict]:
        """Each mount together with its volume, by path."""
        volumes = {volume["name"]: volume for volume in self.pod["volumes"]}
        return {
            mount["mountPath"]: mount | volumes[mount["name"]] for mount in self.container["volumeMounts"]
        }


def name_client(training: assignments.Assignment) -> str:
    return client_workloads.make_name(training.uid, training.name)


async def until(read: Callable[[], Awaitable[Any]], holds: Callable[[Any], object] = bool) -> Any:
    value = None
    with waiting.explained(lambda: f"last value: {value}"):
        while not holds(value := await read()):  # noqa: ASYNC110
            await asyncio.sleep(0.03)
    return value


class WiredEdge:
    def __init__(
        self,
        directory: pathlib.Path,
        hub: agent_link.AgentsHub,
        address: str,
        server: api_server.ApiServer,
        api: client.Client,
    ) -> None:
        self.hub, self.server, self.api = hub, server, api
        self.paths = client_workloads.AgentPaths(directory / "state")
        self.now = hub.authority.now
        self.reports = collections.defaultdict[str, list[hanse_pb2.AssignmentStatus]](list)
        self.offered: list[hanse_pb2.OfferedDataset] = []
        self._directory, self._address = directory, address
        self._assigned: tuple[assignments.Assignment, ...] = ()
        hub.lifetime = dt.timedelta(days=100)
        (directory / "token").write_text("hanse_1.secret\n")

    @contextlib.asynccontextmanager
    async def running(self, kubernetes: dict | None = None, **settings: Any) -> AsyncIterator[None]:
        """Run an agent during the block. Its Jobs and the gate's volume outlive it."""
        in_cluster = config.KubernetesConfig(
            namespace=NAMESPACE,
            client_image="client:1",
            agent_image="agent:1",
            kubeconfig=self.server.kubeconfig,
            **kubernetes or {},
        )
        agent = config.AgentConfig(
            cluster="budapest",
            enrollment_address=self._address,
            token_file=self._directory / "token",
            ca_pin=self.hub.authority.pin,
            state_directory=self.paths.state_directory,
            kubernetes=in_cluster,
            **settings,
        )
        # The session of an earlier agent may not have ended yet.
        self.hub.to_say, self.hub.heard = asyncio.Queue(), asyncio.Queue()
        self.reports.clear()
        stop = asyncio.Event()
        async with asyncio.TaskGroup() as group:
            group.create_task(on_kubernetes.run(agent, in_cluster, stop, lambda: self.now))
            listening = group.create_task(self._listen())
            async with asyncio.timeout(PATIENCE_SECONDS):
                yield
            stop.set()
            listening.cancel()

    # -- the hub

    async def _listen(self) -> None:
        while True:
            message = await self.hub.heard.get()
            if message.HasField("assignment"):
                self.reports[message.assignment.uid].append(message.assignment)
            elif message.HasField("datasets"):
                self.offered = list(message.datasets.datasets)

    def training(self, team: str = "cardiology", **fields: Any) -> assignments.Assignment:
        """All teams call their training `study`."""
        usual = assignments.Assignment(
            f"uid-{team}",
            team,
            "study",
            "heart",
            self.hub.app.digest,
            aggregator_address="127.0.0.1:9",
            aggregator_server_name=f"study.{team}",
            strategy="FedAvg",
            rounds=5,
        )
        return dataclasses.replace(usual, **fields)

    def assign(self, *trainings: assignments.Assignment) -> None:
        self._assigned = trainings
        self.hub.want(*map(assignments.to_wire, trainings))

    async def hear(
        self, training: assignments.Assignment, state: str, words: str = ""
    ) -> hanse_pb2.AssignmentStatus:
        """Wait for a report, and forget the training's reports up to it."""
        reports, skipped = self.reports[training.uid], []
        while True:
            await waiting.until_async(lambda: reports, lambda: f"no {state} {words!r} in {skipped}")
            skipped.append(report := reports.pop(0))
            if hanse_pb2.AssignmentState.Name(report.state).endswith(state) and words in str(report):
                return report

    async def settle(self) -> None:
        """Wait until the agent has decided and reported all that it knew before this call."""
        probe, assigned = self.training("probe", uid="zz", dataset="absent"), self._assigned
        self.assign(*assigned, probe)
        await self.hear(probe, "REFUSED", "DatasetUnavailable")
        self.assign(*assigned)
        await self.hear(probe, "STOPPED")

    # -- the owner

    async def apply(self, kind: str, name: str, annotations: dict | None = None, **fields: Any) -> None:
        version = "hanse.dev/v1alpha1" if kind.startswith("Edge") else "v1"
        metadata = {"name": name, "namespace": NAMESPACE, "annotations": annotations or {}}
        await self.api.apply({"apiVersion": version, "kind": kind, "metadata": metadata, **fields})

    async def declare(self, name: str = "heart", annotations: dict | None = None, **spec: Any) -> None:
        await self.apply("ConfigMap", f"{name}-rows", data={"rows.csv": "1,2,3"})
        usual = {
            "name": name,
            "volume": {"configMap": {"name": f"{name}-rows"}},
            "nodeConfig": {"data": "$(MOUNT_PATH)/rows.csv"},
            "mountPath": "/data",
            "declare": {"examples": 294},
        }
        await self.apply("EdgeDataset", name, annotations, spec=usual | spec)

    async def allow(self, *others: dict, **rule: Any) -> None:
        rules = resources.automatic([{"name": "research", **rule}, *others])
        await self.apply("EdgePolicy", "owner", spec={"rules": rules})

    async def find(self, kind: str, name: str) -> dict:
        with contextlib.suppress(errors.NotFound):
            return await self.api.get(kind, name, NAMESPACE)
        return {}

    async def read_status(self, kind: str, name: str, holds: Callable[[dict], object]) -> dict:
        return (await until(lambda: self.find(kind, name), lambda item: holds(item.get("status", {}))))[
            "status"
        ]

    def read_audit_log(self) -> list[events.Event]:
        text = b"".join(path.read_bytes() for path in files.segments(self.paths.gate_state / files.DIRECTORY))
        return [entry.event for entry in map(events.from_line, text.splitlines()) if entry]

    def read_route(self, training: assignments.Assignment) -> routes.Route | None:
        return routes.RouteDirectory(self.paths.routes).read().get(name_client(training))

    def list_remains(self, training: assignments.Assignment) -> list[str]:
        """Return the kinds of all that the edge has of a training, except for its kept log."""
        name = name_client(training)
        names = {
            kind: [item for item in self.server.names(kind) if not item.endswith(pods.log_name(""))]
            for kind in ("jobs", "persistentvolumeclaims", "secrets")
        }
        remains = [kind for kind, items in names.items() if any(name in item for item in items)]
        if (self.paths.routes / name).exists():
            remains.append("credentials")
        if routes.locate_state(self.paths.gate_state, name).exists():
            remains.append("gate")
        return remains

    # -- the node

    async def wait_for_job(self, name: str, after: Job | None = None) -> Job:
        def is_new(job: dict) -> bool:
            return (
                bool(job) and not job["spec"]["suspend"] and job["metadata"]["uid"] != (after and after.uid)
            )

        manifest = await until(lambda: self.find("Job", name), is_new)
        secrets = (await self.api.list("Secret", NAMESPACE)).items
        mounted = [
            item
            for item in secrets
            if f'"{item["metadata"]["name"]}"' in json.dumps(manifest["spec"]["template"]["spec"])
        ]
        return Job(
            manifest, {key: base64.b64decode(text) for item in mounted for key, text in item["data"].items()}
        )

    async def set_pod(self, job: Job, phase: str, **state: dict) -> None:
        status = {"phase": phase, "containerStatuses": [kubernetes_edge.container(state)]}
        await self.api.patch("Pod", f"{job.name}-pod", NAMESPACE, {"status": status}, subresource="status")

    async def start(self, training: assignments.Assignment, after: Job | None = None) -> Job:
        """Let a client's next pod run, and wait until the hub knows it."""
        job = await self.wait_for_job(name_client(training), after)
        await self.set_pod(job, "Running", running={})
        await self.hear(training, "RUNNING")
        return job

    async def end(self, job: Job, exit_code: int, **details: str) -> None:
        await self.set_pod(
            job, "Failed" if exit_code else "Succeeded", terminated={"exitCode": exit_code, **details}
        )

    async def is_untouched(self, job: Job) -> bool:
        await self.settle()
        has_route = job.name in routes.RouteDirectory(self.paths.routes).read()
        return has_route and (await self.find("Job", job.name))["metadata"]["uid"] == job.uid


@pytest.fixture
async def edge(
    hub: tuple[agent_link.AgentsHub, str], tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[WiredEdge]:
    """Give an edge whose owner allows everything on the dataset `heart`."""
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    monkeypatch.setattr(backends, "POLL_SECONDS", 0.1)
    monkeypatch.setattr(budget_backup, "POLL_SECONDS", 0.1)
    monkeypatch.setattr(restarts, "FIRST_BACKOFF_SECONDS", 0.01)
    monkeypatch.setattr(client_supervisor, "CLOSED_SECONDS", 0.01)
    async with (
        api_server.ApiServer(tmp_path) as server,
        await client.Client.connect(server.kubeconfig) as api,
    ):
        server.history = []
        wired = WiredEdge(tmp_path, *hub, server, api)
        await wired.apply("Service", "hanse-gate", spec={"clusterIP": "127.0.0.1"})
        await wired.declare()
        await wired.allow()
        yield wired
