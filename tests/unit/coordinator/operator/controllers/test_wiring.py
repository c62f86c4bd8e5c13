"""What the reconcilers tell edges, aggregators and listeners, and when."""

import asyncio
import dataclasses
import io
import zipfile

import pytest

from coordinator.aggregator import hub_messages
from coordinator.operator import config
from coordinator.operator.aggregators import aggregator_workloads, exports, index_fetches
from coordinator.operator.controllers import work_queue
from coordinator.operator.planning import snapshot
from coordinator.operator.storage import (
    app_store,
    cluster_objects,
    finished_records,
    previous_logs,
    record_expiry,
)
from federation.api import training as training_api
from federation.apps import fetch_progress, lock
from federation.kube import errors, stores
from federation.runtime import interface as runtimes
from federation.runtime import pods
from tests.fakes import controller_scene, resources
from tests.fakes.controller_scene import DONE, KEY, Scene
from tests.unit.coordinator.operator.controllers.ended_trainings import TRACKED, end_export, finish
from tests.unit.coordinator.operator.controllers.played_peers import PLAYED, dials, succeeded

pytestmark = [pytest.mark.asyncio, pytest.mark.looptime]
scene = controller_scene.scene

FAILED = dataclasses.replace(DONE, succeeded=False, reason="QuorumLost")
THEN = "2026-01-01T00:00:00Z"
BLOCKED = {"type": "Blocked", "status": "True", "reason": "LinkLost", "lastTransitionTime": THEN}
WAITS = {"phase": "Waiting", "conditions": [BLOCKED]}
COMPLETED = PLAYED | {
    "phase": "Completed",
    "conditions": [BLOCKED | {"type": "Completed", "reason": "AllRoundsDone"}],
}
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
    await scene.apply(model={"keepRounds": 3})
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


async def reconcile_changes(scene: Scene) -> None:
    """Run passes without the timers, which would hide a missing notification."""
    await scene.fill_caches()
    for _ in range(3):
        await scene.controller.reconcile()


async def test_an_edge_has_the_training_while_its_labels_match() -> None:
    scene = Scene()
    await scene.cluster("zurich")
    await scene.training(clusters={"minimum": 1, "selector": {"matchLabels": {"tier": "a"}}})
    for tier in "bab":
        await scene.cluster("zurich", labels={"tier": tier})
        await reconcile_changes(scene)
        assert bool(scene.edges.wanted.get("zurich")) == (tier == "a")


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


def edit_during(scene: Scene, verb: str, kind: str, edit) -> None:
    """Await `edit` during the next such request, and let the watch report it before the request ends."""
    edits = [edit]

    async def before(*request: object) -> None:
        if request[:2] == (verb, kind) and edits:
            await edits.pop()()
            await asyncio.sleep(0.1)

    scene.store.before = before


async def test_a_training_that_is_deleted_before_its_plan_leaves_nothing(scene: Scene) -> None:
    edit_during(scene, "get", "ConfigMap", lambda: scene.store.delete(*KEY))
    await scene.apply()
    assert (scene.runtime.starts, scene.apps.resolved, scene.apps.forgotten) == (0, set(), ["uid-3"])


@pytest.mark.parametrize("scene", [{"hub_namespace": "hanse-system"}], indirect=True)
async def test_a_training_that_is_deleted_while_it_is_queued_leaves_no_record(scene: Scene) -> None:
    edit_during(scene, "get", "ConfigMap", lambda: scene.store.delete(*KEY))
    for name in ("a-first", KEY.name):
        await scene.training(name)
        await scene.store.replace_status(KEY.kind, name, KEY.namespace, PLAYED | WAITS)
    await scene.settle()
    written = [change.object for change in scene.changes if change.object["kind"] == "ConfigMap"]
    assert written and KEY.name not in str(written)


async def test_edges_wait_for_the_plan_with_a_replaced_aggregator() -> None:
    scene = Scene()
    await scene.cluster("budapest")
    await scene.cluster("zurich")
    await scene.training()
    await scene.store.replace_status(*KEY, PLAYED)
    await scene.fill_caches()
    assert await scene.controller.reconcile() == scene.now
    assert (scene.runtime.starts, scene.edges.released) == (1, False)
    await scene.controller.reconcile()
    assert scene.edges.wanted["zurich"]


async def expire_completed_training(scene: Scene) -> stores.Key:
    """Return the key of the record that remains."""
    await scene.apply(ttlSecondsAfterFinished=0)
    await finish(scene)
    assert await stores.find(scene.store, *KEY) is None
    return finished_records.key_of(KEY.namespace, KEY.name)


async def test_a_record_stays_while_a_gitops_tool_creates_its_training_between_the_sweeps(
    scene: Scene,
) -> None:
    await expire_completed_training(scene)
    for _ in range(2):
        await record_expiry.sweep(scene.store, scene.now)
        await scene.apply(ttlSecondsAfterFinished=0)
        scene.now += record_expiry.KEPT_SECONDS
    assert scene.runtime.starts == 1


async def test_a_deleted_try_with_another_spec_leaves_the_record(scene: Scene) -> None:
    record = await expire_completed_training(scene)
    await scene.apply(clusters={"minimum": 1})
    await scene.store.delete(*KEY)
    await scene.settle()
    assert await stores.find(scene.store, *record)


@RETRIES
@pytest.mark.parametrize("is_retry", [False, True], ids=["recorded status", "retry"])
async def test_a_conflict_delays_the_next_write(scene: Scene, is_retry: bool) -> None:
    if is_retry:
        await scene.apply()
        await finish(scene, FAILED)
    else:
        await expire_completed_training(scene)
    writes = []

    async def before(verb: str, kind: str, *arguments) -> None:
        if (verb, kind) == ("replace_status", KEY.kind) and arguments[2].get("phase") != "Failed":
            writes.append(asyncio.get_running_loop().time())
            if len(writes) < 5:
                raise errors.Conflict("changed")

    scene.store.before = before
    await scene.apply(retry=1)
    await asyncio.sleep(10 * work_queue.CONFLICT_SECONDS)
    assert writes[4] - writes[3] == pytest.approx(work_queue.CONFLICT_SECONDS, rel=0.1)


@pytest.mark.parametrize("scene", [{"finished_kept": 0}], indirect=True)
async def test_a_restored_status_without_its_time_does_not_stop_the_hub(scene: Scene) -> None:
    await scene.training()
    await scene.store.replace_status(*KEY, COMPLETED)
    await scene.settle()
    assert await stores.find(scene.store, *KEY) is None
    await scene.apply("next")
    assert scene.runtime.starts == 1


async def test_the_hub_fetches_wheels_until_their_training_is_deleted(tmp_path) -> None:
    with zipfile.ZipFile(archive := io.BytesIO(), "w") as files:
        files.writestr(lock.FILE, "")
        files.writestr("pyproject.toml", "")
    (tmp_path / f"{'9f' * 32}.fab").write_bytes(archive.getvalue())
    settings = config.KubernetesConfig(package_indexes=[{"url": "https://index.example/simple"}])
    scene = Scene(
        build_fetches=lambda hub: index_fetches.IndexFetches(
            hub.store, hub.runtime, settings, app_store.BundleDirectory(tmp_path), lambda: hub.now
        )
    )
    store = training_api.PackageStoreStatus(claim="wheels", image="hub:1", processors=("x86_64", "aarch64"))
    scene.apps.app = dataclasses.replace(scene.apps.app, package_store=store)
    claim = cluster_objects.manifest(stores.Key("PersistentVolumeClaim", "wheels", KEY.namespace))
    await scene.store.create(claim | {"spec": {"resources": {"requests": {"storage": "1Gi"}}}})
    work = asyncio.create_task(scene.controller.run(scene.store))
    await scene.cluster("zurich")
    await scene.apply(clusters={"minimum": 1})
    (fetch,) = (name for name in scene.runtime.running if name.startswith(fetch_progress.WORKLOAD_PREFIX))
    await scene.store.delete(*KEY)
    await asyncio.sleep(2 * fetch_progress.READ_SECONDS)
    work.cancel()
    await asyncio.wait({work})
    assert fetch not in scene.runtime.running


@pytest.mark.parametrize("scene", [{"finished_kept": 0}], indirect=True)
@pytest.mark.parametrize("run", [{}, {"originalUid": "other"}], ids=["same run", "another run"])
async def test_the_history_limit_spares_a_training_whose_status_is_restored_meanwhile(
    scene: Scene, run
) -> None:
    edit_during(
        scene, "delete", KEY.kind, lambda: scene.store.replace_status(*KEY, {"phase": "Pending", **run})
    )
    for name in ("a-first", KEY.name):
        await scene.training(name)
        await scene.store.replace_status(KEY.kind, name, KEY.namespace, COMPLETED)
    await scene.settle()
    assert list(map(stores.key_of, (await scene.store.list(KEY.kind)).items)) == [KEY]


async def test_the_first_list_is_whole_even_if_an_edge_joins_during_the_pass() -> None:
    scene = Scene()
    await scene.cluster("zurich")
    for name in ("first", "second"):
        await scene.training(name, clusters={"minimum": 1})
    await scene.fill_caches()

    async def join() -> None:
        await scene.cluster("budapest")
        await scene.fill_caches()

    edit_during(scene, "replace_status", KEY.kind, join)
    await scene.controller.reconcile()
    assert [entry.name for entry in scene.edges.wanted["zurich"]] == ["first", "second"]


@pytest.mark.parametrize("scene", [{"retries": True, "has_durable_runtime": True}], indirect=True)
async def test_a_retry_ignores_the_failed_job_that_a_new_leader_finds(scene: Scene) -> None:
    await scene.apply()
    await finish(scene, FAILED)
    scene.runtime.happened.put_nowait(
        runtimes.Exited(aggregator_workloads.workload_name("uid-3"), 1, None, ())
    )
    await scene.settle()
    await scene.apply(retry=1)
    assert scene.runtime.starts == 2


async def test_each_edge_that_joins_later_gets_the_training(scene: Scene) -> None:
    await scene.apply()
    for name in (f"edge-{number}" for number in range(8)):
        await scene.cluster(name)
        await scene.settle()
        assert scene.edges.wanted[name]
