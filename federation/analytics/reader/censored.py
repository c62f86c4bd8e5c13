"""Reads cells such as >300 and `<5 mg/l`, which a laboratory writes for a value beyond its range. Pure.

Such a cell marks the most extreme cases, so it must not count as a missing value. Among numbers, it stands
for its limit. Among bands such as 5-10, it is one more band.
"""

from __future__ import annotations

import re
from typing import Final

import numpy as np

from federation.analytics.reader import cells, dates_and_units, notation

_CENSORED: Final = re.compile(r"(?:[<>]=?|=[<>]|[≤≥])\s*(.+)")
_BAND: Final = re.compile(r"\d[\d.,]*\s*(?:[-\u2013]|to|bis)\s*<?\d[\d.,]*(?:\s*[^\d\s-].*)?")
_MOST_LEVELS: Final = 10
"""Beside more different numbers, a band is a slip."""


def find_limit(text: str) -> str:
    """Return `5 mg/l` for `<5 mg/l`; empty for a cell that is not censored."""
    match = _CENSORED.fullmatch(text)
    return match[1] if match and _is_number(match[1]) else ""


def is_unclear(text: str) -> bool:
    """Whether a limit has two meanings, as that of >1,000 has."""
    limit = find_limit(text)
    return notation.has_two_meanings(limit) or bool(dates_and_units.list_meanings(limit))


def find_rows(column: cells.Column) -> cells.Flags:
    return np.asarray(column.by_text(lambda text: bool(find_limit(text)), False, np.bool_))


def read(column: cells.Column) -> cells.Column:
    """Return the column with each censored cell replaced by its limit. An unclear one stays a text."""

    def convert(text: str) -> cells.Value:
        if not (limit := find_limit(text)) or is_unclear(text):
            return text
        number = notation.number(limit)
        return limit if number is None else number

    return column.with_texts(convert) if column.texts else column


def are_among_numbers(column: cells.Column) -> bool:
    """Whether a column has censored cells, and measurements for the rest, apart from a minority of words."""
    if not (censored_rows := int(find_rows(column).sum())):
        return False
    is_measured = ~np.isnan(column.numbers) | column.by_text(_is_number, False, np.bool_)
    has_numbers = is_measured.any() and 2 * (is_measured.sum() + censored_rows) > (~column.is_gap).sum()
    return bool(has_numbers) and not are_among_bands(column)


def are_among_bands(column: cells.Column) -> bool:
    """Whether a column is one such as 0, 1-5 and >5."""
    if not any(map(find_limit, column.text_counts)) or not any(map(_BAND.fullmatch, column.text_counts)):
        return False
    return len(np.unique(column.numbers[~np.isnan(column.numbers)])) <= _MOST_LEVELS


def _is_number(text: str) -> bool:
    return notation.number(text) is not None or dates_and_units.quantity(text) is not None
