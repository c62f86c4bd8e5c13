"""What makes the whole agent decide about a failed training again, and what a retry finds."""

import asyncio
import dataclasses
import datetime as dt

from edge_agent.agent.platforms import process_backend
from federation.wire.messages import assignments
from tests.fakes import agent_link, waiting, wired_edge
from tests.fakes.wired_edge import WiredEdge

hub, edge = agent_link.hub, wired_edge.edge


def fail(training: assignments.Assignment) -> assignments.Assignment:
    return dataclasses.replace(training, on_hold=True, failed=True, aggregator_address="")


async def test_a_failed_training_is_decided_again_only_after_a_change(hub, tmp_path) -> None:
    played_hub, address = hub
    decided: list[str] = []

    class RecordingBackend(process_backend.ProcessBackend):
        poll_seconds = 0.01

        def restrict(self, assignment, decision, eventual):
            decided.append(assignment.uid)
            return decision

    async def wait_for_polls() -> None:
        count = decided.count("held")
        await waiting.until_async(lambda: decided.count("held") > count + 10)

    held = assignments.Assignment("held", "lab", "held", "heart-disease", played_hub.app.digest, on_hold=True)
    old = fail(dataclasses.replace(held, uid="old", name="old"))
    agent = agent_link.RunningAgent(tmp_path, played_hub, address)
    agent.backend_type = RecordingBackend
    async with asyncio.TaskGroup() as group:
        running = group.create_task(agent.run())
        played_hub.want(*map(assignments.to_wire, (old, held)))
        await wait_for_polls()
        decided.clear()
        played_hub.want(*map(assignments.to_wire, (old, held, dataclasses.replace(held, uid="new"))))
        await waiting.until_async(lambda: "new" in decided)
        await wait_for_polls()
        assert "old" not in decided

        agent.allow("Deny")
        while (await played_hub.hear_state("REFUSED")).uid != "old":
            pass
        running.cancel()


async def test_a_retry_gets_its_state_and_a_new_certificate_and_is_audited_once(edge: WiredEdge) -> None:
    ours = edge.training()
    async with edge.running():
        edge.assign(ours)
        first = await edge.start(ours)
        edge.assign(fail(ours))
        await waiting.until_async(
            lambda: edge.list_remains(ours) == ["persistentvolumeclaims", "secrets", "gate"]
        )
        edge.now += dt.timedelta(days=13)
        await edge.settle()
        edge.assign(ours)
        assert (await edge.start(ours)).files["state.key"] == first.files["state.key"]
        await waiting.until_async(lambda: edge.read_route(ours))
        assert any(edge.read_route(ours).credential_directory.iterdir())
    assert [event.training for event in edge.read_audit_log()].count(ours.training) == 1


async def test_a_dormant_training_that_the_hub_withdraws_loses_its_state(edge: WiredEdge) -> None:
    ours = edge.training()
    async with edge.running():
        edge.assign(ours)
        await edge.start(ours)
        edge.assign(fail(ours))
        await waiting.until_async(lambda: "credentials" not in edge.list_remains(ours))
        edge.assign()
        await waiting.until_async(lambda: not edge.list_remains(ours))
