"""Which rows are held out depends on nothing but each row, its person and chance."""

import collections
import itertools

import numpy as np
import pytest

from federation.analytics import reading
from federation.analytics.reader import cells
from federation.analytics.training import splits

NAMES = ("smoker", "age", "ill")


def held_out(rows: list[tuple], person: str = "", seed: int = 0) -> collections.Counter:
    """rows: smoker, age, ill, and a column that the model does not use. Return the used cells."""
    columns = dict(zip((*NAMES, "other"), map(cells.Column.of, zip(*rows, strict=True)), strict=True))
    split = splits.split(reading.Table("ill", columns), NAMES, 0.2, person, seed)
    assert sorted([*split.training, *split.held_out]) == list(range(len(rows)))
    return collections.Counter(rows[row][: None if person else 3] for row in split.held_out)


def patients(count: int) -> list[tuple]:
    draw = np.random.default_rng(0)
    return [
        (
            ("yes", "no", None)[draw.integers(3)],
            float(draw.integers(5)),
            float(draw.random() < 0.2),
            f"P{row // 4}",
        )
        for row in range(count)
    ]


@pytest.mark.promise("Equal rows fall on both sides of a template's split as chance decides")
def test_each_pattern_and_class_has_its_share_on_both_sides() -> None:
    patterns = list(itertools.product(("yes", "no"), (0.0, 1.0), (0.0, 1.0)))
    counts = held_out([(*pattern, None) for pattern in patterns for _ in range(2000)])
    assert [counts[pattern] for pattern in patterns] == [pytest.approx(400, abs=4 * 18)] * 8
    assert len(set(counts.values())) > 3


def test_a_row_that_each_edge_has_once_is_held_out_at_some() -> None:
    rows = [("yes", float(age), 1.0, None) for age in range(30)]
    counts = sum((held_out(rows, seed=seed) for seed in range(200)), collections.Counter())
    assert [counts[row[:3]] for row in rows] == [pytest.approx(40, abs=4 * 5.7)] * 30


def test_a_row_stays_on_its_side_if_the_file_is_sorted_grows_or_changes_elsewhere() -> None:
    rows = patients(600)
    before = held_out(rows[:400])
    assert held_out(sorted(rows[:400], key=repr)) == before
    assert held_out([(*row[:3], 1.0) for row in rows[:400]]) == before
    assert held_out([(row[0] and row[0].upper(), *row[1:]) for row in rows[:400]]).total() == before.total()
    assert held_out(rows[::-1]) > before


def test_all_rows_of_a_person_are_on_one_side_at_every_edge() -> None:
    rows = patients(2000)
    here, there = (
        collections.Counter(row[3] for row in held_out(rows, "other", seed).elements()) for seed in (0, 1)
    )
    assert here == there
    assert set(here.values()) == {4}
    assert len(here) == pytest.approx(100, abs=4 * 9)


def test_an_edge_with_one_row_trains_on_it() -> None:
    assert not any(held_out(patients(1), seed=seed) for seed in range(30))
