"""The clusters of the tutorial "Build a federation by hand". Each test finds them without Hanse."""

from __future__ import annotations

import functools
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from hanse.installation.distribution import images
from hanse.simulation.clusters import federation
from hanse.simulation.lab import choose
from hanse.simulation.lab.together import together
from tests.cluster import engine, manual
from tests.cluster.conftest import CHECKOUT, print_step
from tests.cluster.federation.trainings import HUB, Clusters
from tests.cluster.on_kind import wiping
from tests.fakes import release_files
from tests.process import wheels

LAB = f"release-{CHECKOUT}"
EDGES = ("zurich", "cleveland")


@pytest.fixture(scope="package")
def installed_wheel(dist: release_files.Files, tmp_path_factory: pytest.TempPathFactory) -> Path:
    return wheels.install(dist.wheel, tmp_path_factory.mktemp("venv"))


@pytest.fixture(scope="package")
def docker(machine: choose.Machine, tmp_path_factory: pytest.TempPathFactory) -> Iterator[engine.Engine]:
    images.build(release_files.TARGETS, print)  # into the cache, as an engine of the tests has no way out
    with engine.running(LAB, tmp_path_factory.mktemp("engine"), print) as running_engine:

        def remove_lab() -> None:
            with running_engine.entered():
                choose.lab(LAB).down(print_step)

        remove_lab()
        yield running_engine
        remove_lab()


@pytest.fixture
def with_docker(docker: engine.Engine, installed_wheel: Path, kubectl: Path, tmp_path: Path) -> manual.Shell:
    """A shell with Docker and kind, in a clone whose `.venv` has the release's wheel."""
    manual.link_clone(tmp_path, installed_wheel)
    variables = os.environ | docker.environment | {"HANSE_LAB": LAB}
    variables.pop("PYTHONPATH", None)
    variables["PATH"] += f":{kubectl.parent}"
    return manual.Shell(tmp_path, variables, docker.enter)


@pytest.fixture
def empty_clusters(docker: engine.Engine, with_docker: manual.Shell, kubectl: Path) -> Clusters:
    """The test's own process reaches them only within `docker.entered()`."""
    with_docker.type(f".venv/bin/hanse lab up --provider kind --edge {' --edge '.join(EDGES)}")
    with docker.entered():
        lab = choose.lab(LAB)
        clusters = Clusters(lab, kubectl, EDGES, federation.Federation(lab, print).hub_address)
        together(functools.partial(wiping.wipe, clusters), (HUB, *EDGES))
    return clusters
