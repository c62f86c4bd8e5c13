"""An edge whose only way out is an HTTP proxy."""

from __future__ import annotations

import asyncio
import datetime as dt
import ssl
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes

from edge_agent.agent import credentials
from federation.trust import certificates, keys, pinning
from federation.wire import hanse_pb2, hanse_pb2_grpc
from tests.fakes import certificates as fakes
from tests.fakes import enrollment_server, tcp
from tests.fakes.http_proxy import NAME, Proxy


@pytest.fixture
async def hub(tmp_path: Path) -> AsyncIterator[enrollment_server.EnrollmentServer]:
    authority = fakes.Authority()
    fake_hub, server = await enrollment_server.serve(
        authority, authority.server(enrollment_server.HUB), tmp_path / "hub"
    )
    yield fake_hub
    await server.stop(None)


@pytest.fixture
async def proxy(
    hub: enrollment_server.EnrollmentServer, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Proxy]:
    fake_proxy = Proxy(hub.address)
    async with fake_proxy.serving():
        monkeypatch.setenv("HTTPS_PROXY", fake_proxy.url())
        yield fake_proxy


def web_server(name: str, directory: Path) -> ssl.SSLContext:
    """What a server of the web shows, whose authority has this name."""
    key, now = keys.generate(), dt.datetime.now(dt.UTC)
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
    self_signed = x509.CertificateBuilder(
        subject, subject, key.public_key(), 1, now, now + dt.timedelta(hours=1)
    )
    certificate = self_signed.add_extension(x509.BasicConstraints(True, None), True).sign(
        key, hashes.SHA256()
    )
    (directory / "web.pem").write_bytes(keys.to_pem(key) + certificates.to_pem(certificate))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(directory / "web.pem")
    return context


async def hang_up(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    await tcp.close(writer)


async def joined(address: str, pin: str) -> str:
    dialled = await pinning.dial(address, pin, trust_domain=None)
    async with dialled.channel as channel:
        reply = await hanse_pb2_grpc.EnrollmentStub(channel).Join(
            hanse_pb2.JoinRequest(token="t"), timeout=30
        )
    return str(reply.control_server_name)


async def test_an_edge_joins_through_its_proxy(hub: enrollment_server.EnrollmentServer, proxy: Proxy) -> None:
    """The look at the certificates and gRPC both go there; the edge itself does not know the hub's name."""
    assert await joined(NAME, hub.authority.pin) == enrollment_server.HUB.server_name
    assert set(proxy.asked) == {NAME}


@pytest.mark.parametrize("typed", ["me@clinic:p@s/s?w#örd", "me%40clinic:p%40s%2Fs%3Fw%23%C3%B6rd"])
async def test_a_login_may_have_any_character(
    proxy: Proxy, hub: enrollment_server.EnrollmentServer, monkeypatch: pytest.MonkeyPatch, typed: str
) -> None:
    proxy.login = "me@clinic:p@s/s?w#örd"
    monkeypatch.setenv("HTTPS_PROXY", proxy.url(f"{typed}@"))
    assert await joined(NAME, hub.authority.pin) == enrollment_server.HUB.server_name


@pytest.mark.parametrize(
    ("user", "want"), [("", "needs a user and password"), ("me:expired@", "rejects the user or password")]
)
async def test_a_refusal_of_the_proxy_says_what_to_do(
    proxy: Proxy,
    hub: enrollment_server.EnrollmentServer,
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
    user: str,
    want: str,
) -> None:
    """An edge that joins and a member whose password has expired get the same sentence."""
    monkeypatch.setenv("HTTPS_PROXY", proxy.url(user))
    with pytest.raises(pinning.HubUnreachable, match=f"^the proxy .* {want} .*407.*hanse join") as refusal:
        await pinning.dial(NAME, hub.authority.pin, trust_domain=None)
    assert "expired" not in str(refusal.value)
    assert await credentials.diagnose_connection(NAME, tmp_path / "hub") == str(refusal.value)


async def test_a_proxy_that_inspects_tls_is_recognised(
    proxy: Proxy, hub: enrollment_server.EnrollmentServer, tmp_path: Path
) -> None:
    """The proxy presents a certificate of another CA, which names no federation."""
    inspector = web_server("Example Hospital Inspection", tmp_path)
    async with await asyncio.start_server(hang_up, "127.0.0.1", 0, ssl=inspector) as server:
        proxy.target = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        with pytest.raises(
            pinning.HubNotTrusted, match=r"Example Hospital Inspection.*pass without inspection"
        ):
            await pinning.dial(NAME, hub.authority.pin, trust_domain=None)
