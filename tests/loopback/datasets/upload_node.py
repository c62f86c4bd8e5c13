"""A node that runs the pod of `hanse datasets upload`."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import pathlib
import re
import sys
import threading
from collections.abc import Iterator

import pytest
from aiohttp import WSMsgType, web

from federation.kube import client, errors
from tests.fakes import controlplane
from tests.fakes.resources import claim, namespace
from tests.fakes.terminal import Terminal
from tests.loopback.hub import node_certificates

NAMESPACE = "uploads"
_AS_THE_PODS_USER = """
import hashlib, json, os, pathlib, shutil, signal, stat, time, typing
os.setgroups([]), os.setgid(65532), os.setuid(65532)
"""


class Node:
    """A node that runs commands of pods here, with a directory in the place of the claim."""

    def __init__(self, kubeconfig: pathlib.Path, directory: pathlib.Path) -> None:
        self.kubeconfig = kubeconfig
        self.directory = directory
        self.claim = directory / "claim"
        self.claim.mkdir()
        self.specs: list[client.Object] = []
        self.is_strict = False
        """Whether it applies a pod's fsGroup as a kubelet does, and denies what the pod's user may not do."""
        self.ready = threading.Event()
        self.loop = asyncio.new_event_loop()
        self.stop = asyncio.Event()

    def run(self) -> None:
        """Serve until `stop` is set."""
        self.loop.run_until_complete(self._run())
        self.loop.close()

    async def _run(self) -> None:
        app = web.Application()
        app.router.add_get("/exec/{namespace}/{pod}/{container}", self._execute)
        runner = web.AppRunner(app, shutdown_timeout=0)
        await runner.setup()
        site = web.TCPSite(runner, "127.0.0.1", 0, ssl_context=node_certificates.certificate(self.directory))
        await site.start()
        port = runner.addresses[0][1]
        async with await client.Client.connect(self.kubeconfig) as api:
            await api.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": NAMESPACE}})
            status = {
                "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
                "daemonEndpoints": {"kubeletEndpoint": {"Port": port}},
            }
            await api.patch("Node", NAMESPACE, "", {"status": status}, subresource="status")
            listing = await api.list("Pod", NAMESPACE)  # before the test can create one
            starting = asyncio.create_task(self._start_pods(api, listing.resource_version))
            self.ready.set()
            await self.stop.wait()
            starting.cancel()
            await asyncio.wait({starting})
            await api.delete("Node", NAMESPACE)
        await runner.cleanup()

    async def _start_pods(self, api: client.Client, resource_version: str) -> None:
        async for change in api.watch("Pod", resource_version, NAMESPACE):
            if change.type == "MODIFIED" and "deletionTimestamp" in change.object["metadata"]:
                with contextlib.suppress(errors.NotFound):  # its container has ended
                    await api.delete("Pod", change.object["metadata"]["name"], NAMESPACE, grace_seconds=0)
            if change.type != "ADDED":
                continue
            self.specs.append(change.object["spec"])
            if self.is_strict:
                self._apply_fs_group(change.object["spec"])
            name = change.object["metadata"]["name"]
            binding = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name}}
            path = (await api.kind("Pod")).path(NAMESPACE, name, "binding")
            target = {"kind": "Node", "name": NAMESPACE}
            body = {**binding, "target": target}
            async with api.http.answer("POST", path, action="bind", verb="create", body=body):
                pass
            state = {"running": {"startedAt": "2026-01-01T00:00:00Z"}}
            container = {"name": "main", "image": "i", "imageID": "i", "ready": True, "restartCount": 0}
            status = {"phase": "Running", "containerStatuses": [{**container, "state": state}]}
            await api.patch("Pod", name, NAMESPACE, {"status": status}, subresource="status")

    def _apply_fs_group(self, pod: client.Object) -> None:
        """Do what SetVolumeOwnership in the kubelet's pkg/volume/volume_linux.go does for OnRootMismatch."""
        group, root = pod["securityContext"].get("fsGroup"), self.claim.stat()
        (claim_source,) = filter(None, (volume.get("persistentVolumeClaim") for volume in pod["volumes"]))
        is_adopted = root.st_gid == group and root.st_mode & 0o2770 == 0o2770
        if group is None or claim_source.get("readOnly") or is_adopted:
            return
        for path in (self.claim, *self.claim.rglob("*")):
            os.chown(path, -1, group)
            path.chmod(path.stat().st_mode | (0o2770 if path.is_dir() else 0o660))

    async def _execute(self, request: web.Request) -> web.WebSocketResponse:
        socket = web.WebSocketResponse(protocols=("v4.channel.k8s.io",))
        await socket.prepare(request)
        _, *arguments = (
            re.sub(r"^/(claim|models)\b", str(self.claim), word) for word in request.query.getall("command")
        )
        environment = {
            variable["name"]: variable.get("value", "")
            for variable in self.specs[-1]["containers"][0].get("env", ())
        }
        if self.is_strict:  # only after Python has started, because other users may not reach its files
            arguments[1] = f"{_AS_THE_PODS_USER}\n{arguments[1]}"
            arguments[-1] = "."
        process = await asyncio.create_subprocess_exec(
            sys.executable, *arguments, env=environment, cwd=self.claim,
            stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE,
        )  # fmt: skip
        assert process.stdin is not None and process.stdout is not None

        async def forward() -> None:
            assert process.stdin is not None
            with contextlib.suppress(ConnectionError):
                async for message in socket:
                    if message.type is WSMsgType.BINARY and message.data[0] == 0:
                        process.stdin.write(message.data[1:])
                        await process.stdin.drain()
            process.stdin.close()

        forwarding = asyncio.create_task(forward())
        with contextlib.suppress(ConnectionError):
            while block := await process.stdout.read(65536):
                await socket.send_bytes(b"\1" + block)
            code = await process.wait()
            await socket.send_bytes(b"\3" + json.dumps({"status": "Failure" if code else "Success"}).encode())
            await socket.close()
        forwarding.cancel()
        await asyncio.wait({forwarding})
        await process.wait()
        return socket


@pytest.fixture
def node(control_plane: controlplane.ControlPlane, tmp_path: pathlib.Path) -> Iterator[Node]:
    Terminal(control_plane.kubeconfig).put(namespace(NAMESPACE), claim("heart", NAMESPACE))
    fake_node = Node(control_plane.kubeconfig, tmp_path)
    thread = threading.Thread(target=fake_node.run)
    thread.start()
    fake_node.ready.wait()
    yield fake_node
    fake_node.loop.call_soon_threadsafe(fake_node.stop.set)
    thread.join()
