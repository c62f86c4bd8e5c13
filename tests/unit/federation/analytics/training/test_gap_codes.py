"""Which extreme values are codes for a missing value."""

import numpy as np
import pytest

from federation.analytics.disclosure.persons import Persons
from federation.analytics.training import gap_codes

AGES = [*range(20, 90)] * 10
CONCENTRATIONS = np.random.default_rng(0).exponential(210, 700).round().tolist()
GRADES = [1, 2, 3, 4, 5] * 20


def find(values: list[float]) -> float | None:
    return gap_codes.find(np.array([*values, np.nan]), Persons.one_per_row(len(values) + 1, 5))


@pytest.mark.parametrize(
    ("values", "code"),
    [
        (AGES + [999] * 5, 999),
        (AGES + [-99.9] * 5, -99.9),
        (AGES + [555] * 5, 555),
        (AGES + [255] * 5, 255),
        (CONCENTRATIONS + [32767] * 5, 32767),
        (AGES + [-1] * 5, -1),
        (AGES + [997, 998] + [999] * 5, 999),
        (AGES + [-9] * 5 + [99999] * 5, -9),
        (CONCENTRATIONS + [-200] * 50, -200),
        (GRADES + [99] * 5, 99),
    ],
)
def test_a_common_value_far_from_the_others_is_a_code(values: list[float], code: float) -> None:
    assert find(values) == code


@pytest.mark.parametrize(
    "values",
    [
        AGES + [999] * 4,
        [age + 500 for age in AGES] + [0] * 50,
        AGES + [90] * 200,
        AGES + [152] * 5,
        [*range(-1, 30)] * 10,
        [0, 5, 10, 250] * 20,
        [2**power for power in range(12)] * 20,
        AGES + [200] * 100,
        [*range(30001, 30095), 32000, 32002, 32003] * 10,
        [0, 2, 4, 6, 8, 10] * 25 + [15, 16, 20, 25, 30, 40, 50, 60] * 12 + [180] * 9,
        [0, 1] * 20,
        [],
    ],
    ids=[
        "rare",
        "zero",
        "top-coded",
        "copied outlier",
        "frost",
        "doses",
        "doubling",
        "large city",
        "hospitals",
        "long tail",
        "flags",
        "empty",
    ],
)
def test_other_values_are_no_codes(values: list[float]) -> None:
    assert find(values) is None


def test_the_visits_of_one_person_make_no_code() -> None:
    persons = Persons(np.minimum(np.arange(len(AGES) + 20), len(AGES)), 5)
    assert gap_codes.find(np.array(AGES + [999.0] * 20), persons) is None
