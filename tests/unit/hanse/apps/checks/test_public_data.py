"""Datasets of Hugging Face: declared ones travel with the app, and others are noticed."""

from __future__ import annotations

import importlib.util
import json
import os
import shutil
from pathlib import Path

import pytest

from federation.apps import bundle, environment, errors
from federation.apps import lock as locks
from federation.system import library_settings
from hanse.apps.checks import public_data, readiness
from hanse.apps.packages import cache, environments, hugging_face, locking, offline
from hanse.common.session.errors import Failed, SimulationError
from hanse.common.session.session import Session
from hanse.simulation import app_environments
from hanse.simulation.local import scenario
from tests.fakes import package_index, wheels
from tests.process import federations
from tests.unit.hanse.apps import locked_apps
from tests.unit.hanse.apps.adopted_scripts import CLIENT, SERVER, create
from tests.unit.hanse.apps.locked_apps import Notes, write_app

index, notes, session = locked_apps.index, locked_apps.notes, locked_apps.session

LIBRARY = """
import os, pathlib
from types import SimpleNamespace as Answer

def hf_hub_download(name, file, revision, repo_type):
    if os.environ.get("HF_HUB_OFFLINE") == "1" or os.environ.get("TRANSFORMERS_OFFLINE") == "1":
        raise ConnectionError("offline mode is enabled")
    return str(pathlib.Path(os.environ["REPOSITORIES"], repo_type, name, file))

def repo_info(name, revision, repo_type, files_metadata):
    files = pathlib.Path(hf_hub_download(name, "", revision, repo_type)).iterdir()
    return Answer(sha="a" * 40, siblings=[Answer(rfilename=f.name, size=f.stat().st_size) for f in files])
"""


@pytest.mark.promise("A declared dataset is where load_dataset finds it without a network")
def test_a_declared_data_set_lies_in_the_working_directory_without_its_code(
    tmp_path: Path,
    session: Session,
    notes: Notes,
    index: package_index.Index,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    if importlib.util.find_spec("huggingface_hub"):
        pytest.skip("the real library of Hugging Face would be used")
    index.add("huggingface-hub", files={"huggingface_hub.py": LIBRARY})
    for name in library_settings.OFFLINE:
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("REPOSITORIES", str(tmp_path))
    (tmp_path / "dataset/org/rows").mkdir(parents=True)
    for name in ("train.csv", "rows.py", "rows.pyc"):
        (tmp_path / "dataset/org/rows" / name).write_text(name)
    app = write_app(tmp_path, more='[tool.hanse]\ndatasets = ["org/rows"]')
    (app / "study.py").write_text("from datasets import load_dataset\nload_dataset('org/rows')")

    readiness.check(session, app, {"app": {}}, is_pinned=False)
    assert "every edge gets all of the dataset org/rows (9 B)" in notes.text
    assert "no edge can download" not in notes.text
    lock = locking.check(app)
    assert [file.name for file in lock.files] == ["org/rows/train.csv"]

    shutil.rmtree(cache.root())
    monkeypatch.setenv(environment.OFFLINE_VARIABLE, "1")  # the user's own choice also holds for Hanse
    with offline.for_apps(), pytest.raises(Failed, match="offline mode"), environments.of_app(session, app):
        pass
    monkeypatch.delenv(environment.OFFLINE_VARIABLE)
    with offline.for_apps(), environments.of_app(session, app) as directory:
        monkeypatch.setenv(environment.VARIABLE, str(directory))
        bundle.unpack(bundle.pack(app).data, tmp_path / "unpacked")
        for _ in range(2):  # a restart links again
            environment.link_files(tmp_path / "unpacked")
        assert not (tmp_path / "unpacked/org/rows/train.csv").is_symlink()  # `datasets` 3.1 counts no links
        assert (tmp_path / "unpacked/org/rows/train.csv").read_text() == "train.csv"
    with pytest.raises(errors.InvalidLock, match="is a module"):
        locks.parse(locks.dump(lock).replace(b"train.csv", b"train.py"))


@pytest.mark.parametrize(
    ("source", "want"),
    [
        ("FederatedDataset(dataset='org/a', partitioners={})", ["org/a"]),
        ("NAME = 'org/b'\ndatasets.load_dataset(NAME, split='test')", ["org/b"]),
        ("load_dataset(context.run_config['name'])", [public_data.COMPUTED]),
        ("load_dataset('csv', data_files=path)", []),
        ("load_dataset(context.node_config['data'])", []),
        ("load_dataset('/data/mine')", []),
        ("def load_dataset(name): ...\nload_dataset('mine')", []),
        ("seaborn.load_dataset('iris')", []),
        ("load_dataset(", []),
    ],
)
def test_an_undeclared_data_set_is_noticed(tmp_path: Path, source: str, want: list[str]) -> None:
    app = write_app(tmp_path)
    (app / "study.py").write_text(f"import datasets\n{source}")
    assert list(public_data.undeclared(app)) == want
    for note in public_data.notes(app):
        assert f"datasets = {json.dumps(want)}" in note and "replace the call in study.py:" in note


def test_a_model_travels_in_one_format() -> None:
    files = ["config.json", "pytorch_model.bin", "tf_model.h5", "flax_model.msgpack", "original/a.pth"]
    assert hugging_face.choose(files, ()) == ["config.json", "pytorch_model.bin"]
    assert hugging_face.choose(["onnx/model.onnx"], ()) == ["onnx/model.onnx"]


def test_a_declared_model_does_not_cut_a_simulation_off_from_an_undeclared_data_set(
    tmp_path: Path, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.delenv(environment.OFFLINE_VARIABLE, raising=False)
    plan = scenario.read(federations.SimulationFiles(federations.honest(2)).write(tmp_path / "study"))
    weights = wheels.blob(cache.directory("blobs"), "config.json", b"{}")
    model = locks.LockedRepository("org/tiny", "main", "a" * 40, (weights,))
    (plan.app_directory / locks.FILE).write_bytes(
        locks.dump(locks.Lock("3.11", locks.MACHINES, models=(model,)))
    )
    with app_environments.prepared(session, plan, tmp_path):
        assert environment.OFFLINE_VARIABLE not in os.environ, "the environment turns the libraries offline"
    (plan.app_directory / "tiny" / "rows.py").write_text("import datasets\ndatasets.load_dataset('org/rows')")
    with app_environments.prepared(session, plan, tmp_path):
        assert os.environ[environment.OFFLINE_VARIABLE] == "0"


@pytest.mark.slow
@pytest.mark.usefixtures("index")
def test_a_wrong_run_config_is_refused_before_any_package_is_locked(tmp_path: Path, session: Session) -> None:
    create(tmp_path, {"server.py": SERVER, "client.py": CLIENT, "requirements.txt": "curves"})
    training = tmp_path / "mine/training.yaml"
    training.write_text(training.read_text().replace("runConfig: {}", "runConfig: {rate: 1}"))
    with pytest.raises(SimulationError, match="no run config 'rate'"):
        app_environments.lock(session, scenario.read(tmp_path / "mine"))
    assert not (tmp_path / "mine/app" / locks.FILE).exists()
