"""Which clients an aggregator admits, by the hub's roster and the age of their certificates."""

import pytest

from coordinator.aggregator.exchange import admission
from federation.trust import identity as identities
from federation.wire import hanse_pb2 as pb
from federation.wire.denials import Denied, Reason
from tests.fakes import certificates as fakes
from tests.unit.federation.trust.call_contexts import Context

AUTHORITY = fakes.Authority()
ISSUED_AT = int(AUTHORITY.now.timestamp())


def client(cluster: str) -> identities.ClientIdentity:
    return identities.ClientIdentity(fakes.TRUST_DOMAIN, cluster, "cardiology", "hospitals", "heart")


def call_of(cluster: str) -> Context:
    return Context(x509_pem_cert=[AUTHORITY.client(client(cluster)).chain_pem])


def test_all_may_call_until_the_roster_says_who() -> None:
    roster = admission.Roster(ISSUED_AT)
    roster.admit(call_of("basel"))
    assert len(roster) == 0
    roster.expect(["zurich"])
    roster.admit(call_of("zurich"))
    assert len(roster) == 1
    with pytest.raises(Denied, match=r"basel.*cardiology/hospitals.*has not asked") as caught:
        roster.admit(call_of("basel"))
    assert caught.value.reason is Reason.NOT_EXPECTED


def test_a_certificate_from_before_the_training_is_revoked() -> None:
    with pytest.raises(Denied, match=client("zurich").uri) as caught:
        admission.Roster(ISSUED_AT + 1).admit(call_of("zurich"))
    assert caught.value.reason is Reason.REVOKED


def test_the_roster_revokes_who_was_expelled_has_left_or_has_joined_again() -> None:
    roster = [
        pb.RosterMember(cluster="basel", reason="Expelled"),
        pb.RosterMember(cluster="bern", reason="ClusterLeft"),
        pb.RosterMember(cluster="chur", expected=True, joined_at=ISSUED_AT + 1),
        pb.RosterMember(cluster="sion", reason="PolicyDenied", joined_at=ISSUED_AT),
    ]
    denials = [admission.revocations(roster).find(client(entry.cluster), ISSUED_AT) for entry in roster]
    reasons = [denial and denial.reason for denial in denials]
    assert reasons == [Reason.EXPELLED, Reason.REVOKED, Reason.REVOKED, None]
