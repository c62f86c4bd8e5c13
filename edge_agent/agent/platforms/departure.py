"""Why the agent's pod ends, and the receipt for an owner who leaves the federation.

`hanse leave` annotates the agent's pod before it deletes it, and Kubernetes marks a pod that it evicts. The
hub learns of both, but not of a plain restart. All steps have time limits, because a pod has 30 s to stop.
`hub_link` sends the messages to the hub.
"""

from __future__ import annotations

import asyncio
import contextlib
import enum

from edge_agent.agent import hub_link as links
from federation.api import leaving
from federation.api.statuses import conditions
from federation.kube import client, errors
from federation.telemetry import logs
from federation.wire import denials

_log = logs.get_logger(__name__)

API_TIMEOUT_SECONDS = 3.0
"""Time limit of each call to the API server: to read the annotation, to write the receipt, to write the last
statuses.
"""

NOTIFY_SECONDS = 10.0
"""Time limit to notify the hub. Together with stopping the clients it stays below the pod's 30 s."""

EVICTION_SECONDS = 1.0
"""How long an evicted agent stays, so that its message leaves. Only a status depends on the message."""

CONFIRMATIONS = frozenset(
    {denials.Reason.REVOKED.value, denials.Reason.EXPELLED.value, denials.Reason.UNKNOWN_IDENTITY.value}
)
"""Denials by which the hub confirms that this cluster has no membership, because it has left.
"""


def has_left(error: Exception, is_leaving: asyncio.Event) -> bool:
    """Whether the hub ended the session because this edge leaves."""
    return (
        is_leaving.is_set()
        and isinstance(error, links.PermanentlyDeniedError)
        and error.reason in CONFIRMATIONS
    )


class Cause(enum.Enum):
    LEAVES = "the owner runs `hanse leave`"
    EVICTED = "the node is drained"
    RESTARTS = "anything else"


async def cause(api: client.Client, namespace: str, pod: str) -> Cause:
    """Return why the agent's pod ends; RESTARTS if the API server does not answer in time."""
    if not pod:
        return Cause.RESTARTS
    try:
        async with asyncio.timeout(API_TIMEOUT_SECONDS):
            listing = await api.list("Pod", namespace, fields=f"metadata.name={pod}")
    except (errors.KubernetesError, TimeoutError) as error:
        _log.warning("not known whether this edge leaves", error=str(error))
        return Cause.RESTARTS
    for own_pod in listing.items:
        if leaving.MARK in (own_pod["metadata"].get("annotations") or {}):
            return Cause.LEAVES
        disruption = conditions.get(own_pod.get("status"), "DisruptionTarget")
        if (disruption["status"], disruption["reason"]) == ("True", "EvictionByEvictionAPI"):
            return Cause.EVICTED
    return Cause.RESTARTS


async def leave_receipt(api: client.Client, namespace: str) -> None:
    """Create the receipt that `hanse leave` waits for. Without it, the command asks the owner to contact the
    hub administrator.
    """
    labels = {"app.kubernetes.io/name": "hanse", "app.kubernetes.io/managed-by": "hanse"}
    metadata = {"name": leaving.RECEIPT, "namespace": namespace, "labels": labels}
    with contextlib.suppress(errors.KubernetesError, TimeoutError):
        async with asyncio.timeout(API_TIMEOUT_SECONDS):
            await api.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})
