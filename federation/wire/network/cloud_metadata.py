"""The addresses where clouds hand out a node's credentials.

No workload may connect to them, except to a name server on port 53.

Sources: the clouds' pages about their instance metadata, and Microsoft's "What is IP address 168.63.129.16?".
"""

from __future__ import annotations

import ipaddress

NETWORKS = (
    "169.254.0.0/16",  # link-local: 169.254.169.254 of most clouds, 169.254.170.0/24 of AWS for containers
    "100.100.100.200/32",  # Alibaba Cloud
    "168.63.129.16/32",  # Azure's agent for its machines
    "fe80::/10",  # link-local: fe80::a9fe:a9fe of OpenStack
    "fd00:ec2::/32",  # AWS
    "fd20:ce::254/128",  # Google Cloud
    "fd00:c1::a9fe:a9fe/128",  # Oracle Cloud
)

_READ = tuple(ipaddress.ip_network(network) for network in NETWORKS)


def is_no_peer(ip: ipaddress.IPv4Address | ipaddress.IPv6Address) -> bool:
    """Whether workloads must not connect to the address: one of these, or no single host."""
    return ip.is_multicast or ip.is_unspecified or any(ip in network for network in _READ)
