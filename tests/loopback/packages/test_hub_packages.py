"""A hub with an app that brings packages, on a real API server. The test plays the kubelet and the edge."""

from __future__ import annotations

import asyncio
import base64
import json
import platform
from typing import Any

import pytest

from coordinator.aggregator import final_report
from coordinator.operator.aggregators import aggregator_workloads
from coordinator.operator.storage import package_claims, package_mounts
from federation.apps import bundle, fetch_progress
from federation.apps import lock as locks
from federation.runtime import interface, pods
from tests.fakes import apps, kubelet, kubernetes_hub, wheels
from tests.fakes.kubernetes_hub import Scene
from tests.fakes.waiting import until_answer as until

scene = kubernetes_hub.scene

pytestmark = pytest.mark.controlplane

OTHER = "aarch64" if platform.machine() == "x86_64" else "x86_64"
INDEX = {"url": "https://192.0.2.7/simple", "secret": "login"}


def bring_a_package(scene: Scene) -> locks.Blob:
    package = wheels.package(scene.directory / "blobs", "brought")
    app = apps.write(scene.directory / "bringing")
    (app / locks.FILE).write_bytes(locks.dump(locks.Lock("3.11", locks.MACHINES, (package,))))
    scene.packed = bundle.pack(app)
    return package.wheels[0]


def writers(pod: dict[str, Any]) -> list[str]:
    """Return the images of the containers that can write to the store."""
    return [
        container["image"]
        for container in (*pod.get("initContainers", ()), *pod["containers"])
        for mounts in [
            [mount for mount in container["volumeMounts"] if mount["name"] == package_mounts.VOLUME]
        ]
        if mounts and not max(mounts, key=lambda mount: len(mount["mountPath"])).get("readOnly")
    ]


async def running(scene: Scene, reason: str) -> str:
    async def message() -> str | None:
        condition = await scene.condition("Running", "False")
        return condition["message"] if condition["reason"] == reason else None

    return str(await until(message))


async def test_an_aggregator_without_packages_cannot_write_those_of_others(scene: Scene) -> None:
    async with scene.agent(await scene.with_all("a")) as agent:
        await scene.training()
        await agent.assignment()
        (job,) = await until(scene.jobs)
    pod = job["spec"]["template"]["spec"]
    assert writers(pod) == [] and "initContainers" not in pod
    assert sum("persistentVolumeClaim" in volume for volume in pod["volumes"]) == 1


async def test_the_hub_fetches_a_missing_wheel_in_a_pod_of_its_own_and_reports_it(scene: Scene) -> None:
    wheel = bring_a_package(scene)
    leader = await scene.with_all("a", package_indexes=[INDEX], aggregator_images=["theirs"])
    async with (
        kubelet.Kubelet(scene.api, scene.namespace) as node,
        scene.agent(leader, processor=platform.machine()) as agent,
    ):
        beating = asyncio.create_task(kubernetes_hub.beat(agent))
        await scene.training(server={"image": "theirs"})
        await agent.assignment()
        uid = (await scene.stored())["metadata"]["uid"]
        aggregator, fetch = aggregator_workloads.workload_name(uid), fetch_progress.WORKLOAD_PREFIX + uid
        pod = (await node.pod_of(aggregator))["spec"]
        assert writers(pod) == ["hanse/coordinator"] and len(await scene.jobs()) == 1

        await node.run(aggregator)
        lacks = interface.termination_message(final_report.NOT_NOW, "the hub lacks a wheel")
        await node.end(aggregator, final_report.NO_PACKAGES, message=lacks)
        assert writers((await node.pod_of(fetch))["spec"]) == ["hanse/coordinator"]
        assert "on its index" in await running(scene, "FetchingPackages")
        policy = await scene.api.get("NetworkPolicy", fetch, scene.namespace)
        assert [rule["to"] for rule in policy["spec"]["egress"]] == [[{"ipBlock": {"cidr": "192.0.2.7/32"}}]]
        files = await scene.api.get("Secret", pods.files_name(fetch), scene.namespace)
        assert json.loads(base64.b64decode(files["data"]["order.json"]))["needed"] == [wheel.sha256]

        await node.run(fetch)
        await node.end(
            fetch, 1, message=interface.termination_message("PackagesMissing", "the index lacks it")
        )
        assert await running(scene, "PackagesMissing") == "The index lacks it. The hub tries again."
        beating.cancel()


async def test_the_status_names_the_processors_and_a_service_keeps_its_packages(scene: Scene) -> None:
    wheel = bring_a_package(scene)
    async with scene.agent(await scene.with_all("a"), processor=OTHER) as agent:
        await scene.training()
        await agent.assignment()

        async def has_both() -> bool:
            store = (await scene.stored()).get("status", {}).get("app", {}).get("packageStore", {})
            return bool(store.get("processors") == [platform.machine(), OTHER])

        await until(has_both)
    metadata = {"name": "heart", "namespace": scene.namespace}
    spec = {"model": {"training": "hospitals"}}
    await scene.api.create(
        {"apiVersion": "hanse.dev/v1alpha1", "kind": "ModelService", "metadata": metadata, "spec": spec}
    )
    assert await package_claims.needed(scene.api, scene.namespace) == [wheel.sha256, "service-heart"]
    await scene.api.delete("ModelService", "heart", scene.namespace)
