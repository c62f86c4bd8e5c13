"""Applies a study's plan to one site's table: derived columns, criteria, and each model's rows. Pure."""

from __future__ import annotations

import dataclasses

import numpy as np

from federation.tables import cells, expressions, measures, plans, reading
from federation.tables.cells import Flags
from federation.tables.disclosure import studies
from federation.tables.disclosure.studies import Refusal


class Cohort:
    """Holds a site's rows with a column for each factor of the plan, or raises Refusal.

    stages: all rows, and those that remain after each criterion. analysed: see `plans.Plan`.
    origins: by computed column, what the check must know about it.
    matched: those of `Plan.sought` that enough persons have.
    """

    def __init__(self, table: reading.Table, plan: plans.Plan, site_name: str) -> None:
        self.table, self.origins = (
            dataclasses.replace(table, columns=dict(table.columns)),
            dict[str, studies.Origin](),
        )
        columns, self.matched = self.table.columns, set[tuple[str, str]]()
        columns.setdefault(plans.SITE, cells.Column.of([site_name])[np.zeros(len(table), np.intp)])
        for name in columns.keys() & set(plan.columns):
            columns[name] = _without_unit(columns[name])
        for name, expression in plan.derived:
            self._add(name, expression, name)
        for factor in plan.factors:
            self._add(factor.column, factor.expression, factor.label)
        self._conditions = {condition: self._find_rows(condition) for condition in plan.conditions}
        everybody = np.ones(len(table), np.bool_)
        self.stages: list[Flags] = list(
            np.logical_and.accumulate([everybody, *map(self._conditions.__getitem__, plan.criteria)])
        )
        self.analysed = self._find_complete(plan.models[0]) & self.stages[-1]

    def find_rows_of(self, model: plans.Model) -> Flags:
        """Return which of the analysed rows a model has."""
        is_chosen = self._conditions[model.subset] if model.subset else self.analysed
        return np.asarray((is_chosen & self._find_complete(model))[self.analysed])

    def _find_complete(self, model: plans.Model) -> Flags:
        return np.asarray(
            ~np.any([self.table[factor.column].is_gap for factor in model.formula.factors], axis=0)
        )

    def _find_rows(self, condition: expressions.Expression) -> Flags:
        """A gap does not meet a condition, as in R's subset."""
        self._add(name := f" {condition.label}", condition, condition.label)
        try:
            return np.asarray(expressions.to_flags(self.table[condition.column or name]) == 1)
        except expressions.NoNumbers:
            raise Refusal("condition", condition.label) from None

    def _add(self, name: str, expression: expressions.Expression, subject: str) -> None:
        """Compute an expression, and add it to the table as a column.

        subject: what a refusal names.
        """
        table, parts = self.table, list[cells.Column]()
        if not table.columns.keys() >= set(expression.columns):
            raise Refusal("column", subject)
        studies.check_expression(table, expression, self.origins, subject)
        for own in dict(sought := {*expression.list_sought()}):
            self.matched |= sought & {(own, cells.category(text)) for text in table.count_common(own)}
        if expression.column == name:
            return
        try:
            table.require(expression.columns)
            column = expressions.evaluate(expression, table, parts.append)
        except expressions.NoNumbers:
            raise Refusal("words", subject) from None
        origins = [self.origins.get(own) or studies.Origin.of_file(table, own) for own in expression.columns]
        self.origins[name] = studies.Origin.combine(
            origins, () if expressions.is_category(expression) else parts
        )
        table.columns[name] = column


def _without_unit(column: cells.Column) -> cells.Column:
    """Take `71.5 kg` for a number, unless there are so few values that they may be categories."""
    if len(column.text_counts) <= 10:
        return column
    quantities = {text: quantity for text in column.text_counts if (quantity := measures.quantity(text))}
    units = {measures.unit_key(unit) for _, unit in quantities.values()}
    if len(quantities) == len(column.text_counts) and len(units) == 1:
        return column.with_texts(lambda text: quantities[text][0] if text in quantities else None)
    return column
