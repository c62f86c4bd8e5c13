"""Finds the numbers that a sum of products would show, because they are one person's in a group. Pure.

A linear model sends the sum of each input over each group of rows, and how many of these rows have a value.
If only one patient with HIV has a troponin value, the hub reads that value. It also does if all others with
HIV have 0, or the lowest or highest value of the column, such as a limit of detection.

A sum that differs from theirs by a small whole number passes, because it is like a small count in a cross
table. So does a column with two values. Hiding those would change most tables that have a score.
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

import numpy as np

from federation.analytics import reading
from federation.analytics.disclosure.persons import Persons
from federation.analytics.reader.cells import Column, Flags, Floats
from federation.analytics.training.schema import Schema

_SMALL_DIFFERENCES: Final = (1, 2, 3, 4)
_MOST_LEVELS: Final = 5
"""The product with a column of more values does not show which number was multiplied."""


@dataclasses.dataclass(frozen=True)
class LoneValues:
    """Holds the rows of a column that stand alone in some group.

    substitute: the number that they get instead, or NaN for none.
    """

    rows: Flags
    substitute: float

    def hide(self, column: Column, numbers: Floats) -> Column:
        """Return the column in which these rows have the substitute. numbers: what its cells mean."""
        if math.isnan(self.substitute):
            return column.with_value(self.rows, None)
        # A cell such as `0 mg` or a date is copied, because a plain number would not be read alike.
        return column[np.where(self.rows, np.argmax(numbers == self.substitute), np.arange(len(column)))]


def find(table: reading.Table, schema: Schema, *, shows_classes: bool) -> dict[str, LoneValues]:
    """Return, by column, the numbers that a table template must hide.

    A lone value in a category becomes what the others there have. In a class, that would teach the model that
    the class never has such values, so the cell gets the column's usual value instead.

    shows_classes: the hub reads this edge's sums of each class.
    """
    if not table.limits.is_active:
        return {}
    numbers = {name: schema.numbers_in(table, name) for name in (*schema.numbers, *schema.dates)}
    categories = [table[name].indices_in(texts) for name, texts in schema.texts.items()]
    lone = find_in_groups(numbers, list_groups(categories, numbers.values()), table.persons)
    if lone or not shows_classes:
        return lone
    for name, in_group in _list_lone_values(numbers, list_groups([schema.targets(table)], ()), table.persons):
        values = numbers[name]
        usual = _find_usual_exception(values, table.persons)
        rows = ~np.isnan(values) if math.isnan(usual) else in_group.rows & (values != usual)
        if rows.any():
            lone.setdefault(name, LoneValues(rows, usual))
    return lone


def _find_usual_exception(values: Floats, persons: Persons) -> float:
    """Return the median of the values that are no background, or NaN if too few persons have one.

    It stays the same when other values are replaced by it.
    """
    is_exception = np.logical_and.reduce([rows for _, rows in _list_backgrounds(values, persons)])
    donors = persons[is_exception]
    return (
        float(values[is_exception][donors.find_middle(values[is_exception])])
        if donors.are_enough
        else math.nan
    )


def list_groups(categories: Iterable[np.ndarray], numbers: Iterable[Floats]) -> Iterator[Flags]:
    """Yield each set of rows whose sums the hub gets from the products with one of these columns."""
    for places in categories:
        yield from (places == place for place in np.unique(places))
    for values in numbers:
        if (is_missing := np.isnan(values)).any():
            yield from (is_missing, ~is_missing)
        if 2 <= len(levels := np.unique(values[~is_missing])) <= _MOST_LEVELS:
            yield from (values > levels[0], values < levels[-1])


def find_in_groups(
    numbers: Mapping[str, Floats], groups: Iterable[Flags], persons: Persons
) -> dict[str, LoneValues]:
    """Return the lone values of each column that has any, against one of its backgrounds."""
    lone: dict[str, LoneValues] = {}
    for name, in_group in _list_lone_values(numbers, groups, persons):
        lone.setdefault(name, in_group)
    return lone


def _list_lone_values(
    numbers: Mapping[str, Floats], groups: Iterable[Flags], persons: Persons
) -> Iterator[tuple[str, LoneValues]]:
    suspects = [
        (name, background, rows)
        for name, values in numbers.items()
        for background, rows in _list_backgrounds(values, persons)
    ]
    if not suspects or not len(members := np.array(list(groups))):
        return
    counts = np.array([rows for *_, rows in suspects], np.float32) @ members.T.astype(np.float32)
    may_be_one_person = (counts > 0) & (counts <= np.bincount(persons.keys).max())
    for (name, background, rows), candidates in zip(suspects, may_be_one_person, strict=True):
        cells = [
            cell
            for cell in members[candidates] & rows
            if np.ptp(persons.keys[cell]) == 0
            and not np.isin(np.abs(numbers[name][cell] - background), _SMALL_DIFFERENCES).all()
        ]
        if cells:
            yield name, LoneValues(np.logical_or.reduce(cells), background)


def _list_backgrounds(values: Floats, persons: Persons) -> Iterator[tuple[float, Flags]]:
    """Yield each value that the hub can expect a whole group to have, with the rows that differ from it."""
    has_value = ~np.isnan(values)
    filled = values[has_value]
    if not len(filled):
        return
    if not has_value.all():
        yield math.nan, has_value
    lowest, highest = float(filled.min()), float(filled.max())
    if ((filled == lowest) | (filled == highest)).all():  # a category in effect
        return
    for background in dict.fromkeys((0.0, lowest, highest)):
        is_background = values == background
        if is_background.any() and (background == 0 or persons[is_background].are_enough):
            yield background, has_value & ~is_background
