"""A model whose app has a lock, as MLflow gets and loads it."""

from __future__ import annotations

import dataclasses
import shutil
import tomllib
from pathlib import Path

import numpy as np
import pytest

from coordinator.tracker import mlflow_records, model_loader, run_files
from federation.apps import lock as locks
from federation.models import stored_models as stored
from federation.serving import pyfunc
from tests.fakes import stored_models, wheels
from tests.process import federations

PREDICTOR = """
import pathlib

def load(arrays):
    factor = int(pathlib.Path(__file__).with_name("data").joinpath("factor.bin").read_text())
    return lambda inputs: {"y": inputs["x"] * factor}
"""


@pytest.fixture
def model(tmp_path: Path) -> Path:
    app, blobs = tmp_path / "app", tmp_path / "blobs"
    app.mkdir()
    (app / "pyproject.toml").write_text(federations.PYPROJECT + '[tool.hanse]\npredictor = "scaling:load"\n')
    (app / "scaling.py").write_text(PREDICTOR)
    only_x86 = dataclasses.replace(wheels.package(blobs, "fast", "2.0+cpu"), machines=("x86_64",))
    packages, files = (
        (wheels.package(blobs, "brought"), only_x86),
        (wheels.blob(blobs, "data/factor.bin", b"3"),),
    )
    (app / locks.FILE).write_bytes(locks.dump(locks.Lock("3.11", locks.MACHINES, packages, files)))
    return stored_models.store(tmp_path / "model", {"weights": np.zeros(1)}, app=app)


def test_the_requirements_have_the_locked_versions(model: Path) -> None:
    files = mlflow_records.pyfunc_files(
        run_files.project(model), {}, model_loader.loader(), run_files.lock(model)
    )
    assert files["requirements.txt"].decode().splitlines()[-2:] == [
        "brought==1.0",
        "fast==2.0; platform_machine == 'x86_64'",
    ]


def test_the_predictor_gets_its_declared_file_only_as_it_was_locked(model: Path) -> None:
    file = model / stored.DECLARED_FILES / "data" / "factor.bin"
    file.parent.mkdir(parents=True)
    file.write_bytes(b"3")
    assert pyfunc.Model(model).predict({"x": [2]})["y"].tolist() == [6]
    for damage in (lambda: file.write_bytes(b"4"), lambda: shutil.rmtree(file.parent)):
        damage()
        with pytest.raises(pyfunc.NotLoadable, match=r"lacks the app's file .*factor\.bin.*copy it"):
            pyfunc.Model(model)


def test_the_loader_of_tables_has_the_version_ranges_of_hanse() -> None:
    project = tomllib.loads((Path(__file__).parents[4] / "pyproject.toml").read_text())["project"]
    ranges = {line for line in model_loader.loader(with_tables=True).requirements if ">=" in line}
    assert ranges
    assert ranges <= set(project["dependencies"])
