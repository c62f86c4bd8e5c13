"""The copies of a private training: what their pods see, their turns, and their events."""

from __future__ import annotations

import asyncio
import dataclasses

import pytest

from edge_agent.agent import client_supervisor
from edge_agent.agent.clients import client_workloads
from edge_agent.agent.owner import owner_files
from edge_agent.agent.platforms import process_backend
from edge_agent.agent.sample_and_aggregate import copy_workloads
from edge_agent.gate import routes
from edge_agent.gate.privacy import notes
from edge_agent.parts import division_files
from edge_agent.policy import decision
from edge_agent.policy.privacy import budget
from federation.api.owner_rules import dataset_privacy
from federation.runtime import interface, pods
from tests.fakes import waiting
from tests.fakes.client_pods import ASSIGNMENT, OFFER, make
from tests.fakes.runtime import FakeRuntime

PRIVACY = dataset_privacy.DatasetPrivacy(record_key="id", parts=3, copies_at_once=2)
ORDER = division_files.PartitionRequest(
    source=copy_workloads.SOURCE, privacy=PRIVACY, secret="of the division"
)


def test_only_the_agents_image_mounts_the_data_set_and_the_secret() -> None:
    copy = copy_workloads.copy_pod(
        make(), OFFER, ORDER, 2, agent_image="agent:1", pass_files={}, state=None, state_key=b"k"
    )
    for workload in (copy, copy_workloads.division_pod(make(), OFFER, ORDER, "agent:1")):
        spec = pods.job(workload)["spec"]["template"]["spec"]
        (order,) = (item for item in pods.dependents(workload, "uid") if "order.json" in item.get("data", ()))
        guarded = {
            volume["name"]
            for volume in spec["volumes"]
            if "configMap" in volume
            or volume.get("secret", {}).get("secretName") == order["metadata"]["name"]
        }
        reached = {
            container["image"]: len(guarded & {mount["name"] for mount in container["volumeMounts"]})
            for container in (*spec["initContainers"], *spec["containers"])
        }
        assert reached == {"agent:1": 2, "client:1": 0}
    assert all("emptyDir" in mount.source for mount in copy.pod.mounts)
    assert list(
        division_files.PartitionRequest.model_validate_json(copy.pod.preparation.files["order.json"]).targets
    ) == [2]


class SlowToStop(FakeRuntime):
    """stuck: the workloads that end only after their event."""

    def __init__(self) -> None:
        super().__init__()
        self.stuck: dict[str, asyncio.Event] = {}

    async def stop(self, name: str, grace_seconds: float) -> None:
        if name in self.stuck:
            await self.stuck[name].wait()
        await super().stop(name, grace_seconds)


@pytest.fixture
async def started(tmp_path, request):
    """Yield a supervisor that has been asked to start a client, its backend, and the client's name."""
    backend = process_backend.ProcessBackend(
        cluster="north",
        paths=client_workloads.AgentPaths(tmp_path),
        runtime=SlowToStop(),
        directory=owner_files.Directory(tmp_path),
        log_path=tmp_path.joinpath,
        log_level="INFO",
        gate_address="127.0.0.1:1",
    )
    offer = dataclasses.replace(
        OFFER, directory=tmp_path, protection=budget.Protection(privacy=PRIVACY, marks=())
    )
    client = await backend.workload("hub", ASSIGNMENT, decision.Allowed("rule"), offer)
    client = dataclasses.replace(client, pod=interface.Pod(queue_labels=getattr(request, "param", {})))
    backend.runtime.running[copy_workloads.name_of(client.name, 2)] = client  # of an earlier agent
    running = []
    copies = client_supervisor.Supervisor(backend, lambda work: running.append(asyncio.create_task(work)))
    running.append(asyncio.create_task(copies.run()))
    await copies.start(client, ASSIGNMENT, offer)
    yield copies, backend, client.name
    for task in running:
        task.cancel()


async def end_division(runtime: FakeRuntime, problem: str = "") -> None:
    name = (await runtime.started.get()).name
    del runtime.running[name]
    summary = division_files.Summary(problem=problem).model_dump_json()
    runtime.happened.put_nowait(interface.Exited(name, int(bool(problem)), None, termination_message=summary))


@pytest.mark.promise("Each copy of an app sees only its own persons, and the hub sees none of its failures")
async def test_copies_take_turns_and_restart_without_an_event(started) -> None:
    copies, backend, name = started
    runtime, events = backend.runtime, copies.events()
    await end_division(runtime)
    assert await anext(events) == interface.Started(name, "3 copies")
    first_turn = {(await runtime.started.get()).name for _ in range(2)}
    assert first_turn == set(runtime.running) == {f"{name}-0", f"{name}-1"}
    runtime.happened.put_nowait(interface.Waiting(f"{name}-0", "Unschedulable", "no room"))
    runtime.end(f"{name}-1", 42, "a person's row")
    assert (await runtime.started.get()).name == f"{name}-1"
    notes.write(routes.locate_state(backend.gate.state_directory, name), notes.TURN, 1)
    assert [(await runtime.started.get()).name] == list(runtime.running) == [f"{name}-2"]
    await copies.stop(name, 5)
    assert await anext(events) == interface.Exited(name, 0, None)
    assert not runtime.running


async def test_a_copy_that_does_not_end_delays_only_its_own_next_turn(started) -> None:
    copies, backend, name = started
    runtime, route = backend.runtime, routes.locate_state(backend.gate.state_directory, name)
    await end_division(runtime)
    assert {(await runtime.started.get()).name for _ in range(2)} == {f"{name}-0", f"{name}-1"}
    runtime.stuck[f"{name}-0"] = has_ended = asyncio.Event()
    for turn, copy in ((1, 2), (0, 1)):
        notes.write(route, notes.TURN, turn)
        assert (await runtime.started.get()).name == f"{name}-{copy}"
    has_ended.set()
    assert (await runtime.started.get()).name == f"{name}-0"
    await copies.stop(name, 5)
    assert not runtime.running


async def test_only_the_owner_reads_why_the_data_cannot_be_divided(started) -> None:
    copies, backend, _ = started
    backend.is_simulated = False
    await end_division(backend.runtime, "anna-muster.pdf is not a CSV or Parquet file")
    ended = await anext(copies.events())
    assert ended.reason == "DatasetUnavailable"
    assert "anna" not in repr(ended)
    assert "anna-muster.pdf" in copies.sentence(OFFER.name)
    assert not backend.runtime.running


@pytest.mark.parametrize("started", [{"kueue.x-k8s.io/queue-name": "night"}], indirect=True)
async def test_copies_run_only_while_their_reservation_has_quota(started) -> None:
    copies, backend, name = started
    runtime, events = backend.runtime, copies.events()
    reservation = await runtime.started.get()
    assert reservation.pod.reserved_pods == 2
    await end_division(runtime)
    for _ in range(2):
        assert await anext(events) == interface.Started(name, "3 copies")
        assert {(await runtime.started.get()).name for _ in range(2)} == {f"{name}-0", f"{name}-1"}
        runtime.happened.put_nowait(interface.Waiting(reservation.name, "WaitingForQuota", "It waits."))
        assert await anext(events) == interface.Waiting(name, "WaitingForQuota", "It waits.")
        await waiting.until_async(lambda: list(runtime.running) == [reservation.name])
        runtime.happened.put_nowait(interface.Started(reservation.name, ""))
    await copies.stop(name, 5)
    assert not runtime.running
