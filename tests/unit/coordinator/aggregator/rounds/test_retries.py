"""A passing error of a ClientApp ends no training, and a settled message stays settled."""

from __future__ import annotations

import dataclasses
import random

import pytest

from coordinator.aggregator.rounds import events, instructions, retries
from coordinator.aggregator.rounds import machine as rounds
from federation.api import training
from federation.api.owner_rules import release
from tests.fakes.round_machines import RULES, machine_of, only, push, reply

RETRYING = dataclasses.replace(RULES, maximum_retries=3)
NEXT_ROUND = dataclasses.replace(RULES, late_replies=training.LateReplies.NEXT_ROUND)
RAISED = events.Errored(2, "OSError")
OLDER_API = {"checked": False, "sender": events.Sender.OLDER_API, "round": 2}


def after_round_1(count: int, rules: events.RoundRules = RETRYING) -> rounds.RoundMachine:
    machine, nodes = machine_of(count, rules), range(1, count + 1)
    machine.handle(push("b1", *((f"first{node}", node) for node in nodes)))
    machine.handle(*(reply(f"first{node}", node) for node in nodes))
    return machine


def in_round_2(count: int, rules: events.RoundRules = RETRYING, **fields: object) -> rounds.RoundMachine:
    """Return a machine whose nodes have trained once, and have got the messages `m1`, `m2` and so on."""
    machine, nodes = after_round_1(count, rules), range(1, count + 1)
    machine.handle(push("b2", *((f"m{node}", node) for node in nodes), now=2, **fields))
    return machine


def test_a_needed_cluster_is_asked_again_after_a_delay() -> None:
    machine = in_round_2(2)
    output = machine.handle(reply("m1", 1), reply("m2", 2, RAISED, now=10))

    confirmed, renewed = instructions.ConfirmReply("m2", 2), instructions.RenewMessage("m2", 2)
    assert output.index(confirmed) < output.index(renewed), "the old attempt is confirmed"
    assert instructions.DiscardReply("m2", 2, instructions.WhyDiscarded.TRIED_AGAIN) in output
    report = only(output, instructions.ReportCluster)[-1]
    assert (report.reason, report.message) == ("ClientAppFailed", "error 2: OSError")
    assert (report.state, report.next_step) == ("Training", "retry 1 of 3 in 1 s")
    assert not only(output + machine.handle(events.TimePassed(10.9)), instructions.SendMessage)
    assert instructions.SendMessage("m2", 2) in machine.handle(events.TimePassed(11))
    assert instructions.CloseBatch("b2", ("m1", "m2")) in machine.handle(reply("m2", 2, now=12))


def test_the_delays_double_until_the_limit_ends_the_training() -> None:
    machine = in_round_2(2)
    for now, due_at in ((10, 11), (20, 22), (30, 34)):
        assert instructions.WakeAt(due_at) in machine.handle(reply("m2", 2, RAISED, now=now))
    (failed,) = only(machine.handle(reply("m2", 2, RAISED, now=40)), instructions.FailTraining)
    assert failed.reason == "ClientAppFailed"
    assert retries.delay_seconds(20) == 60


def test_an_attempt_waits_for_a_lost_link() -> None:
    machine = in_round_2(2)
    machine.handle(reply("m2", 2, RAISED, now=10), events.LinkLost(2, 10))
    assert not only(machine.handle(events.TimePassed(12)), instructions.SendMessage)
    assert instructions.SendMessage("m2", 2) in machine.handle(events.NodeConnected(2, 13))


@pytest.mark.parametrize("resumes_in", [None, 1, 2])
def test_a_fault_in_the_first_round_fails_at_once(resumes_in: int | None) -> None:
    machine = machine_of(2, RETRYING)
    if resumes_in is not None:
        members = (events.RosterEntry(1, "edge-01"), events.RosterEntry(2, "edge-02"))
        machine = rounds.RoundMachine("demo/hospitals", RETRYING, 0, resumes_in=resumes_in)
        machine.handle(events.RosterChanged(members, 0), events.Resumed(members, resumes_in, 0))
    output = machine.handle(push("b", ("a", 1), ("b", 2)), reply("b", 2, RAISED))
    assert bool(only(output, instructions.FailTraining)) == (resumes_in != 2)


def test_the_strategy_gets_the_errors_that_the_round_can_bear() -> None:
    machine = in_round_2(3)
    settled = instructions.SettleMessage("m1", instructions.Error(2, "OSError"))
    assert settled in machine.handle(reply("m1", 1, RAISED))
    assert only(machine.handle(reply("m2", 2), reply("m3", 3)), instructions.CloseBatch)


@pytest.mark.parametrize("is_older_api", [False, True])
@pytest.mark.parametrize(
    ("errors", "counted"),
    [
        ((1, 1, 0, 0), {3, 4}),
        ((1, 9, 9, 0), {1, 4}),
        ((1, 1, 1, 1), {1, 2, 3, 4}),
        ((1, 2, 2, 0), {1, 4}),
        ((1, 2, 2, 9), {1, 2, 3}),
        ((1, 9, 9, 9), None),
    ],
)
def test_the_order_of_errors_decides_nothing(
    errors: tuple[int, ...], counted: set[int] | None, is_older_api: bool
) -> None:
    """errors: how often each node fails. The quorum is 2."""
    nodes = range(1, 5)
    for seed in range(30):
        machine, order, left = machine_of(4, RETRYING), random.Random(seed), dict(enumerate(errors, 1))
        machine.handle(push("b1", *((f"first{node}", node) for node in nodes)))
        machine.handle(*(reply(f"first{node}", node) for node in nodes))
        if is_older_api:
            output = machine.handle(*(push(f"of{node}", (f"m{node}", node), **OLDER_API) for node in nodes))
        else:
            output = machine.handle(push("b2", *((f"m{node}", node) for node in nodes)))
        asked, now = list(nodes), 2
        while asked:
            node, now = asked.pop(order.randrange(len(asked))), now + 5
            verdict = RAISED if left[node] else events.Accepted(1)
            left[node] -= 1
            step = machine.handle(reply(f"m{node}", node, verdict, now=now), events.TimePassed(now + 5))
            asked += [sent.node for sent in only(step, instructions.SendMessage)]
            output += step

        results = {
            settled.message_id: settled.outcome for settled in only(output, instructions.SettleMessage)
        }
        replied = {node for node in nodes if isinstance(results.get(f"m{node}"), instructions.Reply)}
        if counted is None and not is_older_api:
            assert only(output, instructions.FailTraining)
        else:
            assert replied == (counted or {1})
            assert len(only(output, instructions.CloseBatch)) == (4 if is_older_api else 1)


def test_an_error_is_tried_again_when_another_cluster_is_lost() -> None:
    machine = in_round_2(3)
    machine.handle(reply("m1", 1, RAISED), reply("m3", 3), events.LinkLost(2, 3))
    assert instructions.RenewMessage("m1", 1) in machine.handle(events.TimePassed(60))
    assert only(machine.handle(reply("m1", 1, now=62)), instructions.CloseBatch)


def test_an_older_app_with_one_thread_gets_its_error() -> None:
    machine = machine_of(3, RETRYING)
    machine.handle(push("b1", *((f"first{node}", node) for node in (1, 2, 3))))
    machine.handle(*(reply(f"first{node}", node) for node in (1, 2, 3)))
    machine.handle(push("b2", ("m1", 1), checked=False, sender=events.Sender.OLDER_API, round=2))
    assert not only(machine.handle(reply("m1", 1, RAISED, now=5)), instructions.CloseBatch)
    assert only(machine.handle(events.TimePassed(6)), instructions.CloseBatch)


@pytest.mark.parametrize(
    "fields", [{"kind": events.Kind.EVALUATE}, {"waits": False}, {"sender": events.Sender.OWN_LOOP}]
)
def test_an_error_that_ends_nothing_is_not_tried_again(fields: dict[str, object]) -> None:
    machine = in_round_2(1, dataclasses.replace(RETRYING, quorum=1), **fields)
    assert only(machine.handle(reply("m1", 1, RAISED)), instructions.SettleMessage)


@pytest.mark.parametrize("is_tried", [True, False])
def test_a_gates_refusal_is_final(is_tried: bool) -> None:
    stopped = events.Errored(release.STOPPED_CODE, "the gate stopped the reply", is_withheld=is_tried)
    output = in_round_2(2).handle(reply("m2", 2, stopped))
    assert bool(only(output, instructions.RenewMessage)) == is_tried


def test_the_older_api_counts_all_batches_of_its_round() -> None:
    """The first error comes before the other threads have sent."""
    machine = machine_of(3, RETRYING)

    def ask(
        number: int, node: int, verdict: events.Verdict, **fields: object
    ) -> list[instructions.Instruction]:
        name, older = f"r{number}n{node}{fields}", {"checked": False, "sender": events.Sender.OLDER_API}
        return machine.handle(
            push(name, (name, node), round=number, **older, **fields), reply(name, node, verdict)
        )

    for node in (1, 2, 3):
        ask(1, node, events.Accepted(1))
    assert not only(ask(2, 1, RAISED), instructions.RenewMessage)
    assert not only(ask(2, 3, RAISED, kind=events.Kind.EVALUATE), instructions.RenewMessage)
    assert only(ask(2, 2, RAISED), instructions.RenewMessage)


@pytest.mark.parametrize(
    ("deadline_seconds", "late_replies", "hang_seconds"),
    [(None, "Discard", 0), (600, "Discard", 1200), (2, "Discard", 12), (600, "NextRound", 6000)],
)
def test_how_long_an_app_may_work(
    deadline_seconds: float | None, late_replies: str, hang_seconds: float
) -> None:
    rules = events.RoundRules(
        deadline_seconds=deadline_seconds, late_replies=training.LateReplies(late_replies)
    )
    assert retries.hang_seconds(rules) == hang_seconds


def test_a_client_is_told_of_expired_messages() -> None:
    """It would hold their models. The result is recorded first, because it will not answer."""
    machine = machine_of(2)
    machine.handle(push("b", ("a", 1), waits=False, ttl=5))
    output = machine.handle(events.TimePassed(6))
    (kept,) = only(output, instructions.KeepError)
    assert output.index(kept) < output.index(instructions.WithdrawMessage("a", 1))
    machine.handle(push("e", ("c", 1), ("d", 2), kind=events.Kind.EVALUATE, now=6, ttl=5), reply("d", 2))
    assert only(machine.handle(events.TimePassed(11)), instructions.WithdrawMessage) == [
        instructions.WithdrawMessage("c", 1)
    ]


@pytest.mark.parametrize("comes_in_the_round", [False, True])
@pytest.mark.parametrize(
    ("message_type", "first_round", "counts"),
    [("train", 1, True), ("train.tune", 1, False), ("train", 2, False)],
)
def test_a_late_reply_counts_only_for_its_action_and_start(
    message_type: str, first_round: int, counts: bool, comes_in_the_round: bool
) -> None:
    def batch(number: int, message_type: str, first_round: int, now: float) -> events.BatchPushed:
        messages = tuple(events.Outgoing(f"r{number}n{node}", node, None, message_type) for node in (1, 2, 3))
        return events.BatchPushed(
            f"b{number}", events.Kind.TRAIN, messages, None, True, now, first_round=first_round
        )

    machine = machine_of(3, NEXT_ROUND)
    machine.handle(batch(1, "train", 1, 1), reply("r1n1", 1), reply("r1n2", 2), events.TimePassed(101))
    later = [reply("r1n3", 3, now=102), batch(2, message_type, first_round, 102)]

    output = machine.handle(*(reversed(later) if comes_in_the_round else later))

    assert (instructions.SettleMessage("r2n3", instructions.Reply("r1n3", 10)) in output) == counts
    assert counts or only(output, instructions.DropKeptReply | instructions.DiscardReply)


def test_the_only_cluster_of_the_older_api_is_asked_again() -> None:
    machine = in_round_2(1, dataclasses.replace(RETRYING, quorum=1), **OLDER_API)
    assert instructions.RenewMessage("m1", 1) in machine.handle(reply("m1", 1, RAISED))


def test_the_only_cluster_of_a_strategy_is_asked_again() -> None:
    machine = in_round_2(1, dataclasses.replace(RETRYING, quorum=1))
    assert instructions.RenewMessage("m1", 1) in machine.handle(reply("m1", 1, RAISED))


def push_from_threads(*nodes: int) -> list[events.BatchPushed]:
    return [push(f"of{node}", (f"m{node}", node), **OLDER_API) for node in nodes]


def test_a_round_that_samples_fewer_clusters_counts_only_those() -> None:
    machine = after_round_1(4)
    machine.handle(push("b2", ("m1", 1), ("m2", 2)))
    assert instructions.RenewMessage("m1", 1) in machine.handle(reply("m1", 1, RAISED))


@pytest.mark.parametrize("others", [(4, 5), (4, 5, 6)], ids=["tried again", "settled"])
def test_an_error_in_another_batch_of_the_round_does_not_count(others: tuple[int, ...]) -> None:
    machine = after_round_1(6)
    for nodes in (others, (1, 2, 3)):
        machine.handle(push(f"to{nodes}", *((f"m{node}", node) for node in nodes), round=2))
    machine.handle(reply("m4", 4, RAISED))
    assert not only(machine.handle(reply("m1", 1, RAISED)), instructions.RenewMessage)


def test_a_strategy_waits_for_no_further_threads() -> None:
    machine = after_round_1(4)
    machine.handle(push("b2", ("m1", 1), ("m2", 2), ("m3", 3)))
    machine.handle(reply("m1", 1, RAISED), reply("m2", 2, RAISED), events.TimePassed(5))
    output = machine.handle(reply("m1", 1, RAISED, now=5), reply("m2", 2, now=5), reply("m3", 3, now=5))
    assert only(output, instructions.CloseBatch)


def test_a_thread_gets_its_error_as_soon_as_the_quorum_has_replied() -> None:
    machine = after_round_1(4)
    machine.handle(*push_from_threads(1, 2, 3, 4), reply("m2", 2), reply("m3", 3))
    assert only(machine.handle(reply("m1", 1, RAISED)), instructions.CloseBatch)


def test_a_thread_gets_its_error_as_soon_as_all_have_replied() -> None:
    machine = after_round_1(3)
    machine.handle(*push_from_threads(1, 2, 3), reply("m1", 1, RAISED), reply("m2", 2, RAISED))
    machine.handle(events.TimePassed(5), reply("m2", 2, now=5), reply("m3", 3, now=5))
    assert only(machine.handle(reply("m1", 1, RAISED, now=5)), instructions.CloseBatch)


def test_a_thread_gets_its_error_at_its_own_timeout() -> None:
    machine = after_round_1(3)
    machine.handle(push("of1", ("m1", 1), timeout=10, **OLDER_API), *push_from_threads(2, 3))
    assert not only(machine.handle(reply("m1", 1, RAISED)), instructions.CloseBatch)
    assert only(machine.handle(events.TimePassed(12)), instructions.CloseBatch)
