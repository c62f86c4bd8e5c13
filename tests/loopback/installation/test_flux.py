"""Flux applies the example repository on a real API server, and reports the end of its training."""

from __future__ import annotations

import asyncio
import pathlib
import shutil
from typing import Any

import pytest
import yaml

from coordinator.aggregator import final_report
from coordinator.operator.aggregators import aggregator_workloads
from federation.wire import hanse_pb2 as pb
from tests.fakes import flux, foreign_kinds, kubelet, kubernetes_hub, resources, waiting
from tests.loopback.installation import gitops_steps as gitops

BUILD_SECONDS = 3600
"""How long the first run may build Flux's program."""

pytestmark = [
    pytest.mark.controlplane, pytest.mark.asyncio, pytest.mark.full, pytest.mark.timeout(BUILD_SECONDS),
]  # fmt: skip

scene = kubernetes_hub.scene
NAME, SERVICE = "trainings", "heart-risk"


async def ready(scene: kubernetes_hub.Scene, status: str, revision: str) -> dict[str, Any]:
    """Wait until the Kustomization's condition Ready has this status for this revision."""
    kind = await scene.api.kind("Kustomization", "kustomize.toolkit.fluxcd.io/v1")

    async def found() -> dict[str, Any] | None:
        stored = (await scene.api.get(kind, NAME, flux.NAMESPACE)).get("status") or {}
        conditions = {condition["type"]: condition for condition in stored.get("conditions") or ()}
        now: dict[str, Any] = conditions.get("Ready") or {}
        is_current = revision in (stored.get("lastAttemptedRevision"), stored.get("lastAppliedRevision"))
        return now if is_current and now.get("status") == status else None

    result: dict[str, Any] = await waiting.until_answer(found)
    return result


async def pods_answer(scene: kubernetes_hub.Scene) -> None:
    """Report what the controller of Deployments does once the pods of the service are ready."""

    async def deployed() -> dict[str, Any] | None:
        deployments = (await scene.api.list("Deployment", scene.namespace)).items
        # The hub sets the replicas in a second step, which gives the Deployment another generation.
        return next((deployment for deployment in deployments if deployment["spec"]["replicas"] == 2), None)

    deployment = await waiting.until_answer(deployed)
    counts = dict.fromkeys(("replicas", "updatedReplicas", "readyReplicas", "availableReplicas"), 2)
    status = {"observedGeneration": deployment["metadata"]["generation"], **counts}
    await scene.api.replace_status("Deployment", SERVICE, scene.namespace, status)


@pytest.mark.promise(
    "Flux reports a training as ready when its model is in service, and as failed if it fails"
)
async def test_ready_follows_the_training(scene: kubernetes_hub.Scene, tmp_path: pathlib.Path) -> None:
    """With `wait: true`, as manifests/gitops/flux says. The next commit trains again, and that fails."""
    await asyncio.to_thread(foreign_kinds.apply, scene.plane, foreign_kinds.FLUX)
    files, archives = tmp_path / "repository", tmp_path / "archives"
    archives.mkdir()
    shutil.copytree(gitops.EXAMPLES, files)
    training = files / "hub" / "training.yaml"
    for file in (training, files / "hub" / "app.yaml", files / "hub" / "service.yaml"):
        gitops.change(file, "namespace: cardiology", f"namespace: {scene.namespace}")
    gitops.change(training, "dataset: heart-disease", "dataset: heart")
    gitops.change(training, "minimum: 3", "minimum: 1")
    await scene.api.apply(resources.namespace(flux.NAMESPACE))
    source, kustomization = yaml.safe_load_all((files / "flux" / "trainings.yaml").read_text())
    kustomization["spec"] |= {"wait": True, "timeout": "1h"}
    for document in (source, kustomization):
        await scene.api.apply(document)

    await scene.member()
    scene.start("a")
    leader = await scene.leader("a")
    with flux.served(archives) as url:
        repository = flux.Repository(files, archives, url)
        async with (
            flux.running(scene.plane, tmp_path / "flux.log"),
            scene.agent(leader) as agent,
            kubelet.Kubelet(scene.api, scene.namespace) as node,
        ):
            beating = asyncio.create_task(kubernetes_hub.beat(agent))
            revision = await repository.commit(scene.api, NAME)
            first = await agent.assignment()
            await agent.report(first.uid, pb.ASSIGNMENT_STATE_RUNNING)
            await ready(scene, "Unknown", revision)
            await gitops.complete(scene, node, first.uid, 20)
            await pods_answer(scene)
            await ready(scene, "True", revision)

            gitops.change(training, "num-server-rounds: 20", "num-server-rounds: 30")
            revision = await repository.commit(scene.api, NAME)
            while (second := await agent.assignment()).uid == first.uid:
                pass
            await agent.report(second.uid, pb.ASSIGNMENT_STATE_RUNNING)
            await ready(scene, "Unknown", revision)
            failed = final_report.Finished(
                succeeded=False, reason="ServerAppFailed", cause="The ServerApp raised KeyError."
            )
            name = aggregator_workloads.workload_name(second.uid)
            await node.run(name)
            await node.end(name, 1, message=final_report.write(failed))
            message = await ready(scene, "False", revision)
            assert f"FederatedTraining/{scene.namespace}/hospitals" in message["message"]
            beating.cancel()
