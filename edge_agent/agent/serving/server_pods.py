"""Describes the pods that answer requests at an edge, and the objects around them. Pure.

They are as restricted as clients, and have no dataset. They can connect only to the source of their model,
which reaches nothing. The owner's pods in the same namespace can send them requests, and so can those of
namespaces that the owner has labelled.
"""

from __future__ import annotations

import hashlib

from edge_agent.agent.clients import client_workloads, environment_mounts
from edge_agent.agent.serving import choice, claim_layout
from edge_agent.policy import decision
from federation.api import service
from federation.runtime import interface, pod_defaults
from federation.runtime import pods as runtime_pods
from federation.serving import model_sources, server_objects
from federation.wire.messages import served_models

ASKING_LABEL = "hanse.dev/asks-models"
"""A label of namespaces whose pods may send requests, with the value `true`."""

COMPONENT = {"app.kubernetes.io/component": "edge-model-server"}
"""A hub in the same cluster follows its own model servers by this label."""

DENY_POLICY = "hanse-default-deny"
"""The NetworkPolicy of manifests/edge/base that closes the namespace."""

_OWNERS_PODS = (
    {"key": runtime_pods.WORKLOAD_LABEL, "operator": "DoesNotExist"},
    {"key": "app.kubernetes.io/name", "operator": "NotIn", "values": ["hanse"]},
)
"""Excludes Hanse's own pods. A client could pass data to a model server or to a name server."""

CLAIM_SUFFIX = "-models"
_LONGEST_NAME = interface.MAXIMUM_NAME_LENGTH - len(CLAIM_SUFFIX)


def name_of(namespace: str, name: str) -> str:
    """Return the name of a ModelService's objects at an edge.

    Rarely, two services get the same name. Callers use the name, so it stays; `ModelServers` runs only one.
    """
    readable = f"model-{namespace}-{name}"
    if "-" not in namespace and len(readable) <= _LONGEST_NAME:
        return readable
    digest = hashlib.sha256(f"{namespace}/{name}".encode()).hexdigest()[:8]
    return f"{readable[: _LONGEST_NAME - 9].rstrip('-')}-{digest}"


def mount(claim: str, path: str) -> interface.Mount:
    source = {"persistentVolumeClaim": {"claimName": claim}}
    return interface.Mount(server_objects.MODEL, source, sub_path=path, one_node=True)


def replicas_of(model: served_models.ServedModel, allowed: decision.Allowed) -> service.Replicas:
    """Return the numbers of pods that the hub asks for, within the owner's limit."""
    most = min(model.maximum_replicas, allowed.maximum_replicas or model.maximum_replicas)
    return service.Replicas(
        minimum=min(model.minimum_replicas, most), maximum=most, cpu_utilization=model.cpu_utilization
    )


def build_source(
    record: choice.Record,
    serves: str,
    allowed: decision.Allowed,
    settings: client_workloads.ClientSettings,
    platform: runtime_pods.Platform,
) -> list[server_objects.Object]:
    """Return the objects from which the servers copy a stored model, in the order of their application."""
    source = _source(_with_claims(record, serves, allowed, settings), record, serves, settings)
    objects = model_sources.around(source, model_sources.pod(source, platform), platform.owner)
    return pod_defaults.apply_to_deployments(objects, platform.environment)


def _source(
    server: interface.Workload, record: choice.Record, serves: str, settings: client_workloads.ClientSettings
) -> interface.Workload:
    # A model that is fetched again with other content gets another source, and so new servers.
    stored = record.stored.get(serves, choice.Evaluation())
    content = f"{serves}{stored.code_digest}{stored.sha256}{stored.state_dataset}"
    return model_sources.source_of(server, content, settings.agent_image or settings.default_image)


def _with_claims(
    record: choice.Record, serves: str, allowed: decision.Allowed, settings: client_workloads.ClientSettings
) -> interface.Workload:
    """Return the server as it would be with its claims mounted."""
    model = record.wanted
    name = name_of(*model.key)
    granted = client_workloads.grant_resources(model.requests, model.limits, allowed)
    environment = {"PYTHONUNBUFFERED": "1", "PYTHONDONTWRITEBYTECODE": "1"}
    stored = record.stored.get(serves, choice.Evaluation())
    if stored.app_digest or stored.code_digest:  # the policy has decided about this digest
        environment[server_objects.APP_DIGEST_VARIABLE] = stored.app_digest or server_objects.NO_APP
    state_options = (server_objects.PERSONAL_STATE, stored.state_dataset) if stored.state_dataset else ()
    workload = interface.Workload(
        name=name,
        argv=(
            *server_objects.command(model.name, choice.version_of(serves), model.predictor),
            *state_options,
        ),
        directory=server_objects.SCRATCH,
        environment=environment,
        image=image_of(record, serves, settings),
        resources=server_objects.resources(granted.requests, granted.limits),
        pod=interface.Pod(
            namespace=settings.namespace,
            labels={**server_objects.labels_of(name), **COMPONENT},
            mounts=(mount(name + CLAIM_SUFFIX, claim_layout.locate(record, serves)),),
            egress=(),
            ingress_port=server_objects.PORT,
            node_selector=dict(settings.node_selector),
            tolerations=settings.tolerations,
        ),
    )
    if serves in record.environments:
        return environment_mounts.with_environment(workload, record.environments[serves].key)
    return workload


def build_objects(
    record: choice.Record,
    serves: str,
    allowed: decision.Allowed,
    settings: client_workloads.ClientSettings,
    platform: runtime_pods.Platform,
    source_ip: str,
    *,
    stops_older_pods: bool = False,
) -> list[server_objects.Object]:
    """Return the objects that answer with a stored model, in the order in which they are applied.

    source_ip: the address of the Service of `build_source`.
    """
    workload = _with_claims(record, serves, allowed, settings)
    workload = model_sources.with_copy(workload, _source(workload, record, serves, settings), source_ip)
    if allowed.tls_secret is not None:
        workload = server_objects.with_tls(workload, allowed.tls_secret)
    peers: list[server_objects.Object] = [
        {"podSelector": {"matchExpressions": list(_OWNERS_PODS)}},
        {"namespaceSelector": {"matchLabels": {ASKING_LABEL: "true"}}},
    ]
    policy = server_objects.network_policy(workload, peers)
    template = server_objects.pod(workload, platform)
    objects = server_objects.around(
        workload,
        replicas_of(record.wanted, allowed),
        template,
        policy,
        platform.owner,
        stops_older_pods=stops_older_pods,
    )
    return pod_defaults.apply_to_deployments(objects, platform.environment)


def callers_policy_name(name: str) -> str:
    """Return the name of a server's `callers_policy`. No server has such a name."""
    return f"ask-{name}"


def callers_policy(name: str, deny: server_objects.Object) -> server_objects.Object | None:
    """Return the NetworkPolicy with which the owner's pods resolve a server's name and connect to it.

    An egress policy blocks all other connections of the pods that it selects. So it selects only pods that
    `deny`, the namespace's DENY_POLICY, already restricts. Return None if that restricts no egress.
    The edge's manifests lack this policy, so that the owner's pods have DNS only while a model is served.
    """
    if "Egress" not in deny["spec"]["policyTypes"]:
        return None
    restricted = deny["spec"].get("podSelector") or {}
    callers = {**restricted, "matchExpressions": [*restricted.get("matchExpressions", ()), *_OWNERS_PODS]}
    to_server = {
        "to": [{"podSelector": {"matchLabels": {server_objects.SERVICE_LABEL: name}}}],
        "ports": [{"protocol": "TCP", "port": server_objects.PORT}],
    }
    labels = {**server_objects.labels_of(name), **COMPONENT, runtime_pods.MANAGED_BY: runtime_pods.MANAGER}
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {
            "name": callers_policy_name(name),
            "namespace": deny["metadata"]["namespace"],
            "labels": labels,
        },
        "spec": {
            "podSelector": callers,
            "policyTypes": ["Egress"],
            "egress": [to_server, *runtime_pods.name_server_rules()],
        },
    }


def image_of(record: choice.Record, name: str, settings: client_workloads.ClientSettings) -> str:
    """Return the image in which a stored model, or the wanted one, answers."""
    image = record.stored.get(name, choice.Evaluation()).image
    if image is None or name == choice.name_of(record.wanted):
        image = record.wanted.image
    return image or settings.default_image
