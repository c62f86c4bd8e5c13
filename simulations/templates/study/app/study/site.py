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
from federation.tables.disclosure import descriptions, studies
from federation.tables.disclosure.studies import Refusal
from federation.tables.formulas import Factor, Formula
from federation.tables.settings import Settings

from . import designs, families

MAXIMUM_COEFFICIENTS = 500


@dataclasses.dataclass(frozen=True)
class Accepted:
    """Holds what a site may send sums of.

    models: the rows of each; None for one that the site withholds. groups: of Table 1, for each row.
    check: for Table 1 and the curves.
    """

    models: list[families.Rows | None]
    groups: Indices
    check: studies.Check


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
        self._rows = np.flatnonzero(self.cohort.analysed)
        self.check = studies.Check(self.cohort.table, self._rows, self.cohort.origins)
        self.table = self.check.table

    def has_texts(self, factor: Factor) -> bool:
        """Whether a factor has categories here. Raises: Refusal."""
        column = self.table[factor.column]
        if factor.is_category or not column.text_counts:
            return factor.is_category
        has_texts = bool((~np.isnan(column.numbers)).sum() <= column.text_counts.total())
        formulas = [model.formula for model in self.plan.models if factor in model.formula.factors]
        is_predictor = all(factor in formula.predictors and not factor.is_offset for formula in formulas)
        if formulas and not (has_texts and is_predictor):
            raise Refusal("words", factor.label)
        return has_texts

    def find_groups(self, levels: Sequence[str]) -> Indices:
        """Return each row's group. The last is for a gap and for any other value. Raises: Refusal."""
        if self.plan.group:
            self.check.list_groups(
                self.plan.group, self.plan.main.outcome.label
            )  # the hub may skip that step
        places = self.table[self.plan.group].indices_in(levels)
        return np.where(places < 0, len(levels), places)

    @functools.lru_cache(maxsize=1)  # noqa: B019 - there is one site
    def accept(self, agreed: str) -> Accepted:
        """Judge the whole plan. Raise Refusal if the first model fails; withhold any other that does.

        agreed: JSON with the `designs.Levels` of each model, and the groups.
        """
        by_model, group_names = json.loads(agreed)
        accepted = self._judge(by_model, group_names, self.check)
        if all(accepted.models) or not self.check.is_pooled:
            return accepted
        alone = studies.Check(self.cohort.table, self._rows, self.cohort.origins, may_pool=False)
        try:
            return self._judge(by_model, group_names, alone)
        except Refusal as refusal:
            raise Refusal("unmasked", refusal.args[1]) from None

    def _judge(
        self, by_model: Sequence[designs.Levels], group_names: Sequence[str], first_check: studies.Check
    ) -> Accepted:
        sets = studies.RowSets(self.table.persons)
        first = self._design(self.plan.main, by_model[0], first_check)
        sets.add(sets.of_model(first.matrix, first.outcome, np.ones(len(self.table), np.bool_)))
        groups = descriptions.conceal_groups(
            first_check, self.find_groups(group_names), len(group_names), sets
        )
        sets.add(groups[:, None] == np.arange(len(group_names)))
        outcomes = [model.formula.outcome for model in self.plan.models]
        for outcome, levels in dict(zip(outcomes, by_model, strict=True)).items():
            if outcome.is_category:
                sets.add_outcome(self.table[outcome.column].indices_in(levels.get(outcome.label, ())))
        models: list[families.Rows | None] = [first]
        for model, levels in zip(self.plan.models[1:], by_model[1:], strict=True):
            is_chosen = self.cohort.find_rows_of(model)
            # No site withholds a model that has the rows of the first, and some of its terms.
            is_nested = (
                not model.subset
                and {*designs.list_terms(model.formula)} <= {*designs.list_terms(self.plan.main)}
                and {*model.formula.factors} <= {*self.plan.main.factors}
            )
            check = studies.Check(
                self.cohort.table, self._rows[is_chosen], self.cohort.origins, may_pool=is_nested
            )
            try:
                rows = self._design(model.formula, levels, check)
                own_sets = sets.of_model(rows.matrix, rows.outcome, is_chosen)
                if not check.is_pooled and sets.find_exposed(own_sets).any():
                    raise Refusal("few", model.name)
            except Refusal as refusal:
                if refusal.args[0] in ("infinite", "negative"):  # a fault of the plan
                    raise
                models.append(None)
            else:
                sets.add(own_sets)
                models.append(rows)
        return Accepted(models, groups, first_check)

    def _design(self, formula: Formula, levels: designs.Levels, check: studies.Check) -> families.Rows:
        """Return the rows of the check as numbers, if it lets their sums leave. Raises: Refusal."""
        values = {
            own.label: _read(formula, own, levels.get(own.label), check.table) for own in formula.factors
        }
        terms = designs.list_terms(formula)
        if (
            sum(math.prod(len(levels.get(own.label, "1")) for own in term) for term in terms)
            > MAXIMUM_COEFFICIENTS
        ):
            raise Refusal("terms", formula.outcome.label)
        matrix, coefficients = designs.build(formula, values, levels)

        def describe(factors: Sequence[Factor], numbers: npt.NDArray[Any]) -> studies.Term:
            codes = [values[factor.label] for factor in factors if factor.label in levels]
            return studies.Term(
                designs.label_of(factors), [own.column for own in factors], numbers.astype(float), codes
            )

        offsets = [factor for factor in formula.predictors if factor.is_offset]
        outcome, *others = (
            describe([own], values[own.label][:, None])
            for own in filter(None, (formula.outcome, formula.time, *offsets))
        )
        check.check_model(
            outcome,
            [describe(term, matrix[:, [{*own.term} == {*term} for own in coefficients]]) for term in terms],
            others,
        )
        offset = sum((values[factor.label] for factor in offsets), np.zeros(len(matrix)))
        time = values[formula.time.label] if formula.time else None
        return families.Rows(matrix, outcome.values[:, 0], offset, time, self._find_clusters(check.table))

    def _find_clusters(self, table: reading.Table) -> Indices | None:
        """Return each row's person for the robust errors; None for ordinary errors."""
        if not self._is_robust:
            return None
        places = table[self.settings.person].categories()[1]
        return np.unique(
            np.where(places > 0, len(table) + places, np.arange(len(table))), return_inverse=True
        )[1]


def read_table(path: str, settings: Settings, plan: plans.Plan) -> reading.Table:
    """Read the files that have the outcome. If none has it, `Site` refuses."""
    outcome = plan.find_inputs(plan.main.outcome.expression.columns)[0]
    try:
        return reading.read(path, dataclasses.replace(settings, label=outcome), keeps_all_rows=True)
    except reading.NoLabel:
        return reading.read(path, settings, keeps_all_rows=True)


def _read(
    formula: Formula, factor: Factor, levels: Sequence[str] | None, table: reading.Table
) -> npt.NDArray[Any]:
    column = table[factor.column]
    if levels is not None:
        if ((places := column.indices_in(levels)) < 0).any():
            raise Refusal("few", factor.label)  # no site has named one of the levels
        return places
    if not np.isfinite(column.numbers).all():
        raise Refusal("infinite", factor.label)
    is_count = factor == formula.outcome and formula.family == "poisson"
    if (is_count or factor == formula.time) and (column.numbers < 0).any():
        raise Refusal("negative", factor.label)
    return column.numbers
