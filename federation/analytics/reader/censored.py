"""Reads cells such as >300 and `<5 mg/l`, which a laboratory writes for a value beyond its range. Pure.

Such a cell marks the most extreme cases, so it must not count as a missing value. Among numbers, it stands
for its limit. Among bands such as 5-10, it is one more band. Among a few levels, such as 0, 1, 2 and >2,
only all edges together show what it is, so each describes the column in both ways.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping
from typing import Final

import numpy as np

from federation.analytics.reader import cells, dates_and_units, notation

_CENSORED: Final = re.compile(r"(?:[<>]=?|=[<>]|[≤≥])\s*(.+)")
_BAND: Final = re.compile(r"\d[\d.,]*\s*(?:[-\u2013]|to|bis)\s*<?\d[\d.,]*(?:\s*[^\d\s-].*)?")
_MOST_LEVELS: Final = 10
"""Beside more different numbers, a band is a slip."""
_SHARE_OF_WORDS: Final = 0.2
"""Words in so many cells, such as `not detected`, are results and no slips."""
_STRICT: Final = re.compile(r"[<>](?!=)")


def find_limit(text: str) -> str:
    """Return `5 mg/l` for `<5 mg/l`; empty for a cell that is not censored."""
    match = _CENSORED.fullmatch(text)
    return match[1] if match and _is_number(match[1]) else ""


def is_unclear(text: str) -> bool:
    """Whether a limit has two meanings, as that of >1,000 has."""
    limit = find_limit(text)
    return notation.has_two_meanings(limit) or bool(dates_and_units.list_meanings(limit))


def settle(column: cells.Column, read_limit: Callable[[str], float | None]) -> dict[str, float | None]:
    """Return the number of each cell such as <1.005 among numbers; None if its file does not show it."""
    unclear = [text for text in column.text_counts if notation.has_two_meanings(find_limit(text))]
    if not unclear or not are_among_numbers(column):
        return dict.fromkeys(unclear)
    return {text: read_limit(find_limit(text)) for text in unclear}


def write_with_point(text: str, limit: float) -> str:
    """Return a settled cell for a file with decimal points: >1.000 becomes >1000 if that is its limit."""
    written = find_limit(text)
    if notation.number(written) == limit and "," not in written:
        return text
    signs = "".join(sign for sign in notation.SIGNS if sign in written)
    return text.removesuffix(written) + f"{limit:.4f}".removesuffix(".0000") + signs


def find_rows(column: cells.Column) -> cells.Flags:
    return np.asarray(column.by_text(lambda text: bool(find_limit(text)), False, np.bool_))


def read(column: cells.Column, settled: Mapping[str, float | None]) -> cells.Column:
    """Return the column with each censored cell replaced by its limit. An unclear one stays a text.

    settled: the result of `settle`.
    """

    def convert(text: str) -> cells.Value:
        if settled.get(text) is not None:
            return settled[text]
        if not (limit := find_limit(text)) or is_unclear(text):
            return text
        number = notation.number(limit)
        return limit if number is None else number

    return column.with_texts(convert) if column.texts else column


def are_among_numbers(column: cells.Column) -> bool:
    """Whether a column has censored cells, and measurements for the rest, apart from a minority of words."""
    if not (censored_rows := int(find_rows(column).sum())):
        return False
    is_measured = _find_measured(column)
    has_numbers = is_measured.any() and 2 * (is_measured.sum() + censored_rows) > (~column.is_gap).sum()
    return bool(has_numbers) and not are_among_bands(column)


def are_among_bands(column: cells.Column) -> bool:
    """Whether a column is one such as 0, 1-5 and >5."""
    if not any(map(find_limit, column.text_counts)) or not any(map(_BAND.fullmatch, column.text_counts)):
        return False
    return _has_few_numbers(column)


def may_be_levels(column: cells.Column) -> bool:
    """Whether a column with limits has few different numbers, or a minority of numbers beside many words."""
    if not (censored_rows := int(find_rows(column).sum())):
        return False
    filled, measured = int((~column.is_gap).sum()), int(_find_measured(column).sum())
    has_many_words = filled - measured - censored_rows >= _SHARE_OF_WORDS * filled
    return _has_few_numbers(column) or (has_many_words and 2 * measured <= filled)


def are_levels(categories: Collection[str]) -> bool:
    """Whether numbers would lose one of these common values: a word such as `trace`, or >2 beside 2."""
    numbers = {notation.number(text) for text in categories} - {None}
    has_word = any(not _is_number(text) and not find_limit(text) for text in categories)
    strict_limits = {notation.number(find_limit(text)) for text in categories if _STRICT.match(text)}
    return len(numbers) <= _MOST_LEVELS and (has_word or bool(numbers & strict_limits))


def _has_few_numbers(column: cells.Column) -> bool:
    return len(np.unique(column.numbers[~np.isnan(column.numbers)])) <= _MOST_LEVELS


def _find_measured(column: cells.Column) -> cells.Flags:
    return np.asarray(~np.isnan(column.numbers) | column.by_text(_is_number, False, np.bool_))


def _is_number(text: str) -> bool:
    return notation.number(text) is not None or dates_and_units.quantity(text) is not None
