"""A study with a run that can be resumed."""

import json
import uuid
from pathlib import Path

import pytest

from hanse.results import live_status, outcomes
from hanse.simulation.local import checkpoints, fingerprints, scenario
from tests.process import federations

DATA = "mine/edges/edge-2/data"


@pytest.fixture(autouse=True)
def study(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    folder = tmp_path / "My study (2026)"
    federations.SimulationFiles(federations.honest(2)).write(folder / "mine")
    (folder / DATA / "rows.csv").write_text("age\n41\n")
    monkeypatch.chdir(folder)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "user-state"))
    return folder


def unfinished(name: str) -> checkpoints.Checkpoint:
    run, plan = Path("hanse-runs", name).resolve(), scenario.read(Path("mine"))
    checkpoint = checkpoints.Checkpoint(
        uid=uuid.uuid4(),
        request=checkpoints.Request(directory=str(plan.directory.resolve())),
        results=str(run),
        round=5,
        inputs=fingerprints.compute(plan, fingerprints.app_files(plan)),
    )
    with outcomes.claim(run):
        (run / live_status.FILE).write_text(
            json.dumps({"training": {"metadata": {"name": "tiny", "uid": str(checkpoint.uid)}}})
        )
        (run / outcomes.MODEL_FILE).touch()
    checkpoint.save(Path("no-state"), keeps_state=False)
    return checkpoint
