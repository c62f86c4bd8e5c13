"""Ports for programs that must be told their port before they start."""

from __future__ import annotations

import contextlib
import secrets
import socket

CANDIDATES = range(20_000, 30_000)
"""Below the node ports, and below those that the system gives to whoever connects or binds port 0."""


def reserve() -> int:
    """Return a free TCP port that no other test gets while this process lives.

    A port that the system had chosen could go to another socket while the program is still starting. An
    open UDP socket with the same number marks the reservation for all processes.
    """
    while True:
        address = ("127.0.0.1", secrets.choice(CANDIDATES))
        with (
            contextlib.suppress(OSError),
            socket.socket(type=socket.SOCK_DGRAM) as marker,
            socket.socket() as probe,
        ):
            marker.bind(address)
            probe.bind(address)
            marker.detach()
            return address[1]
