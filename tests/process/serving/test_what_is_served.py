"""What `hanse simulate`, `hanse report` and `hanse serve` say about a model that is worse than it looks."""

from __future__ import annotations

import json
import re
import signal
import urllib.error
import urllib.request
from pathlib import Path

import numpy as np
import pytest

import hanse
from hanse.common.session.session import Session
from hanse.projects.reports import writing
from tests.process import conftest, federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

STALLING_APP = """
import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()


@app.train()
def train(message, context):
    assert message.content["config"]["server-round"] < 5, "the scanner is out of paper"
    arrays = {name: array.numpy() for name, array in message.content["arrays"].items()}
    edge = context.node_config["partition-id"]
    arrays["weights"][:] = 1
    arrays["bias"][:] = 7 if edge else message.content["config"]["server-round"]
    content = {"arrays": ArrayRecord({name: Array(values) for name, values in arrays.items()})}
    return Message(RecordDict({**content, "metrics": MetricRecord({"num-examples": 5})}), reply_to=message)


def load(arrays):
    def predict(inputs):
        raise RuntimeError(f"cannot reshape {inputs['x'][0]:.0f}")

    predict.inputs = {"x": "FP64"}
    return predict
"""


def create(place: Path) -> Path:
    (place / "app/tiny").mkdir(parents=True)
    project = federations.PYPROJECT.replace("evaluate = 1.0", "evaluate = 0.0")
    (place / "app/pyproject.toml").write_text(project + '[tool.hanse]\npredictor = "tiny.client_app:load"\n')
    (place / "app/tiny/server_app.py").write_text(federations.SERVER_APP)
    (place / "app/tiny/client_app.py").write_text(STALLING_APP)
    return hanse.new(place / "project", app=place / "app")


def test_an_edge_that_repeats_its_reply_is_reported(tmp_path: Path) -> None:
    run = running.complete(
        tmp_path, "simulate", create(tmp_path), "--set", "spec.app.runConfig.rounds=4", "--keep", "run"
    )
    assert "Warning: south sent the same arrays as in the round before in the last 3" in run.stdout
    last = json.loads((tmp_path / "run/rounds.jsonl").read_text().splitlines()[-1])["phases"]["Train"]
    assert {name: reply.get("repeated") for name, reply in last["clusters"].items()} == {
        "north": None,
        "south": True,
    }
    assert "unchanged" not in last["clusters"]["south"]


def test_serve_says_that_the_run_failed_and_shows_the_predictors_error(
    tmp_path: Path, start: conftest.Starter
) -> None:
    words = ("--set", "spec.app.runConfig.rounds=6", "--keep", "run")
    assert running.complete(tmp_path, "simulate", create(tmp_path), *words).process.returncode == 1
    server = start("serve", tmp_path / "run", "--port", 0)
    server.until(lambda: "curl" in server.stdout, "it prints the command")
    assert re.search(
        r"this model is from round 4 of .*run, which has not completed \(Failed\)", server.stderr
    )

    url = re.findall(r"http://\S+/infer", server.stdout)[0]
    with pytest.raises(urllib.error.HTTPError) as refusal:
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, b'{"x": 4711}')
    with refusal.value:
        assert b"4711" not in refusal.value.read()
    assert "RuntimeError: cannot reshape 4711" in server.stderr
    server.signal(signal.SIGINT)
    assert server.wait() == 0


def test_summary_and_report_show_that_a_high_r2_only_tells_the_edges_apart(tmp_path: Path) -> None:
    draw, lines = np.random.default_rng(1), ["mill,hour,speed,noise"]
    for mill, speed, noise in (("old", 10, 90), ("new", 60, 50)):
        lines += [
            f"{mill},{hour},{draw.normal(speed, 8):.1f},{draw.normal(noise, 2):.2f}" for hour in range(200)
        ]
    (tmp_path / "t.csv").write_text("\n".join(lines))
    project = hanse.new(tmp_path / "mills", partition=tmp_path / "t.csv", by="mill", time="hour")
    run = running.complete(tmp_path, "simulate", project, "--keep", "run", "--set", "numbers=noise")

    assert float(re.findall(r"last round .*r2 (\S+)", run.stdout)[0]) > 0.8
    in_range = r"-[\d.]+ at \w+ to -[\d.]+ at \w+, so the model is no better than a constant at new, old"
    assert re.search(f"r2 by edge +{in_range}", run.stdout), run.stdout
    report = writing.write(Session(), tmp_path / "run", None, alone=False, copies=None, federation=None)
    assert re.search(
        f"one mean for all clusters .*; within the clusters, r2 is from {in_range}", report.summary
    )
