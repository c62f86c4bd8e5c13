"""`hanse ca` and the start of a hub, with a real coordinator on a real API server."""

from __future__ import annotations

import asyncio
import datetime as dt
import json
import tempfile
from pathlib import Path
from typing import Any

import pytest

from coordinator.operator import listeners, server
from coordinator.operator.enrollment import authority, ca_rotation, ca_secrets
from federation.trust import keys, pinning
from federation.wire import hanse_pb2 as pb
from federation.wire import hanse_pb2_grpc as pb_grpc
from tests.fakes import kubernetes_hub
from tests.fakes.kubernetes_hub import Scene
from tests.process import running

pytestmark = [pytest.mark.controlplane, pytest.mark.usefixtures("forks")]

scene = kubernetes_hub.scene


async def hanse(scene: Scene, *arguments: str, code: int = 0) -> tuple[str, str]:
    """Return what the command has printed to standard output and error."""
    options = ("-n", scene.system, "--kubeconfig", str(scene.plane.kubeconfig))
    with tempfile.TemporaryDirectory() as directory:
        run = await asyncio.to_thread(
            running.complete, Path(directory), *arguments, *options, module="hanse.cli.main"
        )
        assert run.process.returncode == code, run.stderr
        return run.stdout, run.stderr


async def join(scene: Scene, leader: server.Coordinator) -> None:
    printed, _ = await hanse(scene, "token", "create", "--approve", "--hub", "hub.example:443", "-o", "json")
    invitation = json.loads(printed)
    pinned = await pinning.dial(leader.listeners.enrollment_address, invitation["caHash"], trust_domain=None)
    async with pinned.channel as channel:
        csr_pem = keys.request(keys.generate())
        request = pb.JoinRequest(token=invitation["token"], cluster=scene.cluster, csr_pem=csr_pem)
        await pb_grpc.EnrollmentStub(channel).Join(request)


def deployment(scene: Scene) -> dict[str, Any]:
    labels, container = {"app": "hub"}, {"name": "coordinator", "image": "hanse/coordinator"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "hanse-coordinator", "namespace": scene.system},
        "spec": {"replicas": 0, "selector": {"matchLabels": labels}, "template": template},
    }


@pytest.mark.promise("A hub that has members does not start without its CA")
async def test_a_hub_with_members_starts_only_with_its_own_ca_or_a_replacement(scene: Scene) -> None:
    await join(scene, await scene.led_by("a"))
    await scene.end("a")
    await scene.api.delete("Secret", "hanse-ca", scene.system)
    scene.start("b")
    with pytest.raises(listeners.StartError, match=f"is missing.*{scene.cluster}.*backup.*hanse ca replace"):
        await scene.running.pop("b")

    foreign = ca_rotation.Keyring(authority.generate("hanse.local", dt.datetime.now(dt.UTC)))
    metadata = {"name": "hanse-ca", "namespace": scene.system}
    await scene.api.create(
        ca_secrets.written(
            {"apiVersion": "v1", "kind": "Secret", "metadata": metadata}, foreign, keeps_copy=False
        )
    )
    scene.start("c")
    with pytest.raises(listeners.StartError, match="has another CA"):
        await scene.running.pop("c")

    await scene.api.delete("Secret", "hanse-ca", scene.system)
    await scene.api.create(deployment(scene))
    _, complaint = await hanse(scene, "ca", "replace", "--yes", "--timeout", "1s", code=1)
    assert "no coordinator has confirmed" in complaint
    assert (await scene.led_by("d")).authority.pin != foreign.pin


@pytest.mark.full
async def test_an_operator_rotates_and_replaces_the_ca(scene: Scene) -> None:
    leader = await scene.led_by("a")
    first_hash = leader.authority.pin
    await join(scene, leader)
    async with scene.agent(leader):  # it is connected, but never asks for a new certificate
        printed, _ = await hanse(scene, "ca", "rotate")
    assert f"{scene.cluster} Renewing" in " ".join(printed.split())
    assert "under way already" in (await hanse(scene, "ca", "rotate"))[1]

    assert "there is no hub" in (await hanse(scene, "ca", "replace", code=2))[1]
    await scene.api.create(deployment(scene))
    assert "add --yes" in (await hanse(scene, "ca", "replace", code=2))[1]
    status = json.loads((await hanse(scene, "ca", "replace", "--yes", "-o", "json"))[0])
    assert (status["phase"], status["trusted"]) == ("Stable", [leader.authority.pin])
    assert status["caHash"] != first_hash
    assert [(entry["state"], entry["needsTokenAfterLeak"]) for entry in status["clusters"]] == [
        ("Unconfirmed", False)
    ]
    assert (await hanse(scene, "ca", "status"))[0].endswith(
        f"hanse join --ca-hash {status['caHash']} --apply\n"
    )
    assert (await hanse(scene, "token", "list", "-o", "json"))[0].strip() == "[]"
