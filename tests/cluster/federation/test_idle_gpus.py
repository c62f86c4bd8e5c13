"""Two trainings take turns on one stand-in for a GPU at each edge, one of which is slow."""

import json

import pytest
import safetensors.numpy

from tests.cluster.federation import killing, trainings
from tests.cluster.federation.trainings import HUB, NAMESPACE, eventually
from tests.fakes import idling_app

pytestmark = [pytest.mark.cluster, pytest.mark.full]

DEVICE, ROUNDS = "example.org/gpu", 2
CLIENT = {"stopAfterIdleSeconds": 1, "resources": {"limits": {DEVICE: "1"}}}


def add_device(clusters, edge) -> None:
    node = clusters.kubectl(edge, "get", "nodes", "-o", "name").split()[0]
    patch = json.dumps({"status": {"capacity": {DEVICE: "1"}, "allocatable": {DEVICE: "1"}}})
    clusters.kubectl(edge, "patch", node, "--subresource=status", "-p", patch)


def start(clusters, name, slow_config, **spec) -> None:
    rules = [{"name": "shared-gpu", "datasets": [name], "limits": {"idleSeconds": 60}}]
    for edge, node_config in zip(clusters.edges, ({}, slow_config, {}), strict=True):
        clusters.offer(edge, name, node_config, rules=rules)
        declared = json.dumps({"spec": {"declare": {"examples": 10}}})
        clusters.kubectl(edge, "patch", "edgedataset", name, "-n", "hanse", "--type=merge", "-p", declared)
    spec |= {"client": CLIENT, "clusters": {"minimum": 3}, "round": {"deadlineSeconds": 900}}
    clusters.train(name, rounds=ROUNDS, client_app=idling_app.CLIENT_APP, **spec)


def read_bias(clusters, name, directory) -> list[float]:
    status = clusters.ended(name)
    assert status["phase"] == "Completed", status
    hub = clusters.lab.kubeconfig(HUB)
    trainings.hanse("models", "fetch", f"{NAMESPACE}/{name}", "--to", directory / name, kubeconfig=hub)
    return safetensors.numpy.load_file(directory / name / "model.safetensors")["bias"].tolist()


def test_two_trainings_take_turns_and_outlast_the_coordinator(clusters, tmp_path) -> None:
    fast, slow, _ = clusters.edges  # secure aggregation needs three
    for edge in clusters.edges:
        add_device(clusters, edge)

    def is_stopped_at_fast_edge(status) -> bool:
        entry = trainings.of_cluster(status, fast)
        return entry.get("reason") == "ClientIdle" and bool(entry.get("lastUpdateAt"))

    def list_owners_messages(name) -> list[str]:
        (dataset,) = clusters.get(fast, "edgedatasets", "hanse", f"--field-selector=metadata.name={name}")
        return [client["message"] for client in dataset["status"].get("clients", ())]

    with clusters.logs_after_a_failure():
        start(clusters, "first-turn", {"held-round": 1})
        clusters.until("first-turn", is_stopped_at_fast_edge, every=2)

        # The second training gets the fast edge's GPU while the first one holds that of the slow edge.
        start(clusters, "second-turn", {}, privacy={"secureAggregation": "Required"})
        eventually(
            lambda: "stopped" in "".join(list_owners_messages("second-turn")), "the second client's stop"
        )
        assert not trainings.of_cluster(clusters.status("second-turn"), fast).get("reason")

        killing.kill_in_pod(clusters, *killing.COORDINATOR, killing.SETTINGS)
        clusters.release("first-turn", [slow])

        expected = [idling_app.compute_values(ROUNDS)[-1]] * 3
        assert read_bias(clusters, "first-turn", tmp_path) == expected
        assert read_bias(clusters, "second-turn", tmp_path) == pytest.approx(expected, abs=1e-4)
