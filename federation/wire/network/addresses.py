"""Network addresses as text: `host:port`, with brackets around an IPv6 address.

All programs use this format. This module resolves no names.

Invariant: `split(join(host, port)) == (host, port)`.
"""

from __future__ import annotations

import ipaddress
import re

EXTERNAL_ANNOTATION = "hanse.dev/external-address"
"""On a hub's Service or a node of its control plane: the host at which edges reach its NodePorts."""

_HOST_PORT = re.compile(r"(\[[0-9a-fA-F:.]{2,45}\]|[A-Za-z0-9.-]{1,253}):[0-9]{1,5}")


def is_host_port(text: str) -> bool:
    """Whether an address from a peer is host:port. gRPC would also connect to unix:PATH and other schemes."""
    return _HOST_PORT.fullmatch(text) is not None


def split(address: str) -> tuple[str, int]:
    """Return the host, without brackets, and the port. Raises: ValueError if the port is not a number."""
    host, _, port = address.rpartition(":")
    return host.strip("[]"), int(port)


def ip(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address:
    """Parse an IP address. An IPv4 address in IPv6 notation (::ffff:127.0.0.1) becomes an IPv4 address.

    Raises: ValueError.
    """
    read = ipaddress.ip_address(text)
    return getattr(read, "ipv4_mapped", None) or read


_SERVICE = re.compile(r"[a-z0-9-]+\.(?P<namespace>[a-z0-9-]+)\.svc(\.[a-z0-9.-]+)?", re.IGNORECASE)


def service_namespace(host: str) -> str:
    """Return the namespace in the DNS name of a Service of the same cluster; empty for other hosts."""
    match = _SERVICE.fullmatch(host)
    return "" if match is None else match["namespace"].lower()


HUB_PODS = {"app.kubernetes.io/name": "hanse", "app.kubernetes.io/component": "coordinator"}
HUB_POD_PORT = 8443
"""The port at which a hub's pods accept edges. NetworkPolicies apply to this port, not to the Service's."""

GATE_SERVER_NAME = "gate.hanse.internal"
"""The DNS name in the certificate of an edge's gate. It is never resolved."""

OUTER_TLS_PROTOCOL = "hanse-tls/1"
"""By this name in ALPN, an edge asks the hub's router for `federation.trust.outer_tls`."""

EVERYWHERE = frozenset({"0.0.0.0", "::"})  # noqa: S104
"""Hosts that mean all addresses of a machine."""


def join(host: str, port: int | str) -> str:
    """Return host:port, with brackets around an IPv6 address."""
    return f"[{host.strip('[]')}]:{port}" if ":" in host else f"{host}:{port}"
