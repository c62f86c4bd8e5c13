"""The programs of a node: their API users, their command lines, and what each one waits for. Pure.

The node's first process (`inside/init.py`) runs this plan. It is data, so that tests can check it.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from hanse.simulation.lab.bare import files, layout, pki

USERS = {
    "controller-manager": pki.User("system:kube-controller-manager", ("system:masters",)),
    "scheduler": pki.User("system:kube-scheduler", ()),
    "proxy": pki.User("system:kube-proxy", ()),
    "policy": pki.User("hanse:lab:network-policy", ()),
    "keeper": pki.User("hanse:lab:keeper", ()),
}


def users(cluster: layout.Cluster) -> dict[str, pki.User]:
    """Return the API users of the cluster's components that authenticate with a token."""
    kubelets = {
        kubelet_user(node): pki.User(f"system:node:{node.name}", ("system:nodes",))
        for node in (cluster, cluster.second_node)
    }
    return {**kubelets, **USERS}


def kubelet_user(node: layout.Cluster) -> str:
    return "second-kubelet" if node.first else "kubelet"


@dataclasses.dataclass(frozen=True)
class Tools:
    """The directory with all programs, and the directory with the CNI plugins."""

    bin: Path
    cni: Path

    def path(self, name: str) -> str:
        return str(self.bin / name)


@dataclasses.dataclass(frozen=True)
class Program:
    """One program. `after` lists the signs that it waits for; `inside/init.py` describes their format."""

    name: str
    argv: tuple[str, ...]
    after: tuple[str, ...] = ()
    once: bool = False
    environment: dict[str, str] = dataclasses.field(default_factory=dict)


_API_READY = f"https:127.0.0.1:{layout.API_PORT}/readyz"
_ETCD = "tcp:127.0.0.1:2379"
# The API server's readiness includes its built-in roles. The other programs may start in any order.

_CONTROL_PLANE = ("etcd", "apiserver", "controller-manager", "scheduler")

ONE_CORE = {"GOMAXPROCS": "1"}
"""A control plane then wakes fewer threads, which saves a fifth of an idle cluster's CPU time."""


def programs(
    cluster: layout.Cluster, credentials: pki.Pki, tools: Tools, *, python: str, keeper: Path
) -> Iterator[Program]:
    """Yield all programs of a node, in the order in which they are started."""
    for program in _all_programs(cluster, credentials, tools, python, keeper):
        if cluster.first is None:
            yield program
        elif program.name not in _CONTROL_PLANE:  # a second node joins a cluster that is ready
            after = tuple(sign for sign in program.after if sign != _API_READY)
            yield dataclasses.replace(program, after=after)


def _all_programs(
    cluster: layout.Cluster, credentials: pki.Pki, tools: Tools, python: str, keeper: Path
) -> Iterator[Program]:
    configured = cluster.config
    tables = "ip6tables" if cluster.networks.is_ipv6 else "iptables"
    yield Program("guard", (tools.path("nft"), "-f", str(configured / "guard.nft")), once=True)

    def append(name: str, table: str, rule: tuple[str, ...]) -> Program:
        command, add = f"{tables} -w -t {table}", " ".join(rule)
        return Program(name, ("sh", "-c", f"{command} -C {add} 2>/dev/null || {command} -A {add}"), once=True)

    for number, rule in enumerate(files.queue_rules()):
        yield append(f"queue-{number}", "mangle", rule)
    yield append("between-nodes", "nat", files.rule_between_nodes(cluster.control_plane.networks))
    yield Program(
        "etcd",
        (
            tools.path("etcd"),
            "--data-dir=/var/lib/etcd",
            f"--name={cluster.name}",
            "--listen-client-urls=http://127.0.0.1:2379",
            "--advertise-client-urls=http://127.0.0.1:2379",
            "--listen-peer-urls=http://127.0.0.1:2380",
            "--initial-advertise-peer-urls=http://127.0.0.1:2380",
            f"--initial-cluster={cluster.name}=http://127.0.0.1:2380",
            "--unsafe-no-fsync",  # a lab's data need not survive a power failure
            "--log-level=warn",
        ),
        environment=ONE_CORE,
    )
    yield Program("containerd", (tools.path("containerd"), "--config", str(configured / "containerd.toml")))
    yield Program("apiserver", _apiserver(cluster, credentials, tools), after=(_ETCD,), environment=ONE_CORE)
    yield Program(
        "controller-manager",
        (
            tools.path("kube-controller-manager"),
            f"--kubeconfig={configured / 'controller-manager.kubeconfig'}",
            "--bind-address=127.0.0.1",
            f"--root-ca-file={credentials.file('ca.crt')}",
            f"--service-account-private-key-file={credentials.file('service-accounts.key')}",
            "--use-service-account-credentials",
            "--leader-elect=false",
            "--enable-hostpath-provisioner",  # claims get a directory on the node
            "--node-monitor-grace-period=20s",
            "--concurrent-job-syncs=10",
        ),
        after=(_API_READY,),
        environment=ONE_CORE,
    )
    yield Program(
        "scheduler",
        (
            tools.path("kube-scheduler"),
            f"--kubeconfig={configured / 'scheduler.kubeconfig'}",
            "--bind-address=127.0.0.1",
            "--leader-elect=false",
        ),
        after=(_API_READY,),
        environment=ONE_CORE,
    )
    yield Program(
        "keeper",
        (python, "-I", "-S", str(keeper), str(configured / "keeper.json")),
        after=(_API_READY, "done:guard"),
    )
    # From containerd 2 on, the policy engine learns a pod's address before the pod runs. For older versions,
    # the guard covers the time in between.
    yield Program(
        "network-policies",
        (
            tools.path("kube-network-policies"),
            f"--hostname-override={cluster.name}",
            f"--nfqueue-id={files.QUEUE}",
            "--netfilter-bug-1766-fix=false",
            "--v=1",
        ),
        after=(_API_READY,),
        environment={
            "KUBERNETES_SERVICE_HOST": cluster.control_plane.node_address,
            "KUBERNETES_SERVICE_PORT": str(layout.API_PORT),
        },
    )
    yield Program(
        "proxy",
        (
            tools.path("kube-proxy"),
            f"--config={configured / 'proxy.yaml'}",
            f"--hostname-override={cluster.name}",
        ),
        after=(_API_READY,),
    )
    yield Program(
        "kubelet",
        (
            tools.path("kubelet"),
            f"--config={configured / 'kubelet.yaml'}",
            f"--kubeconfig={configured / 'kubelet.kubeconfig'}",
            f"--node-ip={cluster.node_address}",
            f"--hostname-override={cluster.name}",
        ),
        # no pod may start before the firewall rules exist
        after=(
            _API_READY,
            f"unix:{files.CONTAINERD_SOCKET}",
            "done:guard",
            "done:between-nodes",
            *(f"done:queue-{number}" for number in range(len(files.queue_rules()))),
        ),
    )


def _apiserver(cluster: layout.Cluster, credentials: pki.Pki, tools: Tools) -> tuple[str, ...]:
    return (
        tools.path("kube-apiserver"),
        "--etcd-servers=http://127.0.0.1:2379",
        f"--bind-address={'::' if cluster.networks.is_ipv6 else '0.0.0.0'}",  # noqa: S104
        f"--secure-port={layout.API_PORT}",
        f"--advertise-address={cluster.node_address}",
        f"--service-cluster-ip-range={cluster.networks.services}",
        "--service-account-issuer=https://kubernetes.default.svc",
        f"--service-account-key-file={credentials.file('service-accounts.key')}",
        f"--service-account-signing-key-file={credentials.file('service-accounts.key')}",
        f"--client-ca-file={credentials.file('ca.crt')}",
        f"--tls-cert-file={credentials.file('apiserver.crt')}",
        f"--tls-private-key-file={credentials.file('apiserver.key')}",
        f"--token-auth-file={credentials.file('tokens.csv')}",
        "--authorization-mode=Node,RBAC",
        "--enable-admission-plugins=NodeRestriction",
        # logs and exec do not work with tokens
        f"--kubelet-client-certificate={credentials.file('kubelet-client.crt')}",
        f"--kubelet-client-key={credentials.file('kubelet-client.key')}",
        "--kubelet-preferred-address-types=InternalIP",
        # APIs that run as pods, such as metrics-server, learn the user from these headers
        f"--proxy-client-cert-file={credentials.file(f'{pki.FRONT_PROXY}.crt')}",
        f"--proxy-client-key-file={credentials.file(f'{pki.FRONT_PROXY}.key')}",
        f"--requestheader-client-ca-file={credentials.file('front-proxy-ca.crt')}",
        f"--requestheader-allowed-names={pki.FRONT_PROXY}",
        "--requestheader-username-headers=X-Remote-User",
        "--requestheader-group-headers=X-Remote-Group",
        "--requestheader-extra-headers-prefix=X-Remote-Extra-",
        "--allow-privileged=true",
    )


_IPV6_SYSCTLS = {
    "net/ipv6/conf/all/forwarding": "1",
    "net/bridge/bridge-nf-call-ip6tables": "1",
    # A pod's address works at once, instead of after a second in which the kernel looks for duplicates.
    "net/ipv6/conf/default/accept_dad": "0",
}


def init_plan(
    cluster: layout.Cluster,
    credentials: pki.Pki,
    tools: Tools,
    *,
    python: str,
    keeper: Path,
    visible: tuple[Path, ...],
    mark: str,
) -> dict[str, Any]:
    """Return the plan for the node's first process. Its programs need the machine's directories `visible`."""
    first = cluster.first
    return {
        "hostname": cluster.name,
        "root": str(cluster.node),
        "visible": [[str(cluster.directory), True], *([str(path), False] for path in visible)],
        # Both nodes have the same volumes, as with storage in the network.
        "shared": [
            [str(credentials.directory), str(credentials.directory)],
            [f"{first.node}{files.VOLUMES}", files.VOLUMES],
        ]
        if first
        else [],
        "sysctls": {
            "net/ipv4/ip_forward": "1",
            # without this, traffic between two pods of the node bypasses all firewall rules
            "net/bridge/bridge-nf-call-iptables": "1",
            **(_IPV6_SYSCTLS if cluster.networks.is_ipv6 else {}),
        },
        "copies": [
            [str(credentials.file("policy.token")), f"{files.SERVICE_ACCOUNT}/token"],
            [str(credentials.file("ca.crt")), f"{files.SERVICE_ACCOUNT}/ca.crt"],
        ],
        "directories": [files.VOLUME_PLUGINS, files.VOLUMES],
        "environment": {
            "PATH": f"{tools.bin}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            "HOME": "/root",
        },
        "mark": {layout.MARK: mark},
        "logs": str(cluster.logs),
        "report": str(cluster.programs_file),
        "programs": [
            dataclasses.asdict(program)
            for program in programs(cluster, credentials, tools, python=python, keeper=keeper)
        ],
    }
