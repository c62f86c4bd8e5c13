"""Settles a cell with two meanings by its whole column, for a caller that holds only some of the rows. Pure.

The rules are those by which a training reads a file. The other rows are read only once such a cell appears.
"""

from __future__ import annotations

import collections
import dataclasses
from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Final

from federation.analytics.reader import dates_and_units, notation

REMEMBERED_TEXTS: Final = 100_000
"""How many texts of a column are remembered, so that a repeated one is read only once."""
_FAR_FACTOR: Final = 10
"""A limit so many times below a column's mean may have a separator of thousands."""

Scan = Callable[[Collection[str]], Iterator[Mapping[str, Collection[str]]]]
"""Takes the names of columns, and yields their texts for one part of the rows after another."""


class TwoMeanings(ValueError):
    """A cell has two meanings, and its column does not decide. The text has both, and the next step."""


class WholeColumns:
    """Reads the cells of one request or file.

    Args:
        separator: That of the file.
        scan: Reads all rows.
        peers: The columns whose numbers show the decimal mark of a column that does not show its own.
        measures: The columns that may have dates, or numbers with a unit.
    """

    def __init__(self, separator: str, scan: Scan, peers: Collection[str], measures: Collection[str]) -> None:
        self._separator, self._scan, self._measures = separator, scan, measures
        self._unseen = scan(peers)
        self._evidence = collections.defaultdict[str, notation.Evidence](notation.Evidence)
        self._spellings: dict[str, dates_and_units.Spelling] = {}

    def read_number(self, name: str, text: str) -> float | None:
        """Return a number such as 1.250. Raises: TwoMeanings."""
        column = self._gather_evidence(name)
        mark = notation.decimal_mark(text, column, list(self._evidence.values()), self._separator)
        with_point, with_comma = notation.readings(text)
        if mark is None:
            raise TwoMeanings(
                f'{name} "{text}" may be {with_point:g} or {with_comma:g}; write it without separators of '
                "thousands, or with four decimals"
            )
        return with_point if mark == "." else with_comma

    def read_limit(self, name: str, text: str, mean: float) -> float | None:
        """Return the limit of a cell such as <1.005; None if it keeps two meanings.

        mean: that of the training. It stands in for the whole numbers that a single row cannot show.
        """
        column = self._gather_evidence(name)
        if abs(mean) > _FAR_FACTOR * min(abs(number or 0) for number in notation.readings(text)):
            column = dataclasses.replace(column, has_whole_number=True)
        return notation.read_limit(text, column, list(self._evidence.values()), self._separator)

    def _gather_evidence(self, name: str) -> notation.Evidence:
        column = self._evidence[name]
        while not column.marks and (part := next(self._unseen, None)) is not None:
            for peer, texts in part.items():
                self._evidence[peer].add(texts)
        return column

    def make_plain(self, name: str, text: str) -> str:
        """Return a date or a number with a unit in a form that needs no other cells. Raises: TwoMeanings."""
        meanings = dates_and_units.list_meanings(text)
        spelling = self._find_spelling(name) if meanings else dates_and_units.Spelling(self._separator)
        if meanings and not spelling.settles(text):
            step = "without separators of thousands, or with four decimals"
            if dates_and_units.may_be_date(text):
                step = "in the ISO form, YYYY-MM-DD"
            raise TwoMeanings(f'{name} "{text}" may be {" or ".join(meanings)}; write it {step}')
        return spelling.plain(text)

    def _find_spelling(self, name: str) -> dates_and_units.Spelling:
        if not self._spellings:
            self._spellings = {key: dates_and_units.Spelling(self._separator) for key in self._measures}
            seen = {key: set[str]() for key in self._measures}
            for part in self._scan(self._measures):
                for key, texts in part.items():
                    new_texts = set(texts) - seen[key]
                    self._spellings[key].add(new_texts)
                    if len(seen[key]) < REMEMBERED_TEXTS:
                        seen[key] |= new_texts
        return self._spellings[name]
