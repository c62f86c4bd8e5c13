"""What a round that allows dropouts does with each kind of reply. The quorum is 2."""

import dataclasses

import pytest

from coordinator.aggregator.rounds import events, instructions
from federation.api.statuses import failures
from tests.fakes.round_machines import RULES, machine_of, only, push, reply

ALL = (("a", 1), ("b", 2), ("c", 3))


def test_collected_replies_that_reach_the_quorum_are_accepted_once() -> None:
    machine = machine_of(3)
    output = machine.handle(events.RepliesCollected(1, 2, ((3, "it has other records"),), 1))
    assert only(output, instructions.AcceptRound) and not only(output, instructions.FailTraining)
    assert not only(machine.handle(events.RulesChanged(RULES, 2)), instructions.AcceptRound)


@pytest.mark.parametrize(("succeeded", "fraction"), [(1, 0), (2, 1)])
def test_too_few_collected_replies_end_the_training_with_each_cause(succeeded: int, fraction: int) -> None:
    machine = machine_of(4, dataclasses.replace(RULES, minimum_fraction=fraction))
    causes = (3, "it has other records"), (None, "it timed out")
    output = machine.handle(events.RepliesCollected(1, succeeded, causes, 1))
    (failure,) = only(output, instructions.FailTraining)
    assert "it has other records" in failure.message and "it timed out" in failure.message
    assert not only(output + machine.handle(events.RulesChanged(RULES, 2)), instructions.AcceptRound)


@pytest.mark.parametrize("kind", list(events.Kind))
def test_an_undeclared_record_ends_the_training_although_others_could_reply(kind: events.Kind) -> None:
    refusal = events.Errored(failures.UNDECLARED_RECORD_CODE, "the reply stayed at the edge")
    output = machine_of(3).handle(push("1", *ALL, kind=kind), reply("c", 3, refusal))
    (failure,) = only(output, instructions.FailTraining)
    assert failure.reason == "ClientAppFailed" and "edge-03" in failure.message


@pytest.mark.parametrize(
    ("verdict", "reason", "violation"),
    [
        (events.Errored(2, "OSError"), "ClientAppFailed", ""),
        (events.Refused(reason="NotFinite", message="it has NaN"), "UpdateRefused", "NotFinite"),
    ],
)
def test_a_cluster_shows_why_its_reply_does_not_count(verdict, reason: str, violation: str) -> None:
    output = machine_of(3).handle(push("1", *ALL), reply("c", 3, verdict))
    report = only(output, instructions.ReportCluster)[-1]
    assert (report.cluster, report.reason, report.violation) == ("edge-03", reason, violation)


@pytest.mark.parametrize("verdict", [events.Accepted(10), events.Errored(2, "no share")])
def test_a_step_of_secure_aggregation_does_not_change_what_a_cluster_shows(verdict) -> None:
    machine = machine_of(3)
    machine.handle(push("1", *ALL, kind=events.Kind.QUERY, sender=events.Sender.MASKS))
    assert not only(machine.handle(reply("c", 3, verdict)), instructions.ReportCluster)


def test_a_further_reply_does_not_prolong_the_grace_period() -> None:
    machine = machine_of(4, dataclasses.replace(RULES, grace_seconds=10))
    machine.handle(
        push("1", *ALL, ("d", 4)), reply("a", 1, now=2), reply("b", 2, now=2), reply("c", 3, now=8)
    )
    assert not only(machine.handle(events.TimePassed(11)), instructions.CloseBatch)
    output = machine.handle(events.TimePassed(12))
    assert instructions.CloseBatch("1", ("a", "b", "c"), ("d",)) in output
    assert "no reply within 10 s" in only(output, instructions.ReportCluster)[-1].message


def test_an_error_that_a_masked_round_can_bear_is_not_retried() -> None:
    machine = machine_of(3, dataclasses.replace(RULES, maximum_retries=1))
    machine.handle(push("1", *ALL), *(reply(*pair) for pair in ALL))
    machine.handle(push("2", ("d", 1), ("e", 2), ("f", 3), sender=events.Sender.MASKS))
    assert not only(machine.handle(reply("f", 3, events.Errored(2, "OSError"))), instructions.RenewMessage)
