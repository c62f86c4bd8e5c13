"""Tests for aggregators that are killed with SIGKILL at each step: another one continues, and no finished
work is repeated.

The app is that of tests/process/counting.py. The place of the kill is a failpoint in the code, never a time.
"""

from __future__ import annotations

import math
from pathlib import Path
from typing import Any

import pytest

from federation.system import failpoints, forkserver
from tests.process import counting, deaths, federations

pytestmark = [pytest.mark.process, pytest.mark.slow]

PLACES = {
    # place: the visit at which the aggregator dies
    "aggregator.journal-opened": (1,),
    "aggregator.fact-written": (1,),
    "aggregator.hello-heard": (1,),
    "aggregator.client-welcomed": (2,),
    "aggregator.app-starts": (1, 2),
    "aggregator.journal-sync": (3,),
    "aggregator.arrays-synced": (5,),
    "aggregator.entries-sync": (6,),
    "aggregator.entries-written": (2,),
    "aggregator.batch-written": (1, 4),
    "aggregator.batch-sent": (1, 5, 8),
    "aggregator.reply-begins": (3,),
    "aggregator.reply-received": (1, 6),
    "aggregator.reply-written": (7,),
    "aggregator.reply-confirmed": (4, 9),
    "aggregator.batch-closed": (1, 3, 8),
    "aggregator.snapshot-sync": (1,),
    "aggregator.snapshot-written": (1,),
    "aggregator.snapshot-counts": (1,),
    "aggregator.resumed": (1,),
    "aggregator.app-ended": (1,),
    "aggregator.model-written": (1,),
    "aggregator.model-stored": (1,),
}
"""Some need a death before: a place that is passed after a restart only, or a second time."""

AFTER_THE_END = {"aggregator.hub-told", "aggregator.arrays-dropped"}
"""The command may be over before the aggregator comes there; tests/chaos waits for it."""

WHERE_THE_APP_DIFFERS = {"aggregator.journal-cut"}

OF_SPARES = {"aggregator.spare-counts": 1}
"""With a snapshot after each round there is no spare, so this place has its own run."""

OF_LARGE_REPLIES = {"aggregator.part-kept": 3}
"""What the replies of a small model do not pass."""

TOGETHER = 3
"""So many aggregators die in one run, spread over it: as many as may in one round."""


def runs() -> list[dict[str, int]]:
    """Each place with each of its visits, once."""
    kills = [(place, visit) for place, visits in PLACES.items() for visit in visits]
    number = math.ceil(len(kills) / TOGETHER)
    return [dict(kills[first::number]) for first in range(number)]


def test_every_place_is_tried() -> None:
    """A place that is added is added here."""
    assert sum(map(len, runs())) == sum(map(len, PLACES.values()))
    assert {
        name for name in failpoints.NAMES if name.startswith("aggregator.")
    } == PLACES.keys() | OF_SPARES.keys() | OF_LARGE_REPLIES.keys() | AFTER_THE_END | WHERE_THE_APP_DIFFERS


@pytest.mark.promise("A killed aggregator resumes in the same round, with the same model")
@pytest.mark.parametrize(
    "kills",
    [
        pytest.param(
            kills,
            id="+".join(kills).replace("aggregator.", ""),
            marks=pytest.mark.full if number % 5 else (),
        )
        for number, kills in enumerate([*runs(), OF_SPARES])
    ],
)
def test_another_aggregator_goes_on(
    kills: dict[str, int], tmp_path: Path, signals: Path, start: Any, undisturbed: dict[str, Any]
) -> None:
    """The model and the metrics are the same to the bit, and no client was asked twice."""
    plan = deaths.Plan(tmp_path, kills, deaths.EACH_ROUND if "snapshot" in "".join(kills) else "")
    run = start("simulate", counting.scenario(tmp_path, signals), "-o", "json", environment=plan.environment)
    counting.ended_as(run, undisturbed)
    plan.assert_reached()
    counting.assert_no_call_repeated(signals)


@pytest.mark.full
def test_another_aggregator_goes_on_where_the_disk_failed(
    tmp_path: Path, signals: Path, start: Any, undisturbed: dict[str, Any]
) -> None:
    """One sync of the journal that fails ends an aggregator, and no training."""
    plan = deaths.Plan(tmp_path, {})
    (plan.directory / "aggregator.journal-sync").write_text("5 EIO")
    scenario, run_directory = counting.scenario(tmp_path, signals), tmp_path / "kept"
    run = start("simulate", scenario, "-o", "json", "--keep", run_directory, environment=plan.environment)
    counting.ended_as(run, undisturbed)
    log_text = "".join(log.read_text() for log in run_directory.rglob("aggregator.log"))
    assert [log_text.count(event) for event in ('"disk of the journal failed"', '"resumed"')] == [1, 1]
    counting.assert_no_call_repeated(signals)


@pytest.mark.full
@pytest.mark.parametrize(
    ("server_app", "kills"),
    [
        pytest.param(counting.LARGE_MODEL, OF_LARGE_REPLIES, id="in a large reply"),
        pytest.param(counting.OWN_LOOP, {"aggregator.batch-sent": 6}, id="in rounds that no message numbers"),
    ],
)
def test_another_aggregator_goes_on_with_other_apps(
    server_app: str, kills: dict[str, int], tmp_path: Path, signals: Path, start: Any
) -> None:
    (tmp_path / "reference").mkdir()
    reference = counting.undisturbed(tmp_path / "reference", server_app)
    plan, scenario = deaths.Plan(tmp_path, kills), counting.scenario(tmp_path, signals, server_app)
    run = start("simulate", scenario, "-o", "json", environment=plan.environment)
    counting.ended_as(run, reference)
    assert run.report["rounds"] == run.report["model"]["round"] == counting.ROUNDS
    plan.assert_reached()
    counting.assert_no_call_repeated(signals)


CLOCK_READING_APP = '''
"""Sends a time that the journal does not record."""

import time

from flwr.app import ArrayRecord, ConfigRecord
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg

import numpy as np

app = ServerApp()


@app.main()
def main(grid, context):
    strategy = FedAvg(min_available_nodes=2, min_train_nodes=2, min_evaluate_nodes=2)
    strategy.start(
        grid=grid,
        initial_arrays=ArrayRecord([np.zeros(4, np.float32)]),
        train_config=ConfigRecord({"time": time.monotonic()}),
        num_rounds=context.run_config["rounds"],
    )
'''


def diverging_scenario(
    tmp_path: Path, spec: dict[str, Any], server_app: str = CLOCK_READING_APP
) -> tuple[Path, dict[str, str]]:
    """A scenario whose ServerApp differs when it runs again, and what kills its aggregator in round 2.

    It has no spare snapshot to fall back on.
    """
    plan = deaths.Plan(tmp_path, {"aggregator.batch-sent": 3}, "early_spare_bytes=0")
    directory = federations.SimulationFiles(
        federations.honest(2),
        {"app": {"source": {"path": "app"}, "runConfig": {"rounds": 2}}, "clusters": {"minimum": 2}} | spec,
        server_app=server_app,
    )
    return directory.write(tmp_path / "scenario"), plan.environment


@pytest.mark.full
def test_an_app_that_reads_the_clock_is_found(tmp_path: Path, start: Any) -> None:
    """The training fails, and says which call differs and what to do."""
    scenario, environment = diverging_scenario(tmp_path, {})
    run = start("simulate", scenario, "-o", "json", environment=environment)
    assert run.wait() == 1, run.diagnostics()
    assert run.report["state"] == "Failed"
    for words in (
        "call 3 of the ServerApp, Train of round 1, sends something else to edge-1",
        "in config['time']",
        "onDivergence",
    ):
        assert words in run.report["message"], run.diagnostics()
    run.assert_nothing_left()


@pytest.mark.full
def test_a_set_of_strings_has_the_same_order_again(tmp_path: Path, start: Any) -> None:
    """The order is also the same in another interpreter, although Python's string hashes are
    random in each.
    """
    app = CLOCK_READING_APP.replace("time.monotonic()", '" ".join({str(number) for number in range(30)})')
    scenario, environment = diverging_scenario(tmp_path, {}, app)
    environment[forkserver.VARIABLE] = "none"
    run = start("simulate", scenario, "-o", "json", environment=environment)
    assert run.wait() == 0, run.diagnostics()


@pytest.mark.full
@pytest.mark.parametrize(
    "place", ["", *(pytest.param(place, marks=pytest.mark.full) for place in WHERE_THE_APP_DIFFERS)]
)
def test_an_app_that_reads_the_clock_may_do_its_round_again(place: str, tmp_path: Path, start: Any) -> None:
    """With RestartRound the aggregator forgets the part of the round after that call, and the training
    completes.

    A condition in the training's status contains the first call that differed. Later aggregators report it,
    too.
    """
    scenario, environment = diverging_scenario(tmp_path, {"server": {"onDivergence": "RestartRound"}})
    if place:
        (tmp_path / "failpoints" / place).write_text("1")
    run = start("simulate", scenario, environment=environment)
    assert run.wait() == 0, run.diagnostics()
    difference = "call 3 of the ServerApp, Train of round 1, sends something else to edge-1 than before"
    assert run.stdout.count(f"After a restart, {difference}, in config['time'].") == 1, run.diagnostics()
    assert "discarded and repeated" in run.stdout
    run.assert_nothing_left()
