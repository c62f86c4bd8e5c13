"""Applies a study's plan to one site's table: derived columns, criteria, and each model's rows. Pure."""

from __future__ import annotations

import dataclasses
from typing import Final

import numpy as np

from federation.analytics import reading
from federation.analytics.disclosure import studies
from federation.analytics.disclosure.studies import Reason, Refusal
from federation.analytics.formula_language import expressions, values
from federation.analytics.reader import cells, censored, dates_and_units
from federation.analytics.reader.cells import Flags, Floats
from federation.analytics.studies import plans

MOST_CODES: Final = 10
"""A column with more different values has measurements or names, and no codes."""
TIME_TOLERANCE: Final = float(np.sqrt(np.finfo(np.float64).eps))
"""Times that differ by less are tied, as in `aeqSurv` of R's package survival."""


class Cohort:
    """Holds a site's rows with a column for each factor of the plan, or raises Refusal.

    stages: all rows, and those that remain after each criterion. analysed: see `plans.Plan`.
    origins: by computed column, what the check must know about it.
    matched: the keys of `Plan.comparisons` that enough persons have. absent: those that nobody has.
    codes: by compared column, the values that enough persons have; none for a column of measurements.
    """

    def __init__(self, table: reading.Table, plan: plans.Plan, site_name: str) -> None:
        self.table = dataclasses.replace(table, columns=dict(table.columns), codebooks=dict(table.codebooks))
        self.origins: dict[str, studies.Origin] = {}
        self.matched: set[tuple[str, str]] = set()
        self.absent: set[tuple[str, str]] = set()
        self.codes: dict[str, list[str]] = {}
        self.group = plan.group
        self._computed: dict[str, values.Values] = {}

        # 1. The columns.
        columns = self.table.columns
        columns.setdefault(plans.SITE, cells.Column.of([site_name])[np.zeros(len(table), np.intp)])
        for name in columns.keys() & set(plan.columns):
            columns[name] = _without_unit(columns[name])
        for name, expression in plan.derived:
            self._add(name, expression, name)
        with_levels = {plan.group, *(factor.column for factor in plan.factors if factor.is_category)}
        for factor in plan.factors:
            if factor.column not in with_levels and censored.are_among_numbers(self.table[factor.column]):
                raise Refusal(Reason.WORDS, factor.label)  # >300 is neither a level nor a missing value
            self._add(factor.column, factor.expression, factor.label)

        # 2. The rows.
        self._conditions = {condition: self._find_rows(condition) for condition in plan.conditions}
        self.stages: list[Flags] = [np.ones(len(table), np.bool_)]
        for criterion in plan.criteria:
            self.stages.append(self.stages[-1] & self._conditions[criterion])
        self.analysed = self._find_complete(plan.models[0]) & self.stages[-1]

        # 3. The ties. 66.3 - 65.1 and 41.7 - 40.5 are not the same float.
        for time in filter(None, (model.formula.time for model in plan.models)):
            column = columns[time.column]
            columns[time.column] = dataclasses.replace(column, numbers=_tie(column.numbers))

    def find_rows_of(self, model: plans.Model) -> Flags:
        """Return which of the analysed rows a model has."""
        is_chosen = self._conditions[model.subset] if model.subset else self.analysed
        return np.asarray((is_chosen & self._find_complete(model))[self.analysed])

    def _find_complete(self, model: plans.Model) -> Flags:
        is_missing = [self.table[factor.column].is_gap for factor in model.formula.factors]
        return np.asarray(~np.any(is_missing, axis=0))

    def _find_rows(self, condition: expressions.Expression) -> Flags:
        """Return the rows that meet a condition. A missing value does not, as in R's `subset`."""
        name = condition.column or f" {condition.label}"
        self._add(name, condition, condition.label)
        result = expressions.read_column(self.table, name, self._computed)
        if not np.isin(result.numbers[~np.isnan(result.numbers)], (0, 1)).all():
            raise Refusal(Reason.CONDITION, condition.label)
        try:
            return np.asarray(values.to_truths(result) == 1)
        except values.NoNumbers:
            raise Refusal(Reason.CONDITION, condition.label) from None

    def _add(self, name: str, expression: expressions.Expression, subject: str) -> None:
        """Compute an expression, and add it to the table as a column.

        subject: what a refusal names.
        """
        table, parts = self.table, list[cells.Column]()
        if not table.columns.keys() >= set(expression.columns):
            raise Refusal(Reason.COLUMN, subject)
        studies.check_expression(table, expression, self.origins, subject)
        if expression.column == name:
            return
        table.require(expression.columns)
        try:
            result = expressions.compute(expression, table, self._computed, parts.append)
        except values.NoNumbers:
            raise Refusal(Reason.WORDS, subject) from None
        for column, constant in expression.list_comparisons():
            self._record_comparison(column, constant)
        origins = [
            self.origins.get(column) or studies.Origin.of_file(table, column) for column in expression.columns
        ]
        has_levels = result.kind in (values.Kind.TRUTH, values.Kind.TEXT) and result.column.text_counts
        self.origins[name] = studies.Origin.combine(origins, () if has_levels else parts)
        self._computed[name], table.columns[name] = result, result.column
        table.codebooks[name] = dict(result.codes)

    def _record_comparison(self, name: str, constant: values.Constant) -> None:
        column = expressions.read_column(self.table, name, self._computed)
        is_found = values.find_among(column, [constant]).numbers == 1
        key = name, expressions.spell_constant(constant)
        if self.table.persons[is_found].are_enough:
            self.matched.add(key)
        elif not is_found.any():
            self.absent.add(key)
        if column.column.count_categories() <= MOST_CODES:
            self.codes[name] = list(self.table.count_common(name))


def _tie(times: Floats) -> Floats:
    """Give times that differ only by rounding the first of them."""
    is_finite = np.isfinite(times)
    different, places = np.unique(times[is_finite], return_inverse=True)
    if len(different) < 2:
        return times
    begins_run = np.diff(different, prepend=-np.inf) > TIME_TOLERANCE * max(np.abs(different).mean(), 1)
    tied = np.array(times)
    tied[is_finite] = different[begins_run][np.cumsum(begins_run) - 1][places]
    return tied


def _without_unit(column: cells.Column) -> cells.Column:
    """Take `71.5 kg` for a number, unless there are so few values that they may be categories."""
    if len(column.text_counts) <= MOST_CODES:
        return column
    quantities = {
        text: quantity for text in column.text_counts if (quantity := dates_and_units.quantity(text))
    }
    units = {dates_and_units.unit_key(unit) for _, unit in quantities.values()}
    if len(quantities) == len(column.text_counts) and len(units) == 1:
        return column.with_texts(lambda text: quantities[text][0] if text in quantities else None)
    return column
