"""The names, addresses and paths of a bare lab. All follow from the lab's name, its edges and its directory.

`down` must find everything that `up` has created, even if `up` was killed. So no name is random, and all of a
lab's objects in this machine's kernel begin with `prefix`. Each lab has its own networks with the same
addresses.
"""

from __future__ import annotations

import dataclasses
import ipaddress
from pathlib import Path

from hanse.simulation.lab import interface

_FIRST_ROUTER = 21


@dataclasses.dataclass(frozen=True)
class Networks:
    """The networks of a lab, all IPv4 or all IPv6.

    wan: the wide area network, which represents the internet between hub and edges.
    lan: behind each router. All routers have the same, because clusters never connect to each other directly.
    """

    wan: ipaddress.IPv4Network | ipaddress.IPv6Network
    lan: ipaddress.IPv4Network | ipaddress.IPv6Network
    pods: ipaddress.IPv4Network | ipaddress.IPv6Network
    services: ipaddress.IPv4Network | ipaddress.IPv6Network

    @property
    def is_ipv6(self) -> bool:
        return self.wan.version == 6

    @property
    def wan_gateway(self) -> str:
        return str(self.wan[1])

    @property
    def hub(self) -> str:
        """The hub's address in the wide area network."""
        return str(self.wan[10])

    @property
    def second_hub_node(self) -> str:
        return str(self.wan[11])

    @property
    def lan_router(self) -> str:
        return str(self.lan[1])

    @property
    def lan_node(self) -> str:
        return str(self.lan[2])

    @property
    def api_service(self) -> str:
        return str(self.services[1])

    @property
    def of_second_node(self) -> Networks:
        """The networks of a cluster's second node. Its LAN and its pods' range follow those of the first."""
        return dataclasses.replace(self, lan=_following(self.lan), pods=_following(self.pods))

    @property
    def pods_of_both_nodes(self) -> str:
        return str(self.pods.supernet())


def _following(
    network: ipaddress.IPv4Network | ipaddress.IPv6Network,
) -> ipaddress.IPv4Network | ipaddress.IPv6Network:
    return ipaddress.ip_network(f"{network.broadcast_address + 1}/{network.prefixlen}")


IPV4 = Networks(
    *map(ipaddress.ip_network, ("172.30.0.0/24", "192.168.50.0/24", "10.244.0.0/24", "10.96.0.0/24"))
)
IPV6 = Networks(
    *map(ipaddress.ip_network, ("fd00:30::/64", "fd00:50::/64", "fd00:244::/64", "fd00:96::/112"))
)

WAN_GATEWAY, HUB_ADDRESS = IPV4.wan_gateway, IPV4.hub
LAN, LAN_ROUTER, LAN_NODE = IPV4.lan, IPV4.lan_router, IPV4.lan_node
API_SERVICE = IPV4.api_service
API_PORT = 6443
POD_BRIDGE = "cni0"

# The environment variable by which `down` finds a lab's processes, even without the lab's records.
MARK = "HANSE_LAB_OF"


@dataclasses.dataclass(frozen=True)
class Cluster:
    """The names, addresses and paths of one cluster, which are those of its first node."""

    lab: str
    name: str
    number: int  # 0 is the hub
    directory: Path
    networks: Networks = IPV4
    first: Cluster | None = None
    """For a second node: the first one, which has the control plane and the volumes."""

    @property
    def control_plane(self) -> Cluster:
        return self.first or self

    @property
    def second_node(self) -> Cluster:
        """The names, addresses and paths of this cluster's second node, whether it runs or not."""
        name = f"{self.name}.second"  # no edge has a dot in its name
        directory = self.directory.with_name(name)
        return Cluster(self.lab, name, self.number, directory, self.networks.of_second_node, self)

    @property
    def is_hub(self) -> bool:
        return self.number == 0

    @property
    def netns(self) -> str:
        return f"{prefix(self.lab)}{self.name}"

    @property
    def router(self) -> str:
        """The name of the router's network namespace. Only edges have a router."""
        return f"{prefix(self.lab)}{self.name}.router"

    @property
    def wan_address(self) -> str:
        """The address of this cluster in the wide area network."""
        if self.is_hub:
            return self.networks.hub if self.first is None else self.networks.second_hub_node
        return str(self.networks.wan[_FIRST_ROUTER + self.number - 1])

    @property
    def node_address(self) -> str:
        return self.wan_address if self.is_hub else self.networks.lan_node

    @property
    def uplink(self) -> str:
        """The WAN bridge's port to this cluster. Names of interfaces have at most 15 characters."""
        if self.is_hub:
            return "to-hub" if self.first is None else "to-hub-second"
        return f"to-{self.number}"

    @property
    def cgroup(self) -> str:
        return f"/{cgroup_root(self.lab)}/{self.name}"

    @property
    def kubeconfig(self) -> Path:
        return self.directory / "kubeconfig"

    @property
    def node(self) -> Path:
        """The directory with the node's own file system. The machine's programs are mounted into it."""
        return self.directory / "node"

    @property
    def config(self) -> Path:
        return self.directory / "config"

    @property
    def logs(self) -> Path:
        return self.directory / "logs"

    @property
    def imports(self) -> Path:
        """The directory for images that containerd is about to import."""
        return self.directory / "imports"

    @property
    def image_layers(self) -> Path:
        """The directory in which containerd keeps layers, each named after its SHA-256."""
        return self.node / "var/lib/containerd/io.containerd.content.v1.content/blobs/sha256"

    @property
    def programs_file(self) -> Path:
        """The file in which the node's first process reports the state of its programs."""
        return self.directory / "programs.json"


@dataclasses.dataclass(frozen=True)
class Layout:
    """The names, addresses and paths of a lab."""

    plan: interface.LabSpec
    directory: Path

    @property
    def wan(self) -> str:
        return f"{prefix(self.plan.name)}wan"

    @property
    def networks(self) -> Networks:
        return IPV6 if self.plan.ipv6 else IPV4

    @property
    def clusters(self) -> tuple[Cluster, ...]:
        return tuple(
            Cluster(self.plan.name, name, number, self.directory / "clusters" / name, self.networks)
            for number, name in enumerate(self.plan.clusters)
        )

    @property
    def edges(self) -> tuple[Cluster, ...]:
        return self.clusters[1:]

    @property
    def programs(self) -> Path:
        """Copies of the lab's own programs, so that a lab keeps running if its checkout is moved."""
        return self.directory / "programs"

    def cluster(self, name: str) -> Cluster:
        """Return a cluster by name. Raises: interface.LabError if the lab has no such cluster."""
        return self.clusters[self.plan.clusters.index(self.plan.cluster(name))]

    def edge(self, name: str) -> Cluster:
        """Return an edge by name. Raises: interface.LabError if the lab has no such edge."""
        return self.cluster(self.plan.edge(name))

    @property
    def namespaces(self) -> tuple[str, ...]:
        routers = (edge.router for edge in self.edges)
        return (self.wan, *(cluster.netns for cluster in self.clusters), *routers)


def prefix(lab: str) -> str:
    """Return the prefix of this lab's network namespaces. Names of labs contain no dots, so prefixes are
    unique.
    """
    return f"hanse-lab.{lab}."


def cgroup_root(lab: str) -> str:
    """The control group that contains all groups of a lab, in each hierarchy."""
    return f"hanse-lab.{lab}"
