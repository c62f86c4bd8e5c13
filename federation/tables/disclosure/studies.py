"""Decides which of a study's levels, terms, counts and curves leave a site. Pure.

A study must be exact, so a site changes no cell of the model. It refuses the model instead.

Masks that the owner demands lift the threshold for counts, because the hub then reads only sums over all
sites. They lift neither the threshold for names nor the other two rules: a sum of texts shows each text, and
an age of 3000 dominates the sum over all sites too.
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Collection, Sequence
from typing import Final

import numpy as np

from federation.tables import exact_sums, reading, summaries
from federation.tables.cells import Flags, Floats, Indices
from federation.tables.disclosure import training
from federation.tables.disclosure.persons import find_varying

MAXIMUM_LEVELS, MAXIMUM_TIMES = 50, 50
REASONS: Final = {
    "few": "{} singles out too few persons",
    "apart": "{} singles out a few persons, who decide its sums almost alone",
    "terms": "the model of {} has too many terms for a site's persons",
    "identifier": "{} singles out each person, as an id or a name does",
    "owner": "its owner does not let templates use a column of {}",
    "levels": f"{{}} has more than {MAXIMUM_LEVELS} levels, or a very long one",
    "group": "the group has too many values, a very long one, or is a column that its owner keeps",
}


class Refusal(Exception):
    """A site refuses a model. args: a reason such as those of REASONS, and the factor or term."""


@dataclasses.dataclass(frozen=True)
class Term:
    """Describes a term of a model, or its outcome, time or offset.

    columns: of the table. values: rows x its columns in the model.
    codes: for each of its factors with levels, the place of each row's level.
    """

    label: str
    columns: Sequence[str]
    values: Floats
    codes: Sequence[Indices] = ()


class Check:
    """Judges what one site sends. included: the rows of the model. reviewed: the columns of its formula."""

    def __init__(self, table: reading.Table, included: Flags, reviewed: Collection[str]) -> None:
        self._reviewed = reviewed
        self._table, self._included, self._limits = table, included, table.limits
        self._model = table.rows(included)

    def check_columns(self, names: Sequence[str], label: str) -> None:
        """Raise Refusal if a factor uses a column that the owner keeps, or that identifies persons."""
        for name in names:
            if name in self._table.kept or name not in self._reviewed:
                raise Refusal("owner", label)
            if self._table.is_identifier(name):
                raise Refusal("identifier", label)

    def list_levels(self, name: str, label: str) -> list[str]:
        """Return the values of a factor that enough persons have. Raises: Refusal."""
        levels, has_rare = _list_common(self._model, name)
        if self._table.names_persons(name):
            raise Refusal("identifier", label)
        if has_rare and not self._limits.is_masked:
            raise Refusal("few", label)
        if _are_too_many(levels):
            raise Refusal("levels", label)
        return levels

    def list_groups(self, name: str, label: str) -> list[str]:
        """Return the groups of Table 1 that enough persons have. Raises: Refusal."""
        groups, _ = _list_common(self._table, name)
        if name in self._table.kept or self._table.names_persons(name) or _are_too_many(groups):
            raise Refusal("group", label)
        return groups

    def check_model(self, outcome: Term, terms: Sequence[Term], others: Sequence[Term]) -> None:
        """Raise Refusal unless the sums of a model may leave. others: its time and offsets."""
        persons, everything = self._model.persons, [outcome, *terms, *others]
        if not persons.count:
            return
        # With a term such as site:age, a sum over all sites is that of one site.
        is_pooled = self._limits.is_masked and not any(map(self._varies_by_site, terms))
        checked = [
            term for term in everything if not (is_pooled and len(term.columns) == len(term.codes) == 1)
        ]
        for term in checked:
            self._check_cells(term)
        size = sum(len(find_varying(term.values)) for term in terms) + 1
        if not persons.are_enough or size * self._limits.persons_per_term > persons.count:
            raise Refusal("terms", outcome.label)
        for term in checked:
            self._check_numbers(term)
        for count in range(len(checked), 0, -1):
            if not persons.find_set_apart(np.column_stack([term.values for term in checked[:count]])).any():
                break
        else:
            count = 0
        if count < len(checked):
            raise Refusal("apart", checked[count].label)

    def summarize(self, name: str) -> summaries.ColumnSummary:
        """Return a column's summary. It has the model's rows, so that the model's sums leave no rest."""
        return summaries.of_column(self._model, name) if name in self._reviewed else summaries.ColumnSummary()

    def sum_column(self, name: str) -> list[float]:
        """Return sum and sum of squares of a column, and whether it has fractions. They only set scales."""
        values = training.release_numbers(self._model, name, self._model[name].numbers)
        return [float(values.sum()), float(values @ values), float((values % 1).any())]

    def count_table_one(
        self, name: str, places: Indices, size: int, centre: float | None, groups: Indices, group_count: int
    ) -> tuple[Indices, Floats]:
        """Return the counts and moments of a column: one row for all patients, and one for each group.

        places: each row's level or bin; `size` for another value, and `size + 1` for a gap.
        centre: None for levels. groups: each row's, and `group_count` for the rest.
        The counts have a last entry, which is 1 if the row is withheld.
        """
        persons, is_masked = self._table.persons, self._limits.is_masked
        selections = [groups >= 0, *(groups == group for group in range(group_count + 1))]
        places = np.where(self._find_rests(places <= size, selections), size + 1, places)
        counts, moments = np.zeros((len(selections), size + 3), np.intp), np.zeros((len(selections), 2))
        for place, rows in enumerate(selections):
            counts[place, :-1] = np.bincount(places[rows], minlength=size + 2)
            if centre is None:
                is_small = persons[rows].find_small(places[rows], size + 2)[:-1].any()
                counts[place, -1] = is_small and not is_masked
                continue
            filled = rows & (places < size)
            values = self._table[name].numbers[filled] - centre
            moments[place] = values.sum(), values @ values
            if not is_masked:
                counts[place, :size] = persons[filled].count_in_bins(places[filled], size)
            if not (is_masked and place):
                is_exposed = persons[filled].find_exposed(values, self._table.find_rewritten(name)[filled])
                counts[place, -1] = persons[filled].are_few or is_exposed.any()
        is_withheld = counts[:, -1] > 0
        is_withheld[1:] = is_withheld.any()  # the other groups would give a withheld one away
        counts[is_withheld], moments[is_withheld] = 0, 0
        counts[:, -1] = is_withheld
        return counts, moments

    def count_survival(
        self, intervals: Indices, size: int, events: Flags, groups: Indices, group_count: int
    ) -> Indices | None:
        """Return groups x (events, censored) x intervals for the model's rows; None to withhold them."""
        counts = np.zeros((group_count, 2, size), np.intp)
        for group, side in np.ndindex(group_count, 2):
            rows = (groups == group) & (events != side)
            persons = self._model.persons[rows]
            if self._limits.is_masked:
                counts[group, side] = np.bincount(intervals[rows], minlength=size)
            elif persons.are_few:
                return None
            else:
                counts[group, side] = persons.count_in_bins(intervals[rows], size)
        return counts

    def _find_rests(self, is_filled: Flags, selections: Sequence[Flags]) -> Flags:
        """Return the rows that count as gaps, because they are the few by which two sums differ."""
        rests = [rows & is_filled & ~self._included for rows in selections[1:]]
        rests += [selections[-1] & is_filled] * (len(selections) > 2)
        small = [rows for rows in rests if self._table.persons[rows].are_few]
        return np.asarray(np.any([np.zeros_like(is_filled), *small], axis=0))

    def _varies_by_site(self, term: Term) -> bool:
        return len(term.columns) > 1 and any(
            len(self._model[name].category_counts()) < 2 for name in term.columns
        )

    def _check_cells(self, term: Term) -> None:
        if not term.codes:
            return
        if len(term.columns) == 1 and self._table.names_persons(term.columns[0]):
            raise Refusal("identifier", term.label)
        shape = [int(codes.max()) + 1 for codes in term.codes]
        if self._model.persons.find_small(
            np.ravel_multi_index(tuple(term.codes), shape), math.prod(shape)
        ).any():
            raise Refusal("few", term.label)

    def _check_numbers(self, term: Term) -> None:
        persons = self._model.persons
        for name in term.columns:
            is_rewritten = self._model.find_rewritten(name)
            if (
                is_rewritten.any()
                and (is_rewritten & persons.find_rare(self._model[name].categories()[1])).any()
            ):
                raise Refusal("few", term.label)
        if len(term.codes) < len(term.columns) and any(
            persons.find_dominant(own).any() for own in term.values.T
        ):
            raise Refusal("apart", term.label)


def _list_common(table: reading.Table, name: str) -> tuple[list[str], bool]:
    """Return the values that enough persons have, and whether there are others."""
    rows = table.count_common(name)
    return list(rows), sum(rows.values()) < (~table[name].is_gap).sum()


def _are_too_many(texts: Sequence[str]) -> bool:
    return len(texts) > MAXIMUM_LEVELS or any(
        len(text.encode()) > exact_sums.MAXIMUM_TEXT_BYTES for text in texts
    )
