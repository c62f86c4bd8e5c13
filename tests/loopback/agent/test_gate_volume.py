"""An edge whose gate has no volume: what its trainings do, and what `hanse join` says."""

from operator import methodcaller

import pytest

from edge_agent.agent.gate_control import gate_claim
from tests.fakes import agent_link, terminal, wired_edge
from tests.fakes.terminal import Terminal
from tests.fakes.wired_edge import NAMESPACE, WiredEdge
from tests.loopback.agent.join_steps import join

hub, edge, cluster = agent_link.hub, wired_edge.edge, terminal.cluster

WITHOUT_CLAIM = {"containers": [{"name": "agent"}, {"name": "gate"}]}


@pytest.mark.promise("No training runs while its audit log would be lost, unless the owner has chosen that")
async def test_a_training_waits_until_the_agents_pod_has_the_claim(edge: WiredEdge) -> None:
    mounts = {"volumeMounts": [{"name": "gate-claim", "mountPath": gate_claim.MOUNT_PATH}]}
    with_claim = {"containers": [container | mounts for container in WITHOUT_CLAIM["containers"]]}
    await edge.apply("Pod", "first", spec=WITHOUT_CLAIM)
    training = edge.training()
    async with edge.running({"pod": "first"}):
        edge.assign(training)
        assert "hanse doctor" in (await edge.hear(training, "WAITING", "GateVolumeMissing")).message
        await edge.read_status("EdgePolicy", "owner", lambda status: "no default StorageClass" in str(status))
        assert not (await edge.api.list("Job", NAMESPACE)).items and edge.read_route(training) is None
    await edge.api.delete("Pod", "first", NAMESPACE)
    await edge.apply("Pod", "second", spec=with_claim)
    async with edge.running({"pod": "second"}):
        edge.assign(training)
        await edge.start(training)


async def test_a_training_runs_if_the_owner_has_chosen_to_have_no_volumes(edge: WiredEdge) -> None:
    await edge.apply("Pod", "first", spec=WITHOUT_CLAIM)
    async with edge.running({"pod": "first", "client_state": "pod"}):
        edge.assign(training := edge.training())
        await edge.start(training)


@pytest.mark.controlplane
def test_join_says_before_it_applies_that_trainings_will_wait(cluster: Terminal) -> None:
    def join_with(*options: str) -> str:
        return join(cluster, "first.example:443", "a", "classless", *options).partition("objects applied")[0]

    assert "trainings will wait, because the cluster has no default StorageClass" in join_with()
    assert "will wait" not in join_with("--client-state", "pod")
    assert 'no StorageClass "local"' in join_with("--storage-class", "local")
    local = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "local"}}
    cluster.put(local | {"provisioner": "example.org/disks"})
    try:
        assert "will wait" not in join_with()
    finally:
        cluster.do(methodcaller("delete", "StorageClass", "local", ""))
    assert cluster.hanse("leave", "-n", "classless").exit_code == 0
