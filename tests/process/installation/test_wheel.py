"""The wheel contains what users run and nothing else, and `hanse simulate` works where it is installed."""

from __future__ import annotations

import os
import subprocess
import zipfile
from pathlib import Path

import pytest

from federation.system import forkserver
from hanse.apps.packages import image_locks
from hanse.common.installed import bundled
from hanse.installation.distribution import source
from tests.process import wheels

pytestmark = [pytest.mark.process, pytest.mark.slow]

PACKAGES = {"coordinator", "edge_agent", "federation", "hanse"}


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return wheels.build(tmp_path_factory.mktemp("wheel"))


def test_it_contains_only_what_users_run(wheel: Path) -> None:
    """Tests, benchmarks, chaos runs and the tools for developers stay in the repository."""
    names = zipfile.ZipFile(wheel).namelist()
    assert {name.partition("/")[0] for name in names if ".dist-info/" not in name} == PACKAGES
    parts = {part for name in names for part in Path(name).parts}
    assert not {"tests", "bench", "chaos", "conftest.py", "make_data.py"} & parts
    assert {
        "tour.ipynb",
        "hanse.proto",
        "page.html",
        "hanse.dev_federatedtrainings.yaml",
        "cleveland.csv",
    } <= parts


def test_it_has_every_file_that_an_image_needs(wheel: Path) -> None:
    names = set(zipfile.ZipFile(wheel).namelist())
    assert {path.as_posix() for path in source.files()} <= names
    assert {(bundled.INSTALLED_AT / path).as_posix() for path in bundled.files()} <= names


def test_an_image_has_every_file_that_its_programs_may_read(wheel: Path) -> None:
    for_labs = (
        "hanse/simulation/lab/binaries/",
        f"{bundled.INSTALLED_AT.as_posix()}/{bundled.REQUIREMENTS.name}/",
    )
    names = {name for name in zipfile.ZipFile(wheel).namelist() if not name.startswith(for_labs)}
    lacking = names - {path.as_posix() for path in source.files()}
    assert {name for name in lacking if ".dist-info/" not in name} == set()


@pytest.fixture(scope="module")
def environment(wheel: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    return wheels.install(wheel, tmp_path_factory.mktemp("environment"))


@pytest.fixture
def variables() -> dict[str, str]:
    return {
        name: value for name, value in os.environ.items() if name not in {"PYTHONPATH", forkserver.VARIABLE}
    }


def test_an_installation_has_the_sources_and_locks_of_the_images(
    environment: Path, variables: dict[str, str], tmp_path: Path
) -> None:
    script = (
        "import pathlib; from hanse.installation.distribution.images import with_docker; "
        "with_docker.write_context(pathlib.Path())"
    )
    subprocess.run([environment / "bin" / "python", "-c", script], cwd=tmp_path, env=variables, check=True)
    for path, original in source.files().items():
        assert (tmp_path / path).read_bytes() == original.read_bytes()
    for part in ("edge", "packages", "stores", "parquet", "tracker", "sklearn", "torch", "transformers"):
        assert image_locks.select(tmp_path / "requirements", part) == image_locks.select(
            bundled.REQUIREMENTS, part
        )


@pytest.mark.promise("Hanse installed from a wheel runs the example in any directory")
def test_the_example_runs_from_an_installed_wheel(
    environment: Path, variables: dict[str, str], tmp_path: Path
) -> None:
    command = [environment / "bin" / "hanse", "simulate", "--set", "spec.app.runConfig.num-server-rounds=2"]
    done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "All 2 rounds are done." in done.stdout
    assert len(list(tmp_path.glob("hanse-runs/*/model.safetensors"))) == 1
