"""No sum of products that the linear template sends is the number of a group's only person with one."""

from __future__ import annotations

import itertools
from pathlib import Path

import numpy as np
import pytest

from federation.analytics import reading
from federation.analytics.disclosure import training
from federation.analytics.settings import Settings
from federation.analytics.training.schema import Schema

SECRET = 77.25
NUMBERS = ("troponin", "other")


def read(
    directory: Path, lines: list[str], node_config: dict | None = None, **config: object
) -> tuple[reading.Table, Settings]:
    (directory / "a.csv").write_text("\n".join(lines))
    settings = Settings.of(config, node_config or {})
    return reading.read(directory, settings), settings


def to_features(table: reading.Table, _: Schema) -> np.ndarray:
    """Return the numbers with 0 for a missing one, and then their flags, as the template does."""
    values = np.column_stack([table[name].numbers for name in NUMBERS])
    return np.column_stack([np.nan_to_num(values), np.isnan(values), table["hiv"].indices_in(["yes"]) == 0])


def divide(
    directory: Path, rows: list[tuple], node_config: dict | None = None, *, sends_products: bool = True
) -> training.Division:
    """rows: the patient, hiv, troponin, another number and the label. Nobody is held out."""
    lines = ["patient_id,hiv,troponin,other,y", *(",".join(map(str, row)) for row in rows)]
    table, settings = read(directory, lines, node_config, **{"validation-fraction": 0.99})
    numbers, texts = dict.fromkeys(NUMBERS, (0, 1)), {"hiv": ["yes", "no"]}
    schema = Schema(label="y", classes=["0", "1"], numbers=numbers, texts=texts)
    return training.divide(table, schema, settings, 0, to_features, sends_products=sends_products)


def list_patients(group: str, measured: int = 1, visits: int = 1) -> list[tuple]:
    """Return 80 patients. Of the first 20, who form the group, `measured` have troponin, and 40 others."""
    draw, rows = np.random.default_rng(0), []
    for number in range(80):
        is_in_group, mixed = number < 20, number // 2 % 2
        troponin = "" if is_in_group or number % 6 < 2 else draw.integers(40, 120)
        if number < measured:
            troponin = SECRET + number
        hiv = "yes" if (is_in_group if group == "category" else number % 3 == 0) else "no"
        age = draw.integers(20, 90)
        other = {"two numbers": int(is_in_group), "missing": "" if is_in_group else age}.get(group, age)
        label = int(is_in_group) if group == "class" else mixed
        rows += [(f"P{number}", hiv, troponin, other, label)] * visits
    return rows


def count_values(division: training.Division) -> int:
    return int(np.count_nonzero(division.training.features[:, 0]))


@pytest.mark.promise("The linear template hides a number that only one person in a group has")
@pytest.mark.parametrize("visits", [1, 3])
@pytest.mark.parametrize("group", ["category", "two numbers", "missing"])
def test_the_only_value_in_a_group_counts_as_missing(tmp_path: Path, group: str, visits: int) -> None:
    division = divide(tmp_path, list_patients(group, visits=visits))

    features = division.training.features
    assert SECRET not in features
    assert (len(features), count_values(division)) == (80 * visits, 40 * visits)
    assert division.withheld[1:] == [1, 0, 0]


def test_the_only_value_in_a_class_hides_the_column_instead_of_choosing_by_label(tmp_path: Path) -> None:
    division = divide(tmp_path, list_patients("class"))
    assert (len(division.training.targets), count_values(division)) == (80, 0)


@pytest.mark.parametrize(
    ("measured", "node_config", "sends_products"),
    [(2, {}, True), (1, {"minimum-persons": 1}, True), (1, {}, False)],
)
def test_other_values_stay(tmp_path: Path, measured: int, node_config: dict, sends_products: bool) -> None:
    rows = list_patients("category", measured)
    division = divide(tmp_path, rows, node_config, sends_products=sends_products)
    features = np.vstack([division.training.features, division.held_out.features])
    assert np.count_nonzero(features[:, 0]) == 40 + measured


@pytest.mark.parametrize("seed", range(20))
def test_no_product_with_a_flag_has_one_value_in_a_sparse_table(tmp_path: Path, seed: int) -> None:
    draw = np.random.default_rng(seed)
    rows = [
        (
            f"P{number}",
            "yes" if draw.random() < 0.2 else "no",
            *(draw.integers(40, 120) if draw.random() < 0.25 else "" for _ in NUMBERS),
            number % 2,
        )
        for number in range(60)
    ]
    examples = divide(tmp_path, rows).training

    flags = [*examples.features[:, 2:].T.astype(bool), examples.targets == 1]
    for values, flag in itertools.product(examples.features[:, :2].T, flags):
        assert 1 not in (np.count_nonzero(values[flag]), np.count_nonzero(values[~flag]))
