"""`hanse datasets upload` through a real API server. The test plays the node: it runs the pod's program."""

from __future__ import annotations

import asyncio
import contextlib
import json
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
from tests.loopback.hub import test_pod_logs

pytestmark = pytest.mark.controlplane

NAMESPACE = "uploads"


class Node:
    """A node that runs commands of pods here, with a directory in the place of the claim."""

    def __init__(self, kubeconfig: pathlib.Path, directory: pathlib.Path) -> None:
        self.kubeconfig = kubeconfig
        self.directory = directory
        self.claim = directory / "claim"
        self.claim.mkdir()
        self.specs: list[client.Object] = []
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
        site = web.TCPSite(runner, "127.0.0.1", 0, ssl_context=test_pod_logs.certificate(self.directory))
        await site.start()
        port = runner.addresses[0][1]
        async with await client.Client.connect(self.kubeconfig) as api:
            await api.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": NAMESPACE}})
            status = {
                "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
                "daemonEndpoints": {"kubeletEndpoint": {"Port": port}},
            }
            await api.patch("Node", NAMESPACE, "", {"status": status}, subresource="status")
            starting = asyncio.create_task(self._start_pods(api))
            self.ready.set()
            await self.stop.wait()
            starting.cancel()
            await asyncio.wait({starting})
            await api.delete("Node", NAMESPACE)
        await runner.cleanup()

    async def _start_pods(self, api: client.Client) -> None:
        listing = await api.list("Pod", NAMESPACE)
        async for change in api.watch("Pod", listing.resource_version, NAMESPACE):
            if change.type != "ADDED":
                continue
            self.specs.append(change.object["spec"])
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
        process = await asyncio.create_subprocess_exec(
            sys.executable, *arguments, env=environment,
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


@pytest.mark.promise("A data owner copies files into a claim with one command")
def test_files_are_copied_into_a_claim(
    control_plane: controlplane.ControlPlane, node: Node, tmp_path: pathlib.Path
) -> None:
    """Nothing is replaced unasked, nothing is sent twice, and the pod is gone afterwards."""
    cluster = Terminal(control_plane.kubeconfig)
    source = tmp_path / "data"
    (source / "ward").mkdir(parents=True)
    (source / "rows.csv").write_text("1,2")
    (source / "ward" / "scans").write_bytes(bytes(range(256)) * 20_000)
    command = ("datasets", "upload", str(source), "heart", "-n", NAMESPACE, "--image", "python:3")
    copied = cluster.hanse(*command)
    assert copied.exit_code == 0, copied.output
    assert copied.stdout == "2 files copied into PVC heart (5120003 bytes)\n"
    assert (node.claim / "ward" / "scans").read_bytes() == (source / "ward" / "scans").read_bytes()

    (source / "rows.csv").write_text("1,3")
    refused = cluster.hanse(*command)
    assert (refused.exit_code, refused.stderr) == (
        2,
        "hanse: nothing was sent, because PVC heart contains rows.csv with other content; to replace such "
        "files, add --replace\n",
    )
    assert (node.claim / "rows.csv").read_text() == "1,2"
    replaced = cluster.hanse(*command, "--replace", "-o", "json")
    assert json.loads(replaced.stdout) == {
        "claim": "heart", "copied": ["rows.csv"], "unchanged": 1, "bytes": 3,
    }  # fmt: skip
    assert (node.claim / "rows.csv").read_text() == "1,3"

    into_folder = cluster.hanse(*command, "--folder", "lines/a/")
    assert into_folder.stdout.startswith("2 files copied into folder lines/a/ of PVC heart")
    assert (node.claim / "lines" / "a" / "rows.csv").read_text() == "1,3"
    for outside in ("../a", "/etc", "a/../..", "a" * 1025):
        refused = cluster.hanse(*command, "--folder", outside)
        assert refused.exit_code == 2 and "folder" in refused.stderr

    async def admitted(api: client.Client) -> None:
        """Apply the pod where Pod Security is `restricted`, as in the namespace of an edge."""
        level = {"pod-security.kubernetes.io/enforce": "restricted"}
        await api.patch("Namespace", NAMESPACE, "", {"metadata": {"labels": level}})
        spec = {key: value for key, value in node.specs[-1].items() if key != "serviceAccountName"}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "again", "namespace": NAMESPACE}}
        await api.create({**pod, "spec": spec}, dry_run=True)
        spec["containers"][0]["securityContext"]["allowPrivilegeEscalation"] = True
        with pytest.raises(errors.Forbidden, match="violates PodSecurity"):
            await api.create({**pod, "spec": spec}, dry_run=True)
        assert (await api.list("Pod", NAMESPACE)).items == ()

    cluster.do(admitted)


def test_a_claim_that_does_not_exist(
    control_plane: controlplane.ControlPlane, tmp_path: pathlib.Path
) -> None:
    """One sentence; no pod waits for it."""
    (tmp_path / "rows.csv").touch()
    refused = Terminal(control_plane.kubeconfig).hanse(
        "datasets", "upload", str(tmp_path), "none", "-n", "default"
    )
    assert refused.exit_code == 2
    assert "there is no PVC none in namespace default" in refused.stderr
