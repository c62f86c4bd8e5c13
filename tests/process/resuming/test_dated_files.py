"""A ServerApp that names its files by the time has the same files after a restart and after --resume."""

import json
import signal
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import load_file

from tests.process import deaths, federations

pytestmark = [pytest.mark.process, pytest.mark.linux]

SERVER_APP = """
import collections, datetime, os, uuid

import numpy as np
from flwr.app import ArrayRecord, ConfigRecord, MetricRecord
from flwr.serverapp import ServerApp, strategy

app = ServerApp()


@app.main()
def main(grid, context):
    folder = os.path.abspath(f"out/{datetime.datetime.now():%H%M%S%f}")
    os.makedirs(folder)
    log_path = f"{folder}/running.txt"
    window = collections.deque(maxlen=4)

    def evaluate(number, arrays):
        window.append(uuid.uuid4().hex)
        with open(log_path, "a") as log:
            print(number, len(set(window)), file=log)
        if number == 5:
            np.save(f"{folder}/best.npy", arrays["0"].numpy())
        return MetricRecord({"loss": abs(number - 5)})

    config = ConfigRecord({"folder": folder})
    strategy.FedAvg(fraction_evaluate=0).start(
        grid, ArrayRecord([np.zeros(500_000)]), 7, train_config=config, evaluate_fn=evaluate
    )
    os.rename(log_path, f"{folder}/log.txt")
"""
CLIENT_APP = """
import pathlib, time

from flwr.app import ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()


@app.train()
def train(message, context):
    signals, number = pathlib.Path(context.run_config["signals"]), message.content["config"]["server-round"]
    with (signals / f"round-{number}").open("a") as calls:
        calls.write("x")
    # The crash must come after a snapshot, which another thread of the aggregator writes.
    while number == 4 and not (signals.parent / "failpoints/aggregator.snapshot-counts.visits").exists():
        time.sleep(0.02)
    while number == 7 and (signals / "wait").exists():
        time.sleep(0.02)
    arrays = ArrayRecord([message.content["arrays"]["0"].numpy() + 1])
    metrics = MetricRecord({"num-examples": 1})
    return Message(RecordDict({"arrays": arrays, "metrics": metrics}), reply_to=message)
"""


def write_scenario(place: Path, signals: Path, server_app: str = SERVER_APP) -> Path:
    spec = {
        "app": {"source": {"path": "app"}, "runConfig": {"signals": str(signals)}},
        "clusters": {"minimum": 2},
        "model": {"keep": {"metric": "loss", "mode": "Min"}},
    }
    return federations.SimulationFiles(federations.honest(2), spec, server_app, CLIENT_APP).write(
        place / "dated"
    )


def plan_faults(place: Path) -> deaths.Plan:
    """Take a snapshot after each round, and kill the aggregator in round 5."""
    return deaths.Plan(
        place, {"aggregator.batch-sent": 5, "aggregator.snapshot-counts": 0}, deaths.EACH_ROUND
    )


def assert_undisturbed(run, signals: Path) -> None:
    assert run.wait() == 0, run.diagnostics()
    model = Path(run.report["model"]["path"])
    (log,) = (model.parent / "files").rglob("*.txt")
    assert log.read_text().splitlines() == [f"{number} {min(number + 1, 4)}" for number in range(8)]
    assert set(np.load(log.parent / "best.npy")) == set(load_file(model)["0"]) == {5}
    assert {(signals / f"round-{number}").read_text() for number in range(1, 7)} == {"xx"}
    assert "rounds restored" in (model.parent / "logs/aggregator.log").read_text()


@pytest.mark.promise("A ServerApp that names its files by the time survives a restart")
def test_dated_files_survive_a_full_disk_a_crash_and_a_resume(tmp_path, signals, start) -> None:
    plan = plan_faults(tmp_path)
    (plan.directory / "aggregator.snapshot-sync").write_text("2 ENOSPC")
    environment = plan.environment | {"XDG_STATE_HOME": str(tmp_path / "user")}
    (signals / "wait").touch()
    first = start("simulate", write_scenario(tmp_path, signals), "-o", "json", environment=environment)
    first.until((signals / "round-7").exists, "round 7 has begun")
    first.until(lambda: "round 6" in first.stderr, "the command has seen the rounds")
    first.signal(signal.SIGINT)
    assert first.wait() == 130, first.diagnostics()
    (signals / "wait").unlink()

    results = Path(first.report["model"]["path"]).parent
    second = start("simulate", "--resume", results, "-o", "json", environment=environment)

    assert_undisturbed(second, signals)
    plan.assert_reached()
    assert "After a restart" not in first.stderr + second.stderr + json.dumps(second.report)
    assert "kept getting the first value of config['folder']" in second.report["message"]


@pytest.mark.slow
def test_a_value_that_a_snapshot_cannot_renew_is_reported_with_its_variable(tmp_path, signals, start) -> None:
    app = SERVER_APP.replace('"folder": folder', '"column": str(os.getpid()).translate(LETTERS)')
    app += 'LETTERS = str.maketrans("0123456789", "ghijklmnop")'
    scenario = write_scenario(tmp_path, signals, app)
    run = start("simulate", scenario, "-o", "json", environment=plan_faults(tmp_path).environment)
    assert_undisturbed(run, signals)
    assert "train_config['column']" in run.stderr + run.stdout
