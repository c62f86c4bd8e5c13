"""An edge is cut off for longer than the link's grace, and nobody does anything about it."""

import functools
import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cluster.federation import counting, trainings
from tests.cluster.federation.trainings import HUB, Clusters, eventually
from tests.process import federations, running

pytestmark = [pytest.mark.cluster, pytest.mark.full]

NAME, ROUNDS = "absent-member", 4


@pytest.fixture
def short_link_grace(clusters: Clusters) -> Iterator[None]:
    """Other tests on this hub cut links for minutes, and rely on the default."""
    kubectl = functools.partial(clusters.kubectl, HUB, "-n", "hanse-system")
    stored = json.loads(kubectl("get", "cm/hanse-coordinator", "-o", "json"))["data"]
    trainings.shorten_link_grace(clusters)
    yield
    kubectl("patch", "cm/hanse-coordinator", "-p", json.dumps({"data": stored}))
    kubectl("delete", "pods", "-l", "app.kubernetes.io/component=coordinator")
    kubectl("rollout", "status", "deployment/hanse-coordinator")


@pytest.mark.usefixtures("short_link_grace")
def test_the_training_pauses_and_then_gives_the_model_of_its_simulation(
    clusters: Clusters, tmp_path: Path
) -> None:
    spec = {"app": {"source": {"path": "app"}, "runConfig": {"rounds": ROUNDS}}}
    files = federations.SimulationFiles(
        federations.honest(len(clusters.edges)), spec, client_app=counting.CLIENT_APP
    )
    simulated = running.complete(tmp_path, "simulate", files.write(tmp_path / "project"), "-o", "json")

    absent = clusters.edges[0]
    for edge in clusters.edges:
        clusters.offer(edge, NAME, {"held-2": True} if edge == absent else {})
    clusters.train(NAME, rounds=ROUNDS, client_app=counting.CLIENT_APP, round={"deadlineSeconds": 900})
    client = counting.Victim(clusters, absent, NAME)
    eventually(lambda: "works on round 2" in client.log(), "the second round")
    clusters.change(NAME, {"spec": {"clusters": {"minimum": 1}}})  # only its membership can keep the edge

    clusters.lab.cut(absent)
    try:
        client.release()
        paused = clusters.until(NAME, lambda status: status.get("phase") == "Waiting")
    finally:
        clusters.lab.restore(absent)
    assert f"waiting for {absent}" in str(paused["conditions"])

    status = clusters.ended(NAME)
    assert status["phase"] == "Completed", status
    assert status["model"]["sha256"] == simulated.report["model"]["sha256"]
