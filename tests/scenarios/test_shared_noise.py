"""Hospitals of different sizes share their noise through a withdrawn consent, a retry and an older member."""

from __future__ import annotations

import dataclasses
import math
from pathlib import Path

import pytest

from edge_agent.policy.privacy import budget
from tests.fakes import earlier_releases, owned_edge
from tests.scenarios import actors, masked_trainer

pytestmark = [pytest.mark.linux, pytest.mark.slow, pytest.mark.usefixtures("forks")]

UNSHARED = masked_trainer.MASKED_TRAINER
RELEASE = UNSHARED.rule["release"] | {"maximumArrayBytes": "8Mi"}
SHARED = dataclasses.replace(
    UNSHARED,
    rule={**UNSHARED.rule, "release": RELEASE},
    dataset=owned_edge.merge(UNSHARED.dataset, {"privacy": {"noise": "Shared"}}),
    values=1_000_000,
)
PERSONS = 200
"""The sensitivity of a sum is 1, and so is the cost that a training may spend."""


def read_costs(owner: actors.Owner) -> list[float]:
    (account,) = budget.Ledger.model_validate_json(
        (owner.state / "gate" / budget.FILE).read_bytes()
    ).accounts.values()
    return list(account.charges["arrays"].values())


async def test_a_training_completes_after_a_withdrawn_consent_and_a_retry(tmp_path: Path) -> None:
    async with actors.run_federation(tmp_path, SHARED) as (team, _, owners):
        team.signal("north-1.waits", "north-2.waits")
        await team.apply(3, SHARED)
        await team.reach("north-1")
        await owners["north"].remove_patient()
        team.clear("north-1.waits")

        # All three have paid for round 2 when one gate refuses it.
        await team.reach("north-2")
        await team.wait_for_replies(2, ["south", "west"])
        owners["north"].allow(release=RELEASE | {"maximumReplies": 1})
        await team.wait_for_phase("Failed")
        await team.wait_for_exit("north-2", 9)
        await owners["north"].restore_rule()
        team.clear("north-2.waits")
        await team.retry()
        await team.wait_for_phase("Completed")

    for owner in owners.values():  # tools/compare_accountant.py has these charges
        assert read_costs(owner) == pytest.approx([1 / 3, 1 / 3, 1 / 6, 1 / 6])
    assert team.read_model()["weights"].std() == pytest.approx(math.sqrt(3 + 6 + 6) / PERSONS, rel=0.004)
    assert (team.status["privacy"]["noise"], team.status["privacy"]["reason"]) == ("Shared", "OwnersAgreed")


@pytest.mark.full
@pytest.mark.parametrize(
    ("declared", "reason", "deviation"),
    [({}, "OlderGate", 2 * math.sqrt(3) / PERSONS), ({"declare": {"examples": 50}}, "EqualSizes", 2 / 150)],
)
async def test_a_member_of_0_8_0_takes_no_noise_from_the_sum(
    tmp_path: Path, declared: dict, reason: str, deviation: float
) -> None:
    earlier_releases.checkout(earlier_releases.WITH_RANKS, tmp_path, "edge_agent", "federation").rename(
        tmp_path / "west-source"
    )
    protection = dataclasses.replace(UNSHARED, dataset={**UNSHARED.dataset, **declared})
    agreed = dataclasses.replace(UNSHARED, dataset={**SHARED.dataset, **declared})
    async with actors.run_federation(tmp_path, agreed, west=protection) as (team, _, owners):
        await team.apply(2, protection)
        await team.wait_for_phase("Completed")

    assert team.read_model()["weights"].std() == pytest.approx(deviation, rel=0.015)
    assert team.status["privacy"]["reason"] == reason
    assert read_costs(owners["west"]) == pytest.approx([0.5, 0.5])

    # After an upgrade, the budget has what the older gate has spent.
    upgraded = owned_edge.OwnedEdge(tmp_path / "upgraded")
    owners["west"].state.rename(upgraded.paths.state_directory)
    privacy = {"unit": "Record", "noise": "Shared", "epsilon": owned_edge.UNIT_EPSILON}
    upgraded.set(dataset={"name": "cardiology", "privacy": privacy}, training={"dataset": "cardiology"})
    assert "has epsilon 0 left" in upgraded.decide().message


@pytest.mark.full
async def test_a_lax_gate_of_0_9_0_does_not_cause_too_little_noise(tmp_path: Path) -> None:
    earlier_releases.checkout(earlier_releases.WITH_VERSIONS, tmp_path, "edge_agent", "federation").rename(
        tmp_path / "west-source"
    )
    lax = dataclasses.replace(
        SHARED,
        rule={**SHARED.rule, "release": RELEASE | {"epsilon": "50"}},
        dataset=owned_edge.merge(SHARED.dataset, {"privacy": {"epsilon": "50"}}),
    )
    async with actors.run_federation(tmp_path, SHARED, west=lax) as (team, _, owners):
        await team.apply(2, SHARED)
        await team.wait_for_phase("Completed")

    # The older gate adds a third of its own small need, and both strict gates make up the whole shortfall.
    lax_variance = sum(1 / cost for cost in read_costs(owners["west"]))
    variance = 2 * (4 - 4 / 3 - lax_variance / 3) + lax_variance / 3
    assert lax_variance < 1 and variance > 4
    assert team.read_model()["weights"].std() == pytest.approx(math.sqrt(variance) / PERSONS, rel=0.004)
    assert team.status["privacy"]["reason"] == "OwnersAgreed"
