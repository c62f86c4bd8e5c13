"""Hides the lone values of a table template by microaggregation. Pure.

The lone values of a column form a *pool*, which is padded until it has enough persons. Each cell in the pool
gets the pool's mean. That mean is nobody's own value, the model still sees who has a value at all, and the
column's sum stays as the summary has it, so that the hub finds nothing by subtracting the two.

In a sparse column, the pool can take every value, and one mean would erase what the column says about the
label. So a pool with enough persons has two means, of its lower and its upper half. A sum then shows the half
of a lone value, which is as much as a column with two values shows.

The hub can recognize a mean and subtract it. A value whose group has only pooled cells besides it is
therefore lone too, and the pool grows until there is no such value.
"""

from __future__ import annotations

import dataclasses
import datetime as dt

import numpy as np

from federation.analytics import reading
from federation.analytics.disclosure import lone_values
from federation.analytics.reader.cells import Column, Flags, Floats
from federation.analytics.training.schema import DAY_ZERO, Schema


def hide_lone_values(table: reading.Table, schema: Schema, *, shows_classes: bool) -> dict[str, Column]:
    """Return the columns that have lone values, without them. The label of a regression may be one.

    shows_classes: the hub reads this edge's sums of each class.
    """
    if not table.limits.is_active:
        return {}
    categories = [table[name].indices_in(texts) for name, texts in schema.texts.items()]
    if shows_classes:
        categories.append(schema.targets(table))
    category_groups = [group for places in categories for group in lone_values.group_by_category(places)]
    names = [*schema.numbers, *schema.dates]
    if not schema.classes:
        names.append(schema.label)
    pools = {name: _Pool(table, name, schema.numbers_in(table, name)) for name in names}
    # Averaging a column can change the groups that it defines, so the search repeats.
    while grown := _collect_lone_values(pools, category_groups, table):
        for name in grown:
            pools[name].complete()
    return {name: pool.to_column(schema) for name, pool in pools.items() if pool.rows.any()}


def _collect_lone_values(pools: dict[str, _Pool], categories: list[Flags], table: reading.Table) -> set[str]:
    """Add each lone value to its pool, with those that it leaves alone. Return the names of these pools."""
    groups = [*categories, *(group for pool in pools.values() for group in pool.groups)]
    grown, pending = set[str](), list(pools)
    while pending:
        suspects = [suspect for name in pending for suspect in pools[name].list_suspects()]
        lone = list(lone_values.find(suspects, groups, table.persons))
        for suspect, _, rows in lone:
            pools[suspect.name].rows |= rows
        pending = sorted({suspect.name for suspect, *_ in lone})
        grown.update(pending)
    return grown


class _Pool:
    """Holds the rows of one column that get their mean.

    groups: those that the column defines, as of the last `complete`.
    """

    def __init__(self, table: reading.Table, name: str, values: Floats) -> None:
        self._table, self._name, self._values = table, name, values
        self._suspects = lone_values.list_suspects(name, values, table.persons)
        self._is_exception = np.all([suspect.rows for suspect in self._suspects], axis=0)
        self.rows = np.zeros(len(values), np.bool_)
        self.groups = lone_values.group_by_number(values, table.persons)

    def _list_halves(self) -> list[Flags]:
        """Return the two halves of the pool, or the whole pool if either would have too few persons."""
        is_high = self._values > np.median(self._values[self.rows])
        halves = [self.rows & is_high, self.rows & ~is_high]
        are_enough = all(self._table.persons[half & self._is_exception].are_enough for half in halves)
        return halves if are_enough else [self.rows]

    def _average(self) -> Floats:
        """Return the column's values with the means in place."""
        averaged = self._values.copy()
        for half in self._list_halves():
            averaged[half] = self._values[half].mean()
        return averaged

    def list_suspects(self) -> list[lone_values.Suspect]:
        return [dataclasses.replace(suspect, rows=suspect.rows & ~self.rows) for suspect in self._suspects]

    def complete(self) -> None:
        """Add rows until the mean has enough persons, and until no few persons stand out from the column."""
        persons, is_filled = self._table.persons, ~np.isnan(self._values)
        is_rewritten = self._table.find_rewritten(self._name)
        while (is_free := is_filled & ~self.rows).any():
            is_exposed = np.zeros_like(is_free)
            if persons[self.rows].are_enough:
                averaged = self._average()[is_filled]
                is_tag = (is_rewritten & is_free)[is_filled]
                is_exposed[is_filled] = persons[is_filled].find_exposed(averaged, is_tag)
                if not is_exposed.any():
                    break
            if (is_exposed & is_free).any():
                self.rows |= is_exposed
            else:
                self.rows[self._choose_padding(is_free)] = True
        self.groups = lone_values.group_by_number(self._average(), persons)

    def _choose_padding(self, is_free: Flags) -> int:
        """Prefer a row without a background, of a person with few pooled rows. Its size has no say."""
        keys = self._table.persons.keys
        backgrounds = np.sum([~suspect.rows for suspect in self._suspects], axis=0)
        pooled_rows = np.bincount(keys, self.rows)[keys]
        return int(np.lexsort((pooled_rows, backgrounds, ~is_free))[0])

    def to_column(self, schema: Schema) -> Column:
        column = self._table[self._name]
        for half in self._list_halves():
            mean = float(self._values[half].mean())
            if self._name in schema.dates:
                has_times = np.nansum(self._values % 1) > 0
                date = DAY_ZERO + dt.timedelta(days=mean if has_times else round(mean))
                column = column.with_value(half, date.isoformat(timespec="seconds"))
            else:
                column = column.with_value(half, mean)
        return column
