"""Edges reach a hub through a real proxy that lets only the hub's host name pass as the TLS server name."""

import asyncio
import contextlib
import pathlib
from collections.abc import Iterator

import pytest

from coordinator.operator.sni_router import envoy, files
from edge_agent.agent import credentials as agent_credentials
from federation.system import operating_system
from federation.trust import credentials, name_filters
from federation.wire.bandwidth import throttling
from federation.wire.network import addresses
from tests.fakes import exchange, gated_edge, routers, running_hub
from tests.loopback.network import door_scene

import grpc.aio  # isort: skip  # after federation.trust

port, scene = door_scene.port, door_scene.scene
federation, edge = exchange.federation, gated_edge.edge

CONTROL = "coordinator.hanse.local"


@pytest.fixture(autouse=True)
def _probes_are_repeated_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(name_filters, "RETRY_SECONDS", 0.0)


@contextlib.contextmanager
def behind_filter(scene: door_scene.Scene, refusal: routers.Refusal, hub_address: str = "") -> Iterator[str]:
    _, hub_port = addresses.split(hub_address or scene.door_address)
    with routers.name_filter(scene.directory, hub_port, refusal) as scene.door_address:
        yield scene.door_address


async def greet(channel: grpc.aio.Channel) -> None:
    agent = running_hub.Agent(channel)
    await agent.hello()
    agent.call.cancel()


@pytest.mark.asyncio
@pytest.mark.promise("An edge needs only the hub's host name in a firewall, a Route or an Ingress")
@pytest.mark.parametrize(
    "refusal",
    [
        routers.Refusal.CLOSES,
        routers.Refusal.ANSWERS,
        pytest.param(routers.Refusal.DROPS, marks=pytest.mark.full),  # it waits for two probes
    ],
    ids=lambda refusal: refusal.name,
)
async def test_an_agent_joins_and_opens_its_session(
    scene: door_scene.Scene, refusal: routers.Refusal
) -> None:
    with behind_filter(scene, refusal) as address:
        _, identity = await scene.join()
        reloading = identity.reloading_channel(address, CONTROL, throttle=throttling.UNLIMITED)
        async with reloading.use() as channel:
            await greet(channel)
        await reloading.close()
        assert await agent_credentials.diagnose_connection(address, identity.path) == ""


@pytest.mark.asyncio
async def test_the_proxy_refuses_a_direct_channel_and_the_outer_connection_admits_no_stranger(
    scene: door_scene.Scene,
) -> None:
    with behind_filter(scene, routers.Refusal.CLOSES) as address:
        _, identity = await scene.join()
        relay = await name_filters.find_relay(address, CONTROL, throttle=throttling.UNLIMITED)
        assert pathlib.Path(relay.removeprefix("unix:")).parent.stat().st_mode & 0o077 == 0
        for channel in (
            identity.channel(address, CONTROL),
            credentials.channel_to_authority(relay, CONTROL, identity.read().bundle_pem),
            identity.channel(relay, "labs.cardiology.aggregator.hanse.local"),  # the coordinator answers
        ):
            async with channel:
                with pytest.raises(grpc.aio.AioRpcError, match="UNAVAILABLE"):
                    await channel.unary_unary("/any/Method")(b"")


@pytest.mark.asyncio
async def test_a_wrapped_session_outlasts_new_routes(scene: door_scene.Scene) -> None:
    with behind_filter(scene, routers.Refusal.CLOSES) as address:
        _, identity = await scene.join()
        relay = await name_filters.find_relay(address, CONTROL, throttle=throttling.UNLIMITED)
        async with identity.channel(relay, CONTROL) as control:
            agent = running_hub.Agent(control)
            await agent.hello()
            await agent.offer("heart")
            for name in door_scene.NAMES[:2]:
                channel, call = await scene.aggregate(name)
                await agent.assignment(lambda entry, name=name: entry.name == name and entry.same_address)
                async with identity.channel(relay, f"{name}.cardiology.aggregator.hanse.local") as routed:
                    await routed.channel_ready()
                call.cancel()
                await channel.close()
            assert not agent.call.done()


@pytest.mark.asyncio
async def test_without_a_filter_nothing_is_wrapped(scene: door_scene.Scene, port: int) -> None:
    scene.door_address = f"{routers.HOST}:{port}"
    await scene.join()
    assert await name_filters.find_relay(scene.door_address, CONTROL, throttle=throttling.UNLIMITED) == ""


def test_a_gate_trains_through_the_filter_once_its_aggregator_has_a_route(
    edge: gated_edge.GatedEdge, tmp_path: pathlib.Path
) -> None:
    with operating_system.reserved_port() as router_port, operating_system.reserved_port() as closed_port:
        files.prepare(tmp_path)
        listen, nowhere = envoy.Address("127.0.0.1", router_port), envoy.Address("127.0.0.1", closed_port)
        router = files.RouterFiles(tmp_path, listen, aggregator_port=None, own_host=True)
        router.open(CONTROL, nowhere, nowhere)
        with (
            routers.running(tmp_path / envoy.BOOTSTRAP, router_port),
            routers.name_filter(tmp_path, router_port, routers.Refusal.CLOSES) as address,
        ):
            search = name_filters.find_relay(address, exchange.SERVER_NAME, throttle=throttling.UNLIMITED)
            assert asyncio.run(search) == ""
            edge.publish(aggregator_address=address)
            edge.open(hub_address=address)
            edge.client()
            router.set_routes({exchange.SERVER_NAME: edge.federation.address}, is_complete=True)
            edge.train(size_bytes=8_000_000)
