"""One site's rows as the numbers of a model. The edge's check of disclosure decides which sums may leave."""

import dataclasses
import functools
import math
from collections.abc import Sequence
from typing import Any

import numpy as np
import numpy.typing as npt

from federation.tables import cells, measures, reading
from federation.tables.disclosure import studies
from federation.tables.disclosure.studies import Refusal
from federation.tables.settings import Settings

from . import families, formulas

SITE = "site"  # in a formula, the name of the edge, unless the table has such a column
MAXIMUM_COEFFICIENTS = 500
REASONS = {
    "column": "a site lacks the column of {}",
    "words": "{} has cells that are no number",
    "infinite": "{} is not finite for some rows, as log(0) is",
    "negative": "{} is a count or a time, and has negative values",
    **studies.REASONS,
}

Levels = tuple[tuple[str, tuple[str, ...]], ...]


class Site:
    """table: all rows. included: those without a gap in a column of the formula.

    formula, settings and group come from the run config, which the owner approves, and never from a message.
    """

    def __init__(
        self, path: str, formula: formulas.Formula, settings: Settings, group: str, name: str
    ) -> None:
        self.formula, self.group = formula, group
        self.table = _read_table(path, settings, formula.outcome.columns[0])
        rows = len(self.table)
        self.table.columns.setdefault(SITE, cells.Column.of([name])[np.zeros(rows, int)])
        for column in self.table.columns.keys() & {*formula.columns}:
            self.table.columns[column] = _without_unit(self.table[column])
        self.included: cells.Flags = ~np.any(
            [self.table[column].is_gap for column in formula.columns], axis=0
        )
        self.check = studies.Check(self.table, self.included, settings.study_columns)
        self.clusters = None  # of the robust errors
        if settings.person:
            if settings.person not in self.table.columns:
                raise ValueError(
                    f"no table has the column {settings.person}; correct person in training.yaml"
                )
            places = self.table[settings.person].categories()[1]
            keys = np.where(places > 0, rows + places, np.arange(rows))
            self.clusters = np.unique(keys[self.included], return_inverse=True)[1]

    def has_texts(self, factor: formulas.Factor) -> bool:
        """Whether a factor has categories here. Raises: Refusal."""
        if not self.table.columns.keys() >= set(factor.columns):
            raise Refusal("column", factor.label)
        self.check.check_columns(factor.columns, factor.label)
        columns = [self.table[name] for name in factor.columns]
        if factor.is_category or not any(column.text_counts for column in columns):
            return factor.is_category
        is_predictor = factor.column and any(factor in term for term in self.formula.terms)
        if not is_predictor or (~np.isnan(columns[0].numbers)).sum() > columns[0].text_counts.total():
            raise Refusal("words", factor.label)
        return True

    @functools.lru_cache(maxsize=1)  # noqa: B019 - there is one site
    def design(self, all_levels: Levels) -> families.Rows:
        """Return the included rows as numbers, if the check lets their sums leave. Raises: Refusal.

        all_levels: pairs of a factor's label and its levels. The first is the reference, and an event is
        second.
        """
        formula, levels = self.formula, dict(all_levels)
        values = {factor.label: self._values(factor, levels.get(factor.label)) for factor in formula.factors}
        sizes = [[len(levels.get(factor.label, "1")) for factor in term] for term in formula.terms]
        if sum(map(math.prod, sizes)) > MAXIMUM_COEFFICIENTS:
            raise Refusal("terms", formula.outcome.label)
        matrix, _, owners = formula.matrix(values, levels)

        def to_term(factors: Sequence[formulas.Factor], numbers: npt.NDArray[Any]) -> studies.Term:
            codes = [values[factor.label] for factor in factors if factor.label in levels]
            columns = [name for factor in factors for name in factor.columns]
            return studies.Term(formulas.label_of(factors), columns, numbers.astype(float), codes)

        outcome, *others = (
            to_term([factor], values[factor.label][:, None])
            for factor in filter(None, (formula.outcome, formula.time, *formula.offsets))
        )
        terms = [
            to_term(term, matrix[:, [owner == term for owner in owners]]) for term in formula.terms if term
        ]
        self.check.check_model(outcome, terms, others)
        offset = sum((values[factor.label] for factor in formula.offsets), np.zeros(len(matrix)))
        time = values[formula.time.label] if formula.time else None
        return families.Rows(matrix, outcome.values[:, 0], offset, time, self.clusters)

    def _values(self, factor: formulas.Factor, levels: Sequence[str] | None) -> npt.NDArray[Any]:
        self.check.check_columns(factor.columns, factor.label)  # the hub may have skipped `has_texts`
        if levels is not None:
            if ((places := self.table[factor.column][self.included].indices_in(levels)) < 0).any():
                raise Refusal("few", factor.label)  # no site has named one of the levels
            return places
        values = factor.values(lambda name: self.table[name].numbers[self.included])
        if not np.isfinite(values).all():
            raise Refusal("infinite", factor.label)
        is_count = factor == self.formula.outcome and self.formula.family == "poisson"
        if (is_count or factor == self.formula.time) and (values < 0).any():
            raise Refusal("negative", factor.label)
        return values


def _read_table(path: str, settings: Settings, outcome: str) -> reading.Table:
    """Read the files that have the outcome. If none has it, `has_texts` refuses."""
    try:
        return reading.read(path, dataclasses.replace(settings, label=outcome), keeps_all_rows=True)
    except reading.NoLabel:
        return reading.read(path, settings, keeps_all_rows=True)


def _without_unit(column: cells.Column) -> cells.Column:
    """Take `71.5 kg` for a number, unless there are so few values that they may be categories."""
    if len(column.text_counts) <= 10:
        return column
    quantities = {text: quantity for text in column.text_counts if (quantity := measures.quantity(text))}
    units = {measures.unit_key(unit) for _, unit in quantities.values()}
    if len(quantities) == len(column.text_counts) and len(units) == 1:
        return column.with_texts(lambda text: quantities[text][0] if text in quantities else None)
    return column
