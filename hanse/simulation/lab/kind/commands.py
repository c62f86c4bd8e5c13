"""The commands and files of a kind lab, as data. Pure.

kind needs Docker and a registry for its node image, which not every machine has. Tests can check the commands
without both.

Each cluster has its own Docker network, and Docker forwards no packets between them. The hub publishes its
port at its network's gateway, which is an address of this machine. Edges connect to it through Docker's
proxy, as they would connect to a hub on the internet. An edge publishes only its API server, on the machine's
127.0.0.1, which the hub cannot reach.

    edge-1 ── network ──┐                              ┌── network ── hub
    edge-2 ── network ──┤ machine: GATEWAY:30443 ──────┤   NodePort 30443
                        └── no connections back ───────┘

On macOS and with Docker Desktop, Docker runs in a virtual machine and cannot publish a port at the gateway.
There the hub is at the machine's 127.0.0.1:30443, which containers reach as host.docker.internal.
"""

from __future__ import annotations

import hashlib
import json
import re
import tarfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

import yaml

from federation.wire.network import addresses
from hanse.simulation.lab import interface

NODE_IMAGES: Mapping[str, str] = {
    "1.37": "kindest/node:v1.37.0@sha256:a1ed56cfb0e7b93589bdf97c8cd566405a265939e3620fc4f5de89adff580ae5",
    "1.36": "kindest/node:v1.36.4@sha256:099e049362a1526b2db71494e1947aae99bd16290d7c895f2b7ea312e3cbfaed",
}
"""The node images of kind 0.33. Its network enforces NetworkPolicies."""

OLDEST_KIND = (0, 33)
"""Older ones write a configuration that the kubeadm of these images refuses."""

LOOPBACK = "127.0.0.1"
HOST = "host.docker.internal"
"""The machine's name in containers, where Docker runs in a virtual machine."""

LABEL = "hanse.dev/lab"
_NETWORK_VARIABLE = "KIND_EXPERIMENTAL_DOCKER_NETWORK"
_LONGEST = 50  # kind rejects longer names, because a node's name is a host name
_MARK = "hanse-lab-cut"
_DEVICE = "eth0"
_KUBEADM_PATCH = f"""\
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
timeouts:
  controlPlaneComponentHealthCheck: {interface.READY_TIMEOUT_SECONDS:.0f}s
  kubeletHealthCheck: {interface.READY_TIMEOUT_SECONDS:.0f}s
  kubernetesAPICall: {interface.READY_TIMEOUT_SECONDS:.0f}s
  tlsBootstrap: {interface.READY_TIMEOUT_SECONDS:.0f}s
"""
"""By default kubeadm gives the API server one minute, which is too short on a busy machine."""

Argv = tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Command:
    argv: Argv
    environment: tuple[tuple[str, str], ...] = ()
    may_fail: bool = False
    """Whether it deletes something that may not exist."""


def cluster_name(lab: str, cluster: str) -> str:
    """Return kind's name for a cluster, which is also the name of its Docker network."""
    name = f"hanse-{lab}-{cluster}"
    if len(name) <= _LONGEST:
        return name
    digest = hashlib.sha256(name.encode()).hexdigest()[:8]
    return f"{name[: _LONGEST - 9].rstrip('-')}-{digest}"


def node_name(lab: str, cluster: str) -> str:
    """Return the name of the Docker container with the cluster's only node."""
    return f"{cluster_name(lab, cluster)}-control-plane"


def node_image(kubernetes: str) -> str:
    """Return the node image for a Kubernetes minor version.

    Raises: interface.LabError.
    """
    try:
        return NODE_IMAGES[kubernetes]
    except KeyError:
        raise interface.LabError(
            f"kind has no node image for Kubernetes {kubernetes} here; choose {' or '.join(NODE_IMAGES)}"
        ) from None


def kind_version(output: str) -> tuple[int, ...]:
    """Return major and minor of what `kind version` prints; nothing if it prints something else."""
    match = re.search(r"\bv(\d+)\.(\d+)\.", output)
    return tuple(map(int, match.groups())) if match else ()


def cluster_config(cluster: str, listen: str) -> str:
    """Return the configuration of one cluster. Only the hub publishes a port, at the address `listen`."""
    node: dict[str, Any] = {"role": "control-plane"}
    if cluster == interface.HUB:
        node["extraPortMappings"] = [
            {
                "containerPort": interface.HUB_NODE_PORT,
                "hostPort": interface.HUB_NODE_PORT,
                "listenAddress": listen,
                "protocol": "TCP",
            }
        ]
    config = {
        "kind": "Cluster",
        "apiVersion": "kind.x-k8s.io/v1alpha4",
        "networking": {
            "apiServerAddress": LOOPBACK,
            # All clusters use the same ranges, as clusters of different owners may do.
            "podSubnet": "10.244.0.0/24",
            "serviceSubnet": "10.96.0.0/16",
        },
        "nodes": [node],
        "kubeadmConfigPatches": [_KUBEADM_PATCH],
    }
    return yaml.safe_dump(config, sort_keys=False)


# --- up and down ----------------------------------------------------------------------


def networks(lab: str) -> Command:
    return Command(("docker", "network", "ls", "--filter", f"label={LABEL}={lab}", "--format", "{{.Name}}"))


def make_network(lab: str, cluster: str) -> Command:
    """Return the command that creates the cluster's own bridge network, with NAT to the outside."""
    return Command(
        (
            "docker", "network", "create", "--driver", "bridge", "--label", f"{LABEL}={lab}",
            "--opt", "com.docker.network.bridge.enable_ip_masquerade=true", cluster_name(lab, cluster),
        )
    )  # fmt: skip


def inspect_network(lab: str, cluster: str) -> Command:
    return Command(("docker", "network", "inspect", cluster_name(lab, cluster)))


def gateway(inspected: str) -> str:
    """Return this machine's IPv4 address in an inspected network.

    Raises: interface.LabFailed if it has none.
    """
    for network in json.loads(inspected):
        for pool in network.get("IPAM", {}).get("Config") or ():
            address = str(pool.get("Gateway", "")).partition("/")[0]
            if re.fullmatch(r"[0-9.]+", address):
                return address
    raise interface.LabFailed("Docker's network has no IPv4 gateway; look at `docker network inspect`")


def operating_system() -> Command:
    return Command(("docker", "info", "--format", "{{.OperatingSystem}}"))


def find_host(lab: str) -> Command:
    """Return the command that looks up the address of this machine for containers."""
    return _inside(lab, interface.HUB, "getent", "ahostsv4", HOST)


def clusters() -> Command:
    return Command(("kind", "get", "clusters"))


def create(lab: str, cluster: str, image: str, config: Path, kubeconfig: Path) -> Command:
    """Return the command that creates a cluster in its network. Its node may become ready later."""
    name = cluster_name(lab, cluster)
    return Command(
        (
            "kind", "create", "cluster", "--name", name, "--image", image,
            "--config", str(config), "--kubeconfig", str(kubeconfig),
        ),
        environment=((_NETWORK_VARIABLE, name),),
    )  # fmt: skip


def start(lab: str, cluster: str) -> Command:
    """Return the command that starts a stopped node. It does nothing if the node runs."""
    return Command(("docker", "start", node_name(lab, cluster)))


def reason(output: str) -> str:
    """Return the errors in a failed program's output, or else its last line.

    kind prints its own error and then kubeadm's whole output, which ends with a stack trace.
    """
    lines = [line.strip() for line in output.splitlines() if line.strip()]
    errors = [line.split(": ", 1)[1] for line in lines if re.match(r"(ERROR|error): ", line)]
    return "; ".join(dict.fromkeys(errors)) or (lines[-1] if lines else "")


def delete(name: str, kubeconfig: Path) -> Command:
    """Return the command that deletes a cluster by kind's name for it."""
    return Command(("kind", "delete", "cluster", "--name", name, "--kubeconfig", str(kubeconfig)))


def remove_network(name: str) -> Command:
    return Command(("docker", "network", "rm", name))


def of_lab(lab: str, names: Sequence[str], ours: Sequence[str]) -> list[str]:
    """Return the kind clusters that belong to this lab: each has a network with its name and the
    lab's label.
    """
    return sorted(set(names) & {*ours, cluster_name(lab, interface.HUB)})


# --- state ----------------------------------------------------------------------


def get_container(lab: str, cluster: str) -> Command:
    return Command(("docker", "inspect", "--format", "{{json .State}}", node_name(lab, cluster)))


def started(state: str) -> str:
    """Return when a container was started, as 2026-12-22T16:00:00; an empty text if it does not run."""
    fields = json.loads(state)
    return str(fields["StartedAt"])[:19] if fields["Running"] else ""


def kubectl(lab: str, cluster: str) -> Argv:
    """Return the command that runs the node's kubectl as the cluster's administrator."""
    return (
        "docker",
        "exec",
        "-i",
        node_name(lab, cluster),
        "kubectl",
        "--kubeconfig",
        "/etc/kubernetes/admin.conf",
    )


def get_node(lab: str, cluster: str) -> Command:
    """Return the command that reads the cluster's node from its API server."""
    return Command((*kubectl(lab, cluster), "get", "nodes", "--output", "json", "--request-timeout", "5s"))


def annotate_hub(lab: str, address: str) -> Command:
    """Return the command that tells invitations the hub's address. Edges cannot reach that of its node."""
    annotation = f"{addresses.EXTERNAL_ANNOTATION}={address}"
    return Command((*kubectl(lab, interface.HUB), "annotate", "nodes", "--all", "--overwrite", annotation))


def node_state(listed: str, since: str) -> tuple[str, str]:
    """Return the kubelet's version, and what is wrong with the node. The latter is empty if it is ready.

    since: when its container was started. The API server may still show the state from before that.
    """
    nodes = json.loads(listed).get("items", [])
    if not nodes:
        return "", "the cluster has no node"
    status = nodes[0]["status"]
    version = str(status["nodeInfo"]["kubeletVersion"])
    for condition in status.get("conditions", ()):
        if condition["type"] == "Ready" and str(condition.get("lastHeartbeatTime"))[:19] >= since:
            return version, "" if condition["status"] == "True" else str(
                condition.get("message", "not ready")
            )
    return version, "the node has not said yet whether it is ready"


def show_link(lab: str, cluster: str) -> tuple[Command, Command]:
    """Return the commands for the firewall rules and the queue that `link_state` reads."""
    return (
        _inside(lab, cluster, "iptables", "-S", "FORWARD"),
        _inside(lab, cluster, "tc", "qdisc", "show", "dev", _DEVICE, "root"),
    )


def link_state(rules: str, queue: str) -> str:
    """Return `open`, `cut`, or `limited to N Mbit/s`."""
    if _MARK in rules:
        return "cut"
    limited = re.search(r"\btbf\b.*\brate (\d+(?:\.\d+)?)([KMG]?)bit", queue)
    if limited:
        mbit = float(limited[1]) * {"": 1e-6, "K": 1e-3, "M": 1.0, "G": 1e3}[limited[2]]
        return f"limited to {mbit:g} Mbit/s"
    return "open"


# --- links ----------------------------------------------------------------------


def cut(lab: str, cluster: str, hub: str) -> list[Command]:
    """Return the commands that drop the traffic of all pods, and the node's own traffic with the hub.

    This machine can still reach the API server, because that connection does not belong to the edge's link.
    """
    mended = uncut(lab, cluster, hub)  # first remove old rules, so that a second cut adds no duplicates
    return mended + [_inside(lab, cluster, "iptables", "-I", *rule) for rule in _rules(hub)]


def limit(lab: str, cluster: str, mbit: float) -> list[Command]:
    """Return the commands that limit both directions: what the node sends, and what it receives."""
    rate = f"{max(1, round(mbit * 1000))}kbit"
    return [
        _inside(lab, cluster, "tc", "qdisc", "replace", "dev", _DEVICE, "root", "tbf", "rate", rate,
                "burst", "32kb", "latency", "200ms"),
        _failing(_inside(lab, cluster, "tc", "qdisc", "del", "dev", _DEVICE, "ingress")),
        _inside(lab, cluster, "tc", "qdisc", "add", "dev", _DEVICE, "handle", "ffff:", "ingress"),
        _inside(lab, cluster, "tc", "filter", "add", "dev", _DEVICE, "parent", "ffff:", "protocol", "ip",
                "prio", "1", "u32", "match", "u32", "0", "0", "police", "rate", rate, "burst", "64k", "drop"),
    ]  # fmt: skip


def restore(lab: str, cluster: str, hub: str) -> list[Command]:
    """Return the commands that remove all cuts and limits."""
    return [*uncut(lab, cluster, hub), *unlimit(lab, cluster)]


def unlimit(lab: str, cluster: str) -> list[Command]:
    """Return the commands that remove a limit, or a part of one."""
    return [
        _failing(_inside(lab, cluster, "tc", "qdisc", "del", "dev", _DEVICE, "root")),
        _failing(_inside(lab, cluster, "tc", "qdisc", "del", "dev", _DEVICE, "ingress")),
    ]


def _rules(hub: str) -> tuple[Argv, ...]:
    mark = ("-m", "comment", "--comment", _MARK, "-j", "DROP")
    return (
        ("FORWARD", "-o", _DEVICE, *mark),
        ("FORWARD", "-i", _DEVICE, *mark),
        ("OUTPUT", "-d", hub, "-p", "tcp", "--dport", str(interface.HUB_NODE_PORT), *mark),
    )


def uncut(lab: str, cluster: str, hub: str) -> list[Command]:
    """Return the commands that remove a cut, or a part of one."""
    return [_failing(_inside(lab, cluster, "iptables", "-D", *rule)) for rule in _rules(hub)]


# --- images, files and ports ----------------------------------------------------------------------


def load(lab: str, cluster: str, archives: Sequence[Path]) -> Command:
    """Return the command that imports image archives into the node."""
    return Command(
        ("kind", "load", "image-archive", *map(str, archives), "--name", cluster_name(lab, cluster))
    )


def place(lab: str, cluster: str, directory: str) -> Command:
    """Return the command that unpacks a tar file from standard input into a directory of the node.

    `docker cp` does not write into mounts, and kind's nodes have a tmpfs on /tmp and on /run.
    """
    script = 'mkdir -p "$0" && exec tar -p -x -C "$0"'
    return Command(("docker", "exec", "-i", node_name(lab, cluster), "sh", "-c", script, directory))


def pack(source: Path, path: str, file: IO[bytes]) -> str:
    """Write a file, or a directory's content, as a tar file, readable by all users.

    Return the directory on the node where to unpack it.

    path: the file's or directory's path on the node.
    """

    def readable(member: tarfile.TarInfo) -> tarfile.TarInfo:
        member.uid = member.gid = 0
        member.uname = member.gname = ""
        member.mode = 0o755 if member.isdir() else 0o644
        return member

    target = Path("/", path)
    with tarfile.open(fileobj=file, mode="w", dereference=True) as tar:
        if not source.is_dir():
            tar.add(source, target.name, filter=readable)
            return str(target.parent)
        for entry in sorted(source.iterdir()):
            tar.add(entry, entry.name, filter=readable)
    return str(target)


def _inside(lab: str, cluster: str, *argv: str) -> Command:
    return Command(("docker", "exec", node_name(lab, cluster), *argv))


def _failing(command: Command) -> Command:
    return Command(command.argv, command.environment, may_fail=True)
