"""Finds the numbers that a sum of products would show, because they are one person's in a group. Pure.

A linear model sends the sum of each number over each group of rows, and how many of these rows have a value.
If only one patient with HIV has a troponin value, the hub reads that value. It also does if all others with
HIV have a *background*: 0, or the lowest or highest value of the column, such as a limit of detection. The
rows that differ from the background of another measurement are a group too, because only they add to the
products of the two.

A sum that differs from the background by a small whole number passes, because it is like a small count in a
cross table. So does a column with two values. Refusing those would stop most studies that have a score.
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Iterator, Sequence
from typing import Final

import numpy as np

from federation.analytics.disclosure.persons import Persons
from federation.analytics.reader.cells import Flags, Floats

_SMALL_DIFFERENCES: Final = frozenset({1, 2, 3, 4})
_MOST_LEVELS: Final = 5
"""The hub can tell the ends of a column with so few values from its other rows."""
_BLOCK_ROWS: Final = 50_000
"""Counting in blocks bounds the memory for a long table."""


@dataclasses.dataclass(frozen=True)
class Suspect:
    """Holds the rows of a column that differ from a value which the hub can expect a whole group to have.

    background: that value, or NaN for a missing one.
    """

    name: str
    values: Floats
    background: float
    rows: Flags


def list_suspects(name: str, values: Floats, persons: Persons) -> list[Suspect]:
    """Return one suspect for each background of a column."""
    has_value = ~np.isnan(values)
    filled = values[has_value]
    if not len(filled):
        return []
    suspects = [] if has_value.all() else [Suspect(name, values, math.nan, has_value)]
    lowest, highest = float(filled.min()), float(filled.max())
    if ((filled == lowest) | (filled == highest)).all():  # a category in effect
        return suspects
    for background in dict.fromkeys((0.0, lowest, highest)):
        is_background = values == background
        if is_background.any() and (background == 0 or persons[is_background].are_enough):
            suspects.append(Suspect(name, values, background, has_value & ~is_background))
    return suspects


def group_by_category(places: np.ndarray) -> list[Flags]:
    return [places == place for place in np.unique(places)]


def group_by_number(values: Floats, persons: Persons) -> list[Flags]:
    """Return each set of rows whose sums the hub gets from the products with this column."""
    groups = [suspect.rows for suspect in list_suspects("", values, persons)]
    if (is_missing := np.isnan(values)).any():
        groups.append(is_missing)
    if 2 <= len(levels := np.unique(values[~is_missing])) <= _MOST_LEVELS:
        groups += [values > levels[0], values < levels[-1]]
    return groups


def find(
    suspects: Sequence[Suspect], groups: Sequence[Flags], persons: Persons
) -> Iterator[tuple[Suspect, int, Flags]]:
    """Yield each suspect that is one person's in a group, the place of that group, and that person's rows."""
    if persons.minimum <= 1 or not suspects or not groups:
        return
    counts = np.zeros((len(suspects), len(groups)))
    for start in range(0, len(persons.keys), _BLOCK_ROWS):
        block = slice(start, start + _BLOCK_ROWS)
        exceptions = np.array([suspect.rows[block] for suspect in suspects], np.float32)
        counts += exceptions @ np.array([group[block] for group in groups], np.float32).T
    may_be_one_person = (counts > 0) & (counts <= np.bincount(persons.keys).max())
    for suspect_place, group_place in np.argwhere(may_be_one_person).tolist():
        suspect = suspects[suspect_place]
        rows = suspect.rows & groups[group_place]
        differences = np.abs(suspect.values[rows] - suspect.background)
        if np.ptp(persons.keys[rows]) == 0 and not _SMALL_DIFFERENCES.issuperset(differences.tolist()):
            yield suspect, group_place, rows
