"""Aggregators that are killed when old rounds are gone from their journal: the model is the same.

A snapshot is taken at the end of each round here, where a real training has one every few hundred megabytes.
"""

from __future__ import annotations

import contextlib
import re
import sqlite3
from pathlib import Path
from typing import Any

import pytest

from coordinator.aggregator.journal import schema
from tests.process import counting, deaths, federations, running
from tests.process.resuming.killed_runs import killed, restored

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.full]


SERVER_APP = '''
"""Runs the strategy that the run config names, and writes down all that it returns."""

import json
import os
import pathlib

import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, MetricRecord
from flwr.serverapp import ServerApp, strategy

app = ServerApp()


class Decaying(strategy.FedAvgM):
    """Lowers the clients' learning rate, and counts its rounds."""

    rounds = ()

    def configure_train(self, server_round, arrays, config, grid):
        self.rounds = (*self.rounds, server_round)
        config["lr"] = float(config["lr"]) / 2
        return super().configure_train(server_round, arrays, config, grid)


def built(name):
    ask = {"min_train_nodes": 2, "min_evaluate_nodes": 2, "min_available_nodes": 2}
    match name:
        case "Decaying":
            return Decaying(**ask, server_learning_rate=0.9, server_momentum=0.7)
        case "Private":
            np.random.seed(5)  # otherwise each training has its own noise
            return strategy.DifferentialPrivacyServerSideAdaptiveClipping(
                strategy.FedAdam(**ask), noise_multiplier=0.3, num_sampled_clients=2, clipped_count_stddev=1.0
            )
    return getattr(strategy, name)(**ask)


@app.main()
def main(grid, context):
    best = {"round": -1, "sum": -1e9}
    seen = 0

    def evaluate(number, arrays):
        nonlocal seen
        seen += 1
        total = float(sum(np.abs(array.numpy()).sum() for array in arrays.values()))
        if total > best["sum"]:
            best.update(round=number, sum=total)
        drawn = float(np.random.default_rng(np.random.randint(1 << 30)).random())
        return MetricRecord({"sum": total, "drawn": drawn, "seen": seen})

    made = built(context.run_config["strategy"])
    # Two starts, one after the other: the second continues from the result of the first.
    arrays = ArrayRecord({"w": Array(np.zeros((40, 30), np.float32)), "large": Array(np.zeros(5000))})
    told = []
    for rounds in (2, int(context.run_config["rounds"])):
        result = made.start(
            grid=grid,
            initial_arrays=arrays,
            num_rounds=rounds,
            train_config=ConfigRecord({"lr": 0.5}),
            evaluate_fn=evaluate,
        )
        arrays = result.arrays
        told += [result.train_metrics_clientapp, result.evaluate_metrics_clientapp]
        told += [result.evaluate_metrics_serverapp]
    told = [{number: dict(record) for number, record in metrics.items()} for metrics in told]
    told += [best, list(getattr(made, "rounds", ())), seen]
    pathlib.Path("result.json").write_text(json.dumps(told))
'''

LONG_SERVER_APP = '''
"""Many rounds of a model of 800 kB; prints how large the journal is, and what is aggregated.

A file would not do. A snapshot resets one in the working directory, and one elsewhere prevents snapshots.
"""

import contextlib
import pathlib

import numpy as np
from flwr.app import Array, ArrayRecord
from flwr.serverapp import ServerApp, strategy

app = ServerApp()


class Counting(strategy.FedAvg):
    def aggregate_train(self, server_round, replies):
        size = 0
        for path in (pathlib.Path.cwd().parent / "journal").rglob("*"):
            with contextlib.suppress(FileNotFoundError):  # the journal is written, and cut, meanwhile
                size += path.stat().st_size
        print(f"aggregates round {server_round} with a journal of {size} bytes", flush=True)
        return super().aggregate_train(server_round, replies)


@app.main()
def main(grid, context):
    Counting(min_train_nodes=2, min_evaluate_nodes=2, min_available_nodes=2).start(
        grid=grid,
        initial_arrays=ArrayRecord({"large": Array(np.zeros(100_000))}),
        num_rounds=int(context.run_config["rounds"]),
    )
'''

ROUNDS = 6


def scenario(place: Path, strategy: str, server_app: str = SERVER_APP, rounds: int = ROUNDS) -> Path:
    """Two edges whose app counts its calls, and a ServerApp with that strategy."""
    (place / "signals").mkdir(exist_ok=True)
    config = {"rounds": rounds, "signals": str(place / "signals"), "strategy": strategy}
    spec = {"app": {"source": {"path": "app"}, "runConfig": config}, "clusters": {"minimum": 2}}
    pyproject = federations.PYPROJECT.replace('signals = ""', 'signals = ""\nstrategy = ""')
    directory = federations.SimulationFiles(
        federations.honest(2), spec, server_app, counting.CLIENT_APP, pyproject=pyproject
    )
    return directory.write(place / "scenario")


@pytest.mark.parametrize("strategy", ["FedAvg", "FedAdam", "Decaying", "Private"])
def test_the_same_model_from_a_snapshot(strategy: str, tmp_path: Path, start: Any) -> None:
    """Model, metrics, the Result of each start, and what the app's own variables hold."""
    for name in ("reference", "killed"):
        (tmp_path / name).mkdir()
    uninterrupted = running.simulate(tmp_path / "reference", scenario(tmp_path / "reference", strategy))
    assert uninterrupted.process.returncode == 0, uninterrupted.diagnostics()
    kills = {"aggregator.batch-sent": 8, "aggregator.batch-closed": 13, "aggregator.snapshot-counts": 5}
    path = scenario(tmp_path / "killed", strategy)
    run = killed(tmp_path / "killed", start, path, kills, deaths.EACH_ROUND)
    models = [Path(ended.report["model"]["path"]) for ended in (uninterrupted, run)]
    results = [(model.parent / "files" / "result.json").read_text() for model in models]
    assert results[0] == results[1]
    assert run.report["model"]["sha256"] == uninterrupted.report["model"]["sha256"]
    assert run.report["metrics"] == uninterrupted.report["metrics"]
    for edge in ("edge-1", "edge-2"):
        calls = [counting.calls(tmp_path / name / "signals", edge) for name in ("reference", "killed")]
        assert calls[0] == calls[1]
    assert len(restored(tmp_path / "killed")) >= 3, "it continued from snapshots"


@pytest.mark.promise("The journal does not grow with the number of rounds")
def test_neither_the_journal_nor_going_on_grows_with_the_rounds(tmp_path: Path, start: Any) -> None:
    """Of 40 rounds with 64 MB of replies the journal never has a third, and few are aggregated again."""
    rounds, mega = 40, 1_000_000
    path = scenario(tmp_path, "", LONG_SERVER_APP, rounds)
    rule = f"replies_bytes={4 * mega},times_its_size=4,rounds=1000"
    killed(tmp_path, start, path, {"aggregator.app-ended": 1}, rule)
    log = (tmp_path / "kept" / "logs" / "aggregator.log").read_text()
    printed = re.findall(r"aggregates round (\d+) with a journal of (\d+) bytes", log)
    sizes = [(int(number), int(size)) for number, size in printed]
    assert [number for number, _ in sizes[:rounds]] == list(range(1, rounds + 1))
    assert max(size for _, size in sizes) < 21 * mega
    (restored_round,) = restored(tmp_path)
    assert restored_round > rounds / 2
    again = [number for number, _ in sizes[rounds:]]
    assert again == list(range(restored_round + 1, rounds + 1))


def test_secret_noise_is_drawn_again_from_a_snapshot(tmp_path: Path, start: Any) -> None:
    """Other noise would change the next messages, and end the training with ResumeDiverged."""
    path = scenario(tmp_path, "Private", SERVER_APP.replace("np.random.seed(5)", "pass"))
    run = killed(
        tmp_path, start, path, {"aggregator.batch-sent": 8, "aggregator.batch-closed": 13}, deaths.EACH_ROUND
    )
    assert restored(tmp_path)
    (index,) = (tmp_path / "kept").rglob(schema.INDEX)
    with contextlib.closing(sqlite3.connect(index)) as connection:
        secret = dict(connection.execute("select name, value from facts"))[schema.NOISE_SECRET][-64:]
    assert secret not in run.diagnostics()
    files = [file for file in (tmp_path / "kept").rglob("*") if file.is_file()]
    assert [file for file in files if secret.encode() in file.read_bytes()] == [index]
