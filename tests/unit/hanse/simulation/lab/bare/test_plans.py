"""What a bare lab would do, read as data: names, addresses, commands, configuration."""

from __future__ import annotations

import datetime as dt
import json
import re
from pathlib import Path
from typing import Any

import pytest
import yaml

from hanse.simulation.lab import interface
from hanse.simulation.lab.bare import components, files, layout, network, pki, provider, system

NOW = dt.datetime(2026, 1, 1, tzinfo=dt.UTC)
TOOLS = components.Tools(Path("/cache/bin"), Path("/cache/cni"))


@pytest.fixture
def lab(tmp_path: Path) -> layout.Layout:
    return layout.Layout(interface.LabSpec("demo", ("zurich", "basel"), "1.36"), tmp_path)


@pytest.fixture
def credentials(lab: layout.Layout) -> pki.Pki:
    edge = lab.cluster("zurich")
    return pki.make(
        edge.directory / "pki",
        users=components.users(edge),
        addresses=("127.0.0.1", edge.node_address),
        names=("localhost",),
        now=NOW,
    )


def programs(lab: layout.Layout, credentials: pki.Pki) -> dict[str, components.Program]:
    cluster = lab.cluster("zurich")
    planned = components.programs(cluster, credentials, TOOLS, python="/python", keeper=Path("/keeper.py"))
    return {program.name: program for program in planned}


# --- names and addresses ------------------------------------------------------------------------------------


def test_a_lab_with_ipv6_has_no_other_addresses(tmp_path: Path) -> None:
    """Except those by which a node's own programs reach each other."""
    lab = layout.Layout(interface.LabSpec("demo", ("zurich",), "1.36", ipv6=True), tmp_path)
    edge = lab.cluster("zurich")
    issued = pki.make(
        tmp_path / "pki", users=components.users(edge), addresses=("::1",), names=("localhost",), now=NOW
    )
    plan = components.init_plan(
        edge, issued, TOOLS, python="/python", keeper=Path("/keeper.py"), visible=(), mark="demo"
    )
    commands = [f"{command.argv} {command.standard_input}" for command in network.build(lab, "nft")]
    configured = (
        files.cni(edge.networks),
        files.guard(edge.networks),
        files.kube_proxy(Path(), edge.networks),
    )
    text = "\n".join((json.dumps(plan), files.kubelet(edge, issued, on_a_disk=True), *configured, *commands))
    ipv4_addresses = {match for match in re.findall(r"\b\d+\.\d+\.\d+\.\d+\b", text) if match != "127.0.0.1"}
    assert not ipv4_addresses
    assert {"fd00:30::a", "fd00:50::2", "fd00:96::/112"} <= set(re.findall(r"fd00:[0-9a-f:]+(?:/112)?", text))


def test_names_fit_the_kernels_limit() -> None:
    """An interface's name has at most 15 characters, also for the last of the edges."""
    plan = interface.LabSpec("demo", interface.numbered(interface.MAXIMUM_EDGES), "1.36")
    assert max(len(cluster.uplink) for cluster in layout.Layout(plan, Path("/")).clusters) <= 15


@pytest.mark.parametrize("name", ["", "Zurich", "a.b", "-a", "a-", "1a", "a" * 31, "a/b"])
def test_names_that_could_be_mistaken_are_refused(name: str) -> None:
    """A dot or a slash would lead out of the lab's prefix."""
    with pytest.raises(interface.LabError, match="cannot name"):
        interface.LabSpec(name, (), "1.36")


@pytest.mark.parametrize("edges", [("hub",), ("a", "a")])
def test_edges_have_names_of_their_own(edges: tuple[str, ...]) -> None:
    with pytest.raises(interface.LabError, match="each edge needs a different name"):
        interface.LabSpec("demo", edges, "1.36")


def test_only_edges_have_links(lab: layout.Layout) -> None:
    """The sentence names what there is."""
    with pytest.raises(interface.LabError, match="name an edge: zurich basel"):
        lab.edge("hub")
    with pytest.raises(interface.LabError, match="no cluster bern; it has hub, zurich, basel"):
        lab.edge("bern")


# --- the network --------------------------------------------------------------------------------------------


def test_a_router_lets_nothing_in_before_it_is_linked(lab: layout.Layout) -> None:
    """The rules are loaded before the router's side of the link is up, at every edge."""
    commands = list(network.build(lab, "/nft"))
    for edge in lab.edges:
        router_commands = [command for command in commands if edge.router in " ".join(command.argv)]
        rules = next(number for number, command in enumerate(router_commands) if "/nft" in command.argv)
        up = next(
            number
            for number, command in enumerate(router_commands)
            if "link set wan0 up" in command.standard_input
        )
        assert rules < up


def test_the_hub_gets_no_route_to_an_edge(lab: layout.Layout) -> None:
    """The routes in the hub's namespace contain no address behind a router."""
    hub_commands = [
        command
        for command in network.build(lab, "/nft")
        if command.argv[:3] == ("ip", "-n", "hanse-lab.demo.hub")
    ]
    assert hub_commands
    assert not any("192.168.50" in command.standard_input for command in hub_commands)


def test_everything_is_made_inside_the_labs_namespaces(lab: layout.Layout) -> None:
    """Nothing touches the machine's own network: each command names a namespace of this lab."""
    commands = [
        *network.build(lab, "/nft"),
        *network.restore(lab, lab.edges[0]),
        *network.cut(lab, lab.edges[0]),
    ]
    assert all("hanse-lab.demo." in " ".join(command.argv[:4]) for command in commands)


@pytest.mark.parametrize(
    ("flags", "queues", "want"),
    [
        (["BROADCAST", "UP"], [], "open"),
        (["BROADCAST", "UP"], [{"kind": "noqueue", "options": {}}], "open"),
        (["BROADCAST", "UP"], [{"kind": "tbf", "options": {"rate": 1_000_000}}], "limited to 8 Mbit/s"),
        (["BROADCAST"], [{"kind": "tbf", "options": {"rate": 1_000_000}}], "cut"),
    ],
)
def test_a_links_state_is_read_from_the_kernel(flags: list[str], queues: list[Any], want: str) -> None:
    """A link that is down is reported as cut, also if it has a rate limit."""
    assert network.link_state([{"flags": flags}], queues) == want


# --- the node's programs ------------------------------------------------------------------------------------


def test_no_pod_starts_before_the_rules_that_hold_it(lab: layout.Layout, credentials: pki.Pki) -> None:
    """The kubelet waits for the guard and for the engine's queue."""
    by_name = programs(lab, credentials)
    assert {"done:guard", "done:queue-0", "done:queue-1"} <= set(by_name["kubelet"].after)
    assert all(by_name[name].once for name in ("guard", "queue-0", "queue-1"))


@pytest.mark.linux
def test_only_a_disk_is_measured(lab: layout.Layout, credentials: pki.Pki) -> None:
    """Where the node's files have no device, its kubelet would not start if it had to."""
    assert not system.on_a_disk(Path("/proc"))
    kubelet = yaml.safe_load(files.kubelet(lab.cluster("zurich"), credentials, on_a_disk=False))
    assert not kubelet["localStorageCapacityIsolation"]


@pytest.mark.parametrize(
    ("room", "clusters", "want"),
    [
        (128, 9, ""),
        (0, 0, ""),
        (60, 4, ""),
        (20, 2, "2 clusters need 26 inotify instances, and this machine has 20 left of the 128 that a user "
         "may have: run `sysctl -w fs.inotify.max_user_instances=256`, take other labs down, or ask for "
         "fewer edges"),
    ],
    ids=["nine on an empty machine", "all are up", "room is left", "too many labs"],
)  # fmt: skip
def test_too_many_nodes_for_one_machine_are_refused_before_they_start(
    room: int, clusters: int, want: str
) -> None:
    """The message contains the command that raises the kernel's limit."""
    assert provider.too_few_instances(room, clusters, 128, 13) == want
