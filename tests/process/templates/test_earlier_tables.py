"""What 0.12.0 has begun or stored keeps its result, and its edges take part in new trainings."""

from __future__ import annotations

import csv
import io
import json
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import numpy as np
import pytest
from safetensors.numpy import load_file

from federation.analytics.training import records
from tests.fakes import earlier_releases
from tests.process import conftest, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

PAUSE = """
import time as _time

_train = model.sums


def _pausing(weights, *rows):
    if Path({pause!r}).exists() and np.any(weights["coef"]) and next(_CALLS) == 1:
        Path({pause!r} + "d").touch()
        while Path({pause!r}).exists():
            _time.sleep(0.05)
    return _train(weights, *rows)


_CALLS, model.sums = iter(range(1000)), _pausing
"""
"""Makes the clients wait in round 3, while a file exists."""


class Earlier(NamedTuple):
    """The release's code, a directory with its project `study` and its `run`, and the run's card."""

    checkout: Path
    place: Path
    card: dict


def run_earlier(checkout: Path, place: Path, *words: str) -> str:
    variables = {name: value for name, value in os.environ.items() if name != "HANSE_FORK_SERVER"}
    variables |= {"PYTHONPATH": str(checkout), "XDG_STATE_HOME": str(place / "user")}
    command = [sys.executable, "-m", "hanse.cli.main", *words]
    ended = subprocess.run(command, cwd=place, env=variables, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stderr
    return ended.stdout


@pytest.fixture(scope="module")
def earlier(tmp_path_factory: pytest.TempPathFactory) -> Earlier:
    """The table has what a new training treats differently: visits, a gap code, and clock times."""
    place, draw = tmp_path_factory.mktemp("earlier"), np.random.default_rng(0)
    checkout = earlier_releases.checkout(earlier_releases.COMMITS["0.12.0"], place)
    lines = [
        f"{row // 4},{-999 if row % 15 == 0 else draw.integers(20, 90)},{draw.integers(24)}:00,"
        f"{draw.choice(['east', 'west'])},{draw.choice(['ill', 'well'])}"
        for row in range(600)
    ]
    (place / "visits.csv").write_text("\n".join(["patient_id,age,began,ward,outcome", *lines]))
    run_earlier(checkout, place, "new", "study", "--partition", "visits.csv", "--edges", "2")
    training = place / "study/training.yaml"
    training.write_text(training.read_text().replace('ignore: "patient_id,began"', 'ignore: ""'))
    with (place / "study/app/tabular/client_app.py").open("a") as file:
        file.write(PAUSE.format(pause=str(place / "pause")))
    run_earlier(checkout, place, "simulate", "study", "--keep", "run")
    return Earlier(checkout, place, json.loads((place / "run/card.json").read_text()))


@pytest.mark.full
@pytest.mark.promise("A table training that began on 0.12.0 keeps its columns and its split")
@pytest.mark.parametrize("rule", ["", "rounds=1,replies_bytes=0"], ids=["replay", "snapshot"])
def test_an_interrupted_training_ends_with_the_earlier_model_and_figures(
    earlier: Earlier, tmp_path: Path, start: conftest.Starter, rule: str
) -> None:
    pause, paused = earlier.place / "pause", earlier.place / "paused"
    environment = {"XDG_STATE_HOME": str(tmp_path / "user")} | ({"HANSE_SNAPSHOT_RULE": rule} if rule else {})
    pause.touch()
    paused.unlink(missing_ok=True)
    older = environment | {"PYTHONPATH": str(earlier.checkout)}
    run = start("simulate", earlier.place / "study", "-o", "json", environment=older, as_installed=True)
    run.until(lambda: paused.exists() and "round 2" in run.stderr, "round 3 has begun")
    run.signal(signal.SIGINT)
    assert run.wait() == 130, run.diagnostics()
    pause.unlink()

    results = Path(run.report["model"]["path"]).parent
    run = start("simulate", "--resume", results, "-o", "json", environment=environment)

    assert run.wait() == 0, run.diagnostics()
    card = json.loads((Path(run.report["results"]) / "card.json").read_text())
    assert card["sha256"] == earlier.card["sha256"]
    assert card["kept_metrics"] == earlier.card["kept_metrics"]


@pytest.mark.promise("A table model that 0.12.0 has stored keeps its answers")
def test_a_stored_model_keeps_its_answers(earlier: Earlier) -> None:
    rows = "age,ward\n40,east\n,west\nold,north\n40%,\n2,East\n-999,west\n"
    (earlier.place / "new.csv").write_text(rows)
    before = run_earlier(earlier.checkout, earlier.place, "predict", "run", "new.csv")
    now = run_earlier(earlier_releases.ROOT, earlier.place, "predict", "run", "new.csv")
    assert now == before
    assert [bool(row["outcome"]) for row in csv.DictReader(io.StringIO(now))] == [True] * 6


@pytest.mark.full
def test_a_new_training_of_the_earlier_project_refuses_the_code_and_then_follows_persons(
    earlier: Earlier, tmp_path: Path
) -> None:
    refused = running.simulate(tmp_path, earlier.place / "study")
    assert 'set `gaps: "age: -999"`' in refused.report["message"], refused.diagnostics()
    run = running.simulate(tmp_path, earlier.place / "study", "--set", 'spec.app.runConfig.gaps="age: -999"')
    assert run.process.returncode == 0, run.diagnostics()
    results = Path(run.report["results"])
    _, schema = records.unpack(load_file(results / "model.safetensors"))
    assert schema.split and schema.seen.with_gaps == ["age"]
    assert "it names the person" in json.dumps(json.loads((results / "card.json").read_text())["data_use"])
