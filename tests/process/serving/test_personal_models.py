"""A simulation keeps each edge's own state, and the commands and Python serve it."""

from __future__ import annotations

import json
import re
import shutil
import signal
import sys
import urllib.request
from pathlib import Path

import pytest

import hanse
from tests.fakes import personal_app
from tests.process import conftest, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

ROWS = {"north": [3, 9, 4, 1, 20, 5, 7, 8], "south": [510, 470, 600, 505, 480, 490, 520, 530]}


def create(place: Path, pyproject: str = personal_app.PYPROJECT) -> Path:
    project = hanse.new(place / "project", app=personal_app.write(place / "app", pyproject))
    for edge, rows in ROWS.items():
        (project / "edges" / edge / "data/rows.csv").write_text(personal_app.to_text(rows))
    return project


@pytest.mark.parametrize("mode", ["--no-pool", "--pool"])
def test_each_way_serves_the_state_of_an_evaluation_that_starts_empty(
    tmp_path: Path, start: conftest.Starter, monkeypatch: pytest.MonkeyPatch, mode: str
) -> None:
    """The training's own state has the threshold of round 1, which must not be served with round 2."""
    simulated = running.complete(tmp_path, "simulate", create(tmp_path), mode, "--keep", "run")
    assert re.search(r"as served +error [\d.]+ ", simulated.stdout), simulated.diagnostics()
    assert "serve run --edge north" in simulated.stdout
    assert "not served" not in simulated.stdout
    assert "has left nothing" not in simulated.stdout
    assert "is removed with the run" not in simulated.stdout + simulated.stderr
    assert json.loads((tmp_path / "run/report.json").read_text())["personalState"]["clusters"].keys() == {
        *ROWS
    }

    monkeypatch.setattr(sys, "path", list(sys.path))
    run = hanse.run(tmp_path / "run")
    try:
        for edge, rows in ROWS.items():
            assert run.predict({"x": [1]}, edge=edge)["y"] == pytest.approx(
                personal_app.compute_answer(rows, 2)
            )
        assert run.predict({"x": [1]})["y"] == 2
        with pytest.raises(hanse.Error, match='no state of the edge "west"; choose one of north, south'):
            run.predict({"x": [1]}, edge="west")
    finally:
        for name in ("tiny", "tiny.client_app"):
            sys.modules.pop(name, None)

    expected = pytest.approx(personal_app.compute_answer(ROWS["south"], 2))
    (tmp_path / "new.csv").write_text("id,x\na,1\n")
    scored = running.complete(tmp_path, "predict", "run", "new.csv", "--edge", "south")
    assert float(scored.stdout.splitlines()[1].split(",")[2]) == expected
    assert "without any edge's own state" in running.complete(tmp_path, "predict", "run", "new.csv").stderr

    server = start("serve", tmp_path / "run", "--edge", "south", "--port", 0)
    server.until(lambda: "curl" in server.stdout, "it prints the command")
    url = re.findall(r"http://\S+/infer", server.stdout)[0]
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, b'[{"x": 1}]') as answer:
        assert json.load(answer)[0]["y"] == expected
    server.signal(signal.SIGINT)
    assert server.wait() == 0


def test_each_run_of_a_sweep_keeps_the_state_of_its_own_model(tmp_path: Path) -> None:
    swept = running.complete(tmp_path, "simulate", create(tmp_path), "--sweep", "rounds=1,2", "-o", "json")
    assert swept.process.returncode == 0, swept.diagnostics()
    runs = [hanse.run(tmp_path / "hanse-runs" / run["run"]) for run in json.loads(swept.stdout)["runs"]]
    assert sorted(len(run.rounds()) for run in runs) == [1, 2]
    (tmp_path / "new.csv").write_text("id,x\na,1\n")
    for run in runs:
        scored = running.complete(tmp_path, "predict", run.id, "new.csv", "--edge", "south")
        expected = personal_app.compute_answer(ROWS["south"], len(run.rounds()))
        assert float(scored.stdout.splitlines()[1].split(",")[2]) == pytest.approx(expected)


def test_an_interrupted_last_evaluation_is_resumed_without_training(tmp_path: Path, start) -> None:
    project, waits, may_go_on = create(tmp_path), tmp_path / "waits", tmp_path / "may-go-on"
    (code,) = project.rglob("client_app.py")
    pause = f"    while not os.path.exists({str(may_go_on)!r}):\n        open({str(waits)!r}, 'w').close()\n"
    code.write_text("import os\n" + code.read_text().replace("    place = ", f"{pause}    place = "))
    run, user = tmp_path / "run", {"XDG_STATE_HOME": str(tmp_path / "user")}
    words = ("--set", "spec.app.runConfig.fraction-evaluate=0.0", "--keep", run)
    first = start("simulate", project, *words, environment=user)
    first.until(waits.exists, "the last evaluation has begun")
    first.signal(signal.SIGINT)
    assert first.wait() == 130 and "simulate --resume" in first.stderr, first.diagnostics()
    trained = (run / "model.safetensors").stat()

    may_go_on.touch()
    resumed = start("simulate", "--resume", run, environment=user)
    assert resumed.wait() == 0 and "as served" in resumed.stdout, resumed.diagnostics()
    assert {file.stem for file in (run / "personal-state").iterdir()} == set(ROWS)
    assert (run / "model.safetensors").stat().st_mtime_ns == trained.st_mtime_ns
    again = start("simulate", "--resume", run, environment=user)
    assert again.wait() != 0 and "it has completed" in again.stderr


def test_without_the_key_a_model_whose_evaluation_fits_state_is_not_served(tmp_path: Path) -> None:
    project = create(tmp_path, personal_app.PYPROJECT.replace("personal-state = true", ""))
    simulated = running.complete(tmp_path, "simulate", project, "--keep", "run")
    cause = "arrays that each evaluation leaves in context.state"
    assert cause in simulated.stdout and "serve run" not in simulated.stdout
    assert not (tmp_path / "run/personal-state").exists()
    assert cause in running.complete(tmp_path, "serve", "run", "--address", "256.0.0.1").stderr


def test_a_script_that_leaves_no_state_gets_a_warning(tmp_path: Path) -> None:
    (tmp_path / "app").mkdir()
    (tmp_path / "app/server.py").write_text(
        "import flwr as fl\nfl.server.start_server(config=fl.server.ServerConfig(num_rounds=1))\n"
    )
    (tmp_path / "app/client.py").write_text(
        "import flwr as fl, numpy as np\n"
        "class Client(fl.client.NumPyClient):\n"
        "    def get_parameters(self, config): return [np.zeros(1)]\n"
        "    def fit(self, parameters, config): return [parameters[0] + 1], 5, {}\n"
        "    def evaluate(self, parameters, config):\n"
        "        self.threshold = 0.5\n"
        "        return self.threshold, 5, {}\n"
        "fl.client.start_client(server_address='127.0.0.1:8080', client=Client().to_client())\n"
    )
    (tmp_path / "app/pyproject.toml").write_text(
        '[project]\nname = "line"\nversion = "1.0.0"\n[tool.hanse]\npersonal-state = true\n'
        '[tool.hanse.scripts]\nserver = "server.py"\nclient = "client.py"\n'
    )
    project = hanse.new(tmp_path / "project", app=tmp_path / "app")
    simulated = running.complete(tmp_path, "simulate", project, "--keep", "run")
    assert "At north, south, the evaluation has left nothing" in simulated.stdout, simulated.diagnostics()


def test_a_damaged_or_absent_state_gets_its_cause_and_a_next_step(tmp_path: Path) -> None:
    running.complete(tmp_path, "simulate", create(tmp_path), "--keep", "run")
    run = hanse.run(tmp_path / "run")
    (tmp_path / "run/personal-state/north.safetensors").write_bytes(b"")
    with pytest.raises(hanse.Error, match=r"cannot be used: .*; run the simulation again"):
        run.predict({"x": [1]}, edge="north")
    shutil.rmtree(tmp_path / "run/personal-state")  # as after Ctrl-C in the last evaluation
    with pytest.raises(hanse.Error, match="let a simulation run to its end"):
        run.predict({"x": [1]}, edge="north")


def test_an_edge_whose_evaluation_fails_is_reported_and_costs_no_other_its_state(tmp_path: Path) -> None:
    project = create(tmp_path)
    (project / "edges/south/data/rows.csv").write_text("unreadable")
    words = ("--set", "spec.app.runConfig.fraction-evaluate=0.0", "--keep", "run")
    simulated = running.complete(tmp_path, "simulate", project, *words)
    assert simulated.process.returncode == 0, simulated.diagnostics()
    assert re.search(r"no state +south: .*could not convert", simulated.stdout), simulated.stdout
    assert [file.stem for file in (tmp_path / "run/personal-state").iterdir()] == ["north"]
