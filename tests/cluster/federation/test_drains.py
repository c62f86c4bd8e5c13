"""Each node of a hub and of an edge is drained, on disks that attach to one node at a time."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from hanse.simulation.lab.bare import provider
from tests.cluster import attached_disks, labs
from tests.cluster.conftest import print_step
from tests.cluster.federation import conftest, counting, packaged_app, probes, projects, upheavals
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, condition, eventually
from tests.fakes import package_index
from tests.process import federations

pytestmark = [pytest.mark.cluster, pytest.mark.full]

EDGE = "budapest"
TRAINING, SERVED, SERVICE, CALLERS = "drains", packaged_app.NAME, "echo", "callers"
NODES = ((HUB, HUB), (HUB, f"{HUB}.second"), (EDGE, EDGE), (EDGE, f"{EDGE}.second"))
ROUNDS = len(NODES) + 2
SERVERS = {HUB: (NAMESPACE, SERVICE), EDGE: ("hanse", f"model-{NAMESPACE}-{SERVICE}")}
SPEC = {"round": {"deadlineSeconds": 1800}}

ASK = """
import json, sys, time, urllib.request
body = {"inputs": [{"name": "x", "shape": [1], "datatype": "FP64", "data": [7]}]}
while True:
    try:
        print(urllib.request.urlopen(sys.argv[1], json.dumps(body).encode(), 5).read().decode())
        break
    except OSError:
        time.sleep(1)
"""


@pytest.fixture(scope="module")
def clusters(machine: object, kubectl: Path) -> Iterator[Clusters]:
    """A hub and one edge, each with two nodes. Every claim is on a disk."""
    with contextlib.closing(conftest.federated("drains", (EDGE,), kubectl, joins=False)) as steps:
        federation = next(steps)
        if not isinstance(federation.lab, provider.Bare):
            pytest.skip("only the bare provider has second nodes")
        hub, edge = (labs.Cluster(name, federation.lab.kubeconfig(name), kubectl) for name in (HUB, EDGE))
        with attached_disks.as_default(federation.lab, hub), attached_disks.as_default(federation.lab, edge):
            federation.join(EDGE)
            yield federation


def simulate(directory: Path) -> str:
    package = directory / "app/tiny"
    package.mkdir(parents=True)
    (package.parent / "pyproject.toml").write_text(federations.PYPROJECT)
    modules = {"__init__": "", "server_app": federations.SERVER_APP, "client_app": counting.CLIENT_APP}
    for name, text in modules.items():
        (package / f"{name}.py").write_text(text)
    project = projects.Project(directory, {EDGE: "1"}, SPEC, {"rounds": ROUNDS})
    project.write()
    return project.simulate()


def serve_a_model(clusters: Clusters, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Train an app that brings a package and a file. Serve it with two pods at the hub and at the edge."""
    clusters.offer(EDGE, SERVED, rules=[{"name": "all", "datasets": [SERVED], "serve": "Allow"}])
    packaged_app.write_app(directory, 1)
    with package_index.running() as index, monkeypatch.context() as patch:
        index.add("brought")
        for name, value in index.variables(directory / "cache").items():
            patch.setenv(name, value)
        projects.hanse(
            "apply", directory, "--no-watch", "--yes", "--kubeconfig", clusters.lab.kubeconfig(HUB)
        )
    assert clusters.ended(SERVED)["phase"] == "Completed"
    spec = {
        "model": {"training": SERVED},
        "replicas": {"minimum": 2},
        "resources": {"requests": {"cpu": "50m"}},
        "allowedNamespaces": [CALLERS],
        "clusters": {},
    }
    clusters.apply(HUB, packaged_app.resource("ModelService", SERVICE, spec))


def await_answer(clusters: Clusters, cluster: labs.Cluster) -> None:
    """Wait until the service has both pods, and answers a pod of another namespace."""
    namespace, name = SERVERS[cluster.name]

    def has_both_pods() -> bool:
        pods = cluster.get("pods", "-n", namespace, "-l", f"hanse.dev/model-service={name}").get("items", ())
        staying = [pod for pod in pods if "deletionTimestamp" not in pod["metadata"]]
        return [condition(pod["status"], "Ready").get("status") for pod in staying] == ["True", "True"]

    eventually(has_both_pods, lambda: f"two servers: {cluster.kubectl('describe', 'pods', '-n', namespace)}")
    address = cluster.get("service", name, "-n", namespace)["spec"]["clusterIP"]
    container = {
        "name": "caller",
        "image": probes.image_on(clusters, cluster.name),
        "command": ["python3", "-c", ASK, f"http://{address}/v2/models/{SERVICE}/infer"],
    }
    labels, spec = {"hanse.dev/asks-models": "true"}, {"restartPolicy": "Never", "containers": [container]}
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": CALLERS, "labels": labels}})
    eventually(lambda: cluster.get("serviceaccount", "default", "-n", CALLERS), "the callers' account")
    metadata = {"name": "caller", "namespace": CALLERS}
    cluster.apply({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    assert json.loads(cluster.ended(CALLERS, "caller"))["outputs"][0]["data"] == [7]
    cluster.kubectl("delete", "pod", "caller", "-n", CALLERS)


@pytest.mark.promise("No drain of a node hangs or costs a round, and a served model answers again")
def test_each_node_is_drained_while_a_training_runs_and_a_model_is_served(
    clusters: Clusters, kubectl: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    places = {name: labs.Cluster(name, clusters.lab.kubeconfig(name), kubectl) for name in (HUB, EDGE)}
    serve_a_model(clusters, tmp_path / SERVED, monkeypatch)
    expected_sha256 = simulate(tmp_path / TRAINING)
    for place in places.values():
        await_answer(clusters, place)
    print_step("drains", "the model is served")

    # A served model holds no disk, so trainings can use any node. Only the gate keeps its own.
    for name, kept in ((HUB, set()), (EDGE, {"hanse-gate"})):
        eventually(
            lambda name=name, kept=kept: attached_disks.attached_claims(places[name]) == kept,
            lambda name=name: f"free disks on {name}: {attached_disks.attached_claims(places[name])}",
        )

    held_rounds = range(2, 2 + len(NODES))
    node_config = projects.NODE_CONFIG | {f"held-{number}": True for number in held_rounds}
    clusters.offer(EDGE, TRAINING, node_config, files={"data.csv": "1"})
    clusters.train(TRAINING, rounds=ROUNDS, client_app=counting.CLIENT_APP, **SPEC)
    client = counting.Victim(clusters, EDGE, TRAINING)

    def await_round(number: int) -> None:
        work = f"works on round {number} after {number - 1} calls"
        eventually(
            lambda: client.uid() and work in client.log(),
            lambda: f"{work}: {client.log()}\n{clusters.status(TRAINING)}",
        )

    for number, (cluster, node) in zip(held_rounds, NODES, strict=True):
        await_round(number)
        print_step("drains", f"draining {node}")
        upheavals.drain(clusters, cluster, node)
        print_step("drains", f"{node} is drained")
        await_answer(clusters, places[cluster])
        await_round(number)
        client.release()
        clusters.in_round(TRAINING, number + 1)
        clusters.kubectl(cluster, "uncordon", node)

    status = clusters.ended(TRAINING)
    assert (status["phase"], status["model"]["sha256"]) == ("Completed", expected_sha256), status
