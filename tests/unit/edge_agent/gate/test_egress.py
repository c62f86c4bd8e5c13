"""The daily count of bytes."""

from __future__ import annotations

import datetime as dt
import pathlib
import random

import pytest

from edge_agent.agent.datasets import offers
from edge_agent.agent.gate_control import gate_access
from edge_agent.gate import egress, holds
from edge_agent.policy import combining, decision
from federation.api import policy
from federation.wire.messages import assignments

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


class Held(Exception):
    pass


def give_up(hold: holds.Hold) -> None:
    raise Held(hold.message)


def outlets(tmp_path: pathlib.Path, **fields: object) -> list[egress.Egress]:
    """Of three trainings under a common limit of 1,000 bytes. The first two also have rules with `fields`."""
    rules = [
        {"name": "all", "approval": "Automatic", "limits": {"egressBytesPerDay": "1000"}},
        *(
            {"name": name, "trainings": [{"name": name}], "approval": "Automatic", **fields}
            for name in ("heart", "lungs")
        ),
    ]
    owners = policy.EdgePolicy.model_validate({"metadata": {"name": "owner"}, "spec": {"rules": rules}})
    gate, counts = gate_access.GateAccess(tmp_path, tmp_path, tmp_path), egress.Counts(tmp_path)
    now, limited = dt.datetime.combine(DAY, dt.time(), dt.UTC), []
    for name in ("heart", "lungs", "liver"):
        assignment = assignments.Assignment(name, "lab", name, "rows", "", "tiny:app", "", "hub", "{}")
        request = decision.Request("hub", "north", "lab", name, "rows", "", "", declared_examples=20)
        allowed = combining.decide(request, [owners], now)
        route = gate.build_route("hub", assignment, allowed, offers.Offer("rows", 20))
        limited.append(egress.Egress("north", route, counts, holds.HoldFile(tmp_path, route), lambda: now))
    return limited


@pytest.mark.parametrize("fields", [{"release": {}}, {"limits": {"egressBytesPerDay": "600"}}])
async def test_trainings_with_rules_of_their_own_share_a_common_limit(
    tmp_path: pathlib.Path, fields: dict[str, object]
) -> None:
    heart, lungs, liver = outlets(tmp_path, **fields)
    await heart.spend(500, give_up)
    await liver.spend(100, give_up)
    with pytest.raises(Held, match='Rule "all" on north lets 1,000 bytes'):
        await lungs.spend(401, give_up)
    await lungs.spend(400, give_up)  # the refused bytes count nowhere
