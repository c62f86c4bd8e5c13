"""Runs the commands of the tutorial "From a CSV file to a report", and compares what they print."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest

pytestmark = [pytest.mark.torch, pytest.mark.process]  # torch's environment has scikit-learn

ROOT = Path(__file__).resolve().parents[2]
FENCED = re.compile(r"^```\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def without_decimals(text: str) -> str:
    """Metrics depend on the version of scikit-learn."""
    return re.sub(r"\d\.\d{3}", "N", text)


@pytest.mark.promise("The tutorial from a CSV file to a report works as written")
def test_the_tutorial_prints_what_its_page_shows(tmp_path: Path) -> None:
    page = (ROOT / "docs/guide/csv-to-report.md").read_text("utf-8")
    commands = textwrap.dedent("".join(re.findall(r"^ {4}.*\n", FENCED.sub("", page), re.MULTILINE)))
    (tmp_path / "simulations").symlink_to(ROOT / "simulations")
    environment = os.environ | {
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        "XDG_STATE_HOME": str(tmp_path / "user-state"),
        "COLUMNS": "200",
    }

    shell = subprocess.run(
        ["bash", "-e", "-c", f"exec 2>&1\n{commands}"],
        cwd=tmp_path,
        env=environment,
        capture_output=True,
        text=True,
    )

    assert shell.returncode == 0, shell.stdout
    printed = without_decimals(shell.stdout).splitlines()
    documented = without_decimals("".join(FENCED.findall(page))).splitlines()
    assert documented
    assert [line for line in documented if line not in printed] == [], shell.stdout
    answer = " ".join(re.findall(r"^> (.*)", page, re.MULTILINE)).partition(";")[0]  # verdicts may vary
    assert answer
    assert without_decimals(answer) in " ".join(printed)
    (report,) = tmp_path.glob("hanse-runs/*/report.html")
    assert "confusion, zurich" in report.read_text("utf-8")
