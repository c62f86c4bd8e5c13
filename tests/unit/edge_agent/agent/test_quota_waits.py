"""The queue that a policy chooses, and what the hub learns about a client in it."""

import dataclasses

import pytest

from edge_agent.agent import events, instructions
from federation.api.fields import queues
from federation.api.owner_rules.release import Release
from federation.api.statuses import reasons
from tests.unit.edge_agent.agent.lifecycle_events import (
    ADDRESSED,
    UID,
    YES,
    decided,
    died,
    kinds,
    running,
    wanted,
)
from tests.unit.edge_agent.policy.policy_requests import decide

QUEUED = events.ClientWaiting(UID, reasons.ClusterReason.WAITING_FOR_QUOTA, "It waits.")
STARTED = events.ClientStarted(UID)
FILTERED = dataclasses.replace(YES, release=Release())


def test_the_first_allowing_rule_with_a_queue_chooses_it() -> None:
    allowed = decide(
        {"name": "d", "queue": {"name": "everyone"}},
        {"name": "c", "queue": {"name": "cardiology"}},
        {"name": "b", "queue": {"name": "oncology"}, "trainings": [{"namespace": "oncology"}]},
        {"name": "a"},
    )
    assert allowed.queue == queues.Queue(name="cardiology")


@pytest.mark.parametrize("allowed", [YES, FILTERED])
def test_a_preempted_client_waits_with_a_closed_route_any_number_of_times(allowed) -> None:
    table = running(allowed)
    table.handle(0, STARTED)
    for now in range(20):
        assert kinds(table.handle(now, QUEUED)) == ["WAITING WaitingForQuota"]
        assert not table.appears_running(UID)
        assert kinds(table.handle(now, STARTED)) == ["RUNNING"]
        assert table.appears_running(UID)


@pytest.mark.parametrize("exit_code", [0, 1])
def test_the_queue_does_not_reveal_that_a_concealed_client_ended(exit_code: int) -> None:
    table = running(FILTERED)
    table.handle(0, STARTED)
    table.handle(1, died(exit_code))
    assert kinds(table.handle(9, wanted(dataclasses.replace(ADDRESSED, generation=2)))) == ["StartClient"]
    assert table.handle(10, QUEUED) == []
    assert table.appears_running(UID)


def test_a_client_moves_to_another_queue_only_when_it_waits() -> None:
    table, moved = running(), dataclasses.replace(YES, queue=queues.Queue(name="night"))
    assert kinds(table.handle(1, STARTED, decided(moved))) == ["RUNNING"]
    assert "StopClient" in kinds(table.handle(2, QUEUED))
    assert instructions.StartClient(UID, ADDRESSED, moved) in table.handle(3, died(None))
    assert "StopClient" not in kinds(table.handle(4, QUEUED))
