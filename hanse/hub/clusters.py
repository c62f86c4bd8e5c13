"""Lists the clusters of a federation, and approves or expels them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from coordinator.hub.planning import snapshot
from federation.api import cluster as api_cluster
from federation.api import conditions, reasons
from federation.kube import client, errors
from hanse.session.errors import Refused
from hanse.session.session import Session

KIND = "EdgeCluster"


def document(cluster: client.Object) -> dict[str, Any]:
    """Return what `-o json` says of a cluster."""
    status = cluster.get("status") or {}
    return {
        "name": cluster["metadata"]["name"],
        "acceptance": cluster["spec"].get("acceptance", ""),
        "connected": conditions.get(status, "Connected")["status"],
        "hasDuplicate": conditions.get(status, "Connected")["reason"]
        == reasons.EdgeClusterReason.DUPLICATE_AGENT,
        "left": snapshot.has_left(status),
        "labels": snapshot.labels_of(cluster),
        "datasets": status.get("datasets") or [],
        "trainings": status.get("trainings") or [],
        "version": (status.get("agent") or {}).get("version", ""),
        "certificateExpiresAt": (status.get("certificate") or {}).get("expiresAt", ""),
        "lastHeartbeatAt": status.get("lastHeartbeatAt", ""),
    }


async def listed(session: Session) -> Sequence[client.Object]:
    """Return the hub's EdgeClusters."""
    return (await session.api.list(KIND)).items


async def set_acceptance(session: Session, name: str, acceptance: api_cluster.Acceptance) -> None:
    """Approve or expel a cluster. Raises: Refused if it has not joined."""
    try:
        await session.api.patch(KIND, name, "", {"spec": {"acceptance": str(acceptance)}})
    except errors.NotFound as error:
        names = [cluster["metadata"]["name"] for cluster in await listed(session)]
        choices = f"the clusters are {', '.join(names)}" if names else "no cluster has joined yet"
        raise Refused(
            f"{name} has not joined yet, or under another name: {choices}; see in `hanse token list` "
            "whether its token was used, and in `hanse clusters list` who has joined"
        ) from error
