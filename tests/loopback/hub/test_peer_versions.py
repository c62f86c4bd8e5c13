"""A hub admits peers of its own minor version and of the one before it, and says why it refuses others."""

import pathlib
import random

import pytest
import structlog.testing

from coordinator.aggregator import final_report
from coordinator.operator.aggregators import aggregator_state
from edge_agent.agent import hub_link, hub_sender
from federation.api.statuses import conditions
from federation.kube import stores
from federation.system import tasks
from federation.system.version import VERSION
from federation.trust import credentials
from federation.wire import denials
from federation.wire import hanse_pb2 as pb
from federation.wire import hanse_pb2_grpc as pb_grpc
from federation.wire.bandwidth import throttling
from tests.fakes import agent_link, earlier_releases, running_hub, waiting
from tests.fakes.running_hub import Agent, LocalHub, denied

hub, scripted_hub = running_hub.hub, agent_link.hub

MAJOR, MINOR = map(int, VERSION.split(".")[:2])
NEXT = f"{MAJOR}.{MINOR + 1}.0"
PREVIOUS, TOO_OLD = earlier_releases.PREVIOUS_VERSION, earlier_releases.REFUSED_VERSION
ZURICH = stores.Key("EdgeCluster", "zurich", "")


def has_reason(type_: str, reason: str):
    return lambda status: conditions.get(status, type_)["reason"] == reason


@pytest.mark.parametrize(
    "version", [PREVIOUS, PREVIOUS.removesuffix("0") + "7", VERSION, NEXT, f"{MAJOR + 1}.0.0"]
)
async def test_agent_of_a_neighboring_version_is_welcomed(hub: LocalHub, version: str) -> None:
    async with hub.channel(await hub.join("zurich")) as channel:
        welcome = await Agent(channel).hello(agent_version=version)
    assert welcome.version == VERSION


@pytest.mark.promise("The hub refuses an agent that is too old, and its status gives both versions")
@pytest.mark.parametrize("version", [TOO_OLD, "0.2.0"])
async def test_older_agent_is_refused_until_it_is_upgraded(hub: LocalHub, version: str) -> None:
    async with hub.channel(await hub.join("zurich")) as channel:
        agent = Agent(channel)
        await agent.say_hello(agent_version=version)
        assert await denied(agent.read()) is denials.Reason.UNSUPPORTED_PROTOCOL

        cluster = await hub.until(has_reason("Connected", "AgentTooOld"), ZURICH)
        message = conditions.get(cluster, "Connected")["message"]
        assert f"runs Hanse {version}" in message and f"hub's {VERSION}" in message
        assert f"upgrade it to {PREVIOUS}" in message
        assert cluster["agent"]["version"] == version
        assert conditions.get(cluster, "Ready")["reason"] == "AgentTooOld"
        training = await hub.until(
            lambda status: [entry.get("reason") for entry in status["clusters"]] == ["AgentTooOld"]
        )
        assert training["clusters"][0]["message"] == message

        upgraded = Agent(channel)
        await upgraded.hello(agent_version=PREVIOUS)
        await upgraded.offer("heart")
        assert (await upgraded.assignment()).name == "hospitals"
        await hub.until(has_reason("Connected", "SessionOpen"), ZURICH)


@pytest.mark.parametrize("version", ["", "latest", "\x1b[2J" * 5000])
async def test_agent_without_a_readable_version_is_refused(hub: LocalHub, version: str) -> None:
    async with hub.channel(await hub.join("zurich")) as channel:
        agent = Agent(channel)
        await agent.say_hello(agent_version=version)
        assert await denied(agent.read()) is denials.Reason.UNSUPPORTED_PROTOCOL
    cluster = await hub.until(has_reason("Connected", "AgentTooOld"), ZURICH)
    message = conditions.get(cluster, "Connected")["message"]
    assert message.isprintable() and f"upgrade it to {PREVIOUS}" in message


async def test_older_copy_of_a_connected_agent_leaves_the_status_alone(hub: LocalHub) -> None:
    async with hub.channel(await hub.join("zurich")) as channel:
        current, copy = Agent(channel), Agent(channel)
        await current.hello()
        await copy.say_hello("copy", agent_version=TOO_OLD)
        assert await denied(copy.read()) is denials.Reason.UNSUPPORTED_PROTOCOL
        status = (await hub.app.store.get(*ZURICH))["status"]
        assert conditions.is_true({"status": status}, "Connected") and status["agent"]["version"] == VERSION


@pytest.mark.promise("The hub refuses an aggregator that is too old, and continues with a newer one")
@pytest.mark.parametrize(("version", "words"), [(TOO_OLD, f"Hanse {TOO_OLD}"), ("", "reports no version")])
async def test_older_aggregator_is_refused_and_replaced(hub: LocalHub, monkeypatch, version, words) -> None:
    async def greet(channel, reported: str):
        session = pb_grpc.ProgressStub(channel).Session()
        hello = pb.AggregatorHello(
            protocol=pb.ProtocolRange(oldest=1, newest=1), exchange_address="127.0.0.1:9", version=reported
        )
        await session.write(pb.AggregatorMessage(hello=hello))
        return session

    def dial(workload):
        return hub.channel(credentials.CredentialDirectory(pathlib.Path(workload.directory) / "credentials"))

    monkeypatch.setattr(aggregator_state, "NOT_NOW_SECONDS", 0.1)
    async with hub.channel(await hub.join("zurich")) as edge_channel:
        agent = Agent(edge_channel)
        await agent.report((await agent.take_part()).uid, pb.ASSIGNMENT_STATE_PREPARING)
        workload = await hub.aggregator()
        async with dial(workload) as channel:
            assert await denied((await greet(channel, version)).read()) is denials.Reason.UNSUPPORTED_PROTOCOL
        hub.runtime.end(workload.name, final_report.REFUSED)

        blocked = conditions.get(await hub.until(has_reason("Blocked", "OlderAggregator")), "Blocked")
        assert words in blocked["message"] and f"hub's {VERSION} requires {PREVIOUS}" in blocked["message"]
        async with dial(await hub.aggregator()) as channel:
            session = await greet(channel, VERSION)
            assert (await session.read()).welcome.version == VERSION
            await hub.until(lambda status: "OlderAggregator" not in str(status["conditions"]))


async def test_agent_waits_for_an_older_hub_to_be_upgraded(scripted_hub, tmp_path: pathlib.Path) -> None:
    the_hub, address = scripted_hub
    edge = agent_link.RunningAgent(tmp_path, the_hub, address)
    enrollment = await edge.enroll()
    channel = credentials.CredentialDirectory(edge.paths.identity).reloading_channel(
        enrollment.control_address, enrollment.control_server_name, throttle=throttling.UNLIMITED
    )
    link = hub_link.Link(
        channel,
        hub_sender.Sender(),
        agent_version=VERSION,
        rng=random.Random(1),
        on_assignments=lambda *_: None,
    )

    async def upgrade_hub() -> None:
        await waiting.until_async(lambda: any(TOO_OLD in line.get("error", "") for line in lines))
        assert not link.connected
        the_hub.version = PREVIOUS
        await waiting.until_async(lambda: link.connected)

    the_hub.version = TOO_OLD
    with structlog.testing.capture_logs() as lines:
        await tasks.together(link.run(), upgrade_hub())
    await channel.close()
