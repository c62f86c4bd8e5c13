"""A training whose clusters may take part at certain hours only: it rests in between, and loses nothing."""

from __future__ import annotations

import datetime as dt
from pathlib import Path
from typing import Any

import pytest

from tests.process import counting, hubs

pytestmark = [pytest.mark.process, pytest.mark.slow]

ROUNDS = 4


def hours(from_now: int) -> dict[str, Any]:
    """A schedule with one daily window of three hours, which begins in this number of hours."""
    begins = dt.datetime.now(dt.UTC) + dt.timedelta(hours=from_now)
    window = f"Mon-Sun {begins:%H}:00-{begins + dt.timedelta(hours=3):%H}:00 UTC"
    return {"schedule": {"windows": [window]}}


async def test_a_training_pauses_while_its_clusters_may_not_take_part(tmp_path: Path) -> None:
    """The status says what the training waits for. It continues in the same round, and its model is that of
    an uninterrupted training.
    """
    places = tmp_path / "reference", tmp_path / "rests"
    for place in places:
        place.mkdir()
    async with hubs.federation(places[0], ROUNDS, minimum=2) as running:
        reference = await running.completed()
    async with hubs.federation(places[1], ROUNDS, ("edge-1.train-3",), minimum=2) as running:
        client = await running.at_work()
        running.rule("edge-2", **hours(6))
        status = await running.until(lambda status: status["phase"] == "Waiting")
        assert status["summary"]["reason"] == "WaitingForClusters"
        closed = next(entry for entry in status["clusters"] if entry["name"] == "edge-2")
        assert (closed["state"], closed["reason"]) == ("Waiting", "OutsideSchedule")
        await running.ended(client)
        (running.signals / "edge-1.train-3").unlink()
        running.rule("edge-2", **hours(-1))
        status = await running.completed()
    assert status["model"]["sha256"] == reference["model"]["sha256"]
    assert status["metrics"] == reference["metrics"]
    assert counting.calls(running.signals, "edge-2") == counting.calls(places[0] / "signals", "edge-2")
