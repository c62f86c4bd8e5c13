"""Where the clusters behind a curve change."""

import math

import pytest

from federation.models import round_history
from hanse.common.display import cluster_changes
from tests.fakes import histories


def changes_of(*rounds: str, metric: str = "auc") -> cluster_changes.Changes | None:
    """Each letter is a cluster that evaluated the round."""
    reply = round_history.Reply("Reported", metrics={"auc": 0.5})
    history = [
        round_history.Round(
            number, phases={"Evaluate": round_history.Phase(clusters=dict.fromkeys(names, reply))}
        )
        for number, names in enumerate(rounds, 1)
    ]
    return cluster_changes.of_history(history, "Evaluate", metric)


def test_the_curve_of_the_remaining_clusters_does_not_jump() -> None:
    changes = cluster_changes.of_history(histories.without_the_weakest(), "Evaluate", "accuracy")
    assert changes is not None
    assert changes.values == pytest.approx([0.75, 0.76, 0.77, 0.75])


@pytest.mark.parametrize("rounds", [(), ("",), ("ab", "", "ab", "")])
def test_a_round_without_an_evaluation_is_no_change(rounds: tuple[str, ...]) -> None:
    assert changes_of(*rounds) is None


@pytest.mark.parametrize(
    ("rounds", "marks", "steady"),
    [
        (["ab", "a", "ab"], {2: "without b", 3: "with b"}, "ab"),
        (["abcd", "", "ae"], {3: "without b and 2 more, with e"}, "a"),
        (["abc", "ac"] * 4 + ["ab"], {9: "without c"}, "ab"),
        (list("abcdefgh"), {}, ""),
    ],
)
def test_marks_and_steady_clusters(rounds: list[str], marks: dict[int, str], steady: str) -> None:
    changes = changes_of(*rounds)
    assert changes is not None
    assert (changes.marks, changes.steady) == (marks, list(steady))
    assert math.isnan(changes.values[1]), "a round that lacks a steady cluster cannot be compared"


def test_a_metric_that_only_the_strategy_computes_has_marks() -> None:
    changes = changes_of("ab", "a", metric="f1")
    assert changes is not None
    assert (changes.marks, changes.steady) == ({2: "without b"}, [])
