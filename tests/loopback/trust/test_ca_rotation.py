"""A real hub changes its CA. Edges are played by hand or by the agent's own code, over real TLS."""

from __future__ import annotations

import datetime as dt
import pathlib
import random
from collections.abc import AsyncIterator

import grpc.aio
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes

from coordinator.operator import ca_rotator, local_hub
from coordinator.operator.enrollment import (
    authority,
    ca_rotation,
    ca_secrets,
    certificate_authority,
    edge_clusters,
)
from coordinator.operator.enrollment.ca_rotation import Phase
from edge_agent.agent import config as agent_config
from edge_agent.agent import credentials as agent_credentials
from federation.trust import certificates, credentials, directory, keys, pinning
from federation.wire import denials
from federation.wire import hanse_pb2 as pb
from federation.wire import hanse_pb2_grpc as pb_grpc
from tests.fakes import ca_changes, running_hub, waiting
from tests.fakes.running_hub import LocalHub

NO_TRAINING = 9
"""A minimum of clusters that is never reached, so that no aggregator holds a certificate."""


def now() -> dt.datetime:
    return dt.datetime.now(dt.UTC)


@pytest.fixture
async def hub(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[LocalHub]:
    monkeypatch.setattr(ca_rotator, "STEP_SECONDS", 0.02)
    async with running_hub.running(LocalHub(tmp_path, NO_TRAINING)) as started:
        yield started


def keyring_of(hub: LocalHub) -> ca_rotation.Keyring:
    return hub.app.authority.keyring


async def until_phase(hub: LocalHub, phase: Phase) -> ca_rotation.Keyring:
    await waiting.until_async(lambda: keyring_of(hub).since and keyring_of(hub).phase is phase)
    return keyring_of(hub)


async def renew(hub: LocalHub, own: credentials.CredentialDirectory) -> None:
    key = keys.generate()
    async with hub.channel(own) as channel:
        reply = await pb_grpc.EnrollmentStub(channel).Renew(pb.RenewRequest(csr_pem=keys.request(key)))
    own.write(keys.to_pem(key), reply.chain_pem, reply.trust_bundle_pem)


async def greet(hub: LocalHub, own: credentials.CredentialDirectory) -> None:
    """Open and close a session as an agent of this release."""
    async with hub.channel(own) as channel:
        agent = running_hub.Agent(channel)
        await agent.hello(bundle_sha256=own.bundle_sha256())


async def enroll(hub: LocalHub, pin: str, at: dt.datetime | None = None, name: str = "zurich") -> None:
    """Start an agent's membership, with the token in its file if there is one."""
    config = agent_config.AgentConfig(
        cluster=name,
        enrollment_address=hub.endpoints.enrollment_address,
        token_file=hub.directory / "token",
        ca_pin=pin,
        state_directory=hub.directory,
        resource_directory=hub.directory,
    )
    await agent_credentials.enroll(
        config, hub.directory / name, rng=random.Random(1), now=lambda: at or now()
    )


async def enrolled(hub: LocalHub) -> credentials.CredentialDirectory:
    (hub.directory / "token").write_text(hub.tokens[0].text)
    await enroll(hub, hub.endpoints.ca_pin)
    (hub.directory / "token").unlink()
    return credentials.CredentialDirectory(hub.directory / "zurich")


async def rotated(hub: LocalHub, own: credentials.CredentialDirectory) -> ca_rotation.Keyring:
    await hub.app.tokens.delete_all()
    await ca_changes.rotate(hub.app)
    await until_phase(hub, Phase.SIGNING)
    await renew(hub, own)
    await greet(hub, own)
    return await until_phase(hub, Phase.STABLE)


async def test_the_hub_signs_with_the_new_ca_only_after_a_connected_edge_has_it(hub: LocalHub) -> None:
    zurich, old = await hub.join("zurich"), keyring_of(hub)
    await hub.app.tokens.delete_all()
    async with hub.channel(zurich) as channel:
        agent = running_hub.Agent(channel)
        await agent.hello(bundle_sha256=zurich.bundle_sha256())
        await hub.until(lambda status: "agent" in status, edge_clusters.key("zurich"))
        await ca_changes.rotate(hub.app)
        seen = []
        while len(seen) < 3:
            if (message := await agent.read()).HasField("bundle"):
                await renew(hub, zurich)
                assert zurich.bundle_sha256() == message.bundle.sha256
                leaf = certificates.load(zurich.read().chain_pem)[0]
                seen.append((keyring_of(hub).phase, certificates.is_issued_by(leaf, old.current.certificate)))
                await agent.call.write(pb.AgentMessage(bundle=message.bundle))
    assert seen == [(Phase.PUBLISHED, True), (Phase.SIGNING, False), (Phase.STABLE, False)]
    assert zurich.read().bundle_pem == keyring_of(hub).current.certificate_pem != old.bundle_pem


@pytest.mark.promise("An edge that was off while the CA was rotated follows when it returns")
async def test_an_edge_that_was_off_follows_and_then_the_old_ca_is_refused(hub: LocalHub) -> None:
    zurich, old = await hub.join("zurich"), keyring_of(hub)
    new = await rotated(hub, zurich)
    await renew(hub, zurich)
    of_old_ca = ca_changes.forged(old.current, "zurich", new.bundle_pem, hub.directory / "old")
    with pytest.raises(grpc.aio.AioRpcError):
        await renew(hub, of_old_ca)
    secret = await hub.store.get(*ca_rotator.secret_key(hub.app.settings))
    assert [name for name in secret["data"] if name.endswith(".key")] == ["tls.key"]


async def test_a_token_with_the_old_hash_works_until_it_is_used(hub: LocalHub) -> None:
    await ca_changes.rotate(hub.app)
    signing = await until_phase(hub, Phase.SIGNING)
    assert signing.pin != hub.endpoints.ca_pin
    assert len(await hub.app.tokens.holders(signing, now())) == len(hub.tokens)
    await renew(hub, await hub.join("zurich"))
    assert len(await hub.app.tokens.holders(signing, now())) == len(hub.tokens) - 1
    (hub.directory / "token").write_text(hub.tokens[1].text)
    await enroll(hub, signing.pin, name="budapest")
    assert keyring_of(hub).phase is Phase.SIGNING


async def test_an_expired_edge_returns_by_the_ca_that_it_has_followed_to(hub: LocalHub) -> None:
    zurich = await enrolled(hub)
    await rotated(hub, zurich)
    before = zurich.summary()
    await enroll(hub, hub.endpoints.ca_pin, at=before.not_after)
    assert (zurich.summary().serial != before.serial, zurich.summary().key_sha256) == (
        True,
        before.key_sha256,
    )


@pytest.mark.promise("A hub of 0.2.0 finds a CA that works in each step of a rotation")
async def test_the_ca_that_earlier_releases_read_admits_certificates_of_both(hub: LocalHub) -> None:
    behind, followed = await hub.join("zurich"), await hub.join("budapest", 1)
    await ca_changes.rotate(hub.app)
    await until_phase(hub, Phase.SIGNING)
    await renew(hub, followed)
    data = (await hub.store.get(*ca_rotator.secret_key(hub.app.settings)))["data"]
    only_ca = ca_secrets.read({name: data[name] for name in ("tls.crt", "tls.key")}, "hanse.local").supplied
    material = directory.Material(keys.to_pem(only_ca.key), only_ca.certificate_pem, only_ca.certificate_pem)
    directory.write(hub.directory / "earlier" / "state" / "ca", material)
    async with running_hub.running(LocalHub(hub.directory / "earlier", NO_TRAINING)) as earlier:
        for own in (behind, followed):
            async with earlier.channel(own) as channel:
                await pb_grpc.EnrollmentStub(channel).ReturnToken(pb.ReturnTokenRequest())


async def test_the_hub_rotates_an_old_ca_by_itself(tmp_path: pathlib.Path) -> None:
    directory.write(
        tmp_path / "state" / "ca", authority.new_ca("hanse.local", now() - dt.timedelta(days=2500))
    )
    async with running_hub.running(LocalHub(tmp_path, NO_TRAINING)) as hub:
        signing = await until_phase(hub, Phase.SIGNING)
        assert hub.app.authority.expires_at > now() + dt.timedelta(days=3600)
    assert local_hub.gather(hub.app.settings).keyring.bundle_pem == signing.bundle_pem


def issued_by_cert_manager(
    like: certificate_authority.CertificateAuthority, *, keeps_key: bool
) -> certificate_authority.CertificateAuthority:
    """Go derives the key's identifier in its own way, and cert-manager sets no path length."""
    key = like.key if keeps_key else keys.generate()
    identifier = x509.SubjectKeyIdentifier(bytes.fromhex(certificates.key_sha256(key.public_key()))[:20])
    if keeps_key:
        identifier = like.certificate.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
    name = like.certificate.subject
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), 7, now(), now() + dt.timedelta(days=4000))
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .add_extension(identifier, critical=False)
        .sign(key, hashes.SHA256())
    )
    return certificate_authority.load(certificate, key, "hanse.local")


@pytest.mark.promise("A CA that cert-manager renews takes effect without a restart")
@pytest.mark.parametrize("keeps_key", [True, False])
async def test_a_ca_that_another_program_renews_takes_effect(hub: LocalHub, keeps_key: bool) -> None:
    zurich = await hub.join("zurich")
    renewed = issued_by_cert_manager(keyring_of(hub).current, keeps_key=keeps_key)
    data = ca_secrets.written({}, ca_rotation.Keyring(renewed), keeps_copy=False)["data"]
    await hub.store.patch(*ca_rotator.secret_key(hub.app.settings), {"data": data})
    await waiting.until_async(lambda: hub.app.authority.expires_at > now() + dt.timedelta(days=3900))
    for _ in range(2):
        await renew(hub, zurich)
    assert certificates.load(zurich.read().bundle_pem)[0] == renewed.certificate


@pytest.mark.promise("After a leak of the CA, the hub refuses all that its key could have forged")
async def test_a_replaced_ca_admits_edges_by_their_own_keys_and_no_thief(hub: LocalHub) -> None:
    zurich, leaked = await enrolled(hub), keyring_of(hub)
    await renew(hub, zurich)
    thief = ca_changes.forged(leaked.current, "zurich", leaked.bundle_pem, hub.directory / "thief")
    await renew(hub, thief)  # the hub's newest key of zurich is now the thief's
    async with hub.channel(thief) as channel:
        session = running_hub.Agent(channel)
        await session.hello()
        await ca_changes.replace(hub.app)
        new = await until_phase(hub, Phase.STABLE)
        with pytest.raises(grpc.aio.AioRpcError):
            await session.assignment()

    stolen = thief.read()
    thief.write(stolen.key_pem, stolen.chain_pem, new.bundle_pem)
    with pytest.raises(grpc.aio.AioRpcError):
        await renew(hub, thief)
    pinned = await pinning.dial(hub.endpoints.enrollment_address, new.pin, trust_domain=None)
    async with pinned.channel as channel:
        request = keys.request(keys.from_pem(stolen.key_pem))
        for token, reason in (("", "KeyUnknown"), (hub.tokens[3].text, "TokenUnknown")):
            joining = pb.JoinRequest(cluster="zurich", csr_pem=request, token=token)
            assert await running_hub.denied(pb_grpc.EnrollmentStub(channel).Join(joining)) == reason

    address = hub.endpoints.enrollment_address
    assert "--ca-hash" in await agent_credentials.diagnose_connection(address, zurich.path)
    with pytest.raises(agent_credentials.NotEnrolled, match="compare the hash"):
        await enroll(hub, "sha256:" + "ab" * 32)
    await enroll(hub, new.pin)
    await renew(hub, zurich)
    assert zurich.read().bundle_pem == new.bundle_pem


async def test_a_cluster_that_never_joined_gets_no_own_key_by_a_forged_certificate(hub: LocalHub) -> None:
    await hub.store.create(
        {"kind": "EdgeCluster", "metadata": {"name": "zurich"}, "spec": {"acceptance": "Accepted"}}
    )
    leaked = keyring_of(hub)
    thief = ca_changes.forged(leaked.current, "zurich", leaked.bundle_pem, hub.directory / "thief")
    for _ in range(2):
        await renew(hub, thief)
    await ca_changes.replace(hub.app)
    pinned = await pinning.dial(
        hub.endpoints.enrollment_address, (await until_phase(hub, Phase.STABLE)).pin, trust_domain=None
    )
    async with pinned.channel as channel:
        request = pb.JoinRequest(cluster="zurich", csr_pem=keys.request(keys.from_pem(thief.read().key_pem)))
        denial = await running_hub.denied(pb_grpc.EnrollmentStub(channel).Join(request))
    assert denial is denials.Reason.KEY_UNKNOWN


async def test_a_running_hub_writes_its_deleted_secret_again(hub: LocalHub) -> None:
    key = ca_rotator.secret_key(hub.app.settings)
    deleted = await hub.store.delete(*key)

    async def secrets() -> list[object]:
        listing = await hub.store.list("Secret", fields=f"metadata.name={key.name}")
        return [secret["data"] for secret in listing.items]

    async def events() -> list[object]:
        return [
            event["involvedObject"]["name"]
            for event in (await hub.store.list("Event")).items
            if event["reason"] == "CaRestored"
        ]

    assert await waiting.until_answer(secrets) == [deleted["data"]]
    assert await waiting.until_answer(events) == [key.name]


async def test_an_expired_edge_returns_although_the_answer_to_its_renewal_was_lost(hub: LocalHub) -> None:
    stored = await enrolled(hub)
    before = stored.summary()

    async def lose_answer(csr_pem: bytes) -> pb.CertificateReply:
        async with hub.channel(stored) as channel:
            await pb_grpc.EnrollmentStub(channel).Renew(pb.RenewRequest(csr_pem=csr_pem))
        raise ConnectionError

    with pytest.raises(ConnectionError):
        await agent_credentials.obtain(hub.directory / "zurich", before.identity, lose_answer)
    await enroll(hub, hub.endpoints.ca_pin, at=before.not_after)
    assert stored.summary().key_sha256 != before.key_sha256
    await greet(hub, stored)
