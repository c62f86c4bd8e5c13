"""Simulations whose edges share processes."""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from safetensors.numpy import load_file

from federation.models import round_history
from tests.process import counting, federations, masked, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

Starter = Callable[..., running.Run]
ONE_CORE = "tests.process.one_core"

OWNS_ITS_PROCESS = """
import atexit, logging, os, pathlib, pickle, random, sys

import numpy as np
import outside
from flwr.app import Array, ArrayRecord, ConfigRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

print("unseeded", random.random())
print("unseeded", np.random.random())
random.seed(1)
np.random.seed(2)
sys.path.insert(0, "helpers")
logger = logging.getLogger(__name__)
logger.addHandler(logging.FileHandler("app.log"))
app, first_names = ClientApp(), []
atexit.register(lambda: print("last words of", first_names[0], "after", open("names.txt").read()))


class Weight(float):
    pass


def draws():
    return [random.gauss(), np.random.normal()]


@app.train()
def train(message, context):
    import counter

    name = context.node_config["name"]
    first_names.append(name)
    counter.calls += 1
    logger.warning(name)
    os.write(1, f"native output of {name}\\n".encode())
    os.environ["NAMES"] = os.environ.get("NAMES", "") + name
    with open("names.txt", "a") as file:
        file.write(name)
    earlier = context.state.get("memory", {"names": ""})["names"]
    context.state["memory"] = ConfigRecord({"names": earlier + name})
    texts = [earlier, first_names[0], os.environ["NAMES"], open("app.log").read(), outside.first(name)]
    texts.append((pathlib.Path(__file__).parents[1] / "names.txt").read_text())
    change = sum("".join(texts).encode()) / 1000 + counter.calls + sum(draws())
    change *= pickle.loads(pickle.dumps(Weight(name[-1])))
    values = {key: array.numpy() + np.float32(change) for key, array in message.content["arrays"].items()}
    arrays = ArrayRecord({key: Array(value) for key, value in values.items()})
    metrics = MetricRecord({"num-examples": 1})
    return Message(RecordDict({"arrays": arrays, "metrics": metrics}), reply_to=message)
"""

WITH_TORCH = """
import torch

print("unseeded", torch.rand(1, dtype=torch.float64).item())
torch.manual_seed(3)


def draws():
    return torch.nn.functional.dropout(torch.randn(5)).tolist()
"""


def _spec(minimum: int, **run_config: object) -> dict[str, Any]:
    return {"app": {"source": {"path": "app"}, "runConfig": run_config}, "clusters": {"minimum": minimum}}


def _completed(place: Path, *arguments: object, libraries: Path | None = None) -> running.Run:
    place.mkdir(exist_ok=True)
    path = os.pathsep.join(map(str, filter(None, (running.ROOT, libraries, os.environ.get("PYTHONPATH")))))
    run = running.simulate(place, *arguments, module=ONE_CORE, environment={"PYTHONPATH": path})
    assert run.process.returncode == 0, run.diagnostics()
    run.assert_nothing_left()
    return run


def _log(run: running.Run, name: str) -> str:
    return Path(run.report["results"], "logs", f"{name}.log").read_text()


def _replies(run: running.Run) -> list[Any]:
    lines = Path(run.report["results"], round_history.FILE).read_text().splitlines()
    return [record.phases["Train"].clusters for record in round_history.read(lines)]


@pytest.mark.parametrize(
    "addition", ["", pytest.param(WITH_TORCH, marks=pytest.mark.torch)], ids=["numpy", "torch"]
)
def test_an_app_that_relies_on_its_process_gives_the_same_model(tmp_path: Path, addition: str) -> None:
    spec = _spec(2, **{"rounds": 3, "fraction-evaluate": 0.0})
    federation = federations.SimulationFiles(
        federations.honest(2), spec, client_app=OWNS_ITS_PROCESS + addition
    )
    scenario = federation.write(tmp_path / "scenario")
    (scenario / "app" / "helpers").mkdir()
    (scenario / "app" / "helpers" / "counter.py").write_text("calls = 0\n")
    own_code = tmp_path / "own-code"
    own_code.mkdir()
    (own_code / "outside.py").write_text("names = {}\nfirst = lambda name: names.setdefault(0, name)\n")

    separate = _completed(tmp_path / "separate", scenario, libraries=own_code)
    pooled = _completed(tmp_path / "pooled", scenario, "--pool", libraries=own_code)

    assert pooled.report["model"]["sha256"] == separate.report["model"]["sha256"]
    assert "take turns in one process" in pooled.stderr
    assert "2 of them run without a gate" in pooled.stderr
    assert "a process each" not in pooled.stderr
    assert "take turns" not in separate.stderr
    unseeded = []
    for edge, neighbour in (("edge-1", "edge-2"), ("edge-2", "edge-1")):
        log = _log(pooled, f"{edge}.client")
        assert log.count(f"native output of {edge}") == 3
        assert log.count(f"last words of {edge} after {edge * 3}") == 1
        assert "link up" in log
        assert "joined the federation" in _log(pooled, edge)
        assert neighbour not in log + _log(pooled, edge)
        unseeded += [line for line in log.splitlines() if line.startswith("unseeded")]
    assert len(set(unseeded)) == len(unseeded) >= 4


USES_A_LIBRARY = """
import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

import library
from tiny import task

np.random.seed(1)
app = ClientApp()


@app.train()
def train(message, context):
    change = 10.0 ** int(context.node_config["name"][-1])
    if message.content["config"]["server-round"] > 1:
        change = library.compute(task.first_rows, change)
    change = np.float32(change + np.random.random())
    arrays = {key: Array(array.numpy() + change) for key, array in message.content["arrays"].items()}
    records = {"arrays": ArrayRecord(arrays), "metrics": MetricRecord({"num-examples": 1})}
    return Message(RecordDict(records), reply_to=message)
"""

TASK = "rows = {}\ndef first_rows(value):\n    return rows.setdefault(0, value)\n"

KEEPS_A_PROCESS = """
import concurrent.futures, functools, multiprocessing

spawning = multiprocessing.get_context("spawn")
executor = functools.cache(lambda: concurrent.futures.ProcessPoolExecutor(1, spawning))
compute = lambda function, value: executor().submit(function, value).result()
"""

KEEPS_A_THREAD = """
import concurrent.futures, threading

executor, local = concurrent.futures.ThreadPoolExecutor(1), threading.local()
compute = lambda _, value: executor.submit(lambda: vars(local).setdefault("rows", value)).result()
"""

KEEPS_DATA = """
import numpy as np

tables = {}
compute = lambda _, value: tables.setdefault("train", np.full(3, value)).mean()
"""

USES_JOBLIB = """
import joblib

compute = lambda function, value: joblib.Parallel(n_jobs=2)([joblib.delayed(function)(value)])[0]
"""

USES_A_DATA_LOADER = """
import atexit
from torch.utils.data import DataLoader

def compute(function, value):
    loader = loaders.get(0) or DataLoader([value], num_workers=1, persistent_workers=IS_KEPT)
    if IS_KEPT:
        loaders[0] = loader
    return function(next(iter(loader)).item())

loaders = {}
atexit.register(loaders.clear)  # workers that are killed leave temporary files
"""

COMPILES = """
import os, tempfile

tempfile.tempdir = os.path.dirname(__file__)  # for torch's cache
import torch

doubled = torch.compile(lambda values: values + values)
compute = lambda function, value: function(doubled(torch.tensor(value / 2)).item())
"""

COMPILES_A_LAYER = """
import os, tempfile

tempfile.tempdir = os.path.dirname(__file__)  # for torch's cache
import torch
from flwr.app import Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()


class Layer(torch.nn.Module):
    def forward(self, values):
        return values + 1


@app.train()
def train(message, context):
    torch.compile(torch.nn.Sequential(Layer()), backend="eager", fullgraph=True)(torch.ones(1))
    reply = {"arrays": message.content["arrays"], "metrics": MetricRecord({"num-examples": 1})}
    return Message(RecordDict(reply), reply_to=message)
"""


@pytest.mark.promise("An edge in a pool never trains on another edge's data")
@pytest.mark.parametrize(
    ("library", "sentence"),
    [
        pytest.param(KEEPS_A_PROCESS, "because the app keeps a worker process", id="process"),
        pytest.param(
            KEEPS_A_THREAD, "keeps the thread 'ThreadPoolExecutor'", id="thread", marks=pytest.mark.full
        ),
        pytest.param(KEEPS_DATA, "because library.tables keeps data", id="cache", marks=pytest.mark.full),
        pytest.param(USES_JOBLIB, "joblib's workers restart", id="joblib", marks=pytest.mark.torch),
        pytest.param(
            USES_A_DATA_LOADER + "IS_KEPT = True\n",
            "because the app keeps a worker process",
            id="persistent-loader",
            marks=pytest.mark.torch,
        ),
        pytest.param(
            USES_A_DATA_LOADER + "IS_KEPT = False\n", "take turns", id="loader", marks=pytest.mark.torch
        ),
        pytest.param(COMPILES, "take turns", id="compile", marks=[pytest.mark.torch, pytest.mark.full]),
    ],
)
def test_what_a_library_keeps_serves_one_edge(tmp_path: Path, library: str, sentence: str) -> None:
    """It begins in the second round, so the edges that leave take their random generators along."""
    edges, spec = federations.honest(3), _spec(3, **{"rounds": 3, "fraction-evaluate": 0.0, "wait-for": 3})
    spec["client"] = {"maximumRestarts": 0}
    gated = [federations.allow_all() | {"limits": {"egressBytesPerDay": "1Mi"}}]
    federation = federations.SimulationFiles(
        edges, spec, client_app=USES_A_LIBRARY, policies={"edge-2": gated, "edge-3": gated}
    )
    scenario, installed = federation.write(tmp_path / "scenario"), tmp_path / "installed"
    (scenario / "app" / "tiny" / "task.py").write_text(TASK)
    (installed / "library-1.0.dist-info").mkdir(parents=True)
    (installed / "library.py").write_text(library)

    run = _completed(tmp_path, scenario, "--pool", libraries=installed)

    expected = 3 * np.mean([10, 100, 1000]) + np.random.RandomState(1).random(3).sum()
    assert load_file(run.report["model"]["path"])["bias"] == pytest.approx(expected, abs=1e-3)
    assert [{cluster.message for cluster in clusters.values()} for clusters in _replies(run)] == [{""}] * 3
    assert run.stderr.count(sentence) == 1
    assert ("leave the pool" in run.stderr) == ("keeps" in sentence)


@pytest.mark.torch
def test_more_edges_compile_their_own_layers_than_torch_allows_one_process(tmp_path: Path) -> None:
    spec = _spec(10, **{"rounds": 1, "fraction-evaluate": 0.0, "wait-for": 10})
    scenario = federations.SimulationFiles(federations.honest(10), spec, client_app=COMPILES_A_LAYER).write(
        tmp_path / "scenario"
    )
    assert "leave the pool" not in _completed(tmp_path, scenario, "--pool").stderr


def test_policies_and_errors_stay_with_their_edges(tmp_path: Path) -> None:
    edges = {"plain": {}, "clipped": {}, "limited": {}, "faulty": {"behaviour": "raises"}}
    release = {"arrays": ["*"], "clipNorm": "0.000001", "replyIntervalSeconds": 0}
    policies: dict[str, Any] = {
        "clipped": [federations.allow_all() | {"release": release}],
        "limited": [federations.allow_all() | {"limits": {"egressBytesPerDay": "1Mi"}}],
    }
    spec = _spec(3, **{"rounds": 1, "fraction-evaluate": 0.0, "wait-for": 4}) | federations.WITH_DROPOUTS
    scenario = federations.SimulationFiles(edges, spec, policies=policies).write(tmp_path / "scenario")

    run = _completed(tmp_path, scenario, "--pool")

    assert load_file(run.report["model"]["path"])["bias"] == pytest.approx(2 / 3, abs=1e-5)
    audit = Path(run.report["results"], "logs", "audit")
    assert {path.name for path in audit.iterdir()} == {"clipped", "limited"}
    assert "route opened" in _log(run, "limited.gate")
    assert [edge for edge in edges if "out of paper" in _log(run, f"{edge}.client")] == ["faulty"]
    assert _replies(run)[0]["faulty"].message.startswith("tiny/client_app.py:")


def test_a_crash_counts_only_for_its_edge(tmp_path: Path) -> None:
    edges = federations.honest(2) | {"faulty": {"behaviour": "exits-hard", "from-round": 2}}
    spec = _spec(2, rounds=3) | {"client": {"maximumRestarts": 0}} | federations.WITH_DROPOUTS

    run = _completed(
        tmp_path, federations.SimulationFiles(edges, spec).write(tmp_path / "scenario"), "--pool"
    )

    assert [run.cluster(edge)["state"] for edge in edges] == ["Completed", "Completed", "Failed"]
    assert "exit code 4" in run.cluster("faulty")["message"]
    assert "the clients of several edges died" in run.stderr
    assert np.all(load_file(run.report["model"]["path"])["bias"] == 3)


@pytest.mark.full
def test_an_app_that_can_be_imported_only_once_gets_processes(tmp_path: Path) -> None:
    app = federations.CLIENT_APP + "import multiprocessing\nmultiprocessing.set_start_method('spawn')\n"
    federation = federations.SimulationFiles(federations.honest(3), _spec(3), client_app=app)

    run = _completed(tmp_path, federation.write(tmp_path / "scenario"), "--pool")

    assert run.stderr.count("get a process each, because the app cannot be imported twice") == 1


@pytest.mark.full
def test_pooled_edges_mask_their_updates(tmp_path: Path) -> None:
    edges = federations.honest(3)
    spec = _spec(3, **{"rounds": 1, "wait-for": 3}) | {"privacy": masked.PRIVACY}
    federation = federations.SimulationFiles(
        edges,
        spec,
        masked.SERVER_APP,
        masked.CLIENT_APP,
        masked.PYPROJECT,
        {edge: [masked.RULE] for edge in edges},
    )

    run = _completed(tmp_path, federation.write(tmp_path / "scenario"), "--pool")

    expected = masked.model([list(edges)], dict.fromkeys(edges, 1))
    assert load_file(run.report["model"]["path"])["weights"] == pytest.approx(expected, abs=1e-4)
    assert "without a gate" not in run.stderr


@pytest.mark.full
def test_an_interrupted_pool_resumes_with_the_state_of_each_edge(
    tmp_path: Path, start: Starter, undisturbed: dict[str, Any]
) -> None:
    signals, results = tmp_path / "signals", tmp_path / "results"
    signals.mkdir()
    (signals / f"{counting.VICTIM}.train-3").touch()
    options = {"environment": {"XDG_STATE_HOME": str(tmp_path / "user-state")}, "module": ONE_CORE}
    scenario = counting.scenario(tmp_path / "study", signals)
    first = start("simulate", scenario, "--pool", "--keep", results, "-o", "json", **options)
    first.until(lambda: (signals / "at-work").exists() and "round 2" in first.stderr, "the third round")

    first.signal(signal.SIGINT)

    assert first.wait() == 130, first.diagnostics()
    first.assert_nothing_left()
    (signals / f"{counting.VICTIM}.train-3").unlink()
    second = start("simulate", results, "--resume", "-o", "json", **options)
    counting.ended_as(second, undisturbed)
    assert "take turns" in second.stderr
    assert "died" not in first.stderr + second.stderr


@pytest.mark.full
def test_a_killed_command_leaves_no_pool_behind(tmp_path: Path, start: Starter) -> None:
    edges = {"edge-1": {"behaviour": "hangs-deaf"}, "edge-2": {}}
    scenario = federations.SimulationFiles(edges, _spec(2, signals=str(tmp_path))).write(
        tmp_path / "scenario"
    )
    run = start("simulate", scenario, "--pool")
    run.until((tmp_path / "edge-1-1").exists, "the app hangs")

    run.signal(signal.SIGKILL)

    run.wait()
    run.until_nothing_is_left()


@pytest.mark.full
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("edges", [10, 1000])
def test_each_good_update_counts_once_and_each_fault_is_named(tmp_path: Path, edges: int) -> None:
    """Of ten edges, one raises an error and one sends NaN. Each other adds its own number to the model."""
    partition = {"partition-id": 0, "num-partitions": 1}
    originals = {
        f"edge{number}": partition | {"behaviour": behaviour}
        for number, behaviour in enumerate(["raises", "nan", *["honest"] * 8])
    }
    app = federations.CLIENT_APP.replace("np.float32(1)", "np.float32(context.node_config['partition-id'])")
    honest = [number for number in range(edges) if number % 10 > 1]
    spec = _spec(2, **{"fraction-evaluate": 0.0}) | federations.WITH_DROPOUTS
    scenario = federations.SimulationFiles(originals, spec, client_app=app).write(tmp_path / "scenario")

    run = running.complete(tmp_path, "simulate", scenario, "--edges", edges, "--pool")

    assert run.process.returncode == 0, run.stdout + run.stderr
    (results,) = tmp_path.glob("hanse-runs/tiny-*")
    assert load_file(results / "model.safetensors")["bias"] == pytest.approx(2 * np.mean(honest), rel=1e-5)
    records = list(round_history.read((results / round_history.FILE).read_text().splitlines()))
    assert [len(record.phases["Train"].clusters) for record in records] == [edges, edges]
    clusters = json.loads((results / "report.json").read_text())["clusters"]
    assert len(clusters) == edges
    for cluster in clusters:
        expected = {"edge0": "ClientAppFailed", "edge1": "UpdateRefused"}.get(cluster["name"][:5], "")
        assert cluster["reason"] == expected
        assert (results / "logs" / f"{cluster['name']}.client.log").read_text().count("training round") == 2
    assert "out of paper" in run.stdout
    assert len((run.stdout + run.stderr).splitlines()) < 120
    run.assert_nothing_left()
