"""Checks before `hanse join --apply` what would keep the agent's pod from running.

A dry run of the pod answers most of it: the API server applies Pod Security, quotas, limit ranges and the
cluster's own policies.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from federation.kube import client, errors
from hanse.common.api_server import kube_api
from hanse.edge.membership import architectures, join_progress
from hanse.installation import applying, edge_manifests, image_tags

_EFFECTS = ("NoSchedule", "NoExecute")


async def obstacles(
    api: client.Client, manifests: Sequence[edge_manifests.Manifest], namespace: str
) -> list[str]:
    """Return what would prevent the agent's pod, one sentence each, with the next step."""
    denied = await applying.describe_missing_permissions(api, manifests)
    pod = edge_manifests.find_pod_template(manifests)
    problems = [denied, await _no_node(api, pod["spec"])]
    if await kube_api.absent_is_none(api.get("Namespace", namespace)) is not None:
        problems += [await _no_secret(api, pod["spec"], namespace), await _not_admitted(api, pod, namespace)]
    elif secrets := _pull_secrets(pod["spec"]):
        problems.append(
            f"Secret {secrets[0]} with the registry's credentials does not exist, and neither does namespace "
            f"{namespace}; create the namespace with `hanse join --only-setup | kubectl apply --server-side "
            "-f -`, and then the Secret"
        )
    return [problem for problem in problems if problem]


async def _no_node(api: client.Client, pod: Mapping[str, Any]) -> str:
    try:
        nodes = (await api.list("Node")).items
    except errors.Forbidden:
        return ""
    # A cluster without any node may start one for the pod.
    if not nodes:
        return ""
    if candidates := [node for node in nodes if takes(node, pod)]:
        return architectures.describe_mismatch(
            architectures.of_images(pod), image_tags.read_node_architectures(candidates)
        )
    return (
        f"none of the {len(nodes)} nodes takes the agent's pod; compare `kubectl describe nodes` with the "
        f"node selector and tolerations of Deployment {edge_manifests.AGENT}"
    )


def takes(node: Mapping[str, Any], pod: Mapping[str, Any]) -> bool:
    """Whether the scheduler may put a pod on this node, by its labels and taints."""
    labels, spec = node["metadata"].get("labels") or {}, node.get("spec") or {}
    if any(labels.get(key) != value for key, value in (pod.get("nodeSelector") or {}).items()):
        return False
    tolerations = pod.get("tolerations") or ()
    return not any(
        taint["effect"] in _EFFECTS and not any(_tolerates(toleration, taint) for toleration in tolerations)
        for taint in spec.get("taints") or ()
    )


def _tolerates(toleration: Mapping[str, Any], taint: Mapping[str, Any]) -> bool:
    if toleration.get("effect") not in (None, "", taint["effect"]):
        return False
    if toleration.get("operator", "Equal") == "Exists":
        return toleration.get("key") in (None, "", taint["key"])
    return (toleration.get("key"), toleration.get("value") or "") == (taint["key"], taint.get("value") or "")


def _pull_secrets(pod: Mapping[str, Any]) -> list[str]:
    return [secret["name"] for secret in pod.get("imagePullSecrets") or ()]


async def _no_secret(api: client.Client, pod: Mapping[str, Any], namespace: str) -> str:
    for name in _pull_secrets(pod):
        if await kube_api.absent_is_none(api.get("Secret", name, namespace)) is None:
            return (
                f"Secret {name} with the registry's credentials does not exist; create it with `kubectl -n "
                f"{namespace} create secret docker-registry {name} …`"
            )
    return ""


async def _not_admitted(api: client.Client, template: Mapping[str, Any], namespace: str) -> str:
    """Ask the API server for the agent's pod in a dry run."""
    if (await api.list("Pod", namespace, labels=join_progress.AGENT_PODS)).items:
        return ""  # it was admitted, and counts against the quota until another replaces it
    if not await api.may("create", "Pod", namespace):
        return ""  # Kubernetes creates the pod for the Deployment
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            **template["metadata"],
            "generateName": f"{edge_manifests.AGENT}-",
            "namespace": namespace,
        },
        # The agent's own account may not exist yet.
        "spec": {**template["spec"], "serviceAccountName": "default"},
    }
    try:
        await api.create(pod, dry_run=True)
    except (errors.Forbidden, errors.Invalid) as error:
        return f"namespace {namespace} does not admit the agent's pod: {str(error).rstrip('.')}"
    return ""
