"""Says which clusters are members of a training, and which ones its first round waits for. Pure.

A cluster becomes a member when the ServerApp first sees it in its list of nodes, even if sampling never draws
it. The aggregator reports that, and `status.clusters[].member` keeps it through retries, restarts and
restores. Only the training's creator can release a member, by no longer selecting it.
"""

from __future__ import annotations

from coordinator.operator.planning import snapshot
from federation.api import training as training_api


def is_member(entry: training_api.ClusterStatus) -> bool:
    """Return whether a status shows a member. Up to 0.13.0, a status showed only a member's work."""
    return bool(entry.member or entry.round)


def includes(snap: snapshot.Snapshot, cluster: str) -> bool:
    """Return whether a cluster is a member, according to the last status or a later report."""
    progress = snap.aggregator.progress.clusters.get(cluster)
    is_reported = progress is not None and progress.is_member
    return is_reported or is_member(snap.training.cluster_status(cluster))


def are_gathering(snap: snapshot.Snapshot) -> bool:
    """Return whether the first round is still to come, and must wait for every cluster that may join."""
    training, progress = snap.training, snap.aggregator.progress
    if not training.spec.awaits_all_clusters or progress.round or training.status.current_round:
        return False
    return not any(includes(snap, cluster.name) for cluster in snap.clusters)
