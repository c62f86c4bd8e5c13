"""A model of 100 MB on real clusters, with all faults during transfers, one after another.

The app counts its calls in `context.state`, and the count is in the model, so a repeated call or lost state
would change the model.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence

import pytest

from hanse.simulation.lab.bare import provider
from tests.cluster.federation import counting, traffic
from tests.cluster.federation.faults import Injector, link_cut
from tests.cluster.federation.trainings import Clusters, condition, eventually, of_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.full]

SERVER_APP = '''
"""Federated averaging of ten arrays of 10 MB each."""

import numpy as np
from flwr.app import Array, ArrayRecord
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg

app = ServerApp()


@app.main()
def main(grid, context):
    values = np.arange(2_500_000, dtype=np.float32) % 997
    FedAvg(fraction_evaluate=0.0, min_train_nodes=2, min_available_nodes=2).start(
        grid=grid,
        initial_arrays=ArrayRecord({f"layer-{n}": Array(values / (n + 7)) for n in range(10)}),
        num_rounds=int(context.run_config["rounds"]),
    )
'''

MIDDLE_BYTES = 30_000_000
"""Of 100: more than anything else sends, and far from the end."""
LINK_MBIT = 200.0
"""A transfer takes four seconds, so that it is met in its middle; the other edge has finished by then."""

INJURIES: tuple[tuple[traffic.Direction, Callable[[Injector], None]], ...] = (
    ("down", Injector.aggregator_process),
    ("up", Injector.client_process),
    ("down", Injector.client_pod),
    ("up", Injector.aggregator_pod),
    ("down", Injector.hub_api_server),
    ("up", Injector.edge_api_server),
    ("down", Injector.agent_process),
    ("up", Injector.coordinator_process),
    ("down", Injector.coordinator_pod),
    ("up", Injector.client_pod),
    ("down", Injector.agent_pod),
    ("up", Injector.kubelet_stopped),
    ("down", Injector.client_process),
)
ROUNDS = 4 + sum(direction == "up" for direction, _ in INJURIES)
"""Each round has one transfer either way, and some pass while an API server starts."""


def train(clusters: Clusters, name: str, edges: Sequence[str]) -> None:
    for edge in edges:
        clusters.offer(edge, name)
    clusters.train(
        name,
        rounds=ROUNDS,
        client_app=counting.CLIENT_APP,
        server_app=SERVER_APP,
        clusters={"minimum": len(edges)},
        communication={"encoding": "Plain"},  # the faults are timed by the bytes on the link
        round={"deadlineSeconds": 900},
        client={"maximumRestarts": 10},
        server={"maximumRestarts": 10},
    )


def until_middle(lab: provider.Bare, edge: str, direction: traffic.Direction) -> None:
    """Wait until a transfer to or from an edge is in its middle. Fails if none comes."""
    router = lab.node(edge).cluster
    began = traffic.passed(router, direction)
    eventually(lambda: traffic.passed(router, direction) - began > MIDDLE_BYTES, f"transfer {direction}")


def model(clusters: Clusters, name: str, edges: Sequence[str]) -> str:
    """Return the SHA-256 of a training's model after its end, and check that all clusters took part."""
    status = clusters.ended(name)
    assert status["phase"] == "Completed", condition(status, "Failed")
    assert [of_cluster(status, edge)["state"] for edge in edges] == ["Completed"] * len(edges)
    return str(status["model"]["sha256"])


def test_a_large_model_meets_every_fault_in_mid_transfer(clusters: Clusters) -> None:
    """One training has them all, while another one's link is cut for two minutes; both have the model of one
    that nothing happens to.
    """
    lab = clusters.lab
    if not isinstance(lab, provider.Bare):
        pytest.skip("it looks at the routers and the processes of the bare provider")
    hit, bystander, away = clusters.edges
    train(clusters, "large", [hit, bystander])
    want = model(clusters, "large", [hit, bystander])
    try:
        lab.limit(away, LINK_MBIT)
        train(clusters, "large-cut", [away, bystander])
        until_middle(lab, away, "up")
        with link_cut(clusters, away):
            lab.limit(hit, LINK_MBIT)
            train(clusters, "large-injured", [hit, bystander])
            injector = Injector(clusters, "large-injured")
            for direction, injure in INJURIES:
                until_middle(lab, hit, direction)
                began = time.monotonic()
                injure(injector)
                print(f"{direction}: {injure.__name__}, {time.monotonic() - began:.1f} s", flush=True)
            assert model(clusters, "large-injured", [hit, bystander]) == want
    finally:
        for edge in (hit, away):
            lab.restore(edge)
    assert model(clusters, "large-cut", [away, bystander]) == want
