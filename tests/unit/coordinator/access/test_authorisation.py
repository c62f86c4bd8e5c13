"""The table of who may call what."""

from __future__ import annotations

from typing import get_args

import pytest

from coordinator.access import authorisation
from coordinator.access.authorisation import Listener, Revocations, Scope
from federation.trust.identity import (
    AggregatorIdentity,
    ClientIdentity,
    ClusterIdentity,
    CoordinatorIdentity,
    Identity,
    Kind,
)
from federation.wire import hanse_pb2
from federation.wire.denials import Denial, Reason

TD = "hanse.local"
HUB = CoordinatorIdentity(TD)
ZURICH = ClusterIdentity(TD, "zurich")
AGGREGATOR = AggregatorIdentity(TD, "cardiology", "hospitals")
CLIENT = ClientIdentity(TD, "zurich", "cardiology", "hospitals", "heart")
CONTROL = authorisation.control_scope(TD)
EXCHANGE = authorisation.exchange_scope(TD, "cardiology", "hospitals")
SESSION = "/hanse.v1.Control/Session"
EXCHANGE_SESSION = "/hanse.v1.Exchange/Session"


def reason(denied: Denial | None) -> Reason | None:
    return denied.reason if denied else None


def test_every_rpc_of_the_protocol_has_a_line_and_no_line_is_left_over() -> None:
    """So a new RPC cannot be served before a developer has decided who may call it."""
    rpcs = {
        f"/{service.full_name}/{method.name}"
        for service in hanse_pb2.DESCRIPTOR.services_by_name.values()
        for method in service.methods
    }
    assert authorisation.TABLE.keys() == rpcs


def test_join_alone_needs_no_certificate() -> None:
    """Every other line names at least one kind of identity, and only kinds that exist."""
    anonymous = [method for method, rule in authorisation.TABLE.items() if rule.anonymous]
    assert anonymous == ["/hanse.v1.Enrollment/Join"]
    for method, rule in authorisation.TABLE.items():
        assert rule.kinds <= set(get_args(Kind))
        assert bool(rule.kinds) != rule.anonymous, method


@pytest.mark.parametrize(
    "method, identity, scope, want",
    [
        (SESSION, ZURICH, CONTROL, None),
        (SESSION, None, CONTROL, Reason.UNKNOWN_IDENTITY),
        (SESSION, CLIENT, CONTROL, Reason.NOT_AUTHORISED),
        (SESSION, HUB, CONTROL, Reason.NOT_AUTHORISED),
        (SESSION, ClusterIdentity("other.local", "zurich"), CONTROL, Reason.UNKNOWN_IDENTITY),
        (SESSION, ZURICH, EXCHANGE, Reason.WRONG_LISTENER),
        (SESSION, None, authorisation.enrollment_scope(TD), Reason.WRONG_LISTENER),
        ("/hanse.v1.Enrollment/Join", ZURICH, CONTROL, Reason.WRONG_LISTENER),
        ("/hanse.v1.Enrollment/Join", None, authorisation.enrollment_scope(TD), None),
        ("/hanse.v1.Control/Invented", ZURICH, CONTROL, Reason.NOT_AUTHORISED),
        ("", None, CONTROL, Reason.NOT_AUTHORISED),
        (EXCHANGE_SESSION, CLIENT, EXCHANGE, None),
        (EXCHANGE_SESSION, ZURICH, EXCHANGE, Reason.NOT_AUTHORISED),
        (
            EXCHANGE_SESSION,
            ClientIdentity(TD, "zurich", "cardiology", "stroke", "heart"),
            EXCHANGE,
            Reason.WRONG_TRAINING,
        ),
        (
            EXCHANGE_SESSION,
            ClientIdentity(TD, "zurich", "oncology", "hospitals", "heart"),
            EXCHANGE,
            Reason.WRONG_TRAINING,
        ),
    ],
)
def test_the_first_reason_is_given(
    method: str, identity: Identity | None, scope: Scope, want: Reason | None
) -> None:
    """Door, identity, trust domain, kind, training: in this order."""
    assert reason(authorisation.authorise(method, identity, Revocations(), scope)) is want


@pytest.mark.parametrize(
    "identity, revocations, want",
    [
        (ZURICH, Revocations(clusters=frozenset({"zurich"})), Reason.EXPELLED),
        (CLIENT, Revocations(clusters=frozenset({"zurich"})), Reason.EXPELLED),
        (AGGREGATOR, Revocations(clusters=frozenset({"zurich"})), None),
        (ZURICH, Revocations(left=frozenset({"zurich"})), Reason.REVOKED),
        (CLIENT, Revocations(left=frozenset({"zurich"})), Reason.REVOKED),
        (CLIENT, Revocations(left=frozenset({"budapest"})), None),
        (CLIENT, Revocations(trainings=frozenset({("cardiology", "hospitals")})), Reason.REVOKED),
        (AGGREGATOR, Revocations(trainings=frozenset({("cardiology", "hospitals")})), Reason.REVOKED),
        (CLIENT, Revocations(trainings=frozenset({("oncology", "hospitals")})), None),
        (ZURICH, Revocations(trainings=frozenset({("cardiology", "hospitals")})), None),
    ],
)
def test_a_revocation_covers_whom_it_names(
    identity: Identity, revocations: Revocations, want: Reason | None
) -> None:
    """A cluster with all its clients, or a training with all its members."""
    assert reason(revocations.find(identity)) is want


def test_a_scope_names_a_training_exactly_if_it_is_an_aggregators() -> None:
    """An aggregator without a training would serve everybody's clients."""
    with pytest.raises(ValueError, match="names a training"):
        Scope(Listener.EXCHANGE, TD)
    with pytest.raises(ValueError, match="names a training"):
        Scope(Listener.CONTROL, TD, "cardiology", "hospitals")


@pytest.mark.parametrize("names", [("cardiology", ""), ("", "hospitals")])
def test_half_of_a_trainings_name_is_none(names: tuple[str, str]) -> None:
    with pytest.raises(ValueError, match="names a training"):
        Scope(Listener.EXCHANGE, TD, *names)


@pytest.mark.parametrize(("issued_at", "want"), [(99.0, Reason.REVOKED), (100.0, None)])
def test_a_certificate_from_before_the_last_join_is_denied(issued_at: float, want: Reason | None) -> None:
    revocations = Revocations(joined_at={"zurich": 100.0, "basel": 200.0})
    assert reason(authorisation.authorise(EXCHANGE_SESSION, CLIENT, revocations, EXCHANGE, issued_at)) is want


def test_the_denial_of_an_unknown_method_names_the_caller() -> None:
    assert ZURICH.uri in authorisation.authorise("/other/Method", ZURICH, Revocations(), CONTROL).message
