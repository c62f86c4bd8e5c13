"""A version gives the same answer everywhere: after an upgrade, at a late edge, and at one that is offline.

The tests are the steps of one story, on a federation that begins with the version before.
"""

from __future__ import annotations

import asyncio
import base64
import json
import os
import re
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
from tests.cluster.federation import packaged_app, trainings
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, eventually, of_cluster
from tests.cluster.federation.versioned_services import (
    INSTALL,
    NAME,
    PYPROJECT,
    SERVER_APP,
    await_answer,
    await_status,
    check_no_failure,
    read_answers,
    read_service,
    start_requests,
)
from tests.fakes import earlier_releases

pytestmark = [pytest.mark.cluster, pytest.mark.full]
FIRST, SECOND, LATE = EDGES = ("aalborg", "bremen", "calais")
CERTIFICATE_SECONDS = 120
CLIENT_APP = """
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()
OFFSET = 0


@app.train()
def train(message, context):
    arrays = {name: Array(array.numpy() + 1) for name, array in message.content["arrays"].items()}
    metrics = MetricRecord({"num-examples": 1})
    return Message(RecordDict({"arrays": ArrayRecord(arrays), "metrics": metrics}), reply_to=message)


def predict(weights, run_config):
    return float(weights[-1]) * run_config["scale"] + OFFSET


@app.evaluate()
def evaluate(message, context):
    score = predict(message.content["arrays"]["weights"].numpy(), context.run_config)
    metrics = MetricRecord({"score": score, "num-examples": 1})
    return Message(RecordDict({"metrics": metrics}), reply_to=message)


def load(arrays, run_config):
    return lambda inputs: {"y": inputs["x"] * predict(arrays["weights"], run_config)}
"""
"""A model answers, and scores, rounds * scale + OFFSET."""


@pytest.fixture(scope="module")
def clusters(machine: choose.Machine, kubectl: Path, tmp_path_factory) -> Iterator[Clusters]:
    name = f"versions-{cluster.CHECKOUT}"
    lab = choose.lab(name)
    source = earlier_releases.checkout(earlier_releases.PREVIOUS, tmp_path_factory.mktemp("earlier"))
    try:
        lab.down(cluster.print_step)
        lab.up(interface.LabSpec(name, EDGES, cluster.MINOR), cluster.print_step)
        labs.raise_processor_share(layout.cgroup_root(name))
        command = [sys.executable, "-c", INSTALL, name, FIRST, SECOND]
        subprocess.run(command, cwd=source, env=os.environ | {"PYTHONPATH": str(source)}, check=True)
        yield Clusters(lab, kubectl, EDGES, federation.Federation(lab, print).hub_address)
    finally:
        lab.down(cluster.print_step)


def offer(clusters: Clusters, edge: str) -> None:
    clusters.offer(edge, NAME, rules=[{"name": "all", "datasets": [NAME], "serve": "Allow"}])


def train_again(clusters: Clusters, *, rounds: int, scale: float, offset: int) -> None:
    app = trainings.packed(CLIENT_APP.replace("OFFSET = 0", f"OFFSET = {offset}"), SERVER_APP, PYPROJECT)
    content = json.dumps({"binaryData": {"app.fab": base64.b64encode(app).decode()}})
    clusters.kubectl(HUB, "patch", "configmap", f"{NAME}-app", "-n", NAMESPACE, "-p", content)
    clusters.change(NAME, {"spec": {"app": {"runConfig": {"rounds": rounds, "scale": scale}}}})


def pin(clusters: Clusters, version: str | None) -> None:
    change = json.dumps({"spec": {"model": {"version": version}}})
    clusters.kubectl(HUB, "patch", "modelservice", NAME, "-n", NAMESPACE, "--type=merge", "-p", change)


def test_an_upgrade_keeps_the_served_version_and_loses_no_request(clusters: Clusters) -> None:
    offer(clusters, FIRST)
    app = {"client_app": CLIENT_APP, "server_app": SERVER_APP, "pyproject": PYPROJECT}
    clusters.train(
        NAME, rounds=2, clusters={"minimum": 1}, retrainPolicy="OnChange", model={"keepRounds": 9}, **app
    )
    spec = {"model": {"training": NAME}, "clusters": {}, "rollout": {"metric": "score", "mode": "Max"}}
    spec |= {"allowedNamespaces": ["ward"], "resources": {"requests": {"cpu": "50m"}}}
    clusters.apply(HUB, packaged_app.resource("ModelService", NAME, spec))
    await_status(clusters, "Serving", "2", (FIRST,))
    train_again(clusters, rounds=3, scale=0.25, offset=0)
    await_status(clusters, "KeptOlderVersion", "2", (FIRST,))
    offer(clusters, SECOND)
    await_status(clusters, "KeptOlderVersion", "2", (FIRST, SECOND))
    for place in (HUB, FIRST, SECOND):
        start_requests(clusters, place)
    await_answer(clusters, "2 2.0", HUB, FIRST, SECOND)

    clusters.lab.load([images.together(images.build(engine.TARGETS, print))], (HUB, *EDGES))
    installer = federation.Federation(clusters.lab, print)
    asyncio.run(installer.install_hub())
    for edge in (FIRST, SECOND):
        trainings.hanse("join", "--apply", kubeconfig=clusters.lab.kubeconfig(edge))
    asyncio.run(installer.renew([FIRST, SECOND]))
    await_answer(clusters, "2 2.0", HUB, FIRST, SECOND)
    await_status(clusters, "KeptOlderVersion", "2", (FIRST, SECOND))
    check_no_failure(clusters, HUB, FIRST, SECOND)


def test_a_late_edge_gets_the_accepted_version_with_its_own_code(clusters: Clusters) -> None:
    train_again(clusters, rounds=1, scale=3, offset=10)  # with this code, version 2 would score higher
    await_status(clusters, "Serving", "1", (FIRST, SECOND))
    train_again(clusters, rounds=4, scale=0.5, offset=5)
    await_status(clusters, "KeptOlderVersion", "1", (FIRST, SECOND))

    coordinator = ("hanse-coordinator", "-n", "hanse-system")
    stored = json.loads(clusters.kubectl(HUB, "get", "configmap", *coordinator, "-o=json"))
    settings = json.loads(stored["data"]["config.json"])
    settings["certificate_lifetimes"] = {"cluster_seconds": CERTIFICATE_SECONDS}
    change = json.dumps({"data": {"config.json": json.dumps(settings)}})
    clusters.kubectl(HUB, "patch", "configmap", *coordinator, "-p", change)
    for verb in ("restart", "status"):
        clusters.kubectl(HUB, "rollout", verb, "deployment", *coordinator)
    asyncio.run(federation.Federation(clusters.lab, print).join(LATE))
    offer(clusters, LATE)
    await_status(clusters, "KeptOlderVersion", "1", EDGES)
    start_requests(clusters, LATE)
    await_answer(clusters, "1 13.0", HUB, *EDGES)
    check_no_failure(clusters, HUB, *EDGES)


def test_an_edge_answers_beyond_the_life_of_its_certificate(clusters: Clusters) -> None:
    def has_expired() -> bool:
        log = clusters.kubectl(LATE, "logs", "deployment/hanse-agent", "-n", "hanse", check=False)
        return "membership lapsed" in log

    clusters.lab.cut(LATE)
    eventually(has_expired, "the end of the certificate")
    clusters.kubectl(LATE, "delete", "pods", "-n", "hanse", "-l", "app.kubernetes.io/component=agent")
    eventually(has_expired, "the next agent")
    assert "said that version 1 answers" in of_cluster(read_service(clusters), LATE)["message"]
    check_no_failure(clusters, LATE)

    clusters.kubectl(LATE, "delete", "pods", "-n", "hanse", "--all")  # as the loss of its node does
    await_answer(clusters, "1 13.0", LATE)
    clusters.offer(LATE, NAME)  # without `serve: Allow`
    eventually(lambda: read_answers(clusters, LATE)[-1].startswith("failed"), "the owner's stop")
    offer(clusters, LATE)
    await_answer(clusters, "1 13.0", LATE)
    clusters.lab.restore(LATE)
    await_status(clusters, "KeptOlderVersion", "1", EDGES)


def test_a_pin_passes_a_full_quota_by_the_advised_step(clusters: Clusters) -> None:
    metadata, spec = {"name": "one-server", "namespace": NAMESPACE}, {"hard": {"requests.cpu": "50m"}}
    pin(clusters, "3")
    await_answer(clusters, "3 0.75", HUB, *EDGES)
    await_status(clusters, "Serving", "3", EDGES)
    clusters.apply(HUB, {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": metadata, "spec": spec})
    eventually(lambda: clusters.get(HUB, "resourcequotas", NAMESPACE)[0].get("status"), "the quota")
    pin(clusters, None)
    step = eventually(
        lambda: re.search(r"`kubectl (delete .*?)`", str(read_service(clusters)["conditions"])),
        "the next step",
    )
    assert read_service(clusters)["hubVersion"] == "3"
    clusters.kubectl(HUB, *step[1].split())
    await_answer(clusters, "1 13.0", HUB, *EDGES)
