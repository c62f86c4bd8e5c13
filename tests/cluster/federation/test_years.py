"""What happens to a federation in years, all during one training. Its model is that of an undisturbed one.

The clients are held in each even round. Meanwhile one step disturbs the federation.
"""

from __future__ import annotations

import asyncio
import dataclasses
import functools
import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import grpc.aio
import pytest

from coordinator.operator.enrollment import ca_secrets
from federation.trust import credentials
from federation.wire import hanse_pb2 as pb
from federation.wire import hanse_pb2_grpc as pb_grpc
from federation.wire.network import addresses
from hanse.simulation.lab import choose
from hanse.simulation.lab.bare import provider
from hanse.simulation.lab.together import together
from tests.cluster import conftest as cluster
from tests.cluster.federation import conftest, counting, trainings, upheavals
from tests.cluster.federation.trainings import HUB, Clusters, eventually
from tests.fakes import ca_changes

pytestmark = [pytest.mark.cluster, pytest.mark.full]

EDGES = STAYING, RESTING = ("budapest", "cleveland")
TRAINING = "years"


@pytest.fixture(scope="module")
def clusters(machine: choose.Machine, kubectl: Path) -> Iterator[Clusters]:
    """A federation of its own, because the steps change it for good."""
    yield from conftest.federated("years", EDGES, kubectl)


@dataclasses.dataclass(frozen=True)
class Years:
    clusters: Clusters
    directory: Path

    def hanse(self, place: str, *arguments: str) -> str:
        return trainings.hanse(*arguments, kubeconfig=self.clusters.lab.kubeconfig(place))

    def ca(self, *arguments: str) -> dict[str, Any]:
        return dict(json.loads(self.hanse(HUB, "ca", *arguments, "-o", "json")))

    def ca_secret(self) -> ca_secrets.Stored:
        text = self.clusters.kubectl(HUB, "get", "secret", "hanse-ca", "-n", "hanse-system", "-o", "json")
        return ca_secrets.read(json.loads(text)["data"], "hanse.local")

    def until_phase(self, phase: str) -> None:
        eventually(lambda: self.ca_secret().keyring.phase == phase, lambda: self.hanse(HUB, "ca", "status"))

    def scale_agent(self, edge: str, replicas: int) -> None:
        self.clusters.kubectl(edge, "scale", "-n", "hanse", "deploy/hanse-agent", f"--replicas={replicas}")

    def pods(self, place: str, component: str) -> list[str]:
        selector = f"app.kubernetes.io/component={component}"
        return [pod["metadata"]["uid"] for pod in self.clusters.get(place, "pods", "", "-A", "-l", selector)]

    def admits(self, caller: credentials.CredentialDirectory) -> bool:
        """Whether the lab's hub answers a call of an edge with these credentials."""
        host, port = addresses.split(self.clusters.door)
        address = f"127.0.0.1:{self.clusters.lab.node(STAYING).forward(port, host)}"

        async def call() -> None:
            async with caller.channel(address, "coordinator.hanse.local") as channel:
                await pb_grpc.EnrollmentStub(channel).ReturnToken(pb.ReturnTokenRequest(), timeout=60)

        try:
            asyncio.run(call())
        except grpc.aio.AioRpcError:
            return False
        return True


def standings(status: dict[str, Any]) -> dict[str, str]:
    return {entry["name"]: entry["state"] for entry in status["clusters"]}


def rotate_the_ca_while_an_edge_is_off(years: Years) -> None:
    def processes() -> list[list[str]]:
        return [years.pods(HUB, "coordinator"), years.pods(HUB, "aggregator"), years.pods(STAYING, "agent")]

    old_hash, before = years.ca("status")["caHash"], processes()
    years.scale_agent(RESTING, 0)
    eventually(lambda: not years.pods(RESTING, "agent"), "the end of the agent")
    years.ca("rotate")
    years.until_phase("Signing")
    waiting = {STAYING: "Current", RESTING: "Disconnected"}
    eventually(lambda: standings(years.ca("status")) == waiting, lambda: years.hanse(HUB, "ca", "status"))
    print(years.hanse(HUB, "ca", "status"))

    years.scale_agent(RESTING, 1)
    years.until_phase("Stable")
    status = years.ca("status")
    assert status["trusted"] == [status["caHash"]] != [old_hash]
    assert processes() == before


def replace_the_ca_after_a_leak(years: Years) -> None:
    leaked = years.ca_secret().keyring.current
    forged = ca_changes.forged(leaked, STAYING, leaked.certificate_pem, years.directory / "forged")
    assert years.admits(forged)

    status = years.ca("replace", "--yes")
    assert standings(status) == dict.fromkeys(EDGES, "Unconfirmed")
    print(years.hanse(HUB, "ca", "status"))
    for edge in EDGES:
        years.hanse(edge, *status["command"].split()[1:])

    assert standings(years.ca("status")) == dict.fromkeys(EDGES, "Current")
    old_key = years.hanse(STAYING, "gate", "key")
    new_key = json.loads(years.hanse(STAYING, "gate", "replace-keys", "-o", "json"))["gateKey"]
    assert new_key != old_key.strip()
    eventually(lambda: years.hanse(STAYING, "gate", "key").strip() == new_key, "the published key")
    bundle_pem = years.ca_secret().keyring.bundle_pem
    assert not years.admits(ca_changes.forged(leaked, STAYING, bundle_pem, years.directory / "forged"))


def move_the_hub(years: Years) -> None:
    upheavals.move_hub(years.clusters)
    together(functools.partial(upheavals.follow_hub, years.clusters), EDGES)


def drain_a_node(years: Years) -> None:
    clusters = years.clusters
    second = upheavals.add_node(clusters, STAYING)
    upheavals.drain(clusters, STAYING, STAYING)
    upheavals.until_agent_on(clusters, STAYING, second)


def lose_a_node(years: Years) -> None:
    """Agent and client run on the second node, because the first was drained."""
    clusters = years.clusters
    clusters.kubectl(STAYING, "uncordon", STAYING)
    clusters.lab.stop_second_node(STAYING)
    upheavals.until_agent_on(clusters, STAYING, STAYING)


STEPS: tuple[Callable[[Years], None], ...] = (
    rotate_the_ca_while_an_edge_is_off,
    replace_the_ca_after_a_leak,
    move_the_hub,
    drain_a_node,
    lose_a_node,
)


def begin(clusters: Clusters, name: str, held_rounds: range) -> None:
    for edge in EDGES:
        clusters.offer(edge, name, {f"held-{number}": True for number in held_rounds})
    rounds = 2 * len(STEPS) + 1
    clusters.train(name, rounds=rounds, client_app=counting.CLIENT_APP, round={"deadlineSeconds": 1200})


def until_held(clusters: Clusters, edge: str, number: int) -> None:
    client = counting.Victim(clusters, edge, TRAINING)
    eventually(lambda: f"works on round {number} " in client.log(), lambda: str(clusters.status(TRAINING)))


def all_train(status: trainings.Manifest) -> bool:
    states = [trainings.of_cluster(status, edge).get("state") for edge in EDGES]
    return status["phase"] == "Running" and states == ["Training"] * len(EDGES)


@pytest.mark.promise(
    "A training survives a new CA, a leak of its key, a new address, and drained and lost nodes"
)
def test_a_training_lasts_through_the_years(clusters: Clusters, tmp_path: Path) -> None:
    if not isinstance(clusters.lab, provider.Bare):
        pytest.skip("only the bare provider has second nodes")
    years, held_rounds = Years(clusters, tmp_path), range(2, 2 * len(STEPS) + 1, 2)
    with clusters.logs_after_a_failure():
        begin(clusters, "undisturbed", range(0))
        begin(clusters, TRAINING, held_rounds)
        undisturbed = clusters.ended("undisturbed")
        eventually(lambda: len(years.pods(HUB, "aggregator")) == 1, "the end of the undisturbed aggregator")
        for number, step in zip(held_rounds, STEPS, strict=True):
            for edge in EDGES:
                until_held(clusters, edge, number)
            cluster.print_step("years", step.__name__)
            step(years)
            for edge in EDGES:  # a client that was ended repeats its round
                until_held(clusters, edge, number)
            clusters.until(TRAINING, all_train)
            clusters.release(TRAINING)
        status = clusters.ended(TRAINING)
        assert status["phase"] == "Completed", trainings.condition(status, "Failed")
        assert status["model"]["sha256"] == undisturbed["model"]["sha256"]
        for edge in EDGES:
            years.hanse(edge, "audit", "verify")
