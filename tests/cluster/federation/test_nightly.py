"""The example CronJob retrains through drift, a bad model, a re-created service and a failed run.

The tests are the steps of one story, on a federation in which one edge runs the version before.
"""

from __future__ import annotations

import asyncio
import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from hanse.installation.distribution import images
from hanse.simulation.clusters import engine, federation
from hanse.simulation.lab import choose, interface
from hanse.simulation.lab.bare import layout
from tests.cluster import conftest as cluster
from tests.cluster import labs
from tests.cluster.federation import packaged_app
from tests.cluster.federation import versioned_services as versions
from tests.cluster.federation.nightly_app import CLIENT_APP, CURRENT, EDGES, OLDER, SERVICE
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, eventually, of_cluster
from tests.cluster.federation.versioned_services import NAME
from tests.fakes import earlier_releases

pytestmark = [pytest.mark.cluster, pytest.mark.full]
PLACES = (HUB, *EDGES)
CRON_JOB = Path(__file__).resolve().parents[3] / "manifests/gitops/jobs/retrain-weekly.yaml"

JOIN = """
import asyncio, sys
from hanse.simulation.clusters.engine import choose, images  # their own paths differ between releases
from hanse.simulation.clusters import engine, federation
lab, edge = choose.lab(sys.argv[1]), sys.argv[2]
lab.load([images.together(images.build(engine.TARGETS, print))], [edge])
asyncio.run(federation.Federation(lab, print).join(edge))
"""


@pytest.fixture(scope="module")
def clusters(machine: choose.Machine, kubectl: Path, tmp_path_factory) -> Iterator[Clusters]:
    name = f"nightly-{cluster.CHECKOUT}"
    lab = choose.lab(name)
    source = earlier_releases.checkout(earlier_releases.PREVIOUS, tmp_path_factory.mktemp("earlier"))
    try:
        lab.down(cluster.print_step)
        lab.up(interface.LabSpec(name, EDGES, cluster.MINOR), cluster.print_step)
        labs.raise_processor_share(layout.cgroup_root(name))
        lab.load([images.together(images.build(engine.TARGETS, print))], (HUB, CURRENT))
        installer = federation.Federation(lab, print)
        asyncio.run(installer.install_hub())
        asyncio.run(installer.join(CURRENT))
        command = [sys.executable, "-c", JOIN, name, OLDER]
        subprocess.run(command, cwd=source, env=os.environ | {"PYTHONPATH": str(source)}, check=True)
        yield Clusters(lab, kubectl, EDGES, installer.hub_address)
    finally:
        lab.down(cluster.print_step)


def export_data(clusters: Clusters, *, drift: int = 100, step: int = 1, fails: bool = False) -> None:
    files = {"night.json": json.dumps({"drift": drift, "step": step, "fails": fails})}
    for edge in EDGES:
        clusters.offer(edge, NAME, files=files, rules=[{"name": "all", "datasets": [NAME], "serve": "Allow"}])


def install_cron_job(clusters: Clusters) -> None:
    """Apply the example with this test's names. It is due each minute, and suspended between two nights."""
    text = CRON_JOB.read_text().replace("cardiology", NAMESPACE)
    *others, cron_job = yaml.safe_load_all(re.sub("hospitals|heart-risk", NAME, text))
    cron_job["spec"] |= {"schedule": "* * * * *", "suspend": True}
    (container,) = cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"]
    container["image"] = f"localhost/{container['image']}"
    clusters.apply(HUB, *others, cron_job)


def run_night(clusters: Clusters, run: int, phase: str = "Completed") -> str:
    """Let the CronJob start this run, wait for its end, and return what the Jobs have printed."""

    def suspend(is_suspended: bool) -> None:
        change = json.dumps({"spec": {"suspend": is_suspended}})
        clusters.kubectl(HUB, "patch", "cronjob", f"retrain-{NAME}", "-n", NAMESPACE, "-p", change)

    suspend(False)
    clusters.until(NAME, lambda status: status.get("run", {}).get("number") == run)
    suspend(True)
    assert clusters.ended(NAME)["phase"] == phase
    jobs = [job["metadata"]["name"] for job in clusters.get(HUB, "jobs", NAMESPACE)]
    logs = [("logs", f"job/{job}", "-n", NAMESPACE) for job in jobs if job.startswith("retrain-")]
    return "".join(clusters.kubectl(HUB, *arguments, check=False) for arguments in logs)


def await_rejection(clusters: Clusters, version: str) -> None:
    def is_rejected() -> bool:
        entry = of_cluster(versions.read_service(clusters), CURRENT)
        return entry.get("verdicts") == {f"{NAME}.{version}": "Rejected"}

    eventually(is_rejected, lambda: str(versions.read_service(clusters)))


def test_a_better_version_takes_over_although_its_stored_metric_is_worse(clusters: Clusters) -> None:
    export_data(clusters, drift=0)
    app = {"client_app": CLIENT_APP, "server_app": versions.SERVER_APP, "pyproject": versions.PYPROJECT}
    clusters.train(NAME, rounds=2, retrainPolicy="OnChange", model={"keepRounds": 1}, **app)
    clusters.apply(HUB, packaged_app.resource("ModelService", NAME, SERVICE))
    install_cron_job(clusters)
    versions.await_status(clusters, "Serving", "2", EDGES)
    for place in PLACES:
        versions.start_requests(clusters, place)
    versions.await_answer(clusters, "2 2.0", *PLACES)

    export_data(clusters)
    assert "starts run 2 from version 2, which" in run_night(clusters, 2)
    versions.await_answer(clusters, "2-2 4.0", *PLACES)


def test_a_bad_version_serves_nowhere_even_after_a_recreation(clusters: Clusters) -> None:
    export_data(clusters, step=-5)
    run_night(clusters, 3)
    await_rejection(clusters, "2-3")
    versions.await_status(clusters, "KeptOlderVersion", "2-2", EDGES)
    versions.check_no_failure(clusters, *PLACES)

    clusters.kubectl(HUB, "delete", "modelservice", NAME, "-n", NAMESPACE)
    for place in PLACES:
        clusters.kubectl(place, "delete", "pod", "ask", "-n", "ward", "--grace-period=1")
    clusters.apply(HUB, packaged_app.resource("ModelService", NAME, SERVICE))
    versions.await_status(clusters, "KeptOlderVersion", "2-2", EDGES)
    for place in PLACES:
        versions.start_requests(clusters, place)
    await_rejection(clusters, "2-3")
    versions.await_answer(clusters, "2-2 4.0", *PLACES)
    assert "Version 2-3 " not in clusters.kubectl(
        HUB, "events", "-n", NAMESPACE, "--for", f"modelservice/{NAME}"
    )


def test_the_night_after_a_failed_run_continues_from_the_accepted_version(clusters: Clusters) -> None:
    export_data(clusters, fails=True)
    run_night(clusters, 4, "Failed")
    export_data(clusters)
    assert re.search("starts run 5 from version 2-2,.* the failed run 4", run_night(clusters, 5))
    versions.await_answer(clusters, "2-4 6.0", *PLACES)


def test_a_baseline_with_other_code_is_compared_without_another_download(clusters: Clusters) -> None:
    def list_evaluations_without_weights() -> list[dict]:
        trainings = clusters.get(HUB, "ft", NAMESPACE)
        return [training for training in trainings if "from" not in training["spec"]["model"]]

    clusters.change(NAME, {"spec": {"app": {"runConfig": {"scale": 2.0}}}})
    eventually(list_evaluations_without_weights, "the baseline's evaluation")
    versions.await_answer(clusters, "2-5 12.0", *PLACES)
    versions.await_status(clusters, "Serving", "2-5", EDGES)
    versions.check_no_failure(clusters, *PLACES)
