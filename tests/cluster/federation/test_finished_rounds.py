"""No finished round is lost with an edge, an aggregator or a store, or when the training fails."""

from __future__ import annotations

from pathlib import Path

import pytest

from coordinator.operator.planning import prerequisites
from tests.cluster.federation import counting, faults, projects, trainings
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, condition, eventually, of_cluster
from tests.process import federations

pytestmark = [pytest.mark.cluster, pytest.mark.full]

NAME = "rounds-stay"
ROUNDS = 7

SERVER_APP = """
import numpy as np
from flwr.common import ndarrays_to_parameters
from flwr.server import ServerApp, ServerAppComponents, ServerConfig
from flwr.server.strategy import FedAvgM


class Strategy(FedAvgM):
    def configure_fit(self, server_round, parameters, client_manager):
        client_manager.wait_for(3 if server_round == 1 else 2)
        return super().configure_fit(server_round, parameters, client_manager)


def server_fn(context):
    strategy = Strategy(
        initial_parameters=ndarrays_to_parameters([np.zeros(3, np.float32)]),
        server_momentum=0.5,
        fraction_evaluate=0.0,
        on_fit_config_fn=lambda number: {"round": number},
    )
    config = ServerConfig(num_rounds=context.run_config["rounds"])
    return ServerAppComponents(strategy=strategy, config=config)


app = ServerApp(server_fn=server_fn)
"""

CLIENT_APP = '''
"""Its update depends on its data and on its number of calls. Site 3 contributes only to the first round."""

import os
import pathlib
import time

import numpy as np
from flwr.app import ConfigRecord
from flwr.client import ClientApp, NumPyClient


class Client(NumPyClient):
    def __init__(self, context):
        self.app_context = context

    def fit(self, parameters, config):
        settings, number = self.app_context.node_config, config["round"]
        site = int(pathlib.Path(settings["data"], "data.csv").read_text())
        state = self.app_context.state.setdefault("count", ConfigRecord({"calls": 0}))
        print(f"works on round {number} after {state['calls']} calls", flush=True)
        if settings.get(f"held-{number}"):
            while not os.path.exists("/tmp/let-go"):
                time.sleep(0.05)
            os.unlink("/tmp/let-go")
        if os.path.exists("/tmp/broken") or (site == 3 and number > 1):
            raise OSError(116, "Stale file handle")
        state["calls"] += 1
        step = np.float32(site + state["calls"] / 7)
        return [values * np.float32(0.9) + step for values in parameters], 10 * site, {}


app = ClientApp(client_fn=lambda context: Client(context).to_client())
'''

SPEC = {
    "clusters": {"minimum": 2},
    "client": {"maximumRestarts": 0},
    "round": {"deadlineSeconds": 900, "minimumFraction": "0"},  # site 3 drops out, in the simulation too
}
MODELS = f"{prerequisites.MOUNT}/{NAMESPACE}/{NAME}"


def simulate(directory: Path, edges: tuple[str, ...]) -> str:
    package = directory / "app/tiny"
    package.mkdir(parents=True)
    (package.parent / "pyproject.toml").write_text(federations.PYPROJECT)
    for name, text in {"__init__": "", "server_app": SERVER_APP, "client_app": CLIENT_APP}.items():
        (package / f"{name}.py").write_text(text)
    tables = {edge: str(site) for site, edge in enumerate(edges, 1)}
    project = projects.Project(directory, tables, SPEC, {"rounds": ROUNDS})
    project.write()
    return project.simulate()


def run_in_pod(clusters: Clusters, cluster: str, program: str) -> None:
    """Run Python in the training's aggregator, or in its client at an edge."""
    namespace = NAMESPACE if cluster == HUB else "hanse"
    pods = clusters.get(cluster, "pods", namespace, "-l", f"hanse.dev/training={NAME}")
    (name,) = (pod["metadata"]["name"] for pod in pods if pod["status"]["phase"] == "Running")
    clusters.kubectl(cluster, "exec", "-n", namespace, name, "--", "python3", "-c", program)


@pytest.mark.promise("A failure costs no finished round, and a failed training can go on")
def test_a_training_outlasts_an_edge_its_aggregator_its_store_and_its_failure(
    clusters: Clusters, tmp_path: Path
) -> None:
    first, second, third = clusters.edges[:3]
    expected_sha256 = simulate(tmp_path / NAME, (first, second, third))
    for site, (edge, held_rounds) in enumerate({first: range(3, 7), second: (), third: (2,)}.items(), 1):
        node_config = projects.NODE_CONFIG | {f"held-{number}": True for number in held_rounds}
        clusters.offer(edge, NAME, node_config, files={"data.csv": str(site)})
    clusters.train(NAME, rounds=ROUNDS, client_app=CLIENT_APP, server_app=SERVER_APP, **SPEC)

    def await_round(number: int, edge: str = first) -> None:
        client, work = (
            counting.Victim(clusters, edge, NAME),
            f"works on round {number} after {number - 1} calls",
        )
        eventually(lambda: work in client.log(), lambda: f"{work}: {client.log()}\n{clusters.status(NAME)}")

    # 1. The owner of the third edge withdraws for good.
    await_round(2, third)
    clusters.kubectl(third, "delete", "edgepolicy", NAME, "-n", "hanse")

    # 2. The first edge loses its link while it works.
    await_round(3)
    clusters.lab.cut(first)
    try:
        clusters.release(NAME, [first])
        clusters.until(NAME, lambda status: of_cluster(status, first).get("reason") == "LinkLost")
    finally:
        clusters.lab.restore(first)

    # 3. The next aggregator meets other members than the first round had.
    await_round(4)
    faults.Injector(clusters, NAME).aggregator_pod()
    clusters.release(NAME, [first])

    # 4. The store takes no model any more.
    await_round(5)
    run_in_pod(
        clusters,
        HUB,
        f"import os; os.makedirs(os.path.dirname({MODELS!r}), exist_ok=True); open({MODELS!r}, 'x')",
    )
    clusters.release(NAME, [first])

    # 5. The training fails, and only its journal has the five rounds.
    await_round(6)
    run_in_pod(clusters, first, "open('/tmp/broken', 'x')")
    clusters.release(NAME, [first])
    failed = clusters.ended(NAME)
    assert failed["phase"] == "Failed" and "model" not in failed, failed
    assert (
        f"round 6 with `hanse trainings retry {NAMESPACE}/{NAME}`" in condition(failed, "Failed")["message"]
    )
    eventually(lambda: not counting.Victim(clusters, first, NAME).pod(), "the end of the broken client")

    # 6. It continues with a new client, and waits for its store at the end.
    trainings.hanse("trainings", "retry", f"{NAMESPACE}/{NAME}", kubeconfig=clusters.lab.kubeconfig(HUB))
    await_round(6)
    clusters.release(NAME, [first])
    clusters.until(NAME, lambda status: condition(status, "Blocked").get("reason") == "StorageUnavailable")
    run_in_pod(clusters, HUB, f"import os; os.unlink({MODELS!r})")

    status = clusters.ended(NAME)
    assert (status["phase"], status["model"]["sha256"]) == ("Completed", expected_sha256), status
    assert not condition(status, "Diverged")
    clusters.discard(NAME, namespace=NAMESPACE)
