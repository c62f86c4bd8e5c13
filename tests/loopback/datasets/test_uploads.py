"""`hanse datasets upload` through a real API server. The test plays the node: it runs the pod's program."""

from __future__ import annotations

import json
import os
import pathlib

import pytest

import hanse
from federation.kube import client, errors
from tests.fakes import controlplane
from tests.fakes.terminal import Terminal
from tests.loopback.datasets import upload_node
from tests.loopback.datasets.upload_node import NAMESPACE, Node

node = upload_node.node

pytestmark = pytest.mark.controlplane


@pytest.mark.promise("A data owner copies files into a claim with one command")
def test_files_are_copied_into_a_claim(
    control_plane: controlplane.ControlPlane, node: Node, tmp_path: pathlib.Path
) -> None:
    """Nothing is replaced unasked, nothing is sent twice, and the pod is gone afterwards."""
    cluster = Terminal(control_plane.kubeconfig)
    source = tmp_path / "data"
    (source / "ward").mkdir(parents=True)
    (source / "rows.csv").write_text("1,2")
    (source / "ward" / "scans").write_bytes(bytes(range(256)) * 20_000)
    command = ("datasets", "upload", str(source), "heart", "-n", NAMESPACE, "--image", "python:3")
    copied = cluster.hanse(*command)
    assert copied.exit_code == 0, copied.output
    assert copied.stdout == "2 files copied into PVC heart (5120003 bytes)\n"
    assert (node.claim / "ward" / "scans").read_bytes() == (source / "ward" / "scans").read_bytes()

    (source / "rows.csv").write_text("1,3")
    refused = cluster.hanse(*command)
    assert (refused.exit_code, refused.stderr) == (
        2,
        "hanse: nothing was sent, because PVC heart contains rows.csv with other content; to replace such "
        "files, add --replace\n",
    )
    assert (node.claim / "rows.csv").read_text() == "1,2"
    replaced = cluster.hanse(*command, "--replace", "-o", "json")
    assert json.loads(replaced.stdout) == {
        "claim": "heart", "copied": ["rows.csv"], "unchanged": 1, "bytes": 3,
    }  # fmt: skip
    assert (node.claim / "rows.csv").read_text() == "1,3"

    into_folder = cluster.hanse(*command, "--folder", "lines/a/")
    assert into_folder.stdout.startswith("2 files copied into folder lines/a/ of PVC heart")
    assert (node.claim / "lines" / "a" / "rows.csv").read_text() == "1,3"
    (source / "rows.csv").write_text("1,4")
    labels = {"labels": {"app": "agent"}}
    template = {"metadata": labels, "spec": {"containers": [{"name": "agent", "image": "python:3"}]}}
    spec = {"replicas": 0, "selector": {"matchLabels": labels["labels"]}, "template": template}
    metadata = {"name": "hanse-agent", "namespace": NAMESPACE}
    cluster.put({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec})
    edge = hanse.Edge(control_plane.kubeconfig, namespace=NAMESPACE)
    assert edge.upload(source / "rows.csv", "heart", replace=True, folder="lines/a") == ["lines/a/rows.csv"]
    assert [(node.claim / name).read_text() for name in ("lines/a/rows.csv", "rows.csv")] == ["1,4", "1,3"]
    cluster.do(lambda api: api.delete("Deployment", "hanse-agent", NAMESPACE))
    for outside in ("../a", "/etc", "a/../..", "a" * 1025):
        refused = cluster.hanse(*command, "--folder", outside)
        assert refused.exit_code == 2 and "folder" in refused.stderr

    async def admitted(api: client.Client) -> None:
        """Apply the pod where Pod Security is `restricted`, as in the namespace of an edge."""
        level = {"pod-security.kubernetes.io/enforce": "restricted"}
        await api.patch("Namespace", NAMESPACE, "", {"metadata": {"labels": level}})
        spec = {key: value for key, value in node.specs[-1].items() if key != "serviceAccountName"}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "again", "namespace": NAMESPACE}}
        await api.create({**pod, "spec": spec}, dry_run=True)
        spec["containers"][0]["securityContext"]["allowPrivilegeEscalation"] = True
        with pytest.raises(errors.Forbidden, match="violates PodSecurity"):
            await api.create({**pod, "spec": spec}, dry_run=True)
        assert (await api.list("Pod", NAMESPACE)).items == ()

    cluster.do(admitted)


def test_a_claim_that_does_not_exist(
    control_plane: controlplane.ControlPlane, tmp_path: pathlib.Path
) -> None:
    """One sentence; no pod waits for it."""
    (tmp_path / "rows.csv").touch()
    refused = Terminal(control_plane.kubeconfig).hanse(
        "datasets", "upload", str(tmp_path), "none", "-n", "default"
    )
    assert refused.exit_code == 2
    assert "there is no PVC none in namespace default" in refused.stderr


@pytest.mark.skipif(os.geteuid() != 0, reason="only root gives files to other users")
@pytest.mark.promise("An upload changes the group and mode of other files only if the owner allows it")
def test_an_upload_leaves_the_files_of_others_as_they_are(
    control_plane: controlplane.ControlPlane, node: Node, tmp_path: pathlib.Path
) -> None:
    node.is_strict = True
    (tmp_path / "rows.csv").write_text("1,2")
    cluster, diary = Terminal(control_plane.kubeconfig), node.claim / "diary.txt"

    def upload(*options: str):
        words = ("datasets", "upload", str(tmp_path / "rows.csv"), "heart", "-n", NAMESPACE)
        return cluster.hanse(*words, "--image", "python:3", *options)

    def give_root(group: int, mode: int) -> None:
        os.chown(node.claim, 0, group)
        node.claim.chmod(mode)

    def read_access() -> tuple[int, int]:
        return diary.stat().st_gid, diary.stat().st_mode & 0o777

    # A new disk belongs to root, so only the fsGroup lets the pod write.
    give_root(0, 0o755)
    (node.claim / "lost+found").mkdir(0o700)
    assert upload("--folder", "new").exit_code == 0

    diary.touch(0o600)
    os.chown(diary, 1000, 1000)
    assert upload("--folder", "adopted").exit_code == 0
    assert "fsGroup" in node.specs[-1]["securityContext"]
    # Many drivers format a new disk only for a pod that may write.
    assert "fsGroup" not in node.specs[0]["securityContext"]
    assert not any(
        volume.get("persistentVolumeClaim", {}).get("readOnly") for volume in node.specs[0]["volumes"]
    )
    give_root(65532, 0o775)  # without the setgid bit, the kubelet would change all files again
    assert upload("--folder", "shared").exit_code == 0

    give_root(1000, 0o755)
    refused = upload("--folder", "closed")
    assert refused.exit_code == 2 and "give that user access" in refused.stderr
    assert "--change-group" in refused.stderr
    (node.claim / "opened").mkdir()
    os.chown(node.claim / "opened", 65532, 0)
    assert upload("--folder", "opened").exit_code == 0
    assert read_access() == (1000, 0o600)

    assert upload("--folder", "closed", "--change-group").exit_code == 0
    assert read_access() == (65532, 0o660)
    folders = {file.parent.name for file in node.claim.glob("*/*")}
    assert folders == {"new", "adopted", "shared", "opened", "closed"}
