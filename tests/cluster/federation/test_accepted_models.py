"""A model of several MB goes through secure aggregation, a withdrawal and a retry into service."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator

import pytest

from hanse.simulation.clusters import federation
from tests.cluster.conftest import print_step
from tests.cluster.federation import packaged_app, trainings
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, condition, eventually
from tests.process import federations, masked

pytestmark = [pytest.mark.cluster, pytest.mark.full]

NAME = "accepted"
AT_EDGE = f"model-{NAMESPACE}-{NAME}"
PATIENTS = ["1"] * 20
WITHDRAWN = "62"
GOOD_VERSION = "3"
GOOD_ANSWER = (60 + 62) / 61 + 1 + 1
"""Each round adds the mean of all rows. Only the first one has the patient who withdraws."""

PYPROJECT = federations.PYPROJECT + 'step = 1.0\n\n[tool.hanse]\npredictor = "tiny.client_app:load"\n'
SERVER_APP = federations.SERVER_APP.replace("(4, 3)", "1_000_000")
CLIENT_APP = f"""
import pathlib
import threading

import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()


@app.train()
def train(message, context):
    rows = [float(row) for row in pathlib.Path("/data/rows.csv").read_text().split()]
    if message.content["config"]["server-round"] == 2 and {WITHDRAWN} in rows:
        threading.Event().wait()
    change = np.float32(context.run_config["step"] * np.mean(rows))
    arrays = {{name: Array(array.numpy() + change) for name, array in message.content["arrays"].items()}}
    metrics = MetricRecord({{"num-examples": len(rows)}})
    return Message(RecordDict({{"arrays": ArrayRecord(arrays), "metrics": metrics}}), reply_to=message)


@app.evaluate()
def evaluate(message, context):
    score = float(message.content["arrays"]["weights"].numpy().mean())
    metrics = MetricRecord({{"score": score, "num-examples": 20}})
    return Message(RecordDict({{"metrics": metrics}}), reply_to=message)


def load(arrays):
    return lambda inputs: {{"y": inputs["x"] * float(arrays["weights"][-1])}}
"""
ASK = f"""
import json, urllib.request
body = json.dumps({{"inputs": [{{"name": "x", "shape": [1], "datatype": "FP64", "data": [1]}}]}})
print(urllib.request.urlopen("http://127.0.0.1:8080/v2/models/{NAME}/infer", body.encode()).read().decode())
"""


def declare(clusters: Clusters, edge: str, rows: list[str]) -> None:
    rule = masked.RULE | {"datasets": [NAME], "serve": "Allow"}
    clusters.offer(edge, NAME, files={"rows.csv": "\n".join(rows)}, rules=[rule])
    count = json.dumps({"spec": {"declare": {"examples": len(rows)}}})
    clusters.kubectl(edge, "patch", "edgedataset", NAME, "-n", "hanse", "--type=merge", "-p", count)


def introduce_gates(clusters: Clusters) -> None:
    keys = {
        edge: asyncio.run(federation.Federation(clusters.lab, print).gate_key(edge))
        for edge in clusters.edges
    }
    metadata = {"name": "hanse-known-members", "namespace": "hanse"}
    for edge in clusters.edges:
        others = {other: key for other, key in keys.items() if other != edge}
        clusters.apply(edge, {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": others})


def read_service(clusters: Clusters) -> dict:
    text = clusters.kubectl(HUB, "get", "modelservice", NAME, "-n", NAMESPACE, "-o", "json")
    return json.loads(text).get("status") or {}


def await_good_answers(clusters: Clusters, reason: str) -> None:
    def is_settled() -> bool:
        status = read_service(clusters)
        versions = [entry.get("version") for entry in status.get("clusters", ())]
        assert set(versions) <= {GOOD_VERSION, None}, status
        has_reason = condition(status, "Ready").get("reason") == reason
        return has_reason and versions == [GOOD_VERSION] * len(clusters.edges)

    eventually(is_settled, lambda: f"{reason}: {read_service(clusters)}")
    for edge in clusters.edges:
        text = clusters.kubectl(edge, "exec", f"deploy/{AT_EDGE}", "-n", "hanse", "--", "python3", "-c", ASK)
        assert json.loads(text)["outputs"][0]["data"] == [pytest.approx(GOOD_ANSWER, abs=1e-3)], edge
    print_step(NAME, f"all edges answer, {reason}")


@pytest.fixture(autouse=True)
def _clean_up(clusters: Clusters) -> Iterator[None]:
    yield
    clusters.allow_deletion(NAME, "-n", NAMESPACE)
    clusters.kubectl(HUB, "delete", "modelservice,ft", NAME, "-n", NAMESPACE, "--ignore-not-found")
    for edge in clusters.edges:
        clusters.kubectl(edge, "delete", "edgedataset,edgepolicy", NAME, "-n", "hanse", "--ignore-not-found")
        clusters.kubectl(edge, "delete", "cm", "hanse-known-members", "-n", "hanse", "--ignore-not-found")


def train_with_a_withdrawal(clusters: Clusters, hospital: str) -> None:
    for edge in clusters.edges:
        declare(clusters, edge, [*PATIENTS, WITHDRAWN] if edge == hospital else PATIENTS)
    introduce_gates(clusters)
    clusters.train(
        NAME,
        rounds=3,
        client_app=CLIENT_APP,
        server_app=SERVER_APP,
        pyproject=PYPROJECT,
        run_config={"fraction-evaluate": 0.0},  # so only the edges can reject a model
        privacy=masked.PRIVACY,
        round={"deadlineSeconds": 900},
        retrainPolicy="OnChange",
    )
    clusters.in_round(NAME, 2)
    declare(clusters, hospital, [*PATIENTS[1:], "a-slip-of-the-pen"])
    status = clusters.ended(NAME)
    assert status["phase"] == "Failed" and "retry" in str(status["conditions"]), status
    print_step(NAME, condition(status, "Failed")["message"])

    declare(clusters, hospital, PATIENTS)
    trainings.hanse("trainings", "retry", f"{NAMESPACE}/{NAME}", kubeconfig=clusters.lab.kubeconfig(HUB))
    ended_at = status["completedAt"]
    status = clusters.until(NAME, lambda now: trainings.over(now) and now["completedAt"] != ended_at)
    assert status["phase"] == "Completed", status


def test_only_the_accepted_model_answers_after_a_withdrawal_and_a_retry(clusters: Clusters) -> None:
    hospital = clusters.edges[0]

    def read_uids() -> str:
        objects = (f"service/{AT_EDGE}", f"pvc/{AT_EDGE}-models")
        return clusters.kubectl(
            hospital, "get", *objects, "-n", "hanse", "-o=jsonpath={.items[*].metadata.uid}"
        )

    def offers_dataset() -> bool:
        return NAME in clusters.kubectl(HUB, "get", "edgecluster", hospital, "-o=jsonpath={.status.datasets}")

    with clusters.logs_after_a_failure():
        train_with_a_withdrawal(clusters, hospital)
        rollout = {"metric": "score", "mode": "Max"}
        spec = {"model": {"training": NAME}, "hub": False, "clusters": {}, "rollout": rollout}
        clusters.apply(HUB, packaged_app.resource("ModelService", NAME, spec))
        await_good_answers(clusters, "Serving")

        clusters.change(NAME, {"spec": {"app": {"runConfig": {"step": -1.0, "rounds": 1}}}})
        await_good_answers(clusters, "KeptOlderVersion")

        uids = read_uids()
        clusters.kubectl(hospital, "delete", "edgedataset", NAME, "-n", "hanse")
        eventually(lambda: not offers_dataset(), "the hub to miss the dataset")
        declare(clusters, hospital, PATIENTS)
        eventually(offers_dataset, "the dataset's return")
        await_good_answers(clusters, "KeptOlderVersion")
        assert read_uids() == uids

        # Without its stored models, the hospital is like one that joins now.
        clusters.kubectl(hospital, "delete", "pvc", f"{AT_EDGE}-models", "-n", "hanse", "--wait=false")
        eventually(
            lambda: "version" not in trainings.of_cluster(read_service(clusters), hospital), "no model"
        )
        await_good_answers(clusters, "KeptOlderVersion")


def test_servers_that_fill_a_quota_do_not_block_their_source(clusters: Clusters) -> None:
    name, namespace = "crowded", "crowded"

    def apply(kind: str, api_version: str, spec: dict) -> None:
        metadata = {"name": name, "namespace": namespace}
        clusters.apply(HUB, {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec})

    def has_servers(count: int) -> bool:
        """Whether so many pods answer, and the source has none."""
        pods = clusters.get(HUB, "pods", namespace, "-l", "hanse.dev/model-service")
        ready = [pod for pod in pods if condition(pod["status"], "Ready").get("status") == "True"]
        return len(ready) >= count and not any(pod["metadata"]["name"].startswith("source") for pod in pods)

    def names_quota() -> bool:
        return "quota" in str(clusters.get(HUB, "modelservices", namespace))

    def describe() -> str:
        return clusters.kubectl(HUB, "get", "pods,deploy,events", "-n", namespace)

    clusters.offer(clusters.edges[0], NAME, files={"rows.csv": "1"})
    app = {"client_app": CLIENT_APP, "server_app": SERVER_APP, "pyproject": PYPROJECT}
    clusters.train(name, rounds=1, namespace=namespace, dataset=NAME, clusters={"minimum": 1}, **app)
    try:
        assert clusters.ended(name, namespace)["phase"] == "Completed"
        apply("ResourceQuota", "v1", {"hard": {"requests.cpu": "150m"}})
        spec = {"replicas": {"minimum": 3}, "resources": {"requests": {"cpu": "50m"}}}
        apply("ModelService", federations.API, {"model": {"training": name}, **spec})
        eventually(lambda: has_servers(3), describe)

        apply("ResourceQuota", "v1", {"hard": {"pods": "3"}})
        while True:
            clusters.kubectl(HUB, "delete", "pods", "-n", namespace, "--all")
            eventually(lambda: has_servers(2), describe)
            # Kubernetes recounts a quota from a cache, so it may admit the source as a fourth pod.
            eventually(lambda: names_quota() or has_servers(3), describe)
            if names_quota():
                break
        apply("ResourceQuota", "v1", {"hard": {"pods": "4"}})
        eventually(lambda: has_servers(3), describe)
    finally:
        clusters.kubectl(HUB, "delete", "namespace", namespace, "--wait=false")
