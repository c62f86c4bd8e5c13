"""Tests that a client in a pod follows its aggregator to another address. TLS is real, and the test sets
where the name resolves to. Different IP addresses are represented by different ports.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import pathlib
import types
from collections.abc import AsyncIterator
from typing import Any

import grpc.aio
import pytest

from edge_agent.agent import kubernetes_backend
from edge_agent.clients import name_resolution, workloads
from federation.policy import decision
from federation.runtime import pods as objects
from federation.trust import identity as identities
from tests.fakes import certificates as fakes
from tests.fakes.runtime import FakeRuntime
from tests.unit.edge_agent.clients import test_pods

AGGREGATOR = identities.AggregatorIdentity(fakes.TRUST_DOMAIN, "cardiology", "hospitals")
ANOTHER = identities.AggregatorIdentity(fakes.TRUST_DOMAIN, "cardiology", "another")
CLUSTER = identities.ClusterIdentity(fakes.TRUST_DOMAIN, "zurich")
NOBODY = "hub.example:1"
PATIENCE_SECONDS = 60


class Api:
    """Has the Jobs of what runs."""

    def __init__(self, runtime: FakeRuntime) -> None:
        self.runtime = runtime

    async def list(self, kind: str, namespace: str, *, labels: str) -> Any:
        return types.SimpleNamespace(
            items=[objects.job(workload) for workload in self.runtime.running.values()]
        )


class Edge:
    """One client that was started, and the agents that see to it one after the other."""

    def __init__(self, path: pathlib.Path, authority: fakes.Authority) -> None:
        self.paths = workloads.AgentPaths(path)
        self.runtime = FakeRuntime()
        self.assignment = dataclasses.replace(
            test_pods.ASSIGNMENT, client_app="pkg:app", aggregator_server_name=AGGREGATOR.server_name
        )
        authority.client(CLUSTER).directory(self.paths.identity)
        authority.client(CLUSTER).directory(self.paths.client_credentials(self.assignment))
        self.backend = self.agent()

    def agent(self) -> kubernetes_backend.KubernetesBackend:
        nothing: Any = None
        runtime: Any = self.runtime
        api: Any = Api(self.runtime)
        return kubernetes_backend.KubernetesBackend(
            api,
            runtime=runtime,
            owner=nothing,
            paths=self.paths,
            settings=workloads.Settings("zurich", "hanse", "client:1"),
            claims=None,
            stop_grace_seconds=1,
        )

    async def start(self, address: str) -> None:
        assignment = dataclasses.replace(self.assignment, aggregator_address=address)
        allowed = decision.Allowed("rule", {})
        await self.runtime.start(await self.backend.workload("hub", assignment, allowed, test_pods.OFFER))

    async def has_moved(self, address: str) -> bool:
        """Whether the client has to follow, now that the name leads to this door."""
        return await self.backend.has_moved(dataclasses.replace(self.assignment, aggregator_address=address))


@pytest.fixture
def authority() -> fakes.Authority:
    return fakes.Authority()


@pytest.fixture
def edge(tmp_path: pathlib.Path, authority: fakes.Authority, monkeypatch: pytest.MonkeyPatch) -> Edge:
    async def ask(host: str, number: int) -> tuple[str, ...]:
        return ("127.0.0.1",)

    monkeypatch.setattr(name_resolution, "ips", ask)
    return Edge(tmp_path / "edge", authority)


@contextlib.asynccontextmanager
async def door_of(
    authority: fakes.Authority, identity: identities.AggregatorIdentity, path: pathlib.Path
) -> AsyncIterator[str]:
    """Serve as this aggregator while the block runs."""
    server = grpc.aio.server()
    own = authority.server(identity).directory(path)
    number = server.add_secure_port("127.0.0.1:0", own.server_credentials())
    await server.start()
    try:
        yield f"hub.example:{number}"
    finally:
        await server.stop(0)


@pytest.mark.parametrize("presented", [None, ANOTHER], ids=["no listener", "another aggregator"])
async def test_a_client_follows_its_aggregator(
    edge: Edge,
    authority: fakes.Authority,
    tmp_path: pathlib.Path,
    monkeypatch: pytest.MonkeyPatch,
    presented: identities.AggregatorIdentity | None,
) -> None:
    """The old address is unused, or belongs to another server. The agent restarts the client, also if an
    earlier agent started it.
    """
    monkeypatch.setattr(kubernetes_backend, "ANSWER_SECONDS", 0.5)
    async with contextlib.AsyncExitStack() as stack:
        before = NOBODY
        if presented is not None:
            before = await stack.enter_async_context(door_of(authority, presented, tmp_path / "before"))
        now = await stack.enter_async_context(door_of(authority, AGGREGATOR, tmp_path / "now"))
        await edge.start(before)
        for _ in range(2):
            async with asyncio.timeout(PATIENCE_SECONDS):
                while not await edge.has_moved(now):  # a busy machine may take longer to answer
                    pass
            edge.backend = edge.agent()
            assert len(await edge.backend.existing_clients()) == 1
        await edge.start(now)
        assert not await edge.has_moved(now)


async def test_a_client_that_reaches_its_aggregator_is_left_alone(
    edge: Edge, authority: fakes.Authority, tmp_path: pathlib.Path
) -> None:
    """Some names lead to one of several doors in turn."""
    async with (
        door_of(authority, AGGREGATOR, tmp_path / "one") as first_door,
        door_of(authority, AGGREGATOR, tmp_path / "other") as second_door,
    ):
        await edge.start(first_door)
        assert not await edge.has_moved(second_door)


async def test_a_client_is_not_sent_where_nobody_is(edge: Edge, monkeypatch: pytest.MonkeyPatch) -> None:
    """While the whole hub is unreachable, a restart would lose work and gain nothing."""
    monkeypatch.setattr(kubernetes_backend, "ANSWER_SECONDS", 0.1)
    await edge.start("hub.example:2")
    assert not await edge.has_moved(NOBODY)


async def test_a_name_server_that_is_away_moves_nobody(edge: Edge, monkeypatch: pytest.MonkeyPatch) -> None:
    """No answer is no other answer."""

    async def fail(host: str, number: int) -> tuple[str, ...]:
        raise TimeoutError("timed out")

    await edge.start("hub.example:2")
    monkeypatch.setattr(name_resolution, "ips", fail)
    assert not await edge.has_moved(NOBODY)
