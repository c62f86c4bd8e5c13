"""The address of a lab's hub is recognised with any port."""

from federation.wire.network import addresses
from hanse.common.api_server import lab_addresses
from hanse.simulation.lab.bare import layout


def test_the_hub_of_a_lab_is_recognised_with_any_port() -> None:
    for networks in (layout.IPV4, layout.IPV6):
        assert lab_addresses.is_hub(addresses.join(networks.hub, 30444))
    assert lab_addresses.is_hub("192.168.65.254:30443"), "kind on Docker Desktop"
    assert not lab_addresses.is_hub("hub.example:30443")
