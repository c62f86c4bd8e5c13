"""The lab's network: edges can connect to the hub, the hub cannot connect to an edge, and links can fail."""

from __future__ import annotations

import subprocess

import pytest

from hanse.simulation.lab import interface
from hanse.simulation.lab.bare import layout, network, provider
from tests.cluster import labs

pytestmark = pytest.mark.full

# Longer than a first packet that is lost and sent again.
SECONDS = "4"


@pytest.fixture
def bare(lab: labs.TestLab) -> provider.Bare:
    if not isinstance(lab.lab, provider.Bare):
        pytest.skip("it looks into the bare provider's network namespaces")
    return lab.lab


def dials(namespace: str, address: str, port_number: int) -> bool:
    """Whether a TCP connection from this network namespace is accepted."""
    script = f"exec 3<>/dev/tcp/{address}/{port_number}"
    command = network.inside(namespace, "timeout", SECONDS, "bash", "-c", script)
    return subprocess.run(command.argv, capture_output=True).returncode == 0


def places(bare: provider.Bare) -> tuple[layout.Cluster, layout.Cluster, layout.Cluster]:
    return bare.node("hub").cluster, bare.node("edge-1").cluster, bare.node("edge-2").cluster


def test_an_edge_reaches_the_hub_and_the_hub_no_edge(bare: provider.Bare) -> None:
    """The API servers listen on all addresses of their nodes; only the hub's is reached from elsewhere."""
    hub, edge, other_edge = places(bare)
    assert dials(edge.netns, bare.hub_address, labs.HUB_API)
    assert dials(edge.netns, edge.node_address, labs.HUB_API), "the edge's own API server listens"
    assert not dials(hub.netns, edge.wan_address, labs.HUB_API)
    assert not dials(other_edge.netns, edge.wan_address, labs.HUB_API), "nor does another edge"


def test_not_even_a_route_leads_the_hub_into_an_edge(bare: provider.Bare) -> None:
    """Even a route to the edge's inner network through its router does not help."""
    hub, edge, _ = places(bare)
    route = ("route", "{}", str(layout.LAN), "via", edge.wan_address)
    subprocess.run(["ip", "-n", hub.netns, *(part.format("add") for part in route)], check=True)
    try:
        assert not dials(hub.netns, edge.node_address, labs.HUB_API)
    finally:
        subprocess.run(["ip", "-n", hub.netns, *(part.format("del") for part in route)], check=True)


def test_a_cut_link_is_cut_both_ways_and_restored(bare: provider.Bare) -> None:
    """The cluster behind the cut runs on; afterwards everything is as before."""
    hub, edge, other_edge = places(bare)
    bare.cut("edge-1")
    try:
        assert not dials(edge.netns, bare.hub_address, labs.HUB_API)
        assert dials(other_edge.netns, bare.hub_address, labs.HUB_API), "the other edge keeps its link"
        states = {cluster.name: (cluster.link, cluster.ready) for cluster in status(bare).clusters}
        assert (states["edge-1"], states["edge-2"]) == (("cut", True), ("open", True))
    finally:
        bare.restore("edge-1")
    assert dials(edge.netns, bare.hub_address, labs.HUB_API)
    assert not dials(hub.netns, edge.wan_address, labs.HUB_API)


def test_a_limited_link_says_so_and_is_restored(bare: provider.Bare) -> None:
    """Status names the limit; `restore` removes it."""
    bare.limit("edge-2", 8)
    try:
        assert (
            next(cluster.link for cluster in status(bare).clusters if cluster.name == "edge-2")
            == "limited to 8 Mbit/s"
        )
    finally:
        bare.restore("edge-2")
    assert next(cluster.link for cluster in status(bare).clusters if cluster.name == "edge-2") == "open"


def status(bare: provider.Bare) -> interface.LabStatus:
    lab_status = bare.status()
    assert lab_status is not None
    return lab_status
