"""A training that needs a disconnected edge pauses before its aggregator would fail it."""

import dataclasses
from typing import Any

import pytest
import scene

from coordinator.aggregator.hub_messages import ClusterProgress, Progress
from coordinator.operator.planning import desired, snapshot
from federation.api.training import read_status

LIMITS = snapshot.GracePeriods(300, pauses_for_lost_edges=True)


def away_for(seconds: float, *, deadline: int = 600, minimum: int = 2, **changes: Any) -> snapshot.Snapshot:
    """Return round 3 of a and b, at whose start b disappeared."""
    since = scene.NOW - seconds
    clients = {"a": ClusterProgress("Training"), "b": ClusterProgress("Lost")}
    progress = Progress(round=3, round_started_at=since, clusters=clients)
    return scene.snap(
        scene.cluster("a"),
        scene.cluster("b", **{"connected": False, "disconnected_at": since, **changes}),
        training=scene.training(minimum, spec={"round": {"deadlineSeconds": deadline}}),
        reports=scene.running("a", "b"),
        aggregator=snapshot.Aggregator(started=True, address="127.0.0.1:1", progress=progress),
        limits=LIMITS,
    )


@pytest.mark.parametrize(("deadline", "patience"), [(600, 240), (100, 80)])
def test_it_pauses_before_the_grace_period_or_the_deadline_ends(deadline: int, patience: int) -> None:
    early = desired.plan(away_for(patience - 1, deadline=deadline))
    assert (early.stage, early.recheck_at) == (desired.Stage.RUNNING, scene.NOW + 1)
    due = desired.plan(away_for(patience, deadline=deadline))
    assert due.stop is not None
    assert (due.stage, due.stop.reason) == (desired.Stage.WAITING, "SuspendRequested")
    assert all(member.expected for member in due.roster)
    assert [assignment.on_hold for assignment in due.assignments.values()] == [True, True]


@pytest.mark.promise("A training waits for an edge that it needs, and says why")
@pytest.mark.parametrize(
    ("was_evicted", "reason", "words"),
    [(False, "LinkLost", "its node or link is down"), (True, "AgentEvicted", "drain of its node")],
)
def test_it_waits_for_days_with_the_cause_and_then_resumes(
    was_evicted: bool, reason: str, words: str
) -> None:
    status = scene.rendered(away_for(250, was_evicted=was_evicted))
    later = away_for(3 * 86_400, was_evicted=was_evicted)
    later = dataclasses.replace(
        later,
        training=dataclasses.replace(later.training, status=read_status(status)),
        aggregator=snapshot.Aggregator(),
    )
    status = scene.rendered(later)
    assert (status["phase"], status["summary"]["reason"]) == ("Waiting", "WaitingForClusters")
    assert status["clusters"][1]["reason"] == reason and words in status["clusters"][1]["message"]
    back = dataclasses.replace(later, clusters=(scene.cluster("a"), scene.cluster("b")))
    assert desired.plan(back).stage is desired.Stage.STARTING


@pytest.mark.parametrize("client", ["Lost", "Training"])
def test_a_member_whose_agent_is_refused_shows_the_refusal(client: str) -> None:
    away = away_for(10, refusal="The hub refuses the agent.")
    progress = dataclasses.replace(away.aggregator.progress, clusters={"b": ClusterProgress(client)})
    away = dataclasses.replace(away, aggregator=dataclasses.replace(away.aggregator, progress=progress))
    entry = scene.rendered(away)["clusters"][1]
    assert (entry["state"], entry["reason"], entry["message"]) == (
        client,
        "AgentTooOld",
        "The hub refuses the agent.",
    )


def test_a_restart_of_the_hub_does_not_delay_the_pause() -> None:
    restarted = away_for(250, disconnected_at=scene.NOW - 5, shown_absent_at=scene.NOW - 250)
    assert desired.plan(restarted).stage is desired.Stage.WAITING


def test_a_training_that_can_do_without_the_edge_continues() -> None:
    plan = desired.plan(away_for(250, minimum=1))
    assert (plan.stage, plan.roster[1].expected) == (desired.Stage.RUNNING, True)


def test_a_simulation_leaves_the_loss_to_its_aggregator() -> None:
    simulated = dataclasses.replace(away_for(250), limits=snapshot.GracePeriods(300))
    assert desired.plan(simulated).stage is desired.Stage.RUNNING


def test_a_simulation_does_not_pause_after_the_grace_period_either() -> None:
    lost = away_for(400)
    progress = dataclasses.replace(lost.aggregator.progress, clusters={"a": ClusterProgress("Training")})
    aggregator = dataclasses.replace(lost.aggregator, progress=progress)
    simulated = dataclasses.replace(lost, aggregator=aggregator, limits=snapshot.GracePeriods(300))
    assert desired.plan(simulated).stage is desired.Stage.RUNNING


BLOCKED = [{"type": "Blocked", "status": "True", "reason": "QuorumLost"}]


@pytest.mark.parametrize(
    ("status", "can_start"),
    [
        ({"phase": "Running"}, True),
        ({"phase": "Waiting", "conditions": BLOCKED}, True),
        ({"phase": "Waiting"}, False),
    ],
    ids=["running", "blocked", "waiting"],
)
def test_only_a_training_whose_aggregator_should_run_counts_on_a_broken_link(
    status: dict, can_start: bool
) -> None:
    snap = dataclasses.replace(away_for(5), training=scene.training(status=status))
    assert desired.plan(snap).quorum.can_start == can_start
