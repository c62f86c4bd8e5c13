"""What the reconcilers tell edges, aggregators and listeners, and when."""

import asyncio
import dataclasses

import pytest

from coordinator.aggregator import hub_messages
from coordinator.operator.controllers import work_queue
from coordinator.operator.planning import snapshot
from coordinator.operator.storage import cluster_objects, previous_logs
from coordinator.operator.trainings import aggregator_workloads, exports
from federation.kube import errors, stores
from federation.runtime import interface as runtimes
from federation.runtime import pods
from tests.fakes import controller_scene, resources
from tests.fakes.controller_scene import DONE, KEY, Scene
from tests.unit.coordinator.operator.controllers.test_controller import PLAYED, dials, succeeded
from tests.unit.coordinator.operator.controllers.test_ttl_controller import TRACKED, end_export, finish

pytestmark = [pytest.mark.asyncio, pytest.mark.looptime]
scene = controller_scene.scene

FAILED = dataclasses.replace(DONE, succeeded=False, reason="QuorumLost")
THEN = "2026-01-01T00:00:00Z"
BLOCKED = {"type": "Blocked", "status": "True", "reason": "LinkLost", "lastTransitionTime": THEN}
WAITS = {"phase": "Waiting", "conditions": [BLOCKED]}
RETRIES = pytest.mark.parametrize("scene", [{"retries": True}], indirect=True)


def refuse(scene: Scene, verb: str, kind: str, error: Exception) -> list[Exception]:
    """Let these requests fail until the returned list is cleared."""
    faults = [error]

    async def before(*request: object) -> None:
        if request[:2] == (verb, kind) and faults:
            raise faults[0]

    scene.store.before = before
    return faults


@pytest.mark.parametrize(
    ("status", "spec", "holds"),
    [
        (PLAYED, {}, True),
        (PLAYED, {"stop": True}, True),
        (PLAYED | WAITS, {}, True),
        (PLAYED | {"phase": "Preparing"}, {}, False),
        (WAITS, {}, False),
    ],
)
async def test_a_new_leader_tells_no_edge_before_a_running_aggregator_is_back(status, spec, holds) -> None:
    """An assignment without the aggregator's address would interrupt its clients."""
    async with succeeded(status, **spec) as scene:
        assert (scene.edges.released, bool(scene.edges.wanted)) == (not holds, not holds)
        await dials(scene)
        assert scene.edges.released and scene.edges.wanted["zurich"]


async def test_no_aggregator_is_denied_while_a_training_cannot_be_read() -> None:
    scene = Scene()
    await scene.training()
    await scene.fill_caches()
    faults = refuse(scene, "get", "ConfigMap", errors.Unreachable("no answer"))
    await scene.controller.reconcile()
    assert scene.edges.released and not scene.edges.all_expected
    faults.clear()
    scene.now += work_queue.RETRY_SECONDS
    await scene.controller.reconcile()
    assert scene.edges.all_expected


async def test_edges_keep_a_training_until_its_end_is_written() -> None:
    scene = Scene()
    await scene.cluster("zurich")
    await scene.training(clusters={"minimum": 1})
    await scene.fill_caches()
    await scene.controller.reconcile()
    refuse(scene, "replace_status", KEY.kind, errors.Conflict("changed"))
    scene.edges.aggregator = snapshot.Aggregator(progress=hub_messages.Progress(round=3, finished=DONE))
    scene.controller.notify()
    assert await scene.controller.reconcile() == scene.now + work_queue.CONFLICT_SECONDS
    assert scene.edges.wanted["zurich"]


async def test_the_order_of_planning_gives_no_training_the_only_slot() -> None:
    scene = Scene()
    await scene.cluster("zurich", maximum_trainings=1)
    for name in ("z-older", "a-newer"):
        scene.now += 60
        await scene.training(name, clusters={"minimum": 1})
    await scene.fill_caches()
    await scene.controller.reconcile()
    assert [entry.name for entry in scene.edges.wanted["zurich"] if not entry.on_hold] == ["z-older"]


async def test_an_aggregator_learns_which_models_another_training_starts_from(scene: Scene) -> None:
    await scene.apply()
    url = f"pvc://models/{KEY.namespace}/{KEY.name}/7"
    await scene.apply("tuned", suspend=True, model={"from": {"url": url}})
    assert scene.edges.protected_models["uid-3"] == {"7"}


async def test_each_expelled_cluster_stays_revoked_until_it_is_accepted(scene: Scene) -> None:
    revoked = []
    for name, acceptance in (("zurich", "Expelled"), ("budapest", "Expelled"), ("zurich", "Accepted")):
        await scene.cluster(name, acceptance)
        await scene.settle()
        revoked.append(scene.revoked.clusters)
    assert revoked == [{"zurich"}, {"zurich", "budapest"}, {"budapest"}]


async def test_each_edge_whose_labels_begin_to_match_gets_the_training(scene: Scene) -> None:
    names = [f"edge-{number}" for number in range(6)]
    for name in names:
        await scene.cluster(name)
    await scene.apply(clusters={"minimum": 1, "selector": {"matchLabels": {"tier": "a"}}})
    for name in names:
        await scene.cluster(name, labels={"tier": "a"})
        await scene.settle()
        assert scene.edges.wanted[name]


async def test_a_missed_deletion_releases_the_journal_the_app_and_the_export(scene: Scene) -> None:
    """After a gap of the watch, another object has the name."""
    await scene.apply(**TRACKED)
    scene.edges.aggregator = snapshot.Aggregator(progress=hub_messages.Progress(round=3))
    await scene.notify()
    assert exports.workload_name("uid-3") in scene.runtime.running
    other = resources.training(KEY.name, KEY.namespace, **controller_scene.SPEC, suspend=True)
    other["metadata"] |= {"uid": "other", "generation": 1, "resourceVersion": "9999"}
    scene.controller.observe(stores.Change("ADDED", other))
    await asyncio.sleep(2)
    assert list(scene.runtime.running) == [aggregator_workloads.cleanup_name("uid-3")]
    assert scene.apps.forgotten == ["uid-3"]


@RETRIES
async def test_a_retry_waits_for_the_end_of_the_last_aggregator(scene: Scene) -> None:
    await scene.apply()
    scene.runtime.keeps = runtimes.RuntimeUnavailable("its node does not answer")
    await finish(scene, FAILED)
    await scene.apply(retry=1)
    assert (await scene.status())["phase"] == "Failed"


@RETRIES
async def test_the_end_of_a_retry_is_exported_too(scene: Scene) -> None:
    await scene.apply(**TRACKED)
    await finish(scene, FAILED)
    await end_export(scene, "Logged")
    await scene.apply(**TRACKED, retry=1)
    await end_export(scene, "Logged")
    await finish(scene)
    assert exports.workload_name("uid-3") in scene.runtime.running


async def test_the_log_of_the_run_before_goes_with_the_ttl(scene: Scene) -> None:
    await scene.apply(retrainPolicy="OnChange")
    await finish(scene)
    log = stores.Key("ConfigMap", pods.log_name(aggregator_workloads.workload_name("uid-3")), KEY.namespace)
    await scene.store.create(cluster_objects.manifest(log) | {"binaryData": {pods.LOG_KEY: "/w=="}})
    await scene.apply(retrainPolicy="OnChange", clusters={"minimum": 1}, ttlSecondsAfterFinished=0)
    assert await previous_logs.read(scene.store, KEY.namespace, KEY.name) == "\ufffd"
    await finish(scene)
    assert not await previous_logs.read(scene.store, KEY.namespace, KEY.name)


async def test_the_ttl_deletes_a_training_whose_app_is_gone(scene: Scene) -> None:
    await scene.apply(ttlSecondsAfterFinished=60)
    await finish(scene)
    scene.apps.app = snapshot.Problem("AppNotFound", "It is gone.")
    scene.now += 61
    await scene.notify()
    assert await stores.find(scene.store, *KEY) is None


async def test_a_running_training_costs_no_reconcile_without_a_change(scene: Scene) -> None:
    await scene.apply()
    passes = scene.controller.passes
    await asyncio.sleep(2 * work_queue.RETRY_SECONDS)
    assert scene.controller.passes == passes
