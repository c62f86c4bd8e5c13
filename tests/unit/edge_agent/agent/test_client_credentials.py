"""Tests for the certificates of an agent's clients with an unreachable hub or a failing disk."""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
import pathlib
import random
from collections.abc import AsyncIterator, Iterator
from typing import Any

import pytest

from edge_agent.agent import credentials, events, hub_access
from edge_agent.agent.clients import client_workloads
from federation.trust import identity as identities
from federation.wire import hanse_pb2
from federation.wire.messages import assignments
from tests.fakes import certificates as fakes
from tests.fakes import renewals

ASSIGNMENT = assignments.Assignment("u1", "cardiology", "hospitals", "heart-disease", "")
CLIENT = identities.ClientIdentity(
    fakes.TRUST_DOMAIN, "zurich", "cardiology", "hospitals", "heart-disease"
)  # fmt: skip


class CertificateRenewal:
    """A directory for one client's certificate, and a hub that answers if `answers` is set."""

    def __init__(self, path: pathlib.Path) -> None:
        self.paths = client_workloads.AgentPaths(path)
        self.authority = fakes.Authority()
        self.clock = renewals.Clock(self.authority.now + dt.timedelta(minutes=41), dt.timedelta(minutes=5))
        self.issued = 0
        self.failed: list[dt.datetime] = []
        self.renewed, self.hub_is_away = asyncio.Event(), asyncio.Event()
        hub: Any = self
        access = hub_access.HubAccess()
        access.open(hub_access.Hub(hub, fakes.TRUST_DOMAIN))
        self.renewals = credentials.ClientCredentials(
            cluster="zurich",
            hub=access,
            backend=hub,
            rng=random.Random(1),
            now=self.clock,
        )

    @contextlib.asynccontextmanager
    async def use(self) -> AsyncIterator[CertificateRenewal]:
        """The channel to the hub, of which only one call is needed."""
        yield self

    def unary_unary(self, *_: object, **__: object) -> Any:
        return self.issue

    unary_stream = stream_stream = unary_unary

    async def issue(
        self, request: hanse_pb2.IssueClientCertificateRequest, timeout: float
    ) -> hanse_pb2.CertificateReply:
        if self.issued and self.clock.time < self.authority.now + dt.timedelta(hours=4):
            self.failed.append(self.clock.time)
            self.hub_is_away.set()
            raise renewals.failure()
        self.issued += 1
        if self.issued > 1:
            self.renewed.set()
        return renewals.sign(self.authority, request.csr_pem, CLIENT, self.authority.now)


@pytest.fixture
def edge(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[CertificateRenewal]:
    monkeypatch.setattr(credentials, "LONGEST_BACKOFF_SECONDS", 0.01)
    edge = CertificateRenewal(tmp_path)
    with contextlib.closing(edge.renewals):
        yield edge


async def test_a_hub_that_was_away_for_longer_than_a_certificate_is_good(edge: CertificateRenewal) -> None:
    """It certifies the client when it is back."""
    assert await edge.renewals.request(ASSIGNMENT) == events.CertificateIssued("u1", ASSIGNMENT.identity)
    await edge.renewed.wait()
    assert sum(when > edge.authority.now + dt.timedelta(hours=1) for when in edge.failed) > 3
    assert edge.issued == 2


async def test_who_is_not_wanted_any_more_is_not_asked_for(edge: CertificateRenewal) -> None:
    """A renewal that waits for its hub ends with the assignment."""
    await edge.renewals.request(ASSIGNMENT)
    await edge.hub_is_away.wait()
    edge.renewals.end("u1")
    attempts = len(edge.failed)
    await asyncio.sleep(
        5 * credentials.LONGEST_BACKOFF_SECONDS
    )  # the timer of another try would go off before this one
    assert len(edge.failed) == attempts
    assert not edge.renewed.is_set()
