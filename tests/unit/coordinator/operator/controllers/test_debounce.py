"""A large hub spends little of its time on plans, and still starts a training without waiting."""

import asyncio

import pytest

from coordinator.operator.controllers import debounce

pytestmark = [pytest.mark.asyncio, pytest.mark.looptime]

PLAN_SECONDS = 0.1


async def waits(plans, *, clusters, changes_every=None):
    """Return the seconds before each of several plans."""
    loop, debouncer, changed = asyncio.get_running_loop(), debounce.Debouncer(), asyncio.Event()

    def change():
        changed.set()
        loop.call_later(changes_every, change)

    if changes_every:
        change()
    seconds = []
    for _ in range(plans):
        debouncer.begin_delay(PLAN_SECONDS, clusters)
        began = loop.time()
        await debouncer.wait(changed)
        seconds.append(loop.time() - began)
    return seconds


async def test_a_small_hub_plans_after_each_burst():
    assert await waits(5, clusters=4, changes_every=0.001) == pytest.approx([debounce.BURST_SECONDS] * 5)


async def test_a_large_hub_rests_while_changes_arrive():
    whole = debounce.FACTOR * PLAN_SECONDS
    seconds = await waits(3, clusters=1000, changes_every=0.03)
    assert seconds == pytest.approx([whole] * 3, abs=2 * debounce.BURST_SECONDS)


async def test_only_a_few_plans_in_a_row_come_early():
    cycle = [PLAN_SECONDS] * debounce.EARLY_PLANS + [debounce.FACTOR * PLAN_SECONDS]
    assert await waits(2 * len(cycle), clusters=1000) == pytest.approx(
        2 * cycle, abs=2 * debounce.BURST_SECONDS
    )
