"""Labs of kind on a real Docker engine: they survive a restart and a cut, and train the expected model."""

from __future__ import annotations

import json
import os
import platform
import shutil
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from hanse.installation.distribution import images
from hanse.simulation.clusters import engine as simulation
from hanse.simulation.lab import kind
from tests.cluster import engine
from tests.cluster.conftest import CHECKOUT, print_step
from tests.cluster.labs import wait_for
from tests.process import wheels

pytestmark = pytest.mark.full

HOSPITALS = Path(__file__).resolve().parents[2] / "simulations" / "hospitals"
HANSE = (sys.executable, "-m", "hanse.cli.main")
NAME = f"kind-{CHECKOUT}"
HUB, EDGE = (f"hanse-{NAME}-{cluster}-control-plane" for cluster in ("hub", "edge-1"))


class Person:
    """Somebody who types commands where Docker is."""

    def __init__(self, docker: engine.Engine, home: Path) -> None:
        self._docker = docker
        self._state = f"XDG_STATE_HOME={home}"

    def hanse(
        self, *arguments: str | Path, status: int = 0, command: Sequence[str | Path] = HANSE
    ) -> dict[str, object]:
        """What hanse prints with -o json."""
        done = self._docker.run("env", self._state, f"HANSE_LAB={NAME}", *command, *arguments, "-o", "json")
        assert done.returncode == status, f"hanse {arguments}: {done.stdout}\n{done.stderr}"
        return dict(json.loads(done.stdout))

    def docker(self, *arguments: str) -> str:
        done = self._docker.run("docker", *arguments)
        assert done.returncode == 0, f"docker {arguments}: {done.stderr}"
        return done.stdout.strip()

    def reaches(self, address: str) -> bool:
        """Whether the edge gets an answer from the hub's door."""
        command = f"exec timeout 5 cat < /dev/tcp/{address}/30443"
        return (
            "open" in self._docker.run("docker", "exec", EDGE, "timeout", "5", "bash", "-c", command).stdout
        )


def print_engine_step(line: str) -> None:
    print_step("engine", line)


@pytest.fixture(scope="module")
def person(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Person]:
    """With this machine's engine, or one of the tests' own."""
    lacking = kind.missing()
    if lacking and (platform.system() != "Linux" or os.geteuid()):
        pytest.skip(lacking)
    with engine.running(NAME, tmp_path_factory.mktemp("engine"), print_engine_step) as docker:
        yield Person(docker, tmp_path_factory.mktemp("home"))


def test_a_lab_survives_a_stop_and_a_cut_and_leaves_nothing(person: Person) -> None:
    """A restart of the machine stops its nodes: the next `up` starts them, with what is in them."""
    try:
        assert person.hanse("lab", "up", "--provider", "kind", "--edges", "1")["ready"]
        kubectl = ("kubectl", "--kubeconfig", "/etc/kubernetes/admin.conf")
        person.docker("exec", EDGE, *kubectl, "create", "namespace", "kept")
        person.docker("stop", "--time", "1", HUB, EDGE)
        stopped = person.hanse("lab", "status", status=1)
        assert "its node is stopped" in str(stopped["clusters"])
        revived = person.hanse("lab", "up")
        assert revived["ready"], revived
        person.docker("exec", EDGE, *kubectl, "get", "namespace", "kept")

        person.docker("exec", "-d", HUB, "socat", "TCP-LISTEN:30443,fork,reuseaddr", "SYSTEM:echo open")
        hub = str(revived["hubAddress"])
        wait_for(lambda: person.reaches(hub), "answer from the hub's door")
        person.hanse("lab", "cut", "edge-1")
        assert not person.reaches(hub)
        person.hanse("lab", "restore", "edge-1")
        assert person.reaches(hub)
    finally:
        assert person.hanse("lab", "down")["removed"]
    left = ("--filter", f"name=hanse-{NAME}", "--quiet")
    assert (person.docker("ps", "--all", *left), person.docker("network", "ls", *left)) == ("", "")


def test_a_simulation_on_kind_gives_the_model_of_the_process_run(person: Person, tmp_path: Path) -> None:
    """Images, hub, edge, training and model, by one command of an installed wheel. One hospital is enough."""
    installed = [wheels.install(wheels.build(tmp_path / "wheel"), tmp_path / "venv") / "bin" / "hanse"]
    images.ready(
        simulation.TARGETS, print_engine_step
    )  # into the cache, as an engine of the tests has no way out
    scenario = tmp_path / "hospitals"
    shutil.copytree(HOSPITALS, scenario, ignore=shutil.ignore_patterns("packed", "__pycache__"))
    server_app = scenario / "app" / "heart" / "server_app.py"
    text = server_app.read_text()
    assert "FedAvg(fraction_train" in text
    alone = "FedAvg(min_train_nodes=1, min_evaluate_nodes=1, min_available_nodes=1, fraction_train"
    server_app.write_text(text.replace("FedAvg(fraction_train", alone))
    fewest = ("--edges", "1", "--set", "spec.clusters.minimum=1")
    begin = ("simulate", scenario, *fewest, "--timeout", "3000", "--keep")
    processes = person.hanse(*begin, tmp_path / "processes")
    clusters = person.hanse(*begin, tmp_path / "clusters", "--on", "kind", command=installed)
    assert clusters["state"] == "Completed", clusters
    assert clusters["model"]["sha256"] == processes["model"]["sha256"]  # type: ignore[index]
