"""The rule for rollouts violates no invariant within a bound, and does so without any one of its clauses."""

import pathlib
import sys
import types

import pytest

from coordinator.operator.model_services.planning import ballots
from tests.sequences import ballot_search, run_length
from tests.sequences.ballot_search import Bound

PAIR, TRIO = ("current", "current"), ("current", "current", "current")
BEHIND, NEW = ("current", "behind"), ("new", "new")
SMALL_BOUNDS = [
    Bound(BEHIND, nights=1, disturbances=1, hours=0),
    Bound(PAIR, nights=2, disturbances=0, hours=0),
    Bound(("private", "current"), nights=1, disturbances=1, hours=0),
    Bound(("current", "new", "behind"), nights=1, disturbances=0, hours=1),
]
LARGE_BOUNDS = [
    *(Bound(("current", kind), 1, 2, 1) for kind in ("behind", "new", "private")),
    *(Bound(kinds, 2, 1, 0) for kinds in (BEHIND, NEW, ("private", "current"))),
    *(Bound(("current", "behind", kind), 1, 1, 1) for kind in ("current", "new", "private")),
    Bound(
        TRIO, 1, 2, 1, ("bad", "good only at the first edge"), ("rollout", "unheard", "restart", "offline")
    ),
]
BOUNDS = LARGE_BOUNDS if run_length.SEQUENCES >= 1000 else SMALL_BOUNDS


@pytest.mark.promise("One rule decides which model is served, whichever edges are away, stuck or private")
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("bound", BOUNDS, ids=lambda bound: str(bound[:4]))
def test_no_reachable_state_violates_an_invariant(bound: Bound) -> None:
    assert ballot_search.Search(bound).run() > 100


def narrow(kinds: tuple[str, ...], nights: str, disturbances: str = "", hours: int = 0) -> Bound:
    """Return a bound with only these nights and disturbances, which are separated by commas."""
    night_kinds, disturbance_kinds = nights.split(", "), [*filter(None, disturbances.split(", "))]
    counts = len(night_kinds), len(disturbance_kinds), hours
    return Bound(kinds, *counts, tuple(dict.fromkeys(night_kinds)), tuple(dict.fromkeys(disturbance_kinds)))


SPLIT = "good only at the first edge"
FASTEST = "the fastest edges do not decide alone"
CLAUSES = {
    "a new version opens a ballot": (
        'facts.newest not in ("", ballot.candidate, ballot.accepted)', "not ballot.accepted",
        narrow(PAIR, "good"), "6",
    ),
    "the accepted version becomes the incumbent": (
        "closed = _close(ballot, ballot.accepted)", "closed = _close(ballot, ballot.incumbent)",
        narrow(BEHIND, "good"), "only rejections bring the incumbent back",
    ),
    "a version that looks worse waits for an undecided candidate": (
        "if _is_undecided(ballot, facts):", "if False:",
        narrow(PAIR, "good, bad trial"), "a bad night discards no good one",
    ),
    "a new ballot clears the marks": (
        "seat._replace(mark=Mark.NONE, is_ahead", "seat._replace(is_ahead", narrow(PAIR, SPLIT), FASTEST,
    ),
    "the first version is accepted once a pod serves it": (
        "        ballot = _accept_first(ballot, facts)", "        pass",
        narrow(PAIR, "bad"), "an edge begins with the accepted version",
    ),
    "an edge catches up before it votes": (
        "seat.baseline == ballot.incumbent or seat.is_ahead or", "True or",
        narrow(BEHIND, "bad", "offline"), "1",
    ),
    "rejecting the incumbent is catching up": (
        " or _has_rejected(report, ballot.incumbent)", "", narrow(PAIR, f"{SPLIT}, good", "offline"), "6",
    ),
    "only a voter's pass counts": (
        "elif mark is Mark.VOTER and (", "elif (", narrow(BEHIND, "bad", "offline, refusing"), "1",
    ),
    "an edge that refuses the incumbent gets the candidate": (
        "if not may_excuse or not seat.baseline:", "if True:",
        narrow(BEHIND, "good", "offline, refusing"), "a refusing edge gets a better version",
    ),
    "an edge that has the incumbent is not excused": (
        "may_excuse and is_behind", "may_excuse", narrow(BEHIND, "bad", "rollout, rollout", hours=1), "1",
    ),
    "an edge without a model gets the accepted version": (
        "if default == ballot.candidate or not seat.baseline:", "if default == ballot.candidate:",
        narrow(PAIR, SPLIT, "re-creation"), "an edge without a model gets one",
    ),
    "a rejection counts": (
        "if _has_rejected(report, candidate):", "if False:", narrow(TRIO, SPLIT), "2",
    ),
    "a trial is not served before it wins": (
        "self.is_trial and not self.has_won", "False",
        narrow(PAIR, "good trial"), "a trial waits for the vote",
    ),
    "a trial that has won is offered": (
        "self.is_trial and not self.has_won", "self.is_trial", narrow(PAIR, "good trial"), "6",
    ),
    "edges are awaited": ("(0 if ballot.has_won else awaited)", "0", narrow(TRIO, SPLIT), FASTEST),
    "an edge is awaited for a limited time": (
        "if wait.is_overdue or now >= until:", "if False:", narrow(PAIR, "good", "broken"), "6",
    ),
    "an edge that abstains is not awaited": (
        "(abstention := _find_abstention(ballot, before, edge, now))", "(abstention := None)",
        narrow(PAIR, "good", "offline", hours=1), "no edge is awaited in vain",
    ),
    "a tie does not win": (
        "has_won = passes > rejections", "has_won = passes >= rejections", narrow(PAIR, SPLIT), FASTEST,
    ),
    "late rejections bring the incumbent back": (
        "has_won = passes > rejections", "has_won = ballot.has_won or passes > rejections",
        narrow(TRIO, SPLIT, hours=1), "2",
    ),
    "a ballot stays open for late rejections": (
        " and rejections + may_reject < max(passes, 1)", "", narrow(TRIO, SPLIT, hours=1), "2",
    ),
    "the winner must serve at an edge": (
        "is_accepted = has_won and (ballot.is_accepted or is_serving)", "is_accepted = has_won",
        narrow(PAIR, "good"), "a version has served at an edge before the hub takes it",
    ),
    "an accepted version stays accepted": (
        "is_accepted = has_won and (ballot.is_accepted or is_serving)",
        "is_accepted = has_won and is_serving",
        narrow(BEHIND, "good", "re-creation"), "only rejections bring the incumbent back",
    ),
    "the hub does not decide once an edge has had a model": (
        " and not has_had_model", "", narrow(PAIR, "bad", hours=1), "1",
    ),
    "the hub does not decide while an edge is awaited": (
        " and not awaited", "", narrow(NEW, "bad"), "the hub waits for edges that get their first model",
    ),
    "the hub decides if no edge can": (
        "has_won = may_decide or", "has_won = False or",
        narrow(("private", "private"), "good"), "without models at edges, the hub decides",
    ),
    "the hub's own decision follows its comparison": (
        "may_decide = not ballot.is_trial and", "may_decide =",
        narrow(("private", "private"), "bad trial"), "the hub compares",
    ),
    "a pin pauses the ballot": (
        "if facts.is_pinned:", "if False:", narrow(PAIR, "good", "pin", hours=1), "4",
    ),
    "another rollout clears the marks": (
        "if facts.rollout != ballot.rollout:", "if False:",
        narrow(PAIR, "bad", "rollout"), "a looser rollout repeats the vote",
    ),
    "an old report does not repeat a cleared vote": (
        "if not is_asked and (", "if False and (",
        narrow(PAIR, "bad", "rollout"), "a looser rollout repeats the vote",
    ),
    "nor does it once the candidate is accepted": (
        " and not before.owes_answer", "",
        narrow(PAIR, "bad", "unheard, rollout", hours=1), "a looser rollout repeats the vote",
    ),
    "an edge that owes an answer is not yet asked for the accepted candidate": (
        "if ballot.is_accepted and seat.owes_answer", "if False and seat.owes_answer",
        narrow(TRIO, SPLIT, "rollout, rollout", hours=1), "2",
    ),
    "votes under several rollouts are repeated if the incumbent returns": (
        "rollout=_SEVERAL_ROLLOUTS", "rollout=facts.rollout",
        narrow(TRIO, SPLIT, "rollout, rollout", hours=1), "2",
    ),
}  # fmt: skip
"""Each clause with its text in the rule, what replaces that text, a bound, and the invariant that fails."""


@pytest.mark.slow
@pytest.mark.parametrize("clause", CLAUSES)
def test_the_search_fails_without_each_clause(clause: str, monkeypatch: pytest.MonkeyPatch) -> None:
    text, replacement, bound, invariant = CLAUSES[clause]
    source = pathlib.Path(ballots.__file__).read_text("utf-8")
    assert source.count(text) == 1
    rule = types.ModuleType("ballots_without_a_clause")
    monkeypatch.setitem(sys.modules, rule.__name__, rule)
    exec(source.replace(text, replacement), vars(rule))
    with pytest.raises(ballot_search.ViolationError) as raised:
        ballot_search.Search(bound, rule).run()
    assert raised.value.invariant == invariant, raised.value


@pytest.mark.slow
@pytest.mark.parametrize("bound", dict.fromkeys(bound for _, _, bound, _ in CLAUSES.values()), ids=str)
def test_the_whole_rule_passes_where_one_without_a_clause_fails(bound: Bound) -> None:
    assert ballot_search.Search(bound).run() > 1
