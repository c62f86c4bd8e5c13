"""Tests for FedBuff with an aggregator that is killed at several steps: the next one creates the same model.

An asynchronous model depends on the order in which clients answer, so this app fixes the order. edge-2
answers its m-th message when edge-1 has begun with its message 3 m + 1. edge-1 continues from there when
edge-2 has begun with its next message. A client that gets another message knows that its last reply was
taken.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest

from tests.process import counting, deaths, federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.full]

VERSIONS = 4

SERVER_APP = '''
"""FedBuff on two edges."""

import numpy as np
from flwr.app import Array, ArrayRecord
from flwr.serverapp import ServerApp

from federation.strategies import FedBuff

app = ServerApp()


@app.main()
def main(grid, context):
    FedBuff(buffer_size=2, server_learning_rate=0.7, min_available_nodes=2).start(
        grid=grid,
        initial_arrays=ArrayRecord({"w": Array(np.zeros(9, np.float32))}),
        num_rounds=int(context.run_config["rounds"]),
    )
'''

CLIENT_APP = '''
"""Moves the model by what its state has counted; waits for the other edge where it has to."""

import pathlib
import time

import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()


def begun(folder, name, call):
    return folder / f"{name}.begun-{call}"


@app.train()
def train(message, context):
    folder, name = pathlib.Path(context.run_config["signals"]), context.node_config["name"]
    state = context.state.setdefault("count", ConfigRecord({"calls": 0}))
    state["calls"] += 1
    call = state["calls"]
    with (folder / f"{name}.calls").open("a") as file:
        file.write(f"{message.content['config']['server-round']} {call}\\n")
    begun(folder, name, call).touch()
    if name == "edge-2":
        waits_for = begun(folder, "edge-1", 3 * call + 1)
    elif call > 1 and call % 3 == 1:
        waits_for = begun(folder, "edge-2", call // 3 + 1)
    else:
        waits_for = folder
    while not waits_for.exists():
        time.sleep(0.01)
    step = np.float32(call / 7 if name == "edge-1" else -call / 3)
    old = {key: array.numpy() for key, array in message.content["arrays"].items()}
    arrays = {key: Array(array * np.float32(0.9) + step) for key, array in old.items()}
    metrics = MetricRecord({"num-examples": 10, "call": call})
    return Message(RecordDict({"arrays": ArrayRecord(arrays), "metrics": metrics}), reply_to=message)


@app.evaluate()
def evaluate(message, context):
    total = float(message.content["arrays"]["w"].numpy().sum())
    return Message(RecordDict({"m": MetricRecord({"num-examples": 1, "total": total})}), reply_to=message)
'''

MANY, VALUES = 60, 100_000

COUNTING = '''
"""Many versions of a model of 800 kB; writes down how large the journal is at each."""

import contextlib
import pathlib
import sys
import threading
import time

import numpy as np
from flwr.app import Array, ArrayRecord
from flwr.serverapp import ServerApp

from federation.strategies import FedBuff

app = ServerApp()


def is_snapshot_being_written():
    writers = [thread for thread in threading.enumerate() if thread.name.startswith("snapshot")]
    frames = sys._current_frames()
    return any(frames[thread.ident].f_code.co_name != "_worker" for thread in writers)


class Counting(FedBuff):
    def aggregate_train(self, server_round, replies):
        while is_snapshot_being_written():  # on a busy disk, these quick versions would outrun it
            time.sleep(0.01)
        size = 0
        for path in (pathlib.Path.cwd().parent / "journal").rglob("*"):
            with contextlib.suppress(FileNotFoundError):  # the journal is written, and cut, meanwhile
                size += path.stat().st_size
        print("JOURNAL", server_round, size, flush=True)
        return super().aggregate_train(server_round, replies)


@app.main()
def main(grid, context):
    # A snapshot needs an empty buffer. With a size of 2, that would depend on when the replies arrive.
    Counting(buffer_size=1, min_available_nodes=2).start(
        grid=grid,
        initial_arrays=ArrayRecord({"w": Array(np.zeros(int(context.run_config["values"])))}),
        num_rounds=int(context.run_config["rounds"]),
    )
'''

TAKEN = {
    # The version of the model (and one) that each message carried, and which call of the app it was.
    "edge-1": ["1 1", "1 2", "2 3", "2 4", "3 5", "4 6", "4 7"],
    "edge-2": ["1 1", "3 2"],
}
"""A1 and A2 make version 1, A3 and B1 make 2, A4 and A5 make 3, A6 and B2 make 4. A7 is not needed."""

PLACES = [
    ("aggregator.batch-written", 3, ""),
    ("aggregator.batch-sent", 6, ""),
    ("aggregator.reply-received", 4, ""),
    ("aggregator.reply-written", 2, ""),
    ("aggregator.batch-closed", 1, ""),
    ("aggregator.app-ended", 1, ""),
    ("aggregator.snapshot-written", 2, "rounds=1"),
    ("aggregator.snapshot-counts", 1, "rounds=1"),
    ("aggregator.reply-written", 6, "rounds=1"),
    ("aggregator.batch-sent", 8, "rounds=1"),
]
"""The last ones with a snapshot of each version, while both clients are at work."""


def scenario(tmp_path: Path, signals: Path) -> Path:
    config = {"rounds": VERSIONS, "signals": str(signals)}
    spec = {"app": {"source": {"path": "app"}, "runConfig": config}, "clusters": {"minimum": 2}}
    directory = federations.SimulationFiles(
        federations.honest(2), spec, client_app=CLIENT_APP, server_app=SERVER_APP
    )
    return directory.write(tmp_path / "scenario")


def calls(signals: Path) -> dict[str, list[str]]:
    return {edge: (signals / f"{edge}.calls").read_text().splitlines() for edge in TAKEN}


@pytest.fixture(scope="module")
def reference(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    """The report of an undisturbed run."""
    place = tmp_path_factory.mktemp("reference")
    (place / "signals").mkdir()
    run = running.simulate(place, scenario(place, place / "signals"))
    assert run.process.returncode == 0, run.diagnostics()
    assert calls(place / "signals") == TAKEN
    return run.report


@pytest.mark.parametrize(
    ("place", "visit", "rule"),
    [pytest.param(*place, marks=() if place in PLACES[-1:] else pytest.mark.full) for place in PLACES],
)
def test_a_killed_aggregator_goes_on(
    place: str, visit: int, rule: str, tmp_path: Path, signals: Path, start: Any, reference: dict[str, Any]
) -> None:
    """The model and the metrics are the same to the bit, and no client was asked twice."""
    plan = deaths.Plan(tmp_path, {place: visit}, rule)
    run = start(
        *("simulate", scenario(tmp_path, signals), "-o", "json", "--keep", tmp_path / "run"),
        environment=plan.environment,
    )

    counting.ended_as(run, reference)
    plan.assert_reached()
    assert calls(signals) == TAKEN
    log = (tmp_path / "run" / "logs" / "aggregator.log").read_text()
    assert ("rounds restored" in log) == bool(rule)


def test_the_journal_does_not_grow_with_the_versions(tmp_path: Path) -> None:
    """The run has 48 MB of replies, and the journal stays below two thirds of this. If the aggregator crashes
    at the end, the next one continues from the journal.
    """
    rule = "replies_bytes=4000000,times_its_size=3,rounds=1000"
    config = {"rounds": MANY, "values": VALUES}
    spec = {"app": {"source": {"path": "app"}, "runConfig": config}, "clusters": {"minimum": 2}}
    pyproject = federations.PYPROJECT.replace('signals = ""', 'signals = ""\nvalues = 0')
    directory = federations.SimulationFiles(
        federations.honest(2), spec, server_app=COUNTING, pyproject=pyproject
    )
    run = running.simulate(
        tmp_path,
        directory.write(tmp_path / "scenario"),
        *("--keep", tmp_path / "run"),
        environment=deaths.Plan(tmp_path, {"aggregator.app-ended": 1}, rule).environment,
    )
    assert run.process.returncode == 0, run.diagnostics()
    log = (tmp_path / "run" / "logs" / "aggregator.log").read_text()
    sizes = [(int(number), int(size)) for number, size in re.findall(r"JOURNAL (\d+) (\d+)", log)]
    assert [number for number, _ in sizes[:MANY]] == list(range(1, MANY + 1))
    assert max(size for _, size in sizes) < MANY * VALUES * 8 * 2 / 3
    assert len(sizes) < 1.5 * MANY, "few versions are made again"
