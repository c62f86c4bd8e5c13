"""Finds the numbers that a sum of products would show, because only one person in a group has one. Pure.

A linear model sends the sum of each input over each group of rows, and how many of these rows have a value.
If only one patient with HIV has a troponin value, the hub reads that value and knows that it is one person's.
"""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from federation.analytics import reading
from federation.analytics.disclosure.persons import Persons
from federation.analytics.reader.cells import Flags
from federation.analytics.training.schema import Schema


def find(table: reading.Table, schema: Schema, *, shows_classes: bool) -> dict[str, Flags]:
    """Return, by column, the rows whose number must count as missing.

    No cell may be chosen by its label. If a class has only one value, the edge therefore hides the column.

    shows_classes: the hub reads this edge's sums of each class.
    """
    has_value = {name: ~np.isnan(schema.numbers_in(table, name)) for name in (*schema.numbers, *schema.dates)}
    # The other rules give each group enough persons, so a column without missing values is safe.
    incomplete = {name: rows for name, rows in has_value.items() if rows.any() and not rows.all()}
    if not incomplete or not table.limits.is_active:
        return {}
    lone = dict(_find_in_groups(np.array(list(_list_groups(table, schema))), incomplete, table.persons))
    if shows_classes:
        classes = schema.targets(table) == np.arange(len(schema.classes))[:, None]
        lone |= {name: incomplete[name] for name, _ in _find_in_groups(classes, incomplete, table.persons)}
    return lone


def _list_groups(table: reading.Table, schema: Schema) -> Iterator[Flags]:
    """Yield each set of rows whose sums the hub gets from the products with one input."""
    for name, categories in schema.texts.items():
        places = table[name].indices_in(categories)
        yield from (places == place for place in np.unique(places))
    for name in (*schema.numbers, *schema.dates):
        values = schema.numbers_in(table, name)
        is_missing = np.isnan(values)
        yield from (is_missing, ~is_missing)
        if len(levels := np.unique(values[~is_missing])) == 2:
            yield from (values == level for level in levels)


def _find_in_groups(
    groups: Flags, has_value: dict[str, Flags], persons: Persons
) -> Iterator[tuple[str, Flags]]:
    """Yield each column with its rows that are the only person's in some group. groups: groups x rows."""
    counts = np.array(list(has_value.values()), np.float32) @ groups.T.astype(np.float32)
    may_be_one_person = (counts > 0) & (counts <= np.bincount(persons.keys).max())
    for (name, rows), candidates in zip(has_value.items(), may_be_one_person, strict=True):
        cells = (rows & group for group in groups[candidates])
        if lone := [cell for cell in cells if np.ptp(persons.keys[cell]) == 0]:
            yield name, np.logical_or.reduce(lone)
