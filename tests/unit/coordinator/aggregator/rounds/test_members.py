"""Without dropouts, every member answers every message, as docs/guide/configure-training.md states."""

import dataclasses

import pytest

from coordinator.aggregator.rounds import events, instructions, round_rules
from coordinator.aggregator.rounds import machine as rounds
from federation.api.owner_rules import release
from tests.fakes import round_machines, specs
from tests.fakes.round_machines import only, push, reply

RULES = dataclasses.replace(round_machines.RULES, needs_members=True, start_deadline_seconds=50)
ERROR = events.Errored(2, "OSError")
ALL = (("a", 1), ("b", 2), ("c", 3))
KINDS = list(events.Kind)


def start(rules: events.RoundRules = RULES) -> rounds.RoundMachine:
    machine = round_machines.machine_of(3, rules)
    machine.handle(events.NodesAsked(0, False))
    return machine


def roster(*nodes: int, now: float = 1, **fields) -> events.RosterChanged:
    return events.RosterChanged(tuple(events.RosterEntry(n, f"edge-{n:02}", **fields) for n in nodes), now)


def read_end(output: list) -> str:
    """Return `closed`, the reason of a failure, or nothing for a batch that is still open."""
    failures = [failure.reason for failure in only(output, instructions.FailTraining)]
    (end,) = [*failures, *("closed" for _ in only(output, instructions.CloseBatch))] or [""]
    return end


@pytest.mark.parametrize(
    ("spec", "needs_members"),
    [
        ({}, True),
        ({"round": {"deadlineSeconds": 5, "overProvisionFraction": "0", "lateReplies": "Discard"}}, True),
        ({"round": {"minimumFraction": "0"}}, False),
        ({"round": {"graceSeconds": 0}}, False),
        ({"round": {"overProvisionFraction": "0.3"}}, False),
        ({"round": {"lateReplies": "NextRound"}}, False),
        ({"strategy": {"name": "FedBuff", "rounds": 3}}, False),
    ],
)
def test_only_the_manifest_allows_dropouts(spec: dict, needs_members: bool) -> None:
    assert round_rules.of_spec(specs.spec(**spec)).needs_members == needs_members


@pytest.mark.promise("Unless its manifest allows dropouts, a training never goes on without a member")
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        (reply("c", 3, ERROR), "ClientAppFailed"),
        (events.TimePassed(200), "DeadlineExceeded"),
        (events.NodeRemoved(3, "ClientCrashed", "", 2), "QuorumLost"),
    ],
    ids=["error", "late", "gone"],
)
def test_a_missing_reply_ends_the_training(kind: events.Kind, fault, reason: str) -> None:
    output = start().handle(push("1", *ALL, kind=kind), reply("a", 1), reply("b", 2), fault)
    assert read_end(output) == reason
    (failure,) = only(output, instructions.FailTraining)
    assert "Missing: edge-03" in failure.message


@pytest.mark.parametrize("sender", [events.Sender.OWN_LOOP, events.Sender.OLDER_API])
def test_a_single_message_needs_its_reply_too(sender: events.Sender) -> None:
    output = start().handle(push("1", ("c", 3), checked=False, sender=sender), reply("c", 3, ERROR))
    assert read_end(output) == "ClientAppFailed"


@pytest.mark.parametrize("end", [events.StorageChanged(3, False, 1000), events.NodeConnected(3, 1000)])
def test_no_deadline_counts_the_wait_for_room_on_a_disk(end: events.Event) -> None:
    machine = start()
    output = machine.handle(push("1", *ALL), reply("a", 1), reply("b", 2), events.StorageChanged(3, True, 2))
    assert only(output, instructions.ReportCluster)[-1].reason == "StorageFull"
    assert read_end(machine.handle(events.TimePassed(1000), end)) == ""
    assert read_end(machine.handle(events.TimePassed(999 + RULES.deadline_seconds))) == ""
    assert read_end(machine.handle(events.TimePassed(1001 + RULES.deadline_seconds))) == "DeadlineExceeded"


def test_an_update_that_the_strategy_excludes_is_missing() -> None:
    output = start().handle(events.RepliesCollected(1, 2, ((3, "it has other records"),), 1))
    assert read_end(output) == "QuorumLost" and not only(output, instructions.AcceptRound)


def test_a_lost_member_stays_in_the_list_until_the_roster_omits_it() -> None:
    machine = start()
    machine.handle(push("1", ("a", 1), checked=False), reply("a", 1), events.LinkLost(3, 2))
    machine.handle(events.NodesAsked(50, False))
    assert machine.nodes() == (1, 2, 3)
    machine.handle(push("2", ("b", 2), checked=False, now=51), reply("b", 2, now=51), roster(1, 2, now=52))
    machine.handle(events.NodesAsked(53, False))
    assert machine.nodes() == (1, 2)


def test_a_node_that_the_app_has_never_seen_is_no_member() -> None:
    machine = round_machines.machine_of(2, RULES)
    machine.handle(events.NodesAsked(0, False), roster(1, 2, 3), events.NodeConnected(3, 1))
    machine.handle(events.LinkLost(3, 2), events.NodesAsked(50, False))
    assert machine.nodes() == (1, 2)


def test_a_restarted_aggregator_needs_its_members_before_it_has_a_roster() -> None:
    machine = rounds.RoundMachine("demo/hospitals", RULES, 0, resumes_in=2)
    machine.handle(events.Resumed(roster(1, 2, 3).roster, 2, 0))
    output = machine.handle(push("1", *ALL), reply("a", 1), reply("b", 2), reply("c", 3, ERROR))
    assert read_end(output) == "ClientAppFailed"


def test_a_restarted_aggregator_remembers_a_member_that_is_away() -> None:
    machine = rounds.RoundMachine("demo/hospitals", RULES, 0, resumes_in=2)
    away = events.RosterEntry(3, "edge-03", expected=False, reason="LinkLost")
    machine.handle(events.RosterChanged((*roster(1, 2).roster, away), 0))
    machine.handle(events.Resumed(roster(1, 2, 3).roster, 2, 0), events.NodesAsked(1, False))
    assert machine.nodes() == (1, 2, 3)


@pytest.mark.parametrize("edit", [roster(1, 2, now=3), events.RulesChanged(round_machines.RULES, 3)])
def test_an_edit_lets_the_open_round_go_on(edit) -> None:
    machine = start()
    machine.handle(push("1", *ALL), reply("a", 1), reply("c", 3, ERROR))
    assert read_end(machine.handle(edit, reply("b", 2, now=4))) == "closed"


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(
    "error",
    [
        events.Errored(2, "any text", lacks_evaluation=True),
        events.Errored(release.STOPPED_CODE, "the gate stopped the reply"),
    ],
)
def test_only_an_evaluation_may_be_unimplemented_or_withheld(kind: events.Kind, error) -> None:
    output = start().handle(push("1", *ALL, kind=kind), reply("a", 1), reply("b", 2), reply("c", 3, error))
    assert (read_end(output) == "closed") == (kind is events.Kind.EVALUATE)


@pytest.mark.parametrize("kind", KINDS)
def test_an_error_is_retried_before_it_ends_the_training(kind: events.Kind) -> None:
    machine = start(dataclasses.replace(RULES, maximum_retries=1))
    machine.handle(push("1", *ALL), *(reply(*pair) for pair in ALL))
    output = machine.handle(push("2", ("d", 1), ("e", 3), kind=kind), reply("d", 1), reply("e", 3, ERROR))
    assert only(output, instructions.RenewMessage) and not read_end(output)
    assert read_end(machine.handle(reply("e", 3, ERROR, now=9))) == "ClientAppFailed"


@pytest.mark.parametrize(
    ("kind", "number", "is_retried"),
    [
        (events.Kind.TRAIN, 1, False),
        (events.Kind.QUERY, 1, False),
        (events.Kind.EVALUATE, 1, True),
        (events.Kind.TRAIN, 2, True),
    ],
)
def test_a_member_that_has_not_trained_gets_no_retry_before_its_first_update(
    kind, number, is_retried
) -> None:
    machine = start(dataclasses.replace(RULES, maximum_retries=1))
    output = machine.handle(push("1", *ALL, kind=kind, round=number), reply("c", 3, ERROR))
    assert bool(only(output, instructions.RenewMessage)) == is_retried


def test_a_manifest_without_a_fraction_asks_for_no_spare_clusters() -> None:
    rules = round_rules.of_spec(specs.spec(round={"graceSeconds": 5}))
    assert (rules.minimum_fraction, rules.over_provision_fraction) == (0, 0)


def test_another_app_that_pulls_its_replies_needs_them_all() -> None:
    output = start().handle(push("1", *ALL, waits=False), reply("a", 1), reply("b", 2), reply("c", 3, ERROR))
    assert read_end(output) == "ClientAppFailed"


def test_an_error_that_the_app_pulls_is_not_retried() -> None:
    machine = start(dataclasses.replace(RULES, maximum_retries=1))
    output = machine.handle(push("1", *ALL, waits=False, round=2), reply("c", 3, ERROR))
    assert not only(output, instructions.RenewMessage)


def test_the_app_explains_a_query_that_every_gate_refuses() -> None:
    refusals = (reply(*pair, events.Errored(release.STOPPED_CODE, "no queries")) for pair in ALL)
    assert read_end(start().handle(push("1", *ALL, kind=events.Kind.QUERY), *refusals)) == "closed"


def test_a_query_in_which_every_app_fails_ends_the_training() -> None:
    errors = (reply(*pair, ERROR) for pair in ALL)
    assert read_end(start().handle(push("1", *ALL, kind=events.Kind.QUERY), *errors)) == "ClientAppFailed"


def test_fedbuff_goes_on_without_a_node() -> None:
    machine = start()
    machine.handle(push("1", ("a", 1), waits=False, is_of_fedbuff=True), reply("a", 1), events.LinkLost(3, 2))
    output = machine.handle(events.NodesAsked(50, False))
    assert not read_end(output)
    machine.handle(
        push("2", ("b", 2), waits=False, now=51), reply("b", 2, now=51), events.NodesAsked(52, False)
    )
    assert machine.nodes() == (1, 2)


@pytest.mark.parametrize(
    ("reason", "starts_at"), [("", 50), ("WaitingForQuota", 5), ("FetchingPackages", None)]
)
def test_the_first_round_waits_for_every_cluster_that_needs_no_quota(reason: str, starts_at) -> None:
    machine = rounds.RoundMachine("demo/hospitals", RULES, 0)
    entries = (*roster(1, 2).roster, events.RosterEntry(3, "edge-03", reason=reason))
    machine.handle(events.RosterChanged(entries, 0), events.NodeConnected(1, 0), events.NodeConnected(2, 0))
    starts = (now for now in range(500) if instructions.StartApp() in machine.handle(events.TimePassed(now)))
    assert next(starts, None) == starts_at


def test_an_error_in_a_step_of_secure_aggregation_is_left_to_its_round() -> None:
    step = push("1", *ALL, kind=events.Kind.QUERY, sender=events.Sender.MASKS)
    assert read_end(start().handle(step, reply("a", 1), reply("b", 2), reply("c", 3, ERROR))) == "closed"


def test_an_update_that_a_gate_stops_is_missing_even_if_it_is_the_only_one() -> None:
    single = push("1", ("c", 3), checked=False, sender=events.Sender.OWN_LOOP)
    output = start().handle(single, reply("c", 3, events.Errored(release.STOPPED_CODE, "no budget")))
    assert read_end(output) == "ReplyStopped"


def test_a_refused_update_gets_the_remedy_of_its_check() -> None:
    refused = reply("c", 3, events.Refused(reason="NotFinite", message="it has NaN"))
    output = start().handle(push("1", *ALL), reply("a", 1), reply("b", 2), refused)
    (failure,) = only(output, instructions.FailTraining)
    assert "learning rate" in failure.remedy and "minimumFraction" not in failure.remedy


@pytest.mark.parametrize(
    ("timeout", "reason", "step"),
    [(8, "AppTimeoutExceeded", "timeout that the ServerApp"), (3600, "DeadlineExceeded", "deadlineSeconds")],
)
def test_the_advice_names_the_limit_that_has_ended_the_round(timeout: int, reason: str, step: str) -> None:
    batch = dataclasses.replace(push("1", *ALL), timeout_seconds=timeout)
    late = events.TimePassed(min(timeout, RULES.deadline_seconds) + 1)
    (failure,) = only(start().handle(batch, reply("a", 1), reply("b", 2), late), instructions.FailTraining)
    assert failure.reason == reason and step in failure.remedy


STOPPED = events.Errored(release.STOPPED_CODE, "the gate stopped the reply", is_withheld=True)


def stopped(message_id: str, node: int, now: float = 2) -> events.ReplyArrived:
    """Return the error of a gate whose rule sets no minimumExamples."""
    return events.ReplyArrived(message_id, node, STOPPED, now, may_be_too_small=False)


@pytest.mark.parametrize("place", range(3))
@pytest.mark.parametrize("is_one_batch", [True, False], ids=["strategy", "older API"])
def test_a_stopped_evaluation_is_missing_if_another_edge_answers(place: int, is_one_batch: bool) -> None:
    groups = [ALL] if is_one_batch else [[pair] for pair in ALL]
    batches = [push(group[0][0], *group, kind=events.Kind.EVALUATE) for group in groups]
    replies = [reply("a", 1), reply("b", 2)]
    replies.insert(place, stopped("c", 3))
    (failure,) = only(start().handle(*batches, *replies), instructions.FailTraining)
    assert "edge-03 (stopped at the gate)" in failure.message


def test_an_evaluation_that_every_gate_stops_is_neither_retried_nor_missing() -> None:
    machine = start(dataclasses.replace(RULES, maximum_retries=1))
    output = machine.handle(push("1", *ALL, kind=events.Kind.EVALUATE), *(stopped(*pair) for pair in ALL))
    assert read_end(output) == "closed" and not only(output, instructions.RenewMessage)


@pytest.mark.parametrize("place", range(3))
def test_a_stopped_evaluation_gets_the_retries_of_an_error(place: int) -> None:
    machine = start(dataclasses.replace(RULES, maximum_retries=1))
    replies = [reply("a", 1), reply("b", 2)]
    replies.insert(place, stopped("c", 3))
    output = machine.handle(push("1", *ALL, kind=events.Kind.EVALUATE), *replies)
    assert len(only(output, instructions.RenewMessage)) == 1 and not read_end(output)
    assert read_end(machine.handle(reply("c", 3, now=9))) == "closed"
