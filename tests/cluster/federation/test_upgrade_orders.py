"""A training begins on the version before, and its hub and an edge are upgraded one after the other.

The client at the upgraded edge waits in the middle of a round during each step. An upgrade replaces no
running aggregator or client, so each upgrade is followed by the loss of that side's pod, and today's code
continues from what the version before has stored. The second edge is never upgraded.

Each update depends on its edge's data and on the number of calls in the client's state, so a missing edge, a
repeated call or a lost state changes the model.
"""

from __future__ import annotations

import asyncio
import hashlib
import os
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import pytest

from federation.system.version import VERSION
from hanse.installation.distribution import images
from hanse.simulation.clusters import engine, federation
from hanse.simulation.lab import choose, interface
from hanse.simulation.lab.bare import layout
from tests.cluster import conftest as cluster
from tests.cluster import labs
from tests.cluster.federation import counting, faults, projects, trainings, versioned_services
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, condition, eventually, of_cluster
from tests.fakes import earlier_releases
from tests.process import federations

pytestmark = [pytest.mark.cluster, pytest.mark.full]

NAME = "upgraded"
UPGRADED_EDGE, OTHER_EDGE = "north", "south"
TABLES = {UPGRADED_EDGE: "0.3", OTHER_EDGE: "5.7"}
NODE_CONFIG = {"offset": "$(MOUNT_PATH)/data.csv"}
FIRST_STEP_ROUND = 2
MODEL_BYTES = 4_000_000
SERVER_APP = federations.SERVER_APP.replace(
    "np.zeros((4, 3), np.float32)", f"np.random.RandomState(0).rand({MODEL_BYTES // 4}).astype(np.float32)"
)
RULE = {"name": "trials", "effect": "Allow", "datasets": [NAME]}
"""It leaves `approval` to the default of the version before."""
Step = Callable[[Clusters], None]


@pytest.fixture(scope="module")
def previous_source(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return earlier_releases.checkout(earlier_releases.PREVIOUS, tmp_path_factory.mktemp("previous"))


@pytest.fixture
def clusters(machine: choose.Machine, kubectl: Path, previous_source: Path) -> Iterator[Clusters]:
    name, edges = f"orders-{cluster.CHECKOUT}", tuple(TABLES)
    lab = choose.lab(name)
    try:
        lab.down(cluster.print_step)
        lab.up(interface.LabSpec(name, edges, cluster.MINOR), cluster.print_step)
        labs.raise_processor_share(layout.cgroup_root(name))
        run_python(previous_source, "-c", versioned_services.INSTALL, name, *edges)
        yield Clusters(lab, kubectl, edges, federation.Federation(lab, print).hub_address)
    finally:
        lab.down(cluster.print_step)


def run_python(source: Path, *arguments: object) -> None:
    command = [sys.executable, *map(str, arguments)]
    subprocess.run(command, cwd=source, env=os.environ | {"PYTHONPATH": str(source)}, check=True)


def write_project(directory: Path, rounds: int) -> projects.Project:
    package = directory / "app" / "tiny"
    package.mkdir(parents=True)
    (package / "__init__.py").touch()
    (package / "server_app.py").write_text(SERVER_APP)
    (package / "client_app.py").write_text(counting.CLIENT_APP)
    (package.parent / "pyproject.toml").write_text(federations.PYPROJECT)
    run_config = {"rounds": rounds, "fraction-evaluate": 0.0}
    spec = {"client": {}, "round": {"deadlineSeconds": 3600}}
    project = projects.Project(directory, TABLES, spec, run_config, NODE_CONFIG)
    project.write()
    return project


def read_version(clusters: Clusters, place: str, namespace: str, selector: str) -> str:
    """Ask the Python in a pod, because a lab's images have the same tag in every version."""
    code = "from federation.system.version import VERSION; print(VERSION)"

    def ask() -> str:
        pods = clusters.get(place, "pods", namespace, "-l", selector)
        names = [pod["metadata"]["name"] for pod in pods if "deletionTimestamp" not in pod["metadata"]]
        if len(names) != 1:
            return ""
        return clusters.kubectl(
            place, "exec", "-n", namespace, names[0], "--", "python3", "-c", code, check=False
        )

    return str(eventually(ask, f"one running pod with {selector} on {place}")).strip()


def await_agent(clusters: Clusters, edge: str, version: str) -> None:
    def read_row() -> str:
        return clusters.kubectl(HUB, "get", "edgecluster", edge)

    eventually(lambda: {"True", version} <= set(read_row().split()), read_row)


def load_todays_images(clusters: Clusters, place: str) -> None:
    clusters.lab.load([images.together(images.build(engine.TARGETS, print))], [place])


def upgrade_the_hub(clusters: Clusters) -> None:
    load_todays_images(clusters, HUB)
    asyncio.run(federation.Federation(clusters.lab, print).install_hub())
    assert read_version(clusters, HUB, federation.HUB_NAMESPACE, "hanse.dev/leader=true") == VERSION


def replace_the_aggregator(clusters: Clusters) -> None:
    pod = (HUB, NAMESPACE, f"hanse.dev/training={NAME}")
    assert read_version(clusters, *pod) == earlier_releases.PREVIOUS_VERSION
    clusters.change(NAME, {"spec": {"suspend": True}})
    eventually(lambda: not clusters.get(HUB, "pods", NAMESPACE), "the end of the aggregator")
    clusters.change(NAME, {"spec": {"suspend": False}})
    assert read_version(clusters, *pod) == VERSION


def upgrade_the_edge(clusters: Clusters) -> None:
    load_todays_images(clusters, UPGRADED_EDGE)
    trainings.hanse("join", "--apply", kubeconfig=clusters.lab.kubeconfig(UPGRADED_EDGE))
    await_agent(clusters, UPGRADED_EDGE, VERSION)


def replace_the_client(clusters: Clusters) -> None:
    faults.Injector(clusters, NAME).client_pod()
    assert read_version(clusters, UPGRADED_EDGE, "hanse", f"hanse.dev/training={NAME}") == VERSION


def await_held_client(clusters: Clusters, number: int) -> None:
    """Wait until the client works on this round, with the state of the rounds before."""
    client = counting.Victim(clusters, UPGRADED_EDGE, NAME)

    def is_held(status: trainings.Manifest) -> bool:
        assert not trainings.over(status), status
        return bool(client.uid()) and f"works on round {number} after {number - 1} calls" in client.log()

    clusters.until(NAME, is_held, every=2)


HUB_STEPS = (upgrade_the_hub, replace_the_aggregator)
EDGE_STEPS = (upgrade_the_edge, replace_the_client)


@pytest.mark.promise("A training continues through an upgrade, whether the hub or the edge comes first")
@pytest.mark.parametrize(
    "steps", [(*HUB_STEPS, *EDGE_STEPS), (*EDGE_STEPS, *HUB_STEPS)], ids=["hub-first", "edge-first"]
)
def test_an_upgraded_training_ends_with_its_simulations_model(
    clusters: Clusters, previous_source: Path, steps: Sequence[Step], tmp_path: Path
) -> None:
    project = write_project(tmp_path / NAME, rounds=FIRST_STEP_ROUND + len(steps))
    held_rounds = {f"held-{FIRST_STEP_ROUND + index}": True for index in range(len(steps))}
    hub = clusters.lab.kubeconfig(HUB)
    with clusters.logs_after_a_failure():
        for edge, table in TABLES.items():
            await_agent(clusters, edge, earlier_releases.PREVIOUS_VERSION)
            node_config = NODE_CONFIG | held_rounds if edge == UPGRADED_EDGE else NODE_CONFIG
            clusters.offer(
                edge, NAME, node_config, files={"data.csv": table}, rules=[RULE], is_automatic=False
            )
        apply = ("apply", project.directory, "--no-watch", "--yes", "--kubeconfig", hub)
        run_python(previous_source, "-m", "hanse.cli.main", *apply)

        for number, step in enumerate(steps, FIRST_STEP_ROUND):
            await_held_client(clusters, number)
            cluster.print_step(f"round {number}", step.__name__)
            step(clusters)
            await_held_client(clusters, number)
            clusters.release(NAME, [UPGRADED_EDGE])

        status = clusters.ended(NAME)
        assert status["phase"] == "Completed" and not condition(status, "Diverged"), status
        assert [of_cluster(status, edge)["state"] for edge in TABLES] == ["Completed"] * len(TABLES)
        await_agent(clusters, OTHER_EDGE, earlier_releases.PREVIOUS_VERSION)
        trainings.hanse("models", "fetch", f"{NAMESPACE}/{NAME}", "--to", tmp_path / "model", kubeconfig=hub)
        trainings.hanse("audit", "verify", kubeconfig=clusters.lab.kubeconfig(UPGRADED_EDGE))

    model = (tmp_path / "model" / "model.safetensors").read_bytes()
    assert len(model) > MODEL_BYTES
    assert hashlib.sha256(model).hexdigest() == status["model"]["sha256"] == project.simulate()
