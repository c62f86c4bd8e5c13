"""`hanse new` gives a federation that runs as it is."""

from __future__ import annotations

import resource
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from typer import testing

from edge_agent.agent.datasets import offers
from hanse.cli import root
from hanse.projects.scaffolding.projects import STARTER
from hanse.simulation.local import preflight, scenario
from tests.process import federations, running

PREDICT = """
import pathlib, sys
import numpy as np
from federation.models import stored_models
from federation.serving import server
model = server.load(stored_models.open_model(pathlib.Path(sys.argv[1])), pathlib.Path(sys.argv[2]))
house = {name: np.array([value]) for name, value in (("area", 100.0), ("rooms", 3.0), ("age", 30.0))}
print(*model.predictor(house)["price"])
"""


def new(*arguments: str) -> testing.Result:
    return testing.CliRunner().invoke(root.app, ["new", *arguments])


@pytest.mark.process
def test_the_new_federation_trains(tmp_path: Path) -> None:
    """Its three edges learn, and the training has the directory's name. Two more edges have a wrong value."""
    created = new(str(tmp_path / "House Prices"))
    assert created.exit_code == 0, created.output
    study = tmp_path / "House Prices"
    for edge_name, path in (("kiel", "$(MOUNT_PATH)/data.csv"), ("ulm", "$(MOUNT_PATH)/./data.csv")):
        # Kiel reads its own file. Ulm's path leads to the agent's copy.
        manifest = shutil.copytree(study / "edges/south", study / "edges" / edge_name) / "site.yaml"
        manifest.write_text(manifest.read_text().replace("$(MOUNT_PATH)/data.csv", path))
        manifest.with_name("data.csv").write_text("area,rooms,age,price\nbig,3,20,250\n")
    dropouts = ("--set", 'spec.round.minimumFraction="0.5"')
    run = running.simulate(tmp_path, "House Prices", *dropouts, module="hanse.cli.main")
    assert run.process.returncode == 0, run.diagnostics()
    report = run.report
    assert (report["state"], report["training"]) == ("Completed", "lab/house-prices")
    for edge_name in ("kiel", "ulm"):
        assert f"edges/{edge_name}/data.csv, line 2, column area" in run.stdout
    errors = [entry["values"]["error"] for entry in report["metrics"] if entry["phase"] == "Evaluate"]
    assert errors[-1] < errors[0] / 3
    answer = subprocess.run(
        [sys.executable, "-c", PREDICT, report["results"], "House Prices/app"],
        cwd=tmp_path,
        capture_output=True,
    )
    assert float(answer.stdout) > 0, answer.stderr


@pytest.mark.slow
@pytest.mark.process
def test_an_own_app_trains_without_a_manifest_to_write(tmp_path: Path) -> None:
    """Each edge has its own part of the data. The new directory may be within the app's."""
    app = federations.SimulationFiles(federations.honest(1)).write(tmp_path / "federation") / "app"
    created = new(str(app / "mine"), "--app", str(app))
    assert created.exit_code == 0, created.output
    assert not (app / "mine/app/mine").exists()
    edges = [scenario.read(app / "mine").edges[number].datasets[0].spec.node_config for number in (0, 1)]
    assert [(config["partition-id"], config["num-partitions"]) for config in edges] == [(0, 2), (1, 2)]
    run = running.simulate(tmp_path, app / "mine", "--edges", 4, module="hanse.cli.main")
    assert run.process.returncode == 0, run.diagnostics()
    report = run.report
    assert (report["training"], len(report["clusters"])) == ("lab/mine", 4)


def test_what_is_no_app_is_refused(tmp_path: Path) -> None:
    """Nothing is created."""
    refused = new(str(tmp_path / "mine"), "--app", str(tmp_path))
    assert refused.exit_code == 2
    assert "pyproject.toml" in refused.output
    assert not (tmp_path / "mine").exists()


def test_an_existing_directory_stays_as_it_is(tmp_path: Path) -> None:
    """The command refuses a directory with files, and takes an empty one."""
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine" / "notes.txt").write_text("keep")
    refused = new(str(tmp_path / "mine"))
    assert refused.exit_code == 2
    assert "exists already; choose a new directory" in refused.output
    assert new(str(tmp_path / "mine/missing/..")).exit_code == 2
    assert [path.name for path in (tmp_path / "mine").iterdir()] == ["notes.txt"]
    (tmp_path / "empty").mkdir()
    assert new(str(tmp_path / "empty")).exit_code == 0
    training = yaml.safe_load((tmp_path / "empty" / "training.yaml").read_text())
    assert training["metadata"]["name"] == "empty"


OWN_APP = ("--app", str(STARTER / "app"))


@pytest.mark.parametrize("options", [(), OWN_APP], ids=["example", "own app"])
@pytest.mark.parametrize("name", ["2026", "no", "null", "1e3", "2026-01-31"])
def test_a_name_stays_text(tmp_path: Path, name: str, options: tuple[str, ...]) -> None:
    assert new(str(tmp_path / name), *options).exit_code == 0
    assert scenario.read(tmp_path / name).training.name == name


@pytest.mark.slow
@pytest.mark.process
@pytest.mark.parametrize("arguments", [("studies/prices",), (".", *OWN_APP)], ids=["new", "empty"])
def test_a_full_disk_leaves_nothing_behind(tmp_path: Path, arguments: tuple[str, ...]) -> None:
    run = subprocess.run(
        [sys.executable, "-B", "-m", "hanse.cli.main", "new", *arguments],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (1500, 1500)),
    )
    (sentence,) = run.stderr.splitlines()
    assert "was not created: File too large; make room" in sentence
    assert (run.returncode, list(tmp_path.iterdir())) == (2, [])


def test_a_copied_edge_in_a_moved_folder_has_its_own_data(tmp_path: Path) -> None:
    new(str(tmp_path / "first"), *OWN_APP)
    study = (tmp_path / "first").rename(tmp_path / "My study (2026)")
    shutil.copytree(study / "edges/south", study / "edges/kiel")
    plan = scenario.read(study)
    folders = [offers.read(edge.datasets, [])[0].directory for edge in plan.edges]
    assert folders == [study / "edges" / edge_name / "data" for edge_name in ("kiel", "north", "south")]
    assert preflight.notes(scenario.with_edges(plan, 6)) == []


@pytest.mark.parametrize(
    ("folder", "edges"), [("edges/south/data", "kiel and north and south"), ("common", "kiel and south")]
)
def test_edges_with_one_folder_get_a_warning(tmp_path: Path, folder: str, edges: str) -> None:
    """North has its own partition, which excuses only a folder that belongs to no edge."""
    new(str(tmp_path), *OWN_APP)
    for manifest in tmp_path.glob("edges/*/site.yaml"):
        manifest.write_text(manifest.read_text().replace("path: data", f"path: {tmp_path / folder}"))
    shutil.copytree(tmp_path / "edges/south", tmp_path / "edges/kiel")
    (warning,) = preflight.notes(scenario.read(tmp_path))
    assert warning.startswith(f"{edges} read their data from the same folder, {tmp_path / folder};")
