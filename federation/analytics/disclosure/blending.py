"""Decides which numbers of a column may enter a sum, for a summary and for a training alike. Pure.

An input that would expose a few persons gets the column's usual value. For such a label, the edge stays out
instead.
"""

from __future__ import annotations

import enum
from typing import Final

import numpy as np

from federation.analytics import reading
from federation.analytics.disclosure.limits import TooFewPersons
from federation.analytics.disclosure.persons import Persons
from federation.analytics.reader.cells import Flags, Floats, Indices

GAP: Final = -1
"""Stands for a missing value, in place of the number of a row or a category."""


class Cause(enum.IntEnum):
    """Why an edge stays out."""

    TOO_FEW_PERSONS = 0
    RARE_CLASS = 1
    UNNAMED_CLASS = 2
    EXTREME_LABEL = 3
    SET_APART = 4


EXPLANATIONS: Final = {
    Cause.TOO_FEW_PERSONS: "too few persons would remain",
    Cause.RARE_CLASS: "too few persons have one of the classes",
    Cause.UNNAMED_CLASS: "a class is too rare to be named",
    Cause.EXTREME_LABEL: "the labels of a few persons would decide its sums",
    Cause.SET_APART: "the columns set a few persons apart",
}
_STEPS: Final = {
    Cause.TOO_FEW_PERSONS: "add rows",
    Cause.RARE_CLASS: "have the owners demand secure aggregation",
    Cause.UNNAMED_CLASS: "merge it into another class with values",
    Cause.EXTREME_LABEL: "if these labels are codes such as 999, name them in gaps",
    Cause.SET_APART: "list columns in ignore",
}


class StaysOut(TooFewPersons):
    """This edge uses none of its rows."""

    def __init__(self, table: reading.Table, cause: Cause) -> None:
        super().__init__(str(table.refuse(EXPLANATIONS[cause], _STEPS[cause])))
        self.cause = cause


def check_numeric_labels(table: reading.Table, labels: Floats) -> None:
    """Raise StaysOut unless the labels of a regression may enter a sum. labels: finite."""
    if not table.persons.are_enough:
        raise StaysOut(table, Cause.TOO_FEW_PERSONS)
    if table.persons.find_exposed(labels, table.find_rewritten(table.label)).any():
        raise StaysOut(table, Cause.EXTREME_LABEL)


def release_numbers(table: reading.Table, name: str, values: Floats) -> Floats:
    """Return the numbers of a column whose mean and variance may leave. values: NaN for a missing value."""
    is_filled = ~np.isnan(values)
    values = values[is_filled]
    sources = blend_numbers(values, table.persons[is_filled], table.find_rewritten(name)[is_filled])
    return np.asarray(values[sources[sources != GAP]])


def blend_numbers(values: Floats, persons: Persons, is_rewritten: Flags) -> Indices:
    """Return for each row the row whose number it gets, or GAP. values: NaN for a missing value."""
    all_rows, is_gap = np.arange(len(values)), np.isnan(values)
    sources = np.where(is_gap, GAP, all_rows)
    is_changed = is_gap & persons[is_gap].are_few
    # Each pass gives the exposed rows the usual value. That can expose others.
    while True:
        is_kept = ~is_gap & ~is_changed
        if not persons[is_kept].are_enough:
            break
        # The usual value must be one that remains, or else a rare one would spread.
        sources[is_changed] = all_rows[is_kept][persons[is_kept].find_middle(values[is_kept])]
        is_filled = sources != GAP
        used_rows = sources[is_filled]
        is_exposed = persons[is_filled].find_exposed(values[used_rows], is_rewritten[used_rows])
        if not is_exposed.any():
            return sources
        if is_changed[used_rows[is_exposed]].all():
            break
        is_changed[used_rows[is_exposed]] = True
    return np.full(len(values), GAP)
