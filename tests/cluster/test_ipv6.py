"""A federation on clusters whose nodes, pods and Services have IPv6 addresses only."""

from __future__ import annotations

import asyncio
import ipaddress
from collections.abc import Iterator
from pathlib import Path

import pytest

from hanse.simulation.clusters import federation
from hanse.simulation.lab import choose, cluster_images, interface
from hanse.simulation.lab.bare import provider
from tests.cluster.conftest import CHECKOUT, MINOR, print_step
from tests.cluster.federation import trainings

pytestmark = pytest.mark.full

NAME = f"ipv6-{CHECKOUT}"
EDGES = ("edge-1",)


@pytest.fixture
def clusters(machine: choose.Machine, kubectl: Path) -> Iterator[trainings.Clusters]:
    """A hub with an edge that has joined."""
    if reason := machine[interface.Provider.BARE]:
        pytest.skip(f"it takes the bare provider: {reason}")
    lab = provider.Bare(NAME)
    lab.down(print_step)
    try:
        cluster_images.start_and_load(lab, interface.LabSpec(NAME, EDGES, MINOR, ipv6=True), print_step)
        lab_federation = federation.Federation(lab, lambda text: print_step("federation", text))
        asyncio.run(_federate(lab_federation))
        yield trainings.Clusters(lab, kubectl, EDGES, lab_federation.hub_address)
    finally:
        lab.down(print_step)


async def _federate(lab_federation: federation.Federation) -> None:
    await lab_federation.install_hub()
    await lab_federation.join_all(EDGES)


@pytest.mark.promise("IPv6-only clusters need no settings")
def test_a_training_runs_on_clusters_with_ipv6_only(clusters: trainings.Clusters) -> None:
    """Edges reach the hub and clients the aggregator; clients find their network restricted."""
    for edge in EDGES:
        clusters.offer(edge, "numbers")
    clusters.train("numbers")
    status = clusters.ended("numbers")
    assert status["phase"] == "Completed", trainings.condition(status, "Failed")
    for cluster, namespace in ((trainings.HUB, "hanse-system"), *((edge, "hanse") for edge in EDGES)):
        for pod in clusters.get(cluster, "pods", namespace):
            assert [ipaddress.ip_address(address["ip"]).version for address in pod["status"]["podIPs"]] == [6]
