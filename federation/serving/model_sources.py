"""Keeps model servers off the claims that only one node at a time can mount. Pure.

A server that mounted such a claim would hold its disk for as long as it runs. All trainings that use the
claim would be tied to that node. A drain would never end: the new server could not attach the disk, and the
disruption budget would keep the old one.

So each server's pod copies its model and packages when it starts (`copying`). It gets them from a *source*:
a small Deployment that mounts the claims, and has a pod only while a server waits. Each model of a service
has its own source, because servers of the older model must be able to start until the newer one answers.
"""

from __future__ import annotations

import dataclasses
import datetime as dt
import hashlib
import json
import pathlib
from collections.abc import Mapping, Sequence
from typing import Any

from federation.api import meta
from federation.api.statuses import conditions
from federation.apps import layout
from federation.runtime import interface, pod_states, pods
from federation.serving import server_objects
from federation.wire.network import addresses

Object = dict[str, Any]

SERVER_LABEL = "hanse.dev/source-of"
"""On a source's objects: the name of its server."""
SOURCE_LABEL = "hanse.dev/copies-from"
"""On a server's pod: the name of its source."""

KINDS = ("Secret", "Service", "NetworkPolicy", "Deployment")
"""The Deployment is deleted last, because a source is found by it."""

CREDENTIALS = pathlib.PurePosixPath("/run/hanse/copy")
"""Where both ends have the source's Secret. A container that runs the app does not."""
PROTOCOL = 2
"""It is part of a source's name. So in an upgrade, older servers keep a source that they understand."""

ENVIRONMENT = ".environment"
"""Where a copy has the app's packages, within the model's directory."""

EXPECTED_SECONDS = 120.0
"""How long a source runs for a new pod that has not asked yet. A pod without a node must not hold a disk."""
FIRST_POD_SECONDS = 10.0
"""How long a new source waits for its server's first pod to be created."""

WAIT_SECONDS = 600.0
"""How long a source may take to start. Kubernetes takes six minutes to detach a lost node's disk."""

NO_SOURCE_EXIT_CODE = 75
"""The copy ends with this code (EX_TEMPFAIL) if it has waited in vain. kubelet then starts it again."""

_PLAIN_RESOURCES = ("cpu", "memory", "ephemeral-storage")
_NO_REQUESTS = {"cpu": "0", "memory": "0"}
"""A source must fit on the node with the disk, and into a quota that its waiting servers have filled."""
_SENDER_LIMITS = {"cpu": "500m", "memory": "256Mi"}
_PROGRAM = ("python3", "-P", "-m", "federation.serving.copying")


def is_needed(server: interface.Workload) -> bool:
    return any(mount.one_node for mount in server.pod.mounts)


def source_of(server: interface.Workload, model: str, own_image: str) -> interface.Workload:
    """Return the source of a server that mounts its claims. It takes over the mounts and the preparations.

    server: still without TLS. model: differs between the models of a service. own_image: one of Hanse.
    """
    mounts = [[mount.source, mount.sub_path] for mount in server.pod.mounts]
    content = json.dumps([PROTOCOL, server.name, model, server.image, mounts], sort_keys=True)
    name = f"source-{server.name[:47]}-{hashlib.sha256(content.encode()).hexdigest()[:8]}"
    argv = [*_PROGRAM, "send", "--model", str(server_objects.MODEL)]
    argv += ["--listen", f"0.0.0.0:{server_objects.PORT}"]
    if environment := server.environment.get(layout.ENVIRONMENT_VARIABLE):
        argv += ["--environment", environment]
    # A quota may demand limits. Only the unpacking of packages may need as much as the server.
    limits = {name: amount for name, amount in server.resources.limits.items() if name in _PLAIN_RESOURCES}
    resources = interface.Resources(_NO_REQUESTS, limits)
    sender_limits = {
        resource: min(amount, _SENDER_LIMITS.get(resource, amount), key=meta.quantity)
        for resource, amount in limits.items()
    }
    pod = dataclasses.replace(
        server.pod,
        labels={**server.pod.labels, server_objects.SERVICE_LABEL: name, SERVER_LABEL: server.name},
        mounts=(*server.pod.mounts, _mount_credentials(name)),
        egress=(),
        check=_with_resources(server.pod.check, resources),
        preparation=_with_resources(server.pod.preparation, resources),
    )
    return interface.Workload(
        name,
        tuple(argv),
        server.directory,
        resources=interface.Resources(_NO_REQUESTS, sender_limits),
        image=own_image,
        pod=pod,
    )


def _mount_credentials(source_name: str) -> interface.Mount:
    return interface.Mount(CREDENTIALS, {"secret": {"secretName": source_name, "defaultMode": 0o440}})


def _with_resources(
    preparation: interface.Preparation | None, resources: interface.Resources
) -> interface.Preparation | None:
    return None if preparation is None else dataclasses.replace(preparation, resources=resources)


def pod(source: interface.Workload, platform: pods.Platform) -> Object:
    """Return a source's pod.

    It prefers the node that has its disk, and must not require it. In a drain, that node's last pods would
    rule out all other nodes, and the scheduler may not try again for minutes after they have gone.
    """
    template = pods.pod(source, platform)
    template["spec"]["restartPolicy"] = "Always"
    probe = {"tcpSocket": {"port": server_objects.PORT}, "periodSeconds": 1}
    template["spec"]["containers"][0]["readinessProbe"] = probe
    return template


def around(source: interface.Workload, template: Object, owner: Object | None) -> list[Object]:
    """Return a source's objects, in the order in which they are applied. Only its server reaches it."""
    servers = {"matchLabels": {server_objects.SERVICE_LABEL: source.pod.labels[SERVER_LABEL]}}
    policy = server_objects.network_policy(source, [{"podSelector": servers}])
    deployment = server_objects.deployment(source.name, template, {"type": "Recreate"})
    secret = {"apiVersion": "v1", "kind": "Secret", "type": "Opaque"}  # `deployments.apply` adds the key
    service = server_objects.cluster_service(source.name, "tls", server_objects.PORT)
    objects = [policy, secret, service, deployment]
    return server_objects.named(objects, source, owner)


def with_copy(server: interface.Workload, source: interface.Workload, source_ip: str) -> interface.Workload:
    """Return the server that copies from this source, in place of mounting its claims."""
    address = addresses.join(source_ip, server_objects.PORT)
    argv = [*_PROGRAM, "receive", "--source", address, "--to", str(server_objects.MODEL)]
    if source.pod.preparation is not None:
        argv.append("--same-processor")
    environment = dict(server.environment)
    if layout.ENVIRONMENT_VARIABLE in environment:
        environment[layout.ENVIRONMENT_VARIABLE] = str(server_objects.MODEL / ENVIRONMENT)
    sources = interface.PodDestination(server.pod.namespace, {SERVER_LABEL: server.name}, server_objects.PORT)
    copying = interface.Preparation(
        source.image,
        tuple(argv),
        mounts=(_mount_credentials(source.name),),
        fills=server_objects.MODEL,
        resources=server.resources,
    )
    server_pod = dataclasses.replace(
        server.pod,
        labels={**server.pod.labels, SOURCE_LABEL: source.name},
        mounts=(interface.Mount(server_objects.MODEL, {"emptyDir": {}}),),
        egress=(*(server.pod.egress or ()), sources),
        check=None,
        preparation=copying,
    )
    return dataclasses.replace(server, environment=environment, pod=server_pod)


def starting(server_pods: Sequence[Mapping[str, Any]]) -> list[Mapping[str, Any]]:
    """Return the pods of a server that may yet ask a source."""
    return [
        server_pod
        for server_pod in server_pods
        if "deletionTimestamp" not in server_pod["metadata"]
        and (server_pod.get("status") or {}).get("phase") not in ("Succeeded", "Failed")
        and not conditions.is_true(server_pod, "Ready")
    ]


def must_run(source: Mapping[str, Any], server_pods: Sequence[Mapping[str, Any]], now: float) -> bool:
    """Return whether a source's Deployment needs its pod. now: Unix seconds."""
    if _age_seconds(source, now) < FIRST_POD_SECONDS:
        return True
    return any(
        _is_copying(server_pod) or _age_seconds(server_pod, now) < EXPECTED_SECONDS
        for server_pod in starting(server_pods)
        if server_pod["metadata"]["labels"].get(SOURCE_LABEL) == source["metadata"]["name"]
    )


def limit_replicas(server_pods: Sequence[Mapping[str, Any]]) -> int | None:
    """Return to how many pods a server shrinks, so that a ResourceQuota has room for its source.

    One waiting pod stays, because the source runs only for such a pod. Return None if no pod waits, or in a
    rollout, in which Kubernetes could remove a pod that answers.
    """
    waiting = starting(server_pods)
    answering = [
        server_pod
        for server_pod in server_pods
        if conditions.is_true(server_pod, "Ready") and "deletionTimestamp" not in server_pod["metadata"]
    ]
    revisions = {
        server_pod["metadata"]["labels"].get("pod-template-hash") for server_pod in (*waiting, *answering)
    }
    if not waiting or (answering and len(revisions) > 1):
        return None
    return len(answering) + 1


def is_stuck(source_pod: Mapping[str, Any], now: float) -> bool:
    """Return whether a source's pod should be replaced, as on a node that does not get the disk."""
    status = source_pod.get("status") or {}
    has_begun = any(
        container.get("restartCount") or "waiting" not in (container.get("state") or {})
        for container in status.get("initContainerStatuses") or ()
    )
    return status.get("phase") == "Pending" and not has_begun and _age_seconds(source_pod, now) > WAIT_SECONDS


def has_timed_out(server_pod: Mapping[str, Any]) -> bool:
    """Return whether a pod's last wait for its source was in vain."""
    container = _find_copy_status(server_pod)
    state, last_state = container.get("state") or {}, container.get("lastState") or {}
    last_end = state.get("terminated") or last_state.get("terminated") or {}
    return last_end.get("exitCode") == NO_SOURCE_EXIT_CODE


def _is_copying(server_pod: Mapping[str, Any]) -> bool:
    # A slow source that was stopped between two attempts would never become ready.
    return "running" in (_find_copy_status(server_pod).get("state") or {}) or has_timed_out(server_pod)


def _find_copy_status(server_pod: Mapping[str, Any]) -> Mapping[str, Any]:
    containers = (server_pod.get("status") or {}).get("initContainerStatuses") or ()
    return next((container for container in containers if container["name"] == pod_states.PREPARATION), {})


def _age_seconds(resource: Mapping[str, Any], now: float) -> float:
    return now - dt.datetime.fromisoformat(resource["metadata"]["creationTimestamp"]).timestamp()
