"""Tests for a cluster that never answers and an aggregator that is killed: the same replies are taken,
without waiting for that cluster.

The app is that of tests/process/counting.py. edge-3 hangs in its first training, and two of three replies are
taken. So the model is the one that edge-1 and edge-2 make without it.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.process import counting, deaths, federations

pytestmark = [pytest.mark.process, pytest.mark.slow]

STRAGGLER = "edge-3"

PLACES = [
    pytest.param({}, marks=pytest.mark.full),
    {"aggregator.batch-sent": 3},
    pytest.param({"aggregator.reply-written": 6}, marks=pytest.mark.full),
    pytest.param({"aggregator.batch-closed": 1}, marks=pytest.mark.full),
]
"""Where the aggregator dies, and at which visit."""


@pytest.mark.promise("A round can end after the first replies")
@pytest.mark.parametrize("death", PLACES, ids=str)
def test_a_round_takes_the_first_and_waits_for_nobody_else(
    death: dict[str, int], tmp_path: Path, signals: Path, start: Any, undisturbed: dict[str, Any]
) -> None:
    """Model and metrics are those of the two that answer, and neither is asked twice."""
    plan = deaths.Plan(tmp_path, death)
    (signals / f"{STRAGGLER}.train-1").touch()
    spec = {
        "app": {
            "source": {"path": "app"},
            "runConfig": {"rounds": counting.ROUNDS, "signals": str(signals)},
        },
        "clusters": {"minimum": 2},
        "round": {"overProvisionFraction": "0.5", "deadlineSeconds": 86_400},
    }
    scenario_path = federations.SimulationFiles(federations.honest(3), spec, client_app=counting.CLIENT_APP)

    run = start(
        "simulate", scenario_path.write(tmp_path / "scenario"), "-o", "json", environment=plan.environment
    )

    partial = [entry | {"coverage": {"members": 3, "replied": 2}} for entry in undisturbed["metrics"]]
    counting.ended_as(run, undisturbed | {"metrics": partial})
    plan.assert_reached()
    counting.assert_no_call_repeated(signals)
    assert counting.calls(signals, STRAGGLER) == [("train-1", 0)]
