"""Recognises the hub of a lab. Outside the lab, its address may be that of a stranger's machine."""

from __future__ import annotations

from federation.wire.network import addresses

_OF_BARE = ("172.30.0.10", "fd00:30::a")
_OF_KIND = "192.168.65.254"
"""Docker Desktop's default for host.docker.internal. With Docker on Linux, the address is this machine's."""


def is_hub(address: str) -> bool:
    """Return whether an address is that of a lab's hub.

    address: HOST:PORT.
    """
    return addresses.split(address)[0] in (*_OF_BARE, _OF_KIND)
