"""Many agents at once, on a virtual clock."""

import asyncio
import random

import pytest

from coordinator.operator.sessions import admission
from edge_agent.agent import hub_link

pytestmark = [pytest.mark.asyncio, pytest.mark.looptime]


class SlowGreeter:
    """Its store serves one greeting after another."""

    def __init__(self, seconds_each: float) -> None:
        self.admission = admission.Admission(random.Random(1))
        self.store = asyncio.Lock()
        self.seconds_each = seconds_each
        self.delays: list[float] = []

    async def connect(self, cluster: str) -> None:
        """Raises: TimeoutError if an agent would give up."""
        while True:
            try:
                async with (
                    asyncio.timeout(hub_link.WELCOME_TIMEOUT_SECONDS),
                    self.admission.turn(cluster),
                    self.store,
                ):
                    return await asyncio.sleep(self.seconds_each)
            except admission.Deferred as deferred:
                self.delays.append(deferred.delay_seconds)
                await asyncio.sleep(deferred.delay_seconds)

    async def seconds_to_connect(self, count: int) -> float:
        began = asyncio.get_running_loop().time()
        await asyncio.gather(*(self.connect(f"edge-{number}") for number in range(count)))
        return asyncio.get_running_loop().time() - began


@pytest.mark.slow
@pytest.mark.parametrize(
    ("count", "seconds_each"), [pytest.param(3000, 0.008, marks=pytest.mark.full), (600, 0.1)]
)
async def test_all_are_greeted_at_the_hubs_pace_and_none_gives_up(count: int, seconds_each: float) -> None:
    hub = SlowGreeter(seconds_each)
    assert await hub.seconds_to_connect(count) < 1.2 * count * seconds_each
    assert 0 < len(hub.delays) < 4 * count
    assert all(0 < delay <= admission.LONGEST_DELAY_SECONDS for delay in hub.delays)


async def test_a_few_agents_are_not_deferred() -> None:
    hub = SlowGreeter(0.01)
    await hub.seconds_to_connect(100)
    assert not hub.delays


async def test_one_edge_with_many_calls_does_not_keep_others_out() -> None:
    hub = SlowGreeter(0.01)
    calls = [asyncio.create_task(hub.connect("noisy")) for _ in range(500)]
    await asyncio.sleep(0)
    assert await hub.seconds_to_connect(1) < 0.1
    for call in calls:
        call.cancel()
    await asyncio.wait(calls)


async def test_agents_that_gave_up_during_an_outage_of_the_store_leave_no_places_taken() -> None:
    hub = SlowGreeter(0.01)
    async with hub.store:
        await asyncio.gather(*(hub.connect(f"edge-{number}") for number in range(70)), return_exceptions=True)
    assert await hub.seconds_to_connect(70) < 3


async def test_an_agent_that_would_wait_too_long_is_deferred_at_once() -> None:
    hub = SlowGreeter(0.01)
    async with hub.store:
        calls = [asyncio.create_task(hub.connect(f"edge-{number}")) for number in range(500)]
        await asyncio.sleep(0.001)
        assert hub.delays
        for call in calls:
            call.cancel()
        await asyncio.wait(calls)
