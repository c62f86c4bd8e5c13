"""An owner offers one folder of a PVC, mistypes a join, and rolls the edge back."""

from __future__ import annotations

import contextlib
import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from hanse.simulation.clusters import federation
from hanse.simulation.lab import choose
from tests.cluster.federation import conftest, trainings
from tests.cluster.federation.owner_commands import EDGE, LOAD_IMAGES, run_hanse
from tests.cluster.federation.trainings import HUB, Clusters
from tests.fakes import earlier_releases, resources
from tests.process import federations

pytestmark = [pytest.mark.cluster, pytest.mark.full]

LOOKS_AROUND = f"""{federations.CLIENT_APP}
for parent, folders, files in os.walk("/"):
    folders[:] = [name for name in folders if parent != "/" or name not in ("proc", "sys", "usr")]
    assert "of-line-b.csv" not in files, parent
assert sorted(os.listdir("/data")) == ["of-line-a.csv"]
"""


@pytest.fixture(scope="module")
def clusters(machine: choose.Machine, kubectl: Path) -> Iterator[Clusters]:
    """The tests join this edge and roll it back, so they have a lab of their own."""
    yield from conftest.federated("owners", (EDGE,), kubectl, joins=False)


@contextlib.contextmanager
def forwarded_hub(clusters: Clusters) -> Iterator[str]:
    """Yield an address at which this machine reaches the hub. Only a lab's edges reach the usual one."""
    forward = ("port-forward", "-n", "hanse-system", "service/hanse-door", ":443")
    with subprocess.Popen(
        clusters.kubectl_command(HUB, *forward), stdout=subprocess.PIPE, text=True
    ) as process:
        try:
            yield re.findall(r"127\.0\.0\.1:\d+", process.stdout.readline())[0]
        finally:
            process.terminate()


def list_objects(clusters: Clusters) -> list[str]:
    kinds = "ns,crd,clusterroles,clusterrolebindings,validatingadmissionpolicies,deploy,pvc,cm,secrets,netpol"
    columns = (
        "custom-columns=KIND:.kind,NAME:.metadata.name,UID:.metadata.uid,SPEC:.metadata.generation,DATA:.data"
    )
    return clusters.kubectl(EDGE, "get", kinds, "-A", "-o", columns).splitlines()


def test_a_refused_join_leaves_the_cluster_as_it_was(clusters: Clusters) -> None:
    def invite(name: str) -> tuple[str, ...]:
        create = ("token", "create", "--cluster", name, "--hub", clusters.door, "--approve", "-o", "json")
        token = json.loads(trainings.hanse(*create, kubeconfig=clusters.lab.kubeconfig(HUB)))
        return (
            "--token",
            token["token"],
            "--ca-hash",
            token["caHash"],
            "--registry",
            federation.REGISTRY,
            "--apply",
        )

    def refuse(invitation: tuple[str, ...], name: str, cause: str) -> None:
        before = list_objects(clusters)
        with forwarded_hub(clusters) as hub:
            refused = run_hanse(clusters, "join", hub, *invitation, "--name", name)
        assert refused.returncode == 1 and cause in refused.stderr, refused.stderr
        assert list_objects(clusters) == before

    own = invite(EDGE)
    refuse(own, "mill", "is for another cluster")
    for _ in range(2):  # a site may repeat its own command
        joined = run_hanse(clusters, "join", clusters.door, *own, "--name", EDGE)
        assert joined.returncode == 0, joined.stderr
        clusters.kubectl(
            EDGE, "wait", "-n", "hanse", "deploy/hanse-agent", "--for=condition=Available", "--timeout=300s"
        )
    refuse(own, "mill", "was used already")


def test_an_app_sees_only_its_folder_also_after_a_rollback(clusters: Clusters, tmp_path: Path) -> None:
    if not clusters.get(EDGE, "deployments", "hanse"):
        clusters.join(EDGE)
    clusters.apply(EDGE, resources.claim("lines", "hanse"))
    for line in ("line-a", "line-b"):
        (tmp_path / f"of-{line}.csv").write_text("1,2")
        uploaded = run_hanse(
            clusters, "datasets", "upload", tmp_path / f"of-{line}.csv", "lines", "--folder", line
        )
        assert uploaded.returncode == 0, uploaded.stderr

    def offer(path: str) -> None:
        volume = {"persistentVolumeClaimFolder": {"claimName": "lines", "subPath": path}}
        clusters.offer(EDGE, "line", volume=volume)

    def until_unavailable(words: str) -> None:
        def is_reported(status: trainings.Manifest) -> bool:
            entry = trainings.of_cluster(status, EDGE)
            return words in entry.get("message", "")

        clusters.until("line", is_reported)

    with clusters.logs_after_a_failure():
        offer("line-c")
        assert (
            'folder \\"line-c\\" of dataset \\"line\\" is missing'
            in run_hanse(clusters, "doctor", "--cluster", "-o", "json").stdout
        )
        clusters.train("line", client_app=LOOKS_AROUND)
        until_unavailable("folder is missing or empty")
        offer("line-a")
        assert clusters.ended("line")["phase"] == "Completed"

        older = earlier_releases.checkout(earlier_releases.PREVIOUS, tmp_path)
        load = [sys.executable, "-c", LOAD_IMAGES, clusters.lab.name, EDGE]
        subprocess.run(load, cwd=older, env=os.environ | {"PYTHONPATH": str(older)}, check=True)
        for _ in range(2):
            rolled_back = run_hanse(clusters, "join", "--apply", source=older)
            assert rolled_back.returncode == 0, rolled_back.stderr
        assert f"with Hanse {earlier_releases.PREVIOUS_VERSION}" in rolled_back.stderr

        clusters.train("line", client_app=LOOKS_AROUND)
        assert clusters.ended("line")["phase"] == "Completed"
