"""Nothing deletes the last copy of a finished round."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from coordinator.aggregator.journal import reader, recovery, schema
from tests.process import counting, deaths, federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

READS_A_NETWORK_DISK = federations.SERVER_APP.replace(
    '    print("the ServerApp says hello")\n',
    """    with open(context.run_config["signals"] + "/starts", "a") as starts:
        starts.write(".")
        if starts.tell() == 2:
            raise OSError(116, "Stale file handle")
""",
)
"""Its second run fails."""

FAILS_AFTER_ITS_ROUNDS = counting.LARGE_MODEL.replace("6_000_000", "100_000") + "    raise KeyError(1)\n"


@pytest.mark.promise("An error while the ServerApp repeats its rounds costs none of them")
def test_a_passing_error_in_a_replay_costs_no_round(
    tmp_path: Path, signals: Path, start: Any, undisturbed: dict[str, Any]
) -> None:
    plan = deaths.Plan(tmp_path, {"aggregator.batch-sent": 5})
    scenario = counting.scenario(tmp_path, signals, READS_A_NETWORK_DISK)

    run = start("simulate", scenario, "-o", "json", "--keep", tmp_path / "kept", environment=plan.environment)

    counting.ended_as(run, undisturbed)
    counting.assert_no_call_repeated(signals)
    assert (signals / "starts").read_text() == "..."
    assert "Stale file handle" in (tmp_path / "kept/logs/aggregator.log").read_text()


def test_the_journal_of_a_failed_training_stays_whole(tmp_path: Path, signals: Path, start: Any) -> None:
    scenario = counting.scenario(tmp_path, signals, FAILS_AFTER_ITS_ROUNDS)

    run = start("simulate", scenario, "-o", "json", "--keep", tmp_path / "kept")

    assert run.wait() == 1, run.diagnostics()
    assert run.report["model"]["round"] == counting.ROUNDS
    (index,) = running.files(tmp_path / "kept", schema.INDEX)
    assert reader.read(index.parent).segments
    assert not recovery.checked_contents(index.parent, {}).missing_segments()
