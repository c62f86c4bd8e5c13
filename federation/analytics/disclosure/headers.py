"""Decides whether the names and units of a file's columns may leave.

The reader takes the first row of words for the header, and a row of words below it for units. Either can be
a patient's row. So a unit must be one that Hanse knows, and a header must be confirmed. If the owner names
columns, the header must have one of them. Otherwise each name votes, by the cells below it.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import Final

from federation.analytics.disclosure.limits import Limits, Withheld
from federation.analytics.reader import cells, dates_and_units, notation, row_reader, table_formats

UNCONFIRMED: Final = "its first row may be a person's, and not the names of its columns"
UNLISTED: Final = "it has none of the columns that spec.columns of the dataset names"
UNKNOWN_UNIT: Final = "a unit that Hanse does not know"

_SAMPLED_ROWS, _SAMPLED_COLUMNS = 200, 50

# The votes of one name. A header is confirmed if their sum is positive.
_UNLIKE_ITS_NUMBERS: Final = 2  # `age` above 61, 47
_ABOVE_CATEGORIES: Final = 1  # `sex` above f, m, f. A patient's rare word looks the same
_NO_EVIDENCE: Final = 0  # `name` above Meier, Huber
_MISSING_VALUE: Final = -1  # `NA`
_ONE_OF_ITS_TEXTS: Final = -1.5  # `f` above f, m. But `treated` can name a column of treated and untreated
_LIKE_ITS_NUMBERS: Final = -2  # `58` above 61, 47

_UNIT_WORD: Final = re.compile(
    r"[kmcdnpfuμµ]?(g|m|l|s|mol|eq|u|iu|ie|pa|hz|w|wh|v|a|j|cal|n|bq|gy|sv|osm|kat|bar|b)|mmhg|cmh2o|x|e|per"
    r"|°?[cfk]|bpm|rpm|ppm|psi|in|ft|lbs?|oz|mi|mph|t|h|hrs?|d|y|yrs?|min|sec|mo|wks?|db|eur|usd|chf|gbp"
    r"|(year|month|week|day|hour|minute|second|point|cell|unit|beat|gram|kilogram|metre|meter|pound)s?"
    r"|percent|score|count|ratio|inch|inches|jahre|monate|wochen|tage|stunden|punkte|ans|jours"
)


def find_confirmed(layouts: Mapping[Path, table_formats.Layout], limits: Limits) -> list[Path]:
    """Return the files whose header may leave. One file confirms it for all that have the same."""
    headers: set[tuple[str, ...]] = set()
    for path, layout in layouts.items():
        if layout.header not in headers and _is_confirmed(path, layout, limits):
            headers.add(layout.header)
    return [path for path, layout in layouts.items() if layout.header in headers]


def explain(limits: Limits) -> str:
    """Return why `find_confirmed` lacks a file."""
    return UNLISTED if limits.listed_columns else UNCONFIRMED


def refuse(layout: table_formats.Layout, limits: Limits) -> Withheld:
    """Return the error for a dataset whose table is not confirmed."""
    step = "add a row of names, or list the columns in spec.columns.allow of the dataset"
    if limits.listed_columns:
        step = "its owner must correct the table's first row, or spec.columns"
    return Withheld(f"{layout.title}: {explain(limits)}; {step}")


def release_unit(unit: str, limits: Limits) -> str:
    """Return a cell of the row of units as it may leave."""
    words = re.findall(r"°?[^\W\d_]+(?:2o)?", unit.casefold().translate(str.maketrans("²³", "23")))
    # `per 1000` and `10^9/l` are units. Any other number of three digits may be a patient's value.
    has_long_number = re.search(r"\d{3}", unit.replace("1000", "").replace("100", ""))
    is_known = all(map(_UNIT_WORD.fullmatch, words)) and not has_long_number
    return unit if is_known or not limits.is_active else UNKNOWN_UNIT


def sample(
    path: Path, layout: table_formats.Layout, rows: int, keys: Collection[str]
) -> dict[str, cells.Column]:
    """Return the first rows of the columns with these `notation.key`s. Raises: Unreadable, OSError."""
    texts = _read_first_rows(path, layout, rows if keys else 0)
    return {
        notation.key(name): cells.Column.of(_to_value(row[place]) for row in texts)
        for place, name in enumerate(layout.header)
        if notation.key(name) in keys
    }


def to_category(text: str) -> str:
    """Return a cell as `cells.category` writes it."""
    return cells.category(_to_value(text))


def _is_confirmed(path: Path, layout: table_formats.Layout, limits: Limits) -> bool:
    if limits.listed_columns:
        return not limits.listed_columns.isdisjoint(map(notation.key, layout.header))
    if not limits.is_active or not layout.lines_above:  # the format stores the names
        return True
    rows = _read_first_rows(path, layout, _SAMPLED_ROWS)
    votes = [
        _vote(name, [row[place] for row in rows if row[place].lower() not in cells.GAPS])
        for place, name in enumerate(layout.header[:_SAMPLED_COLUMNS])
        if name != f"column {place + 1}"
    ]
    return sum(votes) > 0


def _vote(name: str, texts: Sequence[str]) -> float:
    """Return more than 0 if a name is unlike the cells below it, and less than 0 if it is like them."""
    name = re.sub(r" \(\d+\)$", "", name)  # the reader numbers a name that came before
    if name in notation.NOT_MEASURED:
        return _MISSING_VALUE
    numbers = [number for text in texts if (number := notation.number(text)) is not None]
    if 2 * len(numbers) > len(texts):
        if (number := notation.number(name)) is None:
            return _UNLIKE_ITS_NUMBERS
        margin = max(numbers) - min(numbers)  # the year 2019 can be the name of a column of rates
        is_near = min(numbers) - margin <= number <= max(numbers) + margin
        return _LIKE_ITS_NUMBERS if is_near else _NO_EVIDENCE
    if dates_and_units.are_measures(texts):
        return _LIKE_ITS_NUMBERS if dates_and_units.are_measures([name]) else _UNLIKE_ITS_NUMBERS
    values = set(map(notation.name, texts))
    if name in values:
        return _ONE_OF_ITS_TEXTS
    return _ABOVE_CATEGORIES if 0 < 2 * len(values) <= len(texts) else _NO_EVIDENCE


def _read_first_rows(path: Path, layout: table_formats.Layout, rows: int) -> list[list[str]]:
    return list(itertools.islice(itertools.chain.from_iterable(row_reader.chunks(path, layout)), rows))


def _to_value(text: str) -> cells.Value:
    if not notation.is_long_code(text) and (number := notation.number(text)) is not None:
        return number
    return None if text.lower() in cells.GAPS else text
