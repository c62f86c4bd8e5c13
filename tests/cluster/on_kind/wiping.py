"""Removes all of Hanse from a cluster, which is much quicker than a new cluster with its images."""

from __future__ import annotations

from tests.cluster.federation.trainings import Clusters, eventually

OF_KUBERNETES = {"default", "kube-node-lease", "kube-public", "kube-system", "local-path-storage"}


def wipe(clusters: Clusters, cluster: str) -> None:
    """Hanse's own programs end first, so that they tell nobody of the deletions."""

    def list_of_hanse(kinds: str) -> list[str]:
        return [
            name for name in clusters.kubectl(cluster, "get", kinds, "-o=name").split() if "hanse" in name
        ]

    def delete_of_hanse(kinds: str) -> None:
        if names := list_of_hanse(kinds):
            clusters.kubectl(cluster, "delete", "--timeout=10m", *names)

    def is_unprotected() -> bool:
        dry_run = ("delete", "--dry-run=server", "--wait=false", "-o=name")
        names = list_of_hanse("namespaces")
        return all(clusters.kubectl(cluster, *dry_run, name, check=False) for name in names)

    delete_of_hanse("validatingadmissionpolicybindings,validatingadmissionpolicies")
    # An API server enforces a deleted policy until it has read its policies again.
    eventually(is_unprotected, f"the end of Hanse's admission policies on {cluster}")
    delete_of_hanse("namespaces")
    namespaces = {namespace["metadata"]["name"] for namespace in clusters.get(cluster, "namespaces", "")}
    if of_teams := namespaces - OF_KUBERNETES:
        clusters.kubectl(cluster, "delete", "--timeout=10m", "namespaces", *of_teams)
    delete_of_hanse("crds,clusterrolebindings,clusterroles,priorityclasses")
