"""The network of a bare lab as a list of commands: a wide area network with the hub, and each edge behind a
router.

The commands are data, so that tests can check them and a user can type them.

    hub ── wan bridge ── router (NAT, blocks incoming connections) ── edge
                    └─── router ── edge

The router is in another namespace than the node. So NAT, cuts and limits do not interfere with the rules of
kube-proxy and of network policies, and the hub cannot connect to an edge, as at a hospital.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator

from hanse.simulation.lab.bare import layout

# The name of a node's interface, and those of a router's two interfaces.
NODE_LINK = "eth0"
ROUTER_WAN = "wan0"
ROUTER_LAN = "lan0"
_ROUTER_SECOND_LAN = "lan1"
_WAN_BRIDGE = "wan"


@dataclasses.dataclass(frozen=True)
class Command:
    argv: tuple[str, ...]
    standard_input: str = ""


def inside(namespace: str, *argv: str, standard_input: str = "") -> Command:
    return Command(("nsenter", f"--net=/run/netns/{namespace}", *argv), standard_input)


def build(lab: layout.Layout, nft: str) -> Iterator[Command]:
    """Yield the commands that create the namespaces, the links and the routers' rules."""
    for namespace in lab.namespaces:
        yield Command(("ip", "netns", "add", namespace))
    yield from _skip_duplicate_detection(lab, lab.wan)
    yield _batch(
        lab.wan,
        "link set lo up",
        f"link add {_WAN_BRIDGE} type bridge",
        f"addr add {lab.networks.wan_gateway}/{lab.networks.wan.prefixlen} dev {_WAN_BRIDGE}",
        f"link set {_WAN_BRIDGE} up",
    )
    for cluster in lab.clusters:
        for namespace in (cluster.netns,) if cluster.is_hub else (cluster.netns, cluster.router):
            yield from _skip_duplicate_detection(lab, namespace)
        yield from _node(lab, cluster) if cluster.is_hub else _edge(lab, cluster, nft)


def _skip_duplicate_detection(lab: layout.Layout, namespace: str) -> Iterator[Command]:
    """Let IPv6 addresses work at once, instead of after a second in which the kernel looks for duplicates."""
    if lab.networks.is_ipv6:
        for scope in ("all", "default"):
            yield inside(namespace, "tee", f"/proc/sys/net/ipv6/conf/{scope}/accept_dad", standard_input="0")


def _node(lab: layout.Layout, hub: layout.Cluster) -> Iterator[Command]:
    yield _batch(
        lab.wan,
        f"link add {hub.uplink} type veth peer name {NODE_LINK} netns {hub.netns}",
        f"link set {hub.uplink} master {_WAN_BRIDGE} up",
    )
    yield _batch(
        hub.netns,
        "link set lo up",
        f"addr add {hub.wan_address}/{lab.networks.wan.prefixlen} dev {NODE_LINK}",
        f"link set {NODE_LINK} up",
        f"route add default via {lab.networks.wan_gateway}",
    )


def _edge(lab: layout.Layout, edge: layout.Cluster, nft: str) -> Iterator[Command]:
    yield _batch(
        lab.wan,
        f"link add {edge.uplink} type veth peer name {ROUTER_WAN} netns {edge.router}",
        f"link set {edge.uplink} master {_WAN_BRIDGE} up",
    )
    networks = lab.networks
    forward = "ipv6/conf/all/forwarding" if networks.is_ipv6 else "ipv4/ip_forward"
    yield inside(edge.router, "tee", f"/proc/sys/net/{forward}", standard_input="1")
    # The rules are set before the link, so that the hub can never connect to an edge.
    yield inside(edge.router, nft, "-f", "-", standard_input=router_rules(is_ipv6=networks.is_ipv6))
    yield _batch(
        edge.router,
        "link set lo up",
        f"link add {ROUTER_LAN} type veth peer name {NODE_LINK} netns {edge.netns}",
        f"addr add {networks.lan_router}/{networks.lan.prefixlen} dev {ROUTER_LAN}",
        f"link set {ROUTER_LAN} up",
        f"addr add {edge.wan_address}/{networks.wan.prefixlen} dev {ROUTER_WAN}",
        f"link set {ROUTER_WAN} up",
        f"route add default via {networks.wan_gateway}",
    )
    yield _lan_node(edge)


def _lan_node(node: layout.Cluster) -> Command:
    networks = node.networks
    return _batch(
        node.netns,
        "link set lo up",
        f"addr add {networks.lan_node}/{networks.lan.prefixlen} dev {NODE_LINK}",
        f"link set {NODE_LINK} up",
        f"route add default via {networks.lan_router}",
    )


def plug_in(lab: layout.Layout, first: layout.Cluster) -> Iterator[Command]:
    """Yield the commands that link a cluster's second node to its first."""
    second = first.second_node
    yield Command(("ip", "netns", "add", second.netns))
    yield from _skip_duplicate_detection(lab, second.netns)
    if first.is_hub:  # both nodes are in the wide area network
        yield from _node(lab, second)
        yield _batch(first.netns, _route_to_pods(second))
        yield _batch(second.netns, _route_to_pods(first))
        return
    networks = second.networks
    yield _batch(
        first.router,
        f"link add {_ROUTER_SECOND_LAN} type veth peer name {NODE_LINK} netns {second.netns}",
        f"addr add {networks.lan_router}/{networks.lan.prefixlen} dev {_ROUTER_SECOND_LAN}",
        f"link set {_ROUTER_SECOND_LAN} up",
    )
    yield _lan_node(second)
    yield _batch(first.router, _route_to_pods(first), _route_to_pods(second))


def _route_to_pods(node: layout.Cluster) -> str:
    return f"route replace {node.networks.pods} via {node.node_address}"


def unplug(lab: layout.Layout, first: layout.Cluster) -> tuple[Command, ...]:
    """Return the commands that remove the second node's link, so that nothing answers for it."""
    second = first.second_node
    namespace, link = (lab.wan, second.uplink) if first.is_hub else (first.router, _ROUTER_SECOND_LAN)
    return _batch(namespace, f"link del {link}"), Command(("ip", "netns", "del", second.netns))


def router_rules(*, is_ipv6: bool = False) -> str:
    """Return the router's rules: they allow outgoing connections, with NAT, and only replies come in."""
    # IPv6 finds its neighbours by ICMP.
    but = "meta l4proto != ipv6-icmp " if is_ipv6 else ""
    refuse = f'iifname "{ROUTER_WAN}" {but}ct state != {{ established, related }} drop'
    return "\n".join(
        (
            f"table {'ip6' if is_ipv6 else 'ip'} router {{",
            f"  chain input {{ type filter hook input priority 0; {refuse}; }}",
            f"  chain forward {{ type filter hook forward priority 0; {refuse}; }}",
            "  chain postrouting { type nat hook postrouting priority 100; "
            f'oifname "{ROUTER_WAN}" masquerade; }}',
            "}",
            "",
        )
    )


def cut(lab: layout.Layout, edge: layout.Cluster) -> tuple[Command, ...]:
    """Return the commands that cut the link. They use the bridge, because a disabled interface of the router
    would lose its routes.
    """
    return (_batch(lab.wan, f"link set {edge.uplink} down"),)


def limit(lab: layout.Layout, edge: layout.Cluster, mbit: float) -> tuple[Command, ...]:
    """Return the commands that limit both directions: the router limits the edge's upload, the bridge's port
    its download.
    """
    rate = f"{max(1, round(mbit * 1000))}kbit"
    # A bucket that is smaller than a packet blocks everything. A packet may wait for 200 ms before it is
    # dropped.
    bucket = ("tbf", "rate", rate, "burst", "32kb", "latency", "200ms")
    return (
        inside(edge.router, "tc", "qdisc", "replace", "dev", ROUTER_WAN, "root", *bucket),
        inside(lab.wan, "tc", "qdisc", "replace", "dev", edge.uplink, "root", *bucket),
    )


def restore(lab: layout.Layout, edge: layout.Cluster) -> tuple[Command, ...]:
    """Return the commands that restore the link without a limit."""
    return (
        _batch(lab.wan, f"link set {edge.uplink} up"),
        # `replace` comes first, because `del` fails if there is nothing to remove.
        *limit(lab, edge, 1000),
        inside(edge.router, "tc", "qdisc", "del", "dev", ROUTER_WAN, "root"),
        inside(lab.wan, "tc", "qdisc", "del", "dev", edge.uplink, "root"),
    )


def show(lab: layout.Layout, edge: layout.Cluster) -> tuple[Command, ...]:
    """Return the commands whose output `link_state` reads."""
    return (
        Command(("ip", "-n", lab.wan, "-json", "link", "show", "dev", edge.uplink)),
        inside(lab.wan, "tc", "-json", "qdisc", "show", "dev", edge.uplink),
    )


def link_state(links: list[dict[str, object]], queues: list[dict[str, object]]) -> str:
    """Return `open`, `cut`, or `limited to N Mbit/s`, from the output of `ip` and `tc` for the
    bridge's port.
    """
    flags = links[0].get("flags", []) if links else []
    if not isinstance(flags, list) or "UP" not in flags:
        return "cut"
    for queue in queues:
        options = queue.get("options")
        if queue.get("kind") == "tbf" and isinstance(options, dict):
            return f"limited to {options['rate'] * 8 / 1e6:g} Mbit/s"
    return "open"


def _batch(namespace: str, *lines: str) -> Command:
    return Command(("ip", "-n", namespace, "-batch", "-"), "\n".join(lines) + "\n")
