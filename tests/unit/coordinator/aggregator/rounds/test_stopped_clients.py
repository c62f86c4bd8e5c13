"""Deadlines while an edge starts its stopped client. The deadline is 100 s, and the quorum is 2."""

import dataclasses

import pytest

from coordinator.aggregator.recording import client_stops
from coordinator.aggregator.rounds import events, instructions
from tests.fakes.round_machines import RULES, machine_of, only, push, reply


def waking(rules=RULES):
    machine = machine_of(2, rules)
    machine.handle(events.NodeConnected(2, 0, is_stopped=True), events.NodesAsked(0))
    assert machine.nodes() == (1, 2) and not machine.has_open_message(2)
    machine.handle(push("r", ("a", 1), ("b", 2), now=10), reply("a", 1, now=11))
    assert machine.has_open_message(2)
    return machine


def has_ended(output) -> bool:
    return bool(only(output, (instructions.FailTraining, instructions.CloseBatch)))


def test_the_deadline_begins_when_the_client_has_started() -> None:
    machine = waking()
    assert not has_ended(machine.handle(events.TimePassed(900), events.NodeConnected(2, 1000)))
    assert not has_ended(machine.handle(events.TimePassed(1099)))
    assert has_ended(machine.handle(events.TimePassed(1100)))


def test_it_begins_after_an_hour_at_the_latest() -> None:
    machine = waking()
    assert not has_ended(machine.handle(events.TimePassed(3709)))
    (failure,) = only(machine.handle(events.TimePassed(3710)), instructions.FailTraining)
    assert "its stopped client did not start" in failure.message


def test_a_client_that_never_starts_delays_only_one_round() -> None:
    machine = waking(dataclasses.replace(RULES, quorum=1))
    machine.handle(events.TimePassed(3710), push("s", ("c", 1), ("d", 2), now=4000))
    assert instructions.CloseBatch("s", ("c",), ("d",)) in machine.handle(reply("c", 1, now=4001))

    machine.handle(events.NodeConnected(2, 4500), push("t", ("e", 1), ("f", 2), now=5000))
    assert not has_ended(machine.handle(reply("e", 1, now=5001))), "its client has started"


def test_a_round_still_waits_for_such_a_client_if_it_needs_the_reply() -> None:
    machine = waking(dataclasses.replace(RULES, quorum=1))
    machine.handle(events.TimePassed(3710), events.RulesChanged(RULES, 3800))
    machine.handle(push("s", ("c", 1), ("d", 2), now=4000))
    assert not has_ended(machine.handle(reply("c", 1, now=4001), events.TimePassed(4099)))


def test_a_round_waits_for_such_a_client_once_dropouts_are_no_longer_allowed() -> None:
    rules = dataclasses.replace(RULES, quorum=1)
    machine = waking(rules)
    machine.handle(events.TimePassed(3710))
    machine.handle(events.RulesChanged(dataclasses.replace(rules, needs_members=True), 3800))
    machine.handle(push("s", ("c", 1), ("d", 2), now=4000))
    assert not has_ended(machine.handle(reply("c", 1, now=4001), events.TimePassed(4099)))


def list_roster(reason: str = "") -> tuple[events.RosterEntry, ...]:
    return events.RosterEntry(1, "edge-01"), events.RosterEntry(2, "edge-02", True, reason, reason and "why")


def test_a_needed_client_may_wait_for_quota_for_days_and_then_gets_its_deadline() -> None:
    machine = waking()
    machine.handle(events.RosterChanged(list_roster("WaitingForQuota"), 12))
    assert not has_ended(machine.handle(*map(events.TimePassed, range(1000, 200_000, 1000))))
    started = events.RosterChanged(list_roster(), 200_000), events.NodeConnected(2, 200_020)
    assert not has_ended(machine.handle(*started, events.TimePassed(200_099)))
    assert has_ended(machine.handle(events.TimePassed(200_120)))


@pytest.mark.parametrize("reason", ["OutOfMemory", "Evicted", ""])
def test_a_missed_deadline_mentions_a_restart_but_not_a_lost_link(reason: str) -> None:
    machine = machine_of(2, RULES)
    machine.handle(events.NodesAsked(0), push("r", ("a", 1), ("b", 2), now=10), reply("a", 1, now=11))
    machine.handle(events.LinkLost(2, 50), events.RosterChanged(list_roster(reason), 51))
    machine.handle(events.RosterChanged(list_roster(), 52), events.NodeConnected(2, 53))
    (failure,) = only(machine.handle(events.TimePassed(110)), instructions.FailTraining)
    assert (f"its client was restarted meanwhile ({reason})" in failure.message) == bool(reason)


def test_a_lost_gate_ends_the_extension() -> None:
    machine = waking()
    assert has_ended(machine.handle(events.LinkLost(2, 500), events.TimePassed(600)))


def test_a_stop_counts_in_each_round_that_it_overlaps_until_the_app_begins_to_load() -> None:
    stops = client_stops.Stops()
    stops.on_stopped(30, "fast")
    assert stops.take_seconds(0, 100) == {"fast": 70}
    stops.on_started(125, "fast", 5)
    stops.on_started(130, "slow", 5)
    assert stops.take_seconds(100, 200) == {"fast": 20}
    assert stops.take_seconds(200, 300) == {}
