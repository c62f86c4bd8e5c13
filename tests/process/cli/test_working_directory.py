"""A user's files in the working directory replace no module of Python or of Hanse."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.process import federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]


@pytest.mark.parametrize("layout", ["--no-pool", pytest.param("--pool", marks=pytest.mark.full)])
def test_a_simulation_ignores_them_and_the_app_finds_its_own(tmp_path: Path, layout: str) -> None:
    for name in ("random", "json", "numpy", "federation", "coordinator", "edge_agent", "hanse", "helper"):
        (tmp_path / f"{name}.py").write_text(f"raise SystemExit('the {name}.py of the user was imported')")
    spec = {
        "app": {"source": {"path": "app"}, "runConfig": {"rounds": 1, "wait-for": 1}},
        "clusters": {"minimum": 1},
    }
    apps = {
        "client_app": f"{federations.CLIENT_APP}\nimport helper\n",
        "server_app": f"{federations.SERVER_APP}\nimport helper\n",
    }
    scenario = federations.SimulationFiles(federations.honest(1), spec, **apps).write(tmp_path / "scenario")
    (scenario / "app" / "helper.py").write_text("")

    run = running.simulate(tmp_path, scenario, layout, as_installed=True)

    assert run.process.returncode == 0, run.diagnostics()
    assert run.report["state"] == "Completed"
