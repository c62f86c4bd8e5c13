"""On an edge whose volumes are disks of single nodes, the packages must be on the node of the data."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from edge_agent.agent.clients import environment_mounts
from hanse.simulation.lab.bare import provider
from tests.cluster.federation import packaged_app, upheavals
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters
from tests.fakes import package_index

pytestmark = [pytest.mark.cluster, pytest.mark.full]

NAME = packaged_app.NAME
LOCAL_DISKS = {
    "apiVersion": "storage.k8s.io/v1",
    "kind": "StorageClass",
    "metadata": {"name": "local"},
    "provisioner": "kubernetes.io/no-provisioner",
    "volumeBindingMode": "WaitForFirstConsumer",
}


def disk(name: str, node: str) -> dict[str, Any]:
    on_node = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
    spec = {
        "storageClassName": "local",
        "capacity": {"storage": "1Gi"},
        "accessModes": ["ReadWriteOnce"],
        "hostPath": {"path": f"/tmp/hostpath_pv/{name}", "type": "DirectoryOrCreate"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_node]}]}},
    }
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": name, "labels": {"test": NAME}},
        "spec": spec,
    }


def claim(name: str, **spec: Any) -> dict[str, Any]:
    spec |= {
        "storageClassName": "local",
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
    }
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": name, "namespace": "hanse"},
        "spec": spec,
    }


@pytest.mark.usefixtures("bare")
def test_the_claim_for_packages_binds_on_the_node_of_the_data(clusters: Clusters, tmp_path: Path) -> None:
    """The data is on each node once, so the scheduler's own preference cannot pass the test."""
    assert isinstance(clusters.lab, provider.Bare)
    edge = clusters.edges[0]
    nodes = (edge, upheavals.add_node(clusters, edge))
    packaged_app.write_app(tmp_path, 1)
    command = [sys.executable, "-m", "hanse.cli.main", "apply", tmp_path, "--no-watch", "--yes"]

    def clear() -> None:
        clusters.discard(NAME, namespace=NAMESPACE)
        for each in clusters.edges:
            clusters.kubectl(each, "delete", "edgedataset", NAME, "-n", "hanse", "--ignore-not-found")
        clusters.kubectl(
            edge, "delete", "pvc", "rows", environment_mounts.CLAIM, "-n", "hanse", "--ignore-not-found"
        )
        clusters.kubectl(edge, "delete", "pv", "-l", f"test={NAME}")

    try:
        for node in nodes:
            clear()
            clusters.apply(edge, LOCAL_DISKS, disk("rows", node), claim("rows", volumeName="rows"))
            clusters.apply(
                edge, *(disk(f"free-{each}", each) for each in nodes), claim(environment_mounts.CLAIM)
            )
            clusters.offer(edge, NAME, volume={"persistentVolumeClaim": {"claimName": "rows"}})
            with package_index.running() as index:
                index.add("brought")
                variables = {**os.environ, **index.variables(tmp_path / "cache")}
                (tmp_path / "app" / "pylock.toml").unlink(missing_ok=True)
                subprocess.run(
                    [*command, "--kubeconfig", clusters.lab.kubeconfig(HUB)], env=variables, check=True
                )
            assert clusters.ended(NAME)["phase"] == "Completed"
            of_claim = (
                "get",
                "pvc",
                environment_mounts.CLAIM,
                "-n",
                "hanse",
                "-o",
                "jsonpath={.spec.volumeName}",
            )
            assert clusters.kubectl(edge, *of_claim) == f"free-{node}"
    finally:
        clear()
        clusters.kubectl(edge, "delete", "node", nodes[1])
        clusters.lab.stop_second_node(edge)
