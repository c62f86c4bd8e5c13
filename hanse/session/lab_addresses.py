"""Recognises the hub of a bare lab. Outside the lab, its address may be that of a stranger's machine."""

from __future__ import annotations

from federation.wire import addresses

_HOSTS = ("172.30.0.10", "fd00:30::a")


def is_hub(address: str) -> bool:
    """address: HOST:PORT."""
    return addresses.split(address)[0] in _HOSTS
