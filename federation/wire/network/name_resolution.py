"""Resolves names for pods that have no name server."""

from __future__ import annotations

import asyncio
import socket


async def ips(host: str, port: int) -> tuple[str, ...]:
    """Return the IP addresses of a host, sorted. All are IPv4 or all are IPv6, because a gRPC target allows
    only one family.

    The family is the one that this machine prefers: getaddrinfo returns addresses without a route last (RFC
    6724).

    Raises: OSError.
    """
    address_infos = await asyncio.get_running_loop().getaddrinfo(
        host, port, type=socket.SOCK_STREAM, proto=socket.IPPROTO_TCP
    )
    usable = [(family, str(place[0])) for family, _, _, _, place in address_infos if family in _FAMILIES]
    return tuple(sorted({ip for family, ip in usable if family == usable[0][0]}))


_FAMILIES = (socket.AF_INET, socket.AF_INET6)
