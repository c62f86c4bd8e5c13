"""A reply that a gate stops leads to one person and one command, and never to dropping that edge."""

import dataclasses

import pytest

from coordinator.aggregator.rounds import events, instructions
from federation.api.owner_rules import release
from tests.fakes import round_machines
from tests.fakes.round_machines import only, push, reply

ALL = (("a", 1), ("b", 2), ("c", 3))
WITHHELD = events.Errored(release.STOPPED_CODE, f"the gate stopped the reply: {release.WITHHELD}", True)
SPENT = events.Errored(release.STOPPED_CODE, "the gate stopped the reply: release.maximumReplies allows 3")


def run(rules: dict, *later: object) -> list:
    machine = round_machines.machine_of(3, dataclasses.replace(round_machines.RULES, **rules))
    machine.handle(events.NodesAsked(0, False))
    return machine.handle(push("1", *ALL), reply("a", 1), *later)


@pytest.mark.promise("A stopped reply names the owner to ask, and the command that shows the cause")
@pytest.mark.parametrize("rules", [{"needs_members": True}, {"quorum": 3}])
@pytest.mark.parametrize(
    ("error", "words"),
    [(WITHHELD, ("owner of edge-03", "`hanse logs demo/hospitals`")), (SPENT, ("edge-03", "allows 3"))],
)
def test_the_remedy_leads_to_the_cause(rules: dict, error: events.Errored, words: tuple[str, ...]) -> None:
    (failure,) = only(run(rules, reply("b", 2), reply("c", 3, error)), instructions.FailTraining)

    assert failure.reason == "ReplyStopped"
    assert all(word in failure.remedy for word in words) and "minimum" not in failure.remedy


def test_an_edge_that_a_round_can_do_without_shows_the_command_too() -> None:
    reports = only(run({}, reply("b", 2), reply("c", 3, WITHHELD)), instructions.ReportCluster)
    (stopped,) = (report for report in reports if report.reason == "ReplyStopped")
    assert "`hanse logs demo/hospitals`" in stopped.message
