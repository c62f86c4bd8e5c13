"""One training has an edge with two ranks and devices, and an edge of the version before without either."""

from __future__ import annotations

import dataclasses
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import pytest
import safetensors.numpy

from hanse.installation.distribution import images
from hanse.simulation.clusters import federation
from hanse.simulation.lab import choose
from tests.cluster import conftest as cluster
from tests.cluster.federation import conftest, killing, trainings
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters
from tests.fakes import earlier_releases

pytestmark = [pytest.mark.cluster, pytest.mark.torch, pytest.mark.full]

NAME, LARGE, OLDER, DEVICE = "hardware", "large", "older", "example.org/accelerator"
ROUNDS, VALUES = 4, 1_000_000
CLIENTS = f"hanse.dev/training={NAME}"

SERVER_APP = f"""
import numpy as np
from flwr.app import Array, ArrayRecord
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg

app = ServerApp()

@app.main()
def main(grid, context):
    model = ArrayRecord(dict(weights=Array(np.arange({VALUES}, dtype="f4"))))
    FedAvg(fraction_evaluate=0).start(grid, model, {ROUNDS})
"""

CLIENT_APP = """
import os, time
from flwr.app import Array, ArrayRecord, ConfigRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()

@app.train()
def train(message, context):
    count = context.state.setdefault("count", ConfigRecord({"steps": 0}))
    count["steps"] += 1 + int(os.environ.get("RANK", 0))
    step = count["steps"]
    if "RANK" in os.environ:
        import torch, torch.distributed as dist
        assert os.environ["NCCL_P2P_DISABLE"] == "1"
        if not dist.is_initialized():
            dist.init_process_group("gloo")
        while message.content["config"]["server-round"] == 3 and not os.path.exists("/tmp/let-go"):
            time.sleep(0.2)
        total = torch.tensor(step)
        dist.all_reduce(total)
        step = total.item()
    arrays = ArrayRecord({"weights": Array(message.content["arrays"]["weights"].numpy() / 2 + step)})
    metrics = MetricRecord({"num-examples": 1})
    return Message(RecordDict({"arrays": arrays, "metrics": metrics}), reply_to=message)
"""

BUILD_IMAGES = """
from hanse.simulation.clusters.engine import images  # its own path differs between releases
print(images.together(images.build(["edge-agent", "client"], print)))
"""


@pytest.fixture(scope="module")
def unjoined(machine: choose.Machine, kubectl: Path) -> Iterator[Clusters]:
    yield from conftest.federated(NAME, (LARGE, OLDER), kubectl, conftest.REUSED_LAB, joins=False)


def join_older_edge(clusters: Clusters, directory: Path) -> None:
    source = earlier_releases.checkout(earlier_releases.PREVIOUS, directory)

    def run(*arguments: str) -> str:
        variables = os.environ | {"PYTHONPATH": str(source)}
        return subprocess.check_output([sys.executable, *arguments], cwd=source, env=variables, text=True)

    clusters.lab.load([Path(run("-c", BUILD_IMAGES).splitlines()[-1])], (OLDER,))
    options = ("--cluster", OLDER, "--hub", clusters.door, "--approve", "-o", "json")
    token = json.loads(trainings.hanse("token", "create", *options, kubeconfig=clusters.lab.kubeconfig(HUB)))
    run(
        *("-m", "hanse.cli.main", "join", clusters.door, "--name", OLDER, "--apply"),
        *("--token", token["token"], "--ca-hash", token["caHash"], "--registry", federation.REGISTRY),
        *("--kubeconfig", str(clusters.lab.kubeconfig(OLDER))),
    )


def join_large_edge(clusters: Clusters) -> None:
    """Its default image has torch, so that the other edge can keep its own."""
    plain, torch = images.build(
        ["client", images.WITH_TORCH[0]], lambda text: cluster.print_step("images", text)
    )
    renamed = dataclasses.replace(torch.image, reference=plain.name)
    archive = images.together([dataclasses.replace(torch, image=renamed, digest=torch.digest + plain.name)])
    clusters.lab.load([archive], (LARGE,))
    archive.unlink()
    clusters.join(LARGE)
    node = clusters.kubectl(LARGE, "get", "nodes", "-o", "name").split()[0]
    patch = json.dumps({"status": {"capacity": {DEVICE: "2"}, "allocatable": {DEVICE: "2"}}})
    clusters.kubectl(LARGE, "patch", node, "--subresource=status", "-p", patch)
    metadata = {"name": "hanse-pod-defaults", "namespace": "hanse"}
    defaults = {"pods.yaml": "env: [{name: NCCL_P2P_DISABLE, value: '1'}]"}
    clusters.apply(LARGE, {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": defaults})


def set_label(clusters: Clusters, edge: str, value: str) -> None:
    patch = json.dumps({"spec": {"labels": {"devices": value}}})
    clusters.kubectl(HUB, "patch", "edgecluster", edge, "--type=merge", "-p", patch)


def read_container(clusters: Clusters, edge: str) -> trainings.Manifest:
    (job,) = clusters.get(edge, "jobs", "hanse", "-l", CLIENTS)
    return dict(job["spec"]["template"]["spec"]["containers"][0])


def test_the_model_survives_changed_labels_and_a_killed_client(unjoined: Clusters, tmp_path: Path) -> None:
    join_older_edge(unjoined, tmp_path)
    join_large_edge(unjoined)
    with unjoined.logs_after_a_failure():
        train_with_faults(unjoined)
        check_results(unjoined, tmp_path / "model")


def train_with_faults(clusters: Clusters) -> None:
    for edge, label in ((LARGE, "two"), (OLDER, "none")):
        clusters.offer(edge, NAME)
        set_label(clusters, edge, label)
    override = {
        "selector": {"matchLabels": {"devices": "two"}},
        "processes": 2,
        "resources": {"limits": {DEVICE: "2"}},
    }
    clusters.train(
        NAME,
        client_app=CLIENT_APP,
        server_app=SERVER_APP,
        round={"deadlineSeconds": 900},
        client={"overrides": [override]},
    )
    clusters.in_round(NAME, 3)

    set_label(clusters, LARGE, "none")
    set_label(clusters, OLDER, "two")
    clusters.until(
        NAME, lambda status: OLDER in trainings.condition(status, "ClientWarning").get("message", "")
    )
    large, older = read_container(clusters, LARGE), read_container(clusters, OLDER)
    assert large["resources"]["limits"][DEVICE] == "2"
    assert older["image"].endswith(f":{earlier_releases.PREVIOUS_VERSION}")
    assert DEVICE not in older["resources"].get("limits", {})
    killing.kill_in_pod(clusters, LARGE, "hanse", CLIENTS, "--checks-replies")
    clusters.release(NAME, [LARGE])
    status = clusters.ended(NAME)
    assert status["phase"] == "Completed", trainings.condition(status, "Failed")


def check_results(clusters: Clusters, directory: Path) -> None:
    hub, name = clusters.lab.kubeconfig(HUB), f"{NAMESPACE}/{NAME}"
    trainings.hanse("models", "fetch", name, "--to", directory, kubeconfig=hub)
    weights = np.arange(VALUES, dtype="f4")
    for number in range(1, ROUNDS + 1):
        weights = ((weights / 2 + 3 * number) + (weights / 2 + number)) / 2
    assert (
        safetensors.numpy.load_file(directory / "model.safetensors")["weights"].tobytes() == weights.tobytes()
    )

    usage = json.loads(trainings.hanse("trainings", "describe", name, "-o", "json", kubeconfig=hub))["usage"]
    assert [(row["name"], row["processes"], row["gpus"]) for row in usage["clusters"]] == [
        (LARGE, 2, 2),
        (OLDER, 1, 0),
    ]
    assert usage["straggler"] == LARGE
