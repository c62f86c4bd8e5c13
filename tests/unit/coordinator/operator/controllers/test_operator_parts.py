"""The parts of `build_operator` that only a waiting pod, a lost session or another controller needs."""

import asyncio
import contextlib
import dataclasses
import functools
import zipfile
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from coordinator.operator import config
from coordinator.operator.aggregators import index_fetches
from coordinator.operator.planning import snapshot
from coordinator.operator.storage import app_store
from edge_agent.agent import kube_objects
from federation.api import training as training_api
from federation.api.statuses import conditions
from federation.apps import fetch_progress, lock
from federation.kube import errors
from federation.runtime import interface
from tests.fakes import controller_scene
from tests.fakes.controller_scene import KEY, Scene
from tests.fakes.runtime import FakeRuntime

pytestmark = [pytest.mark.asyncio, pytest.mark.looptime]

scene = controller_scene.scene


@contextlib.asynccontextmanager
async def running_training(scene: Scene, **spec) -> AsyncIterator[None]:
    work = asyncio.create_task(scene.controller.run(scene.store))
    try:
        await scene.cluster("zurich")
        await scene.apply(clusters={"minimum": 1}, **spec)
        yield
    finally:
        work.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await work


class RenewingScene(Scene):
    renewals = 0

    async def renew(self, training: snapshot.Training) -> None:
        self.renewals += 1


async def test_an_aggregator_whose_pod_waits_gets_a_new_certificate() -> None:
    scene = RenewingScene()
    async with running_training(scene):
        (name,) = scene.runtime.running
        scene.runtime.happened.put_nowait(interface.Waiting(name, "Unschedulable", "no node has a GPU"))
        await scene.settle()
        scene.now += 120
        await scene.notify()
    assert scene.renewals == 1


async def test_aggregators_may_prune_models_with_keep_rounds_once_the_services_are_listed() -> None:
    """None tells the aggregator to delete nothing."""
    scene = Scene()
    scene.operator.models_in_use.await_services()
    async with running_training(scene, model={"keepRounds": 3}):
        assert list(scene.edges.protected_models.values()) == [None]
        scene.operator.models_in_use.services_listed()
        await scene.settle()
        assert list(scene.edges.protected_models.values()) == [frozenset()]


async def test_a_new_ca_restarts_the_aggregators(scene: Scene) -> None:
    await scene.apply()
    scene.runtime.list = functools.partial(FakeRuntime.list, scene.runtime)  # the scene's lists nothing
    await scene.operator.aggregators.restart_all("the CA has changed")
    await asyncio.sleep(1)
    scene.now += 60
    await scene.notify()
    assert scene.runtime.starts == 2


async def test_a_failed_fetch_of_wheels_is_started_again(tmp_path: Path) -> None:
    with zipfile.ZipFile(tmp_path / f"{'9f' * 32}.fab", "w") as files:
        files.writestr(lock.FILE, "")
        files.writestr("pyproject.toml", "")
    settings = config.KubernetesConfig(package_indexes=[{"url": "https://index.example/simple"}])
    scene = Scene(
        build_fetches=lambda hub: index_fetches.IndexFetches(
            hub.store, hub.runtime, settings, app_store.BundleDirectory(tmp_path), lambda: hub.now
        )
    )
    store = training_api.PackageStoreStatus(claim="wheels", image="hub:1", processors=("x86_64", "aarch64"))
    scene.apps.app = dataclasses.replace(scene.apps.app, package_store=store)
    await scene.store.create(kube_objects.claim({"name": "wheels", "namespace": KEY.namespace}, "1Gi", ""))
    async with running_training(scene):
        (fetch,) = (name for name in scene.runtime.running if name.startswith(fetch_progress.WORKLOAD_PREFIX))
        await scene.died(fetch)
        await scene.notify()
        assert fetch in scene.runtime.running


async def test_a_lost_session_reaches_the_clusters_status_after_a_refused_write(scene: Scene) -> None:
    connected = {"type": "Connected", "status": "True", "reason": "Connected", "message": ""}
    connected["lastTransitionTime"] = "2020-01-01T00:00:00Z"
    await scene.store.replace_status("EdgeCluster", "zurich", "", {"conditions": [connected]})
    await scene.settle()
    refusals = [errors.Unreachable("no answer")]

    async def refuse_once(verb: str, *_: object) -> None:
        if verb.endswith("status") and refusals:
            raise refusals.pop()

    scene.store.before = refuse_once
    scene.edges.lost["zurich"] = scene.now
    scene.now += 600
    scene.controller.notify_cluster("zurich")
    await asyncio.sleep(60)
    assert not refusals
    assert not conditions.is_true(await scene.store.get("EdgeCluster", "zurich"), "Connected")
