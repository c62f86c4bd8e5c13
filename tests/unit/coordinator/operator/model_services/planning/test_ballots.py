"""The timers of a ballot and its first version. `tests/sequences/ballot_search.py` checks the rest."""

import dataclasses

from coordinator.operator.model_services.planning import ballots
from coordinator.operator.model_services.planning.ballots import Ballot, Edge, Report
from federation.api.statuses.reasons import ServingState as State
from federation.api.statuses.reasons import Verdict

HOUR = 3600


def advance(ballot: Ballot, now: float, newest: str, *, passes: bool = True, **edges: Edge) -> Ballot:
    siblings = ("a.1", "a.2", "a.3")
    return ballots.advance(
        ballot, ballots.Facts(now, "", False, newest, "", edges, siblings, lambda *_: passes)
    )


def reporting(state: State, baseline: str, verdicts: dict[str, Verdict] | None = None) -> Edge:
    return Edge(Report(state, baseline, verdicts=verdicts or {}))


IDLE = reporting(State.SERVING, "a.1")
SERVED = Ballot("a.1", seats={"kiel": ballots.Seat(baseline="a.1", has_had_model=True)})


def test_frequent_versions_do_not_extend_the_hour_and_only_progress_earns_another() -> None:
    ballot = advance(Ballot("a.1"), 0, "a.2", kiel=IDLE)
    ballot = advance(ballot, HOUR - 1, "a.3", kiel=IDLE)
    assert ballot.seats["kiel"].wait.until == HOUR
    for now, newest in ((HOUR, "a.3"), (5 * HOUR, "a.4")):
        ballot = advance(ballot, now, newest, kiel=IDLE)
        assert ballot.seats["kiel"].wait.abstention == "Overdue"
    ballot = advance(ballot, 6 * HOUR, "a.4", kiel=reporting(State.SERVING, "a.1", {"a.4": Verdict.REJECTED}))
    assert advance(ballot, 7 * HOUR, "a.5", kiel=IDLE).seats["kiel"].wait.until == 8 * HOUR


def test_an_offline_edge_is_awaited_for_ten_minutes_and_for_an_hour_when_it_returns() -> None:
    ballot = advance(SERVED, 100, "a.2", kiel=Edge(offline_since=50))
    assert ballot.seats["kiel"].wait.until == 650
    ballot = advance(ballot, 650, "a.2", kiel=Edge(offline_since=50))
    assert ballot.seats["kiel"].wait.abstention == "Offline"
    assert advance(ballot, 9 * HOUR, "a.2", kiel=Edge()).seats["kiel"].wait.until == 10 * HOUR


def test_unpinning_restarts_the_hour() -> None:
    ballot = advance(Ballot("a.1"), 0, "a.2", kiel=IDLE)
    pinned = ballots.Facts(10, "", True, "a.2", "", {"kiel": IDLE}, (), lambda *_: True)
    ballot = advance(ballots.advance(ballot, pinned), 2 * HOUR, "a.2", kiel=IDLE)
    assert ballot.seats["kiel"].wait.until == 3 * HOUR


def test_an_edge_that_has_declined_is_not_awaited_when_it_disconnects() -> None:
    for edge, abstention in (
        (reporting(State.REFUSED, "a.1"), "Refused"),
        (reporting(State.NOT_SUPPORTED, ""), "NotSupported"),
        (reporting(State.KEPT_OLDER_VERSION, "a.0", {"a.1": Verdict.ABSTAINED}), "CannotCompare"),
    ):
        ballot = advance(advance(SERVED, 0, "a.2", kiel=edge), 5, "a.2", kiel=Edge(offline_since=5))
        assert (ballot.seats["kiel"].wait.abstention, ballots.count(ballot).awaited) == (abstention, [])


def test_an_edge_that_refuses_both_versions_is_asked_for_each_in_turn() -> None:
    ballot, requested = Ballot("a.1"), []
    for now in (0, HOUR - 1, HOUR, HOUR + 1, 2 * HOUR):
        ballot = advance(ballot, now, "a.2", kiel=reporting(State.REFUSED, "a.0"))
        requested.append(ballots.choose_request(ballot, ballot.seats["kiel"], "a.1").version)
    assert requested == ["a.1", "a.1", "a.2", "a.2", "a.1"]


def test_an_edge_that_has_left_loses_its_veto_unless_the_hub_would_decide_alone() -> None:
    ballot, riga = advance(Ballot("a.1"), 0, "a.2", kiel=IDLE, riga=IDLE), reporting(State.SERVING, "a.2")
    kiel = reporting(State.SERVING, "a.1", {"a.2": Verdict.REJECTED})
    ballot = advance(ballot, 1, "a.2", kiel=kiel, riga=riga)
    assert ballots.choose_at_hub(advance(ballot, 2, "a.2")) == "a.1"
    assert ballots.choose_at_hub(advance(ballot, 2, "a.2", riga=riga)) == "a.2"


def test_a_winner_whose_pods_never_start_holds_up_a_worse_looking_version_for_an_hour() -> None:
    starting = reporting(State.STARTING, "a.1", {"a.2": Verdict.PASSED})
    ballot = advance(advance(Ballot("a.1"), 0, "a.2", kiel=IDLE), 0, "a.2", kiel=starting)
    for now, candidate in ((HOUR - 1, "a.2"), (HOUR, "a.3")):
        ballot = advance(ballot, now, "a.3", passes=False, kiel=starting)
        assert ballot.candidate == candidate


def test_a_first_version_that_no_pod_serves_yields_only_to_a_better_one_or_to_an_edges_model() -> None:
    first = Ballot(candidate="a.1")
    assert advance(first, 0, "a.2", passes=False).candidate == "a.1"
    second = advance(first, 0, "a.2")
    assert (second.accepted, ballots.choose_at_hub(second)) == ("", "a.2")
    late = advance(second, 1, "a.2", kiel=IDLE)
    assert (late.accepted, late.candidate) == ("a.1", "a.2")
    objector = ballots.Seat(ballots.Mark.REJECTED, "other.7")
    rejected = dataclasses.replace(first, seats={"kiel": objector})
    assert advance(rejected, 0, "a.2", passes=False).candidate == "a.2"
