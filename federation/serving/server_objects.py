"""Builds the objects around a model server's pods: Deployment, Service, autoscaler and policies. Pure.

The hub and edge agents use them. All objects of one server have its name.
"""

from __future__ import annotations

import copy
import dataclasses
import pathlib
from collections.abc import Mapping, Sequence
from typing import Any

from federation.api import service
from federation.api.statuses import server_pods
from federation.runtime import interface, pods
from federation.serving import stopping

Object = dict[str, Any]

PORT = service.POD_PORT
MODEL = pathlib.PurePosixPath("/run/hanse/model")
CERTIFICATES = pathlib.PurePosixPath("/run/hanse/tls")
SCRATCH = pathlib.PurePosixPath("/tmp")  # noqa: S108  (a volume of the pod)

APP_DIGEST_VARIABLE, NO_APP = "HANSE_APPROVED_APP", "installed"
"""The digest that a model's packed app must have, or NO_APP if the app is installed in the image. It is a
variable because the server of an older image would refuse an unknown option.
"""

PERSONAL_STATE = "--personal-state"
"""It is an option so that the server of an older image refuses it, instead of serving without the state."""

COMPONENT = {"app.kubernetes.io/component": "model-server"}
SERVICE_LABEL = service.POD_LABEL

POD_KINDS = ("Deployment", "HorizontalPodAutoscaler", "PodDisruptionBudget")
KINDS = (*POD_KINDS, "Service", "NetworkPolicy")

REQUESTS = {"cpu": "250m", "memory": "256Mi"}
"""What a pod reserves if the spec says nothing. An autoscaler needs a request for CPU."""
STARTUP_SECONDS = 600
"""How long a server may take to start. Importing an app's libraries may take minutes."""
PROGRESS_SECONDS = STARTUP_SECONDS + 300
"""After how long without progress a rollout counts as failed. Before its server starts, a pod also needs a
node, its image and its model.
"""
RESERVE_SECONDS = 10


def labels_of(name: str) -> dict[str, str]:
    return {"app.kubernetes.io/name": "hanse", **COMPONENT, SERVICE_LABEL: name}


def selector() -> str:
    return ",".join(f"{key}={value}" for key, value in COMPONENT.items())


def resources(requests: Mapping[str, str], limits: Mapping[str, str]) -> interface.Resources:
    """Return the resources of a pod, with small requests where there are none."""
    return interface.Resources(requests={**REQUESTS, **requests}, limits=dict(limits))


def command(name: str, version: str, predictor: str | None) -> tuple[str, ...]:
    """Return the command that serves the model at MODEL."""
    options = ("--predictor", predictor) if predictor else ()
    return (
        "python3", "-P", "-m", "federation.serving", "--model", str(MODEL), "--name", name,
        "--version", version, "--listen", f"0.0.0.0:{PORT}", *options,
    )  # fmt: skip


def with_tls(workload: interface.Workload, secret_name: str) -> interface.Workload:
    """Return a server that uses HTTPS, and answers only callers with a certificate of the Secret's CA."""
    mount = interface.Mount(CERTIFICATES, {"secret": {"secretName": secret_name, "defaultMode": 0o440}})
    return dataclasses.replace(
        workload,
        argv=(*workload.argv, "--tls", str(CERTIFICATES)),
        pod=dataclasses.replace(workload.pod, mounts=(*workload.pod.mounts, mount)),
    )


def has_plain_pods(listed: Sequence[Mapping[str, Any]]) -> bool:
    """Whether one of a server's pods can still answer without TLS."""
    return any(
        "--tls" not in (listed_pod["spec"]["containers"][0].get("command") or ())
        and (listed_pod.get("status") or {}).get("phase") not in ("Succeeded", "Failed")
        for listed_pod in listed
    )


def state_with_tls(state: server_pods.State, secret_name: str, *, has_plain: bool) -> server_pods.State:
    """Return the state of a server that must use TLS. A pod whose Secret is missing shows no fault."""
    if has_plain:
        message = "Its pods without TLS are being stopped."
        return server_pods.State(server_pods.Progress.RECONCILING, server_pods.Reason.ROLLING_OUT, message)
    if state.progress is server_pods.Progress.READY:
        return state
    need = f"New pods need the Secret {secret_name}, with tls.crt, tls.key and ca.crt."
    return dataclasses.replace(state, message=f"{state.message} {need}")


def pod(workload: interface.Workload, platform: pods.Platform) -> Object:
    """Return a pod that runs until it is stopped, with probes."""
    scheme = "HTTPS" if "--tls" in workload.argv else "HTTP"
    template = pods.pod(workload, platform)
    spec, container = template["spec"], template["spec"]["containers"][0]
    spec["restartPolicy"] = "Always"
    stopping_seconds = stopping.DRAIN_SECONDS + stopping.LONGEST_PREDICTION_SECONDS + RESERVE_SECONDS
    spec["terminationGracePeriodSeconds"] = int(stopping_seconds)
    container["ports"] = [{"name": "http", "containerPort": PORT}]
    ready, live = (
        {"path": f"/v2/health/{probe}", "port": "http", "scheme": scheme} for probe in ("ready", "live")
    )
    # A prediction may use all of the pod's CPU quota, and some libraries hold Python's GIL meanwhile.
    container["readinessProbe"] = {"httpGet": ready, "periodSeconds": 5, "timeoutSeconds": 30}
    container["livenessProbe"] = {
        "httpGet": live,
        "periodSeconds": 20,
        "timeoutSeconds": int(stopping.LONGEST_PREDICTION_SECONDS / 3),  # it restarts after three failures
    }
    container["startupProbe"] = {"httpGet": live, "periodSeconds": 1, "failureThreshold": STARTUP_SECONDS}
    return template


def network_policy(workload: interface.Workload, peers: list[Object]) -> Object:
    """Return the policy that lets only these peers in; all if there are none."""
    policy = pods.dependents(workload, "")[0]
    if peers:
        policy["spec"]["ingress"][0]["from"] = peers
    return policy


def around(
    workload: interface.Workload,
    replicas: service.Replicas,
    template: Object,
    policy: Object,
    owner: Object | None = None,
    *,
    stops_older_pods: bool = False,
) -> list[Object]:
    """Return the objects around one kind of pods, in the order of `deployments.apply`.

    template: the pod. policy: its NetworkPolicy.
    owner: the object that they are deleted with, as an owner reference.
    stops_older_pods: they end at once, even if no new pod can start. Otherwise they answer until then.
    """
    name = workload.name
    port = ("https", 443) if "--tls" in workload.argv else ("http", 80)
    rolling = {"maxUnavailable": "100%" if stops_older_pods else 0, "maxSurge": "25%"}
    servers = deployment(name, template, {"type": "RollingUpdate", "rollingUpdate": rolling})
    objects = [policy, cluster_service(name, *port), _disruption_budget(name), servers]
    if replicas.maximum in (None, replicas.minimum):
        # An autoscaler would write warnings all the time on a cluster without a metrics server.
        servers["spec"]["replicas"] = replicas.minimum
    else:
        objects.append(_autoscaler(name, replicas))
    return named(objects, workload, owner)


def with_replicas(objects: Sequence[Object], name: str, replicas: int) -> list[Object]:
    """Return the objects with at most this number of pods for one Deployment, and without its autoscaler."""
    limited = []
    for manifest in objects:
        identity = manifest["kind"], manifest["metadata"]["name"]
        if identity == ("Deployment", name):
            count = min(replicas, manifest["spec"].get("replicas", replicas))
            limited.append(manifest | {"spec": manifest["spec"] | {"replicas": count}})
        elif identity != ("HorizontalPodAutoscaler", name):
            limited.append(manifest)
    return limited


def named(objects: Sequence[Object], workload: interface.Workload, owner: Object | None) -> list[Object]:
    """Return the objects with the workload's name, namespace and labels."""
    metadata = {
        "name": workload.name,
        "namespace": workload.pod.namespace,
        "labels": pods.labels_of(workload),
        **({"ownerReferences": [owner]} if owner else {}),
    }
    return [{**manifest, "metadata": copy.deepcopy(metadata)} for manifest in objects]


def deployment(name: str, template: Object, strategy: Object) -> Object:
    metadata = {key: template["metadata"][key] for key in ("labels", "annotations")}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "spec": {
            "selector": {"matchLabels": {SERVICE_LABEL: name}},
            "strategy": strategy,
            "progressDeadlineSeconds": PROGRESS_SECONDS,
            "revisionHistoryLimit": 2,
            "template": {"metadata": metadata, "spec": template["spec"]},
        },
    }


def cluster_service(name: str, port_name: str, number: int) -> Object:
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "spec": {
            "type": "ClusterIP",
            "selector": {SERVICE_LABEL: name},
            "ports": [{"name": port_name, "port": number, "targetPort": PORT, "protocol": "TCP"}],
        },
    }


def _autoscaler(name: str, replicas: service.Replicas) -> Object:
    target = {"type": "Utilization", "averageUtilization": replicas.cpu_utilization}
    return {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "spec": {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": name},
            "minReplicas": replicas.minimum,
            "maxReplicas": replicas.maximum,
            "metrics": [{"type": "Resource", "resource": {"name": "cpu", "target": target}}],
        },
    }


def _disruption_budget(name: str) -> Object:
    """Return a budget that lets nodes be drained one pod at a time, also if there is only one."""
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "spec": {
            "maxUnavailable": 1,
            "unhealthyPodEvictionPolicy": "AlwaysAllow",  # otherwise crashing pods block a drain
            "selector": {"matchLabels": {SERVICE_LABEL: name}},
        },
    }
