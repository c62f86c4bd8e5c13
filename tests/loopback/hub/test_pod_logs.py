"""Pods' logs through a real API server; the node that has the log is played by the test."""

from __future__ import annotations

import asyncio
import dataclasses
import pathlib
import uuid
from collections.abc import AsyncIterator

import pytest
from aiohttp import web

from federation.kube import client, containers, errors
from hanse.simulation.clusters import pod_logs
from tests.fakes import controlplane, resources
from tests.loopback.hub.node_certificates import certificate

pytestmark = pytest.mark.controlplane


class Node:
    """One node's log endpoint, and one pod of a Job on it."""

    def __init__(self, api: client.Client, namespace: str) -> None:
        self.api = api
        self.namespace = namespace
        self.open: list[asyncio.Queue[str | None]] = []
        self.closed = False
        self.asked: asyncio.Queue[tuple[web.Request, asyncio.Queue[str | None]]] = asyncio.Queue()

    async def answer(self, request: web.Request) -> web.StreamResponse:
        """Send what the test says, until it says None."""
        response = web.StreamResponse()
        await response.prepare(request)
        lines: asyncio.Queue[str | None] = asyncio.Queue()
        if self.closed:
            return response
        self.open.append(lines)
        self.asked.put_nowait((request, lines))
        while (line := await lines.get()) is not None:
            await response.write(f"{line}\n".encode())
        return response

    async def asked_for(self) -> tuple[web.Request, asyncio.Queue[str | None]]:
        return await self.asked.get()

    async def make_pod(self, node: str) -> None:
        container = {"name": "main", "image": "i"}
        await self.api.create(
            {
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": {
                    "name": "client-x",
                    "namespace": self.namespace,
                    "labels": {"batch.kubernetes.io/job-name": "client"},
                },
                "spec": {"nodeName": node, "containers": [container], "automountServiceAccountToken": False},
            }
        )

    async def runs(self, container: str = "") -> None:
        status: dict[str, object] = {"phase": "Running"}
        if container:
            state = {"running": {}}
            of_it = {"name": "main", "image": "i", "imageID": "i", "ready": True, "restartCount": 0}
            status["containerStatuses"] = [{**of_it, "containerID": container, "state": state}]
        await self.api.patch("Pod", "client-x", self.namespace, {"status": status}, subresource="status")


@pytest.fixture
async def node(control_plane: controlplane.ControlPlane, tmp_path: pathlib.Path) -> AsyncIterator[Node]:
    """Give a node that the API server can ask for logs, and a pod on it that is not running yet."""
    async with await client.Client.connect(control_plane.kubeconfig) as api:
        name = f"logs-{uuid.uuid4().hex[:8]}"
        await api.create(resources.namespace(name))
        fake_node = Node(api, name)
        app = web.Application()
        app.router.add_get("/containerLogs/{namespace}/{pod}/{container}", fake_node.answer)
        runner = web.AppRunner(app, shutdown_timeout=0)
        await runner.setup()
        site = web.TCPSite(runner, "127.0.0.1", 0, ssl_context=certificate(tmp_path))
        await site.start()
        port = runner.addresses[0][1]
        await api.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}})
        status = {
            "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": port}},
        }
        await api.patch("Node", name, "", {"status": status}, subresource="status")
        await fake_node.make_pod(name)
        yield fake_node
        fake_node.closed = True
        for lines in fake_node.open:
            lines.put_nowait(None)
        await runner.cleanup()
        await api.delete("Pod", "client-x", name, grace_seconds=0)
        await api.delete("Node", name)
        await api.delete("Namespace", name)


async def test_a_line_without_an_end_comes_in_pieces(node: Node) -> None:
    """A pod that never ends its line does not fill the memory of who reads it."""
    await node.runs()
    reading = asyncio.create_task(read(node))
    request, lines = await node.asked_for()
    assert request.query["follow"] == "true"
    lines.put_nowait("x" * (3 * containers.LINE_BYTES + 5))
    lines.put_nowait("next")
    lines.put_nowait(None)
    pieces = await reading
    assert "".join(pieces) == "x" * (3 * containers.LINE_BYTES + 5) + "next"
    assert max(len(line) for line in pieces) == containers.LINE_BYTES


async def test_a_simulation_keeps_what_pods_write(node: Node, tmp_path: pathlib.Path) -> None:
    """Every container's lines, also those of a restart and those that come when the training is over."""
    label = "batch.kubernetes.io/job-name=client"
    source = pod_logs.Source("zurich.client", node.api, node.namespace, label, ends=True)
    async with pod_logs.saving([source], tmp_path / "logs"):
        await node.runs("containerd://1")
        _, first = await node.asked_for()
        first.put_nowait("one")
        first.put_nowait(None)
        await node.runs("containerd://2")
        _, second = await node.asked_for()
        second.put_nowait("two")
        loop = asyncio.get_running_loop()
        loop.call_soon(second.put_nowait, "the last line")
        loop.call_soon(second.put_nowait, None)
    assert written(tmp_path / "logs") == {"zurich.client.log": "one\ntwo\nthe last line\n"}


async def test_a_process_gets_only_the_log_of_its_container(node: Node, tmp_path: pathlib.Path) -> None:
    names = {"zurich": "agent", "zurich.gate": "gate"}
    both = [{"name": container, "image": "i"} for container in names.values()]
    pod = await node.api.get("Pod", "client-x", node.namespace)
    metadata = {"name": "agent", "namespace": node.namespace, "labels": {"runs": "both"}}
    await node.api.create(pod | {"metadata": metadata, "spec": pod["spec"] | {"containers": both}})
    statuses = [
        container | {"containerID": container["name"], "state": {"running": {}}} for container in both
    ]
    running = {"status": {"phase": "Running", "containerStatuses": statuses}}
    await node.api.patch("Pod", "agent", node.namespace, running, subresource="status")
    sources = [
        pod_logs.Source(name, node.api, node.namespace, "runs=both", ends=True, container=container)
        for name, container in names.items()
    ]
    async with pod_logs.saving(sources, tmp_path / "logs"):
        log_requests = [await node.asked_for() for _ in sources]
        for request, lines in log_requests:
            lines.put_nowait(request.match_info["container"])
            lines.put_nowait(None)
    await node.api.delete("Pod", "agent", node.namespace, grace_seconds=0)
    assert written(tmp_path / "logs") == {"zurich.log": "agent\n", "zurich.gate.log": "gate\n"}
    assert node.asked.empty()


def written(directory: pathlib.Path) -> dict[str, str]:
    """What is in the files of a directory."""
    return {file.name: file.read_text() for file in directory.iterdir()}


async def test_logs_that_cannot_be_had_end_no_simulation(node: Node, tmp_path: pathlib.Path) -> None:
    """They are left out."""
    source = pod_logs.Source("agent", node.api, node.namespace, "x=y")
    for refused in (dataclasses.replace(source, labels="!!"), dataclasses.replace(source, namespace="?")):
        async with pod_logs.saving([refused], tmp_path / "logs"):
            await refused.api.list("Pod", node.namespace)
    assert written(tmp_path / "logs") == {}


async def read(node: Node) -> list[str]:
    """Follow the log to its end."""
    return [line async for line in containers.follow_log(node.api, node.namespace, "client-x")]


@pytest.mark.parametrize(
    "line",
    [
        "the last line",
        "failed to find a column",
        "unable to retrieve container logs for containerd://526f41f3d3",
        'failed to try resolving symlinks in path "/var/log/pods/hanse_client-x_70a6/main/0.log": lstat '
        "/var/log/pods/hanse_client-x_70a6: no such file or directory",
    ],
)
async def test_a_log_that_the_node_has_removed_is_none(node: Node, line: str) -> None:
    """Kubelet answers with a sentence as if it were the log."""
    await node.runs()
    reading = asyncio.create_task(containers.log_tail(node.api, node.namespace, "client-x"))
    _, lines = await node.asked_for()
    lines.put_nowait(line)
    lines.put_nowait(None)
    if line in ("the last line", "failed to find a column"):
        assert await reading == (line,)
    else:
        with pytest.raises(errors.NotFound, match="its node has removed it"):
            await reading
