"""The files that earlier releases have written into a project, and the packages of its app."""

from __future__ import annotations

import hashlib
import tomllib
from pathlib import Path

import pytest
import yaml

from federation.api import manifests
from federation.apps import contents, lock, package_store
from hanse.apps.partitions import recipes
from hanse.apps.signatures import signing
from hanse.common.session.session import Session
from tests.fakes import terminal
from tests.golden import samples

pytestmark = pytest.mark.promise("Stored data of every release opens whole")


def test_a_signed_review_verifies(tmp_path: Path) -> None:
    sample = samples.unpack("0.2.0-signed", tmp_path)
    (verified,) = signing.verify(sample / "tiny/app", [sample / "board.pub"]).verified
    assert (verified.review.result, verified.review.reviewer) == ("Approved", "Ada")


@pytest.mark.parametrize(
    ("name", "versions"),
    [("0.3.0-packages", {"curves": "1.2.0"}), ("0.10.0-flower-lock", {"flwr": "1.99.0"})],
)
def test_a_lock_has_its_wheels(name: str, versions: dict[str, str], tmp_path: Path) -> None:
    app = samples.unpack(name, tmp_path) / "tiny/app"
    locked = lock.of_directory(app)
    assert locked.versions == versions
    assert [blob.sha256 in (app / "pylock.toml").read_text() for blob in locked.blobs] == [True]
    assert bool(locked.flower) == ("flwr" in versions)


def test_a_package_store_has_the_wheel_and_the_environment_of_its_lock(tmp_path: Path) -> None:
    sample = samples.unpack("0.3.0-packages", tmp_path)
    store = package_store.Store(sample / "store")
    target = contents.Target.of_image("x86_64", "3.11")

    chosen = contents.choose(lock.of_directory(sample / "tiny/app"), target, {})

    (blob,) = chosen.blobs
    assert store.lacking(chosen.blobs) == []
    assert hashlib.sha256(store.path(blob).read_bytes()).hexdigest() == blob.sha256
    (module,) = store.environment(chosen.key).rglob("curves/__init__.py")
    assert module.read_text() == "SLOPE = 3\n"


def test_a_handout_has_every_stored_field(tmp_path: Path) -> None:
    files = sorted((samples.unpack("0.5.0-handout", tmp_path) / "tiny/handout").rglob("*.yaml"))
    assert {"north.yaml", "south.yaml"} < {file.name for file in files}
    for file in files:
        stored = [document["spec"] for document in yaml.safe_load_all(file.read_text()) if document]
        read = [resource.manifest()["spec"] for resource in manifests.load_file(file)]
        assert samples.list_losses(stored, read) == []


def test_a_recipe_divides_its_table_as_its_release_did(tmp_path: Path) -> None:
    project = samples.unpack("0.8.0-recipe", tmp_path) / "divided"
    recipe = recipes.load(project)
    stored = tomllib.loads((project / "hanse-partition.toml").read_text())
    assert samples.list_losses(stored, recipe.model_dump()) == []

    partition = recipe.divide(project, Session())
    directories = [tmp_path / edge for edge in partition.rows]
    for directory in directories:
        directory.mkdir()
    partition.write(directories)

    parts = {directory.name: (directory / "data.csv").read_text() for directory in directories}
    assert parts == {edge.name: (edge / "data/data.csv").read_text() for edge in project.glob("edges/edge-*")}


@pytest.mark.slow
def test_the_report_of_an_early_template_warns_of_its_split(tmp_path: Path) -> None:
    (run,) = samples.unpack("0.3.0-template", tmp_path).glob("hanse-runs/*")
    result = terminal.hanse("report", run, "--to", tmp_path / "report.html")
    assert result.exit_code == 0, result.output
    assert "holds out rows by a hash of their content" in (tmp_path / "report.html").read_text()
