"""The sites of a study with their patients, and the tables of its result."""

from __future__ import annotations

import csv
from collections.abc import Callable, Iterator

import numpy as np
import pytest

from tests.fakes import studies

SITES = ("bern", "chur", "sion")


@pytest.fixture(scope="module")
def study() -> Iterator[Callable[..., dict]]:
    with studies.runner() as run:
        yield run


def patients(rows: int = 360) -> dict[str, np.ndarray]:
    draw = np.random.default_rng(0)
    age, arm = draw.integers(30, 90, rows), draw.choice(["Drug", "placebo"], rows)
    risk = 0.03 * (age - 60) - 0.7 * (arm == "Drug")
    return {
        "id": np.arange(rows) // 6 * 3 + np.arange(rows) % 3,  # two rows of each person, at one site
        "age": age,
        "arm": arm,
        "income": draw.lognormal(18, 1, rows).round(),
        "dose": draw.normal(2e-7, 1e-8, rows),
        "days": draw.exponential(100 * np.exp(-risk)),
        "died": np.where(draw.random(rows) < 1 / (1 + np.exp(-risk - 1)), 2, 1),
    }


def tables(columns: dict[str, np.ndarray]) -> dict[str, str]:
    lines = [",".join(map(str, row)) for row in zip(*(own.tolist() for own in columns.values()), strict=True)]
    return {site: "\n".join([",".join(columns), *lines[place::3]]) for place, site in enumerate(SITES)}


def rows_of(text: str) -> dict[str, list[str]]:
    return {first: rest for first, *rest in csv.reader(text.splitlines())}


def numbers(result: dict, column: int) -> np.ndarray:
    return np.array(
        [float(row[column]) for term, row in rows_of(result["coefficients.csv"]).items() if term != "term"]
    )


def changed(**columns: Callable[[dict, np.ndarray], np.ndarray]) -> dict[str, str]:
    table = patients()
    return tables(table | {name: make(table, np.arange(360)) for name, make in columns.items()})


def with_three_events() -> dict[str, str]:
    return changed(died=lambda t, n: np.where(n % 3 == 2, 1 + (n < 9), t["died"]))
