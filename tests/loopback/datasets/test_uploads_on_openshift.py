"""OpenShift gives every pod an fsGroup, so an upload cannot omit it."""

import pathlib
from collections.abc import Iterator

import pytest

from tests.fakes import controlplane, resources
from tests.fakes.terminal import Terminal
from tests.loopback.datasets import upload_node

node = upload_node.node

pytestmark = pytest.mark.controlplane

CONSTRAINTS = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "securitycontextconstraints.security.openshift.io"},
    "spec": {
        "group": "security.openshift.io",
        "scope": "Cluster",
        "names": {"kind": "SecurityContextConstraints", "plural": "securitycontextconstraints"},
        "versions": [
            {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
        ],
    },
}


@pytest.fixture(scope="module")
def control_plane() -> Iterator[controlplane.ControlPlane]:
    """An API server of its own, because Hanse takes it for OpenShift."""
    if lacking := controlplane.missing():
        pytest.skip(lacking)
    plane = controlplane.start()
    Terminal(plane.kubeconfig).do(lambda api: controlplane.define(api, [CONSTRAINTS]))
    yield plane
    plane.stop()


def test_a_volume_with_other_files_needs_the_owners_consent(
    control_plane, node, tmp_path: pathlib.Path
) -> None:
    (node.claim / "diary.txt").touch()
    (tmp_path / "rows.csv").write_text("1,2")
    cluster = Terminal(control_plane.kubeconfig)
    words = ("datasets", "upload", str(tmp_path / "rows.csv"), "heart", "-n", upload_node.NAMESPACE)

    refused = cluster.hanse(*words, "--image", "python:3")
    assert refused.exit_code == 2 and "OpenShift" in refused.stderr and "--change-group" in refused.stderr
    volumes = [volume for pod in node.specs for volume in pod["volumes"] if "persistentVolumeClaim" in volume]
    assert [volume["persistentVolumeClaim"].get("readOnly") for volume in volumes] == [True]

    assert cluster.hanse(*words, "--image", "python:3", "--change-group").exit_code == 0
    assert (node.claim / "rows.csv").read_text() == "1,2"


@pytest.mark.parametrize(
    ("provisioner", "read_only"), [("topolvm.io", [None]), ("kubernetes.io/no-provisioner", [True, None])]
)
def test_only_a_disk_that_is_still_to_be_created_is_not_inspected(
    control_plane, node, tmp_path: pathlib.Path, provisioner: str, read_only: list
) -> None:
    name, cluster = provisioner.partition(".")[0], Terminal(control_plane.kubeconfig)
    claim = resources.claim(name, upload_node.NAMESPACE)
    claim["spec"]["storageClassName"] = name
    storage_class = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": name}}
    cluster.put(storage_class | {"provisioner": provisioner}, claim)
    (tmp_path / "rows.csv").write_text("1,2")
    words = ("datasets", "upload", str(tmp_path / "rows.csv"), name, "-n", upload_node.NAMESPACE)

    assert cluster.hanse(*words, "--image", "python:3").exit_code == 0
    sources = [volume.get("persistentVolumeClaim") for pod in node.specs for volume in pod["volumes"]]
    assert [source.get("readOnly") for source in sources if source] == read_only
