"""A real agent with the backend of a machine or of a cluster. Its runtime records what it should start."""

# ruff: noqa: ASYNC240  (the files are tiny)

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import datetime as dt
import json
import os
import pathlib
import random
from collections.abc import AsyncIterator, Awaitable, Callable

from edge_agent.agent import config
from edge_agent.agent.clients import client_workloads, state_claims
from edge_agent.agent.datasets import bucket_claims
from edge_agent.agent.machine import machine_capabilities
from edge_agent.agent.owner import owner_watch
from edge_agent.agent.platforms import kubernetes_backend, machine_backend
from edge_agent.sandboxes import runtime as sandboxes
from federation.kube import client
from federation.runtime import interface
from federation.wire.bandwidth import throttling
from tests.fakes import agent_link, api_server
from tests.fakes.runtime import FakeRuntime

DATASETS = ("patients", "weather")


@dataclasses.dataclass(frozen=True)
class Client:
    """What a started client can reach, in the same words for both backends.

    data: the datasets that it can read. results: what it can write of the owner's results, as a path.
    state: where it saves its state. elsewhere: all else that it can write.
    """

    settings: dict
    app: bytes
    memory: str
    data: set[str]
    results: str
    state: pathlib.Path
    elsewhere: list[str]


class WatchedRuntime(FakeRuntime):
    def __init__(self, on_start: Callable[[interface.Workload], Awaitable[None]]) -> None:
        super().__init__()
        self._on_start = on_start

    async def start(self, workload: interface.Workload) -> None:
        await self._on_start(workload)
        await super().start(workload)


def manifest(kind: str, name: str, spec: dict, annotations: dict | None = None) -> dict:
    metadata = {"name": name, "namespace": "hanse", "annotations": annotations or {}}
    return {"apiVersion": "hanse.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec}


class Edge:
    def __init__(self, root: pathlib.Path, hub: agent_link.AgentsHub, address: str) -> None:
        self.root = root
        (root / "edge").mkdir()
        self.agent = agent_link.RunningAgent(root / "edge", hub, address)
        self.paths = self.agent.paths

    async def declare_data(self) -> None:
        (self.root / "results").mkdir()
        for name in DATASETS:
            (self.root / name).mkdir()
            (self.root / name / "rows.csv").write_text("1,2,3")
            spec = {
                "name": name,
                "volume": {"hostPath": {"path": str(self.root / name)}},
                "results": {"hostPath": {"path": str(self.root / "results")}},
                "declare": {"examples": 100},
            }
            await self.apply(manifest("EdgeDataset", name, spec))

    async def run(self, runtime: FakeRuntime) -> None:
        async with self.backend(runtime) as backend:
            self.agent.backend_type = lambda **_: backend
            await self.agent.run()

    def routes(self) -> list[dict]:
        """Return what the agent has told its gate."""
        return [json.loads(path.read_bytes()) for path in self.paths.routes.glob("*/route.json")]


class Machine(Edge):
    @contextlib.asynccontextmanager
    async def installed(self) -> AsyncIterator[None]:
        for name in ("etc/resources", "run"):
            (self.root / "edge" / name).mkdir(parents=True)
        yield

    async def apply(self, document: dict) -> None:
        (self.root / "next").write_text(json.dumps(document))
        (self.root / "next").replace(
            self.root / "edge/etc/resources" / f"{document['metadata']['name']}.yaml"
        )

    @contextlib.asynccontextmanager
    async def backend(self, runtime: FakeRuntime) -> AsyncIterator[machine_backend.MachineBackend]:
        home = self.root / "edge"
        settings = {
            "machine": config.MachineConfig(owner_directory=home / "etc", socket_directory=home / "run"),
            "resource_directory": home / "etc/resources",
            "state_directory": self.paths.state_directory,
        }
        backend = machine_backend.MachineBackend(
            self.agent.invitation.model_copy(update=settings),
            sandboxes.SandboxSettings(),
            throttle=throttling.UNLIMITED,
        )
        backend.runtime, backend.capabilities = runtime, machine_capabilities.Capabilities()
        yield backend

    async def inspect(self, workload: interface.Workload) -> Client:
        settings = json.loads(workload.files["config.json"])
        state = pathlib.Path(workload.environment["HOME"])
        results, *elsewhere = (path.resolve() for path in workload.sandbox.writes if path != state)
        if not state.resolve().is_relative_to(self.paths.clients):
            elsewhere.append(state)
        return Client(
            settings,
            app=pathlib.Path(settings["app_bundle"], "app.fab").read_bytes(),
            memory=workload.resources.limits["memory"],
            data={
                name
                for name in DATASETS
                if any(map((self.root / name).is_relative_to, workload.sandbox.reads))
            },
            results=os.path.relpath(results, self.root / "results"),
            state=state,
            elsewhere=list(map(str, elsewhere)),
        )


class Cluster(Edge):
    @contextlib.asynccontextmanager
    async def installed(self) -> AsyncIterator[None]:
        async with (
            api_server.ApiServer(self.root) as server,
            await client.Client.connect(server.kubeconfig) as self.api,
        ):
            metadata = {"name": "hanse-gate", "namespace": "hanse"}
            gate = {"apiVersion": "v1", "kind": "Service", "metadata": metadata}
            await self.api.create(gate | {"spec": {"clusterIP": "127.0.0.1"}})
            yield

    async def apply(self, document: dict) -> None:
        await self.api.apply(document)

    @contextlib.asynccontextmanager
    async def backend(self, runtime: FakeRuntime) -> AsyncIterator[kubernetes_backend.KubernetesBackend]:
        fetching = bucket_claims.FetchSettings("hanse", "agent:1")
        buckets = bucket_claims.BucketClaims(self.api, FakeRuntime(), fetching, random.Random(1))
        owner = owner_watch.Owner(self.api, "hanse", buckets=buckets, now=lambda: dt.datetime.now(dt.UTC))
        watching = asyncio.create_task(owner.run())
        try:
            yield kubernetes_backend.KubernetesBackend(
                self.api,
                runtime=runtime,
                owner=owner,
                paths=self.paths,
                settings=client_workloads.ClientSettings(
                    "budapest", "hanse", "client:1", exit_address="127.0.0.1:9"
                ),
                claims=state_claims.StateClaims(self.api, state_claims.ClaimSettings("hanse", "1Gi")),
                stop_grace_seconds=1,
            )
        finally:
            watching.cancel()
            await asyncio.wait({watching})

    async def inspect(self, workload: interface.Workload) -> Client:
        mounts = {str(mount.path): mount for mount in workload.pod.mounts}
        name = mounts.pop("/hanse/state").source["persistentVolumeClaim"]["claimName"]
        claims = (await self.api.list("PersistentVolumeClaim", "hanse")).items
        # Each claim has a volume of its own, and a pod whose claim is gone gets none.
        volume = next(
            (claim["metadata"]["uid"] for claim in claims if claim["metadata"]["name"] == name), None
        )
        state = self.root / "volumes" / (volume or os.urandom(8).hex())
        state.mkdir(parents=True, exist_ok=True)
        results = os.path.normpath(mounts.pop("/hanse/results").sub_path)
        on_nodes = [mount for mount in mounts.values() if "emptyDir" not in mount.source]
        (app,) = workload.pod.blobs.values()
        return Client(
            json.loads(workload.files["config.json"]),
            app=app,
            memory=workload.resources.limits["memory"],
            data={pathlib.Path(mount.source["hostPath"]["path"]).name for mount in on_nodes},
            results=results,
            state=state,
            elsewhere=[str(mount.path) for mount in on_nodes if not mount.read_only],
        )
