"""Tests for clients that are killed with SIGKILL: finished work is delivered and not repeated, and the model
is the same.

The app is that of tests/process/counting.py. Files decide when to kill, never the time.
"""

from __future__ import annotations

import contextlib
import os
import signal
from pathlib import Path
from typing import Any

import pytest

from edge_agent.client.state import numbered_files
from tests.process import deaths, running
from tests.process.counting import ROUNDS, UNDISTURBED, VICTIM, calls, ended_as, scenario

pytestmark = [pytest.mark.process, pytest.mark.slow]


def client(run: running.Run) -> tuple[int, Path]:
    """The victim's process, and the directory of what it keeps."""
    pid = run.pid(f"{VICTIM}.client")
    (directory,) = run.temporary.glob(f"*/edges/{VICTIM}/state/clients/*/state")
    return pid, directory / "kept"


def at_work(run: running.Run, signals: Path) -> tuple[int, Path]:
    """Wait until the victim's app waits; return its process and what it keeps."""
    marker = signals / "at-work"
    run.until(lambda: marker.exists() and marker.read_text(), "the app is at work")
    pid, state_directory = client(run)
    assert int(marker.read_text()) == pid
    marker.unlink()
    return pid, state_directory


@pytest.mark.promise("Finished work of a killed client is delivered and not repeated")
@pytest.mark.parametrize("answer", [1, *(pytest.param(n, marks=pytest.mark.full) for n in (7, 4 * ROUNDS))])
def test_finished_work_is_delivered_and_not_redone(
    answer: int, start: Any, tmp_path: Path, signals: Path, undisturbed: dict[str, Any]
) -> None:
    """A client is killed after it has saved this answer of the run, and before it sends it."""
    plan = deaths.Plan(tmp_path, {"client.commit-written": answer})
    run = start("simulate", scenario(tmp_path, signals), "-o", "json", environment=plan.environment)
    ended_as(run, undisturbed)
    plan.assert_reached()
    assert calls(signals, VICTIM) == calls(signals, "edge-2") == UNDISTURBED


def assert_private(state_directory: Path) -> None:
    key = state_directory.parent.parent / "state.key"
    assert running.mode(state_directory) == running.mode(key.parent) == 0o700
    modes = set()
    for path in state_directory.iterdir():
        with contextlib.suppress(FileNotFoundError):  # the client removes a reply when it is confirmed
            modes.add(running.mode(path))
    assert modes == {running.mode(key)} == {0o600}


@pytest.mark.full
@pytest.mark.parametrize("interrupted", ["train-1", "evaluate-3"])
def test_unfinished_work_is_redone_from_the_same_state(
    interrupted: str, start: Any, tmp_path: Path, signals: Path, undisturbed: dict[str, Any]
) -> None:
    """Killed twice while the app works: each time it meets the state that it met the first time."""
    gate = signals / f"{VICTIM}.{interrupted}"
    gate.touch()
    run = start("simulate", scenario(tmp_path, signals), "-o", "json")
    for _ in range(2):
        pid, _ = at_work(run, signals)
        os.kill(pid, signal.SIGKILL)
    _, state_directory = at_work(run, signals)
    assert_private(state_directory)
    gate.unlink()

    ended_as(run, undisturbed)
    again = UNDISTURBED.index(next(call for call in UNDISTURBED if call[0] == interrupted))
    assert (
        calls(signals, VICTIM)
        == UNDISTURBED[: again + 1] + [UNDISTURBED[again]] * 2 + UNDISTURBED[again + 1 :]
    )
    assert calls(signals, "edge-2") == UNDISTURBED


def test_a_damaged_state_is_said_and_not_replaced(start: Any, tmp_path: Path, signals: Path) -> None:
    """The client that finds the damage answers no more messages. The status has the next step."""
    gate = signals / f"{VICTIM}.train-3"
    gate.touch()
    run = start("simulate", scenario(tmp_path, signals), "-o", "json")
    pid, state_directory = at_work(run, signals)
    # The client may be removing the state before it.
    newest = max(state_directory.glob("state-*"), key=lambda path: numbered_files.number_of(path.name))
    newest.write_bytes(newest.read_bytes()[:-1])
    os.kill(pid, signal.SIGKILL)

    assert run.wait() == 1, run.diagnostics()
    assert run.report["reason"] == "ClientStateLost", run.diagnostics()
    assert f"The client at {VICTIM} cannot read" in run.report["message"]
    assert calls(signals, VICTIM) == UNDISTURBED[: UNDISTURBED.index(("train-3", 4)) + 1]
