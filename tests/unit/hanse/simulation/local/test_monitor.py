"""When a training is ended early, and what its outcome is then."""

import asyncio
import itertools
from typing import Any

import pytest

from federation.api.training import read_status
from hanse.common.display import view
from hanse.simulation.local import monitor

MODEL = {"uri": "pvc://models/7", "sha256": "ab", "round": 7}
DEFAULT_LIMITS = monitor.Limits.of(None, deadline_seconds=600)


class StuckTraining:
    """Stays in round 8 for some hours of a virtual clock, and then completes."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.reason, self.final_phase = "RoundInProgress", "Stopped"
        self.seconds, self.duration_seconds = 0.0, 7200.0
        self.is_running, self._is_done = asyncio.Event(), asyncio.Event()
        monkeypatch.setattr(monitor, "PULSE_SECONDS", 0)

    async def follow(self, limits: monitor.Limits = DEFAULT_LIMITS, **callbacks: Any) -> Any:
        follower = monitor.Monitor(
            "lab/long",
            2,
            view.Silent(),
            last_line=self._pass_a_minute,
            clock=lambda: self.seconds,
            **callbacks,
        )
        return await follower.follow(self._statuses(), limits, self._stop)

    def _pass_a_minute(self) -> str:
        self.seconds += 60
        if self.seconds >= 300:
            self.is_running.set()
        if self.seconds >= self.duration_seconds:
            self._is_done.set()
        return ""

    async def _statuses(self) -> monitor.Statuses:
        condition = {"type": "Running", "status": "True", "reason": self.reason, "message": "Round 8."}
        yield read_status({"phase": "Running", "round": {"current": 8}, "conditions": [condition]})
        await self._is_done.wait()
        yield read_status({"phase": "Completed"})

    async def _stop(self) -> monitor.Statuses:
        yield read_status({"phase": self.final_phase, "model": MODEL})


@pytest.fixture
def stuck(monkeypatch: pytest.MonkeyPatch) -> StuckTraining:
    return StuckTraining(monkeypatch)


async def test_silence_ends_a_training_with_its_model(stuck: StuckTraining) -> None:
    outcome = await stuck.follow()

    assert (outcome.state, outcome.reason, outcome.model["round"]) == ("TimedOut", "Silence", 7)
    assert "nothing has happened for 900 s" in outcome.message


async def test_a_training_that_logs_has_no_limit(stuck: StuckTraining) -> None:
    assert (await stuck.follow(logged_bytes=itertools.count().__next__)).succeeded


async def test_a_wait_for_room_has_no_limit(stuck: StuckTraining) -> None:
    stuck.reason = "StorageFull"

    assert (await stuck.follow()).succeeded


async def test_a_timeout_replaces_the_limit_for_silence(stuck: StuckTraining) -> None:
    assert (await stuck.follow(monitor.Limits.of(86_400, deadline_seconds=600))).succeeded


async def test_a_timeout_keeps_the_model(stuck: StuckTraining, monkeypatch: pytest.MonkeyPatch) -> None:
    began = asyncio.get_running_loop().time()
    with monkeypatch.context() as patch:
        patch.setattr(asyncio.get_running_loop(), "time", lambda: began + stuck.seconds)
        outcome = await stuck.follow(monitor.Limits(timeout_seconds=3600))

    assert (outcome.state, outcome.reason, outcome.model["round"]) == ("TimedOut", "Timeout", 7)


@pytest.mark.parametrize(("phase", "state"), [("Stopped", "Interrupted"), ("Completed", "Completed")])
async def test_an_interruption_keeps_the_model(phase: str, state: str, stuck: StuckTraining) -> None:
    stuck.final_phase = phase
    following = asyncio.create_task(stuck.follow())
    await stuck.is_running.wait()

    following.cancel()

    outcome = await following
    assert (outcome.state, outcome.model["round"]) == (state, 7)
