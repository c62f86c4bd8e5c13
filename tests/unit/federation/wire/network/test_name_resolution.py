"""Which of a hub's addresses a client is given."""

from __future__ import annotations

import asyncio
import socket
from typing import Any

import pytest

from federation.wire.network import name_resolution

V4, V6 = ("192.0.2.2", 443), ("2001:db8::2", 443, 0, 0)


@pytest.mark.parametrize(("order", "want"), [((V4, V6), "192.0.2.2"), ((V6, V4), "2001:db8::2")])
async def test_a_name_with_both_families_gives_the_one_that_the_machine_can_reach(
    order: tuple[tuple[Any, ...], ...], want: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The resolver puts addresses last to which the machine has no route: IPv4 in a cluster of IPv6 alone."""

    async def found(*_: object, **__: object) -> list[tuple[Any, ...]]:
        families = {2: socket.AF_INET, 4: socket.AF_INET6}
        return [(families[len(place)], socket.SOCK_STREAM, 6, "", place) for place in order]

    monkeypatch.setattr(asyncio.get_running_loop(), "getaddrinfo", found)
    assert await name_resolution.ips("hub.example.org", 443) == (want,)
