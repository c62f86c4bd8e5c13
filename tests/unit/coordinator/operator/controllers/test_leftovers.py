"""What a deleted training leaves on a hub, and how its claim is named."""

import asyncio
import dataclasses

import pytest

from coordinator.aggregator import final_report, hub_messages
from coordinator.operator import config
from coordinator.operator.aggregators import aggregator_workloads
from coordinator.operator.kube import round_history
from coordinator.operator.planning import snapshot
from coordinator.operator.storage import cluster_objects, journal_claims, previous_logs, unused_apps
from federation.kube import stores
from federation.runtime import pods
from tests.fakes import controller_scene, resources
from tests.fakes.controller_scene import KEY, Scene

pytestmark = [pytest.mark.asyncio, pytest.mark.looptime]
scene = controller_scene.scene


@pytest.mark.parametrize("scene", [{"hub_namespace": "hanse-system"}], indirect=True)
@pytest.mark.parametrize("component", ["app", ""])
async def test_a_packed_app_goes_after_its_last_training(scene: Scene, component: str) -> None:
    """Without the label of `hanse apply`, it stays."""
    app_key = stores.Key("ConfigMap", "packed", KEY.namespace)
    await scene.store.create(cluster_objects.manifest(app_key, component))
    for name in ("first", "second"):
        await scene.apply(name, app={"source": {"configMap": {"name": "packed"}}}, suspend=True)
    remains = []
    for name in ("first", "second"):
        await scene.store.delete(KEY.kind, name, KEY.namespace)
        await asyncio.sleep(unused_apps.GRACE_SECONDS + 1)
        remains.append(await stores.find(scene.store, *app_key) is not None)
    assert remains == [True, not component]


async def test_metrics_and_messages_name_the_claim() -> None:
    settings = config.CoordinatorConfig(state_directory="/state", kubernetes=config.KubernetesConfig())
    trainings = [
        resources.training(name, "heart", **controller_scene.SPEC, model=model)
        for name, model in (("a", {"store": "s3://b"}), ("b", {"store": "pvc://big/x"}), ("idle", {}))
    ]
    disks = {"a": (1, 10), "b": (2, 20)}
    samples = journal_claims.samples(trainings, lambda _, name: disks.get(name), settings)
    assert [(sample.labels[1], sample.value) for sample in samples] == [
        ("big", 2), ("big", 20), ("hanse-models", 1), ("hanse-models", 10),
    ]  # fmt: skip
    full = snapshot.Aggregator(progress=hub_messages.Progress(reason="StorageFull", message="It is full."))
    assert "the PVC heart/big;" in journal_claims.with_claim_named(full, "heart", "big").progress.message


WITH_RECORDS = pytest.mark.parametrize("scene", [{"hub_namespace": "hanse-system"}], indirect=True)
APP = stores.Key("ConfigMap", "packed", KEY.namespace)
OF_THE_APP = {"app": {"source": {"configMap": {"name": APP.name}}}, "suspend": True}


@WITH_RECORDS
async def test_an_app_waits_a_minute_for_its_training_to_return(scene: Scene) -> None:
    """`kubectl replace --force` does that. Other apps, and equal names of other teams, do not count."""
    await scene.store.create(cluster_objects.manifest(APP, "app"))
    await scene.store.apply(resources.training("far", "oncology", **OF_THE_APP))
    await scene.apply("other", suspend=True)
    await scene.apply("without-its-app", app={"source": {"configMap": {"name": "missing"}}}, suspend=True)
    await scene.apply(**OF_THE_APP)
    await asyncio.sleep(1000)
    await scene.store.delete(KEY.kind, "without-its-app", KEY.namespace)
    await scene.store.delete(*KEY)
    await asyncio.sleep(59)
    assert await stores.find(scene.store, *APP) is not None
    await asyncio.sleep(2)
    assert await stores.find(scene.store, *APP) is None


@WITH_RECORDS
async def test_an_app_that_is_packed_again_at_the_last_moment_stays(scene: Scene) -> None:
    async def pack_again(verb: str, *key: object) -> None:
        if (verb, *key) == ("get", *APP):
            await scene.store.delete(*APP)
            await scene.store.create(cluster_objects.manifest(APP, "app"))

    await scene.store.create(cluster_objects.manifest(APP, "app"))
    await scene.apply(**OF_THE_APP)
    await scene.store.delete(*KEY)
    scene.store.after = pack_again
    await asyncio.sleep(61)
    assert len((await scene.store.list("ConfigMap", KEY.namespace)).items) == 1


async def end(scene: Scene, finished: final_report.Finished = controller_scene.DONE) -> None:
    progress = hub_messages.Progress(round=3, round_started_at=scene.now, finished=finished)
    scene.edges.aggregator = snapshot.Aggregator(progress=progress)
    await scene.notify()


def tidies(scene: Scene) -> bool:
    return any(name.startswith(aggregator_workloads.CLEANUP_PREFIX) for name in scene.runtime.running)


FAILED = final_report.build("QuorumLost", "Too few.")


@pytest.mark.parametrize(
    ("scene", "finished", "has_journal"),
    [
        ({}, FAILED, True),
        ({}, controller_scene.DONE, False),
        ({"claim": "models"}, controller_scene.DONE, True),
    ],
    indirect=["scene"],
)
async def test_a_journal_goes_with_its_training_and_not_before(
    scene: Scene, finished: final_report.Finished, has_journal: bool
) -> None:
    await scene.apply()
    await end(scene, finished)
    scene.now += 90 * 86_400
    await scene.notify()
    assert not tidies(scene)
    await scene.store.delete(*KEY)
    await scene.settle()
    assert tidies(scene) is has_journal


@pytest.mark.parametrize("scene", [{"claim": "models"}], indirect=True)
async def test_a_training_that_was_only_recalled_has_no_journal(scene: Scene) -> None:
    await scene.apply(ttlSecondsAfterFinished=0)
    await end(scene)
    scene.runtime.end(aggregator_workloads.cleanup_name("uid-3"), 0)
    scene.now += 10
    await scene.apply()
    await scene.store.delete(*KEY)
    await scene.settle()
    assert not tidies(scene)


@pytest.mark.parametrize("change", [{"ttlSecondsAfterFinished": 0}, {"clusters": {"minimum": 1}}])
async def test_log_and_history_of_a_run_go_when_its_object_stays(scene: Scene, change: dict) -> None:
    await scene.apply(retrainPolicy="OnChange")
    await end(scene)
    names = [pods.log_name(aggregator_workloads.workload_name("uid-3"))]
    names += [round_history.part_name("uid-3", number) for number in (0, 1)]
    keys = [stores.Key("ConfigMap", name, KEY.namespace) for name in names]
    for key in keys:
        await scene.store.create(cluster_objects.manifest(key))
    await scene.apply(retrainPolicy="OnChange", **change)
    assert [await stores.find(scene.store, *key) for key in keys] == [None] * 3
    assert await stores.find(scene.store, *KEY) is not None


@pytest.mark.parametrize("scene", [{"retries": True}], indirect=True)
async def test_an_edit_after_a_failure_keeps_the_log_and_says_what_it_deletes(scene: Scene) -> None:
    await scene.apply(retrainPolicy="OnChange")
    await end(scene, dataclasses.replace(controller_scene.DONE, succeeded=False, reason="QuorumLost"))
    log = stores.Key("ConfigMap", pods.log_name(aggregator_workloads.workload_name("uid-3")), KEY.namespace)
    await scene.store.create(cluster_objects.manifest(log) | {"data": {pods.LOG_KEY: "KeyError: age\n"}})
    scene.edges.aggregator = snapshot.Aggregator()
    await scene.apply(retrainPolicy="OnChange", dataset="another")
    assert (await scene.status())["run"]["number"] == 2
    assert await previous_logs.read(scene.store, KEY.namespace, KEY.name) == "KeyError: age\n"
    assert scene.events().count("FailedRunDeleted") == 1


@pytest.mark.parametrize("scene", [{"retries": True}], indirect=True)
async def test_the_log_of_a_retry_goes_too_although_another_training_starts_from_it(scene: Scene) -> None:
    await scene.apply("tuned", model={"from": {"training": KEY.name}}, suspend=True)
    scene.edges.without_aggregator = {"uid-3"}
    spec = {"retrainPolicy": "OnChange", "ttlSecondsAfterFinished": 0}
    await scene.apply(**spec)
    await end(scene, FAILED)
    await scene.apply(**spec, retry=1)
    uid = (await scene.store.get(*KEY))["metadata"]["uid"]
    log = stores.Key("ConfigMap", pods.log_name(aggregator_workloads.workload_name(uid)), KEY.namespace)
    await scene.store.create(cluster_objects.manifest(log))
    await end(scene)
    assert (await scene.status())["phase"] == "Completed"
    assert await stores.find(scene.store, *log) is None
