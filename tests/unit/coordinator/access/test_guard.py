"""What the guard decides from a connection's properties, without a connection."""

from __future__ import annotations

import datetime as dt
from typing import Any

import pytest

from coordinator.access import authorisation, interceptors
from federation.trust import certificates
from federation.trust.identity import ClusterIdentity
from federation.wire.denials import Denied, Reason
from tests.fakes import certificates as fakes
from tests.unit.federation.trust.call_contexts import Context

AUTHORITY = fakes.Authority()
ZURICH = ClusterIdentity(fakes.TRUST_DOMAIN, "zurich")


def admit(**properties: list[bytes]) -> Any:
    guard = interceptors.Guard(authorisation.control_scope(fakes.TRUST_DOMAIN), now=lambda: AUTHORITY.now)
    return guard.admit("/hanse.v1.Control/Session", Context(**properties))


def test_a_member_over_tls_1_3_is_let_in() -> None:
    """The certificate is read, and its identity handed on."""
    pem = AUTHORITY.client(ZURICH).chain_pem
    assert admit(x509_pem_cert=[pem], ssl_tls_version=[b"TLSv1.3"]).identity == ZURICH


@pytest.mark.parametrize("version", [b"TLSv1.2", b"TLSv1.1", b""])
def test_older_tls_is_denied_even_if_a_handshake_let_it_through(version: bytes) -> None:
    """A process that imported grpc too early also refuses connections over TLS 1.2."""
    with pytest.raises(Denied) as caught:
        admit(x509_pem_cert=[AUTHORITY.client(ZURICH).chain_pem], ssl_tls_version=[version])
    assert caught.value.reason is Reason.TLS_TOO_OLD


@pytest.mark.parametrize(
    "properties",
    [{}, {"x509_pem_cert": []}, {"x509_pem_cert": [AUTHORITY.bundle_pem]}, {"x509_pem_cert": [b"x"]}],
    ids=["none", "empty", "without an identity", "broken"],
)
def test_a_certificate_that_names_nobody_is_denied(properties: dict[str, list[bytes]]) -> None:
    """No identity, no call; a handler that asks gets the same answer."""
    with pytest.raises(Denied) as caught:
        admit(**properties)
    assert caught.value.reason is Reason.UNKNOWN_IDENTITY
    with pytest.raises(Denied) as raised:
        interceptors.peer_identity(Context(**properties))
    assert raised.value.reason is Reason.UNKNOWN_IDENTITY


def test_a_certificate_is_valid_from_the_last_join_until_it_expires() -> None:
    issued = AUTHORITY.client(ZURICH)
    summary, context = certificates.summarise(issued.chain_pem), Context(x509_pem_cert=[issued.chain_pem])
    now = summary.not_after - dt.timedelta(seconds=1)
    guard = interceptors.Guard(authorisation.control_scope(fakes.TRUST_DOMAIN), now=lambda: now)
    guard.revoke(authorisation.Revocations(joined_at={"zurich": certificates.issued_at(summary)}))
    assert guard.admit("/hanse.v1.Control/Session", context) == summary
    now = summary.not_after
    with pytest.raises(Denied, match=f"{ZURICH.uri} expired at {now.year}") as caught:
        guard.admit("/hanse.v1.Control/Session", context)
    assert caught.value.reason is Reason.CERTIFICATE_EXPIRED


def test_a_join_needs_no_certificate() -> None:
    guard = interceptors.Guard(authorisation.enrollment_scope(fakes.TRUST_DOMAIN))
    assert guard.admit("/hanse.v1.Enrollment/Join", Context()) is None
