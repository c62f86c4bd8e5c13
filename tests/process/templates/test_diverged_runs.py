"""A training whose loss explodes while its updates stay finite fails, and does not answer by accident."""

import json
from pathlib import Path

import pytest

import hanse
from tests.fakes import personal_app
from tests.process import federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

PYPROJECT = federations.PYPROJECT + 'growth = 10\n[tool.hanse]\npredictor = "tiny.client_app:load"\n'
EVALUATION = """
@app.evaluate()
def evaluate(message, context):
    loss = float(context.run_config["growth"] ** message.content["config"]["server-round"])
    return Message(RecordDict({"metrics": MetricRecord({"loss": loss, "num-examples": 1})}), reply_to=message)


def load(arrays):
    def predict(inputs):
        return {"y": float(arrays["bias"][0]) * inputs["x"]}

    predict.inputs = {"x": "FP64"}
    return predict
"""


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """The model is the number of its round, and the loss is `growth` to that power."""
    app = personal_app.write(tmp_path / "app", PYPROJECT.replace("rounds = 2", "rounds = 3"))
    (app / "tiny/client_app.py").write_text(
        personal_app.CLIENT_APP.partition("@app.evaluate")[0] + EVALUATION
    )
    (tmp_path / "new.csv").write_text("id,x\na,1\n")
    return hanse.new(tmp_path / "project", app=app)


def test_it_fails_and_answers_only_if_it_is_named(tmp_path: Path, project: Path, monkeypatch) -> None:
    simulated = running.complete(tmp_path, "simulate", project, "--pool", "-o", "json")
    report = json.loads(simulated.stdout)
    assert (simulated.process.returncode, report["state"], report["reason"]) == (1, "Failed", "ModelDiverged")
    assert "loss went from 10.00 in round 1" in report["message"] and "retry" not in report["message"]

    refused = running.complete(tmp_path, "serve")
    assert refused.process.returncode != 0 and "the latest run has diverged" in refused.stderr
    monkeypatch.chdir(tmp_path)
    with pytest.raises(hanse.Error, match="the latest run has diverged"):
        hanse.run().predict({"x": [1]})
    named = running.complete(tmp_path, "predict", report["results"], "new.csv")
    assert "which has not completed (Diverged)" in " ".join(named.stderr.split())
    assert float(named.stdout.splitlines()[1].split(",")[2]) == 3

    first = f'spec.model.from={{url: "{Path(report["model"]["path"]).as_uri()}"}}'
    continued = running.complete(tmp_path, "simulate", project, "--pool", "--set", first)
    assert continued.process.returncode == 0, "a trained model's loss may grow a hundredfold by chance"
    assert "iverged" not in continued.stdout


def test_it_completes_if_a_sound_round_is_kept(tmp_path: Path, project: Path) -> None:
    keep = "spec.model.keep={metric: loss, mode: Min}"
    simulated = running.complete(tmp_path, "simulate", project, "--pool", "--set", keep, "-o", "json")
    report = json.loads(simulated.stdout)
    assert (report["state"], report["model"]["round"]) == ("Completed", 1), simulated.diagnostics()


def test_it_does_not_fail_its_sweep(tmp_path: Path, project: Path) -> None:
    swept = running.complete(tmp_path, "simulate", project, "--sweep", "growth=1,10", "-o", "json")
    assert swept.process.returncode == 0, swept.diagnostics()
    sweep = json.loads(swept.stdout)
    assert [run["state"] for run in sweep["runs"]] == ["Completed", "Failed"]
    assert sweep["best"] == sweep["runs"][0]["run"]
