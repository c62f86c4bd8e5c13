"""The sums that a site sends for each step of a study. Each function gets the hub's question."""

import contextlib
import functools
import json
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path
from typing import Any

import numpy as np

from federation.apps.errors import NoResult
from federation.tables import cells, cohorts, exact_sums, reading, table_files
from federation.tables.disclosure import descriptions, limits, studies

from . import families, fitting
from .site import Site

CODINGS = ({"0", "1"}, {"1", "2"})
"""The two usual ways to write no and yes. The hub checks that all sites use the same."""
FLAGS = ("has-group", "is-empty", "has-visits", "has-persons", "has-low-limit", "has-labels")
UNUSED_FILES = _WITHOUT_OUTCOME, _UNREADABLE, _COPY = (
    "without the outcome",
    "that Hanse cannot read",
    "that are taken for copies",
)

_PERSON_CHARACTERS = 15
"""So many letters of any script fit into one text of `exact_sums.text_cells`."""

Question = Mapping[str, Any]
Sums = dict[str, Any]


def describe_kinds(site: Site, question: Question) -> Sums:
    """Send which factors have categories, who is left out, and flags for the hub's warnings.

    An array that could be empty has one entry more.
    """
    cohort, plan, table = site.cohort, site.plan, site.cohort.table
    for line in table_files.lines(table.describe_files()):
        print(line, flush=True)
    unused = [_classify_unused(table, file) for file in table.unused if table_files.may_have_rows(file)]
    exclusions = descriptions.list_exclusions(
        [*cohort.stages, cohort.analysed], table.persons, is_pooled=site.check.is_pooled
    )
    # A criterion can remove a stray code, or one of the two.
    codes = [[_find_codes(rows, name) for rows in (table, site.table)] for name in plan.columns]
    comparisons = [
        [key in cohort.matched, _lacks(cohort, key), len(cohort.codes.get(key[0], ())) > 1]
        for key in sorted(plan.comparisons)
    ]
    person, persons = site.find_persons(site.table)
    has_visits = len(np.unique(persons)) < len(site.table)
    gap_code = site.find_gap_code() if question["checks-codes"] else []
    return {
        "texts": [site.has_texts(factor) for factor in plan.factors],
        "gaps": [(table[factor.column].is_gap & cohort.stages[-1]).sum() for factor in plan.main.factors],
        "all-rows": [len(table)],
        "flow": [[step.rows, step.applies, step.passes_on] for step in exclusions],
        "codings": [[coding in column_codes for coding in CODINGS] for column_codes in codes],
        "comparisons": [*comparisons, [False, False, False]],
        "gap-words": [bool(table.find_doubtful_gaps(name)) for name in plan.columns],
        "matched": [place in table.matched for place in range(len(site.settings.replacements) + 1)],
        "files": [unused.count(kind) for kind in UNUSED_FILES],
        "flags": [
            plan.group in table.columns,
            not len(site.table),
            has_visits,
            table.persons.count < len(table),
            table.persons.minimum < limits.MINIMUM_PERSONS,
            any(table.codebooks.get(name) for name in plan.columns),
        ],
        "person": exact_sums.text_cells([person[:_PERSON_CHARACTERS]] if has_visits else [], 0),
        "gap-code": exact_sums.text_cells(gap_code, 0),
    }


def list_codes(site: Site, question: Question) -> Sums:
    """Send the common values of compared columns: apart for the sites that have the constant, and the others.

    The hub's list of known texts has two entries for each comparison.
    """
    cohort, comparisons = site.cohort, [tuple(key) for key in question["comparisons"]]
    texts = []
    for entry, known_texts in question["known"].items():
        place, is_about_lacking = divmod(int(entry), 2)
        key = comparisons[place]
        is_on_side = _lacks(cohort, key) if is_about_lacking else key in cohort.matched
        codes = cohort.codes.get(key[0], []) if is_on_side else []
        texts.append(_encode_unknown(codes, known_texts, question["seed"]))
    return {"texts": texts, "lacks": [_lacks(cohort, key) for key in comparisons]}


def list_levels(site: Site, question: Question) -> Sums:
    """Send the names of the levels that enough persons have, and that the hub does not know yet."""
    plan, texts = site.plan, []
    labels = {factor.column: factor.label for factor in reversed(plan.factors)}
    for column, known_texts in question["known"].items():
        if column:
            is_main = any(factor.column == column for factor in plan.main.factors)
            levels = site.check.list_levels(column, labels[column], allows_rare=not is_main)
        else:
            levels = site.check.list_groups(plan.group, plan.main.outcome.label)
        texts.append(_encode_unknown(levels, known_texts, question["seed"]))
    return {"texts": texts}


def rank_levels(site: Site, question: Question) -> Sums:
    """Send for each level that has a value label here a 1 and its code, so that a scale keeps its order."""
    ranks = []
    for column, levels in question["levels"].items():
        codebook = site.table.codebooks.get(column or site.plan.group, {})
        codes = [codebook.get(cells.category(level)) for level in levels]
        ranks += [[0, 0] if code is None else [1, code] for code in codes]
    return {"ranks": ranks}


def find_present_levels(site: Site, question: Question) -> Sums:
    """Send for each level of the further models whether their rows here have it."""
    models = site.accept(question["agreed"]).models
    by_model, _ = json.loads(question["agreed"])
    flags = []
    for model, rows, levels in zip(site.plan.models[1:], models[1:], by_model[1:], strict=True):
        is_withheld = rows is None
        is_chosen = site.cohort.find_rows_of(model) & (not is_withheld)
        for factor in model.formula.predictors:
            if factor.label in levels:
                places = site.table[factor.column][is_chosen].indices_in(levels[factor.label])
                flags += np.isin(np.arange(len(levels[factor.label])), places).tolist()
    return {"present": flags}


def sum_moments(site: Site, question: Question) -> Sums:
    """Send the sums and sums of squares of a model's columns, and the first model's events by level."""
    rows = site.accept(question["agreed"]).models[question["model"]]
    if rows is None:
        return {}
    sums = rows.moments()
    if question["model"] == 0:
        sums["events"] = rows.outcome @ rows.matrix
    return sums


def sum_fit(site: Site, question: Question) -> Sums:
    """Send a model's loss, its gradient and its matrix at the hub's coefficients."""
    rows = _scale(site, question["agreed"], question["model"], json.dumps(question["scales"]))
    family = site.plan.models[question["model"]].formula.family
    if rows is None:
        return {}
    return families.sums(family, rows, np.array(question["point"]), question["time-scale"])


def fit_alone(site: Site, question: Question) -> Sums:
    """Send the first model's estimates and standard errors from this site's rows alone; zeros for none."""
    rows = site.accept(question["agreed"]).models[0]
    if rows is None or site.check.is_pooled:
        return {}
    size = rows.matrix.shape[1]
    estimates, is_separated = np.zeros((size, 2)), np.zeros(size)
    with contextlib.suppress(NoResult, np.linalg.LinAlgError):
        for place, pair in fitting.fit_one_site(site.plan.main.family, rows).items():
            if np.isfinite(pair).all():
                estimates[place] = pair
            else:
                is_separated[place] = 1
    return {"estimates": estimates, "separated": is_separated}


def sum_variables(site: Site, question: Question) -> Sums:
    """Send the scales of the variables, and how the outcome differs in the rows with missing values."""
    cohort, outcome = site.cohort, site.plan.main.outcome
    by_model, group_names = json.loads(question["agreed"])
    column, levels = cohort.table[outcome.column], by_model[0].get(outcome.label)
    values = column.numbers
    if levels is not None:
        places = column.indices_in(levels)
        values = np.where(places < 0, np.nan, places)
    rows = cohort.stages[-1] & np.isfinite(values)
    factors = filter(None, [*site.plan.table_one, site.plan.main.time])
    sums: Sums = {
        "columns": [site.check.sum_column(factor.column) for factor in factors],
        "conceals-groups": [(site.accept(question["agreed"]).groups != site.find_groups(group_names)).any()],
    }
    if not studies.Check(cohort.table, np.flatnonzero(rows), cohort.origins).judge_origin(outcome.column):
        persons = cohort.table.persons[rows]
        sums["left-out"] = descriptions.compare_left_out(values[rows], cohort.analysed[rows], persons)
    return sums


def count_table_one(site: Site, question: Question) -> Sums:
    """Send each variable's counts by level, or its counts by bin and its moments."""
    accepted, sums = site.accept(question["agreed"]), Sums()
    _, group_names = json.loads(question["agreed"])
    check, groups, count = accepted.check, accepted.groups, len(group_names)
    factors = list(filter(None, [*site.plan.table_one, site.plan.main.time]))
    for place, (factor, variable) in enumerate(zip(factors, question["variables"], strict=True)):
        if "levels" not in variable:
            sums[f"counts-{place}"], sums[f"moments-{place}"] = descriptions.count_numbers(
                check, factor.column, np.array(variable["bounds"]), variable["centre"], groups, count
            )
            continue
        column, size = site.table[factor.column], len(variable["levels"])
        places = column.indices_in([] if site.table.names_persons(factor.column) else variable["levels"])
        places[places < 0] = size + descriptions.OTHER
        places[column.is_gap] = size + descriptions.GAP
        sums[f"counts-{place}"] = descriptions.count_levels(check, places, size, groups, count)
    return sums


def count_survival(site: Site, question: Question) -> Sums:
    """Send the events and censored patients in each interval of time, and the sums of the log-rank test.

    An interval ends with its time of the grid. The last one is beyond the grid.
    is-inexact: the owner's limit can make this site join intervals, or withhold them.
    """
    accepted = site.accept(question["agreed"])
    _, group_names = json.loads(question["agreed"])
    rows, times = accepted.models[0], question["times"]
    if rows is None or rows.time is None or len(times) > studies.MAXIMUM_TIMES:
        return {"withheld": [1], "is-inexact": [1]}
    groups, events = site.find_groups(group_names), rows.outcome > 0
    count = len(group_names) or 1  # without groups, all rows have one curve
    ends = np.array(times) + cohorts.TIME_TOLERANCE * np.maximum(times, 1)  # 2.1 - 1.1 is a little above 1
    intervals = np.searchsorted(ends, rows.time)
    counts = descriptions.count_survival(accepted.check, intervals, len(times) + 1, events, groups, count)
    if counts is None:
        return {"withheld": [1], "is-inexact": [1]}
    survival, moved = counts
    is_grouped = groups < count
    log_rank = families.sum_log_rank(rows.time[is_grouped], events[is_grouped], groups[is_grouped], count)
    is_inexact = site.table.limits.is_active and not accepted.check.is_pooled
    return {"survival": survival, "moved": moved, "log-rank": log_rank, "is-inexact": [is_inexact]}


STEPS = {
    "kinds": describe_kinds,
    "codes": list_codes,
    "levels": list_levels,
    "ranks": rank_levels,
    "present": find_present_levels,
    "moments": sum_moments,
    "fit": sum_fit,
    "estimates": fit_alone,
    "variables": sum_variables,
    "table-one": count_table_one,
    "survival": count_survival,
}


def _classify_unused(table: reading.Table, file: Path) -> str:
    if file in table.without_label:
        return _WITHOUT_OUTCOME
    return _COPY if file in table.copies else _UNREADABLE


def _lacks(cohort: cohorts.Cohort, comparison: tuple[str, str]) -> bool:
    """Whether nobody here has the constant of a comparison, while its column has other codes."""
    return comparison in cohort.absent and bool(cohort.codes.get(comparison[0]))


def _encode_unknown(texts: Iterable[str], known_texts: Collection[str], seed: int) -> exact_sums.Integers:
    unknown = [text for text in texts if cells.category(text) not in known_texts]
    return exact_sums.text_cells(
        [text for text in unknown if len(text.encode()) <= exact_sums.MAXIMUM_TEXT_BYTES], seed
    )


def _find_codes(table: reading.Table, name: str) -> set[str]:
    numbers = table[name].numbers
    has_codes = name not in table.kept and np.isin(numbers[~np.isnan(numbers)], (0, 1, 2)).all()
    return {*map(cells.category, table.count_common(name))} if has_codes else set()


@functools.lru_cache(maxsize=32)
def _scale(site: Site, agreed: str, model: int, scales: str) -> families.Rows | None:
    rows = site.accept(agreed).models[model]
    return None if rows is None else rows.scaled(*json.loads(scales))
