"""Ballots with the real reconcilers, while edges are away, stuck, broken or private."""

import json

import pytest

from coordinator.operator.model_services import accepted_records, evaluation_runs
from coordinator.operator.model_services.planning import ballots
from federation.api import meta
from hanse.hub.submitting import retraining
from tests.sequences import nightly_federation, run_length
from tests.sequences.nightly_federation import Federation
from tests.sequences.serving import HUB, NAME, OTHER_DATASET, TEAM, TRAINING

_only_errors_are_logged = run_length._only_errors_are_logged
federation = nightly_federation.federation


def read_entry(federation: Federation, name: str) -> dict:
    return next(entry for entry in federation.status["clusters"] if entry["name"] == name)


def train_misleadingly(federation: Federation, score: float, seconds: int = 15) -> None:
    """Train a version that looks good at the hub, whatever its score at the edges."""
    federation.run(federation.world.train(dict.fromkeys(federation.world.edges, score) | {HUB: 0.99}))
    federation.wait(seconds)


def read_record(federation: Federation) -> dict:
    key = accepted_records.key_of(federation.run(federation.world.api.find("ModelService")))
    return federation.run(federation.world.api.get(*key))["data"]


@pytest.mark.promise("A version that the edges have rejected is served nowhere, even after a re-creation")
def test_a_rejection_outlasts_a_restart_and_a_recreation(federation: Federation) -> None:
    world = federation.world
    federation.begin("basel", "kiel")
    train_misleadingly(federation, 0.4)
    spec = federation.run(world.delete_service())
    federation.run(world.restart(HUB))
    federation.run(world.create_service(spec))
    for _ in range(25):
        federation.wait(1)
        assert "2" not in world.answering.values()
    assert world.answering == {HUB: "1", "basel": "1", "kiel": "1"}
    assert "It was rejected by basel, kiel." in federation.ready["message"]
    assert json.loads(read_record(federation)["status.json"])["accepted"]["version"] == "1"


def test_an_edge_with_a_decayed_baseline_cannot_win_a_vote(federation: Federation) -> None:
    world = federation.world
    federation.begin("basel", "wien")
    world.clusters["wien"].is_full = True
    federation.drift(0.5)
    federation.train(0.92, seconds=15)
    federation.cut_off("basel")
    train_misleadingly(federation, 0.7)
    federation.skip(ballots.CONNECTED_SECONDS)
    federation.wait(10)
    assert ("wien", "3") in world.evaluated, "it is offered what it may be able to start"
    assert (federation.accepted, world.answering[HUB]) == ("2", "2")
    assert federation.status["skipped"] == {"count": 1, "newest": "3"}
    assert "These edges abstain: basel (Offline); wien (Overdue)." in federation.ready["message"]


def test_a_private_edge_holds_up_no_version_and_says_what_it_can_serve(federation: Federation) -> None:
    world = federation.world
    federation.begin("basel", "kiel")
    world.edges["kiel"].is_private = True
    federation.train(0.5, seconds=15)
    assert read_entry(federation, "kiel")["abstention"] == "CannotCompare"
    for score in (0.91, 0.92):
        federation.train(score, seconds=15)
    assert world.answering == {HUB: "4", "basel": "4", "kiel": "1"}
    entry = read_entry(federation, "kiel")
    assert entry["state"] == "Refused" and 'dataset "rows" is private' in entry["message"]
    assert federation.ready["status"] == "True"


def test_a_broken_edge_is_awaited_for_one_hour_and_blocks_no_evaluation(federation: Federation) -> None:
    world = federation.world
    federation.begin("basel", "wien")
    world.edges["wien"].is_broken = world.edges["basel"].is_cut_off = True
    began = world.loop.utc_now()
    federation.train(0.91, seconds=12)  # its evaluation now waits for the broken edge alone
    world.edges["basel"].is_cut_off = False
    federation.wait(12)
    federation.skip(evaluation_runs.START_SECONDS)
    assert world.answering == {HUB: "1", "basel": "2", "wien": "1"}
    until = read_entry(federation, "wien")["awaitedUntil"]
    assert f"waiting for wien until {until}." in federation.ready["message"]
    assert until[:16] == meta.timestamp(began.replace(hour=began.hour + 1))[:16]
    federation.skip(ballots.CONNECTED_SECONDS)
    assert world.answering[HUB] == "2"
    federation.train(0.92, seconds=15)
    assert world.answering[HUB] == "3"


def test_a_refused_record_stops_the_rollout_but_no_pod(federation: Federation) -> None:
    world = federation.world
    federation.begin("basel")
    world.api.refuses_ballots = True
    federation.train(0.95, seconds=15)
    assert world.answering == {HUB: "1", "basel": "1"}
    assert federation.ready["reason"] == "NotAdmitted" and "denied by a policy" in federation.ready["message"]
    world.api.refuses_ballots = False
    federation.wait(20)
    assert world.answering == {HUB: "2", "basel": "2"}


def test_a_pin_is_where_retraining_starts_and_a_looser_rule_repeats_the_vote(federation: Federation) -> None:
    world = federation.world
    federation.begin("basel")
    train_misleadingly(federation, 0.85)
    for pin, start in (("2", "2"), (None, "1")):
        federation.run(world.set_pin(pin))
        federation.wait(8)
        assert (
            retraining.find_served_model(federation.run(world.api.find("ModelService")))["version"] == start
        )
        assert (set(world.answering.values()), federation.accepted) == ({start}, "1")
    world.maximum_loss = 0.1
    federation.change(rollout={"maximumLoss": "0.1"})
    federation.wait(10)
    assert (set(world.answering.values()), federation.accepted) == ({"2"}, "2")


def test_removing_rollout_accepts_a_version_while_every_edge_is_away(federation: Federation) -> None:
    federation.begin("basel")
    federation.cut_off("basel")
    federation.train(0.95, seconds=6)
    assert federation.world.answering[HUB] == "1" and "but no edge can" in federation.ready["message"]
    for rollout in (None, {"metric": "auc"}):
        federation.change(rollout=rollout)
        federation.wait(6)
    assert (federation.world.answering[HUB], federation.accepted) == ("2", "2")


def test_without_rollout_the_accepted_version_is_the_one_that_most_edges_have(federation: Federation) -> None:
    """0.10.0 gives the same results."""
    world = federation.world
    federation.begin("basel", "kiel", rollout=None)
    world.clusters["kiel"].is_full = True
    federation.train(0.95, seconds=15)
    assert (world.answering, federation.accepted) == ({HUB: "2", "basel": "2", "kiel": "1"}, "1")
    assert read_entry(federation, "kiel")["verdicts"] == {"study.2": "Pending"}
    federation.cut_off("kiel")
    federation.wait(6)
    assert federation.accepted == "2"
    federation.run(world.set_pin("1"))
    federation.wait(6)
    assert federation.status["model"]["version"] == "1" and "beforePin" not in federation.status


def test_an_upgrade_keeps_the_hubs_version_until_the_open_ballot_is_decided(federation: Federation) -> None:
    world = federation.world
    federation.begin("basel", "kiel")
    world.edges["kiel"].is_cut_off = True
    federation.train(0.95, seconds=15)
    status = federation.status
    federation.run(world.remove_ballot())
    # The hub of 0.10.0 serves the offered version without waiting for the vote.
    federation.run(
        world.api.replace_status("ModelService", NAME, TEAM, status | {"model": status["offered"]})
    )
    for _ in range(2):
        federation.wait(6)
        assert (world.answering, federation.accepted) == ({HUB: "2", "basel": "2", "kiel": "1"}, "1")
        federation.run(world.restart(HUB))
    world.edges["kiel"].is_cut_off = False
    federation.wait(15)
    assert (set(world.answering.values()), federation.accepted) == ({"2"}, "2")


def test_another_dataset_starts_a_new_ballot(federation: Federation) -> None:
    federation.begin("basel")
    federation.run(
        federation.world.api.patch("FederatedTraining", TRAINING, TEAM, {"spec": {"dataset": "other"}})
    )
    federation.train(0.95, seconds=8)
    assert (federation.status["accepted"]["dataset"], federation.world.answering[HUB]) == ("other", "2")


def begin_with_both_datasets(federation: Federation, *edges: str) -> None:
    """Serve version 1 of the usual dataset, and point the training at the other one."""
    world = federation.world
    federation.begin(*edges)
    for edge in world.edges.values():
        edge.has_other_dataset = True
    federation.wait(2)
    federation.run(world.api.patch("FederatedTraining", TRAINING, TEAM, {"spec": {"dataset": OTHER_DATASET}}))


def test_the_first_version_on_another_dataset_needs_no_votes_of_edges_that_offer_both(
    federation: Federation,
) -> None:
    """On the same dataset, the hub would keep version 1 while it waits for kiel."""
    world = federation.world
    begin_with_both_datasets(federation, "basel", "kiel")
    world.edges["kiel"].is_cut_off = True
    federation.train(0.95, seconds=15)
    assert (world.answering, federation.accepted) == ({HUB: "2", "basel": "2", "kiel": "1"}, "2")
    assert "awaitedUntil" not in read_entry(federation, "kiel")


def test_a_pin_to_a_version_of_the_earlier_dataset_keeps_the_accepted_one(federation: Federation) -> None:
    world = federation.world
    begin_with_both_datasets(federation, "basel")
    federation.train(0.95, seconds=15)
    for pin, served in (("1", "1"), (None, "2")):
        federation.run(world.set_pin(pin))
        federation.wait(10)
        assert (set(world.answering.values()), federation.accepted) == ({served}, "2")


@pytest.mark.parametrize("away", [("kiel",), ("basel", "kiel")])
def test_a_bad_night_does_not_discard_a_good_version_that_is_still_undecided(
    federation: Federation, away: tuple[str, ...]
) -> None:
    world = federation.world
    federation.begin("basel", "kiel")
    for name in away:
        world.edges[name].is_cut_off = True
    federation.train(0.95, seconds=12)
    if "basel" in away:
        federation.skip(nightly_federation.DAY_SECONDS)
    federation.train(0.6, seconds=6)
    for name in away:
        world.edges[name].is_cut_off = False
    federation.wait(15)
    assert (set(world.answering.values()), federation.accepted) == ({"2"}, "2")
    assert federation.status["trial"]["version"] == "3"


def test_a_rule_that_is_loosened_while_the_hub_restarts_repeats_the_vote(federation: Federation) -> None:
    """Only the record knows under which rule the edges have voted."""
    world = federation.world
    federation.begin("basel")
    train_misleadingly(federation, 0.85)
    federation.run(world.restart(HUB))
    world.maximum_loss = 0.1
    federation.change(rollout={"maximumLoss": "0.1"})
    federation.wait(15)
    assert (set(world.answering.values()), federation.accepted) == ({"2"}, "2")


def test_an_edge_that_joins_while_the_record_is_refused_gets_the_accepted_version(
    federation: Federation,
) -> None:
    world = federation.world
    federation.begin("basel")
    world.api.refuses_ballots = True
    federation.train(0.95, seconds=15)
    for scores in world.scores.values():
        scores["kiel"] = scores["basel"]
    federation.run(world.join("kiel"))
    federation.wait(15)
    assert world.answering == {HUB: "1", "basel": "1", "kiel": "1"}
    world.api.refuses_ballots = False
    federation.wait(25)
    assert (set(world.answering.values()), federation.accepted) == ({"2"}, "2")
