"""A namespace of the lab's hub with a runtime of Jobs in it, as tests of that runtime use it."""

from __future__ import annotations

import asyncio
import dataclasses
import pathlib
from collections.abc import Callable

from federation.kube import client, containers
from federation.runtime import interface, jobs, pods
from tests.cluster import labs

OWNER = "test"


@dataclasses.dataclass
class Place:
    """The namespace admits only restricted pods."""

    hub: labs.Cluster
    api: client.Client
    namespace: str
    runtime: jobs.Jobs

    def workload(self, name: str, script: str, **fields: object) -> interface.Workload:
        """A shell that runs this script; `pod` has the fields of its `interface.Pod`."""
        pod = {"namespace": self.namespace, "egress": (), **fields.pop("pod", {})}  # type: ignore[dict-item]
        fields = {"argv": ("/bin/busybox", "sh", "-c", script), "image": labs.IMAGE, **fields}
        directory = pathlib.PurePosixPath("/hanse")
        return interface.Workload(name=name, directory=directory, pod=interface.Pod(**pod), **fields)  # type: ignore[arg-type]

    async def start(self, name: str, script: str, **fields: object) -> None:
        await self.runtime.start(self.workload(name, script, **fields))

    async def next(self, count: int) -> list[interface.WorkloadEvent]:
        events = self.runtime.events()
        return [await anext(events) for _ in range(count)]

    async def first_line(self, started: interface.WorkloadEvent) -> str:
        """The first line of a running program's output, once it is there."""
        assert isinstance(started, interface.Started)
        async for line in containers.follow_log(self.api, self.namespace, started.handle):
            return line
        raise AssertionError(f"{started.name} ended without a message")

    async def until(self, name: str, predicate: Callable[[client.Object], bool]) -> None:
        """Wait until the status of the workload's container is as wanted."""
        while not any([predicate(container) for container in await self._containers(name)]):  # noqa: ASYNC110
            await asyncio.sleep(0.2)

    async def _containers(self, name: str) -> list[client.Object]:
        listed = await self.api.list("Pod", self.namespace, labels=f"{pods.WORKLOAD_LABEL}={name}")
        return [
            container
            for pod in listed.items
            for container in (pod.get("status") or {}).get("containerStatuses") or ()
        ]

    async def left(self) -> list[str]:
        """What is there of any workload."""
        return [
            f"{kind} {item['metadata']['name']}"
            for kind in ("Job", "Pod", "Secret", "ConfigMap", "NetworkPolicy")
            for item in (await self.api.list(kind, self.namespace, labels=pods.MANAGED_BY)).items
        ]
