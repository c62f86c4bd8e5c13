"""One address for everything, through a real Envoy: joining, control and three trainings at once, with mutual
TLS from end to end.
"""

import asyncio
import contextlib
import socket
import ssl

import pytest

from coordinator.operator.sni_router import envoy
from federation.trust import credentials, keys, pinning
from federation.wire import hanse_pb2 as pb
from tests.fakes import running_hub, waiting

from federation.wire import hanse_pb2_grpc as pb_grpc  # isort: skip
from tests.loopback.network import door_scene
from tests.loopback.network.door_scene import NAMES, Scene

port = door_scene.port
scene = door_scene.scene

pytestmark = pytest.mark.asyncio


@pytest.mark.skipif(not socket.has_dualstack_ipv6(), reason="this machine has no IPv6")
async def test_the_door_is_open_to_ipv4_and_ipv6(scene: Scene) -> None:
    """The fixture came by IPv4; a cluster may have IPv6 alone."""
    _, writer = await asyncio.open_connection("::1", int(scene.door_address.rpartition(":")[2]))
    writer.close()
    await writer.wait_closed()


async def test_everything_goes_through_one_port(scene: Scene) -> None:
    """An edge knows one address and one pin; the server name leads each call to whom it is meant for."""
    reply, own = await scene.join()
    assert reply.control_address == ""
    channels = []
    async with own.channel(scene.door_address, reply.control_server_name) as control:
        agent = running_hub.Agent(control)
        await agent.hello()
        await agent.offer("heart")
        answers = {}
        for name in NAMES:
            channels.append(await scene.aggregate(name))
            assignment = await agent.assignment(
                lambda entry, name=name: entry.name == name and entry.same_address
            )
            assert assignment.aggregator_address == ""
            assert assignment.image == "hanse/client"
            key = keys.generate()
            issued = await agent.stub.IssueClientCertificate(
                pb.IssueClientCertificateRequest(
                    namespace="cardiology", name=name, dataset="heart", csr_pem=keys.request(key)
                )
            )
            client = credentials.CredentialDirectory(scene.directory / f"client-{name}")
            client.write(keys.to_pem(key), issued.chain_pem, issued.trust_bundle_pem)
            async with client.channel(scene.door_address, assignment.aggregator_server_name) as exchange:
                call = pb_grpc.ExchangeStub(exchange).Session(wait_for_ready=True)
                await call.write(pb.ClientFrames())
                (frame,) = (await call.read()).frames
                answers[name] = (frame.goodbye.reason, frame.goodbye.message)
                call.cancel()
        assert answers == {name: (name, "zurich") for name in NAMES}
        # The session that began before three routes were added is still the same one.
        assert not agent.call.done()
        assert not any(call.done() for _, call in channels)
    for channel, call in channels:
        call.cancel()
        await channel.close()


async def test_what_speaks_no_tls_is_cut(scene: Scene) -> None:
    """The door passes TLS and nothing else."""
    host, _, port = scene.door_address.rpartition(":")
    reader, writer = await asyncio.open_connection(host, int(port))
    writer.write(b"GET / HTTP/1.1\r\nHost: hub\r\n\r\n")
    with contextlib.suppress(ConnectionResetError):
        assert await reader.read() == b""
    writer.close()


@pytest.fixture
def impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    """A door that waits for a second only."""
    monkeypatch.setattr(envoy, "ENROLLING_IDLE_SECONDS", 1)


def hello() -> bytes:
    """The first bytes of a TLS client, which then says no more."""
    outgoing = ssl.MemoryBIO()
    talk = ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), outgoing, server_hostname="anybody.example")
    with contextlib.suppress(ssl.SSLWantReadError):
        talk.do_handshake()
    return outgoing.read()


def wait_until_closed(connections: list[socket.socket]) -> None:
    for connection in connections:
        with contextlib.suppress(ConnectionResetError):
            while connection.recv(4096):
                pass


async def test_who_holds_all_places_and_says_nothing_loses_them(impatient: None, scene: Scene) -> None:
    """Many half-open connections that are never closed keep edges out only for a moment."""
    port = int(scene.door_address.rpartition(":")[2])
    client_hello = hello()
    silent_connections = []
    with contextlib.ExitStack() as flood:

        def take_all_places() -> None:
            for _ in range(2 * envoy.MAXIMUM_ENROLLING):
                connection = flood.enter_context(socket.create_connection(("127.0.0.1", port)))
                connection.sendall(client_hello)
                silent_connections.append(connection)

        async def let_in() -> bool:
            try:
                dialed = await pinning.dial(scene.door_address, scene.hub.authority.pin, trust_domain=None)
            except (pinning.HubUnreachable, pinning.HubNotTrusted):
                return False
            await dialed.channel.close()
            return True

        take_all_places()
        while await let_in():  # on a slow machine the door may have lost patience already
            take_all_places()
        # Places become free one by one, and `let_in` could occupy the only free one during the join.
        await asyncio.to_thread(wait_until_closed, silent_connections)
        while not await let_in():  # noqa: ASYNC110
            await asyncio.sleep(waiting.POLL_SECONDS)
        reply, _ = await scene.join()
    assert reply.control_server_name == "coordinator.hanse.local"
