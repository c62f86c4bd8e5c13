"""An app whose lock brings a newer Flower trains on clusters, also through a restart of its aggregator.

`HANSE_TEST_NEWER_FLOWER=REQUIREMENT` takes a real Flower from the configured index instead of a renamed copy.
"""

import contextlib
import os

import pytest
import yaml

from federation.apps import flower_versions
from tests.cluster.federation import counting, killing, trainings
from tests.cluster.federation.packaged_app import resource
from tests.cluster.federation.trainings import HUB, NAMESPACE, eventually
from tests.fakes import other_flowers, package_index
from tests.process import federations

pytestmark = [pytest.mark.cluster, pytest.mark.full]

REAL_REQUIREMENT = os.environ.get("HANSE_TEST_NEWER_FLOWER", "")
NEEDS_ANOTHER_FLOWER = f"""
import pathlib

import flwr

(metadata,) = pathlib.Path(flwr.__file__).parents[1].glob("flwr*.dist-info")
assert metadata.name != "flwr-{flower_versions.read_running()}.dist-info"
"""


def write_study(directory, name, minimum):
    package = directory / "app" / "tiny"
    package.mkdir(parents=True)
    (package / "__init__.py").touch()
    (package / "server_app.py").write_text(federations.SERVER_APP + NEEDS_ANOTHER_FLOWER)
    (package / "client_app.py").write_text(counting.CLIENT_APP + NEEDS_ANOTHER_FLOWER)
    requirement = REAL_REQUIREMENT or f"flwr>={other_flowers.VERSION}"
    project = federations.PYPROJECT.replace('"flwr>=1.22", "numpy>=1.26"', f'"{requirement}"')
    (package.parent / "pyproject.toml").write_text(project.replace("rounds = 2", "rounds = 3"))
    spec = {"app": {"source": {"path": "app"}}, "dataset": name, "clusters": {"minimum": minimum}}
    (directory / "training.yaml").write_text(yaml.safe_dump(resource("FederatedTraining", name, spec)))


@pytest.fixture
def index(tmp_path, monkeypatch):
    with contextlib.ExitStack() as stack:
        if not REAL_REQUIREMENT:
            running = stack.enter_context(package_index.running())
            other_flowers.publish(running, other_flowers.NOVELTY)
            for variable, value in running.variables(tmp_path / "cache").items():
                monkeypatch.setenv(variable, value)
        yield


@pytest.mark.usefixtures("index")
def test_the_model_is_the_same_after_a_restart_of_the_aggregator(clusters, tmp_path) -> None:
    edge = clusters.edges[0]
    for name, node_config in (("flower-kept", {}), ("flower-restarted", {"held-2": True})):
        clusters.offer(edge, name, node_config)
        write_study(tmp_path / name, name, minimum=1)
        trainings.hanse("app", "lock", tmp_path / name / "app")
        trainings.hanse(
            "apply", tmp_path / name, "--no-watch", "--yes", kubeconfig=clusters.lab.kubeconfig(HUB)
        )

    client = counting.Victim(clusters, edge, "flower-restarted")
    eventually(lambda: "works on round 2" in client.log(), lambda: f"round 2 of {clusters.status(name)}")
    killing.delete_pods(clusters, HUB, NAMESPACE, "hanse.dev/training=flower-restarted")
    client.release()

    kept, restarted = clusters.ended("flower-kept"), clusters.ended("flower-restarted")
    assert kept["phase"] == restarted["phase"] == "Completed", (kept, restarted)
    assert restarted["model"]["sha256"] == kept["model"]["sha256"]
