"""A column's categories are the same, whether or not their names are written."""

import math

import hypothesis
import numpy as np
import pytest
from hypothesis import strategies as st

from federation.analytics.reader import cells

BORDERS = (0.0, 0.1, 1.0, 1.000000000000005, 1e15, 2.0**53, 1e22, 5e-324, 1.7e308, math.inf)


@st.composite
def neighbours(draw: st.DrawFn) -> list[float]:
    """Draw floats that differ only in their last bits, so that some have the same 15 digits."""
    start = draw(st.sampled_from(BORDERS) | st.floats()) * draw(st.sampled_from((1, -1)))
    return [start + steps * math.ulp(start) for steps in draw(st.lists(st.integers(-60, 60)))] + [start]


@pytest.mark.slow
@pytest.mark.filterwarnings("error")
@hypothesis.settings(max_examples=300)
@hypothesis.example([[-1.7e308, 1.7e308]], [])
@hypothesis.given(st.lists(neighbours(), max_size=4), st.lists(st.sampled_from((None, "01", "Yes", "yes"))))
def test_the_indices_are_those_of_the_named_categories(numbers: list[list[float]], texts: list) -> None:
    column = cells.Column.of([*(number for group in numbers for number in group), *texts])
    names, indices = column.categories()

    assert np.array_equal(column.category_indices(), indices)
    assert column.count_categories() == len(names) - 1


def test_a_sums_rounding_makes_no_category() -> None:
    column = cells.Column.of([0.3, 0.1 + 0.2, None, -0.0, 0.0, 0.31])

    assert column.category_indices().tolist() == [2, 2, 0, 1, 1, 3]


def test_values_that_python_takes_for_equal_are_converted_separately():
    column = cells.Column.of_converted(["a", 1, True, 1.0, None, 1, "a"], repr)

    assert [column.texts[code] for code in column.codes] == ["'a'", "1", "True", "1.0", "None", "1", "'a'"]
