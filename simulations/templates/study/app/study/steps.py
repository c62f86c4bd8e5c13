"""The sums that a site sends for each step of a study. Each function gets the hub's question."""

import contextlib
import functools
import json
from collections.abc import Mapping
from typing import Any

import numpy as np

from federation.apps.errors import NoResult
from federation.tables import cells, exact_sums, reading, table_files
from federation.tables.disclosure import descriptions, limits, studies

from . import families, fitting
from .site import Site

CODINGS = ({"0", "1"}, {"1", "2"})
FLAGS = ("has-group", "is-empty", "has-visits", "has-persons", "has-low-limit")
UNUSED_FILES = ("without the outcome", "that Hanse cannot read", "that are taken for copies")

Question = Mapping[str, Any]
Sums = dict[str, Any]


def describe_kinds(site: Site, question: Question) -> Sums:
    """Send which factors have categories, who is left out, and flags for the hub's warnings."""
    cohort, plan, table = site.cohort, site.plan, site.cohort.table
    for line in table_files.lines(table.describe_files()):
        print(line, flush=True)
    kinds = [
        0 if why.startswith("no column") else 2 if "a copy" in why else 1
        for file, why in table.unused.items()
        if table_files.may_have_rows(file)
    ]
    exclusions, has_carried = descriptions.count_exclusions(
        [*cohort.stages, cohort.analysed], table.persons, is_pooled=site.check.is_pooled
    )
    # A criterion can remove a stray code, or one of the two.
    values = [[_find_codes(own, name) for own in (table, site.table)] for name in plan.columns]
    has_visits = site.table.persons.count < len(site.table)
    return {
        "texts": [site.has_texts(factor) for factor in plan.factors],
        "gaps": [(table[factor.column].is_gap & cohort.stages[-1]).sum() for factor in plan.main.factors],
        "flow": [len(table), *exclusions],
        "most-carried": [has_carried * (table.persons.minimum - 1)],
        "codings": [[coding in own for coding in CODINGS] for own in values],
        "sought": [*(pair in cohort.matched for pair in plan.sought), False],  # no array is empty
        "gap-words": [bool(table.find_doubtful_gaps(name)) for name in plan.columns],
        "matched": [place in table.matched for place in range(len(site.settings.replacements) + 1)],
        "files": np.bincount(kinds, minlength=len(UNUSED_FILES)) if kinds else np.zeros(len(UNUSED_FILES)),
        "flags": [
            plan.group in table.columns,
            not len(site.table),
            has_visits,
            table.persons.count < len(table),
            table.persons.minimum < limits.MINIMUM_PERSONS,
        ],
        "person": exact_sums.text_cells([table.person[:15]] * has_visits, 0),
    }


def list_levels(site: Site, question: Question) -> Sums:
    """Send the names of the levels that enough persons have, and that the hub does not know yet."""
    plan, texts = site.plan, []
    labels = {factor.column: factor.label for factor in reversed(plan.factors)}
    for column, known in question["known"].items():
        if column:
            is_main = any(factor.column == column for factor in plan.main.factors)
            levels = site.check.list_levels(column, labels[column], allows_rare=not is_main)
        else:
            levels = site.check.list_groups(plan.group, plan.main.outcome.label)
        unknown = [level for level in levels if cells.category(level) not in known]
        texts.append(exact_sums.text_cells(unknown, question["seed"]))
    return {"levels": texts}


def sum_moments(site: Site, question: Question) -> Sums:
    """Send the sums and sums of squares of a model's columns, and the first model's events by level."""
    rows = site.accept(question["agreed"]).models[question["model"]]
    if rows is None:
        return {}
    return rows.moments() | ({} if question["model"] else {"events": rows.outcome @ rows.matrix})


def sum_fit(site: Site, question: Question) -> Sums:
    """Send a model's loss, its gradient and its matrix at the hub's coefficients."""
    rows = _scale(site, question["agreed"], question["model"], json.dumps(question["scales"]))
    family = site.plan.models[question["model"]].formula.family
    return (
        {}
        if rows is None
        else families.sums(family, rows, np.array(question["point"]), question["time-scale"])
    )


def fit_alone(site: Site, question: Question) -> Sums:
    """Send the first model's estimates and standard errors from this site's rows alone; zeros for none."""
    rows = site.accept(question["agreed"]).models[0]
    if rows is None or site.check.is_pooled:
        return {}
    estimates = np.zeros((rows.matrix.shape[1], 2))
    with contextlib.suppress(NoResult, np.linalg.LinAlgError):
        for place, pair in fitting.fit_one_site(site.plan.main.family, rows).items():
            estimates[place] = pair if np.isfinite(pair).all() else 0
    return {"estimates": estimates}


def sum_variables(site: Site, question: Question) -> Sums:
    """Send the scales of the variables, and how the outcome differs in the rows that have gaps."""
    cohort, outcome = site.cohort, site.plan.main.outcome
    column, levels = cohort.table[outcome.column], json.loads(question["agreed"])[0][0].get(outcome.label)
    values = (
        column.numbers
        if levels is None
        else np.where((places := column.indices_in(levels)) < 0, np.nan, places)
    )
    rows = cohort.stages[-1] & np.isfinite(values)
    is_marked = studies.Check(cohort.table, np.flatnonzero(rows), cohort.origins).judge_origin(outcome.column)
    difference = descriptions.compare_left_out(
        values[rows], cohort.analysed[rows], cohort.table.persons[rows]
    )
    scales = [
        site.check.sum_column(factor.column)
        for factor in filter(None, [*site.plan.table_one, site.plan.main.time])
    ]
    return {"columns": scales} | ({} if is_marked else {"left-out": difference})


def count_table_one(site: Site, question: Question) -> Sums:
    """Send each variable's counts by level, or its counts by bin and its moments."""
    accepted, sums = site.accept(question["agreed"]), Sums()
    check, groups, count = accepted.check, accepted.groups, len(json.loads(question["agreed"])[1])
    factors = list(filter(None, [*site.plan.table_one, site.plan.main.time]))
    for place, (factor, own) in enumerate(zip(factors, question["variables"], strict=True)):
        if "levels" in own:
            column, size = site.table[factor.column], len(own["levels"])
            places = (
                column.indices_in(own["levels"])
                if not site.table.names_persons(factor.column)
                else np.full(len(column), -1)
            )
            places = np.where(
                column.is_gap,
                size + descriptions.GAP,
                np.where(places < 0, size + descriptions.OTHER, places),
            )
            sums[f"counts-{place}"] = descriptions.count_levels(check, places, size, groups, count)
        else:
            pair = descriptions.count_numbers(
                check, factor.column, np.array(own["bounds"]), own["centre"], groups, count
            )
            sums[f"counts-{place}"], sums[f"moments-{place}"] = pair
    return sums


def count_survival(site: Site, question: Question) -> Sums:
    """Send the events and censored patients in each interval of time, and the sums of the log-rank test.

    An interval ends with its time of the grid. The last one is beyond the grid.
    """
    accepted, names = site.accept(question["agreed"]), json.loads(question["agreed"])[1]
    rows, times = accepted.models[0], question["times"]
    if rows is None or rows.time is None or len(times) > studies.MAXIMUM_TIMES:
        return {"withheld": [1]}
    groups, count, events = site.find_groups(names), len(names) or 1, rows.outcome > 0
    counts = descriptions.count_survival(
        accepted.check, np.searchsorted(times, rows.time), len(times) + 1, events, groups, count
    )
    if counts is None:
        return {"withheld": [1]}
    is_grouped = groups < count
    return {
        "survival": counts[0],
        "moved": counts[1],
        "log-rank": families.sum_log_rank(
            rows.time[is_grouped], events[is_grouped], groups[is_grouped], count
        ),
    }


STEPS = {
    "kinds": describe_kinds,
    "levels": list_levels,
    "moments": sum_moments,
    "fit": sum_fit,
    "estimates": fit_alone,
    "variables": sum_variables,
    "table-one": count_table_one,
    "survival": count_survival,
}


def _find_codes(table: reading.Table, name: str) -> set[str]:
    numbers = table[name].numbers
    has_codes = name not in table.kept and np.isin(numbers[~np.isnan(numbers)], (0, 1, 2)).all()
    return {*map(cells.category, table.count_common(name))} if has_codes else set()


@functools.lru_cache(maxsize=32)
def _scale(site: Site, agreed: str, model: int, scales: str) -> families.Rows | None:
    rows = site.accept(agreed).models[model]
    return rows and rows.scaled(*json.loads(scales))
