"""An edge is upgraded, and then loses a script's pod and the files of a model server."""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import safetensors.numpy

from hanse.installation.distribution import images
from hanse.simulation.clusters import engine, federation
from hanse.simulation.lab import choose, interface
from hanse.simulation.lab.bare import layout
from tests.cluster import conftest as cluster
from tests.cluster import labs
from tests.cluster.federation import killing, nightly_app, packaged_app, trainings
from tests.cluster.federation import versioned_services as versions
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, eventually
from tests.fakes import earlier_releases

pytestmark = [pytest.mark.cluster, pytest.mark.full]

EDGE = "plant"
PYPROJECT = """
[project]
name = "tiny"
version = "1.0.0"
dependencies = ["flwr", "numpy"]
[tool.flwr.app.config]
rounds = 3
[tool.hanse.scripts]
server = "tiny/server_app.py"
client = "tiny/client_app.py"
"""
SERVER = """
import os, time
import flwr as fl
import numpy as np

def wait(number, arrays, config):
    while number in (1, 2) and not os.path.exists(f"/tmp/after-{number}"):
        time.sleep(0.2)

first = fl.common.ndarrays_to_parameters([np.zeros(2)])
strategy = fl.server.strategy.FedAvg(
    fraction_evaluate=0, min_fit_clients=1, min_available_clients=1, evaluate_fn=wait,
    initial_parameters=first, on_fit_config_fn=lambda number: {"round": number},
)
fl.server.start_server(server_address="[::]:1", config=fl.server.ServerConfig(3), strategy=strategy)
"""
CLIENT = """
import os, time
import flwr as fl
import numpy as np

if OVERWRITES or not os.path.exists("velocity.npy"):
    np.save("velocity.npy", np.zeros(2))

class Client(fl.client.NumPyClient):
    def fit(self, parameters, config):
        velocity = np.load("velocity.npy") + 1
        np.save("velocity.npy", velocity)
        if OVERWRITES and config["round"] == 2:
            print("the checkpoint is written", flush=True)
            while not os.path.exists("/tmp/let-go"):
                time.sleep(0.1)
        return [parameters[0] + velocity], 10, {}

fl.client.start_client(server_address="127.0.0.1:1", client=Client().to_client())
"""
UNDISTURBED = [1 + 2 + 3] * 2


@pytest.fixture(scope="module")
def clusters(machine: choose.Machine, kubectl: Path, tmp_path_factory) -> Iterator[Clusters]:
    name = f"restarts-{cluster.CHECKOUT}"
    lab = choose.lab(name)
    source = earlier_releases.checkout(earlier_releases.PREVIOUS, tmp_path_factory.mktemp("earlier"))
    try:
        lab.down(cluster.print_step)
        lab.up(interface.LabSpec(name, (EDGE,), cluster.MINOR), cluster.print_step)
        labs.raise_processor_share(layout.cgroup_root(name))
        command = [sys.executable, "-c", versions.INSTALL, name, EDGE]
        subprocess.run(command, cwd=source, env=os.environ | {"PYTHONPATH": str(source)}, check=True)
        lab.load([images.together(images.build(engine.TARGETS, print))], (HUB, EDGE))
        yield Clusters(lab, kubectl, (EDGE,), federation.Federation(lab, print).hub_address)
    finally:
        lab.down(cluster.print_step)


def start_script(clusters: Clusters, name: str, *, overwrites: bool) -> None:
    clusters.offer(EDGE, name)
    client = CLIENT.replace("OVERWRITES", str(overwrites))
    spec = {"client": {"stopAfterIdleSeconds": 1}, "round": {"deadlineSeconds": 900}}
    clusters.train(name, rounds=3, client_app=client, server_app=SERVER, pyproject=PYPROJECT, **spec)


def await_stop(clusters: Clusters, name: str, number: int) -> None:
    def is_stopped(status: dict) -> bool:
        assert not trainings.over(status), status
        entry = trainings.of_cluster(status, EDGE)
        return entry.get("reason") == "ClientIdle" and entry.get("round") == number

    clusters.until(name, is_stopped, every=1)


def begin_next_round(clusters: Clusters, name: str, number: int) -> None:
    """An upgrade may have replaced the aggregator, which then waits after the earlier rounds again."""
    code = f"for n in range({number}): open(f'/tmp/after-{{n + 1}}', 'w')\nprint('told')"

    def is_told() -> bool:
        pods = clusters.get(HUB, "pods", NAMESPACE, "-l", f"hanse.dev/training={name}")
        commands = [("exec", "-n", NAMESPACE, pod["metadata"]["name"], "--", "python3", "-c") for pod in pods]
        return [clusters.kubectl(HUB, *command, code, check=False) for command in commands] == ["told\n"]

    eventually(is_told, "the aggregator's pod")


def assert_undisturbed(clusters: Clusters, name: str, directory: Path) -> None:
    status = clusters.ended(name)
    assert status["phase"] == "Completed" and "NotExact" not in json.dumps(status), status
    hub = clusters.lab.kubeconfig(HUB)
    trainings.hanse("models", "fetch", f"{NAMESPACE}/{name}", "--to", directory / name, kubeconfig=hub)
    assert safetensors.numpy.load_file(directory / name / "model.safetensors")["0"].tolist() == UNDISTURBED


def test_a_script_that_began_on_the_version_before_continues(clusters: Clusters, tmp_path: Path) -> None:
    with clusters.logs_after_a_failure():
        start_script(clusters, "earlier", overwrites=False)
        await_stop(clusters, "earlier", 1)
        asyncio.run(federation.Federation(clusters.lab, print).install_hub())
        trainings.hanse("join", "--apply", kubeconfig=clusters.lab.kubeconfig(EDGE))
        clusters.kubectl(EDGE, "rollout", "status", "deploy/hanse-agent", "-n", "hanse")
        begin_next_round(clusters, "earlier", 1)
        await_stop(clusters, "earlier", 2)
        begin_next_round(clusters, "earlier", 2)
        assert_undisturbed(clusters, "earlier", tmp_path)


def test_a_script_with_a_checkpoint_survives_idle_stops_and_a_deleted_pod(clusters, tmp_path: Path) -> None:
    selector = "hanse.dev/training=checkpoint"
    with clusters.logs_after_a_failure():
        start_script(clusters, "checkpoint", overwrites=True)
        await_stop(clusters, "checkpoint", 1)
        begin_next_round(clusters, "checkpoint", 1)
        eventually(
            lambda: (
                "is written" in clusters.kubectl(EDGE, "logs", "-n", "hanse", "-l", selector, check=False)
            ),
            "the middle of round 2",
        )
        clusters.kubectl(EDGE, "delete", "pod", "-n", "hanse", "-l", selector)
        clusters.release("checkpoint")
        await_stop(clusters, "checkpoint", 2)
        begin_next_round(clusters, "checkpoint", 2)
        assert_undisturbed(clusters, "checkpoint", tmp_path)
        assert "script was restarted with the" in json.dumps(clusters.status("checkpoint"))


def test_an_offline_edges_model_server_recovers_from_an_emptied_copy(clusters: Clusters) -> None:
    name, night = versions.NAME, json.dumps({"drift": 0, "step": 1, "fails": False})
    with clusters.logs_after_a_failure():
        rules = [{"name": "all", "datasets": [name], "serve": "Allow"}]
        clusters.offer(EDGE, name, files={"night.json": night}, rules=rules)
        app = {"client_app": nightly_app.CLIENT_APP, "server_app": versions.SERVER_APP}
        clusters.train(name, rounds=1, pyproject=versions.PYPROJECT, **app)
        clusters.apply(HUB, packaged_app.resource("ModelService", name, nightly_app.SERVICE))
        versions.await_status(clusters, "Serving", "1", (EDGE,))
        versions.start_requests(clusters, EDGE)
        versions.await_answer(clusters, "1 1.0", EDGE)

        clusters.lab.cut(EDGE)
        (pod,) = clusters.get(EDGE, "pods", "hanse", "-l", "hanse.dev/copies-from")
        uid = pod["metadata"]["uid"]
        volumes = clusters.lab.kubeconfig(EDGE).parent / f"node/var/lib/kubelet/pods/{uid}/volumes"
        (model,) = volumes.glob("*empty-dir/*/model.safetensors")
        model.write_bytes(b"")
        assert killing.kill("", pod=uid), "with its sandbox, as in a reboot, so that it is initialized again"
        eventually(lambda: model.with_name(".complete").exists() and model.stat().st_size, "a new copy")
        earlier = len(versions.read_answers(clusters, EDGE))
        eventually(lambda: "1 1.0" in versions.read_answers(clusters, EDGE)[earlier:], "an answer")
