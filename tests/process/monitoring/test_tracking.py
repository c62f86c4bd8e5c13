"""`hanse simulate --track` and `hanse track`, with a tracker that is down until the simulation has ended."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.fakes import mlflow
from tests.process import federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]


def test_a_simulation_is_logged_when_its_tracker_is_back(tmp_path: Path) -> None:
    """The simulation succeeds. The command in its message logs it later, without the server's address."""
    federations.SimulationFiles(federations.honest(2)).write(tmp_path / "scenario")
    with mlflow.serve() as server:
        server.answers = False
        run = running.simulate(tmp_path, tmp_path / "scenario", "--track", server.url)
        assert run.process.returncode == 0, run.diagnostics()
        missed = run.report["tracking"]
        assert not missed["url"]
        assert "cannot be reached" in missed["message"]
        assert f"track {run.report['results']}" in missed["message"]

        server.answers = True
        later = running.complete(tmp_path, "track", run.report["results"], "-o", "json")
        assert later.process.returncode == 0, later.diagnostics()
        assert json.loads(later.stdout)["url"].startswith(server.url)
        ((name, logged),) = server.runs.items()
        assert [step for step, _ in server.points(name, "evaluate/total")] == [1, 2]
        assert logged["status"] == "FINISHED"
        assert logged["parameters"]["rounds"] == "2"
        assert [version["version"] for version in server.models["lab.tiny"]] == ["1"]
