"""What `hanse track` sends of a named run, and the model that MLflow then loads."""

import ast
import importlib
import json
import pickle
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import pytest
import yaml
from typer import testing

import hanse
from hanse import pyfunc
from hanse.cli.root import app
from tests.fakes import finished_runs, histories, mlflow, stored_models, wandb


@pytest.fixture(autouse=True)
def _named_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", list(sys.path))
    model = {
        "keep": {"metric": "auc", "mode": "Max"},
        "from": {"url": "https://me:secret@models.example/m?key=secret"},
    }
    finished_runs.write("a", {"rate": 0.1}, {"auc": 0.8}, model=model)
    hanse.run("a").edit(name="baseline", note="Without Basel.", tags=["paper", "draft"])
    yield
    for name in [name for name in sys.modules if name.partition(".")[0] == "heart"]:
        del sys.modules[name]


def track(url: str) -> testing.Result:
    return testing.CliRunner().invoke(app, ["track", "a", "--to", url])


@pytest.mark.slow
def test_mlflow_gets_notes_and_model_settings_and_follows_edits() -> None:
    with mlflow.serve() as server:
        track(server.url)
        (run,) = server.runs.values()
        assert (run["name"], run["tags"]["mlflow.note.content"]) == ("baseline", "Without Basel.")
        assert run["parameters"]["spec.model.keep.metric"] == "auc"
        assert run["parameters"]["spec.model.from.url"] == "https://models.example/m"

        hanse.run("a").edit(name="final", untag="draft")
        track(server.url)
        assert (run["tags"]["mlflow.runName"], run["tags"]["hanse.tags"]) == ("final", "paper")


@pytest.mark.slow
@pytest.mark.promise("A tracker does not get the text of a simulated edge's error")
def test_a_failure_is_tracked_with_its_type_and_line_but_without_its_text() -> None:
    raised = "ValueError: could not convert string to float: 'Meier'"
    traceback = f'  File "ward/task.py", line 9, in load\n    age = float(cell)\n{raised}'
    members = [
        {"name": name, "state": "Failed", "reason": "ClientAppFailed", "message": message}
        for name, message in (("bonn", f"ward/task.py:9: {raised}\n{traceback}"), ("kiel", "Meier: no age"))
    ]
    failed = {
        "type": "Failed",
        "status": "True",
        "message": f"Too few replied: Meier: no age.\nbonn: {raised}",
    }
    directory = Path("hanse-runs/failed")
    histories.status(directory, phase="Failed", members=members, conditions=[failed])
    state = json.loads((directory / "status.json").read_text())
    state["training"]["metadata"]["uid"] = "uid-9"
    (directory / "status.json").write_text(json.dumps(state))
    with mlflow.serve() as server:
        testing.CliRunner().invoke(app, ["track", str(directory), "--to", server.url])
    (run,) = server.runs.values()
    assert "Meier" not in str(run)
    assert "bonn: ward/task.py:9: ValueError: (the text stays" in run["tags"]["mlflow.note.content"]


@pytest.mark.slow
def test_the_loader_of_a_model_needs_only_its_requirements(tmp_path: Path) -> None:
    """No index has a package `hanse`, so anybody could publish one."""
    with mlflow.serve() as server:
        track(server.url)
    flavor = mlflow.download_model(server.files, tmp_path)
    imported = set()
    for file in (tmp_path / flavor["code"]).rglob("*.py"):
        for node in ast.walk(ast.parse(file.read_text())):
            if isinstance(node, ast.Import | ast.ImportFrom) and not getattr(node, "level", 0):
                modules = [node.module] if isinstance(node, ast.ImportFrom) else [a.name for a in node.names]
                imported |= {str(module).partition(".")[0] for module in modules}
    packages = imported - sys.stdlib_module_names - {flavor["loader_module"].partition(".")[0]}
    requirements = (tmp_path / "requirements.txt").read_text()
    required = {line.partition(">=")[0].replace("-", "_") for line in requirements.split()}
    # arro3 is several packages, and pydantic brings its core.
    assert packages - {"arro3", "pydantic_core"} | {"arro3_io", "arro3_compute"} <= required
    assert "hanse" not in requirements
    conda = yaml.safe_load((tmp_path / flavor["env"]["conda"]).read_text())
    assert conda["dependencies"][-1] == {"pip": requirements.splitlines()}


def test_a_run_predicts_and_has_its_logs() -> None:
    run = hanse.run("a")
    risks = run.predict([{"age": 63, "sex": 1, "cp": 4}, {"age": 40, "sex": 0, "cp": 1}])["risk"]
    assert len(set(risks)) == 2 and all(0 < risk < 1 for risk in risks)
    with pytest.raises(hanse.Refused, match="age"):
        run.predict([{"age": "old"}])
    assert pickle.loads(pickle.dumps(run)).name == "baseline"

    (run.directory / "logs").mkdir(exist_ok=True)
    (run.directory / "logs" / "aggregator.log").write_text("first\nlast\n")
    assert run.logs("aggregator", tail=1) == [{"process": "aggregator", "line": "last"}]


def test_models_of_earlier_releases_are_loaded_by_hanse(tmp_path: Path) -> None:
    load = importlib.import_module("hanse.pyfunc")._load_pyfunc
    assert 0 < load("hanse-runs/a").predict({"age": 63, "sex": 1, "cp": 4})["risk"][0] < 1
    with pytest.raises(hanse.Error, match=r"there is no card\.json"):
        load(str(tmp_path))


@pytest.mark.slow
def test_the_logged_folder_is_a_pyfunc_model(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    with mlflow.serve() as server:
        track(server.url)
    flavor = mlflow.download_model(server.files, tmp_path)
    sys.path.insert(0, str(tmp_path / flavor["code"]))
    model = importlib.import_module(flavor["loader_module"])._load_pyfunc(str(tmp_path))

    patient = {"age": 63, "sex": 1, "cp": 4}
    without, with_cholesterol = model.predict([patient, patient | {"chol": 400}])["risk"]
    assert model.predict(patient)["risk"] == pytest.approx([without])
    assert without != with_cholesterol
    assert "values unlike the model's data: 1, the first is row 2;" in caplog.text
    assert "flwr" in (tmp_path / "requirements.txt").read_text()
    with pytest.raises(ValueError, match="input age"):
        model.predict(patient | {"age": "old"})


def test_two_versions_of_an_app_answer_with_their_own_code(tmp_path: Path) -> None:
    source, models = shutil.copytree(stored_models.HOSPITALS / "app", tmp_path / "app"), []
    for factor in (2, 3):
        (source / "heart/serve.py").write_text(
            f"load = lambda _: lambda inputs: {{'y': {factor} * inputs['x']}}"
        )
        models.append(
            pyfunc.Model(stored_models.store(tmp_path / str(factor), {"w": np.ones(1)}, app=source))
        )

    assert [model.predict({"x": [5]})["y"].tolist() for model in models] == [[10], [15]]


def test_weights_and_biases_gets_each_round_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "wandb", None)
    assert "pip install wandb" in track("wandb://team/heart").stderr
    service = wandb.Package(entities={"team"})
    monkeypatch.setitem(sys.modules, "wandb", service)

    assert "To log the run later" in track("wandb://strangers/heart").stderr
    assert track("wandb://team/heart").stdout == track("wandb://team/heart").stdout

    (run,) = service.runs.values()
    assert (run.options["name"], run.options["config"]["rate"]) == ("baseline", 0.1)
    assert run.options["settings"]["host"] == ""  # without it, wandb records the name of this machine
    assert [(step, values["clusters/bern/evaluate/auc"]) for step, values in run.history] == [(1, 0.8)]
    assert json.loads(run.artifacts["lab.study"].files["card.json"])["round"] == 1
