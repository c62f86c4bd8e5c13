"""A client's state in a cluster stays with its owner, and only unwanted state is deleted."""

import dataclasses
import pathlib
from collections.abc import AsyncIterator

import pytest

from edge_agent.agent.clients import state_claims, state_ownership
from federation.kube import client
from federation.runtime import interface
from federation.wire.messages import assignments
from tests.fakes import api_server

ASSIGNMENT = assignments.Assignment("u", "lab", "study", "rows", f"sha256:{'5c' * 32}")
CLAIM = "PersistentVolumeClaim"


@dataclasses.dataclass
class Edge:
    server: api_server.ApiServer
    api: client.Client
    claims: state_claims.StateClaims

    async def start(self, name: str = "client-a", **changes: object) -> bytes:
        owner = state_ownership.describe(dataclasses.replace(ASSIGNMENT, **changes))
        volume, key = await self.claims.provide(name, owner)
        assert volume == {"persistentVolumeClaim": {"claimName": f"{name}-state"}}
        return key

    async def patch(self, kind: str, **fields: object) -> None:
        await self.api.patch(kind, "client-a-state", "hanse", fields)

    def names(self) -> list[str]:
        return [*self.server.names("persistentvolumeclaims"), *self.server.names("secrets")]


@pytest.fixture
async def edge(tmp_path: pathlib.Path) -> AsyncIterator[Edge]:
    async with (
        api_server.ApiServer(tmp_path) as server,
        await client.Client.connect(server.kubeconfig, patience_seconds=0) as api,
    ):
        yield Edge(
            server, api, state_claims.StateClaims(api, state_claims.ClaimSettings("hanse", "1Gi", "fast"))
        )


async def test_a_client_gets_its_state_again_and_another_owner_never(edge: Edge) -> None:
    key = await edge.start()
    assert await edge.start(rounds=9) == key != await edge.start("client-b")
    spec = (await edge.api.get(CLAIM, "client-a-state", "hanse"))["spec"]
    secret = (await edge.api.get("Secret", "client-a-state", "hanse"))["metadata"]
    assert secret["labels"]["hanse.dev/dataset"] == "rows"
    (owner,) = secret["ownerReferences"]
    assert owner.items() >= {"apiVersion": "v1", "kind": CLAIM, "name": "client-a-state"}.items()
    assert (spec["storageClassName"], spec["resources"]["requests"]["storage"]) == ("fast", "1Gi")
    with pytest.raises(interface.RuntimeUnavailable):
        await edge.start(dataset="other")
    assert edge.names() == ["client-b-state"] * 2
    assert await edge.start(dataset="other") != key


async def test_a_claim_of_an_earlier_version_is_bound_to_the_code_that_finds_it(edge: Edge) -> None:
    key = await edge.start()
    await edge.patch(CLAIM, metadata={"labels": {"hanse.dev/code": None}})
    assert await edge.start() == key
    with pytest.raises(interface.RuntimeUnavailable):
        await edge.start(image="other:1")


@pytest.mark.parametrize(
    "damage",
    [
        {"data": None},
        {"data": {"state.key": "c2hvcnQ="}},
        {"metadata": {"ownerReferences": None}},
        {"metadata": {"ownerReferences": [{"uid": "an earlier PVC"}]}},
    ],
)
async def test_a_key_that_is_damaged_or_about_to_be_deleted_is_replaced(edge: Edge, damage: dict) -> None:
    key = await edge.start()
    await edge.patch("Secret", **damage)
    assert key != await edge.start() == await edge.start()
    assert len(await edge.start()) == 32
    await edge.api.delete(CLAIM, "client-a-state", "hanse")
    assert edge.names() == [], "the key goes with its PVC"


async def test_a_claim_that_is_being_deleted_is_neither_used_nor_deleted_again(edge: Edge) -> None:
    await edge.start()
    await edge.patch(CLAIM, metadata={"deletionTimestamp": "2026-03-01T12:00:00Z"})
    with pytest.raises(interface.RuntimeUnavailable):
        await edge.start()
    await edge.claims.prune(lambda _: False)
    assert edge.names() == ["client-a-state"] * 2


async def test_only_the_state_of_unwanted_clients_is_deleted(edge: Edge) -> None:
    await edge.api.create(
        {"apiVersion": "v1", "kind": CLAIM, "metadata": {"name": "patients-state", "namespace": "hanse"}}
    )
    for name in ("client-a", "client-b"):
        await edge.start(name)
    await edge.patch("Secret", metadata={"ownerReferences": None})  # as if no garbage were collected
    for method in ("GET", "DELETE"):
        refusal = edge.server.refuse(method, "persistentvolumeclaims", 403)
        await edge.claims.prune(lambda _: False)
        edge.server.stop(refusal)
        assert len(edge.names()) == 5, "a PVC without its key would be useless"
    await edge.claims.prune(lambda name: name == "client-b")
    assert edge.names() == ["client-b-state", "patients-state", "client-b-state"]
    edge.server.refuse("GET", "persistentvolumeclaims", 403)
    with pytest.raises(interface.RuntimeUnavailable):
        await edge.start("client-b")
