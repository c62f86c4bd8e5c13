"""Trainings whose objects a tool such as Velero creates again: with new uids, without status and owners."""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator, Sequence

import pytest

from coordinator.aggregator import hub_messages
from coordinator.operator.kube import round_history
from coordinator.operator.planning import run_identity, snapshot
from coordinator.operator.storage import cluster_objects, finished_records, restored_trainings
from federation.kube import stores
from tests.fakes.controller_scene import DONE, KEY, Scene

pytestmark = [pytest.mark.asyncio, pytest.mark.looptime]

HUB, UID = "hanse-system", "uid-3"


async def restore(scene: Scene, backup: Sequence[stores.Object], *, with_status: bool = False) -> None:
    for saved in backup:
        key = stores.key_of(saved)
        await scene.store.create(saved | {"metadata": {"name": key.name, "namespace": key.namespace}})
        if with_status and "status" in saved:
            await scene.store.replace_status(*key, saved["status"])


@contextlib.asynccontextmanager
async def hub(
    first_uid: int, backup: Sequence[stores.Object] = (), *, with_status: bool = False
) -> AsyncIterator[Scene]:
    scene = Scene(hub_namespace=HUB, first_uid=first_uid)
    await scene.cluster("budapest")
    await scene.cluster("zurich")
    await restore(scene, backup, with_status=with_status)
    work = asyncio.create_task(scene.controller.run(scene.store))
    await scene.settle()
    try:
        yield scene
    finally:
        work.cancel()
        await asyncio.wait({work})


async def backup_of(scene: Scene) -> list[stores.Object]:
    return [*(await scene.store.list("ConfigMap")).items, await scene.store.get(*KEY)]


async def train(scene: Scene, *, to_the_end: bool = False) -> list[stores.Object]:
    """Return a backup from the third round, or from after the end."""
    await scene.apply()
    progress = hub_messages.Progress(
        round=3, round_started_at=scene.now, finished=DONE if to_the_end else None
    )
    scene.edges.aggregator = snapshot.Aggregator(address="aggregator:7443", progress=progress)
    await scene.notify()
    part = stores.Key("ConfigMap", round_history.part_name(UID, 0), KEY.namespace)
    await scene.store.create(cluster_objects.manifest(part) | {"binaryData": {round_history.KEY: "AAAA"}})
    return await backup_of(scene)


@pytest.mark.promise("A hub that is restored from a backup continues its trainings")
@pytest.mark.parametrize("with_status", [False, True])
async def test_a_running_training_keeps_its_uid_and_its_history_twice(with_status: bool) -> None:
    async with hub(1) as scene:
        backup = await train(scene)
    for first_uid in (100, 200):
        async with hub(first_uid, backup, with_status=with_status) as scene:
            assert (set(scene.runtime.running), scene.runtime.starts) == ({f"aggregator-{UID}"}, 1)
            assert [assignment.uid for assignment in scene.edges.wanted["zurich"]] == [UID]
            backup = await backup_of(scene)
            new_uid = backup[-1]["metadata"]["uid"]
            (part,) = (await scene.store.list("ConfigMap", KEY.namespace)).items
            assert part["metadata"]["name"] == round_history.part_name(new_uid, 0)
            assert part["metadata"]["ownerReferences"][0]["uid"] == new_uid


async def test_the_first_list_after_a_restore_has_the_training() -> None:
    """A list without it would delete the client's state. The watch has not reported the restored id yet."""
    async with hub(1) as scene:
        backup = await train(scene)
    scene = Scene(hub_namespace=HUB, first_uid=100)
    await scene.cluster("budapest")
    await scene.cluster("zurich")
    await restore(scene, backup)
    await scene.fill_caches()
    while not scene.edges.released:
        await scene.controller.reconcile()
    assert [assignment.uid for assignment in scene.edges.wanted["zurich"]] == [UID]


async def test_a_status_that_is_restored_late_interrupts_nothing() -> None:
    async with hub(1) as scene:
        backup = await train(scene)
    async with hub(100, backup) as scene:
        await scene.store.replace_status(*KEY, backup[-1]["status"])
        await scene.settle()
        assert (set(scene.runtime.running), scene.runtime.starts) == ({f"aggregator-{UID}"}, 1)
        assert (await scene.status())["originalUid"] == UID


async def test_a_deleted_training_leaves_no_record_and_can_be_restored_into_the_same_hub() -> None:
    async with hub(1) as scene:
        backup = await train(scene, to_the_end=True)
        await scene.store.delete(*KEY)
        await scene.store.delete("ConfigMap", round_history.part_name(UID, 0), KEY.namespace)
        await scene.settle()
        assert not (await scene.store.list("ConfigMap")).items
        await restore(scene, backup)
        await scene.apply(ttlSecondsAfterFinished=3600)
        await scene.apply(ttlSecondsAfterFinished=7200)
        status = await scene.status()
        assert (status["phase"], status["observedGeneration"], scene.runtime.starts) == ("Completed", 3, 1)


async def test_another_training_of_the_name_does_not_get_the_uid() -> None:
    async with hub(1) as scene:
        *config_maps, _ = await train(scene)
    async with hub(100, config_maps) as scene:
        await scene.apply(strategy={"name": "FedAvg", "rounds": 7})
        assert "originalUid" not in await scene.status()


async def test_a_record_in_a_teams_namespace_does_not_choose_the_uid() -> None:
    async with hub(1) as scene:
        backup = await train(scene, to_the_end=True)
    (record,) = (saved for saved in backup if saved["metadata"]["name"].startswith(finished_records.PREFIX))
    content = json.loads(record["data"][finished_records.KEY])
    content["status"]["originalUid"] = "of-another-team"
    record["data"][finished_records.KEY] = json.dumps(content)
    async with hub(100, [record, backup[-1]]) as scene:
        status = await scene.status()
        assert (status["phase"], status.get("originalUid")) == ("Completed", None)


async def test_a_restored_training_is_deleted_after_its_ttl() -> None:
    """Its run has the original's id, and its object has another uid."""
    async with hub(1) as scene:
        backup = await train(scene, to_the_end=True)
    async with hub(100, backup) as scene:
        assert (await scene.status())["originalUid"] == UID
        scene.now += 7200
        await scene.apply(ttlSecondsAfterFinished=3600)
        assert await stores.find(scene.store, *KEY) is None


@pytest.mark.parametrize("is_outdated", [False, True])
async def test_a_new_leader_requests_only_the_outdated_record_of_an_ended_training(is_outdated: bool) -> None:
    async with hub(1) as scene:
        await train(scene, to_the_end=True)
    (record,) = (await scene.store.list("ConfigMap", HUB)).items
    key, requests, get = stores.key_of(record), [], scene.store.get
    if is_outdated:
        await scene.store.patch(*key, {"data": {"status": "{}"}})

    async def count(*arguments: str) -> stores.Object:
        requests.append(arguments)
        return await get(*arguments)

    run = run_identity.read_run(await get(*KEY))
    scene.store.get = count
    records = restored_trainings.Records(scene.store, HUB)

    assert await records.reconcile(run) is None and records.is_current(run)
    assert bool(requests) == is_outdated
    assert json.loads((await get(*key))["data"]["status"])["phase"] == "Completed"
