"""Decides which of a study's columns, levels and models a site accepts. Pure.

A study must be exact, so a site changes no cell of a model. It refuses the model instead.

Masks that the owner demands lift the threshold for counts, because the hub then reads only sums over all
sites. They lift neither the threshold for names nor the other two rules: a sum of texts shows each text, and
an age of 3000 dominates the sum over all sites too.
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import numpy as np

from federation.tables import cells, exact_sums, expressions, reading, summaries
from federation.tables.cells import Flags, Floats, Indices
from federation.tables.disclosure import training
from federation.tables.disclosure.persons import Persons, find_varying

MAXIMUM_LEVELS, MAXIMUM_TIMES = 50, 50
REASONS: Final = {
    "column": "a site lacks the column of {}",
    "words": "{} has cells that are no number",
    "condition": "{} is no condition",
    "infinite": "{} is not finite for some rows, as log(0) is",
    "negative": "{} is a count or a time, and has negative values",
    "few": "{} singles out too few persons",
    "apart": "{} singles out a few persons, who decide its sums almost alone",
    "small": "it has too few persons for a model of {}",
    "terms": "the model of {} has too many terms for a site's persons",
    "identifier": "{} singles out each person, as an id or a name does",
    "owner": "its owner does not let templates use a column of {}",
    "levels": f"{{}} has more than {MAXIMUM_LEVELS} levels, or a very long one",
    "unmasked": "{} singles out too few persons, and masks cannot hide them at a site that withholds a model",
    "group": "the group has too many values, a very long one, or is a column that its owner keeps",
}


class Refusal(Exception):
    """A site refuses a model. args: a key of REASONS, and the factor, term or condition."""


@dataclasses.dataclass(frozen=True)
class Origin:
    """Describes where the values of a column come from. Each array has all rows of the site.

    inputs: the columns of the files, each with the rows that a setting has rewritten.
    parts: see `expressions.evaluate`.
    """

    inputs: Sequence[tuple[cells.Column, Flags]]
    parts: Sequence[cells.Column] = ()

    @classmethod
    def of_file(cls, table: reading.Table, name: str) -> Origin:
        return cls([(table[name], table.find_rewritten(name))])

    @classmethod
    def combine(cls, origins: Sequence[Origin], parts: Iterable[cells.Column]) -> Origin:
        """Each input and part is there once, however often derived columns use it."""
        inputs = {id(pair[0]): pair for origin in origins for pair in origin.inputs}
        all_parts = {
            id(part): part for part in (*parts, *(own for origin in origins for own in origin.parts))
        }
        return cls(list(inputs.values()), list(all_parts.values()))


@dataclasses.dataclass(frozen=True)
class Term:
    """Describes a term of a model, or its outcome, time or offset.

    columns: of the table, one for each factor. values: rows x its columns in the model.
    codes: for each of its factors with levels, the place of each row's level.
    """

    label: str
    columns: Sequence[str]
    values: Floats
    codes: Sequence[Indices] = ()


def check_expression(
    table: reading.Table, expression: expressions.Expression, derived: Mapping[str, Origin], subject: str
) -> None:
    """Raise Refusal if an expression uses a column that the owner keeps, or picks persons by their names."""
    for name in expression.columns:
        if name in table.kept and name not in derived:
            raise Refusal("owner", subject)
        if name not in derived and table.is_identifier(name):
            raise Refusal("identifier", subject)
    for part in expression.walk():
        if part.operation in ("==", "!=", "in") and any(map(table.names_persons, part.columns)):
            raise Refusal("identifier", subject)


class Check:
    """Judges what a site sends about some of its rows.

    may_pool: False where masks may hide nothing. That is a model that other sites may withhold, and all of a
        site that withholds a model: the sums with that site, less those without it, are its own.
    """

    def __init__(
        self, table: reading.Table, rows: Indices, origins: Mapping[str, Origin], *, may_pool: bool = True
    ) -> None:
        self.table, self._all, self._rows, self._origins = table.rows(rows), table, rows, origins
        self.is_pooled = table.limits.is_masked and may_pool

    def list_levels(self, name: str, label: str, *, allows_rare: bool) -> list[str]:
        """Return the values of a column that enough persons have. Raises: Refusal."""
        rows = self.table.count_common(name)
        if self.table.persons.are_few and not allows_rare:
            raise Refusal("small", label)
        if self.table.names_persons(name):
            raise Refusal("identifier", label)
        if rows.total() < (~self.table[name].is_gap).sum() and not (self.is_pooled or allows_rare):
            raise Refusal("few", label)
        if len(rows) > MAXIMUM_LEVELS or any(
            len(text.encode()) > exact_sums.MAXIMUM_TEXT_BYTES for text in rows
        ):
            raise Refusal("levels", label)
        return list(rows)

    def list_groups(self, name: str, label: str) -> list[str]:
        """Return the groups of Table 1 that enough persons have. Raises: Refusal."""
        try:
            if name in self.table.kept and name not in self._origins:
                raise Refusal
            return self.list_levels(name, label, allows_rare=True)
        except Refusal:
            raise Refusal("group", label) from None

    def check_model(self, outcome: Term, terms: Sequence[Term], others: Sequence[Term]) -> None:
        """Raise Refusal unless the sums of a model may leave. others: its time and offsets."""
        persons = self.table.persons
        if not persons.count:
            return
        if persons.are_few:
            raise Refusal("small", outcome.label)
        # With a term such as site:age, a sum over all sites is that of one site.
        is_pooled = self.is_pooled and not any(map(self._varies_by_site, terms))
        checked = [
            term
            for term in (outcome, *terms, *others)
            if not (is_pooled and len(term.columns) == len(term.codes) == 1)
        ]
        for term in checked:
            self._check_cells(term)
        size = sum(len(find_varying(term.values)) for term in terms) + 1
        if size * self.table.limits.persons_per_term > persons.count:
            raise Refusal("terms", outcome.label)
        for term in checked:
            if reason := next(filter(None, map(self.judge_origin, term.columns)), ""):
                raise Refusal(reason, term.label)
            if len(term.codes) < len(term.columns) and any(
                persons.find_dominant(own).any() for own in term.values.T
            ):
                raise Refusal("apart", term.label)
        count = len(checked)
        while (
            count and persons.find_set_apart(np.column_stack([own.values for own in checked[:count]])).any()
        ):
            count -= 1
        if count < len(checked):
            raise Refusal("apart", checked[count].label)

    def judge_origin(self, name: str) -> str:
        """Return a reason if a rewritten cell or a part of an expression marks a few persons."""
        origin, persons = self._find_origin(name), self.table.persons
        for column, is_rewritten in origin.inputs:
            if (
                is_rewritten[self._rows].any()
                and (is_rewritten[self._rows] & persons.find_rare(column[self._rows].categories()[1])).any()
            ):
                return "few"
        for numbers in (part.numbers[self._rows] for part in origin.parts):
            if persons[np.isfinite(numbers)].find_dominant(numbers[np.isfinite(numbers)]).any():
                return "apart"
        return ""

    def summarize(self, name: str) -> summaries.ColumnSummary:
        """Return the summary of a file's column. With the model's rows, their sums leave no rest."""
        is_hidden = name in self._origins or self.judge_origin(name)
        return summaries.ColumnSummary() if is_hidden else summaries.of_column(self.table, name)

    def sum_column(self, name: str) -> list[float]:
        """Return a column's count, sum and sum of squares, and whether it has fractions. They set scales."""
        numbers = self.table[name].numbers
        is_usable = np.isfinite(numbers) & (not self.judge_origin(name))
        values = training.release_numbers(self.table, name, np.where(is_usable, numbers, np.nan))
        return [len(values), float(values.sum()), float(values @ values), float((values % 1).any())]

    def _find_origin(self, name: str) -> Origin:
        return self._origins.get(name) or Origin.of_file(self._all, name)

    def _varies_by_site(self, term: Term) -> bool:
        inputs = [column for name in term.columns for column, _ in self._find_origin(name).inputs]
        return len(inputs) > 1 and any(len(column[self._rows].category_counts()) < 2 for column in inputs)

    def _check_cells(self, term: Term) -> None:
        if not term.codes:
            return
        if len(term.columns) == 1 and self.table.names_persons(term.columns[0]):
            raise Refusal("identifier", term.label)
        shape = [int(codes.max()) + 1 for codes in term.codes]
        if self.table.persons.find_small(
            np.ravel_multi_index(tuple(term.codes), shape), math.prod(shape)
        ).any():
            raise Refusal("few", term.label)


class RowSets:
    """Holds the sets of rows whose sums a site sends, so that no difference of sums is that of a few persons.

    A model has the set of all its rows, and one for each of its levels, for its events and for the others.
    """

    def __init__(self, persons: Persons) -> None:
        self._persons, self._sets = persons, np.ones((len(persons.keys), 1), np.bool_)
        self._cells = self._sets[:, :0]

    @staticmethod
    def of_model(matrix: Floats, outcome: Floats, is_chosen: Flags) -> Flags:
        """Return analysed rows x the sets of a model. is_chosen: the analysed rows that it has."""
        columns = np.column_stack([np.ones(len(outcome)), matrix, outcome, 1 - outcome])
        columns = columns[:, ((columns == 0) | (columns == 1)).all(axis=0)]
        sets = np.zeros((len(is_chosen), columns.shape[1]), np.bool_)
        sets[is_chosen] = columns
        return sets

    def find_exposed(self, sets: Flags) -> Flags:
        """Return the rows that would be set apart with these further sets. sets: rows x sets."""
        is_exposed = np.zeros(len(sets), np.bool_)
        for new in sets.T:
            for old in self._sets.T:
                is_exposed |= (new != old) & self._persons[new != old].are_few
        # A cell may be small itself. That must not excuse a model that sets the same persons apart.
        for earlier in [self._sets] + [np.hstack([self._sets, self._cells])] * bool(self._cells.size):
            before, after = (
                self._persons.find_set_apart(own.astype(np.float64))
                for own in (earlier, np.hstack([earlier, sets]))
            )
            is_exposed |= after & ~before
        return is_exposed

    def add(self, sets: Flags) -> None:
        self._sets = np.hstack([self._sets, sets])

    def add_outcome(self, places: Indices) -> None:
        """Add the events and the other rows of each set so far, as the tables print them by level and group.

        places: for each row, 1 for an event, 0 for none, and -1 for a gap.
        """
        by_outcome = [self._sets & (places == place)[:, None] for place in (0, 1)]
        self._cells = np.hstack([self._cells, *by_outcome])
