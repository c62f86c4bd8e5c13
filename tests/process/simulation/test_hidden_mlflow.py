"""An app finds Hanse's MLflow only if it has asked for it."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from federation.apps import lock
from tests.process import federations, running

pytestmark = pytest.mark.process

LOOKS_FOR_MLFLOW = """
import importlib.util, json

visible = ["mlflow"] if importlib.util.find_spec("mlflow") else []
if "mlflow" not in visible:
    try:
        import mlflow.tracking
    except ModuleNotFoundError as error:
        assert error.name == "mlflow"
    else:
        visible.append("imported")
with open(SIGNALS, "a") as signals:
    print(json.dumps([__name__, visible]), file=signals)
"""

STARTS_LIKE_A_CLIENT = """
import pathlib, sys
from federation.apps import environment

environment.activate_or_exit()
environment.link_files(pathlib.Path(sys.argv[1]))
"""


def build_project(*dependencies: str) -> str:
    return federations.PYPROJECT.replace('"numpy>=1.26"', json.dumps(["numpy>=1.26", *dependencies])[1:-1])


def run_as_client(app: Path, program: str, **variables: str) -> str:
    command = [sys.executable, "-c", STARTS_LIKE_A_CLIENT + program, str(app)]
    return subprocess.check_output(command, env={**os.environ, **variables}, text=True)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("dependencies", "option", "expected"),
    [((), "--no-pool", []), ((), "--pool", []), (("mlflow-skinny",), "--pool", ["mlflow"])],
)
def test_both_halves_of_a_simulated_app_find_only_what_it_declares(tmp_path, dependencies, option, expected):
    signals = tmp_path / "signals.jsonl"
    probe = LOOKS_FOR_MLFLOW.replace("SIGNALS", repr(str(signals)))
    federations.SimulationFiles(
        federations.honest(2),
        server_app=federations.SERVER_APP + probe,
        client_app=federations.CLIENT_APP + probe,
        pyproject=build_project(*dependencies),
    ).write(tmp_path / "study")

    run = running.simulate(tmp_path, tmp_path / "study", option, environment={"HANSE_AUTO_LOCK": "0"})

    assert run.process.returncode == 0, run.diagnostics()
    seen = [json.loads(line) for line in signals.read_text().splitlines()]
    assert {module for module, _ in seen} == {"tiny.server_app", "tiny.client_app"}
    assert [visible for _, visible in seen] == [expected] * len(seen)


@pytest.mark.parametrize(
    ("declared", "locked", "installed", "expected"),
    [
        ("MLflow>=3", "", "", ["mlflow"]),
        ("frames", "mlflow-skinny", "", ["mlflow"]),
        ("frames", "", "Name: mlflow\nRequires-Dist: mlflow-skinny==3.19.0", ["mlflow"]),
        ("frames", "", "Name: logbook\nRequires-Dist: mlflow_skinny", ["mlflow"]),
        ("frames", "", "Name: frames\nRequires-Dist: mlflow; extra == 'tracking'", []),
    ],
)
def test_mlflow_stays_if_the_app_or_another_package_requires_it(
    tmp_path, declared, locked, installed, expected
):
    (tmp_path / "pyproject.toml").write_text(build_project(declared))
    if locked:
        wheel = lock.Blob(f"{locked.replace('-', '_')}-3.19.0-py3-none-any.whl", "0" * 64, 1)
        package = lock.Package(locked, "3.19.0", lock.MACHINES, (wheel,))
        (tmp_path / lock.FILE).write_bytes(lock.dump(lock.Lock("3.11", lock.MACHINES, (package,))))
    (tmp_path / "own/own-1.dist-info").mkdir(parents=True)
    (tmp_path / "own/own-1.dist-info/METADATA").write_text(installed or "Name: own")
    signals = tmp_path / "signals.jsonl"

    probe = LOOKS_FOR_MLFLOW.replace("SIGNALS", repr(str(signals)))
    run_as_client(tmp_path, probe, PYTHONPATH=f"{running.ROOT}:{tmp_path / 'own'}")

    assert json.loads(signals.read_text())[1] == expected
