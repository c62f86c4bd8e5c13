"""Who gets a certificate from the hub, and what the hub then records. The calls need no connection."""

import asyncio
import dataclasses
import datetime as dt
import pathlib
from typing import Any

import pytest
import structlog
from cryptography.hazmat.primitives.asymmetric import ec

from coordinator.operator import config
from coordinator.operator.enrollment import (
    authority,
    ca_rotation,
    certificate_records,
    edge_clusters,
    service,
    token_secrets,
    token_store,
    tokens,
)
from coordinator.operator.kube import memory
from federation.api import cluster, meta
from federation.api.statuses import conditions
from federation.trust import certificates, keys
from federation.trust import identity as identities
from federation.wire import hanse_pb2 as pb
from federation.wire.denials import Denied, Reason
from tests.fakes import failing, stores

START = dt.datetime(2026, 3, 1, 12, tzinfo=dt.UTC)
DOMAIN = "hanse.local"


@dataclasses.dataclass
class Member:
    """A key with its certificate. As a servicer's context, it is the connection that they open."""

    key: ec.EllipticCurvePrivateKey
    chain_pem: bytes

    def auth_context(self) -> dict[str, list[bytes]]:
        return {"x509_pem_cert": [self.chain_pem]}

    @property
    def summary(self) -> certificates.Summary:
        return certificates.summarise(self.chain_pem)


class Hub:
    """The enrollment of a hub, whose clock advances by a minute with each call."""

    def __init__(self) -> None:
        self.now, self.store, self._token_count = START, memory.MemoryStore([]), 0
        self.link = stores.Link(self.store)
        self.token_requests = stores.Intercepted(self.link)
        lifetimes = config.CertificateLifetimes(client_seconds=600)
        self.issuer = authority.Authority(
            authority.generate(DOMAIN, START), now=self.clock, lifetimes=lifetimes
        )
        self.clusters = edge_clusters.EdgeClusters(self.store, lambda: self.now.timestamp())
        self.aggregators: list[tuple[str, str, float]] = []
        self.service = service.Enrollment(
            token_store.TokenStore(self.token_requests, "hub"),
            self.issuer,
            self.clusters,
            lambda: "control:1",
            self.clock,
            lambda *aggregator: self.aggregators.append(aggregator),
        )

    def clock(self) -> dt.datetime:
        return self.now

    async def token(self, cluster: str = "", *, approves: bool = True) -> str:
        self._token_count += 1
        random_bytes = bytes([self._token_count]) * (tokens.ID_BYTES + tokens.SECRET_BYTES)
        expires_at = START + dt.timedelta(days=1)
        token, record = tokens.create(random_bytes, expires_at=expires_at, cluster=cluster, approves=approves)
        await self.store.create(token_secrets.secret_of(record, "hub"))
        return token.text

    async def join(
        self, token: str, key: ec.EllipticCurvePrivateKey | None = None, name: str = "zurich", **fields: Any
    ) -> Member:
        self.now += dt.timedelta(minutes=1)
        key = key or keys.generate()
        request = pb.JoinRequest(**{"token": token, "cluster": name, "csr_pem": keys.request(key), **fields})
        self.reply = await self.service.Join(request, None)
        return Member(key, self.reply.certificate.chain_pem)

    async def renew(self, member: Member) -> Member:
        self.now += dt.timedelta(minutes=1)
        key = keys.generate()
        reply = await self.service.Renew(pb.RenewRequest(csr_pem=keys.request(key)), member)
        return Member(key, reply.chain_pem)

    def forge(self, identity: identities.Identity) -> Member:
        """Return what a thief of the CA's key can make."""
        key = keys.generate()
        return Member(key, self.issuer.issue(keys.request(key), identity).chain_pem)

    async def decide(self, acceptance: str) -> None:
        await self.store.patch("EdgeCluster", "zurich", "", {"spec": {"acceptance": acceptance}})

    async def zurich(self) -> dict[str, Any]:
        return await self.store.get("EdgeCluster", "zurich")

    async def cluster_keys(self) -> list[str]:
        return (await self.zurich())["status"]["certificate"]["ownKeys"]


@pytest.fixture
def hub() -> Hub:
    return Hub()


async def refusal(call: Any) -> Reason:
    with pytest.raises(Denied) as caught:
        await call
    assert "None" not in str(caught.value), "the sentence names whom it is about"
    return caught.value.denial.reason


@pytest.mark.parametrize(
    ("approves", "acceptance", "reason"),
    [(True, "Accepted", "Enrolled"), (False, "Pending", "AwaitingAcceptance")],
)
async def test_a_join_is_recorded(hub: Hub, approves: bool, acceptance: str, reason: str) -> None:
    member = await hub.join(await hub.token(approves=approves), labels={"region": "alps"})
    assert member.summary.identity == identities.ClusterIdentity(DOMAIN, "zurich")
    assert (hub.reply.control_address, hub.reply.control_server_name) == (
        "control:1",
        f"coordinator.{DOMAIN}",
    )
    zurich = await hub.zurich()
    status = zurich["status"]
    assert (zurich["spec"]["acceptance"], status["agentLabels"]) == (acceptance, {"region": "alps"})
    assert status["joinedAt"] == "2026-03-01T12:01:00Z"
    joined = conditions.get(status, "Joined")
    assert joined["reason"] == reason and ("approve zurich" in joined["message"]) != approves
    assert status["certificate"]["expiresAt"] in conditions.get(status, "CertificateValid")["message"]
    assert await hub.cluster_keys() == [member.summary.key_sha256]
    assert status["certificate"]["followedAt"] == "2026-03-01T12:11:00Z", "its clients' certificates end then"


async def test_a_request_that_is_refused_leaves_its_token_unused(hub: Hub) -> None:
    token = await hub.token()
    most_labels = {f"k{number}": "v" for number in range(meta.MAXIMUM_LABELS)}
    assert await refusal(hub.join(token, name="Zurich!")) is Reason.CLUSTER_NAME_INVALID
    assert await refusal(hub.join(token, labels={"a": "b c"})) is Reason.BAD_MESSAGE
    assert await refusal(hub.join(token, labels=most_labels | {"more": "v"})) is Reason.BAD_MESSAGE
    await refusal(hub.join(token, csr_pem=b"no request"))
    assert await refusal(hub.join("")) is Reason.KEY_UNKNOWN
    await hub.join(await hub.token(), name="basel")
    assert await refusal(hub.join(token, name="basel")) is Reason.CLUSTER_NAME_TAKEN
    await hub.join(token, labels=most_labels)


async def test_a_check_of_a_name_changes_nothing(hub: Hub) -> None:
    token = await hub.token()
    assert not (await hub.join(token, only_checks=True)).chain_pem
    assert not (await hub.store.list("EdgeCluster")).items
    await hub.join(token)
    assert await refusal(hub.join(await hub.token(), only_checks=True)) is Reason.CLUSTER_NAME_TAKEN
    await hub.join(await hub.token("zurich"), only_checks=True)


async def test_of_two_tokens_for_one_new_name_only_one_is_used(hub: Hub) -> None:
    joins = [hub.join(await hub.token()), hub.join(await hub.token())]
    outcomes = await asyncio.gather(*joins, return_exceptions=True)
    assert sorted(type(outcome).__name__ for outcome in outcomes) == ["Denied", "Member"]


@pytest.mark.parametrize("acceptance", ["Accepted", "Pending"])
async def test_an_accepted_name_is_kept_for_the_holder_of_its_own_token(hub: Hub, acceptance: str) -> None:
    manifest = {"apiVersion": meta.API_VERSION, "kind": "EdgeCluster", "metadata": {"name": "zurich"}}
    await hub.store.create(manifest | {"spec": {"acceptance": acceptance}})
    if acceptance == "Accepted":
        assert await refusal(hub.join(await hub.token())) is Reason.CLUSTER_NAME_TAKEN
    await hub.join(await hub.token("zurich" if acceptance == "Accepted" else "", approves=False))
    zurich = await hub.zurich()
    assert zurich["spec"]["acceptance"] == acceptance
    assert (conditions.get(zurich["status"], "Joined")["reason"] == "Enrolled") == (acceptance == "Accepted")


async def test_a_pending_name_is_taken_too(hub: Hub) -> None:
    await hub.join(await hub.token(approves=False))
    assert await refusal(hub.join(await hub.token())) is Reason.CLUSTER_NAME_TAKEN


async def test_a_member_returns_with_its_newest_key_only(hub: Hub) -> None:
    token = await hub.token()
    first = await hub.join(token)
    second = await hub.renew(first)
    assert await hub.cluster_keys() == [second.summary.key_sha256, first.summary.key_sha256]
    assert await refusal(hub.join("", first.key)) is Reason.KEY_UNKNOWN
    assert await refusal(hub.join(token, first.key)) is Reason.TOKEN_USED
    back = await hub.join("", second.key, labels={"region": "jura"})
    status = (await hub.zurich())["status"]
    assert (status["agentLabels"], status["joinedAt"]) == ({"region": "jura"}, "2026-03-01T12:01:00Z")
    assert status["certificate"]["expiresAt"] == meta.timestamp(back.summary.not_after)


async def test_a_forged_certificate_gives_no_own_key_until_its_holder_shows_a_token(hub: Hub) -> None:
    owner = await hub.join(await hub.token())
    stranger = await hub.renew(hub.forge(owner.summary.identity))
    await hub.join("", stranger.key)
    assert await hub.cluster_keys() == [owner.summary.key_sha256]
    for token in ("no token", await hub.token(), await hub.token("basel")):
        await hub.service.ReturnToken(pb.ReturnTokenRequest(token=token), stranger)
        assert await hub.cluster_keys() == [owner.summary.key_sha256]
    await hub.service.ReturnToken(pb.ReturnTokenRequest(token=await hub.token("zurich")), stranger)
    assert await hub.cluster_keys() == [stranger.summary.key_sha256]


async def test_a_returned_token_is_used_up_and_changes_no_own_key(hub: Hub) -> None:
    used, spare = await hub.token("zurich"), await hub.token("zurich")
    first = await hub.join(used)
    latest = await hub.renew(await hub.renew(first))
    cluster_keys = await hub.cluster_keys()
    await hub.service.ReturnToken(pb.ReturnTokenRequest(token=used), first)
    await hub.service.ReturnToken(pb.ReturnTokenRequest(token=spare), latest)
    assert await hub.cluster_keys() == cluster_keys
    assert await refusal(hub.join(spare)) is Reason.TOKEN_USED


async def test_after_a_leak_of_the_ca_only_the_clusters_keys_return(hub: Hub) -> None:
    first = await hub.join(await hub.token())
    await hub.renew(first)  # the answer is lost
    stranger = await hub.renew(hub.forge(first.summary.identity))
    await hub.clusters.update("zurich", lambda status: certificate_records.revoke(status, hub.now))
    assert await refusal(hub.join("", stranger.key)) is Reason.KEY_UNKNOWN
    await hub.join("", first.key)


def test_the_key_in_the_record_of_an_earlier_release_is_believed() -> None:
    read = certificate_records.Record.model_validate
    assert certificate_records.read_cluster_keys(read({"keySha256": "a"})) == ("a",)
    assert certificate_records.read_cluster_keys(read({"sha256": "b"})) == ()


async def test_a_cluster_that_has_left_needs_a_new_token_for_its_name(hub: Hub) -> None:
    token = await hub.token("zurich")
    member = await hub.join(token)
    await hub.clusters.update(
        "zurich", lambda status: hub.clusters.set_condition(status, "Joined", False, "Left", "It has left.")
    )
    assert await refusal(hub.renew(member)) is Reason.REVOKED
    assert await refusal(hub.join("", member.key)) is Reason.KEY_UNKNOWN
    assert await refusal(hub.join(token, member.key)) is Reason.TOKEN_USED
    await hub.renew(await hub.join(await hub.token("zurich")))


async def test_an_expelled_cluster_returns_with_a_new_key_and_waits_for_an_approval(hub: Hub) -> None:
    used = await hub.token("zurich")
    oldest = await hub.join(used)
    older = await hub.renew(oldest)
    newest = await hub.renew(older)
    await hub.decide("Expelled")
    named = await hub.token("zurich")
    assert await refusal(hub.renew(newest)) is Reason.EXPELLED
    for token, key in (("", newest.key), (named, older.key), (used, oldest.key), (await hub.token(), None)):
        assert await refusal(hub.join(token, key)) is Reason.EXPELLED
    returned = await hub.join(named)
    zurich = await hub.zurich()
    assert zurich["spec"]["acceptance"] == "Pending"
    assert "approve zurich" in conditions.get(zurich["status"], "Joined")["message"]
    await hub.decide("Accepted")
    assert await refusal(hub.renew(newest)) is Reason.REVOKED
    await hub.renew(returned)


async def test_a_cluster_that_the_hub_does_not_list_is_not_renewed(hub: Hub) -> None:
    stranger = hub.forge(identities.ClusterIdentity(DOMAIN, "zurich"))
    assert await refusal(hub.renew(stranger)) is Reason.UNKNOWN_IDENTITY


async def test_an_aggregator_is_renewed_only_after_the_hub_has_looked_for_its_training(hub: Hub) -> None:
    identity = identities.AggregatorIdentity(DOMAIN, "heart", "risk")
    assert (await hub.renew(hub.forge(identity))).summary.identity == identity
    assert hub.aggregators == [("heart", "risk", START.timestamp())]


async def test_no_edge_joins_while_the_ca_is_being_replaced(hub: Hub) -> None:
    hub.issuer.keyring = dataclasses.replace(hub.issuer.keyring, phase=ca_rotation.Phase.REPLACING)
    assert await refusal(hub.join(await hub.token())) is Reason.BUSY


@pytest.mark.parametrize("step", ["token-used", "member-written", "member-certified"])
async def test_a_join_that_the_hub_breaks_off_is_repeated_by_its_key_alone(
    hub: Hub, tmp_path: pathlib.Path, step: str
) -> None:
    token, key = await hub.token(), keys.generate()
    with failing.at(f"coordinator.{step}", tmp_path), pytest.raises(OSError, match="Input/output"):
        await hub.join(token, key)
    assert await refusal(hub.join(token)) is Reason.TOKEN_USED
    await hub.join(token, key)
    assert (await hub.zurich())["spec"]["acceptance"] == "Accepted"


async def test_a_member_renews_again_if_the_answer_is_lost(hub: Hub, tmp_path: pathlib.Path) -> None:
    member = await hub.join(await hub.token())
    with (
        failing.at("coordinator.certificate-renewed", tmp_path),
        pytest.raises(OSError, match="Input/output"),
    ):
        await hub.renew(member)
    assert (await hub.renew(member)).summary.key_sha256 in await hub.cluster_keys()


async def test_a_request_that_arrives_twice_at_once_is_answered_twice(hub: Hub) -> None:
    token, key = await hub.token(), keys.generate()
    first, second = await asyncio.gather(hub.join(token, key), hub.join(token, key))
    assert first.summary.key_sha256 == second.summary.key_sha256


async def test_an_agent_learns_that_its_token_could_not_be_returned(hub: Hub) -> None:
    member, spare = await hub.join(await hub.token()), await hub.token()
    hub.link.cut = True
    assert await refusal(hub.service.ReturnToken(pb.ReturnTokenRequest(token=spare), member)) is Reason.BUSY


async def test_a_member_of_a_hub_that_was_restored_without_statuses_is_renewed(hub: Hub) -> None:
    await hub.clusters.ensure("zurich", cluster.Acceptance.ACCEPTED)
    assert (await hub.zurich())["spec"]["acceptance"] == "Accepted"
    await hub.renew(hub.forge(identities.ClusterIdentity(DOMAIN, "zurich")))


async def test_a_cluster_that_is_deleted_during_its_join_stays_deleted(hub: Hub) -> None:
    await hub.clusters.end_expulsion("zurich")
    assert await hub.clusters.find("zurich") is None


async def test_the_operator_is_warned_of_a_renewal_with_an_unknown_key(hub: Hub) -> None:
    owner = await hub.join(await hub.token())
    with structlog.testing.capture_logs() as lines:
        await hub.renew(hub.forge(owner.summary.identity))
    assert any("unknown key" in line["event"] for line in lines)


async def test_a_late_copy_of_a_request_does_not_undo_the_operators_decision(hub: Hub) -> None:
    token, key, may_go_on = await hub.token(), keys.generate(), asyncio.Event()

    async def hold_the_late_one(*_: object) -> None:
        if asyncio.current_task() is late:
            await may_go_on.wait()

    hub.token_requests.before = hold_the_late_one
    late = asyncio.create_task(hub.join(token, key))
    await asyncio.sleep(0)
    await hub.join(token, key)
    await hub.decide("Pending")
    may_go_on.set()
    await late
    assert (await hub.zurich())["spec"]["acceptance"] == "Pending"
