"""Teams share a hub and one edge through a real Kueue. The edge's GPUs exist only in its node's status."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from federation.api.fields import queues
from hanse.simulation.lab import choose, programs
from tests.cluster import kueue
from tests.cluster.federation import conftest, counting, private_tables, trainings
from tests.cluster.federation.trainings import HUB, Clusters, condition, eventually, of_cluster
from tests.fakes import private_data
from tests.programs import KUEUE

pytestmark = pytest.mark.full

EDGE = "zurich"
PODS_READY = '{.items[*].status.conditions[?(@.type=="PodsReady")].status}'
ONE_GPU = {"maximumRestarts": 0, "resources": {"limits": {kueue.GPU: "1"}}}


@pytest.fixture(scope="module")
def clusters(
    machine: choose.Machine, kubectl: Path, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Clusters]:
    """Kueue is installed after Hanse, whose programs do not restart."""
    programs.ensure_program(KUEUE, print)
    with contextlib.contextmanager(conftest.federated)("queues", (EDGE,), kubectl) as federation:
        kueue.install(federation, tmp_path_factory.mktemp("kueue"))
        node = federation.kubectl(EDGE, "get", "nodes", "-o", "name").strip()
        gpus = json.dumps({"status": {"capacity": {kueue.GPU: "8"}}})
        federation.kubectl(EDGE, "patch", node, "--subresource=status", "-p", gpus)
        yield federation


def train(clusters: Clusters, name: str, team: str, **fields: Any) -> None:
    fields |= {"round": {"deadlineSeconds": 1500}, "server": {"maximumRestarts": 0}}
    clusters.train(name, namespace=team, client_app=counting.CLIENT_APP, **fields)


def until_queued(clusters: Clusters, name: str, team: str, cause: str = "") -> None:
    def is_queued(status: trainings.Manifest) -> bool:
        assert not trainings.over(status), status
        running = condition(status, "Running")
        messages = running.get("message", "") + of_cluster(status, EDGE).get("message", "")
        return running.get("reason") == "WaitingForQuota" and cause in messages

    clusters.until(name, is_queued, team, every=1.0)


def until_held(clusters: Clusters, name: str, team: str) -> None:
    def is_held(status: trainings.Manifest) -> bool:
        assert not trainings.over(status), status
        return "round 2 after 1 calls" in counting.Victim(clusters, EDGE, name).log()

    clusters.until(name, is_held, team, every=1.0)


def finish(clusters: Clusters, name: str, team: str) -> str:
    """Return the digest of the training's model."""
    until_held(clusters, name, team)
    clusters.release(name)
    status = clusters.ended(name, team)
    assert status["phase"] == "Completed", status
    return str(status["model"]["sha256"])


@pytest.mark.promise("Two teams share one edge by quota, and a preempted training ends with the same model")
@pytest.mark.parametrize(
    "release", [None, {"arrays": ["*"], "replyIntervalSeconds": 1}], ids=["plain", "filtered"]
)
def test_a_team_borrows_a_gpu_until_the_other_team_needs_it(clusters: Clusters, release: Any) -> None:
    borrower, lender = (f"{role}-{'filtered' if release else 'plain'}" for role in ("borrower", "lender"))
    gpus = {"cardiology": 1, "oncology": 0}
    for team, count in gpus.items():
        clusters.apply(EDGE, *kueue.queue(team, "hanse", {kueue.GPU: count}, cohortName="clinic"))
    common = {"datasets": ["shared"]} | ({"release": release} if release else {})
    rules = [
        common | {"name": team, "trainings": [{"namespace": team}], "queue": {"name": team}} for team in gpus
    ]
    clusters.offer(EDGE, "shared", {"held-2": True}, rules=rules)
    declared = json.dumps({"spec": {"declare": {"examples": 10}}})
    clusters.kubectl(EDGE, "patch", "edgedataset", "shared", "-n", "hanse", "--type=merge", "-p", declared)

    urgent = {queues.PRIORITY_LABEL: "urgent"}
    train(clusters, borrower, "oncology", dataset="shared", client=ONE_GPU, labels=urgent)
    until_held(clusters, borrower, "oncology")
    (job,) = clusters.get(EDGE, "jobs", "hanse", "-l", f"hanse.dev/training={borrower}")
    assert queues.labels_in(job["metadata"]["labels"]) == {queues.NAME_LABEL: "oncology"}

    train(clusters, lender, "cardiology", dataset="shared", client=ONE_GPU)
    until_queued(clusters, borrower, "oncology", "" if release else f"quota for {kueue.GPU}")
    until_held(clusters, lender, "cardiology")
    assert not counting.Victim(clusters, EDGE, borrower).uid()
    assert finish(clusters, lender, "cardiology") == finish(clusters, borrower, "oncology")
    eventually(lambda: not clusters.get(EDGE, "workloads,jobs", "hanse"), "the return of all quota")


def test_an_urgent_training_preempts_an_aggregator_and_gets_its_clients_quota(clusters: Clusters) -> None:
    team = "neurology"
    clusters.kubectl(HUB, "create", "namespace", team)
    clusters.apply(HUB, *kueue.queue("default", team, {"pods": 1}))
    clusters.apply(EDGE, *kueue.queue(team, "hanse", {"pods": 1}))
    rule = {"name": team, "datasets": ["scans"], "queue": {"name": team}}
    clusters.offer(EDGE, "scans", {"held-2": True}, rules=[rule])
    train(clusters, "routine", team, dataset="scans")
    until_held(clusters, "routine", team)

    mistyped = {queues.NAME_LABEL: "defualt", queues.PRIORITY_LABEL: "urgent"}
    train(clusters, "pressing", team, dataset="scans", labels=mistyped)
    until_queued(clusters, "pressing", team, "LocalQueue defualt doesn't exist")
    clusters.kubectl(
        HUB, "label", "ft", "pressing", "-n", team, "--overwrite", f"{queues.NAME_LABEL}=default"
    )
    until_queued(clusters, "routine", team, "It was preempted.")

    def certificates() -> list[str]:
        secrets = clusters.get(HUB, "secrets", team, "-l", "hanse.dev/training=routine")
        return [secret["data"]["tls.crt"] for secret in secrets if "tls.crt" in secret["data"]]

    until_held(clusters, "pressing", team)
    before = certificates()
    assert before
    clusters.kubectl(HUB, "delete", "pods", "--all", "-n", "hanse-system")
    eventually(lambda: certificates() != before, "a certificate from the next coordinator")
    until_queued(clusters, "routine", team)
    assert finish(clusters, "pressing", team) == finish(clusters, "routine", team)


def test_the_copies_of_a_private_training_get_and_lose_their_quota_together(clusters: Clusters) -> None:
    name, team = private_tables.NAME, trainings.NAMESPACE
    selector = ("-l", f"hanse.dev/training={name}")

    def kubectl(*arguments: str) -> str:
        return clusters.kubectl(EDGE, "-n", "hanse", *arguments, check=False)

    def until_copies_work() -> list[trainings.Manifest]:
        eventually(
            lambda: len(private_data.parts_in(kubectl("logs", *selector, "--tail=-1"), call=1)) == 2,
            lambda: f"two copies of {clusters.status(name)}: {kubectl('get', 'pods')}",
        )
        return clusters.get(EDGE, "pods", "hanse", *selector, "--field-selector=status.phase=Running")

    clusters.apply(EDGE, *kueue.queue(name, "hanse", {"pods": 1}))
    private_tables.declare(clusters, name, private_tables.TABLE | {"until": "/tmp/let-go"})
    patch = [{"op": "add", "path": "/spec/rules/0/queue", "value": {"name": name}}]
    assert kubectl("patch", "edgepolicy", name, "--type=json", "-p", json.dumps(patch))
    private_tables.train(clusters, name)
    until_queued(clusters, name, team, "quota for pods")
    assert not kubectl("get", "pods", *selector)

    clusters.apply(EDGE, *kueue.queue(name, "hanse", {"pods": 2}))
    assert [pod["spec"]["nodeSelector"] for pod in until_copies_work()] == [kueue.NODE_LABELS] * 2
    eventually(
        lambda: kubectl("get", "workloads", "-o", f"jsonpath={PODS_READY}") == "True",
        lambda: f"the condition without which Kueue evicts it: {kubectl('describe', 'workloads')}",
    )

    rule = {"name": "first", "datasets": ["first"], "queue": {"name": name, "priorityClass": "urgent"}}
    clusters.offer(EDGE, "first", {"held-2": True}, rules=[rule])
    train(clusters, "first", team)
    until_queued(clusters, name, team)
    eventually(lambda: not kubectl("get", "pods", *selector), "the end of both copies")
    finish(clusters, "first", team)
    for pod in until_copies_work():
        kubectl("exec", pod["metadata"]["name"], "--", "python3", "-c", "open('/tmp/let-go', 'x')")
    assert clusters.ended(name)["phase"] == "Completed"
    eventually(lambda: not clusters.get(EDGE, "workloads,jobs", "hanse"), "the return of all quota")
