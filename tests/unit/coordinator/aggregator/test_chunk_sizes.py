"""The chunks of all transfers together stay within one limit, and no download waits for ever."""

import asyncio
import functools

from hypothesis import given
from hypothesis import strategies as st

from coordinator.aggregator.exchange import chunk_sizes

KIB, MIB = 2**10, 2**20


def test_chunks_shrink_when_transfers_begin_and_grow_when_they_end() -> None:
    shares = chunk_sizes.Shares()
    take = functools.partial(shares.take, shortest_bytes=64 * KIB, longest_bytes=MIB)
    assert [take(number) for number in range(4)] == [MIB, MIB, 64 * KIB, 64 * KIB]
    assert [take(number) for number in range(4)] == [512 * KIB] * 4
    for number in range(4, 32):
        take(number)
    assert [take(number) for number in range(32)] == [64 * KIB] * 32
    for number in range(1, 32):
        shares.release(number)
    assert take(0) == MIB
    assert shares.take("limited edge", 16 * KIB, 100 * KIB) == 100 * KIB


@given(st.lists(st.tuples(st.integers(0, 40), st.booleans())))
def test_long_chunks_never_exceed_the_limit_together(steps: list[tuple[int, bool]]) -> None:
    shares, lengths = chunk_sizes.Shares(), {}
    for transfer, ends in steps:
        if ends:
            shares.release(transfer)
        lengths[transfer] = 0 if ends else shares.take(transfer, 64 * KIB, MIB)
        assert sum(length for length in lengths.values() if length > 64 * KIB) <= 2 * MIB


async def test_downloads_take_turns_in_their_order() -> None:
    turns, woken = chunk_sizes.Turns(turn_seconds=3600), []

    def may_send(name: str) -> bool:
        return turns.may_send(name, lambda: woken.append(name))

    assert [may_send(name) for name in "abcde"] == [True, True, False, False, False]
    woken.clear()
    turns.release("c")
    turns.release("a")
    assert woken == ["d"]
    assert [may_send(name) for name in "bde"] == [True, True, False]


async def test_a_transfer_that_outlasts_its_turn_lets_the_next_one_send() -> None:
    turns, sent = chunk_sizes.Turns(turn_seconds=0), []

    async def send_chunk(name: str) -> None:
        has_turn = asyncio.Event()
        turns.may_send(name, has_turn.set)
        await has_turn.wait()
        sent.append(name)

    assert turns.may_send("frozen", list) and turns.may_send("long", list)
    await send_chunk("next")
    await send_chunk("long")
    assert sent == ["next", "long"]
