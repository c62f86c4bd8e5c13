"""Checks that the network is restricted before the client reads data.

A NetworkPolicy is enforced by the cluster's network plugin, sometimes a moment after the pod starts. So the
client tries to connect to addresses that must be blocked, and waits while one of them can be reached. If that
does not end, the client refuses to start. It begins once the gate can be reached, if that is soon:
before the network is up, every address seems blocked.
"""

from __future__ import annotations

import contextlib
import socket
import threading
import time
from collections.abc import Callable, Mapping, Sequence

from federation.telemetry import logs
from federation.wire.network import addresses

log = logs.get_logger(__name__)

PATIENCE_SECONDS = 30.0
"""A policy that is not enforced after this time never will be."""

CONNECT_SECONDS = 1.0
"""Time limit of one attempt. A dropped packet is never answered; an allowed connection opens within this
time.
"""

AGGREGATOR_SECONDS = 10.0
"""If the gate is unreachable, the client starts to check after this time."""

RETRY_SECONDS = 0.5


class NotRestricted(Exception):
    """An address that must be blocked can be reached. The text is a sentence for users."""


def of_other_nodes(closed: Sequence[str], nodes: Mapping[str, str], client_node: str) -> tuple[str, ...]:
    """Return the addresses that a NetworkPolicy can block: Kubernetes lets each pod reach its own node.

    nodes: the node's IP address for each address that is on a known node.
    client_node: the IP address of this pod's node.
    """
    return tuple(address for address in closed if not client_node or nodes.get(address) != client_node)


def wait_until_restricted(
    closed: Sequence[str],
    destination: str,
    *,
    connect_seconds: float = CONNECT_SECONDS,
    now: Callable[[], float] = time.monotonic,
    sleep: Callable[[float], object] = time.sleep,
) -> None:
    """Block until no address in `closed` can be reached.

    closed: HOST:PORT each. If it is empty, nothing is checked.
    destination: the gate's address; empty if there is none.

    Raises: NotRestricted after PATIENCE_SECONDS.
    """
    if not closed:
        return
    deadline = now() + AGGREGATOR_SECONDS
    while destination and not _open_among([destination], connect_seconds) and now() < deadline:
        sleep(RETRY_SECONDS)
    began = now()
    while opened := _open_among(closed, connect_seconds):
        address, waited = min(opened), now() - began
        if waited >= PATIENCE_SECONDS:
            raise NotRestricted(
                f"the client's pod can still reach {address} after {waited:.0f} s, and may reach only the "
                "gate; install a network plugin that enforces NetworkPolicies, or correct those of the "
                "namespace. NetworkPolicies cannot block services on the pod's own node, such as NodeLocal "
                "DNSCache: to accept that, the owner adds the address to kubernetes.open_addresses"
            )
        log.warning("network is not restricted yet", address=address, seconds=round(waited, 3))
        sleep(RETRY_SECONDS)
    log.info("network is restricted", addresses=len(closed), seconds=round(now() - began, 3))


def _open_among(targets: Sequence[str], connect_seconds: float) -> set[str]:
    """Return the addresses that accept a connection. All are tried at the same time."""
    opened: set[str] = set()

    def attempt(address: str) -> None:
        with (
            contextlib.suppress(OSError, ValueError),
            socket.create_connection(addresses.split(address), connect_seconds),
        ):
            opened.add(address)

    threads = [threading.Thread(target=attempt, args=(address,), daemon=True) for address in targets]
    for thread in threads:
        thread.start()
    for thread in threads:
        # Resolving a name may take longer than connecting. An attempt that hangs counts as blocked.
        thread.join(connect_seconds + 1.0)
    return set(opened)
