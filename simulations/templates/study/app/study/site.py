"""One site's rows as the numbers of each model. The edge's check of disclosure decides what leaves."""

import dataclasses
import functools
import json
import math
from collections.abc import Sequence
from typing import Any

import numpy as np
import numpy.typing as npt

from federation.tables import cohorts, plans, reading
from federation.tables.cells import Indices
from federation.tables.disclosure import studies, study_plans
from federation.tables.disclosure.persons import find_pairs
from federation.tables.disclosure.studies import Reason, Refusal
from federation.tables.formulas import Factor, Formula
from federation.tables.settings import Settings

from . import designs, families

MAXIMUM_COEFFICIENTS = 500


class Site:
    """Holds the analysed rows of one site, or raises Refusal.

    The plan and the settings come from the run config, which the owner approves, and never from a message.
    """

    def __init__(
        self, table: reading.Table, plan: plans.Plan, settings: Settings, name: str, *, is_robust: bool
    ) -> None:
        self.plan, self.settings, self._is_robust = plan, settings, is_robust
        if settings.person and settings.person not in table.columns:
            raise ValueError(f"no table has the column {settings.person}; correct person in training.yaml")
        self.cohort = cohorts.Cohort(table, plan, name)
        self.check = studies.Check(
            self.cohort.table, np.flatnonzero(self.cohort.analysed), self.cohort.origins
        )
        self.table = self.check.table

    def has_texts(self, factor: Factor) -> bool:
        """Whether a factor has categories here. Raises: Refusal."""
        column = self.table[factor.column]
        if factor.is_category or not column.text_counts:
            return factor.is_category
        number_count = (~np.isnan(column.numbers)).sum()
        has_texts = bool(number_count <= column.text_counts.total())  # a few words among numbers are slips
        formulas = [model.formula for model in self.plan.models if factor in model.formula.factors]
        is_predictor = all(factor in formula.predictors and not factor.is_offset for formula in formulas)
        if formulas and not (has_texts and is_predictor):
            raise Refusal(Reason.WORDS, factor.label)
        return has_texts

    def find_groups(self, levels: Sequence[str]) -> Indices:
        """Return each row's group. The last is for any other or a missing value. Raises: Refusal."""
        if self.plan.group:  # the hub may have skipped the step that checks this
            self.check.list_groups(self.plan.group, self.plan.main.outcome.label)
        places = self.table[self.plan.group].indices_in(levels)
        return np.where(places < 0, len(levels), places)

    @functools.lru_cache(maxsize=1)  # noqa: B019 - there is one site
    def accept(self, agreed: str) -> study_plans.Accepted[families.Rows]:
        """Judge the whole plan. Raise Refusal if the first model fails; withhold any other that does.

        agreed: JSON with the `designs.Levels` of each model, and the groups.
        """
        by_model, group_names = json.loads(agreed)
        candidates = [
            study_plans.Candidate(
                model,
                levels,
                {*designs.list_terms(model.formula)},
                functools.partial(self._design, model.formula, levels),
            )
            for model, levels in zip(self.plan.models, by_model, strict=True)
        ]
        return study_plans.judge(self.cohort, candidates, self.find_groups(group_names), len(group_names))

    def _design(self, formula: Formula, levels: designs.Levels, check: studies.Check) -> families.Rows:
        """Return the rows of the check as numbers, if it lets their sums leave. Raises: Refusal."""
        values = {
            factor.label: _read(formula, factor, levels.get(factor.label), check)
            for factor in formula.factors
        }
        terms = designs.list_terms(formula)
        widths = {label: len(names) for label, names in levels.items()}  # a number has one column
        column_count = sum(math.prod(widths.get(factor.label, 1) for factor in term) for term in terms)
        if column_count > MAXIMUM_COEFFICIENTS:
            raise Refusal(Reason.TERMS, formula.outcome.label)
        matrix, coefficients = designs.build(formula, values, levels)

        def describe(factors: Sequence[Factor], numbers: npt.NDArray[Any]) -> studies.Term:
            columns = [factor.column for factor in factors]
            codes = [values[factor.label] for factor in factors if factor.label in levels]
            return studies.Term(designs.label_of(factors), columns, numbers.astype(float), codes)

        def describe_term(term: designs.Term) -> studies.Term:
            is_of_term = [{*coefficient.term} == {*term} for coefficient in coefficients]
            return describe(term, matrix[:, is_of_term])

        offsets = [factor for factor in formula.predictors if factor.is_offset]
        outcome, *time_and_offsets = (
            describe([factor], values[factor.label][:, None])
            for factor in filter(None, (formula.outcome, formula.time, *offsets))
        )
        check.check_model(outcome, [describe_term(term) for term in terms], time_and_offsets)
        offset = sum((values[factor.label] for factor in offsets), np.zeros(len(matrix)))
        time = values[formula.time.label] if formula.time else None
        return families.Rows(matrix, outcome.values[:, 0], offset, time, self._find_clusters(check.table))

    def _find_clusters(self, table: reading.Table) -> Indices | None:
        """Return each row's person for the robust errors; None for ordinary errors."""
        return self.find_persons(table)[1] if self._is_robust else None

    def find_persons(self, table: reading.Table) -> tuple[str, Indices]:
        """Return the column that says who a person is, and each row's person.

        That is the column of the settings, unless the site's joins its values, as a patient joins stays.
        """
        named, of_site = _number_groups(table[self.settings.person].category_indices()), table.person_keys
        count = named.max(initial=0) + 1
        if of_site is not None and len(find_pairs(named, of_site)[0]) == count:
            joined = _number_groups(of_site)
            if joined.max() + 1 < count:
                return table.person, joined
        return self.settings.person, named

    def find_gap_code(self) -> list[str]:
        """Return `PLACE CODE` for the first of the plan's columns that has a code such as -999, if any."""
        for place, name in enumerate(self.plan.columns):
            is_checked = name not in (*self.settings.numbers, *list_level_columns(self.plan), plans.SITE)
            if is_checked and name in self.table.columns and (code := self.check.summarize(name).gap_code):
                return [f"{place} {code:.15g}"]
        return []


def _number_groups(places: Indices) -> Indices:
    """Return the same number for rows with the same place. A row without a value is a person of its own."""
    keys = np.where(places > 0, len(places) + places, np.arange(len(places)))
    return np.unique(keys, return_inverse=True)[1]


def list_level_columns(plan: plans.Plan) -> set[str]:
    """Return the columns whose values are levels, even if they are numbers."""
    return {plan.group, *(factor.column for factor in plan.factors if factor.is_category)}


def read_table(path: str, settings: Settings, plan: plans.Plan) -> reading.Table:
    """Read the files that have the outcome. If none has it, `Site` refuses."""
    outcome = plan.find_inputs(plan.main.outcome.expression.columns)[0]
    try:
        return reading.read(path, dataclasses.replace(settings, label=outcome), keeps_all_rows=True)
    except reading.NoLabel:
        return reading.read(path, settings, keeps_all_rows=True)


def _read(
    formula: Formula, factor: Factor, levels: Sequence[str] | None, check: studies.Check
) -> npt.NDArray[Any]:
    """Return a factor's numbers, or the places of its levels. Raises: Refusal."""
    column = check.table[factor.column]
    if levels is not None:
        if ((places := column.indices_in(levels)) < 0).any():  # no site has named one of the levels
            raise Refusal(Reason.FEW, factor.label, check.find_merging([factor.column]))
        return places
    if not np.isfinite(column.numbers).all():
        raise Refusal(Reason.INFINITE, factor.label)
    is_count = factor == formula.outcome and formula.family == "poisson"
    if (is_count or factor == formula.time) and (column.numbers < 0).any():
        raise Refusal(Reason.NEGATIVE, factor.label)
    return column.numbers
