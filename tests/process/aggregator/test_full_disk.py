"""A training whose journal's disk is full: it waits, and ends with the same model when there is room."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.fakes import disks
from tests.process import counting, federations, running
from tests.process.aggregator.small_journals import journal_on

pytestmark = [pytest.mark.process, pytest.mark.slow]


APPS = {"strategy": federations.SERVER_APP, "own loop": counting.OWN_LOOP}
"""The second app has no snapshots, so all that it needs to continue stays on the disk."""


@pytest.fixture(
    scope="module",
    params=[
        pytest.param(app, id=name, marks=pytest.mark.full if name == "own loop" else ())
        for name, app in APPS.items()
    ],
)
def server_app(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture(scope="module")
def reference(
    tmp_path_factory: pytest.TempPathFactory, server_app: str, undisturbed: dict[str, Any]
) -> dict[str, Any]:
    """The report of an undisturbed run."""
    if server_app == APPS["strategy"]:
        return undisturbed
    return counting.undisturbed(tmp_path_factory.mktemp("reference"), server_app)


def gated(tmp_path: Path, *edges: str) -> tuple[Path, list[Path]]:
    """Where clients say what they do, and the gates before which these wait in the second round."""
    signals = tmp_path / "signals"
    signals.mkdir()
    gates = [signals / f"{edge}.train-2" for edge in edges]
    for gate in gates:
        gate.touch()
    return signals, gates


def log_of_aggregator(run: running.Run) -> list[dict[str, Any]]:
    """What all aggregators of the run wrote."""
    lines: list[dict[str, Any]] = []
    for log in sorted(running.files(run.place, "aggregator.log")):
        for line in log.read_text().splitlines():
            if line.startswith("{"):
                lines.append(json.loads(line))
    return lines


def event_count(run: running.Run, event: str) -> int:
    return sum(line.get("event") == event for line in log_of_aggregator(run))


@pytest.mark.promise("A training waits for space on a full disk, and then resumes")
@pytest.mark.machine
def test_a_full_disk_is_waited_for(
    tmp_path: Path, start: Any, server_app: str, reference: dict[str, Any]
) -> None:
    """In mid-round: nothing leaves and nothing is confirmed before it is written; nothing is done twice."""
    signals, gates = gated(tmp_path, "edge-1", "edge-2")
    with disks.mounted(tmp_path, 4) as disk:
        run = start("simulate", counting.scenario(tmp_path, signals, server_app), "-o", "json")
        run.until(lambda: (signals / "at-work").exists(), "a client is at work")
        journal_on(run, disk)
        run.until(lambda: event_count(run, "resumed"), "another aggregator continues")
        disk.fill()
        for gate in gates:
            gate.unlink()
        run.until(lambda: event_count(run, "no room for the journal"), "there is no room")
        for edge in ("edge-1", "edge-2"):
            assert counting.calls(signals, edge)[-1][0] == "train-2", "no client gets another message"
        disk.make_room()
        counting.ended_as(run, reference)
    counting.assert_no_call_repeated(signals)


@pytest.mark.full
@pytest.mark.parametrize("server_app", [APPS["strategy"]], ids=["strategy"], indirect=True)
@pytest.mark.machine
def test_an_aggregator_that_finds_no_room_at_its_start_is_started_later(
    tmp_path: Path, start: Any, server_app: str, reference: dict[str, Any]
) -> None:
    """This does not count as a crash. The training continues when there is disk space."""
    signals, gates = gated(tmp_path, "edge-1", "edge-2")
    with disks.mounted(tmp_path, 4) as disk:
        run = start("simulate", counting.scenario(tmp_path, signals, server_app), "-o", "json")
        run.until(lambda: (signals / "at-work").exists(), "a client is at work")
        journal_on(run, disk, full=True)
        run.until(lambda: event_count(run, "journal not opened"), "another one finds no room")
        disk.make_room()
        for gate in gates:
            gate.unlink()
        counting.ended_as(run, reference)
    counting.assert_no_call_repeated(signals)


@pytest.mark.full
@pytest.mark.parametrize("server_app", [APPS["strategy"]], ids=["strategy"], indirect=True)
def test_a_model_store_that_fails_at_the_end_is_waited_for(
    tmp_path: Path, start: Any, server_app: str, reference: dict[str, Any]
) -> None:
    """The aggregator waits after any error of the store's disk, because all rounds are done and none may
    be lost.
    """
    signals, (gate,) = gated(tmp_path, "edge-1")
    run_directory = tmp_path / "kept"
    run = start(
        "simulate", counting.scenario(tmp_path, signals, server_app), "-o", "json", "--keep", run_directory
    )
    run.until(lambda: (signals / "at-work").exists(), "a client is at work")
    in_the_way = run_directory / "models" / federations.NAMESPACE
    in_the_way.parent.mkdir(exist_ok=True)
    in_the_way.touch()
    gate.unlink()

    def tries() -> int:
        logs = running.files(run_directory, "aggregator.log")
        return "".join(log.read_text() for log in logs).count('"model not stored yet"')

    run.until(lambda: tries() >= 2, "it is tried again")
    in_the_way.unlink()
    counting.ended_as(run, reference)
