"""Reads one file into columns.

Arrow converts the plain numbers. Each other text is read once by `notation`, however many rows have it. A
number with two meanings, such as 1.250, stays a text until the whole file has shown its decimal mark.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import itertools
import math
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Final

import numpy as np
import numpy.typing as npt
from arro3 import compute, core

from federation.analytics.reader import batches, cells, notation, row_reader, table_formats

_SAMPLED_CELLS: Final = 500
_KNOWN_TEXTS: Final = 100_000
"""How many texts of a column are remembered with their meaning. Ids do not repeat."""
_PADDED: Final = re.compile(r"0\d+")
_LETTER: Final = re.compile(r"[a-df-zA-DF-Z]")


@dataclasses.dataclass(frozen=True)
class Content:
    """Holds the columns of one file.

    columns, signs, is_plain: for each name of the layout's header.

    left_out, anonymous_left_out: sentences about the parts of the file that are no data; see `Layout`.
    is_plain: each number of the column is written as programs write it, and no cell has blanks around it.
    padded: for each column, its whole numbers with a leading zero. gap_words: its words such as NA.
    is_regular, has_value: which reader has split the file, and which of its rows are not empty.
    """

    columns: list[cells.Column]
    signs: list[set[str]]
    left_out: list[str]
    anonymous_left_out: list[str]
    is_plain: list[bool]
    is_regular: bool
    has_value: npt.NDArray[np.bool_]
    reader: row_reader.NumberReader
    padded: list[set[str]]
    gap_words: list[set[str]]

    @property
    def rows(self) -> int:
        return int(self.has_value.sum())


def read(
    path: Path,
    how: table_formats.Layout,
    on_rows: Callable[[int], None] = lambda _: None,
    levels: Mapping[int, Collection[str]] | None = None,
    unused: Collection[int] = (),
) -> Content:
    """Read a file. Raises: Unreadable, OSError.

    on_rows: receives how many rows have been read. levels: by column, words such as NA that are no gaps.
    unused: the columns whose numbers do not matter. One with two meanings is no error there.
    """
    parse = functools.partial(_content, path, how, on_rows=on_rows, levels=levels or {}, unused=unused)
    try:
        return parse(batches.by_library(path, how), totals=None)
    except batches.Irregular:
        totals: list[list[str]] = []
        return parse(batches.by_rows(path, how, totals.append), totals=totals)


def texts_of(path: Path, how: table_formats.Layout, content: Content) -> Iterator[batches.Batch]:
    """Yield the cells of the content's rows as the file has them. Raises: Unreadable, OSError."""
    count = 0
    with contextlib.suppress(batches.Irregular):
        for batch in batches.by_library(path, how) if content.is_regular else batches.by_rows(path, how):
            has_value, count = content.has_value[count : count + len(batch[0])], count + len(batch[0])
            if count > len(content.has_value):
                break
            filled_rows = core.Array.from_numpy(np.flatnonzero(has_value))
            yield batch if has_value.all() else [texts.take(filled_rows) for texts in batch]
    if count != len(content.has_value):
        raise row_reader.Unreadable(f"{how.title} changed meanwhile; try again")


def parse_texts(column: cells.Column, gaps: Collection[str], foreign_signs: str = "") -> cells.Column:
    """Return a column whose texts are read as those of a file.

    A number stays a text if it has two meanings, or one of the foreign signs.
    """
    return column.with_texts(_Parser(False, False, gaps, foreign_signs).read_cell)


class PartParser:
    """Parses one column batch by batch, in bounded memory. Some numbers stay texts; see `parse_texts`."""

    def __init__(self, is_typed: bool, gaps: Collection[str], foreign_signs: str = "") -> None:
        self._create = functools.partial(_Parser, is_typed, gaps=gaps, foreign_signs=foreign_signs)
        self._parser = self._create(True)

    def parse(self, texts: core.Array) -> cells.Column:
        """Raises: batches.Irregular for a quote after a blank, which the reader of rows removes."""
        if self._parser.is_full:
            self._parser = self._create(True)
        self._parser.add(texts)
        if self._parser.has_both_marks:  # Arrow may have read 1.250 before 3,5 came
            self._parser = self._create(False)
            self._parser.add(texts)
        return self._parser.take_part()


def _content(
    path: Path,
    how: table_formats.Layout,
    source: Iterable[batches.Batch],
    on_rows: Callable[[int], None],
    totals: list[list[str]] | None,
    levels: Mapping[int, Collection[str]],
    unused: Collection[int],
) -> Content:
    """Parse the batches of a file into columns.

    totals: what the reader of rows has left out; None if the library splits the file.
    """
    is_regular, keeps_empty_rows = totals is None, how.kind == table_formats.PARQUET
    parsers = [
        _Parser(place in how.typed, is_regular, cells.GAPS.difference(levels.get(place, ())))
        for place in range(len(how.header))
    ]
    flags, rows = [np.zeros(0, np.bool_)], 0
    for batch in source:
        filled = [parser.add(texts) for parser, texts in zip(parsers, batch, strict=True)]
        flags.append(np.logical_or.reduce([*filled, np.full(len(batch[0]), keeps_empty_rows)]))
        on_rows(rows := rows + len(batch[0]))
    has_value = np.concatenate(flags)
    for parser, *texts in zip(parsers, *totals or (), strict=True):
        parser.forms.update(texts)
    reader = row_reader.NumberReader(path, how, [parser.forms for parser in parsers])
    columns = []
    for place, parser in enumerate(parsers):
        read_number = notation.number if place in unused else functools.partial(reader.read, position=place)
        column = parser.column(read_number)
        columns.append(column if has_value.all() else column[has_value])
    return Content(
        columns,
        [parser.signs for parser in parsers],
        row_reader.left_out(how, totals or ()),
        row_reader.left_out(how, totals or (), names_sheet=False),
        [parser.is_plain for parser in parsers],
        is_regular,
        has_value,
        reader,
        [set(filter(_PADDED.fullmatch, parser.forms)) for parser in parsers],
        [parser.gap_words for parser in parsers],
    )


class _Parser:
    """Collects the cells of one column.

    forms: the texts from which the column's decimal mark follows.
    """

    def __init__(
        self, is_typed: bool, is_regular: bool, gaps: Collection[str], foreign_signs: str = ""
    ) -> None:
        self.gap_words, self._gaps, self._foreign_signs = set[str](), gaps, frozenset(foreign_signs)
        self.forms: set[str] = set()
        self.signs: set[str] = set()
        self.is_plain = True
        self._is_typed, self._is_regular = is_typed, is_regular
        self._evidence = notation.Evidence({"."} if is_typed else set())
        self._parts: list[cells.Column] = []
        self._texts: list[str] = []
        self._open_texts: set[str] = set()
        """Those with two meanings."""
        self._meanings: dict[str, tuple[float, int]] = {}
        """A text's number and its code."""

    def add(self, texts: core.Array) -> npt.NDArray[np.bool_]:
        """Take a batch, and return which of its cells are not empty."""
        sample = texts.slice(0, min(len(texts), _SAMPLED_CELLS)) if self._is_regular else texts
        self._observe(sample.to_pylist())
        is_filled = batches.flags(compute.is_not_null(texts))
        # Until a number such as 3.5 has shown the mark, only whole numbers have one meaning.
        kind = core.DataType.float64() if self._evidence.marks == {"."} else core.DataType.int64()
        converted = texts.cast(kind)
        part = cells.Column.of_gaps(len(texts))
        if converted.null_count < len(texts):
            numbers = np.full(len(texts), np.nan)
            is_number = compute.is_not_null(converted)
            numbers[batches.flags(is_number)] = compute.filter(converted, is_number).to_numpy()
            numbers[np.abs(numbers) >= notation.LONG_CODE] = np.nan  # `_meaning` keeps the digits of a code
            part = dataclasses.replace(part, numbers=numbers)
        if (text_rows := np.flatnonzero(is_filled & np.isnan(part.numbers))).size:
            part = self._with_others(part, texts, text_rows, is_filled)
        self._parts.append(part)
        return is_filled

    def _with_others(
        self, part: cells.Column, texts: core.Array, rows: cells.Rows, is_filled: npt.NDArray[np.bool_]
    ) -> cells.Column:
        different, places = batches.encoded(texts.take(core.Array.from_numpy(rows)))
        self._observe(text for text in different if text not in self._meanings)
        meanings = np.array([self._meanings.get(text) or self._meaning(text) for text in different])
        if blank := [place for place, text in enumerate(different) if not text.strip()]:
            is_filled[rows[np.isin(places, blank)]] = False
        numbers, codes = part.numbers, part.codes
        if not np.isnan(meanings[:, 0]).all():
            numbers = numbers.copy()
            numbers[rows] = meanings[places, 0]
        if (meanings[:, 1] != cells.NO_TEXT).any():
            codes = codes.copy()
            codes[rows] = meanings[places, 1]
        return cells.Column(numbers, codes)

    def _observe(self, texts: Iterable[str | None]) -> None:
        if self._is_typed:
            return
        forms = {text.strip() for text in texts if text}
        if len(self.forms) > row_reader.CHUNK_ROWS:  # from here on, only new ways to write a number count
            forms = {form for form in notation.forms(forms) if not _LETTER.search(form)}
        self._evidence.add(forms - self.forms)
        self.forms |= forms

    def _meaning(self, cell: str) -> tuple[float, int]:
        text, number, code = cell.strip(), None, cells.NO_TEXT
        if self._is_regular and cell.startswith(" ") and text.startswith('"'):
            raise batches.Irregular
        self.is_plain &= text == cell
        with_point, with_comma = (
            (None, None) if _LETTER.search(text) or notation.is_long_code(text) else notation.readings(text)
        )
        if with_point is None and with_comma is None:
            is_kept = text.lower() not in self._gaps
            if text and not is_kept:
                self.gap_words.add(text.lower())
        elif not self._foreign_signs.isdisjoint(text):
            is_kept = True
        else:
            self.signs.update(sign for sign in notation.SIGNS if sign in text)
            self.is_plain = False
            is_kept = not self._is_typed and None not in (with_point, with_comma) and with_point != with_comma
            number = None if is_kept else with_comma if with_point is None else with_point
            if is_kept:
                self._open_texts.add(text)
        if is_kept:
            code = len(self._texts)
            self._texts.append(text)
        meaning = math.nan if number is None else number, code
        if len(self._meanings) < _KNOWN_TEXTS:
            self._meanings[cell] = meaning
        return meaning

    def read_cell(self, cell: str) -> cells.Value:
        number, code = self._meaning(cell)
        return number if code == cells.NO_TEXT else self._texts[code]

    @property
    def is_full(self) -> bool:
        return len(self._meanings) >= _KNOWN_TEXTS

    @property
    def has_both_marks(self) -> bool:
        return self._is_regular and self._evidence.marks == {".", ","}

    def take_part(self) -> cells.Column:
        """Return the last batch with only its own texts, and forget it."""
        part = self._parts.pop()
        is_used = np.bincount(part.codes + 1, minlength=len(self._texts) + 1)[1:] > 0
        new_codes = np.append(np.cumsum(is_used) - 1, cells.NO_TEXT).astype(np.int32)
        texts = list(itertools.compress(self._texts, is_used.tolist()))
        return cells.Column(part.numbers, new_codes[part.codes], texts)

    def column(self, read_number: Callable[[str], float | None]) -> cells.Column:
        """Return the cells of all batches as one column.

        read_number: returns a number with two meanings. Raises: Unreadable.
        """
        if self.has_both_marks:
            raise batches.Irregular  # Arrow may have read 1.250 before 3,5 came
        parts, self._parts = self._parts, []
        empty = cells.Column.of_gaps(sum(map(len, parts)))
        has_numbers = any(part.numbers.strides[0] for part in parts)
        column = cells.Column(
            np.concatenate([part.numbers for part in parts]) if has_numbers else empty.numbers,
            np.concatenate([part.codes for part in parts]) if self._texts else empty.codes,
            self._texts,
        )
        if not self._open_texts:
            return column
        return column.with_texts(lambda text: read_number(text) if text in self._open_texts else text)
