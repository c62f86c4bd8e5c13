"""Jobs in a queue, with the real Job controller. The test plays Kueue; tests/cluster has the real one."""

# ruff: noqa: F811  (the imported fixture is also an argument)

from __future__ import annotations

import pytest

from federation.api.fields import queues
from federation.runtime import interface, jobs, pods, queued_jobs
from tests.fakes import waiting
from tests.fakes.job_runtime import Place, nexts, place  # noqa: F401

pytestmark = pytest.mark.controlplane

QUEUE = {queues.NAME_LABEL: "default"}


async def until(runtime: interface.Runtime, kind: type) -> interface.WorkloadEvent:
    async for event in runtime.events():
        if isinstance(event, kind):
            return event
        assert isinstance(event, interface.Waiting)
    raise AssertionError("the runtime was closed")


async def suspend(place: Place, *, is_suspended: bool) -> None:
    await place.api.patch("Job", "client", place.namespace, {"spec": {"suspend": is_suspended}})


async def test_without_kueue_a_queue_has_no_effect(place: Place) -> None:
    await place.runtime.start(place.workload("client", queue_labels=QUEUE))
    pod = await place.node.run("client")
    assert await nexts(place.runtime, 1) == [interface.Started("client", pod)]


async def test_an_admitted_reservation_is_ready_without_a_node(place: Place) -> None:
    """Kueue's waitForPodsReady reads the Job's count of ready pods."""

    async def is_ready() -> bool:
        return (await place.api.get("Job", "client", place.namespace))["status"].get("ready") == 3

    workload = place.workload("client", queue_labels=QUEUE, reserved_pods=3)
    held = queued_jobs.held(pods.job(pods.owned(workload, "test"), pods.Platform()), workload.pod)
    held["metadata"].setdefault("annotations", {})[queued_jobs.SUBMITTED_ANNOTATION] = "true"
    await place.api.create(held)
    assert (await until(place.runtime, interface.Waiting)).reason == "WaitingForQuota"
    await suspend(place, is_suspended=False)
    await until(place.runtime, interface.Started)
    await waiting.until_answer(is_ready)
    assert not any(
        pod["spec"].get("nodeName") for pod in (await place.api.list("Pod", place.namespace)).items
    )
    await place.runtime.stop("client", 0)
    assert await place.left() == []


async def test_a_job_keeps_waiting_after_a_restart_and_a_preemption_is_no_end(place: Place) -> None:
    """The Job has the label that Kueue adds in a namespace with a default queue."""

    async def has_no_pod() -> bool:
        return not (await place.api.list("Pod", place.namespace)).items

    await place.runtime.start(place.workload("client", labels=QUEUE))
    await place.runtime.close(0)
    runtime = jobs.Jobs(place.api, [place.namespace], owner="test")
    for is_preempted in (True, False):
        assert (await until(runtime, interface.Waiting)).reason == "WaitingForQuota"
        await waiting.until_answer(has_no_pod)
        await suspend(place, is_suspended=False)
        pod = await place.node.run("client")
        assert await until(runtime, interface.Started) == interface.Started("client", pod)
        await suspend(place, is_suspended=is_preempted)
    await place.node.end("client", 3)
    assert await nexts(runtime, 1) == [interface.Exited("client", 3, None)]
    await runtime.close(0)
    assert await place.left() == []
