"""A simulation measures its model without the edges' state, and serves only what it has measured."""

import json
import re
import shutil
from pathlib import Path

import pytest

import hanse
from tests.process import federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

CLIENT_APP = """
import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()


@app.train()
def train(message, context):
    context.state["site"] = ArrayRecord([np.array(30.0)])
    arrays = {name: Array(array.numpy() + 1) for name, array in message.content["arrays"].items()}
    content = {"arrays": ArrayRecord(arrays), "metrics": MetricRecord({"num-examples": 1})}
    return Message(RecordDict(content), reply_to=message)


@app.evaluate()
def evaluate(message, context):
    answer = float(message.content["arrays"]["bias"].numpy()[0]) + OFFSET
    metrics = MetricRecord({"mae": abs(33 - answer), "num-examples": 1})
    return Message(RecordDict({"metrics": metrics}), reply_to=message)


def load(arrays):
    def predict(inputs):
        return {"y": float(arrays["bias"][0]) * inputs["x"]}

    predict.inputs = {"x": "FP64"}
    return predict
"""
"""Two rounds give a weight of 2, and the truth is 33."""
READS_OFFSET = 'float(context.state["site"]["0"].numpy())'
PREDICTOR = '[tool.hanse]\npredictor = "tiny.client_app:load"\n'


def simulate(place: Path, offset: str) -> str:
    spec = {"app": {"source": {"path": "app"}, "runConfig": {"rounds": 2}}}
    code = CLIENT_APP.replace("OFFSET", offset)
    project = federations.SimulationFiles(federations.honest(2), spec, client_app=code).write(place / "p")
    (project / "app/pyproject.toml").write_text(federations.PYPROJECT + PREDICTOR)
    (place / "new.csv").write_text("x\n1\n")
    done = running.complete(place, "simulate", project, "--keep", "run")
    assert done.process.returncode == 0, done.diagnostics()
    return done.stdout


@pytest.mark.promise("The figure that a simulation shows is the stored model's")
def test_a_model_that_needs_the_edges_offsets_is_served_only_after_the_apps_choice(tmp_path: Path) -> None:
    summary = simulate(tmp_path, f'({READS_OFFSET} if "site" in context.state else 0)')
    assert re.search(r"result +mae 31\b", summary) and re.search(r"mae 1\b.*with the edges' state", summary)
    run = hanse.run(tmp_path / "run")
    assert run.metrics["mae"] == 31
    assert json.loads((tmp_path / "run/card.json").read_text())["evaluated_with_state"] == [
        "edge-1",
        "edge-2",
    ]
    with pytest.raises(hanse.Error, match=r"its mae is 31\.0+ without the edges' .*, and 1\.0+ with it"):
        run.predict({"x": [1]})
    refused = running.complete(tmp_path, "predict", "run", "new.csv")
    assert refused.process.returncode != 0 and "Set personal-state" in refused.stderr
    shutil.copytree(tmp_path / "run", tmp_path / "hanse-runs/run")
    apply = "apply", "p/training.yaml", "--dry-run=client"
    for command in (apply, ("handout", "p", "edge-1", "edge-2", "--purpose", "Test")):
        refused = running.complete(tmp_path, *command)
        assert refused.process.returncode != 0 and "Set personal-state" in refused.stderr, refused.stderr

    with (tmp_path / "p/app/pyproject.toml").open("a") as project:
        project.write("personal-state = false\n")
    assert running.complete(tmp_path, *apply).process.returncode == 0
    scored = running.complete(tmp_path, "predict", "run", "new.csv", "--app", "p/app")
    assert float(scored.stdout.splitlines()[1].split(",")[1]) == 2, scored.diagnostics()
    again = running.complete(tmp_path, "simulate", "p", "--keep", "again")
    assert re.search(r"result +mae 31\b", again.stdout) and "not served" not in again.stdout
    assert running.complete(tmp_path, "predict", "again", "new.csv").stdout == scored.stdout


@pytest.mark.parametrize(
    "offset", ["0", "0 * len(context.state.setdefault('split', ArrayRecord([np.arange(3)])))"]
)
def test_state_that_no_figure_depends_on_changes_nothing(tmp_path: Path, offset: str) -> None:
    assert "not served" not in simulate(tmp_path, offset)
    scored = running.complete(tmp_path, "predict", "run", "new.csv")
    assert scored.process.returncode == 0 and "state" not in scored.stderr


def test_a_failed_evaluation_leaves_the_run_completed_and_its_figures_marked(tmp_path: Path) -> None:
    summary = simulate(tmp_path, READS_OFFSET)
    assert ": Completed" in summary and re.search(r"mae 1\b.*with the edges' state", summary)
    refusal = running.complete(tmp_path, "predict", "run", "new.csv").stderr
    assert "an evaluation without it has failed" in refusal and "KeyError" in refusal
