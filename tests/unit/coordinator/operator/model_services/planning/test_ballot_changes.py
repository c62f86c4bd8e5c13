"""What a worse version or another `spec.rollout` does to a ballot, and ballots that lack a version."""

import dataclasses

import pytest

from coordinator.operator.model_services.planning import ballots
from coordinator.operator.model_services.planning.ballots import Ballot, Edge, Mark, Report, Request, Seat
from federation.api.statuses.reasons import ServingState as State
from federation.api.statuses.reasons import Verdict

ACCURACIES = {"a.2": 0.7, "a.3": 0.8, "a.4": 0.1}
OPEN = Ballot("a.2", "a.3")
VOTER = Seat(Mark.VOTER, "a.2", has_had_model=True)
UNCHANGED = Report(State.SERVING, "a.2")
PASSES = Report(State.SERVING, "a.2", verdicts={"a.3": Verdict.PASSED})


def advance(ballot: Ballot, *reports: Report, newest: str, seat: Seat = VOTER, rollout: str = "") -> Ballot:
    edges = {f"edge-{number}": Edge(report) for number, report in enumerate(reports)}
    facts = ballots.Facts(
        now=0,
        rollout=rollout,
        is_pinned=False,
        newest=newest,
        hub_serves="",
        edges=edges,
        siblings=(),
        passes_at_hub=lambda newer, older: ACCURACIES[newer] >= ACCURACIES[older],
    )
    return ballots.advance(dataclasses.replace(ballot, seats=dict.fromkeys(edges, seat)), facts)


def test_a_worse_version_waits_while_awaited_edges_can_outvote_a_rejection() -> None:
    rejects = Report(State.KEPT_OLDER_VERSION, "a.2", "a.3")
    assert advance(OPEN, rejects, UNCHANGED, UNCHANGED, newest="a.4").candidate == "a.3"
    assert advance(OPEN, rejects, UNCHANGED, newest="a.4").candidate == "a.4"


def test_a_worse_version_stops_waiting_when_the_candidate_is_accepted() -> None:
    ballot = advance(OPEN, PASSES._replace(baseline="a.3"), Report(State.REFUSED, "a.2"), newest="a.4")
    assert (ballot.incumbent, ballot.candidate) == ("a.3", "a.4")


def test_a_worse_version_does_not_wait_for_a_trial() -> None:
    assert advance(dataclasses.replace(OPEN, is_trial=True), PASSES, newest="a.4").candidate == "a.4"


def test_a_worse_version_does_not_wait_for_an_edge_that_cannot_serve() -> None:
    assert advance(OPEN, Report(State.NOT_SUPPORTED), seat=Seat(), newest="a.4").candidate == "a.4"


def test_another_rollout_keeps_the_candidate_for_which_a_worse_version_waits() -> None:
    assert advance(OPEN, UNCHANGED, newest="a.4", rollout="looser").candidate == "a.3"


@pytest.mark.parametrize("ballot", [Ballot(incumbent="a.2"), Ballot(candidate="a.2")])
def test_another_rollout_compares_nothing_while_there_is_one_version(ballot: Ballot) -> None:
    assert advance(ballot, newest="a.2", rollout="looser") == dataclasses.replace(ballot, rollout="looser")


def test_without_a_candidate_an_edge_owes_nothing_and_gets_the_accepted_version() -> None:
    seat = Seat(baseline="a.2", has_had_model=True)
    ballot = advance(Ballot("a.2"), UNCHANGED, seat=seat, newest="a.2")
    assert ballot.seats == {"edge-0": seat}
    assert ballots.choose_request(ballot, VOTER, "a.2") == Request("a.2")


def test_the_first_version_has_no_voter_and_awaits_nobody() -> None:
    of_another_dataset = Report(State.SERVING, "b.1")
    ballot = advance(Ballot(candidate="a.2"), of_another_dataset, seat=Seat(), newest="a.2")
    assert ballot.seats["edge-0"].mark is Mark.NONE
    assert not ballots.count(ballot).awaited
