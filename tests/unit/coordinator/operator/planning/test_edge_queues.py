"""The laws of the clusters' queues hold for any sequence of trainings."""

import dataclasses
import itertools
import random

import hypothesis
import pytest
from hypothesis import strategies as st

from coordinator.operator.planning import edge_queues

EDGES = ("a", "b", "c")
ARRIVALS = st.tuples(st.sampled_from("xyz"), st.sets(st.sampled_from(EDGES), min_size=1), st.integers(1, 3))


@hypothesis.given(
    slots=st.tuples(*[st.integers(1, 2)] * len(EDGES)),
    asked_per_team=st.integers(1, 3),
    steps=st.lists(ARRIVALS | st.integers(0, 5), max_size=30),
)
def test_no_edge_is_overfull_and_every_training_gets_its_turn(
    slots: tuple[int, ...], asked_per_team: int, steps: list[tuple[str, set[str], int] | int]
) -> None:
    """A step is a new training, or the end of a running one. Afterwards the running ones end in turn."""
    queues = edge_queues.EdgeQueues()
    for edge, count in zip(EDGES, slots, strict=True):
        queues.configure(edge, {"maximumTrainings": count, "maximumWaitingPerTeam": asked_per_team})
    demands: dict[str, edge_queues.Demand] = {}
    for now, step in enumerate([*steps, *[0] * len(steps)]):
        running = [uid for uid in demands if queues.held_slots(uid)]
        if isinstance(step, tuple):
            team, edges, minimum = step
            demand = edge_queues.Demand(team, str(now), now, frozenset(edges), tuple(sorted(edges)))
            demands[str(now)] = dataclasses.replace(
                demand, available=frozenset(edges), minimum=min(minimum, len(edges)), maximum=len(edges)
            )
            queues.submit(str(now), demands[str(now)])
        elif running:
            queues.submit(running[step % len(running)], None)
            del demands[running[step % len(running)]]
        queues.admit(now)
        for edge, count in zip(EDGES, slots, strict=True):
            assert sum(queues.running_by_team(edge).values()) <= count
        for uid, demand in demands.items():
            assert not queues.held_slots(uid) or len(queues.held_slots(uid)) >= demand.minimum
            assert queues.waits(uid).keys() == demand.placed_clusters - queues.held_slots(uid)
        assert not demands or any(map(queues.held_slots, demands)), "the trainings block each other"
    assert not demands


def demand_of(team: str, created_at: int, edges: str, minimum: int | None = None) -> edge_queues.Demand:
    return edge_queues.Demand(
        team,
        str(created_at),
        created_at,
        placed_clusters=frozenset(edges),
        runnable_clusters=tuple(edges),
        available=frozenset(edges),
        minimum=minimum or len(edges),
        maximum=len(edges),
    )


def most_overtakers(seed: int, starts: int) -> int:
    """Return after how many younger trainings one has started at most, or still waits.

    Each team has some kinds of trainings, and one of each kind always waits. They run for 1 to 4 steps.
    """
    draw = random.Random(seed)
    queues = edge_queues.EdgeQueues()
    asked_per_team = draw.choice([1, 2, 10])
    for edge in EDGES:
        queues.configure(
            edge, {"maximumTrainings": draw.randint(1, 3), "maximumWaitingPerTeam": asked_per_team}
        )
    needs = [("a", 1), ("b", 1), ("c", 1), ("ab", 1), ("ab", 2), ("bc", 2), ("abc", 2), ("abc", 3)]
    kinds = [(team, *need, draw.randint(1, 4)) for team in "xyz" for need in draw.sample(needs, 3)]
    numbers, waiting, ends, overtakers = itertools.count(), {}, {}, {}
    for now in itertools.count():
        for kind in kinds:
            if kind not in waiting:
                demand = waiting[kind] = demand_of(kind[0], next(numbers), *kind[1:3])
                overtakers[demand.name] = 0
                queues.submit(demand.name, demand)
        queues.admit(now)
        for kind in [kind for kind, demand in waiting.items() if queues.held_slots(demand.name)]:
            started = waiting.pop(kind)
            queues.submit(started.name, dataclasses.replace(started, is_running=True, has_begun=True))
            ends[started.name] = now + kind[-1]
            for other in waiting.values():
                overtakers[other.name] += other.created_at < started.created_at
        assert ends, "the trainings block each other"
        for uid in [uid for uid, end in ends.items() if end <= now + 1]:
            queues.submit(uid, None)
            del ends[uid]
        if len(overtakers) >= starts:
            break
    return max(overtakers.values())


@pytest.mark.promise("A training that may run starts after a bounded number of others")
@pytest.mark.parametrize("seed", [22, 87, 118, 134, 181])
def test_an_endless_stream_of_trainings_starves_none(seed: int) -> None:
    """The seeds give the hardest of 200 streams. The bound is two of the longest runs in all nine slots."""
    assert most_overtakers(seed, starts=200) <= 2 * 4 * 9


def test_two_trainings_for_which_different_edges_keep_a_slot_both_start() -> None:
    queues = edge_queues.EdgeQueues()
    for edge in EDGES:
        queues.configure(edge, {"maximumTrainings": 1})
    arrivals = {"on-b": ("z", "b"), "first": ("x", "ab"), "on-c": ("z", "c"), "second": ("y", "abc")}
    for now, (uid, (team, edges)) in enumerate(arrivals.items()):
        queues.submit(uid, demand_of(team, now, edges))
        queues.admit(now)
    for ended, started in (("on-c", None), ("on-b", "first"), ("first", "second")):
        queues.submit(ended, None)
        queues.admit(10)
        assert [uid for uid in ("first", "second") if queues.held_slots(uid)] == (
            [started] if started else []
        )


def test_a_lower_limit_takes_a_kept_slot_too() -> None:
    queues = edge_queues.EdgeQueues()
    queues.configure("a", {"maximumTrainings": 2})
    queues.configure("b", {"maximumTrainings": 1})
    for now, (uid, edges) in enumerate({"on-a": "a", "on-b": "b", "both": "ab"}.items()):
        queues.submit(uid, demand_of("x", now, edges))
        queues.admit(now)
    queues.configure("a", {"maximumTrainings": 1})
    queues.submit("on-b", None)
    queues.admit(10)
    assert (queues.held_slots("on-a"), queues.held_slots("both")) == ({"a"}, set())
