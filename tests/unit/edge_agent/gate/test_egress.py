"""The daily count of bytes."""

from __future__ import annotations

import datetime as dt
import pathlib
import random

from edge_agent.gate import egress

DAY, NEXT_DAY = dt.date(2031, 3, 4), dt.date(2031, 3, 5)
LIMIT = 100_000


def test_crashes_never_raise_the_limit_and_cost_little_of_it(tmp_path: pathlib.Path) -> None:
    rng, sent_bytes = random.Random(1), 0
    for _ in range(10):
        count = egress.DailyCount(tmp_path / "count", DAY)
        for size_bytes in rng.choices(range(1, 300), k=100):
            sent_bytes += size_bytes * count.add(size_bytes, LIMIT, DAY)
    assert 0.95 * LIMIT < sent_bytes <= LIMIT


def test_an_orderly_restart_costs_nothing(tmp_path: pathlib.Path) -> None:
    count = egress.DailyCount(tmp_path / "count", DAY)
    count.add(1, LIMIT, DAY)
    count.close()
    assert egress.DailyCount(tmp_path / "count", DAY).add(LIMIT - 1, LIMIT, DAY)


def test_an_earlier_day_gives_nothing_back(tmp_path: pathlib.Path) -> None:
    count = egress.DailyCount(tmp_path / "count", DAY)
    assert count.add(LIMIT, LIMIT, DAY)
    assert count.add(LIMIT, LIMIT, NEXT_DAY)
    count.subtract(LIMIT, DAY)
    assert not count.add(1, LIMIT, DAY)


def test_a_damaged_count_closes_the_gate_for_one_day(tmp_path: pathlib.Path) -> None:
    (tmp_path / "count").write_text('["2031-03')
    assert not egress.DailyCount(tmp_path / "count", DAY).add(1, LIMIT, DAY)
    assert egress.DailyCount(tmp_path / "count", NEXT_DAY).add(1, LIMIT, NEXT_DAY)
