"""`hanse.sweep` continues an earlier sweep."""

import pytest

from tests.process import federations

pytestmark = [pytest.mark.process, pytest.mark.slow]

CELL = """
import hanse

(first,) = hanse.sweep("../study", {"rounds": [1]}, quiet=True)
(resumed,) = hanse.sweep("../study", {"rounds": [1]}, resume=True, quiet=True)
assert [run.id for run in hanse.runs()] == [first.id] == [resumed.id]
"""


def test_a_resumed_sweep_keeps_its_completed_run_and_a_quiet_one_prints_nothing(tmp_path, start) -> None:
    federations.SimulationFiles(federations.honest(1), {"clusters": {"minimum": 1}}).write(tmp_path / "study")
    (tmp_path / "cell.py").write_text(CELL)
    kernel = start(tmp_path / "cell.py", module="tests.process.cells")
    assert kernel.wait() == 0, kernel.diagnostics()
    assert "1 of 1" not in kernel.stderr and "table:" not in kernel.stderr
