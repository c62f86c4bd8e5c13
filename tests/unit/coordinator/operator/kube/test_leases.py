"""Two contenders for one Lease, under a virtual clock."""

from __future__ import annotations

import asyncio
import datetime as dt

import pytest

from coordinator.operator.kube import leases, memory
from federation.kube import stores
from tests.fakes import stores as fakes

pytestmark = pytest.mark.looptime
START = dt.datetime(2026, 3, 1, tzinfo=dt.UTC)

LEASE = stores.Key("Lease", "coordinator", "hanse-system")


def contender(reach: fakes.Link, identity: str) -> leases.Elector:
    loop = asyncio.get_running_loop()
    return leases.Elector(
        reach,
        "hanse-system",
        "coordinator",
        identity,
        now=lambda: START + dt.timedelta(seconds=loop.time()),
        monotonic=loop.time,
        jitter=lambda: 0.5,
    )


async def test_the_first_leads_and_the_second_waits() -> None:
    """While the holder renews, the other never gets it."""
    writes: list[stores.Change] = []
    server = memory.MemoryStore(on_change=writes.append)
    first, second = contender(fakes.Link(server), "a"), contender(fakes.Link(server), "b")
    async with first.leading():
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(second.acquire(), 600)
        assert (first.is_leader, second.is_leader, second.holder) == (True, False, "a")
        assert {write.object["spec"]["holderIdentity"] for write in writes} == {"a"}


async def test_a_leader_that_is_gone_is_followed_after_the_lease_ends() -> None:
    """The second takes over between one and two lease times after the last renewal, and counts it."""
    server = memory.MemoryStore()
    reach = fakes.Link(server)
    first, second = contender(reach, "a"), contender(fakes.Link(server), "b")
    await first.acquire()  # and never renews: the process is gone
    began = asyncio.get_running_loop().time()
    await second.acquire()
    assert 15 <= asyncio.get_running_loop().time() - began <= 30
    assert (await server.get(*LEASE))["spec"]["leaseTransitions"] == 1


async def test_a_leader_cut_off_stops_before_the_next_begins() -> None:
    """It loses the lease after 10 s, the other gets it after 15 s at the earliest."""
    server = memory.MemoryStore()
    reach = fakes.Link(server)
    first, second = contender(reach, "a"), contender(fakes.Link(server), "b")
    time = asyncio.get_running_loop().time
    ended: dict[str, float] = {}

    async def work() -> None:
        try:
            await asyncio.sleep(3600)
        finally:
            ended["work"] = time()

    async def cut() -> None:
        await asyncio.sleep(5)
        reach.cut = True

    async def follow() -> None:
        await asyncio.sleep(1)
        await second.acquire()
        ended["second leads"] = time()

    cutting, following = asyncio.create_task(cut()), asyncio.create_task(follow())
    with pytest.raises(leases.RenewalTimeout, match="not renewed within 10 s"):
        await first.lead(work)
    await asyncio.gather(cutting, following)
    assert ended["work"] < ended["second leads"]
    assert not first.is_leader


async def test_who_does_not_renew_leads_no_longer_whether_or_not_it_has_noticed() -> None:
    """As after a process that stood still: the time alone decides."""
    first = contender(fakes.Link(memory.MemoryStore()), "a")
    await first.acquire()
    await asyncio.sleep(9)
    assert first.is_leader
    await asyncio.sleep(1)
    assert not first.is_leader


async def test_who_was_cut_off_leads_again_unless_another_does() -> None:
    """Nobody took its place: it waits, and leads. Another did: that is said, and not waited for."""
    server = memory.MemoryStore()
    reach = fakes.Link(server)
    first, second = contender(reach, "a"), contender(fakes.Link(server), "b")

    async def cut_off() -> None:
        await asyncio.sleep(3)
        reach.cut = True
        with pytest.raises(leases.RenewalTimeout):
            await first.keep()

    await first.acquire()
    await cut_off()
    again = asyncio.create_task(first.acquire(unless_taken=True))
    await asyncio.sleep(600)
    assert not again.done()
    reach.cut = False
    await again
    assert first.is_leader
    await cut_off()
    await second.acquire()
    again = asyncio.create_task(first.acquire(unless_taken=True))
    await asyncio.sleep(600)
    assert not again.done()
    reach.cut = False
    with pytest.raises(leases.LeaseLost, match="b holds it now"):
        await again
    assert not first.is_leader


async def test_a_short_cut_costs_nothing() -> None:
    """An API server that restarts within the renew time does not end the leader."""
    server = memory.MemoryStore()
    reach = fakes.Link(server)
    first = contender(reach, "a")
    async with first.leading() as keeping:
        await asyncio.sleep(60)
        reach.cut = True
        await asyncio.sleep(6)
        reach.cut = False
        await asyncio.sleep(60)
        assert not keeping.done()
        assert first.is_leader


async def test_a_clean_end_lets_the_next_begin_at_once() -> None:
    """A released Lease has no holder; the other need not wait for its end."""
    server = memory.MemoryStore()
    first, second = contender(fakes.Link(server), "a"), contender(fakes.Link(server), "b")

    async def work() -> str:
        await asyncio.sleep(30)
        return "done"

    async def follow() -> float:
        await asyncio.sleep(1)
        await second.acquire()
        return asyncio.get_running_loop().time()

    following = asyncio.create_task(follow())
    assert await first.lead(work) == "done"
    assert 30 <= await following <= 35


@pytest.mark.parametrize("work_seconds", [1.0, 3.0], ids=["between renewals", "during a renewal"])
async def test_a_slow_server_is_waited_for_at_the_end(work_seconds: float) -> None:
    """An answer that takes longer than a retry, and a renewal that was written but never answered."""
    server = memory.MemoryStore()
    reach = fakes.Link(server)
    reach.answer_seconds = 2.5
    first = contender(reach, "a")
    async with first.leading():
        await asyncio.sleep(work_seconds)
    assert (await server.get(*LEASE))["spec"]["holderIdentity"] == ""
    assert asyncio.get_running_loop().time() < 2.5 + work_seconds + leases.RELEASE_SECONDS + 1e-6


async def test_a_lease_that_another_took_is_left_to_it() -> None:
    """A replica that ends releases the lease only if it holds it."""
    server = memory.MemoryStore()
    first = contender(fakes.Link(server), "a")
    async with first.leading():
        await server.patch(*LEASE, {"spec": {"holderIdentity": "b"}})
    assert (await server.get(*LEASE))["spec"]["holderIdentity"] == "b"


async def test_the_work_s_own_error_comes_out_and_the_lease_is_released() -> None:
    """An error of the work is not taken for a lost Lease."""
    server = memory.MemoryStore()
    first = contender(fakes.Link(server), "a")

    async def work() -> None:
        raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        await first.lead(work)
    assert (await server.get(*LEASE))["spec"]["holderIdentity"] == ""


async def test_a_leader_renews_with_one_request_in_two_seconds() -> None:
    """The leader does not read the lease before it renews it, because only the leader writes it."""
    server = memory.MemoryStore()
    reach = fakes.Link(server)
    async with contender(reach, "a").leading():
        before = reach.requests
        await asyncio.sleep(100)
        assert 45 <= reach.requests - before <= 50


async def test_who_stole_the_lease_is_named() -> None:
    """Somebody edits the Lease by hand: the leader gives way at its next renewal."""
    server = memory.MemoryStore()
    first = contender(fakes.Link(server), "a")
    async with first.leading() as keeping:
        thief = fakes.Link(server)
        stolen = await thief.get("Lease", "coordinator", "hanse-system")
        stolen["spec"]["holderIdentity"] = "thief"
        await thief.replace(stolen)
        with pytest.raises(leases.LeaseLost, match="thief holds it now"):
            await keeping


@pytest.mark.parametrize("times", [(10, 10, 2), (15, 2, 2), (15, 10, 0)])
def test_times_that_would_let_two_lead_are_refused(times: tuple[float, float, float]) -> None:
    """The lease must outlast the renewal's deadline, and that several tries."""
    with pytest.raises(ValueError, match="want lease_seconds"):
        leases.Timing(*times)


async def test_a_lease_that_somebody_deletes_is_made_again() -> None:
    """`kubectl delete lease` can at most change the leader. Afterwards there is one again."""
    server = memory.MemoryStore()
    first, second = contender(fakes.Link(server), "a"), contender(fakes.Link(server), "b")
    await first.acquire()
    waiting = asyncio.create_task(second.acquire())
    keeping = asyncio.create_task(first.keep())
    await asyncio.sleep(5)
    await server.delete(*LEASE)
    await asyncio.sleep(60)
    assert first.is_leader != second.is_leader
    waiting.cancel()
    keeping.cancel()
    await asyncio.gather(waiting, keeping, return_exceptions=True)


async def test_one_request_that_hangs_does_not_cost_the_lease() -> None:
    reach = fakes.Link(memory.MemoryStore())
    leader = contender(reach, "a")
    async with leader.leading() as keeping:
        reach.answer_seconds = 3600
        await asyncio.sleep(3)
        reach.answer_seconds = 0
        await asyncio.sleep(60)
        assert leader.is_leader and not keeping.done()
