"""Turns the columns of a table into numbers, in the same way at all edges."""

from collections.abc import Iterator
from typing import Any

import numpy as np
import numpy.typing as npt

from federation.tables.cells import Floats
from federation.tables.reading import Table
from federation.tables.schema import Schema

PERIODS = {"season": 365.2425, "weekday": 7, "time of day": 1}  # in days
SHORT_CYCLES = ("weekday", "time of day")  # in the first year of a series, the season is a trend

Term = tuple[str, npt.NDArray[Any], float, float]


def terms(table: Table, schema: Schema) -> Iterator[Term]:
    """Yield each input of the model: its name, its values, and the mean and spread that were taken out.

    A number or a date is scaled, and is 0 in a gap, which has its own flag. Each category has a flag.
    """
    for name, (mean, spread) in schema.numbers.items():
        values = schema.numbers_in(table, name)
        yield name, np.nan_to_num((values - mean) / spread), mean, spread
        yield f"{name} is a gap", np.isnan(values), 0, 1
    for name, categories in schema.texts.items():
        places = table[name].indices_in(categories)
        for place, category in enumerate(categories):
            yield f"{name} is {category}", places == place, 0, 1
    for name, (mean, spread) in schema.dates.items():
        days = schema.numbers_in(table, name)
        yield f"{name} in days since 1970", np.nan_to_num((days - mean) / spread), mean, spread
        for cycle, period in PERIODS.items():
            for wave in (np.sin, np.cos):
                yield (
                    f"{name}, {cycle} ({wave.__name__})",
                    np.nan_to_num(wave(2 * np.pi * days / period)),
                    0,
                    1,
                )
        yield f"{name} is a gap", np.isnan(days), 0, 1
    for name in schema.cycles:  # the column of the setting `time`
        days = schema.numbers_in(table, name)
        for cycle in SHORT_CYCLES:
            angles = 2 * np.pi * (days / PERIODS[cycle] % 1)
            for wave in (np.sin, np.cos):
                yield f"{name}, {cycle} ({wave.__name__})", np.nan_to_num(wave(angles)), 0, 1


def matrix(table: Table, schema: Schema) -> Floats:
    """Return rows x features."""
    return np.array([values for _, values, _, _ in terms(table, schema)], np.float64).T
