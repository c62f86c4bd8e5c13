"""Two trainings with packages take turns on one stand-in for a GPU, through a real Kueue.

One of them is evicted in each of 15 rounds, although it may not restart at all after a crash of its own.
"""

import contextlib
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import safetensors.numpy

from hanse.simulation.lab import programs
from tests.cluster import kueue
from tests.cluster.federation import conftest, trainings
from tests.cluster.federation.trainings import HUB, Clusters, eventually
from tests.fakes import idling_app, package_index
from tests.process import federations, running
from tests.programs import KUEUE

pytestmark = [pytest.mark.cluster, pytest.mark.full]

EDGE, EVICTIONS = "zurich", 15
ROUNDS = {"evicted": EVICTIONS + 1, "idling": 3}
PAUSE_SECONDS = {"evicted": 0, "idling": 10}

AWAITS_EVICTION = """
    mark = pathlib.Path(f"evicted-in-{number}")
    if context.node_config.get("evicts") and number > 1 and not mark.exists():
        mark.touch()
        print(f"awaits its eviction in round {number}.", flush=True)
        time.sleep(3600)
"""
FIRST_CHANGE = "    count = context.state"
CLIENT_APP = "import brought\n" + idling_app.CLIENT_APP.replace(FIRST_CHANGE, AWAITS_EVICTION + FIRST_CHANGE)


def write_study(directory: Path, name: str) -> None:
    """Write a simulation, and next to it the same app with a manifest for the lab."""
    client = {"stopAfterIdleSeconds": 3, "maximumRestarts": 0, "resources": {"limits": {kueue.GPU: "1"}}}
    spec = {
        "app": {"source": {"path": "app"}, "runConfig": {"rounds": ROUNDS[name]}},
        "clusters": {"minimum": 1},
        "round": {"deadlineSeconds": 600},
    }
    pause = f"evaluate_fn=lambda *_: time.sleep({PAUSE_SECONDS[name]}), grid=grid,"
    files = federations.SimulationFiles(
        {EDGE: {}},
        spec,
        client_app=CLIENT_APP,
        server_app=federations.SERVER_APP.replace("grid=grid,", pause),
        pyproject=federations.PYPROJECT.replace('"flwr>=1.22", "numpy>=1.26"', '"brought"'),
    )
    study = files.write(directory / "study")
    manifest = federations.training_manifest(spec | {"dataset": name, "client": client})
    manifest["metadata"] = {"name": name, "namespace": trainings.NAMESPACE}
    federations.write_yaml(directory / "training.yaml", manifest)
    shutil.copytree(study / "app", directory / "app")


@pytest.fixture
def clusters(machine, kubectl, tmp_path):
    programs.ensure_program(KUEUE, print)
    with contextlib.contextmanager(conftest.federated)("shared-gpu", (EDGE,), kubectl) as federation:
        kueue.install(federation, tmp_path, (EDGE,))
        node = federation.kubectl(EDGE, "get", "nodes", "-o", "name").strip()
        gpus = json.dumps({"status": {"capacity": {kueue.GPU: "1"}}})
        federation.kubectl(EDGE, "patch", node, "--subresource=status", "-p", gpus)
        federation.apply(EDGE, *kueue.queue("research", "hanse", {kueue.GPU: 1}))
        federation.apply(
            HUB, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": trainings.NAMESPACE}}
        )
        yield federation


def submit(clusters: Clusters, directory: Path, name: str, variables: dict[str, str]) -> None:
    rule = {"name": name, "datasets": [name], "queue": {"name": "research"}, "limits": {"idleSeconds": 3}}
    clusters.offer(EDGE, name, {"evicts": name == "evicted"}, rules=[rule])
    command = [sys.executable, "-m", "hanse.cli.main", "apply", str(directory / "training.yaml")]
    command += ["--no-watch", "--yes", "--kubeconfig", str(clusters.lab.kubeconfig(HUB))]
    done = subprocess.run(command, env=os.environ | variables, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def evict(clusters: Clusters, number: int, seen: dict[str, set[str]]) -> None:
    """Evict the client in a round. Meanwhile, add the reasons that each status shows to `seen`."""

    def find_waiting_pod() -> str:
        for training in clusters.get(HUB, "ft", trainings.NAMESPACE):
            status = training.get("status", {})
            assert status.get("phase") != "Failed", status
            seen[training["metadata"]["name"]].add(trainings.of_cluster(status, EDGE).get("reason", ""))
        selector = ("-l", "hanse.dev/training=evicted,app.kubernetes.io/component=client")
        log = clusters.kubectl(EDGE, "logs", "-n", "hanse", *selector, "--prefix", "--tail=9", check=False)
        lines = [line for line in log.splitlines() if f"awaits its eviction in round {number}." in line]
        return lines[0].split("/")[1] if lines else ""

    pod = eventually(find_waiting_pod, lambda: f"round {number} of {clusters.status('evicted')}")
    eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}})
    path = f"/api/v1/namespaces/hanse/pods/{pod}/eviction"
    clusters.kubectl(EDGE, "create", "--raw", path, "-f", "-", stdin=eviction)
    print(f"evicted {pod} in round {number}", flush=True)


def read_model(file: Path) -> dict[str, list]:
    return {name: array.tolist() for name, array in safetensors.numpy.load_file(file).items()}


def test_both_trainings_produce_the_model_of_their_simulation(clusters: Clusters, tmp_path: Path) -> None:
    seen = {name: set[str]() for name in ROUNDS}
    with package_index.running() as index, clusters.logs_after_a_failure():
        index.add("brought")
        variables = index.variables(tmp_path / "cache")
        for name in ROUNDS:
            write_study(tmp_path / name, name)
            submit(clusters, tmp_path / name, name, variables)
        for number in range(2, EVICTIONS + 2):
            evict(clusters, number, seen)
        for name in ROUNDS:
            place, status = tmp_path / name, clusters.ended(name)
            assert status["phase"] == "Completed", status
            fetch = ("models", "fetch", f"{trainings.NAMESPACE}/{name}", "--to", place / "fetched")
            trainings.hanse(*fetch, kubeconfig=clusters.lab.kubeconfig(HUB))
            run = running.simulate(place, place / "study", "--keep", "run", environment=variables)
            assert run.report["state"] == "Completed", run.diagnostics()
            model = read_model(place / "fetched/model.safetensors")
            assert model == read_model(place / "run/model.safetensors")
            assert model["bias"] == pytest.approx([idling_app.compute_values(ROUNDS[name])[-1]] * 3)
    assert "Evicted" in seen["evicted"] and {"ClientIdle", "WaitingForQuota"} <= seen["idling"], seen
