"""Removes all of Hanse from a cluster, which is much quicker than a new cluster with its images."""

from __future__ import annotations

from tests.cluster.federation.trainings import Clusters

OF_KUBERNETES = {"default", "kube-node-lease", "kube-public", "kube-system", "local-path-storage"}


def wipe(clusters: Clusters, cluster: str) -> None:
    """Hanse's own programs end first, so that they tell nobody of the deletions."""

    def delete_of_hanse(kinds: str) -> None:
        names = clusters.kubectl(cluster, "get", kinds, "-o=name").split()
        if of_hanse := [name for name in names if "hanse" in name]:
            clusters.kubectl(cluster, "delete", "--timeout=10m", *of_hanse)

    delete_of_hanse("validatingadmissionpolicybindings,validatingadmissionpolicies")
    delete_of_hanse("namespaces")
    namespaces = {namespace["metadata"]["name"] for namespace in clusters.get(cluster, "namespaces", "")}
    if of_teams := namespaces - OF_KUBERNETES:
        clusters.kubectl(cluster, "delete", "--timeout=10m", "namespaces", *of_teams)
    delete_of_hanse("crds,clusterrolebindings,clusterroles,priorityclasses")
