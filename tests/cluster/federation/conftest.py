"""One federation for the session: a lab with a hub and three edges, on which Hanse is installed as by
operators.

`HANSE_TEST_FEDERATION=NAME` uses the lab with this name, creates it if needed, and keeps it for the next run.
`HANSE_TEST_EDGES="a b"` sets the names of its edges. Images are always built from this checkout and loaded
again.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import json
import os
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import pytest

from hanse.installation.distribution import images
from hanse.simulation.clusters import engine, federation
from hanse.simulation.lab import choose, interface
from hanse.simulation.lab.bare import layout, provider
from tests.cluster import conftest as cluster
from tests.cluster import labs
from tests.cluster.federation.trainings import Clusters

REUSED_LAB = os.environ.get("HANSE_TEST_FEDERATION", "")
EDGES = tuple(os.environ.get("HANSE_TEST_EDGES", "budapest cleveland long-beach").split())
BY_HAND = EDGES[-1]
"""The edge that joins without being approved; an operator approves it."""


@pytest.fixture(scope="session")
def clusters(machine: choose.Machine, kubectl: Path) -> Iterator[Clusters]:
    """Bring everything up once."""
    yield from federated("trials", EDGES, kubectl, REUSED_LAB)


def federated(
    purpose: str,
    edges: tuple[str, ...],
    kubectl: Path,
    reused_lab: str = "",
    pack: Callable[[Sequence[images.Built]], Path] = images.together,
    *,
    joins: bool = True,
) -> Iterator[Clusters]:
    """Yield a lab with a hub. joins: False leaves the edges without Hanse."""
    name = reused_lab or f"{purpose}-{cluster.CHECKOUT}"
    lab = choose.lab(name)
    plan = interface.LabSpec(name, edges, cluster.MINOR)
    lab_federation = federation.Federation(lab, lambda text: cluster.print_step("federation", text))
    try:
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            building = thread.submit(
                images.build, engine.TARGETS, lambda text: cluster.print_step("images", text)
            )
            if not reused_lab:
                lab.down(cluster.print_step)
            lab.up(plan, cluster.print_step)
            labs.raise_processor_share(layout.cgroup_root(name))
            archive = pack(building.result())
        lab.load([archive], plan.clusters)
        asyncio.run(_federate(lab_federation, edges) if joins else lab_federation.install_hub())
        yield Clusters(lab, kubectl, edges, lab_federation.hub_address)
    finally:
        if not reused_lab:
            lab.down(cluster.print_step)


async def _federate(lab_federation: federation.Federation, edges: tuple[str, ...]) -> None:
    """Install the hub and join the edges that have not joined: all by token, one approved by hand."""
    await lab_federation.install_hub()
    absent = [edge for edge in edges if not await lab_federation.has_agent(edge)]
    await lab_federation.renew([edge for edge in edges if edge not in absent])
    await lab_federation.join_all([edge for edge in absent if edge != BY_HAND])
    if BY_HAND not in absent:
        return
    joining = asyncio.create_task(lab_federation.join(BY_HAND, approve=False))
    assert (await _listed_cluster(lab_federation, BY_HAND))["acceptance"] == "Pending"
    await lab_federation.hanse(interface.HUB, "clusters", "approve", BY_HAND)
    await joining


async def _listed_cluster(lab_federation: federation.Federation, name: str) -> dict[str, str]:
    """Return what the hub's operator sees of a cluster, as soon as it is there."""
    while True:
        listed = json.loads(await lab_federation.hanse(interface.HUB, "clusters", "list", "-o", "json"))
        for edge_cluster in listed:
            if edge_cluster["name"] == name:
                return dict(edge_cluster)
        await asyncio.sleep(0.5)


@pytest.fixture(scope="module")
def bare(clusters: Clusters) -> provider.Bare:
    """The lab, for tests that look into its network namespaces."""
    if not isinstance(clusters.lab, provider.Bare):
        pytest.skip("it looks into the bare provider's network namespaces")
    return clusters.lab
