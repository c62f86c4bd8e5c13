"""Long trainings have a small journal, and users learn about sizes in time."""

from __future__ import annotations

import contextlib
import re
import sqlite3
from pathlib import Path
from typing import Any

import pytest

from coordinator.aggregator.journal import schema
from tests.fakes import disks
from tests.process import counting, federations, running
from tests.process.aggregator import small_journals
from tests.process.resuming import killed_runs

pytestmark = [pytest.mark.process, pytest.mark.slow]

SERVER_APP = """
import contextlib, hashlib, pathlib

import numpy as np
from flwr.app import ArrayRecord
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAdam, FedAvg

app = ServerApp()
TEST_SET = np.zeros(70_000_000, np.uint8)


@app.main()
def main(grid, context):
    def evaluate(number, arrays):
        np.save(f"round-{number}.npy", arrays["0"].numpy())
        if number != 3:  # the checkpoint of round 1 stays, as if it were the best
            pathlib.Path(f"round-{number - 2}.npy").unlink(missing_ok=True)
        with open("history.csv", "a") as history:
            print(number, arrays["0"].numpy()[0], file=history)
        size = 0
        for path in (pathlib.Path.cwd().parent / "journal/arrays").iterdir():
            with contextlib.suppress(FileNotFoundError):
                size += path.stat().st_size
        print("JOURNAL", size, flush=True)

    model = ArrayRecord([np.zeros(270_000, np.float32)])
    FedAvg(fraction_evaluate=0).start(grid, model, context.run_config["rounds"], evaluate_fn=evaluate)
    files = sorted([*pathlib.Path().glob("*.npy"), pathlib.Path("history.csv")])
    digests = [(file.name, hashlib.sha256(file.read_bytes()).digest()) for file in files]
    pathlib.Path("digests.txt").write_text(str(digests))
"""
ROUND_BYTES = 2 * 4 * 270_000


def write_scenario(place: Path, rounds: int, server_app: str = SERVER_APP) -> Path:
    (place / "signals").mkdir(parents=True)
    config = {"rounds": rounds, "signals": str(place / "signals")}
    spec = {"app": {"source": {"path": "app"}, "runConfig": config}, "clusters": {"minimum": 2}}
    files = federations.SimulationFiles(federations.honest(2), spec, server_app, counting.CLIENT_APP)
    return files.write(place / "scenario")


@pytest.mark.full
def test_a_checkpoint_in_each_of_200_rounds(tmp_path: Path, start: Any) -> None:
    """The journal does not grow, and two resumes end with the same model and the same files."""
    reference, place = tmp_path / "reference", tmp_path / "killed"
    undisturbed = running.simulate(reference, write_scenario(reference, 200))
    kills = {"aggregator.snapshot-written": 5, "aggregator.batch-sent": 150}
    run = killed_runs.killed(
        place, start, write_scenario(place, 200), kills, f"replies_bytes={10 * ROUND_BYTES}"
    )
    assert run.report["model"]["sha256"] == undisturbed.report["model"]["sha256"]
    digests = [
        Path(ended.report["model"]["path"]).parent / "files/digests.txt" for ended in (run, undisturbed)
    ]
    assert digests[0].read_text() == digests[1].read_text()
    assert len(killed_runs.restored(place)) == 2
    sizes = re.findall(r"JOURNAL (\d+)", (place / "kept/logs/aggregator.log").read_text())
    assert len(sizes) >= 200 and max(map(int, sizes)) < 40 * ROUND_BYTES
    (index,) = (place / "kept").rglob(schema.INDEX)
    with contextlib.closing(sqlite3.connect(index)) as connection:
        assert dict(connection.execute("select name, value from facts"))["format"] == "4", "0.7.0 refuses it"


WITH_OPTIMIZER = """
import torch

class ServerAdam(FedAvg):
    def __init__(self, **options):
        super().__init__(**options)
        self.weights = torch.nn.Parameter(torch.zeros(270_000))
        self.optimizer = torch.optim.Adam([self.weights], lr=0.1)

    def aggregate_train(self, server_round, replies):
        average, metrics = super().aggregate_train(server_round, replies)
        self.weights.grad = self.weights - average.to_torch_state_dict()["0"]
        self.optimizer.step()
        return ArrayRecord([self.weights.detach().numpy()]), metrics
"""


@pytest.mark.full
@pytest.mark.torch
def test_a_torch_optimizer_resumes_from_a_snapshot(tmp_path: Path, start: Any) -> None:
    app = SERVER_APP.replace("FedAvg(", "ServerAdam(") + WITH_OPTIMIZER
    reference, place = tmp_path / "reference", tmp_path / "killed"
    undisturbed = running.simulate(reference, write_scenario(reference, 8, app))
    run = killed_runs.killed(
        place, start, write_scenario(place, 8, app), {"aggregator.snapshot-counts": 1}, "rounds=2"
    )
    assert killed_runs.restored(place) == [2]
    assert run.report["model"]["sha256"] == undisturbed.report["model"]["sha256"]


@pytest.mark.full
@pytest.mark.machine
def test_a_small_volume_gets_earlier_snapshots(tmp_path: Path, start: Any) -> None:
    """20 rounds have 43 MB of replies, which is far below the usual distance between snapshots."""
    scenario, gate = write_scenario(tmp_path, 20), tmp_path / "signals/edge-1.train-1"
    gate.touch()
    with disks.mounted(tmp_path, 18) as disk:
        run = start("simulate", scenario, "-o", "json")
        run.until((tmp_path / "signals/at-work").exists, "a client is at work")
        small_journals.journal_on(run, disk)
        gate.unlink()
        assert run.wait() == 0, run.diagnostics()


def test_an_oversized_model_is_not_sent_until_the_limit_is_raised(tmp_path: Path) -> None:
    scenario = write_scenario(tmp_path, 2, SERVER_APP.replace("FedAvg(", "FedAdam("))
    field = "spec.communication.maximumMessageBytes"
    refused = running.simulate(tmp_path, scenario, "--set", f"{field}=100000")
    assert refused.report["reason"] == "ModelTooLarge"
    assert not list((tmp_path / "signals").glob("*.calls"))
    (advised,) = re.findall(rf"Raise {field} \(now 100000\) to (\d+)", refused.report["message"])
    (tmp_path / "again").mkdir()
    run = running.complete(tmp_path / "again", "simulate", scenario, "--set", f"{field}={advised}")
    assert run.process.returncode == 0, run.diagnostics()
    assert "The model has become float64" in run.diagnostics()


@pytest.mark.full
def test_the_manuals_fedadam_stays_float32(tmp_path: Path) -> None:
    page = (Path(__file__).parents[3] / "docs/operate/sizing.md").read_text()
    (remedy,) = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    scenario = write_scenario(tmp_path, 2, remedy + SERVER_APP.replace("FedAvg(", "FedAdam32("))
    run = running.complete(tmp_path, "simulate", scenario)
    assert run.process.returncode == 0, run.diagnostics()
    assert "float64" not in run.diagnostics()
