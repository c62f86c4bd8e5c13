"""An app brings a wheel and a file, and each pod that runs it gets both."""

from __future__ import annotations

import base64
import contextlib
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from federation.api import meta
from federation.apps import bundle
from federation.apps import lock as locks
from hanse.apps import on_clusters
from tests.cluster.federation import probes, trainings
from tests.cluster.federation.packaged_app import (
    NAME,
    resource,
    write_app,
)
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, eventually
from tests.fakes import package_index, private_data, wheels
from tests.process import federations

pytestmark = pytest.mark.cluster


@pytest.fixture(scope="module")
def applied(clusters: Clusters, tmp_path_factory: pytest.TempPathFactory) -> str:
    """What `hanse apply` has said. The last edge's owner allows no packages, and publishes that."""
    *allowing, refusing = clusters.edges
    for edge in allowing:
        clusters.offer(edge, NAME, rules=[{"name": "all", "datasets": [NAME], "serve": "Allow"}])
    clusters.offer(refusing, NAME, rules=[{"name": "none", "datasets": [NAME], "packages": {"names": []}}])
    publish = json.dumps({"spec": {"publish": "Requirements"}})
    clusters.kubectl(refusing, "patch", "edgepolicy", NAME, "-n", "hanse", "--type=merge", "-p", publish)
    eventually(
        lambda: '"packageNames"' in clusters.kubectl(HUB, "get", "edgecluster", refusing, "-o", "json"),
        "the published requirements",
    )
    place = tmp_path_factory.mktemp(NAME)
    write_app(place, len(allowing))
    clusters.discard(NAME, namespace=NAMESPACE)
    with package_index.running() as index:
        index.add("brought")
        done = subprocess.run(
            [
                *(sys.executable, "-m", "hanse.cli.main", "apply", str(place), "--no-watch", "--yes"),
                *("--kubeconfig", str(clusters.lab.kubeconfig(HUB))),
            ],
            env={**os.environ, **index.variables(place / "cache")},
            capture_output=True,
            text=True,
            check=False,
        )
    assert done.returncode == 0, done.stderr
    return done.stderr


def test_an_app_trains_with_the_package_and_the_file_that_it_brings(clusters: Clusters, applied: str) -> None:
    *allowing, refusing = clusters.edges
    status = clusters.ended(NAME)
    assert status["phase"] == "Completed", status
    assert [trainings.of_cluster(status, edge)["state"] for edge in allowing] == ["Completed"] * len(allowing)
    assert trainings.of_cluster(status, refusing)["reason"] == "PackagesNotAllowed"
    assert clusters.get(refusing, "pvc", "hanse", "-l", "app.kubernetes.io/component=packages") == []
    assert (
        f"{refusing} will refuse by the published rules, which do not allow the packages brought" in applied
    )


@pytest.mark.full
def test_model_servers_at_the_hub_and_at_an_edge_get_them_too(clusters: Clusters, applied: str) -> None:
    selector = {"matchLabels": {meta.CLUSTER_LABEL: clusters.edges[0]}}
    spec = {"model": {"training": NAME}, "clusters": {"selector": selector}}
    clusters.apply(HUB, resource("ModelService", NAME, spec))

    def status() -> dict[str, Any]:
        (service,) = clusters.get(HUB, "modelservices", NAMESPACE, f"--field-selector=metadata.name={NAME}")
        return dict(service.get("status") or {})

    def answers() -> bool:
        now = status()
        return bool(now.get("replicas")) and [edge["state"] for edge in now.get("clusters", ())] == [
            "Serving"
        ]

    try:
        eventually(answers, lambda: f"both servers: {status()}")
    finally:
        clusters.kubectl(HUB, "delete", "modelservice", NAME, "-n", NAMESPACE)


@pytest.mark.full
def test_a_colleague_serves_the_model_without_the_apps_directory_and_without_an_index(
    clusters: Clusters, applied: str, tmp_path: Path
) -> None:
    clusters.ended(NAME)
    argv = [sys.executable, "-m", "hanse.cli.main", "serve", f"{NAMESPACE}/{NAME}", "--port", "0"]
    argv += ["--kubeconfig", str(clusters.lab.kubeconfig(HUB))]
    variables = {**os.environ, "XDG_CACHE_HOME": str(tmp_path), "UV_OFFLINE": "1"}
    with subprocess.Popen(argv, env=variables, stdout=subprocess.PIPE, text=True) as server:
        assert server.stdout is not None
        first_line = server.stdout.readline()
        server.terminate()
    assert "is served at" in first_line


@contextlib.contextmanager
def index_in_settings(
    clusters: Clusters, cluster: str, setting: str, name: str, content: bytes
) -> Iterator[None]:
    """Run an index with one wheel in a cluster, and name it in the settings of the hub or the agent."""
    namespace, program = ("hanse-system", "hanse-coordinator") if cluster == HUB else ("hanse", "hanse-agent")
    metadata = {"name": "index", "namespace": "default"}
    container = {
        "name": "index",
        "image": probes.image_on(clusters, cluster),
        "imagePullPolicy": "Never",
        "command": ["python3", "-m", "http.server", "-d", "/index", "8000"],
        "volumeMounts": [{"name": "wheels", "mountPath": f"/index/{name.partition('-')[0]}"}],
    }
    spec = {
        "containers": [container],
        "volumes": [{"name": "wheels", "configMap": {"name": "index"}}],
        "terminationGracePeriodSeconds": 0,
    }
    files = {name: base64.b64encode(content).decode()}
    clusters.apply(
        cluster,
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "binaryData": files},
        {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec},
    )
    of_pod = ("get", "pod", "index", "-n", "default", "-o", "jsonpath={.status.podIP}")
    ip = eventually(lambda: clusters.kubectl(cluster, *of_pod), "the address of the index")
    of_settings = ("get", "configmap", program, "-n", namespace, "-o", "json")
    settings = json.loads(json.loads(clusters.kubectl(cluster, *of_settings))["data"]["config.json"])

    def restart(indexes: list[dict[str, str]]) -> None:
        settings["kubernetes"][setting] = indexes
        patch = json.dumps({"data": {"config.json": json.dumps(settings)}})
        clusters.kubectl(cluster, "patch", "configmap", program, "-n", namespace, "-p", patch)
        clusters.kubectl(cluster, "rollout", "restart", f"deployment/{program}", "-n", namespace)
        clusters.kubectl(cluster, "rollout", "status", f"deployment/{program}", "-n", namespace)

    restart([{"url": f"http://{ip}:8000"}])
    try:
        yield
    finally:
        restart([])
        clusters.kubectl(cluster, "delete", "pod,configmap", "index", "-n", "default")


@pytest.mark.full
def test_kubectl_alone_is_enough_with_an_index_and_copies_take_the_wheel_from_a_mirror(
    clusters: Clusters, tmp_path: Path
) -> None:
    """The dataset is private, so two copies share one environment."""
    name, edge = "from-an-index", clusters.edges[0]
    package = wheels.package(tmp_path / "blobs", "indexed")
    wheel = package.wheels[0].name, (tmp_path / "blobs" / package.wheels[0].sha256).read_bytes()
    app = tmp_path / "app"
    bundle.unpack(
        trainings.packed(
            f"import indexed\n{private_data.CLIENT_APP}",
            f"import indexed\n{federations.INITIAL_ARRAYS}",
            federations.WITHOUT_SERVER_APP,
        ),
        app,
    )
    (app / locks.FILE).write_bytes(locks.dump(locks.Lock("3.11", locks.MACHINES, (package,))))
    spec = {
        "app": {"source": {"configMap": {"name": name}}},
        "dataset": name,
        "strategy": federations.strategy(1),
        "clusters": {"minimum": 1},
        "round": {"deadlineSeconds": 1500},
        "privacy": {"differentialPrivacy": {"epsilon": "3"}},
    }
    clusters.offer(
        edge, name, {"table": "$(MOUNT_PATH)/visits.csv"}, files={"visits.csv": private_data.TABLE + "99,1\n"}
    )
    privacy = {
        "recordKey": "patient",
        "parts": 2,
        "epsilon": "5",
        "replyTime": "WhenReady",
        "turnSeconds": 600,
    }
    patch = json.dumps({"spec": {"privacy": privacy, "declare": {"examples": 20}}})
    clusters.kubectl(edge, "patch", "edgedataset", name, "-n", "hanse", "--type=merge", "-p", patch)

    with (
        index_in_settings(clusters, HUB, "package_indexes", *wheel),
        index_in_settings(clusters, edge, "package_mirrors", *wheel),
    ):
        config_map = on_clusters.config_map(bundle.pack(app), name, NAMESPACE)
        clusters.apply(HUB, *on_clusters.namespace(NAMESPACE), config_map)
        clusters.apply(HUB, resource("FederatedTraining", name, spec))
        status = clusters.ended(name)

        assert status["phase"] == "Completed", status
        for cluster in (HUB, edge):
            assert clusters.kubectl(cluster, "logs", "index", "-n", "default").count(wheel[0]) == 1
        kept_logs = ("-l", f"hanse.dev/training={name},app.kubernetes.io/component=client-log")
        eventually(
            lambda: any(
                b"SEES" in base64.b64decode(secret["data"]["log"])
                for secret in clusters.get(edge, "secrets", "hanse", *kept_logs)
            ),
            "the kept log of a copy that has imported the package",
        )
