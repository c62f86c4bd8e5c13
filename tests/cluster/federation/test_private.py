"""A private dataset on a real edge: its copies as pods, and its budget over the edge's life."""

from __future__ import annotations

import json

import pytest

from federation.apps import bundle
from tests.cluster.federation import trainings
from tests.cluster.federation.private_tables import NAME, TABLE, declare, train
from tests.cluster.federation.trainings import Clusters, eventually
from tests.fakes import private_data, trainers
from tests.process import federations

pytestmark = [pytest.mark.cluster, pytest.mark.full]


@pytest.mark.promise("A dataset's budget survives its renaming, and leaving and joining")
def test_pods_see_only_their_part_and_the_budget_outlives_everything(clusters: Clusters) -> None:
    edge, renamed = clusters.edges[0], f"{NAME}-renamed"
    owner, selector = clusters.lab.kubeconfig(edge), f"hanse.dev/training={NAME}"

    def kubectl(*arguments: str) -> str:
        return clusters.kubectl(edge, "-n", "hanse", *arguments, check=False)

    def parts() -> list[list[int]]:
        return private_data.parts_in(kubectl("logs", "-l", selector, "--tail=-1"), call=1)

    def await_budget(name: str, *columns: str) -> None:
        eventually(
            lambda: tuple(kubectl("get", "edgedatasets", name).split()[-2:]) == columns,
            lambda: kubectl("get", "edgedatasets", name, "-o", "yaml"),
        )

    declare(clusters, NAME, TABLE | {"until": "/tmp/let-go"})
    await_budget(NAME, "0", "5")
    train(clusters, NAME)
    eventually(
        lambda: len(parts()) == 2, lambda: f"two copies of {clusters.status(NAME)}: {kubectl('get', 'pods')}"
    )
    assert private_data.is_division(parts())
    look = "import os; print(*sorted(os.listdir('/hanse')), *os.listdir('/data')); open('/tmp/let-go', 'x')"
    for pod in kubectl("get", "pods", "-l", selector, "-o", "name").split():
        assert (
            kubectl("exec", pod, "--", "python3", "-c", look) == "app config credentials state visits.csv\n"
        )
    status = clusters.ended(NAME)
    assert status["phase"] == "Completed"
    assert private_data.SECRET not in json.dumps(status)
    await_budget(NAME, "3", "3.68")

    kubectl("delete", "edgedataset", NAME)
    try:
        trainings.hanse("leave", kubeconfig=owner)
        assert f"name/{NAME}/" in kubectl("get", "configmap", "hanse-privacy-budgets", "-o", "yaml")
    finally:
        clusters.join(edge)
    declare(clusters, renamed, TABLE, copiesAtOnce=1)
    await_budget(renamed, "3", "3.68")
    train(clusters, renamed)
    assert clusters.ended(renamed)["phase"] == "Completed"
    train(clusters, renamed)
    clusters.until(
        renamed, lambda status: trainings.of_cluster(status, edge).get("reason") == "PrivacyBudgetExceeded"
    )
    assert "4.47" in trainings.hanse("datasets", "budget", kubeconfig=owner)
    eventually(
        lambda: "client-private" not in kubectl("get", "pvc,jobs"), "the end of the copies and their claims"
    )
    clusters.discard(NAME, renamed)


@pytest.mark.promise("A reviewed trainer runs as one pod, with the owner's limits")
def test_a_reviewed_trainer_is_one_pod_that_gets_all_persons(clusters: Clusters) -> None:
    edge, name = clusters.edges[0], "trainer"
    first_model = federations.INITIAL_ARRAYS.replace(', "bias": np.zeros(3, np.float32)', "")
    digest = bundle.digest(trainings.packed(trainers.CLIENT_APP, first_model, federations.WITHOUT_SERVER_APP))
    rule = trainers.RULE | {"datasets": [name], "apps": {"digests": [digest]}, "limits": {"memory": "1Gi"}}
    clusters.offer(edge, name, files={"visits.csv": private_data.TABLE}, rules=[rule])
    privacy = {"recordKey": "patient", "turnSeconds": 30}
    patch = json.dumps({"spec": {"privacy": privacy, "declare": {"examples": 12}}})

    def kubectl(*arguments: str) -> str:
        return clusters.kubectl(edge, "-n", "hanse", *arguments, check=False)

    kubectl("patch", "edgedataset", name, "--type=merge", "-p", patch)
    eventually(lambda: kubectl("get", "edgedatasets", name).split()[-2:] == ["0", "3"], "the budget")
    clusters.train(
        name,
        client_app=trainers.CLIENT_APP,
        server_app=first_model,
        pyproject=federations.WITHOUT_SERVER_APP,
        strategy=federations.strategy(2),
        clusters={"minimum": 1},
        client={"resources": {"requests": {"memory": "100Mi"}, "limits": {"memory": "100Mi"}}},
    )
    selector = f"hanse.dev/training={name}"
    eventually(
        lambda: "SEES 12 persons" in kubectl("logs", "-l", selector, "--tail=-1"),
        lambda: f"{clusters.status(name)} {kubectl('describe', 'pods', '-l', selector)}",
    )
    (pod,) = clusters.get(edge, "pods", "hanse", "-l", selector)
    assert pod["spec"]["containers"][0]["resources"]["limits"]["memory"] == "1Gi"
    listing = ("python3", "-c", "import os; print(*os.listdir('/data'))")
    assert kubectl("exec", pod["metadata"]["name"], "--", *listing) == ".hanse-persons.jsonl\n"
    eventually(
        lambda: "the trainer answered" in kubectl("get", "edgedatasets", name, "-o", "jsonpath={.status}"),
        lambda: kubectl("get", "edgedatasets", name, "-o", "yaml"),
    )
    assert clusters.ended(name)["phase"] == "Completed"
    eventually(lambda: kubectl("get", "edgedatasets", name).split()[-2:] == ["3", "0"], "the charges")
    clusters.discard(name)
