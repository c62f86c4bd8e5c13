"""What happens to an edge in years: to its storage, its name and the address of its hub.

Most of the time goes into waiting for Kubernetes. So two edges live through their steps at the same time, and
each test waits for the outcome of its step. `test_years` drains and loses nodes that share their storage.
"""

from __future__ import annotations

import concurrent.futures
import dataclasses
import json
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from hanse.simulation.lab import choose
from hanse.simulation.lab.bare import files, provider
from tests.cluster import conftest as cluster
from tests.cluster.federation import conftest, counting, trainings, upheavals
from tests.cluster.federation.trainings import HUB, Clusters, condition, eventually, of_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.full]

ROUNDS = 5
STEP_SECONDS = 600


@dataclasses.dataclass(frozen=True)
class Edge:
    clusters: Clusters
    name: str

    def kubectl(self, *arguments: str) -> str:
        return self.clusters.kubectl(self.name, "-n", "hanse", *arguments)

    def refusal(self, *arguments: str) -> str:
        """Return what kubectl says against a deletion; empty if it would happen."""
        try:
            self.kubectl("delete", *arguments, "--dry-run=server")
        except AssertionError as error:
            return str(error)
        return ""

    def hanse(self, *arguments: str, code: int | None = 0) -> str:
        """Return all that the command prints."""
        kubeconfig = f"--kubeconfig={self.clusters.lab.kubeconfig(self.name)}"
        argv = [sys.executable, "-m", "hanse.cli.main", *arguments, kubeconfig]
        done = subprocess.run(argv, capture_output=True, text=True, check=False)
        print(f"{self.name}$ hanse {arguments[0]}\n{done.stderr}{done.stdout[:1500]}")
        assert code in (None, done.returncode), done.stderr
        return done.stdout if "json" in arguments else done.stderr + done.stdout

    def join(self, *options: str) -> str:
        hub = self.clusters.lab.kubeconfig(HUB)
        create = ("token", "create", "--cluster", self.name, "--hub", self.clusters.door, "--approve")
        line = json.loads(trainings.hanse(*create, "-o", "json", kubeconfig=hub))["command"]
        return self.hanse(*line.split()[1:], *options)

    def finding(self, check: str) -> dict[str, Any]:
        findings = json.loads(self.hanse("doctor", "-o", "json", "--timeout", "5s", code=None))
        return dict(next(finding for finding in findings if finding["name"] == check))

    def connection(self) -> dict[str, Any]:
        text = self.clusters.kubectl(HUB, "get", "edgecluster", self.name, "-o", "json")
        return condition(json.loads(text)["status"], "Connected")

    def train(self, name: str, *held_rounds: int, deadline: int = 600) -> None:
        self.clusters.offer(self.name, name, {f"held-{number}": True for number in held_rounds})
        self.clusters.train(
            name,
            rounds=ROUNDS,
            client_app=counting.CLIENT_APP,
            clusters={"minimum": 1},
            round={"deadlineSeconds": deadline},
        )

    def until_held(self, training: str, number: int) -> None:
        client = counting.Victim(self.clusters, self.name, training)
        eventually(
            lambda: f"works on round {number} " in client.log(), lambda: str(self.clusters.status(training))
        )

    def release(self, training: str, number: int) -> None:
        self.until_held(training, number)
        self.clusters.release(training, [self.name])

    def assert_undisturbed(self, training: str) -> None:
        status = self.clusters.ended(training)
        assert status["phase"] == "Completed", condition(status, "Failed")
        assert status["model"]["sha256"] == self.clusters.ended("undisturbed")["model"]["sha256"]
        self.hanse("audit", "verify")

    def print_logs(self) -> None:
        for place in (HUB, self.name):
            print(place, self.clusters.kubectl(place, "get", "pods,pvc,events", "-A", check=False)[-5000:])
        log = ("logs", "-n", "hanse", "-l", "app.kubernetes.io/name=hanse", "--all-containers", "--tail=25")
        print(self.clusters.kubectl(self.name, *log, check=False))


def a_copy_of_the_credential_is_refused(edge: Edge) -> None:
    before = edge.connection()["lastTransitionTime"]
    edge.kubectl("create", "namespace", "copy")
    for kind_and_name in ("secret/hanse-agent-identity", "configmap/hanse-agent"):
        original = json.loads(edge.kubectl("get", kind_and_name, "-o", "json"))
        metadata = {"name": original["metadata"]["name"], "namespace": "copy"}
        edge.clusters.apply(edge.name, {**original, "metadata": metadata})
    options = ("-n", "copy", "--registry", "localhost/hanse", "--client-state", "pod", "--apply")
    assert "another agent uses the name and certificate" in edge.hanse("join", *options, code=1)
    assert edge.connection()["reason"] == "DuplicateAgent"
    assert "refuses a second agent" in edge.kubectl("logs", "deployment/hanse-agent")
    edge.kubectl("delete", "deployment", "hanse-agent", "-n", "copy")
    assert (edge.connection()["status"], edge.connection()["lastTransitionTime"]) == ("True", before)


def a_deleted_edge_cluster_returns_with_a_token(edge: Edge) -> None:
    edge.clusters.kubectl(HUB, "delete", "edgecluster", edge.name)
    agent = ("get", "pods", "-l", "app.kubernetes.io/component=agent", "-o", "json")
    eventually(lambda: "it was deleted or not restored" in edge.kubectl(*agent), "the agent's last words")
    edge.join()
    assert edge.connection()["status"] == "True"


def an_agent_is_installed_again_while_its_claims_are_being_deleted(edge: Edge) -> None:
    assert "first remove the agent" in edge.refusal("namespace", "hanse")
    assert "the audit log" in edge.refusal("pvc", "hanse-gate")
    edge.hanse("leave")
    eventually(lambda: not edge.refusal("namespace", "hanse"), "the end of the guard")
    slow = {"metadata": {"finalizers": ["example.org/slow-storage"]}}
    edge.kubectl("patch", "pvc", "hanse-gate", "--type=merge", "-p", json.dumps(slow))
    edge.kubectl("delete", "pvc", "hanse-gate", "--wait=false")
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        joining = thread.submit(edge.join)
        log = ("logs", "-n", "hanse", "deployment/hanse-agent")
        eventually(
            lambda: "still being deleted" in edge.clusters.kubectl(edge.name, *log, check=False), "the agent"
        )
        edge.kubectl("patch", "pvc", "hanse-gate", "--type=merge", "-p", '{"metadata":{"finalizers":null}}')
        assert "the audit log is on PVC hanse-gate" in joining.result()


def storage_class(name: str, provisioner: str) -> dict[str, Any]:
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": name},
        "provisioner": provisioner,
        "volumeBindingMode": "WaitForFirstConsumer",
    }


def join_repairs_an_agent_whose_claim_gets_no_volume(edge: Edge) -> None:
    """The Deployment mounts a claim of a class without a provisioner, as 0.2.0 left it on EKS."""
    edge.clusters.apply(edge.name, storage_class("gp2", "absent.csi.example.org"))
    edge.kubectl("annotate", "pvc", "hanse-gate", "hanse.dev/may-delete=true")
    claim = json.loads(edge.kubectl("get", "pvc", "hanse-gate", "-o", "json"))
    edge.kubectl("delete", "pvc", "hanse-gate", "--wait=false")
    assert "save the audit log" in edge.hanse("join", "--apply", code=2)
    edge.kubectl("delete", "pods", "-l", "app.kubernetes.io/component=agent")
    edge.kubectl("wait", "--for=delete", "pvc/hanse-gate", "--timeout=5m")
    claim["metadata"] = {key: claim["metadata"][key] for key in ("name", "namespace", "labels")}
    claim["spec"] |= {"storageClassName": "gp2", "volumeName": ""}
    edge.clusters.apply(edge.name, claim)

    printed = edge.hanse("join", "--apply", "--storage-class", "gp2")
    assert "because PVC hanse-gate has no volume" in printed
    assert "cannot be mounted" in printed and "absent.csi.example.org" in printed


def a_training_waits_while_the_node_with_the_local_disk_is_drained(edge: Edge) -> None:
    clusters = edge.clusters
    assert isinstance(clusters.lab, provider.Bare)
    second = upheavals.add_node(clusters, edge.name)
    clusters.apply(edge.name, storage_class("local", "kubernetes.io/no-provisioner"))
    on_second = {"key": "kubernetes.io/hostname", "operator": "In", "values": [second]}
    for disk in ("disk-1", "disk-2"):
        Path(f"{clusters.lab.node(edge.name).cluster.node}{files.VOLUMES}/{disk}").mkdir()
        spec = {
            "storageClassName": "local",
            "capacity": {"storage": "10Gi"},
            "accessModes": ["ReadWriteOnce"],
            "local": {"path": f"{files.VOLUMES}/{disk}"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_second]}]}},
        }
        clusters.apply(
            edge.name,
            {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": disk}, "spec": spec},
        )
    assert "the audit log is on PVC" in edge.hanse("join", "--apply", "--storage-class", "local")

    edge.train("local", 2, deadline=90)
    edge.until_held("local", 2)
    upheavals.drain(clusters, edge.name, second)
    status = clusters.until("local", lambda status: status["phase"] != "Running")
    assert (status["phase"], of_cluster(status, edge.name)["reason"]) == ("Waiting", "AgentEvicted"), status
    assert f"tied to node {second}, which is cordoned" in edge.finding("node loss")["found"]
    edge.kubectl("uncordon", second)
    edge.release("local", 2)
    edge.assert_undisturbed("local")


Step = Callable[[Edge], None]

STEPS: dict[str, tuple[Step, ...]] = {
    "bergen": (
        a_copy_of_the_credential_is_refused,
        a_deleted_edge_cluster_returns_with_a_token,
        an_agent_is_installed_again_while_its_claims_are_being_deleted,
    ),
    "tromso": (
        join_repairs_an_agent_whose_claim_gets_no_volume,
        a_training_waits_while_the_node_with_the_local_disk_is_drained,
    ),
}


def announced(step: Step, edge: Edge) -> None:
    cluster.print_step(edge.name, f"{time.strftime('%X')} {step.__name__}")
    step(edge)


@pytest.fixture(scope="module")
def clusters(machine: choose.Machine, kubectl: Path) -> Iterator[Clusters]:
    """A federation of its own, because the steps change it for good."""
    for federation in conftest.federated("lifetime", tuple(STEPS), kubectl):
        if not isinstance(federation.lab, provider.Bare):
            pytest.skip("only the bare provider has second nodes")
        yield federation


@pytest.fixture(scope="module")
def outcomes(clusters: Clusters) -> Iterator[dict[Step, concurrent.futures.Future[None]]]:
    """Start the steps. One that still waits at the end fails when the lab is gone."""
    Edge(clusters, "bergen").train("undisturbed")
    clusters.ended("undisturbed")
    threads = {name: concurrent.futures.ThreadPoolExecutor(1) for name in STEPS}
    yield {
        step: threads[name].submit(announced, step, Edge(clusters, name))
        for name, steps in STEPS.items()
        for step in steps
    }
    for thread in threads.values():
        thread.shutdown(wait=False, cancel_futures=True)


@pytest.mark.parametrize(("name", "step"), [(name, step) for name in STEPS for step in STEPS[name]])
def test_a_step(
    clusters: Clusters, outcomes: dict[Step, concurrent.futures.Future[None]], name: str, step: Step
) -> None:
    try:
        outcomes[step].result(STEP_SECONDS)
    except BaseException:
        Edge(clusters, name).print_logs()
        raise


@pytest.mark.usefixtures("outcomes")
@pytest.mark.promise("An owner follows a hub to another address with one command, and trainings resume")
def test_a_training_waits_until_the_owner_follows_the_hub(clusters: Clusters) -> None:
    edge = Edge(clusters, "bergen")
    edge.train("moved", 2, deadline=60)
    edge.until_held("moved", 2)
    upheavals.move_hub(clusters)
    # The phase changes first. The cause is named once the agent has been away for most of the deadline.
    status = clusters.until(
        "moved", lambda status: "new address" in of_cluster(status, edge.name).get("message", "")
    )
    assert status["phase"] == "Waiting", status
    assert "hanse join HOST:PORT --apply" in edge.kubectl("get", "edgedataset", "moved", "-o", "json")
    upheavals.follow_hub(clusters, edge.name)
    edge.release("moved", 2)
    edge.assert_undisturbed("moved")
