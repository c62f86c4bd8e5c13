"""A hub that was lost completely is restored from a backup of etcd and the volumes, and trainings continue.

The backup of etcd is older than the journal on the volume. Rounds that etcd does not know are not repeated.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

import pytest

from edge_agent.agent.platforms import identity_secret
from tests.cluster.federation import counting
from tests.cluster.federation.hub_loss import HubNode
from tests.cluster.federation.trainings import HUB, Clusters, condition, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.full]

ROUNDS = 5


def identities(clusters: Clusters) -> dict[str, object]:
    """What each edge holds of its membership: key, certificate, and where it joined."""
    selector = f"--field-selector=metadata.name={identity_secret.SECRET_NAME}"
    return {edge: clusters.get(edge, "secrets", "hanse", selector)[0]["data"] for edge in clusters.edges}


def agents(clusters: Clusters) -> dict[str, list[object]]:
    """Each edge's agent: which pod, and how often it was started."""
    return {
        edge: [
            (
                pod["metadata"]["uid"],
                [container["restartCount"] for container in pod["status"]["containerStatuses"]],
            )
            for pod in clusters.get(edge, "pods", "hanse", "-l", "app.kubernetes.io/component=agent")
        ]
        for edge in clusters.edges
    }


def edge_clusters(clusters: Clusters) -> dict[str, str]:
    """The federation's clusters as the hub knows them, by the objects' uids."""
    resources = clusters.get(HUB, "edgeclusters", "default")
    return {resource["metadata"]["name"]: resource["metadata"]["uid"] for resource in resources}


@pytest.mark.promise("A hub that is restored from a backup continues its trainings")
def test_a_restored_hub_goes_on_with_its_trainings(clusters: Clusters, tmp_path: Path) -> None:
    """With the same edges under the identities that they hold, and the model of an undisturbed training."""
    hub = HubNode(clusters, tmp_path / "etcd")
    client = begin(clusters, "lost", {"seconds-2": 8, "seconds-4": 15})
    eventually(lambda: "works on round 2 after 1 calls" in client.log(), "the second round")
    hub.save()
    assert clusters.status("lost")["round"]["current"] == 2, "the backup is to be older than what follows"
    before = identities(clusters), edge_clusters(clusters), agents(clusters)
    eventually(lambda: "works on round 4 after 3 calls" in client.log(), "the fourth round")
    hub.lose()
    hub.put_back()

    status = clusters.ended("lost")
    assert status["phase"] == "Completed", condition(status, "Failed")
    assert (identities(clusters), edge_clusters(clusters), agents(clusters)) == before

    # The same backup is restored after the training's end.
    hub.lose()
    hub.put_back()
    again = clusters.ended("lost")
    assert again["phase"] == "Completed", condition(again, "Failed")
    assert (again["model"], again["metrics"]) == (status["model"], status["metrics"])
    assert again["round"]["startedAt"] == status["round"]["startedAt"], "no round is repeated"

    begin(clusters, "undisturbed-too", {})
    want = clusters.ended("undisturbed-too")
    assert status["model"]["sha256"] == want["model"]["sha256"]


def begin(clusters: Clusters, name: str, seconds: Mapping[str, float]) -> counting.Victim:
    """Start a training whose app takes this long on the first edge. Return the client there."""
    first, *other_edges = clusters.edges
    clusters.offer(first, name, seconds)
    for other_edge in other_edges:
        clusters.offer(other_edge, name)
    clusters.train(name, rounds=ROUNDS, client_app=counting.CLIENT_APP, round={"deadlineSeconds": 600})
    return counting.Victim(clusters, first, name)
