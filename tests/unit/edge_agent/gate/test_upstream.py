"""To which addresses a gate refuses to connect. These tests compare texts and open no connection."""

from __future__ import annotations

import pytest

from edge_agent.gate import upstream
from federation.wire.network import cloud_metadata

HUB, CLOSED = "192.0.2.7", ("192.0.2.1:443",)


@pytest.mark.parametrize(
    "ip",
    ["192.0.2.1", "::ffff:192.0.2.1", *(network.partition("/")[0] for network in cloud_metadata.NETWORKS)],
)
def test_one_closed_address_refuses_the_whole_name(ip: str) -> None:
    assert not upstream.find_closed_reason([HUB], 443, CLOSED)
    assert "cannot belong to a hub" in upstream.find_closed_reason([HUB, ip], 443, CLOSED)
