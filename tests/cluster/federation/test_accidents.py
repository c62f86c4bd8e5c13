"""Nothing leaves a cluster by accident, under a rule that sets neither `release` nor `appOutput`."""

from __future__ import annotations

import json

import pytest

from hanse.simulation.lab.bare import provider
from tests.cluster import searching
from tests.cluster.federation import trainings
from tests.cluster.federation.trainings import HUB, Clusters
from tests.fakes import careless_apps

pytestmark = [pytest.mark.cluster, pytest.mark.full]

NAME = "accidents"
NEEDLES = {"name": b"MARKER00", "stay": b"77003.5"}
KINDS = ("exception", "labels", "older-metrics", "script-loading")


@pytest.mark.promise("An app's mistakes carry no row to the hub")
def test_the_hub_has_no_marker_after_a_mistake_of_each_kind_of_app(
    clusters: Clusters, bare: provider.Bare
) -> None:
    edge = clusters.edges[0]
    clusters.offer(edge, NAME, files={"rows.csv": careless_apps.ROWS})
    for kind in KINDS:
        mistake = careless_apps.MISTAKES[kind]
        app = {
            "client_app": mistake.client_app,
            "server_app": mistake.server_app,
            "pyproject": mistake.pyproject,
        }
        clusters.train(
            f"{NAME}-{kind}", dataset=NAME, clusters={"minimum": 1}, client={"maximumRestarts": 0}, **app
        )
    for kind in KINDS:
        status = clusters.ended(f"{NAME}-{kind}")
        assert status["phase"] == "Failed", json.dumps(status)
        assert careless_apps.MISTAKES[kind].explanation in trainings.of_cluster(status, edge)["message"]

    # The hub's directory has its etcd, its volumes and the logs of its pods.
    hub = bare.node(HUB).cluster.directory
    assert searching.found_in(hub, {"explanation": b"whose owner can read it"})
    assert searching.found_in(hub, NEEDLES) == {}

    def read_owners_log() -> str:
        training = f"{trainings.NAMESPACE}/{NAME}-exception"
        return trainings.hanse("logs", training, kubeconfig=clusters.lab.kubeconfig(edge))

    trainings.eventually(lambda: "MARKER000" in read_owners_log(), read_owners_log)
