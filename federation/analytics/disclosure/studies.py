"""Decides which of a study's columns, levels and models a site accepts. Pure.

A study must be exact, so a site changes no cell of a model. It refuses the model instead.

Masks that the owner demands lift the threshold for counts, because the hub then reads only sums over all
sites. They lift neither the threshold for names nor the other two rules: a sum of texts shows each text, and
an age of 3000 dominates the sum over all sites too. And they hide nothing in a cell to which only this site
adds. A column that is constant here may be the site's name, so the cells that it divides count as such.
"""

from __future__ import annotations

import dataclasses
import enum
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import numpy as np

from federation.analytics import reading
from federation.analytics.disclosure import blending, lone_values
from federation.analytics.disclosure.persons import Persons, find_varying
from federation.analytics.formula_language import expressions
from federation.analytics.reader import cells
from federation.analytics.reader.cells import Flags, Floats, Indices
from federation.analytics.studies import exact_sums
from federation.analytics.training import summaries

MAXIMUM_LEVELS, MAXIMUM_TIMES = 50, 50
"""The most levels of a factor, and the most times of a survival curve."""


class Reason(enum.StrEnum):
    """Why a site refuses. A reason travels as its place, so neither number nor order may change."""

    COLUMN = "column"
    WORDS = "words"
    CONDITION = "condition"
    INFINITE = "infinite"
    NEGATIVE = "negative"
    FEW = "few"
    APART = "apart"
    SMALL = "small"
    TERMS = "terms"
    IDENTIFIER = "identifier"
    OWNER = "owner"
    LEVELS = "levels"
    UNMASKED = "unmasked"
    GROUP = "group"


REASONS: Final[Mapping[str, str]] = {
    Reason.COLUMN: "a site lacks the column of {}",
    Reason.WORDS: "{} has cells that are not numbers",
    Reason.CONDITION: "{} is not a condition",
    Reason.INFINITE: "{} is not finite for some rows, as log(0) is",
    Reason.NEGATIVE: "{} is a count or a time, and has negative values",
    Reason.FEW: "{} singles out too few persons",
    Reason.APART: "{} singles out a few persons, who decide its sums almost alone",
    Reason.SMALL: "it has too few persons for a model of {}",
    Reason.TERMS: "the model of {} has too many terms for a site's persons",
    Reason.IDENTIFIER: "{} singles out each person, as an id or a name does",
    Reason.OWNER: "its owner does not let templates use a column of {}",
    Reason.LEVELS: f"{{}} has more than {MAXIMUM_LEVELS} levels, or a very long one",
    Reason.UNMASKED: (
        "{} singles out too few persons, and secure aggregation cannot hide them at a site that withholds a "
        "model"
    ),
    Reason.GROUP: "the group has too many values, a very long one, or is a column that its owner keeps",
}


class Remedy(enum.Flag):
    """The steps of which only the site's rows show whether they can end a refusal."""

    NONE = 0
    MASKS = enum.auto()
    MERGING = enum.auto()
    LOGARITHM = enum.auto()
    MISSING_CODES = enum.auto()
    TRUE_PERSON = enum.auto()
    NO_SITE_TERM = enum.auto()


class Refusal(Exception):
    """A site refuses a model.

    reason: a Reason. subject: the factor, term or condition.
    grouping: for a lone value of the subject, the term that defines its group. The group itself is not named.
    """

    def __init__(self, reason: str, subject: str, remedies: Remedy = Remedy.NONE, grouping: str = "") -> None:
        super().__init__(reason, subject)
        self.reason, self.subject, self.remedies, self.grouping = Reason(reason), subject, remedies, grouping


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
        earlier_parts = [part for origin in origins for part in origin.parts]
        all_parts = {id(part): part for part in (*parts, *earlier_parts)}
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

    @property
    def is_one_category(self) -> bool:
        return len(self.columns) == len(self.codes) == 1

    @property
    def has_numbers(self) -> bool:
        return len(self.codes) < len(self.columns)

    @property
    def combinations(self) -> Indices:
        """For each row, a number for the combination of its levels."""
        return np.ravel_multi_index(tuple(self.codes), [int(codes.max()) + 1 for codes in self.codes])

    def list_groups(self, persons: Persons) -> list[Flags]:
        """Return each set of rows whose sums the hub gets from the products with this term."""
        categories = [*self.codes, self.combinations] if len(self.codes) > 1 else self.codes
        groups = [group for places in categories for group in lone_values.group_by_category(places)]
        if self.has_numbers:
            groups += [
                group for column in self.values.T for group in lone_values.group_by_number(column, persons)
            ]
        return groups

    def with_implied_levels(self) -> Term:
        """Return a column of 0 and 1 as the category that it is, and any other term unchanged."""
        is_one_number = len(self.columns) == self.values.shape[1] == 1 and not self.codes
        if is_one_number and np.isin(self.values, (0, 1)).all():
            return dataclasses.replace(self, codes=[self.values[:, 0].astype(np.intp)])
        return self


def check_expression(
    table: reading.Table, expression: expressions.Expression, derived: Mapping[str, Origin], subject: str
) -> None:
    """Raise Refusal if an expression uses a column that the owner keeps, or picks persons by their names."""
    for name in expression.columns:
        if name in table.kept and name not in derived:
            raise Refusal(Reason.OWNER, subject)
        if name not in derived and table.is_identifier(name):
            raise Refusal(Reason.IDENTIFIER, subject)
    for part in expression.walk():
        if part.operation in ("==", "!=", "in") and any(map(table.names_persons, part.columns)):
            raise Refusal(Reason.IDENTIFIER, subject)


class Check:
    """Judges what a site sends about some of its rows.

    may_pool: False where masks may hide nothing, because other sites may add nothing to the same sums.
    is_pooled: the hub reads these rows' counts only in a sum over all sites.
    """

    def __init__(
        self, table: reading.Table, rows: Indices, origins: Mapping[str, Origin], *, may_pool: bool = True
    ) -> None:
        self.table, self._all, self._rows, self._origins = table.rows(rows), table, rows, origins
        self.is_pooled = table.limits.is_masked and may_pool
        self._could_pool = may_pool and not table.limits.is_masked

    def is_constant(self, name: str) -> bool:
        """Whether a column follows from one that has a single value at this site, as `site` has."""
        inputs = self._find_origin(name).inputs
        return any(column[self._rows].count_categories() < 2 for column, _ in inputs)

    def list_levels(self, name: str, label: str, *, allows_rare: bool) -> list[str]:
        """Return the values of a column that enough persons have. Raises: Refusal."""
        common_rows = self.table.count_common(name)
        if self.table.persons.are_few and not allows_rare:
            raise self._refuse_size(Reason.SMALL, label)
        if self.table.names_persons(name):
            raise Refusal(Reason.IDENTIFIER, label)
        has_rare = common_rows.total() < (~self.table[name].is_gap).sum()
        if has_rare and not (self.is_pooled or allows_rare):
            masks = Remedy.MASKS if self._could_pool else Remedy.NONE
            raise Refusal(Reason.FEW, label, masks | self.find_merging([name]))
        has_long_name = any(len(level.encode()) > exact_sums.MAXIMUM_TEXT_BYTES for level in common_rows)
        if len(common_rows) > MAXIMUM_LEVELS or has_long_name:
            raise Refusal(Reason.LEVELS, label)
        return list(common_rows)

    def list_groups(self, name: str, label: str) -> list[str]:
        """Return the groups of Table 1 that enough persons have. Raises: Refusal."""
        if name in self.table.kept and name not in self._origins:
            raise Refusal(Reason.GROUP, label)
        try:
            return self.list_levels(name, label, allows_rare=True)
        except Refusal:
            raise Refusal(Reason.GROUP, label) from None

    def find_merging(self, names: Iterable[str]) -> Remedy:
        """Return MERGING if one of these columns of a file would still vary with one level less."""
        level_counts = [self.table[name].count_categories() for name in names if name not in self._origins]
        can_merge = any(2 < count <= MAXIMUM_LEVELS for count in level_counts)
        return Remedy.MERGING if can_merge else Remedy.NONE

    def check_model(self, outcome: Term, terms: Sequence[Term], others: Sequence[Term]) -> None:
        """Raise Refusal unless the sums of a model may leave. others: its time and offsets."""
        persons = self.table.persons
        if not persons.count:
            return
        if persons.are_few:
            raise self._refuse_size(Reason.SMALL, outcome.label)
        coefficients = sum(len(find_varying(term.values)) for term in terms) + 1  # with the intercept
        if coefficients * self.table.limits.persons_per_term > persons.count:
            raise self._refuse_size(Reason.TERMS, outcome.label)

        all_terms = [term.with_implied_levels() for term in (outcome, *terms, *others)]
        # Under masks, the threshold remains for the terms that are more than one category.
        checked_under_masks = [term for term in all_terms if not term.is_one_category]
        # A model has the sums of each term's product with each other. Those with `site` are this site's.
        has_site_term = any(self.is_constant(name) for term in terms for name in term.columns)
        is_hidden = self.is_pooled and not has_site_term
        if is_hidden:
            refusal = self._judge_terms(checked_under_masks)
        else:
            refusal = self._judge_terms(all_terms) or self._judge_products([outcome, *terms])
        if refusal is None:
            return
        if (self.is_pooled or self._could_pool) and self._judge_terms(checked_under_masks) is None:
            if self._could_pool:
                refusal.remedies |= Remedy.MASKS
            if has_site_term:
                refusal.remedies |= Remedy.NO_SITE_TERM
        raise refusal

    def judge_origin(self, name: str) -> str:
        """Return a Reason if a rewritten cell or a part of an expression marks a few persons, or else ""."""
        origin, persons = self._find_origin(name), self.table.persons
        for column, all_rewritten in origin.inputs:
            is_rewritten = all_rewritten[self._rows]
            if not is_rewritten.any():
                continue
            places = column[self._rows].category_indices()
            if persons.find_rare(places)[is_rewritten].any():
                return Reason.FEW
        for part in origin.parts:
            numbers = part.numbers[self._rows]
            is_finite = np.isfinite(numbers)
            if persons[is_finite].find_dominant(numbers[is_finite]).any():
                return Reason.APART
        return ""

    def summarize(self, name: str) -> summaries.ColumnSummary:
        """Return the summary of a file's column. With the model's rows, their sums leave no rest."""
        is_hidden = name in self._origins or self.judge_origin(name)
        return summaries.ColumnSummary() if is_hidden else summaries.of_column(self.table, name)

    def sum_column(self, name: str) -> list[float]:
        """Return a column's count, sum and sum of squares, and whether it has fractions. They set scales."""
        numbers = self.table[name].numbers
        is_usable = np.isfinite(numbers) & (not self.judge_origin(name))
        values = blending.release_numbers(self.table, name, np.where(is_usable, numbers, np.nan))
        return [len(values), float(values.sum()), float(values @ values), float((values % 1).any())]

    def _find_origin(self, name: str) -> Origin:
        return self._origins.get(name) or Origin.of_file(self._all, name)

    def _refuse_size(self, reason: Reason, subject: str) -> Refusal:
        return Refusal(reason, subject, Remedy.TRUE_PERSON if self.table.has_guessed_persons else Remedy.NONE)

    def _judge_terms(self, terms: Sequence[Term]) -> Refusal | None:
        """Apply the rules of threshold, dominance and leverage, and return the first finding."""
        return self._judge_threshold(terms) or self._judge_dominance(terms) or self._judge_leverage(terms)

    def _judge_threshold(self, terms: Sequence[Term]) -> Refusal | None:
        """Each combination of a term's levels needs enough persons, or none."""
        for term in terms:
            if not term.codes:
                continue
            if len(term.columns) == 1 and self.table.names_persons(term.columns[0]):
                return Refusal(Reason.IDENTIFIER, term.label)
            if self.table.persons.find_rare(term.combinations).any():
                merging = Remedy.NONE if term.has_numbers else self.find_merging(term.columns)
                return Refusal(Reason.FEW, term.label, merging)
        return None

    def _judge_dominance(self, terms: Sequence[Term]) -> Refusal | None:
        persons = self.table.persons
        for term in terms:
            for name in term.columns:
                if reason := self.judge_origin(name):
                    return Refusal(reason, term.label)
            if term.has_numbers and any(persons.find_dominant(column).any() for column in term.values.T):
                return Refusal(Reason.APART, term.label, self._find_remedies_for_dominance(term))
        return None

    def _judge_leverage(self, terms: Sequence[Term]) -> Refusal | None:
        """Name the first term with which the model sets persons apart."""
        culprit = None
        for count in range(len(terms), 0, -1):
            matrix = np.column_stack([term.values for term in terms[:count]])
            if not self.table.persons.find_set_apart(matrix).any():
                break
            culprit = terms[count - 1]
        return None if culprit is None else Refusal(Reason.APART, culprit.label)

    def _judge_products(self, terms: Sequence[Term]) -> Refusal | None:
        """Name the first number whose sum over a group is one person's value; see `lone_values`."""
        persons = self.table.persons
        suspects = [
            self._undo_transformation(suspect, term)
            for term in terms
            if term.has_numbers
            for column in term.values.T
            for suspect in lone_values.list_suspects(term.label, column, persons)
        ]
        groups = [(term, group) for term in terms for group in term.list_groups(persons)]
        lone = next(lone_values.find(suspects, [group for _, group in groups], persons), None)
        if lone is None:
            return None
        suspect, place, _ = lone
        grouping, _ = groups[place]
        merging = Remedy.NONE if grouping.has_numbers else self.find_merging(grouping.columns)
        return Refusal(Reason.APART, suspect.name, merging, grouping.label)

    def _undo_transformation(self, suspect: lone_values.Suspect, term: Term) -> lone_values.Suspect:
        """Return the suspect with the file's numbers, so that a small count stays one in `log(falls + 1)`."""
        inputs = self._find_origin(term.columns[0]).inputs
        if len(term.columns) > 1 or len(inputs) != 1:
            return suspect
        numbers = inputs[0][0].numbers[self._rows]
        backgrounds = np.unique(numbers[~suspect.rows])
        if len(backgrounds) != 1 or np.isnan(numbers).any():
            return suspect
        return dataclasses.replace(suspect, values=numbers, background=float(backgrounds[0]))

    def _find_remedies_for_dominance(self, term: Term) -> Remedy:
        """Try the logarithm of a column, and its rows without the dominant ones."""
        if len(term.columns) > 1 or term.columns[0] in self._origins:
            return Remedy.NONE
        numbers, persons, remedies = term.values[:, 0], self.table.persons, Remedy.NONE
        if (numbers > 0).all() and not persons.find_dominant(np.log(numbers)).any():
            remedies |= Remedy.LOGARITHM
        is_usual = ~persons.find_dominant(numbers)
        if np.ptp(numbers[is_usual]) and not persons[is_usual].find_dominant(numbers[is_usual]).any():
            remedies |= Remedy.MISSING_CODES
        return remedies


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
        is_indicator = ((columns == 0) | (columns == 1)).all(axis=0)
        columns = columns[:, is_indicator]
        sets = np.zeros((len(is_chosen), columns.shape[1]), np.bool_)
        sets[is_chosen] = columns
        return sets

    def find_exposed(self, sets: Flags) -> Flags:
        """Return the rows that would be set apart with these further sets. sets: rows x sets."""
        is_exposed = np.zeros(len(sets), np.bool_)
        for new in sets.T:
            for old in self._sets.T:
                difference = new != old
                if self._persons[difference].are_few:
                    is_exposed |= difference
        # A cell may be small itself. That must not excuse a model that sets the same persons apart.
        comparisons = [self._sets]
        if self._cells.size:
            comparisons.append(np.hstack([self._sets, self._cells]))
        for earlier in comparisons:
            before = self._persons.find_set_apart(earlier.astype(np.float64))
            after = self._persons.find_set_apart(np.hstack([earlier, sets]).astype(np.float64))
            is_exposed |= after & ~before
        return is_exposed

    def add(self, sets: Flags) -> None:
        self._sets = np.hstack([self._sets, sets])

    def add_outcome(self, places: Indices) -> None:
        """Add the events and the other rows of each set so far, as the tables print them by level and group.

        places: for each row, 1 for an event, 0 for none, and -1 for a missing value.
        """
        by_outcome = [self._sets & (places == place)[:, None] for place in (0, 1)]
        self._cells = np.hstack([self._cells, *by_outcome])
