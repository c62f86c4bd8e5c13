"""Makes the agent's Deployment the owner of all pods that the agent starts.

However the agent is removed (`helm uninstall`, `kubectl delete`, a GitOps tool), Kubernetes then ends its
clients, which have the data mounted. A restart or an upgrade keeps the Deployment, and so the clients. The
gate's claim with the audit log and the budgets has no owner, and stays.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence

from edge_agent.agent import kube_objects
from edge_agent.agent.gate_control import gate_claim
from federation.kube import client, errors, stores
from federation.runtime import pods

ISOLATION = "hanse-workloads"
"""The NetworkPolicy that keeps the agent's pods isolated while they end. Kubernetes deletes a client's own
policy together with its Job, and an uninstallation deletes the namespace's default policy. Without this one,
a client could connect to any address during its grace period.
"""


async def claim_workloads(
    api: client.Client, namespace: str, runtimes: Sequence[str]
) -> client.Object | None:
    """Return the owner reference for new workloads, and give it to those that have none.

    A Job loses its owner if the Deployment is deleted with `--cascade=orphan` and created again.

    runtimes: the values of the label hanse.dev/runtime on the agent's Jobs.

    Returns None for an agent that no Deployment runs. Raises: KubernetesError.
    """
    deployment = await stores.find(api, "Deployment", gate_claim.DEPLOYMENT, namespace)
    if deployment is None:
        return None
    with contextlib.suppress(errors.AlreadyExists):
        await api.create(_isolation(namespace))
    owner = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "name": gate_claim.DEPLOYMENT,
        "uid": deployment["metadata"]["uid"],
    }
    for job in (
        await api.list("Job", namespace, labels=f"{pods.OWNER_LABEL} in ({','.join(runtimes)})")
    ).items:
        if not job["metadata"].get("ownerReferences"):
            with contextlib.suppress(errors.NotFound):
                await api.patch(
                    "Job", job["metadata"]["name"], namespace, {"metadata": {"ownerReferences": [owner]}}
                )
    return owner


def _isolation(namespace: str) -> client.Object:
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": ISOLATION, "namespace": namespace, "labels": dict(kube_objects.labels("agent"))},
        "spec": {
            "podSelector": {
                "matchLabels": {pods.MANAGED_BY: pods.MANAGER},
                "matchExpressions": [{"key": pods.WORKLOAD_LABEL, "operator": "Exists"}],
            },
            "policyTypes": ["Ingress", "Egress"],
        },
    }
