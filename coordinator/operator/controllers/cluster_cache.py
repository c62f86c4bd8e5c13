"""Knows the hub's EdgeClusters, and which of them match the selector of each active training."""

from __future__ import annotations

from collections.abc import Mapping

from coordinator.operator.controllers import cache
from coordinator.operator.planning import snapshot
from federation.api import cluster as cluster_api
from federation.api import meta


class ClusterCache:
    """The EdgeClusters as the watch has reported them."""

    def __init__(self) -> None:
        self.resources = cache.Cache()
        self.views: dict[str, cluster_api.ClusterView] = {}
        """Each resource by name. It is parsed when it changes, because each plan reads it."""
        self.selectors = SelectorIndex()
        self._snapshots: dict[str, snapshot.Cluster] = {}

    def set_view(self, name: str, view: cluster_api.ClusterView | None) -> None:
        """Store a cluster's new version; None removes it."""
        self._snapshots.pop(name, None)
        if view is None:
            del self.views[name]
        else:
            self.views[name] = view

    def read_snapshot(self, name: str, has_session: bool, disconnected_at: float | None) -> snapshot.Cluster:
        """Return a cluster as the planner reads it. Between two plans, few of them change."""
        view, cached = self.views[name], self._snapshots.get(name)
        # The watch shows a new edge's datasets later than its session has stored them.
        connected = has_session and view.status.has_reported_datasets
        if cached is None or (cached.connected, cached.disconnected_at) != (connected, disconnected_at):
            cached = self._snapshots[name] = snapshot.read_cluster(view, connected, disconnected_at)
        return cached


_NONE: frozenset[str] = frozenset()


class SelectorIndex:
    """Which clusters match the selector of which training. A change of one compares only that one.

    Invariant: the result does not depend on the order of the updates.
    """

    def __init__(self) -> None:
        self._labels: dict[str, Mapping[str, str]] = {}
        self._selectors: dict[str, meta.LabelSelector] = {}
        self._matched: dict[str, set[str]] = {}

    def set_selector(self, uid: str, selector: meta.LabelSelector) -> None:
        """Add a training, or update its selector."""
        if self._selectors.get(uid) == selector:
            return
        self._selectors[uid] = selector
        self._matched[uid] = {name for name, labels in self._labels.items() if selector.matches(labels)}

    def set_labels(self, name: str, labels: Mapping[str, str] | None) -> None:
        """Add a cluster, or update its labels; None removes it."""
        if self._labels.get(name) == labels:
            return
        if labels is None:
            del self._labels[name]
        else:
            self._labels[name] = labels
        for uid, selector in self._selectors.items():
            if labels is not None and selector.matches(labels):
                self._matched[uid].add(name)
            else:
                self._matched[uid].discard(name)

    def forget(self, uid: str) -> None:
        self._selectors.pop(uid, None)
        self._matched.pop(uid, None)

    def find_clusters(self, uid: str) -> frozenset[str] | set[str]:
        return self._matched.get(uid, _NONE)

    def find_trainings(self, cluster: str) -> set[str]:
        return {uid for uid, names in self._matched.items() if cluster in names}
