"""The edge agent's settings: one JSON file, and on Kubernetes a few environment variables.

The string below a field describes it; docs/reference/settings.md is made from these.
"""

from __future__ import annotations

import pathlib
from collections.abc import Mapping
from typing import Annotated, Literal

import pydantic

from edge_agent.client import config as client_config
from federation.api import meta
from federation.api.fields import package_indexes
from federation.api.text import typing_slips
from federation.wire.network import proxies

DEFAULT_NAMESPACE = "hanse"
DEFAULT_KEPT_STATE_DAYS = 14.0
"""A failure on a Friday can wait for someone who is away for a week."""


class Toleration(pydantic.BaseModel):
    """A toleration as in a pod's spec."""

    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)

    key: str = ""
    """The taint's key; empty with operator Exists: every taint."""
    operator: Literal["Equal", "Exists"] = "Equal"
    """Exists tolerates every value."""
    value: str = ""
    """The taint's value, with operator Equal."""
    effect: Literal["", "NoSchedule", "PreferNoSchedule", "NoExecute"] = ""
    """The taint's effect; empty: every effect."""

    @pydantic.model_validator(mode="after")
    def _check(self) -> Toleration:
        if self.operator == "Exists" and self.value:
            raise ValueError("with operator Exists a toleration has no value; leave one of the two out")
        if self.operator == "Equal" and not self.key:
            raise ValueError("name the taint's key; operator Exists without a key tolerates every taint")
        return self


class KubernetesConfig(pydantic.BaseModel):
    """Settings of an agent on Kubernetes, where clients are pods."""

    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)

    namespace: str = ""
    """The namespace of datasets, policies and clients; empty: POD_NAMESPACE, else hanse."""
    client_image: str = ""
    """The image of clients whose training names none; empty: HANSE_CLIENT_IMAGE."""
    pod: str = ""
    """This agent's pod, which `hanse leave` labels; empty: POD_NAME."""
    pod_ip: str = ""
    """This pod's address, at which package pods share a bandwidth limit; empty: POD_IP."""
    agent_image: str = ""
    """This agent's image, which also copies datasets from buckets; empty: HANSE_AGENT_IMAGE."""
    node_selector: dict[str, str] = pydantic.Field(default_factory=dict)
    """The labels of nodes on which clients may run; empty: all nodes."""
    tolerations: tuple[Toleration, ...] = ()
    """Taints that clients tolerate, as nodes with GPUs often have them."""
    runtime_class: str = ""
    """The RuntimeClass of all pods that the agent starts; empty: the cluster's default."""
    priority_class: str = ""
    """Their PriorityClass; empty: the cluster's default."""
    image_pull_secrets: tuple[str, ...] = ()
    """Secrets with the credentials of image registries, in the agent's namespace."""
    closed_addresses: tuple[str, ...] = ()
    """More addresses, as IP:PORT, that a client must not be able to reach before it opens the data."""
    open_addresses: tuple[str, ...] = ()
    """Addresses, as IP:PORT, that a client may reach although its NetworkPolicy does not allow them.
    NetworkPolicies cannot block services on the pod's own node, such as NodeLocal DNSCache, through which an
    app can look up names."""
    scratch_size: str = "10Gi"
    """The size of each of a client's two writable directories. Kubernetes evicts a pod that uses more.
    It is also the size of the gate's PVC when the agent creates it."""
    client_state: Literal["claim", "pod"] = "claim"
    """Where clients save their app's state and finished work: `claim`, a PersistentVolumeClaim for each
    training, or `pod`, where it is lost with the pod. With `pod`, the agent creates no PVC for the audit
    log either."""
    client_state_class: str = ""
    """The StorageClass of these PVCs and of the gate's; empty: the cluster's default."""
    packages_size: str = "20Gi"
    """The size of the PVC hanse-packages, which the agent creates for the first app that brings packages or
    files. What no training needs is removed when the PVC is half full."""
    package_mirrors: package_indexes.Indexes = ()
    """Package indexes from which the wheels of apps come instead of from the hub, in this order."""
    package_mirror_fallback: bool = False
    """Whether a wheel that no mirror gives comes from the hub; false: the training waits for the mirror."""
    gate_directory: str = ""
    """The volume that the agent shares with the gate's container; empty: HANSE_GATE_DIRECTORY."""
    audit_to_stdout: bool = False
    """Whether the container `gate` also prints each line of the audit log, for the cluster's collector."""
    metrics_port: int = pydantic.Field(default=0, ge=0, le=65535)
    """The port at which the agent answers `GET /metrics`; 0: none. manifests/edge-monitoring expects 9090."""
    kubeconfig: pathlib.Path | None = None
    """How to reach the API server; empty: with the pod's service account."""


class MachineConfig(pydantic.BaseModel):
    """Settings of an agent on one Linux machine, where clients run in sandboxes."""

    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)

    owner_directory: pathlib.Path = pathlib.Path("/etc/hanse")
    """Where the owner's commands store approvals and stops. The agent only reads it."""
    socket_directory: pathlib.Path = pathlib.Path("/run/hanse")
    """The directory of the gate's socket. Clients see it, so it must have nothing else."""
    scratch_size: meta.Quantity = "1Gi"
    """The size of each of a client's /tmp and /dev/shm. Both are in memory, and count for its limit."""
    most_processes: int = pydantic.Field(default=4096, ge=64)
    """How many processes and threads a client may have."""
    packages_size: meta.Quantity = "10Gi"
    """From this size on, the packages and files that no training needs are removed."""
    package_mirrors: package_indexes.Indexes = ()
    """As on Kubernetes. The files of the first mirror's `secret` are in `indexes/0` of `owner_directory`."""
    package_mirror_fallback: bool = False
    """Whether a wheel that no mirror gives comes from the hub; false: the training waits for the mirror."""


class AgentConfig(pydantic.BaseModel):
    """The configuration of `python -m edge_agent --config FILE`."""

    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)

    cluster: str
    """This edge's name in the federation."""
    enrollment_address: str
    """The hub's address as HOST:PORT."""
    proxy: str = ""
    """The HTTP proxy to the hub, as http://HOST:PORT; empty: HTTPS_PROXY and NO_PROXY of the environment."""
    proxy_login_directory: pathlib.Path = pathlib.Path("/etc/hanse/proxy")
    """The directory with the files `username` and `password`, if `proxy` needs them."""
    bandwidth_directory: pathlib.Path | None = None
    """The directory with the files `upload` and `download`, each with a bandwidth limit such as 2Mbit; empty:
    where `hanse join` and Helm put them."""
    token_file: pathlib.Path
    """The file with the one-time join token; read only to join."""
    ca_pin: str = ""
    """The SHA-256 of the hub's CA key, as sha256:HEX."""
    ca_pin_file: pathlib.Path | None = None
    """The file with this hash, if `ca_pin` is empty."""
    trust_domain: str | None = None
    """The hub's trust domain; empty: the one in its CA certificate."""
    resource_directory: pathlib.Path | None = None
    """Without Kubernetes: the directory with manifests of EdgeDatasets, EdgePolicies and ConfigMaps. Without
    `machine`, an app runs with the agent's own rights: it can read the edge's keys and all data, and send
    them anywhere."""
    state_directory: pathlib.Path
    """The directory for keys, apps and logs; readable by this user only."""
    labels: dict[str, str] = pydantic.Field(default_factory=dict)
    """Labels by which trainings can select this edge. The hub administrator's labels take precedence."""
    log_level: Annotated[client_config.LogLevel, pydantic.BeforeValidator(lambda text: str(text).upper())] = (
        "INFO"
    )
    """The lowest level that is logged."""
    client_log: pathlib.Path | None = None
    """The log file of clients that are processes; empty: one for each in the state directory."""
    client_files: pathlib.Path | None = None
    """In a simulation: where the files that a ClientApp writes are copied, if its dataset names no place."""
    reply_forms: pathlib.Path | None = None
    """In a simulation: where clients leave the forms of their replies."""
    gate_log: pathlib.Path | None = None
    """The log file of a gate that is a process; empty: one in the state directory."""
    owner_report: pathlib.Path | None = None
    """Without Kubernetes: the file that says what waits and runs, for `hanse ui`; empty: none."""
    keeps_earlier_clients: bool = False
    """Whether the state of an earlier agent's client processes stays until the hub assigns their training."""
    is_simulated: bool = False
    """Set by simulations: the hub may read apps' output and errors, and undeclared records leave."""
    kept_state_days: Annotated[float, pydantic.Field(ge=0, le=3650)] = DEFAULT_KEPT_STATE_DAYS
    """How long the clients' saved state stays after a training has failed, so that it can be continued. If
    you set it on a cluster, it also limits how long the state stays after the certificate has expired."""
    stop_grace_seconds: Annotated[float, pydantic.Field(ge=0, le=600)] = 5.0
    """How long a client may take to end when asked."""
    kubernetes: KubernetesConfig | None = None
    """Settings of an agent on Kubernetes; empty: clients run as processes."""
    machine: MachineConfig | None = None
    """Settings of an agent that runs these processes in sandboxes; `hanse join --machine` writes them."""

    @pydantic.model_validator(mode="after")
    def _check(self) -> AgentConfig:
        if not self.ca_pin and self.ca_pin_file is None:
            raise ValueError("give ca_pin or ca_pin_file, the hash of the hub's CA key")
        if (self.resource_directory is None) == (self.kubernetes is None):
            raise ValueError("give either resource_directory, for local processes, or kubernetes")
        if self.machine is not None and (self.resource_directory is None or self.client_log is not None):
            raise ValueError("machine needs resource_directory, and its clients cannot share a client_log")
        return self

    def proxy_with_login(self) -> str:
        """Return the URL of `proxy`, which must be set. Raises: OSError; proxies.ProxyUnusable."""
        return proxies.with_mounted_login(proxies.checked(self.proxy), self.proxy_login_directory)

    def pin(self) -> str:
        """Return the pin. Raises: OSError."""
        if self.ca_pin or self.ca_pin_file is None:
            return self.ca_pin
        return typing_slips.pasted(self.ca_pin_file.read_bytes())


def in_pod(config: KubernetesConfig, environment: Mapping[str, str]) -> KubernetesConfig:
    """Return the configuration with empty fields filled from the pod's environment variables."""
    return config.model_copy(
        update={
            "namespace": config.namespace or environment.get("POD_NAMESPACE") or DEFAULT_NAMESPACE,
            "pod": config.pod or environment.get("POD_NAME", ""),
            "pod_ip": config.pod_ip or environment.get("POD_IP", ""),
            "gate_directory": config.gate_directory or environment.get("HANSE_GATE_DIRECTORY", ""),
            "agent_image": config.agent_image or environment.get("HANSE_AGENT_IMAGE", ""),
            "client_image": config.client_image or environment.get("HANSE_CLIENT_IMAGE", ""),
        }
    )
