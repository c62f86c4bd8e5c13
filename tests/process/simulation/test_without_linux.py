"""A simulation on what a Mac has: no calls of Linux's own, no /proc, and no fork server."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from federation.system import forkserver
from tests.process import counting, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

WITHOUT_LINUX = running.ROOT / "tests" / "fakes" / "without_linux"


@pytest.mark.promise("A simulation needs neither Linux's own calls nor /proc")
def test_a_simulation_with_a_pool_and_a_drill_completes(tmp_path: Path) -> None:
    """edge-1 has its own processes, and edge-2 is in a pool. As on macOS, TMPDIR is long and has a link."""
    signals, temporary = tmp_path / "signals", tmp_path / "private" / ("long" * 25)
    signals.mkdir()
    temporary.mkdir(parents=True)
    (tmp_path / "var").symlink_to("private")
    variables = {
        "PYTHONPATH": os.pathsep.join((str(WITHOUT_LINUX), str(running.ROOT))),
        "TMPDIR": str(tmp_path / "var" / temporary.name),
        forkserver.VARIABLE: "",
    }
    held, results = signals / "edge-1.train-2", tmp_path / "var" / "results"
    held.touch()
    options = ("--pool", "--drill", "edge-1.gate@2", "--keep", results, "-o", "json")
    scenario = counting.scenario(tmp_path, signals)
    run = running.Run(tmp_path, "simulate", scenario, *options, environment=variables, server="none")
    try:
        log = results / "logs" / "edge-1.log"
        run.until(lambda: log.exists() and "gate ended" in log.read_text(), "the end of the gate")
        held.unlink()
        assert run.wait() == 0, run.diagnostics()
    finally:
        run.end()
    assert run.report["state"] == "Completed"
    assert not run.report.get("peakMemoryBytes")
    assert "Traceback" not in run.stderr
    counting.assert_no_call_repeated(signals)
    assert list(temporary.iterdir()) == []
