"""A simulation that ends early keeps its last model, and `--resume` leads to the undisturbed result."""

from __future__ import annotations

import contextlib
import json
import os
import shlex
import shutil
import signal
from pathlib import Path
from typing import Any

import pytest

from coordinator.aggregator.journal import schema
from federation.system import operating_system
from hanse.results import live_status
from tests.process import counting, running
from tests.process.conftest import Starter

pytestmark = [pytest.mark.process, pytest.mark.slow]


class Study:
    """The counting federation of one user, in a folder whose name needs quotes."""

    def __init__(self, tmp_path: Path, start: Starter) -> None:
        self.signals, self.user_state = tmp_path / "signals", tmp_path / "user-state"
        self.signals.mkdir()
        self.scenario = counting.scenario(tmp_path / "My study (2026)", self.signals)
        self._tmp_path, self._start = tmp_path, start

    @property
    def results(self) -> Path:
        (lock,) = running.files(self._tmp_path, ".hanse-run")
        return lock.parent

    def hanse(self, *arguments: object) -> running.Run:
        return self._start(*arguments, "-o", "json", environment={"XDG_STATE_HOME": str(self.user_state)})

    def held_in(self, round_number: int, *arguments: object) -> running.Run:
        """Start a command, and return when one client is held in the training of this round."""
        (self.signals / f"{counting.VICTIM}.train-{round_number}").touch()
        run = self.hanse(*arguments)
        run.until((self.signals / "at-work").exists, "the client is held")
        run.until(lambda: self._reported_round() == round_number, "the status has the round")
        return run

    def release(self) -> None:
        for path in (self.signals / "at-work", *self.signals.glob("*.train-*")):
            path.unlink()

    def _reported_round(self) -> object:
        training = live_status.read(self.results).get("training", {})
        return training.get("status", {}).get("round", {}).get("current")


@pytest.fixture
def study(tmp_path: Path, start: Starter) -> Study:
    return Study(tmp_path, start)


def printed_command(run: running.Run) -> list[str]:
    return shlex.split(run.stderr.splitlines()[-1].partition("to continue: ")[2])[1:]


def test_an_interrupted_run_resumes_to_the_same_model(study: Study, undisturbed: dict[str, Any]) -> None:
    """The clients' state counts every call, so lost or repeated work would change the model."""
    first = study.held_in(3, "simulate", study.scenario)

    first.signal(signal.SIGINT)

    assert first.wait() == 130, first.diagnostics()
    assert (first.report["state"], first.report["model"]["round"]) == ("Interrupted", 2)
    assert Path(first.report["model"]["path"]).is_file()
    first.assert_nothing_left()
    assert {path.name for path in study.results.iterdir() if path.is_dir()} == {"logs"}
    assert not list(first.key_files())
    assert {path.name for path in running.files(study.user_state, "*.key")} == {"state.key", "audit.key"}
    study.release()

    resumed = study.hanse(*printed_command(first))

    counting.ended_as(resumed, undisturbed)
    last_part = live_status.read(study.results)["training"]["status"]
    assert resumed.report["bytes"]["up"] == first.report["bytes"]["up"] + last_part["transfer"]["bytesUp"]
    for phase, seconds in first.report["phaseSeconds"].items():
        total = seconds + float(last_part["phaseSeconds"][phase])
        assert resumed.report["phaseSeconds"][phase] == pytest.approx(total, abs=0.001)
    rounds = [json.loads(line) for line in (study.results / "rounds.jsonl").read_text().splitlines()]
    assert [record["round"] for record in rounds] == [1, 2, 3, 4]
    assert {len(phase["clusters"]) for record in rounds for phase in record["phases"].values()} == {2}
    assert counting.calls(study.signals, counting.VICTIM).count(("train-2", 2)) == 1
    assert not list(running.files(study.user_state, "state"))


@pytest.mark.promise("A killed simulation costs no finished round")
@pytest.mark.parametrize("has_janitor", [True, pytest.param(False, marks=pytest.mark.full)])
def test_a_killed_run_resumes_to_the_same_model(
    study: Study, undisturbed: dict[str, Any], has_janitor
) -> None:
    """A batch system kills the janitor too."""
    first = study.held_in(3, "simulate", study.scenario)
    first.until(lambda: list(running.files(study.user_state, "*.json")), "the run is recorded")
    for pid in () if has_janitor else operating_system.descendants(first.process.pid):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    first.signal(signal.SIGKILL)
    first.wait()
    if has_janitor:
        first.until_nothing_is_left()
    study.release()

    counting.ended_as(study.hanse("simulate", study.scenario, "--resume"), undisturbed)

    assert counting.calls(study.signals, counting.VICTIM).count(("train-2", 2)) == 1
    assert not list(first.key_files())
    assert not list(running.files(study.user_state, "*.json"))


@pytest.mark.full
def test_a_lost_journal_is_reported(study: Study) -> None:
    """The training begins again, which costs a private dataset its budget twice."""
    run = study.held_in(3, "simulate", study.scenario)
    aggregator = run.pid("aggregator")
    os.kill(aggregator, signal.SIGSTOP)
    (index,) = running.files(run.place, schema.INDEX)
    shutil.rmtree(index.parent)

    os.kill(aggregator, signal.SIGKILL)
    study.release()

    assert run.wait() == 0, run.diagnostics()
    assert "The journal of the first 3 rounds is gone" in run.stderr


@pytest.mark.full
def test_a_kept_run_outlasts_every_kind_of_end(study: Study, undisturbed: dict[str, Any]) -> None:
    """A closed terminal, a dead coordinator, and SIGKILL of the resumed run."""
    first = study.held_in(2, "simulate", study.scenario, "--keep", study.scenario.parent / "kept")
    first.signal(signal.SIGHUP)
    assert first.wait() == 130, first.diagnostics()
    study.release()

    second = study.held_in(3, *printed_command(first))
    coordinator = second.pid("coordinator")
    os.kill(coordinator, signal.SIGKILL)
    assert second.wait() == 1, second.diagnostics()
    study.release()

    third = study.held_in(4, *printed_command(second))
    third.signal(signal.SIGKILL)
    third.wait()
    third.until_nothing_is_left()
    study.release()

    counting.ended_as(study.hanse("simulate", study.scenario, "--resume"), undisturbed)
