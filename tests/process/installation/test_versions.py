"""Tests that processes of this version and of the previous or next one train together in one federation.

This happens when Hanse is upgraded during a training. The hub may be upgraded before or after the edges, and
an aggregator may continue the journal of another version.
"""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

import pytest

from federation.system import failpoints, forkserver, releases
from federation.wire import protocol
from tests.process import counting, running

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.full]

MAJOR, MINOR = releases.OWN_MINOR
THIS = {"hanse": f"{MAJOR}.{MINOR}.0", "oldest": protocol.OLDEST, "newest": protocol.NEWEST}
NEXT = {"hanse": f"{MAJOR}.{MINOR + 1}.0", "oldest": protocol.NEWEST, "newest": protocol.NEWEST + 1}
"""What follows speaks its own protocol and this one."""

COORDINATOR, AGGREGATOR = "coordinator", "coordinator.aggregator"
AGENT, CLIENT = "edge_agent", "edge_agent.client"
VERSIONS = Path(__file__).parents[1] / "versions"

Plan = dict[str, list[dict[str, Any]]]

CASES: dict[str, Plan] = {
    "hub-first": {COORDINATOR: [NEXT], AGGREGATOR: [NEXT], AGENT: [THIS], CLIENT: [THIS]},
    "edges-first": {COORDINATOR: [THIS], AGGREGATOR: [THIS], AGENT: [NEXT], CLIENT: [NEXT]},
    "one-edge-first": {COORDINATOR: [THIS], AGGREGATOR: [THIS], AGENT: [NEXT, THIS], CLIENT: [NEXT, THIS]},
    "coordinator-first": {COORDINATOR: [NEXT], AGGREGATOR: [THIS], AGENT: [THIS], CLIENT: [NEXT]},
    "aggregator-in-mid-training": {
        COORDINATOR: [NEXT],
        AGGREGATOR: [THIS, NEXT],
        AGENT: [THIS],
        CLIENT: [THIS],
    },
    "back-in-mid-training": {COORDINATOR: [THIS], AGGREGATOR: [NEXT, THIS], AGENT: [THIS], CLIENT: [THIS]},
}


def environment(plan: Path) -> dict[str, str]:
    """Environment variables that make processes use the versions in this directory."""
    path = os.pathsep.join(map(str, (running.ROOT, VERSIONS)))
    # Each interpreter is started by itself: it becomes another version as it starts.
    return {failpoints.VARIABLE: str(plan), "PYTHONPATH": path, forkserver.VARIABLE: "none"}


@pytest.mark.promise("Neighbouring versions train together")
@pytest.mark.parametrize(
    "case",
    [
        "aggregator-in-mid-training",
        *(
            pytest.param(case, marks=pytest.mark.full)
            for case in CASES
            if case != "aggregator-in-mid-training"
        ),
    ],
)
def test_versions_next_to_each_other_train_together(
    case: str, tmp_path: Path, start: Any, undisturbed: dict[str, Any]
) -> None:
    """Model and metrics are the same, and no client gets a message twice, whichever side is
    upgraded first.
    """
    plan, signals = tmp_path / "plan", tmp_path / "signals"
    for directory in (plan, signals):
        directory.mkdir()
    versions = CASES[case]
    (plan / "versions.json").write_text(json.dumps(versions))
    if replaced := len(versions[AGGREGATOR]) > 1:
        (plan / "aggregator.reply-written").write_text("5")
    run = start("simulate", counting.scenario(tmp_path, signals), "-o", "json", environment=environment(plan))
    counting.ended_as(run, undisturbed)
    counting.assert_no_call_repeated(signals)
    starts = {module: (plan / f"{module}.starts").stat().st_size for module in versions}
    assert starts == {COORDINATOR: 1, AGGREGATOR: 1 + replaced, AGENT: 2, CLIENT: 2}


FAR = {"hanse": f"{MAJOR}.{MINOR + 2}.0", "oldest": protocol.NEWEST + 1, "newest": protocol.NEWEST + 2}


def test_versions_too_far_apart_say_so(tmp_path: Path, start: Any) -> None:
    """Neither side guesses: each agent says what both speak, and what to do."""
    plan, signals = tmp_path / "plan", tmp_path / "signals"
    for directory in (plan, signals):
        directory.mkdir()
    (plan / "versions.json").write_text(json.dumps({COORDINATOR: [FAR]}))
    run = start("simulate", counting.scenario(tmp_path, signals), "-o", "json", environment=environment(plan))
    message = "the caller speaks protocol 1 to 1 and this side 2 to 3; update the older of the two"
    run.until(lambda: run.diagnostics().count(message) == 2, "both agents said so")
    run.end()
