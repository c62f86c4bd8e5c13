"""The round machine: what a training gets for each event, and its laws."""

from __future__ import annotations

import dataclasses
from fractions import Fraction

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from coordinator.aggregator import final_report
from coordinator.aggregator.rounds import batches, events, instructions, transitions
from coordinator.aggregator.rounds import machine as rounds
from federation.api import error_codes, training
from federation.api.statuses import ending_words, reasons
from tests.fakes.round_machines import OK, RULES, machine_of, only, push, reply

BAD = events.Refused("NotFinite", "array a is nan")


# -- A training from its start to its end -------------------------------------------------------


def messages_of(output):
    """Return the sentences that the training's status gets."""
    return [report.message for report in only(output, instructions.ReportRound)]


def describe(failure: instructions.FailTraining) -> str:
    finished = final_report.build(failure.reason, failure.message, remedy=failure.remedy)
    return ending_words.render(finished.ending, "start again")


def test_a_round_goes_to_all_and_its_status_names_who_is_waited_for():
    """Training, then evaluation; a late answer comes after the end of the app."""
    machine = machine_of(2)
    after_push = machine.handle(push("b", ("a", 1), ("b", 2)))
    assert [send.message_id for send in only(after_push, instructions.SendMessage)] == ["a", "b"]
    first, last = machine.handle(reply("b", 2)), machine.handle(reply("a", 1))
    assert [messages_of(output) for output in (after_push, first, last)] == [
        ["Round 1, train: 0 of 2 clusters reported, waiting for edge-01, edge-02"],
        ["Round 1, train: 1 of 2 clusters reported, waiting for edge-01"],
        ["Round 1, train: 2 of 2 clusters reported, the app is at work"],
    ]
    assert [
        (report.cluster, report.state, report.examples) for report in only(last, instructions.ReportCluster)
    ] == [("edge-01", "Reported", 10)]
    after_push = machine.handle(push("e", ("c", 1), kind=events.Kind.EVALUATE))
    assert messages_of(after_push) == ["Round 1, evaluate: 0 of 1 cluster reported, waiting for edge-01"]
    (ended,) = only(machine.handle(events.AppFinished(3)), instructions.AbandonBatch)
    assert (ended.batch_id, ended.reason) == ("e", "AppFinished")
    assert only(machine.handle(reply("c", 1)), instructions.DiscardReply)[0].why == "TrainingOver"


def test_a_start_without_its_quorum_names_who_refused():
    """It fails as soon as too few clusters are left that could come."""
    machine = rounds.RoundMachine("demo/hospitals", RULES, 0)
    members = tuple(events.RosterEntry(node, f"edge-{node:02}") for node in (1, 2, 3))
    output = machine.handle(events.RosterChanged(members, 0), events.NodeConnected(1, 0))
    assert messages_of(output) == [
        "demo/hospitals has not started yet: 1 of 3 clusters connected (2 required), "
        "waiting for edge-02, edge-03"
    ]
    denied = events.RosterEntry(
        3, "edge-03", expected=False, reason="PolicyDenied", message="no rule allows it."
    )
    machine.handle(events.RosterChanged((*members[:2], denied), 2))
    (failed,) = only(
        machine.handle(events.NodeRemoved(2, "AppNotLoadable", "no torch", 5)), instructions.FailTraining
    )
    assert describe(failed).startswith(
        "demo/hospitals cannot start because 1 cluster can participate, but 2 are required. "
        "Missing: edge-02 (AppNotLoadable: no torch), edge-03 (PolicyDenied: no rule allows it); "
    )


def test_a_link_that_comes_back_gets_the_open_message_again():
    """The client may have died with it."""
    machine = machine_of(2)
    machine.handle(push("b", ("a", 1), ("b", 2)))
    (lost,) = only(machine.handle(events.LinkLost(2, 6)), instructions.ReportCluster)
    assert lost.state == "Lost"
    assert lost.message == "the link to edge-02 is lost; the training waits 10 s for it"
    assert instructions.SendMessage("b", 2) in machine.handle(events.NodeConnected(2, 9))


@pytest.mark.promise("An edge can leave at any time; trainings continue without it")
def test_a_round_goes_on_without_who_leaves_or_is_expelled():
    """Their messages end with the reason, and the others count."""
    machine = machine_of(4)
    machine.handle(push("b", *((f"m{node}", node) for node in (1, 2, 3, 4))))
    left = events.RosterEntry(3, "edge-03", expected=False, reason="ClusterLeft", message="edge-03 left.")
    remaining = tuple(events.RosterEntry(node, f"edge-{node:02}") for node in (1, 2, 4))
    output = machine.handle(
        events.RosterChanged((*remaining, left), 6), events.NodeRemoved(4, "Expelled", "by the operator", 7)
    )
    assert [
        (settled.message_id, settled.outcome.reason) for settled in only(output, instructions.SettleMessage)
    ] == [
        ("m3", "edge-03: ClusterLeft: edge-03 left"),
        ("m4", "edge-04: Expelled: by the operator"),
    ]
    output = machine.handle(events.LinkLost(4, 7), reply("m1", 1), reply("m2", 2))
    assert instructions.CloseBatch("b", ("m1", "m2", "m3", "m4")) in output


def test_a_late_reply_answers_the_message_of_the_next_round():
    """Whether it comes while that round runs or before."""
    machine = machine_of(3, dataclasses.replace(RULES, late_replies=training.LateReplies.NEXT_ROUND))
    machine.handle(push("b1", ("a1", 1), ("b1", 2), ("c1", 3)), reply("a1", 1), reply("b1", 2))
    machine.handle(events.TimePassed(101), push("b2", ("a2", 1), ("b2", 2), ("c2", 3), now=101))
    output = machine.handle(reply("c1", 3, now=102))
    assert instructions.SettleMessage("c2", instructions.Reply("c1", 10)) in output
    (report,) = only(output, instructions.ReportCluster)
    assert report.message == "its late reply of round 1 counts in round 2"
    machine.handle(reply("a2", 1, now=103), reply("b2", 2, now=103), reply("c2", 3, now=104))
    output = machine.handle(push("b3", ("a3", 1), ("c3", 3), now=105))
    assert instructions.SettleMessage("c3", instructions.Reply("c2", 10)) in output


def test_a_quorum_that_is_missed_names_who_is_missing_and_what_to_do():
    """At the deadline, or as soon as refused replies make it impossible."""
    machine = machine_of(3)
    machine.handle(push("b", ("a", 1), ("b", 2), ("c", 3)), reply("a", 1))
    (failed,) = only(machine.handle(events.TimePassed(101)), instructions.FailTraining)
    assert failed.reason is reasons.TrainingReason.DEADLINE_EXCEEDED
    assert describe(failed).startswith(
        "round 1 of demo/hospitals: 1 of 3 clusters reported, but 2 are required. "
        "Missing: edge-02 and edge-03 (no reply within 100 s); raise spec.round.deadlineSeconds, then "
    )
    machine = machine_of(3)
    machine.handle(push("b", ("a", 1), ("b", 2), ("c", 3)), reply("a", 1, BAD))
    (failed,) = only(machine.handle(reply("b", 2, BAD)), instructions.FailTraining)
    assert "edge-01 and edge-02 (its reply was refused, NotFinite: array a is nan)" in failed.message


@pytest.mark.parametrize("earlier", [[], [("a", 1)], [("a", 1), ("b", 2)]])
def test_an_app_that_fails_is_the_reason_however_many_have_replied(earlier):
    machine = machine_of(3, dataclasses.replace(RULES, quorum=3))
    machine.handle(push("b", ("a", 1), ("b", 2), ("c", 3)), *(reply(*arguments) for arguments in earlier))
    (failed,) = only(machine.handle(reply("c", 3, events.Errored(2, "raised"))), instructions.FailTraining)
    assert failed.reason is reasons.TrainingReason.CLIENT_APP_FAILED


def test_a_message_that_nobody_waits_for_ends_with_its_time_to_live():
    machine = machine_of(2)
    machine.handle(push("q", ("a", 1), ("b", 2), kind=events.Kind.QUERY, waits=False, ttl=30), reply("b", 2))
    (settled,) = only(machine.handle(events.TimePassed(31)), instructions.SettleMessage)
    assert settled.outcome.reason == "edge-01: no reply before the message's time to live was over"


def test_an_app_that_asks_for_more_clusters_until_the_deadline_fails():
    """The message says what the app may have asked for."""
    machine = machine_of(2)
    machine.handle(*(events.NodesAsked(now) for now in (1, 2, 3)))
    (failed,) = only(machine.handle(events.NodesAsked(102)), instructions.FailTraining)
    assert "it waits for more than the 2 connected (edge-01, edge-02); lower what the app asks" in describe(
        failed
    )


# -- Start --------------------------------------------------------------------------------------


def test_start_waits_for_grace_when_quorum_is_there_and_another_is_not():
    """With quorum connected the app starts when the grace is over, as the machine asked to be woken."""
    machine = rounds.RoundMachine("demo/hospitals", RULES, 0)
    members = tuple(events.RosterEntry(node, f"edge-{node:02}") for node in (1, 2, 3))
    output = machine.handle(
        events.RosterChanged(members, 0), events.NodeConnected(1, 3), events.NodeConnected(2, 4)
    )
    assert only(output, instructions.WakeAt) == [instructions.WakeAt(9)]
    assert instructions.StartApp() not in output
    assert instructions.StartApp() in machine.handle(events.TimePassed(9))


def test_roster_that_is_still_small_may_grow():
    """Fewer members than the quorum, none removed: nothing has failed yet."""
    machine = rounds.RoundMachine("demo/hospitals", RULES, 0)
    assert not only(
        machine.handle(events.RosterChanged((events.RosterEntry(1, "edge-01"),), 0)),
        instructions.FailTraining,
    )
    assert machine.state is transitions.Run.GATHERING


def test_a_client_that_its_cluster_holds_up_is_waited_for_until_the_start_deadline():
    """It does not fail the start; what held it up is said if it never comes, and forgotten if it does."""
    blocked = events.RosterEntry(
        2, "edge-02", expected=True, reason="VolumeNotMounted", message="A PVC of the pod is not bound."
    )
    rules = dataclasses.replace(RULES, start_deadline_seconds=60)

    def machine():
        round_machine = rounds.RoundMachine("demo/hospitals", rules, 0)
        roster = (events.RosterEntry(1, "edge-01"), events.RosterEntry(2, "edge-02"))
        round_machine.handle(events.RosterChanged(roster, 0), events.NodeConnected(1, 1))
        assert not only(
            round_machine.handle(events.RosterChanged((roster[0], blocked), 2)), instructions.FailTraining
        )
        return round_machine

    assert instructions.StartApp() in machine().handle(events.NodeConnected(2, 5))
    (failed,) = only(machine().handle(events.TimePassed(60)), instructions.FailTraining)
    assert "Missing: edge-02 (VolumeNotMounted: A PVC of the pod is not bound)" in failed.message


def test_client_that_connects_before_the_roster_names_it_counts_once_named():
    """The session may be quicker than the roster."""
    machine = rounds.RoundMachine("demo/hospitals", dataclasses.replace(RULES, quorum=1), 0)
    assert not only(machine.handle(events.NodeConnected(7, 0)), instructions.StartApp)
    assert instructions.StartApp() in machine.handle(
        events.RosterChanged((events.RosterEntry(7, "edge-07"),), 0)
    )


def test_removed_node_that_connects_is_cut():
    """A node that was removed permanently is not admitted again, also if the roster contains it."""
    machine = machine_of(3)
    machine.handle(events.NodeRemoved(3, "Expelled", "expelled", 1))
    roster = events.RosterChanged(tuple(events.RosterEntry(n, f"edge-{n:02}") for n in (1, 2, 3)), 2)
    assert only(machine.handle(roster, events.NodeConnected(3, 2)), instructions.CutLink)


# -- Batches ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("fraction", "quorum", "recipients", "want_needed"),
    [("0", 2, 10, 2), ("3/4", 2, 10, 8), ("1", 1, 3, 3), ("0", 5, 3, 3), ("1/3", 1, 10, 4), ("1/2", 1, 1, 1)],
)
def test_enough_is_the_larger_of_fraction_and_quorum(fraction, quorum, recipients, want_needed):
    """A Train batch needs max(ceil(fraction x asked), min(quorum, asked)) valid replies at the deadline."""
    rules = events.RoundRules(
        quorum=min(quorum, 10), minimum_fraction=Fraction(fraction), deadline_seconds=100
    )
    for valid in (want_needed - 1, want_needed):
        machine = machine_of(10, rules)
        machine.handle(push("b", *((f"m{n}", n) for n in range(1, recipients + 1))))
        output = machine.handle(*(reply(f"m{n}", n) for n in range(1, valid + 1)), events.TimePassed(101))
        assert bool(only(output, instructions.FailTraining)) == (valid < want_needed)


def test_close_is_by_node_then_push_order():
    """The order of the replies has no part in it, nor has the push order across nodes."""
    machine = machine_of(3)
    machine.handle(push("b", ("x", 3), ("a", 2), ("z", 1), ("y", 3), ("b", 1)))
    output = machine.handle(*(reply(m, n) for m, n in (("y", 3), ("b", 1), ("a", 2), ("x", 3), ("z", 1))))
    assert only(output, instructions.CloseBatch) == [instructions.CloseBatch("b", ("z", "b", "a", "x", "y"))]


@pytest.mark.parametrize(("seconds", "fails"), [(50, False), (150, True)])
def test_a_client_that_never_comes_counts_for_the_quorum_as_long_as_at_the_start(seconds, fails):
    """The third cluster may make up the quorum of a round while its client is being started."""
    rules = dataclasses.replace(RULES, quorum=3)
    machine = machine_of(2)
    machine.handle(
        events.RosterChanged(tuple(events.RosterEntry(node, f"edge-{node:02}") for node in (1, 2, 3)), 1)
    )
    output = machine.handle(events.RulesChanged(rules, 2), push("b", ("m1", 1), ("m2", 2), now=1 + seconds))

    assert [failure.reason for failure in only(output, instructions.FailTraining)] == ["QuorumLost"] * fails


def test_cluster_with_one_of_two_messages_refused_has_not_reported():
    """Clusters are counted, not messages."""
    machine = machine_of(2)
    machine.handle(push("b", ("a1", 1), ("a2", 1), ("b1", 2)))
    output = machine.handle(reply("a1", 1), reply("a2", 1, BAD))
    assert only(output, instructions.FailTraining)[0].reason is reasons.TrainingReason.QUORUM_LOST


def test_evaluate_batch_closes_with_what_came():
    """Evaluation never fails the training, not even with nothing."""
    machine = machine_of(3)
    machine.handle(push("e", ("a", 1), ("b", 2), kind=events.Kind.EVALUATE))
    assert instructions.CloseBatch("e", (), ("a", "b")) in machine.handle(events.TimePassed(101))


def test_batch_exempt_from_quorum_goes_on_with_an_error():
    """One failed call of an older client proxy is no lost quorum."""
    machine = machine_of(3)
    machine.handle(push("b", ("a", 1), checked=False))
    output = machine.handle(reply("a", 1, events.Errored(2, "raised")))
    assert instructions.CloseBatch("b", ("a",)) in output
    assert not only(output, instructions.FailTraining)


def test_caller_timeout_comes_before_the_deadline():
    """The earlier of the two closes the batch."""
    machine = machine_of(3)
    output = machine.handle(push("b", ("a", 1), ("b", 2), ("c", 3), timeout=7))
    assert instructions.WakeAt(8) in output
    machine.handle(reply("a", 1), reply("b", 2))
    assert instructions.CloseBatch("b", ("a", "b"), ("c",)) in machine.handle(events.TimePassed(8))
    assert machine.handle(events.TimePassed(101)) == []


def test_empty_batch_closes_at_once():
    """An app that selects no nodes gets an empty list."""
    assert instructions.CloseBatch("b", ()) in machine_of(2).handle(push("b"))


def test_reply_after_the_deadline_is_late_even_if_time_was_not_told():
    """The reply's own `now` tells the time."""
    machine = machine_of(3)
    machine.handle(push("b", ("a", 1), ("b", 2), ("c", 3)), reply("a", 1), reply("b", 2))
    output = machine.handle(reply("c", 3, now=101))
    assert instructions.CloseBatch("b", ("a", "b"), ("c",)) in output
    assert instructions.DiscardReply("c", 3, instructions.WhyDiscarded.LATE) in output


def test_message_to_a_node_that_is_away_is_sent_when_it_comes_back():
    """Within the grace a push waits for the link."""
    machine = machine_of(3)
    output = machine.handle(events.LinkLost(3, 1), push("b", ("a", 1), ("c", 3)))
    assert [send.message_id for send in only(output, instructions.SendMessage)] == ["a"]
    assert instructions.SendMessage("c", 3) in machine.handle(events.NodeConnected(3, 9))


def test_second_loss_of_a_link_begins_a_new_grace():
    """The timer of the first loss does not end the second."""
    machine = machine_of(3)
    machine.handle(push("b", ("a", 1), ("b", 2), ("c", 3)), events.LinkLost(3, 1))
    machine.handle(events.NodeConnected(3, 5), events.LinkLost(3, 6))
    assert not only(machine.handle(events.TimePassed(11)), instructions.SettleMessage)
    output = machine.handle(events.TimePassed(16))
    assert only(output, instructions.SettleMessage)[0].outcome.code == error_codes.NODE_UNAVAILABLE


def test_unknown_node_answers_with_error_5():
    """An app may address a node that never was."""
    output = machine_of(3).handle(push("q", ("a", 99), kind=events.Kind.QUERY))
    assert only(output, instructions.SettleMessage)[0].outcome.code == error_codes.NODE_UNAVAILABLE


def test_stopped_training_ends_every_call():
    """Open batches and those pushed afterwards end with AbandonBatch."""
    machine = machine_of(2)
    machine.handle(push("b", ("a", 1)), push("c", ("d", 2), waits=False))
    output = machine.handle(events.StopAsked("Cancelled", "deleted"))
    assert {abandoned.batch_id for abandoned in only(output, instructions.AbandonBatch)} == {"b", "c"}
    assert only(machine.handle(push("late", ("e", 1))), instructions.AbandonBatch)


def test_rules_of_an_open_batch_stay():
    """New rules are for the next batch."""
    machine = machine_of(3)
    machine.handle(push("b", ("a", 1), ("b", 2), ("c", 3)))
    machine.handle(events.RulesChanged(dataclasses.replace(RULES, quorum=3, deadline_seconds=5), 1))
    assert not machine.handle(events.TimePassed(50))
    assert machine.handle(push("b2", ("d", 1), now=50))[-1] == instructions.WakeAt(55)


def test_a_quorum_that_is_lowered_helps_the_round_in_progress():
    """An operator who lowers the quorum before a cluster leaves means the current round, not only the next
    one.
    """
    machine = machine_of(3, rules=dataclasses.replace(RULES, quorum=3))
    machine.handle(push("b", ("a", 1), ("b", 2), ("c", 3)))
    machine.handle(events.RulesChanged(dataclasses.replace(RULES, quorum=2), 1))
    assert not only(machine.handle(events.NodeRemoved(3, "PolicyDenied", "", 2)), instructions.FailTraining)
    assert only(machine.handle(events.NodeRemoved(2, "PolicyDenied", "", 3)), instructions.FailTraining)


def test_a_reply_from_before_a_restart_counts_though_its_cluster_is_gone():
    """Else the round would come to another model than without the restart, or fail."""
    machine = rounds.RoundMachine("demo/hospitals", dataclasses.replace(RULES, quorum=1), 0, resumes_in=3)
    absent = events.RosterEntry(
        1, "edge-1", expected=False, reason="OutsideSchedule", message="It opens at 20:00."
    )
    present = events.RosterEntry(2, "edge-2")
    machine.handle(events.RosterChanged((absent, present), 0), events.Resumed((absent, present), 3, 0))
    again = push("b", ("a", 1), ("b", 2), round=3, answered=frozenset({"a"}))
    machine.handle(again, reply("a", 1), events.NodeConnected(2, 1))
    (closed,) = only(machine.handle(reply("b", 2)), instructions.CloseBatch)
    assert closed.message_ids == ("a", "b")


def test_who_answered_before_a_restart_counts_towards_the_quorum_though_it_is_gone():
    """The round in progress had its reply: without the restart it would only wait for the others."""
    machine = rounds.RoundMachine("demo/hospitals", RULES, 0, resumes_in=3)
    absent = events.RosterEntry(
        1, "edge-1", expected=False, reason="OutsideSchedule", message="It opens at 20:00."
    )
    present = events.RosterEntry(2, "edge-2")
    machine.handle(events.RosterChanged((absent, present), 0), events.Resumed((absent, present), 3, 0))
    again = push("b", ("a", 1), ("b", 2), round=3, again=True, answered=frozenset({"a"}))
    output = machine.handle(again, reply("a", 1), events.NodeConnected(2, 1))
    assert not only(output, instructions.FailTraining)
    (closed,) = only(machine.handle(reply("b", 2)), instructions.CloseBatch)
    assert closed.message_ids == ("a", "b")


def test_a_round_that_a_lower_quorum_closed_closes_alike_after_a_restart():
    """All replies that had come by then count, not the first ones of them that are enough."""
    rules = dataclasses.replace(RULES, quorum=4, over_provision_fraction=Fraction(1))
    lower = dataclasses.replace(rules, quorum=1)
    pairs = [("a", 1), ("b", 2), ("c", 3), ("d", 4)]
    came = [reply(*pair) for pair in pairs[:3]]
    before = machine_of(4, rules)
    before.handle(push("b", *pairs), *came)
    (closed,) = only(before.handle(events.RulesChanged(lower, 3)), instructions.CloseBatch)
    after = rounds.RoundMachine("demo/hospitals", lower, 0, resumes_in=1)
    members = tuple(events.RosterEntry(node, f"edge-{node:02}") for _, node in pairs)
    after.handle(events.RosterChanged(members, 0), events.Resumed(members, 1, 0))
    again = push("b", *pairs, round=1, again=True, answered=frozenset("abc"))
    assert only(after.handle(again, *came), instructions.CloseBatch) == [closed]


@pytest.mark.parametrize(
    ("fraction", "quorum", "recipients", "want_taken"),
    [
        ("0", 1, 10, 10),
        ("0.3", 1, 13, 10),
        ("0.3", 1, 10, 8),
        ("1", 1, 10, 5),
        ("1", 8, 10, 8),
        ("1", 1, 1, 1),
    ],
)
@pytest.mark.parametrize("kind", [events.Kind.TRAIN, events.Kind.EVALUATE])
def test_the_first_so_many_are_taken(fraction, quorum, recipients, want_taken, kind):
    """A batch closes with ceil(asked / (1 + fraction)) valid replies, or as many as are needed."""
    rules = dataclasses.replace(RULES, quorum=quorum, over_provision_fraction=Fraction(fraction))
    machine = machine_of(13, rules)
    machine.handle(push("b", *((f"m{n:02}", n) for n in range(1, recipients + 1)), kind=kind))
    order = list(range(recipients, 0, -1))
    for count, node in enumerate(order, start=1):
        output = machine.handle(reply(f"m{node:02}", node))
        closes = only(output, instructions.CloseBatch)
        assert bool(closes) == (count == want_taken)
        if closes:
            break
    accepted = tuple(f"m{n:02}" for n in sorted(order[:want_taken]))
    left = tuple(f"m{n:02}" for n in sorted(order[want_taken:]))
    assert closes == [instructions.CloseBatch("b", accepted, left)]
    withdrawals = only(output, instructions.WithdrawMessage)
    assert tuple(withdrawal.message_id for withdrawal in withdrawals) == left
    late = [machine.handle(reply(f"m{n:02}", n)) for n in order[want_taken:]]
    assert all(only(late_output, instructions.DiscardReply)[0].why == "Late" for late_output in late)


def test_what_was_refused_is_not_taken():
    """Errors and refused replies do not count towards the number of replies that a round takes."""
    machine = machine_of(3, dataclasses.replace(RULES, over_provision_fraction=Fraction(1, 2)))
    machine.handle(push("b", ("a", 1), ("b", 2), ("c", 3)))
    assert not only(machine.handle(reply("a", 1, BAD), reply("b", 2)), instructions.CloseBatch)
    assert only(machine.handle(reply("c", 3)), instructions.CloseBatch)


@pytest.mark.parametrize("kind", [events.Kind.TRAIN, events.Kind.EVALUATE, events.Kind.QUERY])
def test_grace_begins_when_there_are_enough(kind):
    """The grace period starts with the reply that completes the required number. Queries wait for
    all nodes.
    """
    machine = machine_of(4, dataclasses.replace(RULES, grace_seconds=20))
    machine.handle(push("b", *((f"m{n}", n) for n in (1, 2, 3, 4)), kind=kind))
    assert not only(machine.handle(reply("m1", 1, now=10)), instructions.WakeAt)
    output = machine.handle(reply("m2", 2, now=30), reply("m3", 3, now=49))
    early = kind is not events.Kind.QUERY
    assert (instructions.WakeAt(50) in output) == early
    output = machine.handle(events.TimePassed(50))
    assert (instructions.CloseBatch("b", ("m1", "m2", "m3"), ("m4",)) in output) == early


def test_no_grace_at_all_closes_with_the_reply_that_is_enough():
    """Zero seconds: who is not among the first that are needed is late."""
    machine = machine_of(3, dataclasses.replace(RULES, grace_seconds=0))
    machine.handle(push("b", ("a", 1), ("b", 2), ("c", 3)), reply("c", 3))
    assert instructions.CloseBatch("b", ("a", "c"), ("b",)) in machine.handle(reply("a", 1))


def test_a_batch_that_is_not_judged_gives_a_grace_after_its_first_reply():
    """Nothing is needed of it, and nothing at all would be too little."""
    machine = machine_of(3, dataclasses.replace(RULES, quorum=1, grace_seconds=5))
    machine.handle(push("b", ("a", 1), ("b", 2), checked=False))
    assert not machine.handle(events.TimePassed(50))
    machine.handle(reply("a", 1, now=60))
    assert instructions.CloseBatch("b", ("a",), ("b",)) in machine.handle(events.TimePassed(65))


# -- After a restart ----------------------------------------------------------------------------


def resumed_with(*late, rules=RULES):
    """Return a machine that resumes in round 2, with what it says to that."""
    machine = rounds.RoundMachine("demo/hospitals", rules, 0, resumes_in=2)
    members = tuple(events.RosterEntry(node, f"edge-{node:02}") for node in (1, 2, 3))
    output = machine.handle(
        events.RosterChanged(members, 0),
        events.Resumed(members, 2, 0, late),
        *(events.NodeConnected(node, 0) for node in (1, 2, 3)),
    )
    return machine, output


def test_after_a_restart_those_who_took_part_are_waited_for_longer():
    """These clients may have lost their connection for a while, and connect again some seconds later."""
    rules = dataclasses.replace(RULES, start_deadline_seconds=1)
    machine = rounds.RoundMachine("demo/hospitals", rules, 0, resumes_in=2)
    members = tuple(events.RosterEntry(node, f"edge-{node:02}") for node in (1, 2))
    machine.handle(events.RosterChanged(members, 0), events.Resumed(members, 2, 0))
    machine.handle(push("b", ("a", 1), ("c", 2)))
    assert not only(
        machine.handle(events.TimePassed(RULES.link_grace_seconds + 1)), instructions.SettleMessage
    )
    output = machine.handle(events.NodeConnected(1, 14), events.TimePassed(rounds.RESUMED_GRACE_SECONDS))
    assert [send.message_id for send in only(output, instructions.SendMessage)] == ["a"]
    (failed,) = only(output, instructions.FailTraining)
    assert "did not come back within 15 s" in failed.message


@pytest.mark.parametrize(
    ("link_grace", "start_deadline", "deadline", "want_grace"),
    [(300, 600, 3600, 600), (900, 600, 3600, 900), (10, None, 120, 120), (30, None, None, 30)],
)
def test_after_a_restart_clients_have_as_long_as_at_the_first_start(
    link_grace, start_deadline, deadline, want_grace
):
    """Where the training was suspended, or its node drained, they are started only when the aggregator is."""
    rules = dataclasses.replace(
        RULES,
        link_grace_seconds=link_grace,
        start_deadline_seconds=start_deadline,
        deadline_seconds=deadline,
    )
    machine = rounds.RoundMachine("demo/hospitals", rules, 0, resumes_in=2)
    members = tuple(events.RosterEntry(node, f"edge-{node:02}") for node in (1, 2))
    machine.handle(events.RosterChanged(members, 0), events.Resumed(members, 2, 0))
    machine.handle(push("b", ("a", 1), ("c", 2)), events.NodeConnected(1, 5))
    assert not machine.handle(events.TimePassed(want_grace - 1))
    (failed,) = only(machine.handle(events.TimePassed(want_grace)), instructions.FailTraining)
    assert f"did not come back within {want_grace} s" in failed.message


# -- A client that comes ------------------------------------------------------------------------


def roster(*nodes, now, coming=None):
    """Return a roster of these nodes; the client of one of them is held up."""
    why = {coming: ("Unschedulable", "No node has room.")}
    return events.RosterChanged(
        tuple(
            events.RosterEntry(
                node, f"edge-{node:02}", **dict(zip(("reason", "message"), why.get(node, ()), strict=False))
            )
            for node in nodes
        ),
        now,
    )


def with_one_away(**rules):
    """Return a machine with a round of three in which the third's link is lost at 2 s."""
    machine = machine_of(3, dataclasses.replace(RULES, **rules))
    machine.handle(push("b", ("a", 1), ("b", 2), ("c", 3)), events.LinkLost(3, 2))
    return machine


def test_a_node_whose_client_is_held_up_is_waited_for_while_its_edge_says_so():
    """Its grace ends neither by its time nor with a roster that says the same."""
    machine = with_one_away()
    machine.handle(roster(1, 2, 3, now=3, coming=3), events.TimePassed(50))
    machine.handle(roster(1, 2, 3, now=51, coming=3), events.TimePassed(99))
    output = machine.handle(events.NodeConnected(3, 100), reply("c", 3, now=100), reply("a", 1, now=100))
    assert instructions.SendMessage("c", 3) in output
    assert instructions.SettleMessage("c", instructions.Reply("c", 10)) in output


def test_a_client_that_was_held_up_has_as_long_as_at_the_first_start_once_it_runs():
    """It imports its app then, as everybody's does at the beginning."""
    machine = with_one_away(start_deadline_seconds=30)
    machine.handle(roster(1, 2, 3, now=3, coming=3), roster(1, 2, 3, now=50))
    assert not only(machine.handle(events.TimePassed(79)), instructions.SettleMessage)
    (settled,) = only(machine.handle(events.TimePassed(80)), instructions.SettleMessage)
    assert settled.outcome.reason.endswith("did not come back within 30 s")


def test_a_client_that_is_held_up_costs_one_round_its_deadline_and_no_other():
    """Afterwards the app does not see it before it comes."""
    machine = with_one_away()
    machine.handle(roster(1, 2, 3, now=3, coming=3), reply("a", 1), reply("b", 2))
    output = machine.handle(events.TimePassed(101))
    assert instructions.CloseBatch("b", ("a", "b"), ("c",)) in output
    assert "Unschedulable: No node has room" in only(output, instructions.ReportCluster)[-1].message
    machine.handle(events.NodesAsked(102))
    assert machine.nodes() == (1, 2)
    machine.handle(push("b2", ("d", 1), now=103), reply("d", 1, now=103))
    machine.handle(events.NodeConnected(3, 104), events.NodesAsked(104))
    assert machine.nodes() == (1, 2, 3)


def test_a_quorum_that_a_held_up_client_costs_names_what_holds_it_up():
    machine = with_one_away(quorum=3)
    machine.handle(roster(1, 2, 3, now=3, coming=3), reply("a", 1), reply("b", 2))
    (failed,) = only(machine.handle(events.TimePassed(101)), instructions.FailTraining)
    assert "Missing: edge-03 (no reply within 100 s, Unschedulable: No node has room)" in failed.message


def test_after_a_restart_a_client_that_is_being_started_is_waited_for():
    """An example is a client whose machine is still starting. The roster may arrive before the round
    continues or after that.
    """
    for first in (True, False):
        rules = dataclasses.replace(RULES, start_deadline_seconds=20)
        machine = rounds.RoundMachine("demo/hospitals", rules, 0, resumes_in=2)
        history = [events.Resumed((events.RosterEntry(1, "edge-01"), events.RosterEntry(2, "edge-02")), 2, 0)]
        history.insert(0 if first else 1, roster(1, 2, now=0, coming=2))
        machine.handle(*history, push("b", ("a", 1), ("c", 2), now=0), events.NodeConnected(1, 1))
        assert instructions.SendMessage("c", 2) in machine.handle(events.NodeConnected(2, 99))


def test_while_the_journal_answers_the_app_nobody_is_judged():
    """That may take hours, in which no client may speak, and a round may be evaluated by fewer clusters."""
    rules = dataclasses.replace(RULES, quorum=3, start_deadline_seconds=600)
    machine = rounds.RoundMachine("demo/hospitals", rules, 0, resumes_in=7)
    output = machine.handle(roster(1, 2, now=1), events.TimePassed(9000))
    (report,) = only(output, instructions.ReportRound)
    assert (report.round, report.reason) == (7, reasons.TrainingReason.RESUMING)
    assert not only(output, instructions.FailTraining)
    members = tuple(events.RosterEntry(node, f"edge-{node:02}") for node in (1, 2))
    machine.handle(events.Resumed(members, 7, 9000), *(events.NodeConnected(node, 9001) for node in (1, 2)))
    assert machine.state is transitions.Run.RUNNING


# -- Late replies after a restart ---------------------------------------------------------------

ARRIVED = events.Late("m1", 3, 1, arrived=True, examples=7)
NEXT_ROUND = dataclasses.replace(RULES, late_replies=training.LateReplies.NEXT_ROUND)


def test_a_kept_late_reply_counts_after_a_restart():
    """It replaces the reply to the cluster's next message, once."""
    machine, _ = resumed_with(ARRIVED, rules=NEXT_ROUND)
    output = machine.handle(push("b", ("a", 1), ("c", 3)))
    assert instructions.SettleMessage("c", instructions.Reply("m1", 7)) in output
    assert [send.message_id for send in only(output, instructions.SendMessage)] == ["a"]
    machine.handle(reply("a", 1))
    output = machine.handle(push("b2", ("d", 1), ("f", 3)))
    assert [send.message_id for send in only(output, instructions.SendMessage)] == ["d", "f"]
    assert only(machine.handle(reply("m1", 3)), instructions.DiscardReply)[0].why == "Duplicate"


def test_a_late_reply_that_stood_in_before_a_restart_does_so_though_its_cluster_is_gone():
    """The round in progress had it; one that begins afterwards does not take it."""
    for again in (True, False):
        machine = rounds.RoundMachine("demo/hospitals", NEXT_ROUND, 0, resumes_in=2)
        members = [events.RosterEntry(node, f"edge-{node:02}") for node in (1, 2, 3)]
        absent = events.RosterEntry(
            3, "edge-03", expected=False, reason="OutsideSchedule", message="It opens at 20:00."
        )
        machine.handle(events.RosterChanged((*members[:2], absent), 0))
        machine.handle(events.Resumed(tuple(members), 2, 0, (ARRIVED,)))
        output = machine.handle(push("b", ("a", 1), ("c", 3), again=again))
        stood_in = instructions.SettleMessage("c", instructions.Reply("m1", 7)) in output
        assert (stood_in, instructions.DropKeptReply("m1", 3) in output) == (again, not again)


def test_a_late_reply_that_comes_after_a_restart_counts():
    """Its message is known, and the round it belongs to."""
    machine, _ = resumed_with(dataclasses.replace(ARRIVED, arrived=False), rules=NEXT_ROUND)
    output = machine.handle(reply("m1", 3))
    assert instructions.KeepReply("m1", 3) in output
    output = machine.handle(push("b", ("a", 1), ("c", 3)))
    assert instructions.SettleMessage("c", instructions.Reply("m1", 10)) in output


def test_a_kept_late_reply_is_dropped_if_such_do_not_count_any_more():
    """The manifest may have changed meanwhile."""
    _, output = resumed_with(ARRIVED)
    assert instructions.DropKeptReply("m1", 3) in output
    machine, _ = resumed_with(dataclasses.replace(ARRIVED, arrived=False))
    assert only(machine.handle(reply("m1", 3)), instructions.DiscardReply)[0].why == "Late"


def test_a_kept_late_reply_of_a_cluster_that_has_left_is_dropped():
    """Replies of a removed cluster do not count, before a restart and after it."""
    machine, _ = resumed_with(ARRIVED, rules=NEXT_ROUND)
    output = machine.handle(events.NodeRemoved(3, "ClusterLeft", "left", 1))
    assert instructions.DropKeptReply("m1", 3) in output


# -- Nodes --------------------------------------------------------------------------------------


def test_nodes_stand_still_in_a_batch_and_only_grow_in_a_phase():
    """The first question after a batch sees who is there; later ones add, and never take away."""
    machine = machine_of(3)
    machine.handle(events.NodesAsked(1), push("b", ("a", 1), ("b", 2), ("c", 3)))
    machine.handle(events.NodeRemoved(3, "ClusterLeft", "left", 2), events.NodesAsked(2))
    assert machine.nodes() == (1, 2, 3)
    machine.handle(reply("a", 1), reply("b", 2), events.NodesAsked(3))
    assert machine.nodes() == (1, 2)
    machine.handle(events.NodeRemoved(2, "ClusterLeft", "left", 4), events.NodesAsked(4))
    assert machine.nodes() == (1, 2)


def test_app_that_waits_without_deadline_fails_when_nobody_is_left_to_come():
    """Without a deadline only a quorum that cannot come back ends the wait."""
    machine = machine_of(2, dataclasses.replace(RULES, deadline_seconds=None))
    asks = [events.NodesAsked(now) for now in (1, 2, 3)]
    assert not only(machine.handle(*asks), instructions.FailTraining)
    output = machine.handle(events.NodeRemoved(2, "ClusterLeft", "left", 4), events.NodesAsked(5))
    assert only(output, instructions.FailTraining)[0].reason is reasons.TrainingReason.QUORUM_NOT_REACHED


def test_strategy_that_asks_twice_after_long_work_is_not_waiting():
    """Two questions, however far apart, are what a strategy asks before it samples."""
    machine = machine_of(2)
    assert not only(machine.handle(events.NodesAsked(1), events.NodesAsked(900)), instructions.FailTraining)


def status_of(machine, *facts):
    """Return the last reported status of the round, with its reason."""
    reports = only(machine.handle(*facts), instructions.ReportRound)
    return (reports[-1].reason, reports[-1].message) if reports else None


def test_status_says_that_the_app_waits_for_more_clusters():
    """From the third question in a row on, until it sends something or more come; after a restart, too."""
    rules = dataclasses.replace(RULES, quorum=1, deadline_seconds=None)
    machine = machine_of(1, rules)
    assert status_of(machine, events.NodesAsked(1), events.NodesAsked(2)) is None
    reason, message = status_of(machine, events.NodesAsked(3))
    assert reason == reasons.TrainingReason.APP_WAITS_FOR_CLUSTERS
    assert message.startswith(
        "Before the first round: the app waits for more clusters than the 1 that is connected (edge-01). "
    )
    members = tuple(events.RosterEntry(node, f"edge-{node:02}") for node in (1, 2))
    arrival = (events.RosterChanged(members, 3), events.NodeConnected(2, 3), events.NodesAsked(4))
    reason, message = status_of(machine, *arrival)
    assert not reason
    assert message.startswith("The ServerApp runs and has sent no message yet")
    reason, message = status_of(machine, push("b", ("a", 1), now=4))
    assert not reason
    assert message.startswith("Round 1, train")
    resumed = rounds.RoundMachine("demo/hospitals", rules, 0, resumes_in=7)
    resumed.handle(events.RosterChanged(members[:1], 0), events.Resumed(members[:1], 7, 0))
    report = status_of(resumed, *(events.NodesAsked(now) for now in (1, 2, 3)))
    assert report is not None
    assert report[1].startswith("Round 7: the app waits for more clusters")


@pytest.mark.parametrize(
    "queries",
    [
        [events.NodesAsked(now / 10) for now in range(10, 29)],
        [events.NodesAsked(1), events.NodesAsked(900)],
        [events.NodesAsked(1), *(events.NodesAsked(now, aside=True) for now in range(2, 20))],
        [
            *(events.NodesAsked(now) for now in (1, 2)),
            events.NodeConnected(3, 2.5),
            *(events.NodesAsked(now) for now in (3, 4)),
        ],
    ],
    ids=["often within two seconds", "twice", "a thread that always asks", "more have come"],
)
def test_status_says_of_no_other_app_that_it_waits(queries):
    """One that asks often and then sends, that works long, or whose own thread keeps a list of the nodes."""
    machine = machine_of(2)
    machine.handle(events.RosterChanged(tuple(events.RosterEntry(n, f"edge-{n:02}") for n in (1, 2, 3)), 0))
    reports = only(machine.handle(*queries), instructions.ReportRound)
    assert all(not report.reason for report in reports)


# -- Protocol errors ----------------------------------------------------------------------------


@pytest.mark.parametrize(
    "fact",
    [
        events.LinkLost(9, 1),
        push("b", ("m", 2)),
        push("other", ("a", 2)),
    ],
)
def test_what_cannot_be_is_a_protocol_error(fact):
    """A driver's mistake is loud."""
    machine = machine_of(2)
    machine.handle(push("b", ("a", 1)))
    with pytest.raises(transitions.LocalProtocolError):
        machine.handle(fact)


def test_push_before_the_start_is_a_protocol_error():
    """No app runs before StartApp."""
    with pytest.raises(transitions.LocalProtocolError, match="training demo/hospitals is Gathering"):
        rounds.RoundMachine("demo/hospitals", RULES, 0).handle(push("b", ("a", 1)))


# -- Laws ---------------------------------------------------------------------------------------

VERDICTS = st.sampled_from([OK, OK, OK, BAD, events.Errored(2, "raised")])


def outcome_of(output):
    """Return what an app learns: outcomes by message, lists by batch, and whether the training failed."""
    return (
        {settled.message_id: settled.outcome for settled in only(output, instructions.SettleMessage)},
        only(output, instructions.CloseBatch),
        bool(only(output, instructions.FailTraining)),
    )


@st.composite
def a_round(draw):
    """Draw the replies of a batch to six nodes, some of them silent, and a shuffle of them."""
    verdicts = {node: draw(VERDICTS) for node in range(1, 7) if draw(st.integers(0, 4))}
    replies = [reply(f"m{node}", node, verdict) for node, verdict in verdicts.items()]
    return (
        replies,
        draw(st.permutations(replies)),
        draw(st.integers(1, 6)),
        draw(st.sampled_from(list(events.Kind))),
    )


@settings(max_examples=150, deadline=None)
@given(a_round(), st.booleans())
def test_order_of_arrival_decides_nothing(case, waits):
    """Outcomes and lists are the same for every order of arrival; so is whether the training fails."""
    replies, shuffled, quorum, kind = case
    results = []
    for order in (replies, shuffled):
        machine = machine_of(6, dataclasses.replace(RULES, quorum=quorum))
        output = machine.handle(push("b", *((f"m{n}", n) for n in range(1, 7)), kind=kind, waits=waits))
        results.append(outcome_of(output + machine.handle(*order) + machine.handle(events.TimePassed(200))))
    (first, first_lists, failed), (second, second_lists, failed_too) = results
    assert failed == failed_too
    assert first_lists == second_lists
    if not failed:
        assert first == second


@settings(max_examples=150, deadline=None)
@given(a_round(), st.data())
def test_duplicates_and_foreign_replies_change_nothing(case, data):
    """A repeated, foreign or unknown reply is discarded and confirmed, and nothing else comes of it."""
    replies, _, quorum, kind = case
    outcomes = []
    for noisy in (False, True):
        machine = machine_of(6, dataclasses.replace(RULES, quorum=quorum))
        output = machine.handle(push("b", *((f"m{n}", n) for n in range(1, 7)), kind=kind))
        for position, event in enumerate(replies):
            output += machine.handle(event)
            if noisy:
                old = data.draw(st.sampled_from(replies[: position + 1]))
                noise = data.draw(
                    st.sampled_from(
                        [
                            old,
                            dataclasses.replace(old, verdict=BAD),
                            reply("unknown", 1),
                            reply(event.message_id, 77),
                        ]
                    )
                )
                assert {type(i) for i in machine.handle(noise)} == {
                    instructions.DiscardReply,
                    instructions.ConfirmReply,
                }
        outcomes.append(outcome_of(output + machine.handle(events.TimePassed(200))))
    assert outcomes[0] == outcomes[1]


FACTS = st.one_of(
    st.tuples(st.just("reply"), st.integers(1, 4), VERDICTS),
    st.tuples(st.just("lost"), st.integers(1, 4), st.none()),
    st.tuples(st.just("back"), st.integers(1, 4), st.none()),
    st.tuples(st.just("removed"), st.integers(1, 4), st.none()),
    st.tuples(st.just("push"), st.integers(1, 4), st.sampled_from(list(events.Kind))),
    st.tuples(st.just("wait"), st.integers(1, 60), st.none()),
    st.tuples(st.just("ask"), st.just(0), st.none()),
    st.tuples(st.just("comes"), st.integers(1, 4), st.booleans()),
    st.tuples(st.just("old"), st.integers(0, 30), VERDICTS),
)


@settings(max_examples=300, deadline=None)
@given(
    st.lists(FACTS, max_size=40),
    st.sampled_from(list(training.LateReplies)),
    st.booleans(),
    st.sampled_from([Fraction(0), Fraction(1, 3), Fraction(1)]),
    st.sampled_from([None, 0, 7]),
)
def test_every_message_has_one_outcome_and_every_reply_is_confirmed(
    script, late_replies, waits, over_provision, grace
):
    """Each message and each batch ends exactly once, and each reply is confirmed exactly once."""
    rules = dataclasses.replace(RULES, quorum=1, late_replies=late_replies)
    rules = dataclasses.replace(rules, over_provision_fraction=over_provision, grace_seconds=grace)
    machine = machine_of(4, rules)
    links = dict.fromkeys(range(1, 5), True)
    now, sent, output, replies, pushed = 1.0, [], [], 0, 0
    for action, number, detail in script:
        now += 0.5
        fact: events.Event
        if action == "push":
            ids = [(f"m{len(sent) + i}", node) for i, node in enumerate(range(1, number + 1))]
            fact = push(f"b{pushed}", *ids, kind=detail, waits=waits, now=now, ttl=45)
            sent += ids
            pushed += 1
        elif action in ("reply", "old"):
            mine = (
                [m for m, node in sent if node == number]
                if action == "reply"
                else [m for m, _ in sent][number:]
            )
            if not mine:
                continue
            message_id = mine[-1] if action == "reply" else mine[0]
            fact = reply(message_id, dict(sent)[message_id], detail, now)
            replies += 1
        elif action == "lost":
            if not links[number]:
                continue
            links[number] = False
            fact = events.LinkLost(number, now)
        elif action == "back":
            links[number] = True
            fact = events.NodeConnected(number, now)
        elif action == "removed":
            links[number] = False
            fact = events.NodeRemoved(number, "ClusterLeft", "left", now)
        elif action == "comes":
            fact = roster(*range(1, 5), now=now, coming=number if detail else None)
        elif action == "wait":
            now += number
            fact = events.TimePassed(now)
        else:
            fact = events.NodesAsked(now)
        output += machine.handle(fact)
    output += machine.handle(events.TimePassed(now + 1000))
    settled = [settled.message_id for settled in only(output, instructions.SettleMessage)]
    missing = [m for closed in only(output, instructions.CloseBatch) for m in closed.missing]
    listed = [m for closed in only(output, instructions.CloseBatch) for m in closed.message_ids]
    assert len(settled) == len(set(settled))
    assert not set(settled) & set(missing)
    closed = [
        e.batch_id for e in output if isinstance(e, instructions.CloseBatch | instructions.AbandonBatch)
    ]
    assert sorted(closed) == sorted(f"b{i}" for i in range(pushed))
    assert set(listed) <= set(settled)
    if machine.state is transitions.Run.RUNNING:
        assert sorted(settled + missing) == sorted(m for m, _ in sent)
        assert sorted(settled) == sorted(listed)
    assert len(only(output, instructions.ConfirmReply)) == replies
    used = [
        e.outcome.message_id
        for e in only(output, instructions.SettleMessage)
        if isinstance(e.outcome, instructions.Reply)
    ]
    assert len(used) == len(set(used)), "an update counts once"


def test_a_thousand_rounds_are_forgotten(monkeypatch):
    """The machine remembers a bounded number of messages; a very old duplicate is unknown."""
    monkeypatch.setattr(batches, "_REMEMBERED_MESSAGES", 6)
    machine = machine_of(2)
    for number in range(20):
        ids = [(f"m{number}-{node}", node) for node in (1, 2)]
        machine.handle(push(f"b{number}", *ids), *(reply(m, n) for m, n in ids))
    output = machine.handle(reply("m0-1", 1), reply("m19-1", 1))
    assert [discarded.why for discarded in only(output, instructions.DiscardReply)] == [
        "UnknownMessage",
        "Duplicate",
    ]


@pytest.mark.parametrize(
    ("agent_lost_at", "closes_at"),
    [
        pytest.param({0: True}, 16, id="lost before the app resumes"),
        pytest.param({0: False, 30: True}, 45, id="lost later"),
        pytest.param({0: True, 5: False}, 61, id="back in time to start a client"),
        pytest.param({0: False, 55: True}, 61, id="a loss adds no time"),
    ],
)
def test_after_a_restart_a_site_without_its_agent_gets_no_time_to_start(agent_lost_at, closes_at):
    rules = dataclasses.replace(RULES, quorum=1, start_deadline_seconds=60)
    machine = rounds.RoundMachine("demo/hospitals", rules, 0, resumes_in=2)
    kiel, riga = events.RosterEntry(1, "kiel"), events.RosterEntry(2, "riga")
    first_roster, *later_rosters = (
        events.RosterChanged((kiel, dataclasses.replace(riga, agent_lost=is_lost)), now)
        for now, is_lost in agent_lost_at.items()
    )
    waiting = machine.handle(
        first_roster,
        events.Resumed((kiel, riga), 2, 1),
        push("batch", ("a", 1), ("b", 2)),
        events.NodeConnected(1, 1),
        reply("a", 1),
        *later_rosters,
        events.TimePassed(closes_at - 0.5),
    )
    assert not only(waiting, instructions.CloseBatch)
    assert only(machine.handle(events.TimePassed(closes_at)), instructions.CloseBatch)
    machine.handle(events.NodeConnected(2, 70), events.NodesAsked(70))
    assert machine.nodes() == (1, 2), "the site may still come back"


def test_a_long_evaluation_on_the_server_is_no_wait_for_clusters():
    """The older API's thread asks for the nodes meanwhile, and its strategy three times afterwards."""
    machine = machine_of(2)
    meanwhile = [events.NodesAsked(now, aside=True) for now in range(5, 500, 5)]
    output = machine.handle(*meanwhile, *[events.NodesAsked(500)] * 3)
    assert not only(output, instructions.FailTraining)
    assert only(machine.handle(events.NodesAsked(600)), instructions.FailTraining)
