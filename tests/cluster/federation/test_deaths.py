"""Processes, pods and nodes of real clusters fail during rounds. The model is the same as without faults.

A training gets one fault after another, each in a round that cannot end before. Its app counts its calls in
`context.state`, and the count is in the model, so a repeated call or lost state would change the model.
test_large_model.py tests faults during transfers.
"""

from __future__ import annotations

import contextlib
import signal

import pytest

from tests.cluster.federation import counting, killed_trainings, killing
from tests.cluster.federation.faults import Injector, link_cut
from tests.cluster.federation.killed_trainings import (
    FIRST,
    ON_AN_EDGE,
    Faults,
    inject_faults,
    outcome,
    train,
    works_on,
)
from tests.cluster.federation.trainings import HUB, Clusters, Manifest

reference = killed_trainings.reference

pytestmark = [pytest.mark.cluster, pytest.mark.full]
ON_THE_HUB: Faults = (
    Injector.coordinator_process,
    Injector.aggregator_process,
    Injector.coordinator_pod,
    Injector.aggregator_pod,
    Injector.hub_api_server,
    Injector.hub_drained,
)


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
