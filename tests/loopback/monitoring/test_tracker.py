"""The program that logs one training in MLflow, as the hub starts it in a Job."""

from __future__ import annotations

import gzip
import json
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest

from federation.apps import lock as locks
from federation.models import round_history
from tests.fakes import mlflow, stored_models, wheels
from tests.process import federations

ENDED = {
    "metadata": {"name": "hospitals", "namespace": "cardiology", "uid": "uid-1"},
    "spec": {"dataset": "heart-disease"},
    "status": {
        "phase": "Failed",
        "startedAt": "2026-12-22T10:00:00Z",
        "completedAt": "2026-12-22T10:05:00Z",
        "conditions": [{"type": "Failed", "status": "True", "message": "Too few clusters replied."}],
    },
}


def run(place: Path, url: str, **more: object) -> tuple[int, dict[str, str]]:
    """Run it, and return its exit status and its last words."""
    settings = {
        "url": url,
        "training": ENDED,
        "credentials": str(place / "secret"),
        "configuration": {"runConfig": {"learning-rate": 0.1}},
        "rounds_directory": str(place / "rounds"),
        "work_directory": str(place / "work"),
        "termination_log": str(place / "log"),
        "of_a_newer_hub": True,
        **more,
    }
    (place / "tracker.json").write_text(json.dumps(settings))
    command = [sys.executable, "-m", "coordinator.tracker", "--config", str(place / "tracker.json")]
    ended = subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL)
    assert "Traceback" not in ended.stderr
    return ended.returncode, json.loads((place / "log").read_text())


@pytest.mark.slow
def test_a_job_logs_the_history_that_the_hub_has_stored(tmp_path: Path) -> None:
    """Its parts are compressed. The credentials are those of the Secret, and the result is one sentence."""
    for name in ("secret", "rounds"):
        (tmp_path / name).mkdir()
    (tmp_path / "secret" / "MLFLOW_TRACKING_USERNAME").write_text("hanse")
    (tmp_path / "secret" / "MLFLOW_TRACKING_PASSWORD").write_text("s3cret\n")
    for part, numbers in enumerate([(1, 2), (3,)]):
        records = [
            round_history.Round(number, 1.0, 1.0, {"Train": round_history.Phase(metrics={"loss": 0.5})})
            for number in numbers
        ]
        lines = "".join(f"{round_history.to_line(record)}\n" for record in records)
        (tmp_path / "rounds" / f"{part:03}").write_bytes(gzip.compress(lines.encode()))
    with mlflow.serve(password="s3cret") as server:
        status, words = run(tmp_path, server.url)
        assert (status, words["reason"]) == (0, "Logged")
        assert words["message"].startswith(f"MLflow has 3 rounds: {server.url}/#/experiments/")
        ((name, logged),) = server.runs.items()
        assert [step for step, _ in server.points(name, "train/loss")] == [1, 2, 3]
        assert logged["status"] == "FAILED"
        assert logged["tags"]["mlflow.note.content"] == "Too few clusters replied."
        server.answers = False
        status, words = run(tmp_path, server.url)
        assert (status, words["reason"]) == (1, "TrackerUnreachable")
        assert "cannot be reached" in words["message"]


@pytest.mark.slow
def test_a_model_is_logged_with_its_declared_files_and_a_note_names_what_it_lacks(tmp_path: Path) -> None:
    app, blobs = tmp_path / "app", tmp_path / "blobs"
    for directory in (app, tmp_path / "secret"):
        directory.mkdir()
    (app / "pyproject.toml").write_text(federations.PYPROJECT + '[tool.hanse]\npredictor = "tiny:load"\n')
    files = (wheels.blob(blobs, "data/table.bin", b"1"), locks.Blob("removed.bin", "5c" * 32, 1))
    pretrained = locks.LockedRepository("ours/base", "main", "ab" * 20, ())
    (app / locks.FILE).write_bytes(locks.dump(locks.Lock("3.11", locks.MACHINES, (), files, (pretrained,))))
    model = stored_models.store(tmp_path / "model", {"weights": np.zeros(1)}, app=app)
    with mlflow.serve() as server:
        status, words = run(tmp_path, server.url, model_url=f"file://{model}", blobs=str(blobs))
        logged = {name.partition("/model/")[2]: content for name, content in server.files.items()}
    assert status == 0 and logged["declared-files/data/table.bin"] == b"1"
    assert "removed.bin" in words["message"] and "ours/base (commit abab" in words["message"]
