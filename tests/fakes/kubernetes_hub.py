"""A hub on a real API server, with the edges and aggregators that the test plays."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import itertools
import pathlib
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

import pytest

from coordinator.operator import cluster_hub, config
from coordinator.operator import server as hub
from federation.apps import bundle
from federation.kube import client, errors
from federation.trust import credentials
from federation.trust import identity as identities
from federation.wire import hanse_pb2 as pb
from tests.fakes import apps, controlplane, ports, resources, running_hub
from tests.fakes.waiting import until_answer as until

_numbers = itertools.count(1)
SLOW_LEASE = {"lease_seconds": 60, "renew_seconds": 45, "retry_seconds": 0.3}


class Scene:
    """A hub's namespace, a training's namespace, and as many replicas as a test wants."""

    def __init__(self, api: client.Client, plane: controlplane.ControlPlane, directory: pathlib.Path) -> None:
        number = next(_numbers)
        self.api, self.plane, self.directory = api, plane, directory
        self.system, self.namespace = f"hanse-system-{number}", f"cardiology-{number}"
        self.cluster = f"zurich-{number}"
        self.leaders: dict[str, hub.Coordinator] = {}
        self.overs: dict[str, asyncio.Event] = {}
        self.probed: dict[str, str] = {}
        self.running: dict[str, asyncio.Task[None]] = {}
        self.packed = bundle.pack(apps.write(directory / "app"))

    async def prepare(self) -> None:
        for name in (self.system, self.namespace):
            await self.api.create(resources.namespace(name))
        # A hub does not make a CA for the members that other tests have left.
        for left in (await self.api.list("EdgeCluster")).items:
            await self.api.delete("EdgeCluster", left["metadata"]["name"])

    def start(self, pod: str, **changes: Any) -> None:
        self.probed[pod] = f"127.0.0.1:{ports.reserve()}"
        settings = config.CoordinatorConfig(
            state_directory=self.directory / pod,
            enrollment_listen="127.0.0.1:0",
            control_listen="127.0.0.1:0",
            start_grace_seconds=0,
            kubernetes=config.KubernetesConfig(
                namespace=self.system,
                pod_name=pod,
                pod_ip="127.0.0.1",
                aggregator_image="hanse/coordinator",
                client_image="hanse/client",
                door_directory=self.directory / pod / "door",
                door_listen="127.0.0.1:8443",
                health_listen=self.probed[pod],
                **({"kubeconfig": self.plane.kubeconfig} | SLOW_LEASE | changes),
            ),
        )
        over = self.overs[pod] = asyncio.Event()
        serving = cluster_hub.serve(
            settings, over, on_leading=lambda leader: self.leaders.__setitem__(pod, leader)
        )
        self.running[pod] = asyncio.create_task(serving)

    async def leader(self, pod: str) -> hub.Coordinator:
        """Wait until a replica leads."""

        async def leads() -> hub.Coordinator | None:
            if self.running[pod].done():
                self.running[pod].result()
            return self.leaders.get(pod)

        leading = await until(leads)
        assert isinstance(leading, hub.Coordinator)
        return leading

    async def follow_leader(self, pod: str, work: Callable[[hub.Coordinator], Awaitable[Any]]) -> Any:
        """Run `work` with a replica's leader, and again with the next one if the replica loses its lease.

        On a busy machine, a short lease can run out at any time. Real agents and aggregators then reconnect.
        """

        async def is_replaced() -> bool:
            return await self.leader(pod) is not leader

        while True:
            leader = await self.leader(pod)
            working, replaced = asyncio.ensure_future(work(leader)), asyncio.create_task(until(is_replaced))
            try:
                await asyncio.wait((working, replaced), return_when=asyncio.FIRST_COMPLETED)
                if working.done() and working.exception() is not None:  # its sessions may just have ended
                    await asyncio.wait((replaced,), timeout=SLOW_LEASE["lease_seconds"])
                if not replaced.done() or (working.done() and working.exception() is None):
                    return working.result()
                replaced.result()
            finally:
                for task in (working, replaced):
                    task.cancel()
                await asyncio.gather(working, replaced, return_exceptions=True)

    async def led_by(self, pod: str, **changes: Any) -> hub.Coordinator:
        """Start one replica, and wait until it leads."""
        self.start(pod, **changes)
        return await self.leader(pod)

    async def with_all(self, pod: str, **changes: Any) -> hub.Coordinator:
        """Make a member and an app, and wait until a replica leads."""
        await self.member()
        await self.app()
        return await self.led_by(pod, **changes)

    async def end(self, pod: str) -> None:
        """Let a replica end as SIGTERM does."""
        self.overs[pod].set()
        await self.running.pop(pod)
        self.leaders.pop(pod, None)

    async def close(self) -> None:
        for pod in list(self.running):
            self.overs[pod].set()
        await asyncio.gather(*self.running.values(), return_exceptions=True)
        # Otherwise the next test's hub would wait for the aggregator of a running training.
        with contextlib.suppress(errors.NotFound):
            await controlplane.discard_training(self.api, "hospitals", self.namespace)
        with contextlib.suppress(errors.NotFound):
            await self.api.delete("EdgeCluster", self.cluster)

    async def pod(self, name: str) -> None:
        """A pod object of a replica, which no kubelet runs."""
        container = {"name": "coordinator", "image": "hanse/coordinator"}
        await self.api.create(
            {
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": {"name": name, "namespace": self.system},
                "spec": {"containers": [container], "automountServiceAccountToken": False},
            }
        )

    async def labelled(self, name: str) -> bool:
        pod = await self.api.get("Pod", name, self.system)
        return (pod["metadata"].get("labels") or {}).get("hanse.dev/leader") == "true"

    async def member(self) -> None:
        """An accepted cluster that offers the dataset."""
        await self.api.create(
            {
                "apiVersion": "hanse.dev/v1alpha1",
                "kind": "EdgeCluster",
                "metadata": {"name": self.cluster},
                "spec": {"acceptance": "Accepted", "labels": {"test": self.namespace}},
            }
        )

    async def app(self) -> None:
        """The app, as configMapGenerator makes it."""
        await self.api.create(
            {
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": {"name": "tiny-app", "namespace": self.namespace},
                "binaryData": {"app.fab": base64.b64encode(self.packed.data).decode()},
            }
        )

    async def training(self, source: dict[str, Any] | None = None, **spec: Any) -> None:
        await self.api.apply(
            {
                "apiVersion": "hanse.dev/v1alpha1",
                "kind": "FederatedTraining",
                "metadata": {"name": "hospitals", "namespace": self.namespace},
                "spec": {
                    "app": {"source": source or {"configMap": {"name": "tiny-app"}}},
                    "dataset": "heart",
                    "clusters": {"minimum": 1, "selector": {"matchLabels": {"test": self.namespace}}},
                }
                | spec,
            },
            field_manager="kubectl",
        )

    async def stored(self) -> dict[str, Any]:
        return await self.api.get("FederatedTraining", "hospitals", self.namespace)

    async def condition(self, type_: str, status: str) -> dict[str, Any]:
        async def found() -> dict[str, Any] | None:
            conditions = ((await self.stored()).get("status") or {}).get("conditions") or ()
            return next((c for c in conditions if c["type"] == type_ and c["status"] == status), None)

        result: dict[str, Any] = await until(found)
        return result

    async def jobs(self) -> tuple[dict[str, Any], ...]:
        return (await self.api.list("Job", self.namespace)).items

    @contextlib.asynccontextmanager
    async def agent(self, leader: hub.Coordinator, processor: str = "") -> AsyncIterator[running_hub.Agent]:
        """An edge agent's session, with a certificate of the hub's own CA."""
        identity = identities.ClusterIdentity("hanse.local", self.cluster)
        path = self.directory / f"agent-{next(_numbers)}"
        leader.authority.write_credentials(path, identity)
        own = credentials.CredentialDirectory(path)
        async with own.channel(leader.listeners.control_address, "coordinator.hanse.local") as channel:
            agent = running_hub.Agent(channel)
            await agent.hello(processor=processor)
            await agent.offer("heart")
            yield agent
            agent.call.cancel()


@pytest.fixture
async def scene(control_plane: controlplane.ControlPlane, tmp_path: pathlib.Path) -> AsyncIterator[Scene]:
    """Two namespaces and no replica yet."""
    async with await client.Client.connect(control_plane.kubeconfig) as api:
        scene = Scene(api, control_plane, tmp_path)
        await scene.prepare()
        yield scene
        await scene.close()


async def beat(agent: running_hub.Agent) -> None:
    """Say every ten seconds that the agent is there, as the hub asks it to."""
    for sequence in itertools.count(1):
        await asyncio.sleep(10)
        await agent.call.write(pb.AgentMessage(heartbeat=pb.Heartbeat(sequence=sequence)))


async def phase(scene: Scene, expected: str) -> dict[str, Any]:
    """Wait for a phase; return the status."""

    async def found() -> dict[str, Any] | None:
        for replica in scene.running.values():
            if replica.done():
                replica.result()
        status: dict[str, Any] = (await scene.stored()).get("status") or {}
        return status if status.get("phase") == expected else None

    result: dict[str, Any] = await until(found)
    return result
