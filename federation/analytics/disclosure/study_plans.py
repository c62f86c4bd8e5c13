"""Judges all models of a study together, before a site sends the sums of any."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Mapping, Sequence, Set
from typing import Generic, Protocol, TypeVar

import numpy as np

from federation.analytics.disclosure import descriptions, studies
from federation.analytics.disclosure.studies import Reason, Refusal
from federation.analytics.reader.cells import Floats, Indices
from federation.analytics.studies import cohorts, plans


class Design(Protocol):
    """The app's own type for the numbers of a model."""

    @property
    def matrix(self) -> Floats: ...

    @property
    def outcome(self) -> Floats: ...


_Design = TypeVar("_Design", bound=Design)


@dataclasses.dataclass(frozen=True)
class Candidate(Generic[_Design]):
    """Holds one model of the plan, as the app has expanded it.

    levels: by a factor's label. build: returns the numbers of a check's rows, after its `check_model`.
    """

    model: plans.Model
    levels: Mapping[str, Sequence[str]]
    terms: Set[object]
    build: Callable[[studies.Check], _Design]


@dataclasses.dataclass(frozen=True)
class Accepted(Generic[_Design]):
    """Holds what a site may send sums of.

    models: the rows of each; None for one that the site withholds. groups: of Table 1, for each row.
    check: for Table 1 and the curves.
    """

    models: list[_Design | None]
    groups: Indices
    check: studies.Check


def judge(
    cohort: cohorts.Cohort, candidates: Sequence[Candidate[_Design]], groups: Indices, group_count: int
) -> Accepted[_Design]:
    """Raise Refusal if the first model fails, and withhold any other that does.

    Suppose that this site withholds a model. The hub then has sums with the site and without it, and can
    subtract them. So the site judges the whole plan again, as if there were no masks.
    """
    accepted = _judge(cohort, candidates, groups, group_count, may_pool=True)
    if all(accepted.models) or not cohort.table.limits.is_masked:
        return accepted
    try:
        return _judge(cohort, candidates, groups, group_count, may_pool=False)
    except Refusal as refusal:
        raise Refusal(Reason.UNMASKED, refusal.subject) from None


def _judge(
    cohort: cohorts.Cohort,
    candidates: Sequence[Candidate[_Design]],
    groups: Indices,
    group_count: int,
    *,
    may_pool: bool,
) -> Accepted[_Design]:
    # 1. Record the sets of rows that the first model and the tables show.
    main, *further = candidates
    analysed = np.flatnonzero(cohort.analysed)
    main_check = studies.Check(cohort.table, analysed, cohort.origins, may_pool=may_pool)
    table, first = main_check.table, main.build(main_check)
    sets = studies.RowSets(table.persons)
    sets.add(sets.of_model(first.matrix, first.outcome, np.ones(len(table), np.bool_)))
    table_check = main_check
    if cohort.group and main_check.is_constant(cohort.group):  # as with `group: site`
        table_check = studies.Check(cohort.table, analysed, cohort.origins, may_pool=False)
    groups = descriptions.conceal_groups(table_check, groups, group_count, sets)
    sets.add(groups[:, None] == np.arange(group_count))
    outcomes = {candidate.model.formula.outcome: candidate.levels for candidate in candidates}
    for outcome, levels in outcomes.items():
        if outcome.is_category:
            sets.add_outcome(table[outcome.column].indices_in(levels.get(outcome.label, ())))

    # 2. Compare each further model with all sets before it.
    models: list[_Design | None] = [first]
    for candidate in further:
        is_chosen = cohort.find_rows_of(candidate.model)
        is_nested = _is_nested(candidate, main)
        check = studies.Check(cohort.table, analysed[is_chosen], cohort.origins, may_pool=is_nested)
        try:
            rows = candidate.build(check)
            model_sets = sets.of_model(rows.matrix, rows.outcome, is_chosen)
            if not check.is_pooled and sets.find_exposed(model_sets).any():
                raise Refusal(Reason.FEW, candidate.model.name)
        except Refusal as refusal:
            if refusal.reason in (Reason.INFINITE, Reason.NEGATIVE):  # a fault of the plan
                raise
            models.append(None)
        else:
            sets.add(model_sets)
            models.append(rows)
    return Accepted(models, groups, table_check)


def _is_nested(candidate: Candidate[_Design], main: Candidate[_Design]) -> bool:
    """Whether a model has the rows of the first, and some of its terms. No site withholds such a model."""
    return (
        not candidate.model.subset
        and candidate.terms <= main.terms
        and {*candidate.model.formula.factors} <= {*main.model.formula.factors}
    )
