"""A folder of a PVC on a real API server: what the owner and the hub learn, and what a rollback does."""

import types
from collections.abc import Iterator

import pytest

from federation.kube import errors
from federation.runtime import interface
from hanse.common.session.session import Session
from hanse.edge import access
from hanse.edge.reviews import approvals
from hanse.upkeep.doctor import dataset_checks
from tests.fakes import controlplane, kubernetes_edge, resources

pytestmark = pytest.mark.controlplane
hub, cluster, agent = kubernetes_edge.hub, kubernetes_edge.cluster, kubernetes_edge.agent

FOLDER = {"claimName": "plant", "subPath": "lines/a"}


@pytest.fixture(scope="module")
def control_plane() -> Iterator[controlplane.ControlPlane]:
    """The rollback replaces a CRD, so these tests cannot share their API server with others."""
    if lacking := controlplane.missing():
        pytest.skip(lacking)
    plane = controlplane.start(users={"nobody": []})
    yield plane
    plane.stop()


async def test_a_folder_that_the_kubelet_cannot_create_makes_the_dataset_unavailable(cluster, agent) -> None:
    await cluster.api.apply(resources.claim("plant", cluster.namespace))
    await cluster.dataset(persistentVolumeClaimFolder=FOLDER)
    await cluster.apply(
        "EdgePolicy",
        "owner",
        "hanse.dev/v1alpha1",
        spec={"rules": [{"name": "all", "approval": "Automatic"}]},
    )
    async with agent.working():
        agent.hub.want(agent.hub.assignment())
        pod = await cluster.pod()
        (check,) = pod["spec"]["initContainers"]
        (volume,) = (mount["name"] for mount in check["volumeMounts"] if "subPath" in mount)
        message = f'failed to create subPath directory for volumeMount "{volume}" of container "check"'
        held = kubernetes_edge.container(
            {"waiting": {"reason": "CreateContainerConfigError", "message": message}}
        )
        await cluster.say(
            pod,
            phase="Pending",
            initContainerStatuses=[held | {"name": "check", "ready": False}],
            containerStatuses=[kubernetes_edge.container({"waiting": {"reason": "PodInitializing"}})],
        )
        told = ""
        while "folder is missing" not in told:
            told = str(await agent.hub.heard.get())
        assert "DatasetUnavailable" in told and "lines/a" not in told
        unavailable = await cluster.condition("EdgeDataset", "Available", "False")
        assert "folder missing or empty" in unavailable["message"]


async def test_a_folder_is_reviewed_and_checked(cluster, agent) -> None:
    api, namespace = cluster.api, cluster.namespace
    await api.apply(resources.claim("plant", namespace))
    for path in ("lines/../..", "lines/b/", "/lines", "lines//b", "lines/b\n"):
        with pytest.raises(errors.Invalid, match=r"subPath: .*must be a folder within the volume") as refusal:
            await cluster.dataset(persistentVolumeClaimFolder=FOLDER | {"subPath": path})
        assert "[^" not in str(refusal.value)
    await cluster.dataset(persistentVolumeClaimFolder=FOLDER)
    archive = {"name": "archive", "volume": {"persistentVolumeClaim": {"claimName": "plant"}}}
    await cluster.apply("EdgeDataset", "archive", "hanse.dev/v1alpha1", spec=archive)
    rules = [{"name": "asks", "approval": "Manual"}]
    await cluster.apply("EdgePolicy", "owner", "hanse.dev/v1alpha1", spec={"rules": rules})
    edge = access.OnCluster(Session().with_api(api), namespace)
    async with agent.working():
        agent.hub.want(agent.hub.assignment())
        await cluster.until("EdgePolicy", lambda policy: policy.get("status", {}).get("requests"))
        (review,) = await approvals.reviews(edge, "cardiology/hospitals")
        assert review.answer().summary[0].startswith('Datasets "archive" and "heart-disease" overlap')
        assert (await cluster.condition("EdgeDataset", "Overlapping", "True"))["reason"] == "FilesShared"

        await approvals.approve(edge, [review])
        message = interface.termination_message("DatasetUnavailable", "the folder is empty")
        check = kubernetes_edge.container({"terminated": {"exitCode": 1, "message": message}})
        await cluster.say(
            await cluster.pod(),
            phase="Failed",
            initContainerStatuses=[check | {"name": "check", "ready": False}],
            containerStatuses=[kubernetes_edge.container({"waiting": {"reason": "PodInitializing"}})],
        )
        told = ""
        while "the folder is empty" not in told:
            told += str(await agent.hub.heard.get())
        assert "DatasetUnavailable" in told and "overlap" not in told
        unavailable = await cluster.condition("EdgeDataset", "Available", "False")
        assert "found the dataset's folder missing or empty" in unavailable["message"]

    # Without the agent's image, no pod can look into a folder. Each of them is reported.
    other = {"name": "other", "volume": {"persistentVolumeClaimFolder": FOLDER | {"claimName": "absent"}}}
    await cluster.apply("EdgeDataset", "other", "hanse.dev/v1alpha1", spec=other)
    installation = types.SimpleNamespace(api=api, namespace=namespace)
    skipped = [item.text async for item in dataset_checks.folders(installation) if item.result == "skipped"]
    assert [text.partition(":")[0] for text in skipped] == ['dataset "heart-disease"', 'dataset "other"']
