"""A simulation that is tracked in a real MLflow server, and what MLflow's own package then reads there."""

from __future__ import annotations

import json
import math
import os
import shutil
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pytest

import hanse
from coordinator.tracker import export, mlflow_client
from federation.models import round_history
from tests.fakes import finished_runs, ports, stored_models
from tests.fakes import mlflow as mlflow_fakes
from tests.process import federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.full]

PROGRAMS = running.ROOT / ".venv-mlflow-server" / "bin"
SETTINGS = {"MLFLOW_DISABLE_TELEMETRY": "true", "MLFLOW_SERVER_ENABLE_JOB_EXECUTION": "false"}

HIDE_HANSE = "import sys; sys.modules.update(hanse=None, federation=None, coordinator=None)"
"""Each environment of the tests has Hanse. After this line, its imports fail."""

READ_BACK = """
import json, sys
import mlflow
url, run, model = sys.argv[1:]
client = mlflow.MlflowClient(url)
mlflow.set_tracking_uri(url)
found = client.get_run(run)
version = client.get_model_version(model, "1")
info = mlflow.models.get_model_info(f"models:/{model}/1")
print(json.dumps({
    "status": found.info.status,
    "parameters": found.data.params,
    "total": [(one.step, one.value) for one in client.get_metric_history(run, "evaluate/total")],
    "cluster": [one.step for one in client.get_metric_history(run, "clusters/edge-1/train/loss")],
    "files": [one.path for one in client.list_artifacts(run, "model")],
    "run": version.run_id,
    "inputs": info.signature.inputs.to_dict(),
}))
"""

PREDICT = """
import json, sys
import mlflow, pandas
mlflow.set_tracking_uri(sys.argv[1])
model = mlflow.pyfunc.load_model("models:/lab.study/1")
patients = pandas.DataFrame({"age": 63, "sex": 1, "cp": 4, "chol": [None, 400], "ward": "A"}, ["a", "b"])
name = mlflow.get_run(model.metadata.run_id).info.run_name
print(json.dumps([name, model.predict(patients)["risk"].to_dict()]))
"""

PREDICT_WITH_SIGNATURE = """
import json, socket, sys, threading
import mlflow, pandas, requests, uvicorn
from mlflow.pyfunc import scoring_server
mlflow.set_tracking_uri(sys.argv[1])
model = mlflow.pyfunc.load_model(sys.argv[2])
rows = [{"age": 63, "ward": "A"}, {"age": 41.5, "ward": "BC"}]
frame = pandas.DataFrame({"age": [63, 41], "ward": ["A", "BC"]}, ["a", "b"])
listener = socket.create_server(("127.0.0.1", 0))
server = uvicorn.Server(uvicorn.Config(scoring_server.init(model), access_log=False))
threading.Thread(target=server.run, args=([listener],), daemon=True).start()
url = f"http://127.0.0.1:{listener.getsockname()[1]}/invocations"
print(json.dumps({
    "frame": model.predict(frame)["risk"].to_dict(),
    "rows": list(model.predict(rows)["risk"]),
    "columns": list(model.predict({"age": [63, 41], "ward": ["A", "BC"]})["risk"]),
    "served": [requests.post(url, json={key: rows}).json() for key in ("dataframe_records", "inputs")],
}))
"""
PREDICTOR = """
def load(arrays):
    def predict(inputs):
        return {"risk": inputs["age"] + [len(ward) for ward in inputs["ward"]]}
    predict.inputs = {"age": "FP64", "ward": "BYTES"}
    return predict
"""


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """One server for all tests: it needs 23 seconds of CPU time to start."""
    if not (PROGRAMS / "mlflow").exists():
        output = "MLflow is not installed: python3 tools/environment.py .venv-mlflow-server mlflow-server"
        pytest.fail(output) if os.environ.get("CI") else pytest.skip(output)
    place = tmp_path_factory.mktemp("mlflow")
    port = ports.reserve()
    stored = (
        "--backend-store-uri",
        f"sqlite:///{place}/mlflow.db",
        "--artifacts-destination",
        place / "files",
    )
    command = (PROGRAMS / "mlflow", "server", "--workers", 1, "--host", "127.0.0.1", "--port", port, *stored)
    with subprocess.Popen(
        list(map(str, command)),
        cwd=place,
        env={**os.environ, **SETTINGS, "PATH": f"{PROGRAMS}:{os.environ['PATH']}"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        start_new_session=True,
    ) as process:
        assert process.stdout is not None
        # The server stops answering when the pipe for its log is full.
        rest_of_log = threading.Thread(target=process.stdout.read)
        try:
            output = []
            for line in process.stdout:
                output.append(line)
                if "Application startup complete" in line:
                    break
            else:
                pytest.fail("".join(output))
            rest_of_log.start()
            yield f"http://127.0.0.1:{port}"
        finally:
            os.killpg(process.pid, 15)
            if rest_of_log.is_alive():
                rest_of_log.join()


def without_hanse(program: str, *arguments: str) -> Any:
    """Run a program in MLflow's environment. Return the JSON of its last line."""
    command = [PROGRAMS / "python", "-c", HIDE_HANSE + program, *arguments]
    process = subprocess.run(command, env={**os.environ, **SETTINGS}, capture_output=True, text=True)
    assert process.returncode == 0, process.stderr
    return json.loads(process.stdout.splitlines()[-1])


def test_a_simulation_is_a_run_with_a_registered_model(url: str, tmp_path: Path) -> None:
    """MLflow's package reads its metrics, its files, and the signature that the app declares."""
    declared = '\n[tool.hanse.signature]\ninputs = {age = "FP64", scan = ["FP32", [-1, 28, 28]]}\n'
    federations.SimulationFiles(
        federations.honest(2), pyproject=federations.PYPROJECT + declared, spec={"clusters": {"minimum": 2}}
    ).write(tmp_path / "scenario")

    run = running.simulate(tmp_path, tmp_path / "scenario", "--track", url)

    assert run.process.returncode == 0, run.diagnostics()
    logged = run.report["tracking"]
    assert not logged["message"]
    name = logged["url"].rpartition("/")[2]
    tracked = without_hanse(READ_BACK, url, name, "lab.tiny")
    assert tracked["status"] == "FINISHED"
    assert tracked["parameters"]["rounds"] == "2"
    assert [step for step, _ in tracked["total"]] == [1, 2]
    assert tracked["cluster"] == [1, 2]
    assert "model/model.safetensors" in tracked["files"]
    assert tracked["run"] == name
    assert [tensor["name"] for tensor in tracked["inputs"]] == ["age", "scan"]


def test_mlflow_loads_the_model_of_a_renamed_run(
    url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    finished_runs.write("a", {}, {"auc": 0.8})
    for name in ("draft", "final"):
        hanse.run("a").edit(name=name)
        assert running.complete(tmp_path, "track", "a", "--to", url).process.returncode == 0

    name, risks = without_hanse(PREDICT, url)

    assert name == "final"
    assert 0 < risks["a"] != risks["b"] < 1


async def test_a_model_with_a_signature_takes_frames_and_lists(url: str, tmp_path: Path) -> None:
    app = shutil.copytree(stored_models.HOSPITALS / "app", tmp_path / "app")
    (app / "heart/serve.py").write_text(PREDICTOR)
    with (app / "pyproject.toml").open("a") as project:
        project.write('[tool.hanse.signature]\ninputs = {age = "FP64", ward = "BYTES"}\n')
        project.write('outputs = {risk = "FP64"}\n')
    model = stored_models.store(tmp_path / "model", {"w": np.ones(1)}, app=app)
    training = mlflow_fakes.record("uid-3", "lab/wards", "Completed", 1_766_000_000.0, 1_766_000_009.0, "")
    async with mlflow_client.connect(url, {}) as client:
        await export.export(client, export.Target.of(training.run), training, model, {})

    assert without_hanse(PREDICT_WITH_SIGNATURE, url, "models:/lab.wards/1") == {
        "frame": {"a": 64, "b": 43},
        "rows": [64, 43.5],
        "columns": [64, 43],
        "served": [{"predictions": [{"risk": 64}, {"risk": 43.5}]}] * 2,
    }


async def test_numbers_that_json_lacks_and_many_clusters(url: str, tmp_path: Path) -> None:
    """What the fake server of the quick tests accepts, a real one accepts too, also a second time."""
    replies = {
        f"edge-{n}": round_history.Reply("Reported", examples=n, metrics={"loss": math.nan, "a b(c)": 1.0})
        for n in range(400)
    }
    record = round_history.Round(1, 1_766_000_000.0, 1.0, {"Train": round_history.Phase(clusters=replies)})
    (tmp_path / round_history.FILE).write_text(round_history.to_line(record) + "\n")
    training = mlflow_fakes.record(
        "uid-2", "lab/many", "Failed", 1_766_000_000.0, 1_766_000_009.0, "No quorum."
    )
    async with mlflow_client.connect(url, {}) as client:
        target = export.Target.of(training.run)
        first = await export.export(client, target, training, tmp_path, {"runConfig": {"rate": 0.1}})
        assert first == await export.export(client, target, training, tmp_path, {"runConfig": {"rate": 0.1}})
    assert first.round == 1
