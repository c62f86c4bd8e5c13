"""Lists the clusters of a federation, and approves or expels them."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Sequence
from typing import Any

from coordinator.models import training_view
from coordinator.operator.planning import selection, snapshot
from federation.api import cluster as api_cluster
from federation.api import meta
from federation.api.statuses import reasons
from federation.kube import client, errors
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session

KIND = "EdgeCluster"


def document(cluster: client.Object) -> dict[str, Any]:
    """Return what `-o json` says of a cluster."""
    view = api_cluster.read_cluster(cluster)
    status = view.status
    # The lists are passed on unread, so that they keep the order of their keys and a newer hub's fields.
    stored = cluster.get("status") or {}
    return {
        "name": view.name,
        "acceptance": cluster["spec"].get("acceptance", ""),
        "connected": str(status.condition(reasons.EdgeClusterCondition.CONNECTED).status),
        "hasDuplicate": status.has_duplicate,
        "left": status.has_left,
        "labels": view.labels,
        "datasets": stored.get("datasets") or [],
        "trainings": stored.get("trainings") or [],
        "teams": stored.get("teams") or [],
        "version": status.agent.version if status.agent else "",
        "clockOffsetSeconds": status.agent.clock_offset_seconds if status.agent else None,
        "certificateExpiresAt": meta.timestamp(status.certificate.expires_at) if status.certificate else "",
        "lastHeartbeatAt": meta.timestamp(status.last_heartbeat_at) if status.last_heartbeat_at else "",
    }


async def listed(session: Session) -> Sequence[client.Object]:
    """Return the hub's EdgeClusters."""
    return (await session.api.list(KIND)).items


async def list_views(session: Session) -> list[api_cluster.ClusterView]:
    """Return the hub's EdgeClusters, each with its typed status."""
    return [api_cluster.read_cluster(cluster) for cluster in await listed(session)]


async def listed_with_trainings(session: Session) -> Sequence[client.Object]:
    """Return the hub's EdgeClusters, with those of their trainings that the user may list."""
    clusters = await listed(session)
    visible: Sequence[client.Object] = ()
    try:
        visible = (await session.api.list(training_view.KIND)).items
    except errors.Forbidden:
        with contextlib.suppress(errors.Forbidden):
            visible = (await session.api.list(training_view.KIND, session.own_namespace())).items
    trainings = [training_view.Training(resource) for resource in visible]
    return [with_trainings(cluster, trainings) for cluster in clusters]


def with_trainings(cluster: client.Object, trainings: Iterable[training_view.Training]) -> client.Object:
    """Return a cluster whose status names those of these trainings that run there.

    The hub does not write their names, because every team can read an EdgeCluster.
    """
    status = cluster.get("status") or {}
    running = [
        {"namespace": training.namespace, "name": training.name}
        for training in trainings
        if runs_at(training, cluster["metadata"]["name"])
    ]
    return cluster | {"status": status | {"trainings": status.get("trainings") or running}}


def runs_at(training: training_view.Training, cluster: str) -> bool:
    """Return whether a training has one of this cluster's slots."""
    if training.phase not in (reasons.TrainingPhase.PREPARING, reasons.TrainingPhase.RUNNING):
        return False
    return any(
        entry.name == cluster
        and entry.state in snapshot.TAKING_PART
        and entry.reason not in selection.PERMISSION_WAITS
        for entry in training.clusters
    )


async def set_acceptance(session: Session, name: str, acceptance: api_cluster.Acceptance) -> None:
    """Approve or expel a cluster. Raises: Refused if it has not joined."""
    try:
        before = (await session.api.get(KIND, name))["spec"].get("acceptance")
        await session.api.patch(KIND, name, "", {"spec": {"acceptance": str(acceptance)}})
    except errors.NotFound as error:
        names = [cluster["metadata"]["name"] for cluster in await listed(session)]
        choices = f"the clusters are {', '.join(names)}" if names else "no cluster has joined yet"
        raise Refused(
            f"{name} has not joined yet, or under another name: {choices}; see in `hanse token list` "
            "whether its token was used, and in `hanse clusters list` who has joined"
        ) from error
    if (before, acceptance) == (api_cluster.Acceptance.EXPELLED, api_cluster.Acceptance.ACCEPTED):
        session.note(
            f"the old certificate of {name} is valid again, also for a copy of its key; after a leak, "
            f"expel {name} again, and approve it only after it has joined with a new token"
        )
