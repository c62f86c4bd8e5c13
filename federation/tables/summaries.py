"""What the hub learns about an edge's table: names, classes, sums, and common categories. Pure.

The summary is a reply like any other, so the rules of the edge's owner decide whether it leaves. It covers
the held-out rows too, because the columns that follow from it decide which rows these are.
"""

from __future__ import annotations

import dataclasses
import math
import re
from collections import Counter
from typing import Any, Final

import numpy as np
import pydantic

from federation.apps.comparison.dataset_statistics import table_files
from federation.tables import cells, measures, reading, schema, tasks
from federation.tables import settings as table_settings
from federation.tables.reading import MINIMUM_ROWS

MAXIMUM_CATEGORIES: Final = 100
"""Of one column. The rarest count as gaps."""
WITHOUT_UNIT: Final = "numbers without a unit are taken to have the same"

_SAMPLED_TEXTS: Final = 2000
_GAP_CODES: Final = (-9999.0, -999.0, -99.0, -9.0, -1.0, 99.0, 999.0, 9999.0, 99999.0)
_LEAST_CODES: Final = 20
_DIGITS: Final = re.compile(r"\d+")


@dataclasses.dataclass(frozen=True)
class Moments:
    count: int
    mean: float
    variance: float

    @property
    def spread(self) -> float:
        return math.sqrt(self.variance)


@dataclasses.dataclass
class ColumnSummary:
    """Each figure covers at least MINIMUM_ROWS rows.

    categories: the rows of the common values. has_rare: there are others.
    repeats: for numbers with a unit, whether most are common categories too, as the doses 5 mg and 10 mg are.
    unit: what follows the numbers in the cells. stated_units: signs such as $, or the row of units.
    values, is_whole, is_coded: how many different values there are, whether all are whole numbers, and
        whether all are the same text around different digits, such as P17.
    gap_code: a value such as -999 that is common, and far from the other numbers.
    has_words: some cells among the numbers are texts.
    """

    numbers: Moments | None = None
    dates: Moments | None = None
    categories: dict[str, int] | None = None
    has_rare: bool = False
    repeats: bool | None = None
    unit: str = ""
    stated_units: list[str] = dataclasses.field(default_factory=list)
    filled: int = 0
    values: int = 0
    is_whole: bool = False
    is_coded: bool = False
    gap_code: float | None = None
    has_words: bool = False
    remarks: list[str] = dataclasses.field(default_factory=list)
    problem: str = ""

    @property
    def has_values(self) -> bool:
        return bool(self.numbers or self.dates or self.categories or self.has_rare)


@dataclasses.dataclass
class Summary:
    """classes: the rows of each, or 0 for fewer than MINIMUM_ROWS. target: the label, if it has numbers.

    repeated_ids: ignored columns that may name a person. Only their names leave the edge.
    """

    label: str
    classes: dict[str, int] | None
    target: ColumnSummary | None
    names: list[str]
    columns: dict[str, ColumnSummary]
    files: list[dict[str, Any]]
    repeated_ids: list[str] = dataclasses.field(default_factory=list)


JSON: Final = pydantic.TypeAdapter(Summary)
COLUMN_JSON: Final = pydantic.TypeAdapter(ColumnSummary)


def summarize(table: reading.Table, settings: table_settings.Settings) -> Summary:
    """Raises: ValueError if the label fits no task."""
    hidden = {table.label, settings.person, *settings.ignore}
    columns = {
        name: of_column(table, name, as_categories=name in settings.categories)
        for name in table.columns
        if name not in hidden
    }
    classes, target = _label(table, tasks.CLASSIFICATION if settings.classes else settings.task)
    files = table_files.described(table.used, table.unused)
    return Summary(table.label, classes, target, list(table.columns), columns, files)


def spellings(counts: Counter[str]) -> dict[str, int]:
    """Return the rows of each class, under its commonest spelling."""
    names: dict[str, str] = {}
    rows = Counter[str]()
    for name in sorted(counts, key=lambda name: (-counts[name], name)):
        rows[names.setdefault(cells.category(name), name)] += counts[name]
    return {name: rows[name] for name in sorted(rows, key=cells.category)}


def labels_of(column: cells.Column) -> tasks.Labels:
    labels = tasks.Labels()
    labels.add_numbers(column.numbers[~np.isnan(column.numbers)])
    labels.add(
        cells.Column(np.broadcast_to(np.nan, len(column)), column.codes, column.texts).category_counts()
    )
    return labels


def _label(table: reading.Table, task: str) -> tuple[dict[str, int] | None, ColumnSummary | None]:
    """Return the label's classes or its sums, and both if other edges may show that it is a number."""
    name, column = table.label, table[table.label]
    labels, classes = labels_of(column), None
    if (task or labels.task) == tasks.CLASSIFICATION:
        if problem := labels.why_no_classes(name):
            raise ValueError(f"{problem}; set label in training.yaml to another column")
        numbers = Counter(column.numbers[~np.isnan(column.numbers)].tolist())
        counts = column.text_counts + Counter(
            {cells.category(value): rows for value, rows in numbers.items()}
        )
        classes = {name: rows * (rows >= MINIMUM_ROWS) for name, rows in spellings(counts).items()}
    elif problem := table.problems.get(name) or labels.why_no_numbers(name):
        raise ValueError(f"{problem}; correct it, or set another label or task in training.yaml")
    if task == tasks.CLASSIFICATION or labels.why_no_numbers(name):
        return classes, None
    return classes, dataclasses.replace(_numbers(column), stated_units=sorted(table.units.get(name, ())))


def of_column(table: reading.Table, name: str, *, as_categories: bool = False) -> ColumnSummary:
    if name in table.problems and not as_categories:
        return ColumnSummary(problem=table.problems[name])
    summary = _categories(table[name]) if as_categories else _by_content(table[name])
    summary.remarks = sorted({*summary.remarks, *table.guesses.get(name, ())})
    summary.stated_units = sorted(table.units.get(name, ()))
    return summary


def _by_content(column: cells.Column) -> ColumnSummary:
    """Return sums of numbers or of dates, or the common categories."""
    texts, plain = column.text_counts, int((~np.isnan(column.numbers)).sum())
    filled = plain + texts.total()
    if 2 * plain > filled:
        return _numbers(column)
    sample = sorted(texts)[:: len(texts) // _SAMPLED_TEXTS + 1]
    rows_each = texts.total() / max(sum(texts[text] for text in sample), 1)
    if 2 * rows_each * sum(texts[text] for text in sample if measures.date(text)) > filled:
        days = column.by_text(schema.day, np.nan)
        days = days[~np.isnan(days)]
        remarks = ["cells that are no date count as gaps"] * (len(days) < filled)
        return ColumnSummary(dates=_moments(days), remarks=remarks)
    summary = _categories(column)
    if 2 * (plain + rows_each * sum(texts[text] for text in sample if measures.quantity(text))) <= filled:
        return summary
    # Numbers with units may also be categories, such as the doses 5 mg and 10 mg, or the rooms 3a and 3b.
    is_common = column.indices_in(list(summary.categories or ())) >= 0
    is_hidden = filled - is_common.sum() >= MINIMUM_ROWS  # else sums less categories reveal the rare rows
    return dataclasses.replace(
        _numbers(column if is_hidden else column[is_common]),
        categories=summary.categories,
        has_rare=summary.has_rare,
        repeats=bool(2 * is_common.sum() > filled),
    )


def _categories(column: cells.Column) -> ColumnSummary:
    counts = column.category_counts()
    by_rows = sorted((-rows, text) for text, rows in counts.items() if rows >= MINIMUM_ROWS)
    common = {text: -rows for rows, text in by_rows[:MAXIMUM_CATEGORIES]}
    summary = ColumnSummary(categories=common, has_rare=len(common) < len(counts))
    if counts.total() >= MINIMUM_ROWS:
        sample = sorted(counts)[:: len(counts) // _SAMPLED_TEXTS + 1]
        summary.filled, summary.values = counts.total(), len(counts)
        summary.is_coded = (
            len(counts) >= _LEAST_CODES and len({_DIGITS.sub("0", text) for text in sample}) == 1
        )
    return summary


def _numbers(column: cells.Column) -> ColumnSummary:
    plain, quantities = column.numbers[~np.isnan(column.numbers)], {}
    units, has_words = Counter[str](), False
    for text, rows in column.text_counts.items():
        if quantity := measures.quantity(text):
            quantities[text] = quantity[0]
            units[quantity[1]] += rows
        else:
            has_words |= text.lower() != "none"
    if units.total() < MINIMUM_ROWS and len(plain) > units.total():  # 3a among numbers is a mistake
        return _of_values(plain, has_words=has_words or bool(units))
    if len(set(map(measures.unit_key, units))) > 1:
        examples = sorted(unit for unit, count in units.most_common(3) if count >= MINIMUM_ROWS)
        listed = f" ({', '.join(examples)})" if examples else ""
        return ColumnSummary(problem=f"it has several units{listed}; convert it to one")
    measured = column.by_text(lambda text: quantities.get(text, np.nan), np.nan)
    summary = _of_values(np.concatenate([plain, measured[~np.isnan(measured)]]), has_words=has_words)
    if summary.numbers and units:
        summary.unit, summary.remarks = max(units), [WITHOUT_UNIT] * bool(len(plain))
    return summary


def _of_values(values: cells.Floats, *, has_words: bool) -> ColumnSummary:
    summary = ColumnSummary(numbers=_moments(values), has_words=has_words)
    if summary.numbers is None:
        return summary
    summary.is_whole = bool((values == np.rint(values)).all())
    if summary.is_whole:
        summary.filled, summary.values = len(values), len(np.unique(values))
    for code in {values.min(), values.max()}.intersection(_GAP_CODES):
        others = values[values != code]
        is_common = len(values) - len(others) >= MINIMUM_ROWS and len(np.unique(others)) > tasks.FEW_CLASSES
        if is_common and np.abs(others - code).min() > 3 * others.std():
            summary.gap_code = float(code)
    return summary


def _moments(values: cells.Floats) -> Moments | None:
    if len(values) < MINIMUM_ROWS:
        return None
    ordered = np.sort(values)  # so that the last bits do not depend on the order of the rows
    return Moments(len(values), float(ordered.mean()), float(ordered.var()))
