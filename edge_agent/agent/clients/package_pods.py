"""Builds the pod that fetches an app's packages, and gives a client the result. Pure.

The client's image is the training's choice, so it only lists its packages, in an init container without the
claim and without credentials. The agent's image fetches and unpacks. The pod can connect only to the hub.
"""

from __future__ import annotations

import dataclasses
import pathlib
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from edge_agent.agent import kube_objects
from edge_agent.agent.clients import workloads
from edge_agent.packages import order as orders
from federation.apps import environment, package_store
from federation.apps import lock as locks
from federation.runtime import port
from federation.wire import addresses, assignments

CLAIM = "hanse-packages"
LABELS = kube_objects.labels("packages")

_STORE = pathlib.Path("/hanse/packages")
_IMAGE = pathlib.Path("/hanse/image/packages.json")
_ORDER = "order.json"
_SOURCE = {"persistentVolumeClaim": {"claimName": CLAIM}}
_ENVIRONMENTS = f"{package_store.ENVIRONMENTS}/"
_RESOURCES = port.Resources(requests=port.SMALL_REQUESTS, limits={"memory": "1Gi"})
_ROUTER_IN_THIS_CLUSTER = port.PodDestination(
    "hanse-system", {"app.kubernetes.io/name": "hanse", "app.kubernetes.io/component": "coordinator"}, 8443
)
"""If hub and edge share a cluster, NetworkPolicies see this pod in place of the hub's address."""


@dataclasses.dataclass(frozen=True, slots=True)
class Prepared:
    """lock: the app's pylock.toml. credentials: the files of the client's certificate.
    exit_addresses: what `Settings.exit_address` resolves to. proxy: the URL of the HTTP proxy, if any.
    """

    lock: bytes
    credentials: Mapping[str, bytes] = dataclasses.field(repr=False)
    exit_addresses: Sequence[str]
    proxy: str = dataclasses.field(repr=False)


def workload(
    name: str,
    assignment: assignments.Assignment,
    prepared: Prepared,
    settings: workloads.Settings,
    *,
    needed: Iterable[str],
    last_uses: Mapping[str, float],
    limit_bytes: int,
) -> port.Workload:
    """needed: the keys of the environments that must stay. last_uses: see `Order`."""
    directory = pathlib.Path(workloads.CONFIG_DIRECTORY)
    # As the gate, the pod connects only to the host with which the edge has joined, whatever the hub names.
    hub_host, number = addresses.split(settings.hub_address)
    if not prepared.proxy:
        number = addresses.split(assignment.aggregator_address)[1]
    order = orders.Order(
        store=_STORE,
        lock=directory / locks.FILE,
        image=_IMAGE,
        needed=tuple(sorted(needed)),
        last_uses=dict(last_uses),
        limit_bytes=limit_bytes,
        credentials=pathlib.Path(workloads.CREDENTIALS),
        address=addresses.join(hub_host, number),
        server_name=assignment.aggregator_server_name,
        proxy=prepared.proxy,
        termination_log=pathlib.Path(port.TERMINATION_LOG),
    )
    exits = [
        port.Destination(ip, exit_port if prepared.proxy else number)
        for ip, exit_port in map(addresses.split, prepared.exit_addresses)
    ]
    host = addresses.split(settings.exit_address)[0]
    probe = ("python3", "-P", "-m", "edge_agent.packages.probe", str(_IMAGE))
    return port.Workload(
        name=name,
        argv=("python3", "-P", "-m", "edge_agent.packages", str(directory / _ORDER)),
        directory=directory,
        files={_ORDER: order.model_dump_json().encode(), locks.FILE: prepared.lock},
        resources=_RESOURCES,
        image=settings.agent_image,
        pod=port.Pod(
            namespace=settings.namespace,
            labels=LABELS,
            mounts=(
                port.Mount(_STORE, _SOURCE, read_only=False, one_node=True),
                port.Mount(_IMAGE.parent, {"emptyDir": {"sizeLimit": "4Mi"}}),
            ),
            secret_directories={workloads.CREDENTIALS: dict(prepared.credentials)},
            egress=(*exits, _ROUTER_IN_THIS_CLUSTER),
            host_names={host: exits[0].ip} if exits and ":" not in host and host != exits[0].ip else {},
            # The pod uses the clients' nodes, because the claim may be tied to one node.
            node_selector=dict(settings.node_selector),
            tolerations=settings.tolerations,
            preparation=port.Preparation(
                assignment.image or settings.default_image, probe, fills=_IMAGE.parent, resources=_RESOURCES
            ),
        ),
    )


def with_environment(client: port.Workload, key: str) -> port.Workload:
    """Return a client that mounts one environment, read-only."""
    mount = port.Mount(workloads.ENVIRONMENT, _SOURCE, sub_path=_ENVIRONMENTS + key, one_node=True)
    return dataclasses.replace(
        client,
        environment={**client.environment, environment.VARIABLE: str(mount.path)},
        pod=dataclasses.replace(client.pod, mounts=(*client.pod.mounts, mount)),
    )


def mounted_keys(jobs: Iterable[Mapping[str, Any]]) -> set[str]:
    """Return the keys of the environments that these Jobs mount."""
    return {
        mount.get("subPath", "").removeprefix(_ENVIRONMENTS)
        for job in jobs
        for container in job["spec"]["template"]["spec"]["containers"]
        for mount in container.get("volumeMounts") or ()
        if mount["mountPath"] == str(workloads.ENVIRONMENT)
    }
