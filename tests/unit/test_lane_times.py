"""The summary that shows which lane a slow run has spent its time in."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tools import run_tests

FIXED_DURATIONS = """
import pytest

@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    report = yield
    report.duration = {"setup": 6, "call": 60, "teardown": 0}[report.when]
    return report
"""


@pytest.mark.slow
def test_times_of_all_workers_are_summed_by_mark_and_not_by_directory(tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text(FIXED_DURATIONS)
    (tmp_path / "machine").mkdir()
    (tmp_path / "machine/test_quick.py").write_text("def test_one(): ...\ndef test_two(): ...")
    (tmp_path / "test_long.py").write_text("import pytest\n@pytest.mark.slow\ndef test_three(): ...")
    variables = os.environ | {"PYTHONPATH": str(run_tests.ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", *run_tests.ALWAYS, "-p", "xdist.plugin", "-n", "2"]

    printed = subprocess.check_output(command, cwd=tmp_path, env=variables, text=True)

    assert "make test: 2.2 min\n     132 s  machine/test_quick.py\n" in printed
    assert "make test-slow: 1.1 min\n      66 s  test_long.py\n" in printed
