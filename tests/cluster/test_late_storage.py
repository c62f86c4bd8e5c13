"""A cluster that gets its storage after the join: a default StorageClass, and an unformatted disk."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from federation.system.version import VERSION
from hanse.simulation.clusters import federation
from hanse.simulation.lab import choose
from hanse.simulation.lab.bare import objects, provider
from tests.cluster.federation import conftest as federations
from tests.cluster.federation.trainings import HUB, Clusters, condition, hanse

pytestmark = [pytest.mark.cluster, pytest.mark.full]

EDGE = "late"
DEFAULT = "storageclass.kubernetes.io/is-default-class"


@pytest.fixture(scope="module")
def clusters(machine: choose.Machine, kubectl: Path) -> Iterator[Clusters]:
    yield from federations.federated("storage", (EDGE,), kubectl, joins=False)


def test_an_edge_trains_once_it_has_a_storage_class(clusters: Clusters, tmp_path: Path) -> None:
    clusters.kubectl(EDGE, "annotate", "storageclass", objects.STORAGE_CLASS, f"{DEFAULT}-")
    create = ("token", "create", "--cluster", EDGE, "--hub", clusters.door, "--approve", "-o", "json")
    token = json.loads(hanse(*create, kubeconfig=clusters.lab.kubeconfig(HUB)))
    join = [
        *(sys.executable, "-m", "hanse.cli.main", "join", clusters.door, "--name", EDGE, "--apply"),
        *("--token", token["token"], "--ca-hash", token["caHash"], "--registry", federation.REGISTRY),
        *("--kubeconfig", str(clusters.lab.kubeconfig(EDGE)), "--timeout", "900"),
    ]
    joined = subprocess.run(join, capture_output=True, text=True, check=False)
    assert joined.returncode == 0 and "trainings will wait" in joined.stderr, joined.stderr

    with clusters.logs_after_a_failure():
        clusters.offer(EDGE, "trial")
        clusters.train("trial")
        waiting = clusters.until("trial", lambda status: "GateVolumeMissing" in str(status.get("clusters")))
        assert waiting["phase"] == "Waiting"
        clusters.kubectl(EDGE, "annotate", "storageclass", objects.STORAGE_CLASS, f"{DEFAULT}=true")
        status = clusters.ended("trial")
    assert status["phase"] == "Completed", condition(status, "Failed")

    archive = tmp_path / "archive"
    hanse("audit", "archive", archive, kubeconfig=clusters.lab.kubeconfig(EDGE))
    assert "Sent train" in hanse("audit", "show", archive)


@pytest.fixture
def new_disk(tmp_path: Path) -> Iterator[str]:
    """Give a block device without a file system."""
    with (file := tmp_path / "disk").open("wb") as disk:
        disk.truncate(64 * 2**20)
    attached = subprocess.run(["losetup", "--find", "--show", file], capture_output=True, text=True)
    if attached.returncode:
        pytest.skip(f"no loop device: {attached.stderr.strip()}")
    yield attached.stdout.strip()
    subprocess.run(["losetup", "--detach", attached.stdout.strip()], check=True)


def test_an_upload_formats_a_new_local_disk(clusters: Clusters, new_disk: str, tmp_path: Path) -> None:
    if not isinstance(clusters.lab, provider.Bare):
        pytest.skip("only a bare lab's node has this machine's devices")
    term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
    common = {"accessModes": ["ReadWriteOnce"], "storageClassName": "local"}
    volume = {
        "capacity": {"storage": "64Mi"},
        "local": {"path": new_disk, "fsType": "ext4"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
    }
    claim = {"resources": {"requests": {"storage": "64Mi"}}}
    name = {"name": "new-disk"}
    clusters.apply(
        EDGE,
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "ward"}},
        {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": name, "spec": common | volume},
        {
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": name | {"namespace": "ward"},
            "spec": common | claim,
        },
    )
    (source := tmp_path / "heart").mkdir()
    (source / "rows.csv").write_text("1,2")
    image = f"{federation.REGISTRY}/edge-agent:{VERSION}"
    upload = ("datasets", "upload", source, "new-disk", "-n", "ward", "--image", image, "-o", "json")
    with clusters.logs_after_a_failure():
        first, second = (
            json.loads(hanse(*upload, kubeconfig=clusters.lab.kubeconfig(EDGE))) for _ in range(2)
        )
    assert (first["copied"], second["copied"], second["unchanged"]) == (["rows.csv"], [], 1)
    assert "ext4" in subprocess.check_output(["blkid", "--probe", new_disk], text=True)
