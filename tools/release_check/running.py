"""Runs one part of the check in a clone, and notes how it went."""

from __future__ import annotations

import subprocess
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from xml.etree import ElementTree as ET

from tools.release_check import parts

DIRECTORY = Path("build/release-check")
RESULTS = DIRECTORY / "results.txt"


class NotCommitted(Exception):
    """The text names the files and the next step."""


def read_commit(root: Path) -> str:
    """Return the commit of a clone, or raise NotCommitted if its files differ from that commit."""
    if changes := subprocess.check_output(["git", "status", "--short"], cwd=root, text=True):
        raise NotCommitted(f"{changes}A part passes for a commit, so commit or stash these changes first.")
    return subprocess.check_output(["git", "rev-parse", "--short=12", "HEAD"], cwd=root, text=True).strip()


def run(root: Path, name: str, command: Sequence[str], tests: Sequence[str] = ()) -> bool:
    """Run a part, add its line to RESULTS, and return whether it has passed.

    Args:
        tests: If the command is pytest, the ids of the cases that it must pass. A skipped one has not.

    Raises:
        NotCommitted: The clone has changes, before or after the run.
    """
    commit, began = read_commit(root), time.monotonic()
    log_path = DIRECTORY / f"{name}.log"
    (root / DIRECTORY).mkdir(parents=True, exist_ok=True)
    print(f"{name} starts; its log is {log_path}", flush=True)
    with (
        tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as scratch,
        (root / log_path).open("w") as log,
    ):
        report = Path(scratch, "report.xml")
        if tests:
            Path(scratch).chmod(0o755)  # some tests run programs as other users
            # The path is short, because tests put sockets below it.
            command = [*command, f"--junitxml={report}", f"--basetemp={scratch}/tests", *tests]
        with subprocess.Popen(command, cwd=root, stdout=log, stderr=log) as process:
            try:
                process.wait()
            finally:
                process.wait()  # after Ctrl-C, pytest first removes its labs
        passed_tests = _count_passed(report)
    minutes = (time.monotonic() - began) / 60
    has_passed = process.returncode == 0 and passed_tests == len(tests) and read_commit(root) == commit
    line = f"{'passed' if has_passed else 'FAILED'}  {name:<12} {commit} {minutes:5.1f} min"
    if tests:
        line += f", {passed_tests} of {len(tests)} tests"
    if minutes > parts.MOST_MINUTES:
        line += "; split it if the cache was warm"
    with (root / RESULTS).open("a") as results:
        print(line, file=results)
    print(line, flush=True)
    return has_passed


def _count_passed(report: Path) -> int:
    if not report.exists():
        return 0
    cases = ET.parse(report).iter("testcase")
    return sum({child.tag for child in case}.isdisjoint({"failure", "error", "skipped"}) for case in cases)
