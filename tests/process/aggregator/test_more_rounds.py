"""A training whose rounds are raised while it runs, as `kubectl patch` would: its model is that of one that
had as many from the beginning. A raise comes while a client waits in the last round.

A suspension does not change the model either.
"""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import pytest

from tests.process import counting, deaths, hubs

pytestmark = [pytest.mark.process, pytest.mark.slow]

FEW, MANY = 3, 5

CALLS = [
    (f"{phase}-{number}", 2 * (number - 1) + (phase == "evaluate"))
    for number in range(1, MANY + 1)
    for phase in ("train", "evaluate")
]


def assert_same(running: hubs.Running, status: dict[str, Any], reference: dict[str, Any]) -> None:
    """Model and metrics are those of the reference, and each client was asked once for each round."""
    assert status["model"]["sha256"] == reference["model"]["sha256"]
    assert status["metrics"] == reference["metrics"]
    assert status["summary"]["round"] == f"{MANY}/{MANY}"
    for edge in ("edge-1", "edge-2"):
        assert counting.calls(running.signals, edge) == CALLS


@pytest.fixture(scope="module")
def reference(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    """The status of a training that had all rounds from the beginning."""

    async def play() -> dict[str, Any]:
        async with hubs.federation(tmp_path_factory.mktemp("reference"), MANY) as running:
            return await running.completed()

    return asyncio.run(play())


async def test_more_rounds_in_the_last_one(reference: dict[str, Any], tmp_path: Path) -> None:
    """The same model, from the strategy's own state on; no client is started again."""
    async with hubs.federation(tmp_path, FEW, ("edge-1.train-3",)) as running:
        client = await running.at_work()
        await running.ask_for(MANY)
        assert await asyncio.to_thread(client.exists)
        (running.signals / "edge-1.train-3").unlink()
        assert_same(running, await running.completed(), reference)


DEATHS = {
    "before it is acted upon": ("aggregator.batch-closed", 6),
    "when it is written": ("aggregator.fact-written", 6),  # the start writes five facts
    "before the first message that follows": ("aggregator.batch-written", 7),
    "after more rounds": ("aggregator.batch-sent", 9),
    "after the last one": ("aggregator.app-ended", 1),
}


@pytest.mark.full
@pytest.mark.parametrize("rule", ["", "rounds=1"], ids=["no snapshots", "a snapshot of each round"])
@pytest.mark.parametrize(("place", "visit"), DEATHS.values(), ids=DEATHS)
async def test_an_aggregator_that_dies_after_a_raise(
    place: str,
    visit: int,
    rule: str,
    reference: dict[str, Any],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Another goes on to the same model, and takes the raise for no divergence."""
    plan = deaths.Plan(tmp_path, {place: visit}, rule)
    for name, value in plan.environment.items():
        monkeypatch.setenv(name, value)
    async with hubs.federation(tmp_path, FEW, ("edge-1.train-3",)) as running:
        await running.at_work()
        await running.ask_for(MANY)
        (running.signals / "edge-1.train-3").unlink()
        assert_same(running, await running.completed(), reference)
    plan.assert_reached()
    log = "".join(path.read_text() for path in (tmp_path / "state" / "logs").glob("aggregator-*"))
    assert ("rounds restored" in log) == bool(rule)


@pytest.mark.full
async def test_an_aggregator_that_dies_with_nothing_done_yet(
    reference: dict[str, Any], tmp_path: Path
) -> None:
    """It had only received the new number of rounds. The next aggregator gets it again."""
    async with hubs.federation(tmp_path, FEW, ("edge-1.train-3",)) as running:
        await running.at_work()
        await running.ask_for(MANY)
        running.kill_aggregator()
        (running.signals / "edge-1.train-3").unlink()
        assert_same(running, await running.completed(), reference)


async def test_more_rounds_than_an_edge_allows(tmp_path: Path) -> None:
    """It leaves at once, with its policy's reason; the others play them."""
    async with hubs.federation(tmp_path, FEW, ("edge-1.train-3",), {"edge-2": FEW}) as running:
        await running.at_work()
        await running.ask_for(MANY)

        def left(status: dict[str, Any]) -> bool:
            return any(entry.get("reason") == "LimitExceeded" for entry in status["clusters"])

        (entry,) = (
            cluster for cluster in (await running.until(left))["clusters"] if cluster["name"] == "edge-2"
        )
        assert f"allows at most {FEW} rounds, but this training asks for {MANY}" in entry["message"]
        (running.signals / "edge-1.train-3").unlink()
        status = await running.completed()
        assert status["summary"]["round"] == f"{MANY}/{MANY}"
        assert counting.calls(running.signals, "edge-1") == CALLS


@pytest.mark.promise("A suspended training resumes in the same round")
@pytest.mark.promise("A client's state survives its pod and a suspension")
async def test_a_suspended_training_continues_in_its_round(reference: dict[str, Any], tmp_path: Path) -> None:
    """Only the call that the suspension has interrupted is made again, from the same state."""
    async with hubs.federation(tmp_path, MANY, ("edge-1.train-3",), minimum=2) as running:
        client = await running.at_work()
        await running.change(suspend=True)
        await running.until(lambda status: status["phase"] == "Suspended")
        await running.ended(client)

        (running.signals / "edge-1.train-3").unlink()
        await running.change(suspend=False)
        status = await running.completed()

    assert status["model"]["sha256"] == reference["model"]["sha256"]
    assert status["metrics"] == reference["metrics"]
    interrupted = CALLS.index(("train-3", 4))
    assert counting.calls(running.signals, "edge-1") == CALLS[: interrupted + 1] + CALLS[interrupted:]
