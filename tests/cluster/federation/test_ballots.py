"""A service is upgraded in the middle of a ballot, and one of its edges stays on the version before.

The tests are the steps of one story. The owners' data make the hub's stored metric misleading, so only the
edges can tell a bad model from a good one.
"""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from hanse.installation.distribution import images
from hanse.simulation.clusters import engine, federation
from hanse.simulation.lab import choose, interface
from hanse.simulation.lab.bare import layout
from tests.cluster import conftest as cluster
from tests.cluster import labs
from tests.cluster.federation import nightly_app, packaged_app, trainings
from tests.cluster.federation import versioned_services as versions
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, eventually, of_cluster
from tests.cluster.federation.versioned_services import NAME
from tests.fakes import earlier_releases

pytestmark = [pytest.mark.cluster, pytest.mark.full]

UPGRADED, OLDER = EDGES = nightly_app.EDGES
PLACES = (HUB, *EDGES)
BAD_VERSION = "1-3"


@pytest.fixture(scope="module")
def clusters(machine: choose.Machine, kubectl: Path, tmp_path_factory) -> Iterator[Clusters]:
    name = f"ballots-{cluster.CHECKOUT}"
    lab = choose.lab(name)
    source = earlier_releases.checkout(earlier_releases.PREVIOUS, tmp_path_factory.mktemp("earlier"))
    try:
        lab.down(cluster.print_step)
        lab.up(interface.LabSpec(name, EDGES, cluster.MINOR), cluster.print_step)
        labs.raise_processor_share(layout.cgroup_root(name))
        command = [sys.executable, "-c", versions.INSTALL, name, *EDGES]
        subprocess.run(command, cwd=source, env=os.environ | {"PYTHONPATH": str(source)}, check=True)
        lab.load([images.together(images.build(engine.TARGETS, print))], (HUB, UPGRADED))
        yield Clusters(lab, kubectl, EDGES, federation.Federation(lab, print).hub_address)
    finally:
        lab.down(cluster.print_step)


def export_data(clusters: Clusters, *, step: int, drift: int = 0) -> None:
    files = {"night.json": json.dumps({"drift": drift, "step": step, "fails": False})}
    for edge in EDGES:
        clusters.offer(edge, NAME, files=files, rules=[{"name": "all", "datasets": [NAME], "serve": "Allow"}])


def run_night(clusters: Clusters, run: int, start: str) -> None:
    arguments = ("trainings", "retrain", f"{NAMESPACE}/{NAME}", "--service", NAME)
    result = trainings.hanse(*arguments, kubeconfig=clusters.lab.kubeconfig(HUB))
    assert f"starts run {run} from version {start}," in result
    clusters.until(NAME, lambda status: status.get("run", {}).get("number") == run)
    assert clusters.ended(NAME)["phase"] == "Completed"
    cluster.print_step(NAME, f"run {run} has completed")


def await_service(clusters: Clusters, holds) -> dict:
    def read() -> dict | None:
        status = versions.read_service(clusters)
        assert BAD_VERSION not in status.get("versions", ""), status
        return status if holds(status) else None

    return eventually(read, lambda: str(versions.read_service(clusters)))


def await_rejections(clusters: Clusters) -> None:
    rejections = [{f"{NAME}.{BAD_VERSION}": "Rejected"}] * len(EDGES)
    await_service(
        clusters, lambda status: [entry.get("verdicts") for entry in status.get("clusters", ())] == rejections
    )


def test_an_upgrade_continues_an_open_ballot_and_changes_no_pod(clusters: Clusters) -> None:
    export_data(clusters, step=1)
    app = {"client_app": nightly_app.CLIENT_APP, "server_app": versions.SERVER_APP}
    clusters.train(
        NAME, rounds=1, retrainPolicy="OnChange", model={"keepRounds": 1}, pyproject=versions.PYPROJECT, **app
    )
    clusters.apply(HUB, packaged_app.resource("ModelService", NAME, nightly_app.SERVICE))
    versions.await_status(clusters, "Serving", "1", EDGES)

    # The pin delays the ballot until the older edge, which the training needs, can go offline.
    pause = ("patch", "modelservice", NAME, "-n", NAMESPACE, "--type=merge", "-p")
    clusters.kubectl(HUB, *pause, json.dumps({"spec": {"model": {"version": "1"}}}))
    run_night(clusters, 2, "1")
    clusters.kubectl(OLDER, "scale", "deploy/hanse-agent", "-n", "hanse", "--replicas=0")
    await_service(clusters, lambda status: of_cluster(status, OLDER)["state"] == "NotConnected")
    clusters.kubectl(HUB, *pause, json.dumps({"spec": {"model": {"version": None}}}))
    open_ballot = f"1 (the hub, {OLDER}), 1-2 ({UPGRADED})"
    before = await_service(
        clusters,
        lambda status: status.get("versions") == open_ballot and "awaitedUntil" in of_cluster(status, OLDER),
    )
    assert before["accepted"]["version"] == "1"

    asyncio.run(federation.Federation(clusters.lab, print).install_hub())
    trainings.hanse("join", "--apply", kubeconfig=clusters.lab.kubeconfig(UPGRADED))
    clusters.kubectl(UPGRADED, "rollout", "status", "deploy/hanse-agent", "-n", "hanse")
    # A new coordinator restarts the wait, so another deadline shows that it has written the status.
    deadlines = (None, of_cluster(before, OLDER)["awaitedUntil"])
    after = await_service(
        clusters,
        lambda status: (
            of_cluster(status, OLDER).get("awaitedUntil") not in deadlines
            and of_cluster(status, UPGRADED)["state"] == "Serving"
        ),
    )
    assert (after["versions"], after["accepted"]["version"]) == (open_ballot, "1")

    clusters.kubectl(OLDER, "scale", "deploy/hanse-agent", "-n", "hanse", "--replicas=1")
    versions.await_status(clusters, "Serving", "1-2", EDGES)
    await_service(clusters, lambda status: status["accepted"]["version"] == "1-2")


def test_a_bad_night_serves_nowhere_even_after_a_restart_and_a_recreation(clusters: Clusters) -> None:
    export_data(clusters, step=-5, drift=-100)
    run_night(clusters, 3, "1-2")
    await_rejections(clusters)
    assert versions.read_service(clusters)["offered"]["version"] == BAD_VERSION

    clusters.kubectl(HUB, "delete", "modelservice", NAME, "-n", NAMESPACE)
    clusters.kubectl(HUB, "rollout", "restart", "deploy/hanse-coordinator", "-n", "hanse-system")
    clusters.kubectl(HUB, "rollout", "status", "deploy/hanse-coordinator", "-n", "hanse-system")
    for edge in EDGES:
        eventually(
            lambda edge=edge: versions.AT_EDGE not in clusters.kubectl(edge, "get", "pvc", "-n", "hanse"),
            f"{edge} to delete its models",
        )
    clusters.apply(HUB, packaged_app.resource("ModelService", NAME, nightly_app.SERVICE))
    await_service(
        clusters, lambda status: [entry.get("version") for entry in status.get("clusters", ())] == ["1-2"] * 2
    )
    await_rejections(clusters)


def test_a_good_night_serves_everywhere(clusters: Clusters) -> None:
    for place in PLACES:
        versions.start_requests(clusters, place)
    versions.await_answer(clusters, "1-2 2.0", *PLACES)
    export_data(clusters, step=1, drift=100)
    run_night(clusters, 4, "1-2")
    versions.await_answer(clusters, "1-4 3.0", *PLACES)
    versions.await_status(clusters, "Serving", "1-4", EDGES)
    versions.check_no_failure(clusters, *PLACES)
    events = clusters.kubectl(HUB, "events", "-n", NAMESPACE, "--for", f"modelservice/{NAME}")
    assert "Version 1-4 " in events and f"Version {BAD_VERSION} " not in events
