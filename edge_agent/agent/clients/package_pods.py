"""Builds the pod that fetches an app's packages. Pure.

The client's image is the training's choice, so it only lists its packages, in an init container without the
claim and without credentials. The agent's image fetches and unpacks. The pod can connect only to the hub, to
the owner's mirrors and, under a bandwidth limit, to the agent's schedule. It is a pod of its own because the
agent's disk is small, and a client must not write where other apps read.
"""

from __future__ import annotations

import dataclasses
import pathlib
from collections.abc import Iterable, Mapping, Sequence

from edge_agent.agent import kube_objects
from edge_agent.agent.clients import client_workloads, environment_mounts
from edge_agent.packages import build_request
from federation.api.fields import gpus
from federation.apps import layout
from federation.apps import lock as locks
from federation.runtime import index_access, interface
from federation.wire.bandwidth import schedule
from federation.wire.messages import assignments
from federation.wire.network import addresses

LABELS = kube_objects.labels("packages")

_STORE = pathlib.Path("/hanse/packages")
_IMAGE = pathlib.Path("/hanse/image/packages.json")
_REQUEST_FILE = "order.json"
_RESOURCES = interface.Resources(requests=interface.SMALL_REQUESTS, limits={"memory": "1Gi"})
_GPU_TOLERATIONS = tuple(
    {"key": key, "operator": "Exists", "effect": "NoSchedule"}
    for key in (interface.GPU, "amd.com/gpu", "gpu.intel.com/i915", "gpu.intel.com/xe", "google.com/tpu")
)
"""GKE adds such a toleration only to a pod that asks for the device (ExtendedResourceToleration). Later pods
ask for none, and must still reach the node with the claim.
The keys are fixed, because the hub could otherwise name any taint.
"""
_ROUTER_IN_THIS_CLUSTER = interface.PodDestination(
    "hanse-system", {"app.kubernetes.io/name": "hanse", "app.kubernetes.io/component": "coordinator"}, 8443
)
"""If hub and edge share a cluster, NetworkPolicies see this pod in place of the hub's address."""


@dataclasses.dataclass(frozen=True, slots=True)
class Prepared:
    """Holds what the agent has gathered for the pod.

    lock: the app's pylock.toml. credentials: the files of the client's certificate.
    exit_addresses: what `Settings.exit_address` resolves to. proxy: the URL of the HTTP proxy, if any.
    mirror_ips: what the hosts of the owner's mirrors resolve to. hub_wheels: see `decision.Allowed`.
    binds_claim: the claim for packages has no volume yet, and gets one where this pod runs.
    near_claims: of the dataset, if the pod binds the claim.
    """

    lock: bytes
    credentials: Mapping[str, bytes] = dataclasses.field(repr=False)
    exit_addresses: Sequence[str]
    proxy: str = dataclasses.field(repr=False)
    mirror_ips: Mapping[str, Sequence[str]] = dataclasses.field(default_factory=dict)
    hub_wheels: tuple[str, ...] | None = None
    binds_claim: bool = False
    near_claims: tuple[str, ...] = ()


def workload(
    name: str,
    assignment: assignments.Checked,
    prepared: Prepared,
    settings: client_workloads.ClientSettings,
    *,
    needed: Iterable[str],
    last_uses: Mapping[str, float],
    limit_bytes: int,
) -> interface.Workload:
    """Return the pod that builds one environment.

    needed: the keys of the environments that must stay. last_uses: see `BuildRequest`.
    """
    directory = pathlib.Path(client_workloads.CONFIG_DIRECTORY)
    # As the gate, the pod connects only to the host with which the edge has joined, whatever the hub names.
    hub_host, number = addresses.split(settings.hub_address)
    if not prepared.proxy:
        number = addresses.split(assignment.aggregator_address)[1]
    request = build_request.BuildRequest(
        store=_STORE,
        lock=directory / locks.FILE,
        image=_IMAGE,
        needed=tuple(sorted(needed)),
        last_uses=dict(last_uses),
        limit_bytes=limit_bytes,
        credentials=pathlib.Path(client_workloads.CREDENTIALS),
        address=addresses.join(hub_host, number),
        server_name=assignment.aggregator_server_name,
        proxy=prepared.proxy,
        throttle=settings.package_throttle,
        is_complete=assignment.evaluates is not None,
        has_gpu=assignment.has_gpu,
        mirrors=settings.package_mirrors,
        mirror_secrets=index_access.SECRETS,
        falls_back=settings.package_mirror_fallback,
        hub_wheels=prepared.hub_wheels,
        termination_log=pathlib.Path(interface.TERMINATION_LOG),
    )
    exits = [
        interface.Destination(ip, exit_port if prepared.proxy else number)
        for ip, exit_port in map(addresses.split, prepared.exit_addresses)
    ]
    to_mirrors = [
        interface.Destination(ip, mirror_port)
        for mirror in settings.package_mirrors
        for host, mirror_port in mirror.exits
        for ip in prepared.mirror_ips.get(host, ())
    ]
    agent = interface.PodDestination(settings.namespace, client_workloads.AGENT_PODS, schedule.PORT)
    to_agent = [agent] if settings.package_throttle else []
    resolved = {**prepared.mirror_ips, addresses.split(settings.exit_address)[0]: [to.ip for to in exits]}
    host_names = {
        host: ips[0] for host, ips in resolved.items() if ips and ":" not in host and host != ips[0]
    }
    tolerations = settings.tolerations
    if assignment.has_gpu and not prepared.binds_claim:
        tolerations = (*tolerations, *_GPU_TOLERATIONS)
    probe = layout.probe_command(_IMAGE)
    return interface.Workload(
        name=name,
        argv=("python3", "-P", "-m", "edge_agent.packages", str(directory / _REQUEST_FILE)),
        directory=directory,
        files={_REQUEST_FILE: request.model_dump_json().encode(), locks.FILE: prepared.lock},
        resources=_with_devices(assignment) if prepared.binds_claim else _RESOURCES,
        image=settings.agent_image,
        pod=interface.Pod(
            namespace=settings.namespace,
            labels=LABELS,
            mounts=(
                interface.Mount(_STORE, environment_mounts.SOURCE, read_only=False, one_node=True),
                interface.Mount(_IMAGE.parent, {"emptyDir": {"sizeLimit": "4Mi"}}),
                *index_access.mounts(settings.package_mirrors),
            ),
            secret_directories={client_workloads.CREDENTIALS: dict(prepared.credentials)},
            egress=(*exits, *to_mirrors, *to_agent, _ROUTER_IN_THIS_CLUSTER),
            host_names=host_names,
            # The pod uses the clients' nodes, because the claim may be tied to one node.
            node_selector=dict(settings.node_selector),
            near_claims=prepared.near_claims,
            tolerations=tolerations,
            preparation=interface.Preparation(
                assignment.image or settings.default_image, probe, fills=_IMAGE.parent, resources=_RESOURCES
            ),
        ),
    )


def _with_devices(assignment: assignments.Checked) -> interface.Resources:
    """Ask for the client's GPUs, so that the claim gets its disk in a zone in which the client can run."""
    amounts = {**assignment.limits, **assignment.requests}
    devices = {name: amount for name, amount in amounts.items() if gpus.is_device(name)}
    return interface.Resources({**_RESOURCES.requests, **devices}, {**_RESOURCES.limits, **devices})
