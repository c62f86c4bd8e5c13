"""Renders the configuration files of a node's programs from names, addresses and paths. Pure.

Comments explain the unusual settings. Most of them make real nodes work on a machine that is itself a
container or a small virtual machine, without privileges over the kernel's limits.
"""

from __future__ import annotations

import ipaddress
import json
from pathlib import Path
from typing import Any

import yaml

from hanse.simulation.lab.bare import layout, pki

CONTAINERD_SOCKET = "/run/containerd/containerd.sock"
SERVICE_ACCOUNT = "/run/secrets/kubernetes.io/serviceaccount"
# The directory where the controller manager creates volumes for claims. The node has its own /tmp.
VOLUMES = "/tmp/hostpath_pv"  # noqa: S108
VOLUME_PLUGINS = "/var/lib/kubelet/volume-plugins"
PAUSE_IMAGE = "hanse.dev/lab/pause:1"
QUEUE = 100  # the netfilter queue of the network policy engine
KNOWN_PODS = "known"
GUARD_TABLE = "hanse_guard"


def kubeconfig_with_token(server: str, authority: str, user: str, token: str) -> str:
    """Return a kubeconfig for a program of the node."""
    return _kubeconfig("lab", server, authority, user, {"token": token})


def kubeconfig_with_certificate(context: str, server: str, credentials: pki.Pki, user: str) -> str:
    """Return a kubeconfig for users and tests outside the cluster. It contains the certificate."""
    return _kubeconfig(
        context,
        server,
        credentials.read("ca.crt"),
        user,
        {
            "client-certificate-data": pki.inline(credentials.read(f"{user}.crt")),
            "client-key-data": pki.inline(credentials.read(f"{user}.key")),
        },
    )


def _kubeconfig(context: str, server: str, authority: str, user: str, secret: dict[str, str]) -> str:
    return _yaml(
        {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [
                {
                    "name": context,
                    "cluster": {"server": server, "certificate-authority-data": pki.inline(authority)},
                }
            ],
            "users": [{"name": user, "user": secret}],
            "contexts": [{"name": context, "context": {"cluster": context, "user": user}}],
            "current-context": context,
        }
    )


def kubelet(cluster: layout.Cluster, credentials: pki.Pki, *, on_a_disk: bool) -> str:
    """Return the KubeletConfiguration. on_a_disk: whether the node's files are on a disk that kubelet can
    measure. Without one, kubelet does not start if it has to enforce limits for local storage.
    """
    return _yaml(
        {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "authentication": {
                "anonymous": {"enabled": False},
                "webhook": {"enabled": True},
                "x509": {"clientCAFile": str(credentials.file("ca.crt"))},
            },
            "authorization": {"mode": "Webhook"},
            "containerRuntimeEndpoint": f"unix://{CONTAINERD_SOCKET}",
            "cgroupDriver": "cgroupfs",
            "cgroupRoot": cluster.cgroup,
            "enforceNodeAllocatable": [],
            "failCgroupV1": False,
            "failSwapOn": False,
            "oomScoreAdj": 0,  # a negative score needs CAP_SYS_RESOURCE
            "localStorageCapacityIsolation": on_a_disk,
            "volumeStatsAggPeriod": "5s",  # how soon a pod that uses too much disk space is evicted
            "imageGCHighThresholdPercent": 100,  # a full disk must not delete the lab's images
            "evictionHard": {"memory.available": "0%", "nodefs.available": "0%", "imagefs.available": "0%"},
            "resolvConf": str(cluster.config / "resolv.conf"),
            "clusterDNS": [str(cluster.networks.services[10])],
            "clusterDomain": "cluster.local",
            "volumePluginDir": VOLUME_PLUGINS,
            "runtimeRequestTimeout": "2m",
            "nodeStatusUpdateFrequency": "5s",
            "logging": {"verbosity": 1},
        }
    )


def kube_proxy(kubeconfig: Path, networks: layout.Networks = layout.IPV4) -> str:
    return _yaml(
        {
            "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
            "kind": "KubeProxyConfiguration",
            "mode": "iptables",
            "clusterCIDR": str(networks.pods),
            "clientConnection": {"kubeconfig": str(kubeconfig)},
            # These sizes apply to the whole machine, so the lab does not change them.
            "conntrack": {
                "maxPerCore": 0,
                "min": 0,
                "tcpEstablishedTimeout": "0s",
                "tcpCloseWaitTimeout": "0s",
            },
        }
    )


def containerd(cluster: layout.Cluster, *, runc: Path, cni: Path) -> str:
    """Return containerd's configuration in version 2, which containerd 1.6 and later read."""
    cri = '[plugins."io.containerd.grpc.v1.cri"'
    return "\n".join(
        (
            "version = 2",
            'root = "/var/lib/containerd"',
            'state = "/run/containerd"',
            "disabled_plugins = "
            + json.dumps(
                [f"io.containerd.snapshotter.v1.{name}" for name in ("aufs", "btrfs", "devmapper", "zfs")]
            ),
            "[grpc]",
            f"  address = {json.dumps(CONTAINERD_SOCKET)}",
            f"{cri}]",
            f"  sandbox_image = {json.dumps(PAUSE_IMAGE)}",
            "  restrict_oom_score_adj = true",  # as for the kubelet
            f"{cri}.containerd]",
            '  snapshotter = "overlayfs"',
            '  default_runtime_name = "runc"',
            f"{cri}.containerd.runtimes.runc]",
            '  runtime_type = "io.containerd.runc.v2"',
            f"{cri}.containerd.runtimes.runc.options]",
            f"  BinaryName = {json.dumps(str(runc))}",
            "  SystemdCgroup = false",
            f"{cri}.cni]",
            f"  bin_dir = {json.dumps(str(cni))}",
            f"  conf_dir = {json.dumps(str(cluster.config / 'cni'))}",
            "",
        )
    )


def cni(networks: layout.Networks = layout.IPV4) -> str:
    """Return the configuration of the pods' network: one bridge on the node, addresses from the node's range,
    and host ports.
    """
    return json.dumps(
        {
            "cniVersion": "1.0.0",
            "name": "pods",
            "plugins": [
                {
                    "type": "bridge",
                    "bridge": layout.POD_BRIDGE,
                    "isGateway": True,
                    "ipMasq": True,
                    "hairpinMode": True,
                    "ipam": {
                        "type": "host-local",
                        "ranges": [[{"subnet": str(networks.pods)}]],
                        "routes": [{"dst": "::/0" if networks.is_ipv6 else "0.0.0.0/0"}],
                    },
                },
                {"type": "portmap", "capabilities": {"portMappings": True}},
            ],
        },
        indent=2,
    )


def guard(networks: layout.Networks = layout.IPV4) -> str:
    """Return the rules that block connections of pods that the policy engine does not know yet.

    The engine allows unknown pods. A pod runs before its address is in its status, so its first connections
    would bypass every policy. Only addresses in the set may open connections, and the lab's keeper adds them.
    The rules themselves never add an address, so an error blocks connections instead of allowing them.
    """
    family, type_ = ("ip6", "ipv6_addr") if networks.is_ipv6 else ("ip", "ipv4_addr")
    drop = f'iifname "{layout.POD_BRIDGE}" ct state new {family} saddr != @{KNOWN_PODS} drop'
    return "\n".join(
        (
            f"table {family} {GUARD_TABLE}",
            f"delete table {family} {GUARD_TABLE}",
            f"table {family} {GUARD_TABLE} {{",
            f"  set {KNOWN_PODS} {{ type {type_}; }}",
            # before mangle (-150), which contains the engine's queue
            f"  chain forward {{ type filter hook forward priority -170; {drop}; }}",
            f"  chain input {{ type filter hook input priority -170; {drop}; }}",
            "}",
            "",
        )
    )


def queue_rules() -> tuple[tuple[str, ...], ...]:
    """Return the rules that pass new connections through the node, and from its pods to it, to the policy
    engine.

    If the engine is not running, the kernel drops these connections.
    """
    verdict = ("-m", "conntrack", "--ctstate", "NEW", "-j", "NFQUEUE", "--queue-num", str(QUEUE))
    return (("FORWARD", *verdict), ("INPUT", "-i", layout.POD_BRIDGE, *verdict))


def rule_between_nodes(networks: layout.Networks) -> tuple[str, ...]:
    """Return the rule that keeps a pod's address on its way to the other node, where policies need it."""
    return (
        "POSTROUTING",
        "-s",
        networks.pods_of_both_nodes,
        "-d",
        networks.pods_of_both_nodes,
        "-j",
        "ACCEPT",
    )


def keeper(cluster: layout.Cluster, credentials: pki.Pki, *, nft: str) -> dict[str, Any]:
    """Return the settings of `inside/keeper.py`."""
    return {
        "server": [cluster.control_plane.node_address, layout.API_PORT],
        "ca_file": str(credentials.file("ca.crt")),
        "token_file": str(credentials.file("keeper.token")),
        "node": cluster.name,
        "nft": nft,
        "family": "ip6" if cluster.networks.is_ipv6 else "ip",
        "table": GUARD_TABLE,
        "set": KNOWN_PODS,
        "volumes": VOLUMES,
    }


def host(address: str) -> str:
    return f"[{address}]" if ipaddress.ip_address(address).version == 6 else address


def _yaml(document: dict[str, Any]) -> str:
    return yaml.safe_dump(document, sort_keys=False)
