"""Training on a table and predicting its rows, next to pandas, a scikit-learn pipeline and FastAPI."""

from __future__ import annotations

import contextlib
import http.client
import json
import statistics
from collections.abc import Iterator
from pathlib import Path

from tests.bench import everyday_costs, hanse, old_federation, processes, tables
from tests.bench.everyday_costs import Comparison, run_command
from tests.fakes import ports

_HANSE = (tables.PYTHON, *everyday_costs.HANSE)
_TURNS = 5
_WRITE = """
import sys, numpy as np, pandas as pd
rows, draw = int(sys.argv[2]), np.random.default_rng(0)
table = pd.DataFrame({f"value{number}": draw.normal(50, 10, rows).round(2) for number in range(7)})
risk = table.value0 - table.value1 + draw.normal(0, 10, rows)
table.mask(draw.random(table.shape) < 0.05).assign(
    age=draw.integers(18, 95, rows),
    sex=draw.choice(["female", "male"], rows),
    ward=draw.choice(["north", "south", "intensive care"], rows),
    outcome=np.where(risk > 0, "ill", "well"),
).to_csv(sys.argv[1], index=False)
"""
_TRAIN = """
import pickle, sys, pandas as pd
from sklearn import compose, impute, linear_model, metrics, model_selection, pipeline, preprocessing
rows = pd.read_csv(sys.argv[1])
labels, categories = rows.pop("outcome"), ["sex", "ward"]
numbers = pipeline.make_pipeline(impute.SimpleImputer(add_indicator=True), preprocessing.StandardScaler())
columns = compose.make_column_transformer((preprocessing.OneHotEncoder(), categories), remainder=numbers)
model = pipeline.make_pipeline(columns, linear_model.LogisticRegression())
train, test, train_labels, test_labels = model_selection.train_test_split(rows, labels, test_size=0.2)
print(metrics.roc_auc_score(test_labels, model.fit(train, train_labels).predict_proba(test)[:, 1]))
with open("pipeline.pickle", "wb") as file:
    pickle.dump(model, file)
"""
_PREDICTOR = """
import json, pickle, statistics, sys, time, pandas as pd
with open("pipeline.pickle", "rb") as file:
    model = pickle.load(file)
def predict(rows):
    chances = model.predict_proba(rows)
    return pd.DataFrame({"outcome": model.classes_[chances.argmax(1)], "probability": chances.max(1)})
"""
_TIME_CALLS = f"""{_PREDICTOR}
import hanse
rows, calls = pd.read_csv(sys.argv[1]).drop(columns="outcome"), (hanse.run("run").predict, predict)
def measure(call):
    began = time.process_time()
    assert len(call(rows)) == len(rows)
    return time.process_time() - began
_, *turns = [list(map(measure, calls)) for _ in range(1 + {_TURNS})]
print(json.dumps(list(map(statistics.median, zip(*turns)))))
"""
_SERVE = f"""{_PREDICTOR}
import fastapi, uvicorn
app = fastapi.FastAPI()
@app.post("/v2/models/stays/infer")
async def infer(request: fastapi.Request):
    rows = pd.DataFrame(await request.json())
    return fastapi.responses.JSONResponse(predict(rows).to_dict("records"))
uvicorn.run(app, port=int(sys.argv[1]), access_log=False, timeout_keep_alive=600)
"""
_TO_JSON = """
import sys, pandas as pd
print(pd.read_csv(sys.argv[1], nrows=int(sys.argv[2])).drop(columns="outcome").to_json(orient="records"))
"""


def _write_table(directory: Path, rows: int) -> Path:
    run_command(directory, tables.PYTHON, "-c", _WRITE, table := directory / f"{rows}.csv", rows)
    return table


def _create_project(directory: Path, rows: int) -> dict[str, tuple[object, ...]]:
    """Return the commands with which Hanse and scikit-learn train on a new table."""
    table = _write_table(directory, rows)
    run_command(directory, *_HANSE, "new", "stays", "--partition", table, "--edges", 3)
    return {
        "hanse": (*_HANSE, "simulate", "stays", "--offline"),
        "baseline": (tables.PYTHON, "-c", _TRAIN, table),
    }


def compare_simulations(directory: Path, quick: bool) -> Iterator[Comparison]:
    for rows, times in ((10_000, 1),) if quick else ((10_000, 3), (1_000_000, 1)):
        (place := directory / str(rows)).mkdir()
        seconds = everyday_costs.time_commands(place, _create_project(place, rows), times)
        yield Comparison(f"`hanse simulate`, {rows:,} rows", seconds["hanse"], seconds["baseline"], 3)


def compare_predictions(directory: Path, quick: bool) -> Iterator[Comparison]:
    commands = _create_project(directory, 5000)
    run_command(directory, *commands["hanse"], "--keep", "run")
    run_command(directory, *commands["baseline"])
    for rows in (10_000,) if quick else (1000, 200_000):
        table = _write_table(directory, rows)
        seconds, baseline = json.loads(run_command(directory, tables.PYTHON, "-c", _TIME_CALLS, table))
        yield Comparison(f"`run.predict`, {rows:,} rows", seconds, baseline, 1)
    port_of = {"hanse": ports.reserve(), "baseline": ports.reserve()}
    with processes.Group(directory, everyday_costs.build_environment(directory)) as group:
        group.start("hanse", [*map(str, _HANSE), "serve", "run", "--port", str(port_of["hanse"])])
        group.start("baseline", [str(tables.PYTHON), "-c", _SERVE, str(port_of["baseline"])])
        group.wait_until(lambda: all("http://" in group.said(name) for name in port_of), "the servers", 300)
        for size, rows, requests, limit in (("one row", 1, 50, 0.5), ("10,000 rows", 10_000, 2, 1)):
            body = run_command(directory, tables.PYTHON, "-c", _TO_JSON, table, rows).encode()
            _, *turns = (
                [_time_requests(group.pid(name), port, body, requests) for name, port in port_of.items()]
                for _ in range(1 + _TURNS)
            )
            seconds, baseline = map(statistics.median, zip(*turns, strict=True))
            yield Comparison(f"a served request, {size}", seconds, baseline, limit)


def _time_requests(pid: int, port: int, body: bytes, requests: int) -> float:
    """Return a server's CPU seconds for each request."""
    before = old_federation.read_cpu_seconds(pid)
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as connection:
        for _ in range(requests):
            connection.request("POST", "/v2/models/stays/infer", body, {"Content-Type": "application/json"})
            answer = connection.getresponse()
            text = answer.read()
            if answer.status != http.HTTPStatus.OK:
                raise hanse.BenchError(f"a server answered with {answer.status}: {text[:200]!r}")
    return (old_federation.read_cpu_seconds(pid) - before) / requests
