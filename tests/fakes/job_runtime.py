"""The runtime that starts Jobs, in a namespace of a real API server."""

from __future__ import annotations

import dataclasses
import itertools
import pathlib
from collections.abc import AsyncIterator

import pytest

from federation.kube import client
from federation.runtime import interface, jobs, pods
from tests.fakes import controlplane, kubelet, stores

_numbers = itertools.count(1)
EVERYTHING = ("Job", "Pod", "Secret", "ConfigMap", "NetworkPolicy")


@dataclasses.dataclass
class Place:
    """A namespace with a node, and a runtime that works in it."""

    api: client.Client
    namespace: str
    node: kubelet.Kubelet
    runtime: jobs.Jobs
    runtime_api: stores.Intercepted

    def workload(self, name: str, **pod: object) -> interface.Workload:
        fields = {"namespace": self.namespace, "egress": (), **pod}
        return interface.Workload(
            name=name,
            argv=("python", "-m", "program"),
            directory=pathlib.PurePosixPath("/hanse"),
            image="example.org/client:1",
            files={"config.json": b"{}"},
            pod=interface.Pod(**fields),
        )

    async def left(self) -> list[str]:
        """What is there of any workload."""
        return [
            f"{kind} {item['metadata']['name']}"
            for kind in EVERYTHING
            for item in (await self.api.list(kind, self.namespace, labels=pods.MANAGED_BY)).items
        ]


@pytest.fixture
async def place(control_plane: controlplane.ControlPlane) -> AsyncIterator[Place]:
    name = f"jobs-{next(_numbers)}"
    async with await client.Client.connect(control_plane.kubeconfig) as api:
        restricted = {"pod-security.kubernetes.io/enforce": "restricted"}
        namespace = {
            "apiVersion": "v1",
            "kind": "Namespace",
            "metadata": {"name": name, "labels": restricted},
        }
        await api.create(namespace)
        runtime_api = stores.Intercepted(api)
        runtime = jobs.Jobs(runtime_api, [name], owner="test")
        async with kubelet.Kubelet(api, name) as node:
            yield Place(api, name, node, runtime, runtime_api)
            await runtime.close(0)


async def nexts(runtime: interface.Runtime, count: int) -> list[interface.WorkloadEvent]:
    events = runtime.events()
    return [await anext(events) for _ in range(count)]
