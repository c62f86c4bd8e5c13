"""Apps with real packages train on the stock images after one `hanse apply`, and give the simulation's model.

The tests take the packages from this machine's index, and keep them in the user's cache. Each uses as few
edges as its app needs, because each edge unpacks the packages.
"""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.cluster.federation import projects
from tests.cluster.federation.patient_tables import patients
from tests.cluster.federation.projects import Project
from tests.cluster.federation.trainings import Clusters

APPS = Path(__file__).with_name("real_apps")


def project_of(app: str, directory: Path, clusters: Clusters) -> Project:
    shutil.copytree(APPS / app, directory / "app")
    return Project(directory, {clusters.edges[0]: patients(1)})


def assert_trains_as_simulated(project: Project, clusters: Clusters) -> None:
    project.write()
    assert not (project.directory / "app" / "pylock.toml").exists(), "hanse apply must write it"
    assert project.train(clusters) == project.simulate()


@pytest.mark.full
@pytest.mark.promise("An app brings its packages and files, and trains after one hanse apply")
def test_lifelines_with_a_table_of_5_mb(clusters: Clusters, tmp_path: Path) -> None:
    project = project_of("survival", tmp_path / "lifelines", clusters)
    rows = (
        f"{district},{age},{(age + district % 7) / 997}\n" for district in range(2000) for age in range(100)
    )
    table = project.directory / "app" / "life-table.csv"
    assert table.write_text("district,age,hazard\n" + "".join(rows)) > 5_000_000
    assert_trains_as_simulated(project, clusters)


@pytest.mark.full
@pytest.mark.parametrize("package", ["xgboost-cpu", "xgboost"])
def test_the_template_with_xgboost(clusters: Clusters, tmp_path: Path, package: str) -> None:
    """The package xgboost finds its library for GPUs in another wheel."""
    directory = tmp_path / package
    projects.hanse("new", directory, "--template", "xgboost")
    shutil.rmtree(directory / "edges")
    pyproject = directory / "app" / "pyproject.toml"
    pyproject.write_text(pyproject.read_text().replace('"xgboost>=', f'"{package}>='))
    project = Project(
        directory,
        {clusters.edges[0]: patients(1)},
        spec={"updateChecks": {"structure": "Any"}},
        run_config={"num-server-rounds": 2},
    )
    assert_trains_as_simulated(project, clusters)


@pytest.mark.full
def test_jax(clusters: Clusters, tmp_path: Path) -> None:
    assert_trains_as_simulated(project_of("jax_regression", tmp_path / "jax", clusters), clusters)


@pytest.mark.full
@pytest.mark.torch
def test_pinned_torch_with_torchvision(clusters: Clusters, tmp_path: Path) -> None:
    project = project_of("vision", tmp_path / "torchvision", clusters)
    assert_trains_as_simulated(project, clusters)
