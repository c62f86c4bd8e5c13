"""Each event in a training's life meets each protection, through the real agent, gate and aggregator.

The tests observe only what leaves an edge, what is stored and what the status says.
"""

from __future__ import annotations

import dataclasses
import io
from pathlib import Path

import numpy as np
import pytest

from tests.process import federations
from tests.scenarios import actors, apps
from tests.scenarios.masked_trainer import MASKED, MASKED_TRAINER, PRIVATE, RELEASE

pytestmark = [pytest.mark.linux, pytest.mark.usefixtures("forks")]
PLAIN = actors.Protection(values=2_200_000)  # from 8 MiB on, sent models go into files too
FILTERED = actors.Protection(
    rule={"release": RELEASE}, training={"privacy": {"differentialPrivacy": {"epsilon": "1"}}}
)
SMALL = actors.Protection(edges=1, values=10_000)
ROUNDS = 5


def assert_random(journal: bytes) -> None:
    """Neighbouring values of the app's updates are nearly equal, so only masks make their bits differ."""
    masked = np.load(io.BytesIO(journal))
    bits = np.unpackbits((masked[1:] ^ masked[:-1]).view(np.uint8)).reshape(-1, 32)
    assert np.abs(bits.mean(0) - 0.5).max() < 0.03


def assert_model(team: actors.Team, rounds: list[dict[str, int]]) -> None:
    weights = team.read_model()["weights"]
    assert team.status["model"]["round"] == len(rounds)
    assert np.abs(weights - apps.compute_model(rounds, weights.size)).max() < 1e-4


@pytest.mark.promise("Unfinished work of a killed client is repeated from the same state")
@pytest.mark.promise("A failed training continues in its round, with the strategy's and the clients' state")
@pytest.mark.parametrize(
    "protection",
    [PLAIN, FILTERED, MASKED, PRIVATE, pytest.param(MASKED_TRAINER, marks=pytest.mark.full)],
    ids=["plain", "release", "masks", "private", "masked-trainer"],
)
async def test_no_event_changes_the_model_or_lifts_a_protection(
    tmp_path: Path, protection: actors.Protection
) -> None:
    is_private, is_masked = protection in (PRIVATE, MASKED_TRAINER), protection in (MASKED, MASKED_TRAINER)
    async with actors.run_federation(tmp_path, protection) as (team, second_team, owners):
        north, others = owners["north"], list(owners)[1:]
        rows = {name: actors.ROWS[name] for name in owners}
        copies = 2 if protection is PRIVATE else 1

        # Replacement: the next training of this name inherits nothing.
        team.signal("server-1.waits")
        await team.apply(ROUNDS, protection)
        await team.reach("server-1")
        second_team.signal("server-1.waits")
        await second_team.apply(2, SMALL, clusters={"maximum": 1})
        await second_team.reach("server-1")
        await team.delete()
        await team.wait_for_exit("server-1")
        earlier_noise = team.read_numbers("server-1.noise")
        team.clear("*")
        # A private dataset hides the failure of its app.
        failure = "server-2.fails" if is_private else "north-3.fails"
        team.signal("north-2.waits", failure, "server-3.waits", "north-5.waits")
        await team.apply(ROUNDS, protection)

        # Crash of the aggregator, a gate and a client.
        await team.wait_for_replies(2, others)
        await team.kill("north-2")
        for key in north.state.rglob("state.key"):
            assert (key.stat().st_mode & 0o777, key.parent.stat().st_mode & 0o777) == (0o600, 0o700)
        await team.kill("server-1")
        north.kill_gate()
        team.clear("north-2.waits")

        # Failure and retry.
        await team.wait_for_phase("Failed")
        assert team.status["model"]["round"] == 2
        first_update = np.linspace(1, 2, protection.values, dtype=np.float32) * np.float32(0.4)
        journal = team.read_journal_arrays()
        assert len(journal) > 2 * len(owners) * first_update.nbytes
        assert (first_update[:8].tobytes() in journal) == (protection in (PLAIN, FILTERED))
        if is_masked:
            assert_random(journal)
        team.clear(failure, "north-3.began")
        await team.retry()

        # Reload: the app has read its rows only once.
        await team.reach("server-3")
        await north.remove_patient()
        await team.wait_for_exit("north-3", copies)
        team.clear("server-3.waits")

        # Halt.
        await team.reach("north-5")
        await team.wait_for_replies(5, others)
        north.halt()
        await team.wait(lambda: "Halted" in [entry.get("reason") for entry in team.status["clusters"]])
        await team.wait_for_exit("north-5", copies)
        team.clear("north-5.waits")
        north.end_halt()

        await team.wait_for_phase("Completed")
        second_team.clear("server-1.waits")
        await second_team.wait_for_phase("Completed")
        await team.wait_for_exit("server-5")

    assert_model(second_team, [{"north": 40}] * 2)
    assert "Diverged" not in team.conditions | second_team.conditions
    assert not team.read_journal_arrays()
    for name in owners:
        states = [set(team.read_numbers(f"{name}-{number}.calls")) for number in range(1, ROUNDS + 1)]
        assert states == [{1}, {2}, {3}, {4}, {5}]
    assert len(team.read_numbers("south-1.calls")) == copies, "no finished round is repeated"

    model, card, fewer_rows = team.read_model(), team.read_card(), rows | {"north": 39}
    if protection is PRIVATE:
        sensitivity = 2 * 0.5 / copies
        assert model["weights"].std() == pytest.approx(ROUNDS * sensitivity * np.hypot(0.4, 0.6), rel=0.02)
    elif protection is MASKED_TRAINER:
        assert model["weights"].std() == pytest.approx(ROUNDS * 2 * 0.5 * np.sqrt(3) / 200, rel=0.02)
    else:
        assert_model(team, [rows] * 3 + [fewer_rows] * 2)
        losses = [entry["values"]["loss"] for entry in card["metrics"]]
        assert losses == pytest.approx([1, 1 / 2, 1 / 3, 1 / 4, 1 / 5], abs=1e-4)
    assert model["unlisted"].any() == (protection is PLAIN)
    assert card["protection"] == {
        "masks": is_masked,
        "noise_at": list(rows) if is_private else [],
    }
    assert (card["training"], card["dataset"], card["round"]) == ("cardiology/risk", "cardiology", ROUNDS)
    assert card["sha256"] == team.status["model"]["sha256"]
    assert (
        card["examples"]
        == (rows if protection is MASKED_TRAINER else fewer_rows)  # a trainer keeps its first count
        == {entry["name"]: entry["examples"] for entry in team.status["clusters"]}
    )
    assert card["data_changes"] == [{"cluster": "north", "round": 4}]
    assert not card["state_losses"] and not second_team.read_card()["data_changes"]
    assert [set(replies) for replies in team.read_history()] == [set(rows)] * ROUNDS

    (noise,) = set(team.read_numbers("server-1.noise"))  # each replay has drawn it again
    assert noise not in earlier_noise or protection is not FILTERED
    assert "7001,50" not in (tmp_path / "aggregator.log").read_text() + str(team.status)

    audit = north.read_audit("cardiology")
    sent = [line for line in audit if (line.kind, line.message_type) == ("Sent", "train")]
    assert {(line.round, line.dataset) for line in sent} == {
        (number, "cardiology") for number in range(1, ROUNDS + 1)
    }
    assert [line.round for line in audit if line.reason == "DataChanged"] == [4]
    assert not list(north.state.rglob("kept-reply-*"))


@pytest.mark.slow
async def test_a_masked_round_is_repeated_until_its_sum_is_unmasked(tmp_path: Path) -> None:
    protection = dataclasses.replace(MASKED, edges=4)
    async with actors.run_federation(tmp_path, protection) as (team, _, owners):
        # Two gates refuse round 2, after the others have used their masks.
        team.signal("north-2.waits", "south-2.waits", "east-3.fails", "server-3.waits")
        await team.apply(4, protection, clusters={"minimum": 3}, **federations.WITH_DROPOUTS)
        await team.wait_for_replies(2, ["west", "east"])
        for name in ("north", "south"):
            owners[name].allow(release=RELEASE | {"maximumReplies": 1})
        await team.wait_for_phase("Failed")
        for name in ("north", "south"):
            await team.wait_for_exit(f"{name}-2", 9)
            await owners[name].restore_rule()
        team.clear("*-2.waits")
        await team.retry()

        # Rounds 3 and 4 have sums without East. The ServerApp fails with the second one.
        await team.reach("server-3")
        team.signal("east-4.fails", "aggregation.fails")
        team.clear("server-3.waits")
        await team.wait_for_phase("Failed")

    assert_model(team, [actors.ROWS, actors.ROWS, {"north": 40, "south": 60, "west": 100}])
    assert team.read_numbers("west-2.calls") == [2]
    assert "Diverged" not in team.conditions
    assert "cannot repeat this round" in team.conditions["Failed"]
    assert "retry" not in team.conditions["Failed"]


@pytest.mark.slow
async def test_all_needed_errors_are_tried_again_and_a_stop_in_a_replay_loses_no_round(
    tmp_path: Path,
) -> None:
    protection = actors.Protection()
    async with actors.run_federation(tmp_path, protection) as (team, second_team, _):
        # The round can do without North, until South fails too.
        team.signal("north-2.fails", "south-2.waits", "south-2.fails", "north-4.waits")
        await team.apply(4, protection, clusters={"minimum": 1}, **federations.WITH_DROPOUTS)
        await team.wait(
            lambda: "ClientAppFailed" in [entry.get("reason") for entry in team.status.get("clusters", ())]
        )
        team.clear("north-2.fails", "south-2.waits")
        await team.reach("north-4")
        assert team.read_numbers("north-2.calls") == [2]

        # The stop arrives while the next aggregator is replaying round 1.
        team.clear("server-1.began")
        team.signal("server-1.waits")
        await team.kill("server-3")
        await team.reach("server-1")
        await team.edit(stop=True)
        await team.wait(lambda: "reads the journal" in str(team.status["conditions"]))
        team.clear("server-1.waits")
        await team.wait_for_phase("Stopped")
        await team.wait_for_exit("server-1")

        # North's updates have the norms 61 and 122.
        checks = {"maximumNorm": "100", "onViolation": "FailTraining"}
        await second_team.apply(3, SMALL, clusters={"maximum": 1}, updateChecks=checks)
        await second_team.wait_for_phase("Failed")

    assert "at most 100 is allowed" in str(second_team.status)
    assert_model(second_team, [{"north": 40}])
    assert_model(team, [{"north": 40, "south": 60}, {"north": 40}, {"north": 40, "south": 60}])
    assert not team.read_journal_arrays()


@pytest.mark.slow
@pytest.mark.promise("Stopping a suspended or paused training stores its last round")
@pytest.mark.parametrize(
    ("protection", "is_suspended"),
    [(actors.Protection(), True), (actors.Protection(), False), (MASKED, True)],
    ids=["suspended", "paused", "masked"],
)
async def test_a_halted_training_stores_its_last_round_without_a_client(
    tmp_path: Path, protection: actors.Protection, is_suspended: bool
) -> None:
    async with actors.run_federation(tmp_path, protection) as (team, _, owners):
        team.signal("north-3.waits")
        await team.apply(4, protection)
        await team.reach("north-3")
        await team.wait_for_replies(3, list(owners)[1:])
        if is_suspended:
            await team.edit(suspend=True)
        else:
            owners["north"].halt()
        await team.wait_for_phase("Suspended" if is_suspended else "Waiting")
        await team.wait_for_exit("north-3")
        await team.wait_for_exit("server-1")
        team.clear("north-3.waits")

        await team.edit(stop=True)
        await team.wait_for_phase("Stopped")

    assert_model(team, [{name: actors.ROWS[name] for name in owners}] * 2)
    assert len(team.read_numbers("north-3.began")) == 1
