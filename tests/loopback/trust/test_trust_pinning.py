"""Dialling a hub that is known by the hash of its CA only."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import grpc
import grpc.aio
import pytest

from federation.trust import bundle, pinning
from federation.trust.identity import ClusterIdentity
from federation.wire import hanse_pb2, hanse_pb2_grpc
from tests.fakes import certificates as fakes
from tests.fakes.enrollment_server import HUB, EnrollmentServer, serve


@pytest.fixture
async def hub(tmp_path: Path) -> AsyncIterator[EnrollmentServer]:
    authority = fakes.Authority()
    fake_hub, server = await serve(authority, authority.server(HUB), tmp_path / "hub")
    yield fake_hub
    await server.stop(None)


async def test_the_right_pin_opens_a_channel(hub: EnrollmentServer) -> None:
    """Address and pin are enough; trust domain and server name come out of the pinned CA's certificate."""
    dialled = await pinning.dial(hub.address, hub.authority.pin, trust_domain=None)
    async with dialled.channel as channel:
        reply = await hanse_pb2_grpc.EnrollmentStub(channel).Join(hanse_pb2.JoinRequest(token="t"))
    assert reply.control_server_name == "coordinator.hanse.local"
    assert dialled.trust_domain == "hanse.local"
    bundle.verify_contains(dialled.authority_pem, hub.authority.pin)


@pytest.mark.promise("An edge joins only the hub whose CA hash it was given")
async def test_a_wrong_pin_is_refused_before_anything_is_said(hub: EnrollmentServer) -> None:
    """The error is one sentence with both hashes and the next step; no token left this side."""
    wrong = "sha256:" + "0" * 64
    with pytest.raises(pinning.HubNotTrusted) as caught:
        await pinning.dial(hub.address, wrong, trust_domain=None)
    message = str(caught.value)
    assert wrong in message
    assert hub.authority.pin in message
    assert "compare the hash" in message
    assert "\n" not in message
    assert hub.joining.tokens == []


async def test_who_shows_the_right_ca_without_its_key_gets_no_token(tmp_path: Path) -> None:
    """A server that appends the real CA to its own chain passes the check of the pin, but fails the
    handshake.
    """
    real, imposter = fakes.Authority(), fakes.Authority()
    forged = imposter.server(HUB)
    presented = fakes.Issued(forged.key_pem, forged.chain_pem + real.bundle_pem, imposter.bundle_pem)
    hub, server = await serve(imposter, presented, tmp_path / "imposter")
    dialled = await pinning.dial(hub.address, real.pin, trust_domain=None)
    async with dialled.channel as channel:
        with pytest.raises(grpc.aio.AioRpcError) as caught:
            await hanse_pb2_grpc.EnrollmentStub(channel).Join(hanse_pb2.JoinRequest(token="t"))
    assert caught.value.code() is grpc.StatusCode.UNAVAILABLE
    assert hub.joining.tokens == []
    await server.stop(None)


async def test_a_member_cannot_pose_as_the_hub(tmp_path: Path) -> None:
    """A cluster's certificate of the same CA is for calling, not for serving: no token gets to it."""
    authority = fakes.Authority()
    member = authority.client(ClusterIdentity(fakes.TRUST_DOMAIN, "zurich"))
    hub, server = await serve(authority, member, tmp_path / "member")
    dialled = await pinning.dial(hub.address, authority.pin, trust_domain=None)
    async with dialled.channel as channel:
        with pytest.raises(grpc.aio.AioRpcError):
            await hanse_pb2_grpc.EnrollmentStub(channel).Join(hanse_pb2.JoinRequest(token="t"))
    assert hub.joining.tokens == []
    await server.stop(None)


async def test_nobody_there_is_said_plainly() -> None:
    """A closed port is HubUnreachable, with the address in the sentence."""
    listener = await asyncio.start_server(lambda *_: None, "127.0.0.1", 0)
    host, port = listener.sockets[0].getsockname()
    listener.close()
    await listener.wait_closed()
    with pytest.raises(pinning.HubUnreachable, match=f"{host}:{port}"):
        await pinning.dial(f"{host}:{port}", "sha256:" + "0" * 64, trust_domain=None)


async def test_a_malformed_pin_is_refused_without_dialling() -> None:
    """The address is not even looked at."""
    with pytest.raises(bundle.InvalidPin, match="want sha256: and 64 hexadecimal digits"):
        await pinning.dial("nowhere", "sha256:123", trust_domain=None)
