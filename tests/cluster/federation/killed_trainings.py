"""A training on real clusters whose programs are killed, and the outcome of an undisturbed one."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence

import pytest

from tests.cluster.federation import counting
from tests.cluster.federation.faults import Injector
from tests.cluster.federation.trainings import Clusters, Manifest, condition, eventually, of_cluster

Faults = Sequence[Callable[[Injector], None]]

ON_AN_EDGE: Faults = (
    Injector.client_process,
    Injector.agent_process,
    Injector.client_pod,
    Injector.edge_api_server,
    Injector.agent_pod,
    Injector.kubelet_killed,
    Injector.client_without_a_node,
    Injector.edge_drained,
    Injector.kubelet_stopped,
)
FIRST = 2
"""The round of the first fault; the others follow, one a round."""
ROUNDS = FIRST + len(ON_AN_EDGE)
"""The last one has no fault. Status keeps the metrics of ten: of all from the first fault on."""


def train(clusters: Clusters, name: str, edges: Sequence[str], held_count: int = 0) -> None:
    """Start a training on these edges. The first edge waits in this many rounds until the test
    releases it.
    """
    rounds = {f"held-{FIRST + number}": True for number in range(held_count)}
    for edge in edges:
        clusters.offer(edge, name, rounds if edge == edges[0] else {})
    clusters.train(
        name,
        rounds=ROUNDS,
        client_app=counting.CLIENT_APP,
        run_config={"fraction-evaluate": 0.0},
        clusters={"minimum": len(edges)},
        round={"deadlineSeconds": 600},
    )


def works_on(client: counting.Victim, number: int, after: str) -> None:
    """Wait until a client works on a round, with the state that it should have."""
    work = f"works on round {number} after {number - 1} calls"
    eventually(lambda: work in client.log(), lambda: f"round {number} after {after}: {client.log()}")


def inject_faults(clusters: Clusters, name: str, faults: Faults) -> None:
    """Cause one fault after another, each in its own round."""
    injector, before = Injector(clusters, name), "the start"
    for number, inject in enumerate(faults, FIRST):
        works_on(injector.client, number, before)
        began = time.monotonic()
        inject(injector)
        print(f"round {number}: {inject.__name__}, {time.monotonic() - began:.1f} s", flush=True)
        clusters.release(name, [injector.edge])
        before = inject.__name__


def outcome(status: Manifest, edges: Sequence[str]) -> Manifest:
    """How a training ended: the first round that has other metrics is that of the fault that did it."""
    assert status["phase"] == "Completed", condition(status, "Failed")
    return {
        "states": [of_cluster(status, edge)["state"] for edge in edges],
        "rounds": {entry["round"]: entry["values"] for entry in status["metrics"]},
        "model": status["model"]["sha256"],
    }


@pytest.fixture(scope="module")
def reference(clusters: Clusters) -> Manifest:
    """How an undisturbed training of two edges ends."""
    edges = clusters.edges[:2]
    train(clusters, "undisturbed", edges)
    undisturbed = outcome(clusters.ended("undisturbed"), edges)
    assert undisturbed["states"] == ["Completed"] * 2
    assert list(undisturbed["rounds"]) == list(range(FIRST, ROUNDS + 1))
    return undisturbed
