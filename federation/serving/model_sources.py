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
from collections.abc import Mapping, Sequence
from typing import Any

from federation.api import conditions
from federation.apps import layout
from federation.runtime import interface, pod_states, pods
from federation.serving import server_objects
from federation.wire import addresses

Object = dict[str, Any]

SERVER_LABEL = "hanse.dev/source-of"
"""On a source's objects: the name of its server."""
SOURCE_LABEL = "hanse.dev/copies-from"
"""On a server's pod: the name of its source."""

ENVIRONMENT = ".environment"
"""Where a copy has the app's packages, within the model's directory."""

EXPECTED_SECONDS = 120.0
"""How long a source runs for a new pod that has not asked yet. A pod without a node must not hold a disk."""
FIRST_POD_SECONDS = 10.0
"""How long a new source waits for its server's first pod to be created."""

NO_SOURCE_EXIT_CODE = 75
"""The copy ends with this code (EX_TEMPFAIL) if it has waited in vain. kubelet then starts it again."""

_PLAIN_RESOURCES = ("cpu", "memory", "ephemeral-storage")
_PROGRAM = ("python3", "-P", "-m", "federation.serving.copying")


def is_needed(server: interface.Workload) -> bool:
    return any(mount.one_node for mount in server.pod.mounts)


def source_of(
    server: interface.Workload, model: str, own_image: str, *, password: str = ""
) -> interface.Workload:
    """Return the source of a server that mounts its claims. It takes over the mounts and the preparations.

    server: still without TLS. model: differs between the models of a service. own_image: one of Hanse.
    password: what a caller must know, on a cluster that may not enforce NetworkPolicies.
    """
    mounts = [[mount.source, mount.sub_path] for mount in server.pod.mounts]
    content = json.dumps([server.name, model, server.image, mounts], sort_keys=True)
    name = f"source-{server.name[:47]}-{hashlib.sha256(content.encode()).hexdigest()[:8]}"
    argv = [*_PROGRAM, "send", "--model", str(server_objects.MODEL)]
    argv += ["--listen", f"0.0.0.0:{server_objects.PORT}", f"--password={password}"]
    if environment := server.environment.get(layout.ENVIRONMENT_VARIABLE):
        argv += ["--environment", environment]
    # A source must fit on the node that has the disk, so it reserves little. A quota may demand limits.
    limits = {name: amount for name, amount in server.resources.limits.items() if name in _PLAIN_RESOURCES}
    resources = interface.Resources(limits=limits)
    pod = dataclasses.replace(
        server.pod,
        labels={**server.pod.labels, server_objects.SERVICE_LABEL: name, SERVER_LABEL: server.name},
        egress=(),
        check=_with_resources(server.pod.check, resources),
        preparation=_with_resources(server.pod.preparation, resources),
    )
    return interface.Workload(
        name, tuple(argv), server.directory, resources=resources, image=own_image, pod=pod
    )


def _with_resources(
    preparation: interface.Preparation | None, resources: interface.Resources
) -> interface.Preparation | None:
    return None if preparation is None else dataclasses.replace(preparation, resources=resources)


def pod(source: interface.Workload, platform: pods.Platform) -> Object:
    """Return a source's pod. It joins the pods that have its disk, because it could not start elsewhere."""
    template = server_objects.pod(source, platform)
    template["spec"]["terminationGracePeriodSeconds"] = pods.GRACE_SECONDS
    affinity = template["spec"]["affinity"]["podAffinity"]
    # With several required terms, only pods that match them all would count. The last claim has the packages,
    # and so the most users. While no pod uses it, any node will do, because this pod matches its own term.
    *_, last_claim = affinity["preferredDuringSchedulingIgnoredDuringExecution"]
    affinity["requiredDuringSchedulingIgnoredDuringExecution"] = [last_claim["podAffinityTerm"]]
    return template


def around(source: interface.Workload, template: Object, owner: Object | None) -> list[Object]:
    """Return a source's objects, in the order in which they are applied. Only its server reaches it."""
    servers = {"matchLabels": {server_objects.SERVICE_LABEL: source.pod.labels[SERVER_LABEL]}}
    policy = server_objects.network_policy(source, [{"podSelector": servers}])
    deployment = server_objects.deployment(source.name, template, {"type": "Recreate"})
    objects = [policy, server_objects.cluster_service(source.name, "http", server_objects.PORT), deployment]
    return server_objects.named(objects, source, owner)


def with_copy(
    server: interface.Workload, source: interface.Workload, source_ip: str, *, password: str = ""
) -> interface.Workload:
    """Return the server that copies from this source, in place of mounting its claims."""
    address = addresses.join(source_ip, server_objects.PORT)
    argv = [
        *_PROGRAM,
        "receive",
        "--source",
        address,
        "--to",
        str(server_objects.MODEL),
        f"--password={password}",
    ]
    if source.pod.preparation is not None:
        argv.append("--same-processor")
    environment = dict(server.environment)
    if layout.ENVIRONMENT_VARIABLE in environment:
        environment[layout.ENVIRONMENT_VARIABLE] = str(server_objects.MODEL / ENVIRONMENT)
    sources = interface.PodDestination(server.pod.namespace, {SERVER_LABEL: server.name}, server_objects.PORT)
    copying = interface.Preparation(
        source.image, tuple(argv), fills=server_objects.MODEL, resources=server.resources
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


def _is_copying(server_pod: Mapping[str, Any]) -> bool:
    """Return whether a pod copies now, or will try again because its source was late."""
    for container in (server_pod.get("status") or {}).get("initContainerStatuses") or ():
        if container["name"] == pod_states.PREPARATION:
            state, last_state = container.get("state") or {}, container.get("lastState") or {}
            last_end = state.get("terminated") or last_state.get("terminated") or {}
            # A slow source that was stopped between two attempts would never become ready.
            return "running" in state or last_end.get("exitCode") == NO_SOURCE_EXIT_CODE
    return False


def _age_seconds(resource: Mapping[str, Any], now: float) -> float:
    return now - dt.datetime.fromisoformat(resource["metadata"]["creationTimestamp"]).timestamp()
