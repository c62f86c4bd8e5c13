"""Runs a training whose aggregator is killed, and reads what the next one has restored."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from tests.process import deaths, running


def killed(place: Path, start: Any, path: Path, kills: dict[str, int], rule: str) -> running.Run:
    """A run whose aggregator dies at these places."""
    plan = deaths.Plan(place, kills, rule)
    run: running.Run = start(
        "simulate", path, "-o", "json", "--keep", place / "kept", environment=plan.environment
    )
    assert run.wait() == 0, run.diagnostics()
    plan.assert_reached()
    return run


def restored(place: Path) -> list[int]:
    """The rounds from which aggregators continued without aggregating them again."""
    log = (place / "kept" / "logs" / "aggregator.log").read_text()
    lines = (json.loads(line) for line in log.splitlines() if line.startswith("{"))
    return [line["round"] for line in lines if line["event"] == "rounds restored"]
