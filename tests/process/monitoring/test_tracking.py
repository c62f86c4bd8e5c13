"""`hanse simulate --track` and `hanse track`, with a tracker that is down until the simulation has ended."""

from __future__ import annotations

import asyncio
import json
import subprocess
import sys
from pathlib import Path

import pytest

import hanse
from hanse.common.session.session import Session
from hanse.results import live_status
from hanse.simulation import tracker_process, tracking
from hanse.simulation.local import scenario
from tests.fakes import finished_runs, mlflow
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


def test_the_process_of_a_notebook_imports_neither_mlflow_nor_pyarrow(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    finished_runs.write("a", {}, {"auc": 0.8})
    program = (
        "import sys, edge_agent.parts.partitioning, hanse.apps.partitions.table_parts, hanse.cli.root\n"
        "hanse.cli.root.app(['track', 'a', '--to', sys.argv[1]], standalone_mode=False)\n"
        "assert not {'mlflow', 'pyarrow'} & set(sys.modules)"
    )
    with mlflow.serve() as server:
        subprocess.run([sys.executable, "-c", program, server.url], check=True)
    assert [run["status"] for run in server.runs.values()] == ["FINISHED"]


async def test_a_followed_run_is_logged_again_when_it_changes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(tracking, "INTERVAL_SECONDS", 0.05)
    federations.SimulationFiles(federations.honest(2)).write(tmp_path / "scenario")
    plan = scenario.read(tmp_path / "scenario")
    results = finished_runs.write("a", {}, {"auc": 0.8})
    status = live_status.read(results)
    status["training"]["status"]["startedAt"] = "2026-01-01T09:00:00Z"
    (results / live_status.FILE).write_text(json.dumps(status))
    with mlflow.serve() as server:
        following = asyncio.create_task(tracking.follow(results, server.url, plan))
        for name in ("draft", "final"):
            await asyncio.to_thread(hanse.run("a").edit, name=name)
            while name not in [run["tags"].get("mlflow.runName") for run in server.runs.copy().values()]:
                assert not (await asyncio.wait([following], timeout=0.05))[0]
        following.cancel()
        with pytest.raises(asyncio.CancelledError):
            await following
        tracker_process.close_idle()
    assert len(server.runs) == 1


def test_a_sweep_starts_one_process_for_all_its_exports(tmp_path: Path) -> None:
    starts = tmp_path / "starts"
    (tmp_path / "sitecustomize.py").write_text(
        f"import sys\nif 'coordinator.tracker.worker' in sys.orig_argv: open({str(starts)!r}, 'a').write('x')"
    )
    federations.SimulationFiles(federations.honest(2)).write(tmp_path / "scenario")
    with mlflow.serve() as server:
        arguments = (tmp_path / "scenario", "--sweep", "rounds=1,2", "--parallel", "1", "--track", server.url)
        run = running.simulate(tmp_path, *arguments, environment={"PYTHONPATH": f"{running.ROOT}:{tmp_path}"})
        assert run.process.returncode == 0, run.diagnostics()
    assert [logged["status"] for logged in server.runs.values()] == ["FINISHED"] * 2
    assert starts.read_text() == "x"


async def test_the_last_export_uses_the_process_that_was_started_with_the_simulation(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    federations.SimulationFiles(federations.honest(2)).write(tmp_path / "scenario")
    starts = tmp_path / "starts"
    (tmp_path / "sitecustomize.py").write_text(f"open({str(starts)!r}, 'a').write('x')")
    monkeypatch.setenv("PYTHONPATH", f"{running.ROOT}:{tmp_path}")
    results = finished_runs.write("a", {}, {"auc": 0.8})
    with mlflow.serve() as server:
        plan = scenario.read(tmp_path / "scenario")
        following = asyncio.create_task(tracking.follow(tmp_path / "not-started", server.url, plan))
        await asyncio.sleep(0)
        following.cancel()
        await asyncio.wait([following])
        await asyncio.to_thread(tracking.finish, Session(), results, server.url)
    assert [logged["status"] for logged in server.runs.values()] == ["FINISHED"]
    assert starts.read_text() == "x"
