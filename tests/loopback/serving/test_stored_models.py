"""Models without their trainings, on a claim and in a bucket. The test plays the node."""

from __future__ import annotations

import base64
import json
import pathlib
from operator import methodcaller
from typing import Any

import pytest

from coordinator.aggregator.journal import lock
from coordinator.models import model_store
from coordinator.operator.storage import cluster_objects, finished_records
from federation.apps import bundle
from hanse.apps import on_clusters
from tests.fakes import controlplane, resources, s3, stored_models, terminal
from tests.loopback.datasets import upload_node
from tests.loopback.datasets.upload_node import NAMESPACE, Node

pytestmark = pytest.mark.controlplane

cluster, node = terminal.cluster, upload_node.node

HUB = ("--hub-namespace", NAMESPACE)
SPEC = {"app": {"source": {"configMap": {"name": "used-app"}}}, "dataset": "heart"}


@pytest.fixture
def hub(cluster: terminal.Terminal, node: Node) -> terminal.Terminal:
    labels = {"app": "coordinator"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "hanse"}]}}
    coordinator = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "hanse-coordinator", "namespace": NAMESPACE},
        "spec": {"replicas": 0, "selector": {"matchLabels": labels}, "template": template},
    }
    cluster.put(coordinator, resources.claim("hanse-models", NAMESPACE))
    return cluster


def run(hub: terminal.Terminal, *words: object, code: int = 0) -> str:
    result = hub.hanse(*map(str, words), *HUB)
    assert result.exit_code == code, (result.output, result.exception)
    return result.stdout if code == 0 else result.stderr


@pytest.mark.promise("A model can be listed, fetched and deleted after its training is gone")
def test_models_on_a_claim_outlive_their_training(
    hub: terminal.Terminal, node: Node, tmp_path: pathlib.Path
) -> None:
    name, directory = f"{NAMESPACE}/gone", node.claim / NAMESPACE / "gone"
    for version in (9, 10, 11):
        stored_models.of_hospitals(directory / str(version), version=version)
    listed = json.loads(run(hub, "models", "list", "--stored", "-n", NAMESPACE, "-o", "json"))
    assert [(model["training"], model["version"]) for model in listed] == [
        (name, v) for v in ("9", "10", "11")
    ]
    assert listed[0]["bytes"] == sum(file.stat().st_size for file in (directory / "9").iterdir())
    run(hub, "models", name, "--to", tmp_path / "fetched")
    assert (tmp_path / "fetched/card.json").read_text() == (directory / "11/card.json").read_text()
    assert "round 9" in run(hub, "models", "describe", name, "--version", "9")
    run(hub, "report", name, "--to", tmp_path / "report.html")
    assert "The training was deleted" in (tmp_path / "report.html").read_text()
    assert "it has 9, 10, 11" in run(hub, "models", name, "--version", "8", code=2)

    first_model = {"from": {"url": f"pvc://hanse-models/{name}/10"}}
    served = {"model": {"training": "gone", "version": "11", "store": "pvc://hanse-models"}}
    hub.put(
        resources.resource("FederatedTraining", "next", NAMESPACE, SPEC | {"model": first_model}, {}),
        resources.resource("ModelService", "risk", NAMESPACE, served, {}),
    )
    delete = ("models", "delete", name, "--yes", "--version")
    assert "ModelService risk needs it" in run(hub, *delete, "11", code=2)
    hub.do(methodcaller("delete", "ModelService", "risk", NAMESPACE))
    assert "training next starts from it" in run(hub, *delete, "10", code=2)
    assert f"model pvc://hanse-models/{name}/9 (" in run(
        hub, "models", "delete", name, "--version", "9", code=2
    )
    assert len(list(directory.iterdir())) == 3
    run(hub, *delete, "9")
    assert sorted(path.name for path in directory.iterdir()) == ["10", "11"]
    hub.do(lambda api: controlplane.discard_training(api, "next", NAMESPACE))

    for kind, spec, sentence in (
        ("FederatedTraining", SPEC | {"model": {"from": {"training": "gone"}}}, "training new starts from"),
        ("ModelService", {"model": {"training": "gone"}}, "ModelService new needs it"),
    ):
        hub.put(resources.resource(kind, "new", NAMESPACE, spec, {}))
        assert sentence in run(hub, *delete, "11", code=2), "it has not chosen a version yet"
        hub.do(methodcaller("delete", kind, "new", NAMESPACE))


def test_only_journals_and_apps_without_a_training_are_tidied(hub: terminal.Terminal, node: Node) -> None:
    hub.put(resources.resource("FederatedTraining", "runs", NAMESPACE, SPEC, {}))
    uid = hub.get("FederatedTraining", "runs", NAMESPACE)["metadata"]["uid"]
    for journal in (uid, "deleted", "written"):
        (node.claim / ".journals" / journal).mkdir(parents=True)
    packed = bundle.pack(stored_models.HOSPITALS / "app")
    for name, manager in (("used-app", "hanse-cli"), ("old-app", "hanse-cli"), ("git-app", "flux")):
        hub.do(methodcaller("apply", on_clusters.config_map(packed, name, NAMESPACE), field_manager=manager))
    with lock.held(node.claim / ".journals/written"):
        deleted = json.loads(run(hub, "models", "tidy", "-n", NAMESPACE, "--yes", "-o", "json"))
    assert deleted["configMaps"] == ["old-app"] and hub.get("ConfigMap", "old-app", NAMESPACE) is None
    assert {path.name for path in (node.claim / ".journals").iterdir()} == {uid, "written"}
    hub.do(lambda api: controlplane.discard_training(api, "runs", NAMESPACE))


@pytest.mark.process
def test_the_hubs_record_leads_to_a_bucket(cluster: terminal.Terminal, tmp_path: pathlib.Path) -> None:
    """The record stays after a TTL, and goes with the model."""
    source = stored_models.of_hospitals(tmp_path / "source")
    uri, record_key = (
        f"s3://{s3.BUCKET}/models/bucket/expired/20",
        finished_records.key_of("bucket", "expired"),
    )
    with s3.serve() as server:
        key = model_store.Key(server.secret())
        model_store.save(uri, {file.name: file for file in source.iterdir()}, key)
        store = {
            "store": f"s3://{s3.BUCKET}/models",
            "endpoint": server.url,
            "credentials": {"secretName": "key"},
        }
        model = {"uri": uri, "sha256": json.loads((source / "card.json").read_text())["sha256"], "round": 20}
        content = {"spec": SPEC | {"model": store}, "status": {"phase": "Completed", "model": model}}
        secret: dict[str, Any] = cluster_objects.manifest(record_key._replace(kind="Secret", name="key"))
        cluster.put(
            resources.namespace("bucket"),
            cluster_objects.manifest(record_key, "record")
            | {"data": {finished_records.KEY: json.dumps(content)}},
            secret | {"data": {name: base64.b64encode(value).decode() for name, value in key.files.items()}},
        )
        (listed,) = json.loads(run(cluster, "models", "list", "--stored", "-n", "bucket", "-o", "json"))
        assert (listed["uri"], listed["bytes"]) == (
            uri,
            sum(file.stat().st_size for file in source.iterdir()),
        )
        assert not listed["storedAt"].startswith("1970")
        run(cluster, "models", "bucket/expired", "--to", tmp_path / "fetched")
        run(cluster, "models", "delete", "bucket/expired", "--yes")
        assert cluster.get(*record_key) is None
        named = ("--store", store["store"], "--endpoint", server.url, "--secret", "key")
        assert json.loads(run(cluster, "models", "list", "-n", "bucket", *named, "-o", "json")) == []
