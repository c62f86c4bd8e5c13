"""Processes, pods and nodes of real clusters fail during rounds. The model is the same as without faults.

A training gets one fault after another, each in a round that cannot end before. Its app counts its calls in
`context.state`, and the count is in the model, so a repeated call or lost state would change the model.
test_large_model.py tests faults during transfers.
"""

from __future__ import annotations

import contextlib
import signal
import time
from collections.abc import Callable, Sequence

import pytest

from tests.cluster.federation import counting, killing
from tests.cluster.federation.faults import Injector, link_cut
from tests.cluster.federation.trainings import HUB, Clusters, Manifest, condition, eventually, of_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.full]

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
ON_THE_HUB: Faults = (
    Injector.coordinator_process,
    Injector.aggregator_process,
    Injector.coordinator_pod,
    Injector.aggregator_pod,
    Injector.hub_api_server,
    Injector.hub_drained,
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


@pytest.mark.promise("Rounds continue while an API server is unavailable")
def test_rounds_go_on_while_api_servers_stand_still(clusters: Clusters, reference: Manifest) -> None:
    """Those of the hub and of the second edge. test_api_away.py stops them for longer than a Lease."""
    name, edges = "without-api", clusters.edges[:2]
    train(clusters, name, edges, held_count=3)
    client = counting.Victim(clusters, edges[0], name)
    works_on(client, FIRST, "the start")

    with contextlib.ExitStack() as stopped:
        for cluster in (HUB, edges[1]):
            killing.kill_program(clusters, cluster, "kube-apiserver", signal.SIGSTOP)
            stopped.callback(killing.kill_program, clusters, cluster, "kube-apiserver", signal.SIGCONT)
        for number in (FIRST + 1, FIRST + 2):
            client.release()
            works_on(client, number, "the stop of the API servers")

    clusters.release(name, edges[:1])
    assert outcome(clusters.ended(name), edges) == reference


@pytest.mark.promise("On real clusters the model is the same, whichever process or pod is killed")
def test_the_model_is_the_same_whatever_an_edge_meets(clusters: Clusters, reference: Manifest) -> None:
    """One edge has all the faults, while the link of another, in another training, is cut for two minutes."""
    hit, bystander, away = clusters.edges
    train(clusters, "link-cut", [away, bystander], held_count=1)
    works_on(counting.Victim(clusters, away, "link-cut"), FIRST, "the start")
    with link_cut(clusters, away):
        clusters.release("link-cut", [away])
        train(clusters, "edge-hit", [hit, bystander], held_count=len(ON_AN_EDGE))
        inject_faults(clusters, "edge-hit", ON_AN_EDGE)
        assert outcome(clusters.ended("edge-hit"), [hit, bystander]) == reference
    assert outcome(clusters.ended("link-cut"), [away, bystander]) == reference


@pytest.mark.promise("On real clusters the model is the same, whichever process or pod is killed")
def test_the_model_is_the_same_whatever_the_hub_meets(clusters: Clusters, reference: Manifest) -> None:
    """Its programs, pods and node fail. Afterwards all edges are connected."""
    edges = clusters.edges[:2]
    train(clusters, "hub-hit", edges, held_count=len(ON_THE_HUB))
    inject_faults(clusters, "hub-hit", ON_THE_HUB)
    assert outcome(clusters.ended("hub-hit"), edges) == reference
