"""Reads tables as people, databases and spreadsheets save them. `numbers` gives an app its columns.

Messages leave the edge. Only `numbers` quotes a value: the one that is no number.
"""

from __future__ import annotations

import itertools
import math
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final

from federation.analytics.reader import notation, table_formats
from federation.analytics.reader.table_formats import Layout, Row
from federation.analytics.reader.table_formats import Unreadable as Unreadable

CHUNK_ROWS: Final = 20_000
"""The rows that are read at once to find a decimal mark."""
MAXIMUM_TEXTS: Final = 400_000
"""How many different texts are held in memory, so that each is read as a number only once."""
_CACHED_ROWS: Final = 200
"""So many rows stay in the CPU's cache while their columns are counted."""
_SUMS: Final = frozenset({"total", "totals", "grand total", "sum", "summe", "gesamt"})
_MEANS: Final = frozenset({"average", "mean", "mittelwert", "durchschnitt"})
_MAXIMUM_SUMMARY_ROWS: Final = 4
_BOOLEANS: Final = {"true": 1.0, "false": 0.0}
_OF_POSTGRESQL: Final = {"t": 1.0, "f": 0.0}
"""Only in lower case, because F is often a sex."""

Columns = Iterable[Iterable[str]]
_HALF_A_DIGIT = 0.51
"""The most by which rounding changes a number, in units of its last digit, with room for a float's error."""


class _NoKnownColumn(Unreadable):
    """The file has none of the app's columns, so its supposed header may be a person's row."""

    @property
    def shared_text(self) -> str:
        return f"{str(self).partition('; ')[0]}; ask the edge's owner for the names of its columns"


class Misshapen(list[str]):
    """A row whose values do not fit the header. Its last cell has all that remain."""

    def __init__(self, values: Sequence[str], how: Layout, problem: str) -> None:
        last = len(how.header) - 1
        super().__init__([*values[:last], *[""] * (last - len(values)), how.separator.join(values[last:])])
        self.problem = problem


def numbers(
    path: str | Path,
    columns: Sequence[str],
    optional: Collection[str] = (),
    on_left_out: Callable[[str], object] = lambda _: None,
) -> Iterator[tuple[str, list[float]]]:
    """Yield each row's place (file and line) and its numbers in these columns, whose case does not matter.

    optional: the columns in which a value may be missing. It is NaN then.
    on_left_out: receives, after the last row, a sentence for each part of the file that was not used.

    Raises: Unreadable, a ValueError, with file, line and column; OSError.
    """
    path = Path(path)
    how = table_formats.layout(path, str(path), columns)
    positions, reader = _positions(how, columns), NumberReader(path, how)
    line, totals = 0, list[list[str]]()
    for line, values in _records(path, how, is_strict=True, on_summary=totals.append):
        row = []
        for column, position in zip(columns, positions, strict=True):
            text = values[position]
            value = reader.read(text, position)
            if value is None:
                is_missing = column in optional and text.lower() in notation.NOT_MEASURED
                value = math.nan if is_missing else _BOOLEANS.get(text.lower(), _OF_POSTGRESQL.get(text))
            if value is None or "%" in text:  # 12% is 12 at one edge and 0.12 at another
                raise Unreadable(
                    f"{how.place(line)}, column {column}: the value is not a number such as 1234.5"
                )
            row.append(value)
        yield how.place(line), row
    if not line:
        raise Unreadable(f"{path}: there is a header and no row")
    unread_names = [name for position, name in enumerate(how.header) if position not in positions]
    about_columns = [f"columns that are not used: {', '.join(unread_names)}"] if unread_names else []
    for sentence in [*about_columns, *left_out(how, totals)]:
        on_left_out(f"{path.name}: {sentence}")


def layout(path: Path) -> Layout:
    """Find out how a file with unknown columns is written. Raises: Unreadable, OSError."""
    return table_formats.layout(path, path.name, ())


def chunks(
    path: Path, how: Layout, on_summary: Callable[[list[str]], None] = lambda _: None
) -> Iterator[list[list[str]]]:
    """Yield the rows of data, many at once, each with a text for each column. Raises: Unreadable, OSError.

    on_summary: receives each row of sums or averages, which is left out.
    """
    return _chunked(_records(path, how, on_summary=on_summary), _CACHED_ROWS)


def left_out(how: Layout, totals: Collection[object], *, names_sheet: bool = True) -> list[str]:
    """Return a sentence for each part of a file that is no data. totals: what `on_summary` has received."""
    of_layout = how.left_out if names_sheet else how.anonymous_left_out
    return [*of_layout, "totals at the end are not used"] if totals else list(of_layout)


def text_counts(
    path: Path, how: Layout, totals: list[list[str]] | None = None
) -> Iterator[tuple[list[Counter[str]], NumberReader]]:
    """Yield how often each text occurs in each column, and the reader of these texts. A file with many
    different texts has several such parts.

    totals: receives the rows of sums or averages, which are left out.

    Raises: Unreadable, OSError.
    """
    counters = [Counter[str]() for _ in how.header]
    reader, summaries = None, [] if totals is None else totals
    for chunk in map(_columns, chunks(path, how, summaries.append)):
        for counter, texts in zip(counters, chunk, strict=True):
            counter.update(texts)
        if sum(map(len, counters)) > MAXIMUM_TEXTS:
            reader = reader or NumberReader(path, how)
            yield counters, reader
            counters = [Counter() for _ in how.header]
    all_texts = ([*counter, *(row[place] for row in summaries)] for place, counter in enumerate(counters))
    if counters:  # a Parquet file may have no column
        yield counters, reader or NumberReader(path, how, all_texts)


class NumberReader:
    """Reads the numbers of one file. It looks at other rows only for a number with two meanings.

    texts: all texts of each column, so that the file need not be read again.
    """

    def __init__(self, path: Path, how: Layout, texts: Columns | None = None) -> None:
        self._path, self._how = path, how
        row_chunks = _chunked(_complete_rows(path, how), CHUNK_ROWS)
        self._unseen = map(_columns, row_chunks) if texts is None else iter([texts])
        self._columns = [notation.Evidence() for _ in how.header]
        self._marks: dict[tuple[int, bool], str] = {}

    def read(self, text: str, position: int) -> float | None:
        """Return a value of a column; None if it is no number. Raises: Unreadable if it is ambiguous."""
        if text.isdecimal() and len(text) < 20:  # most values
            return float(text)
        with_point, with_comma = notation.readings(text)
        if with_point is None:
            return with_comma
        if with_comma in (None, with_point) or position in self._how.typed:
            return with_point
        kind = (position, "," in text)
        if kind not in self._marks:
            self._marks[kind] = self._decimal_mark(text, position)
        return with_point if self._marks[kind] == "." else with_comma

    def read_limit(self, text: str, position: int) -> float | None:
        """Return a limit with two meanings; None if it stays open. Stored numbers show no decimal mark."""
        if position in self._how.typed:
            return None
        return notation.read_limit(text, self._gather_evidence(position), self._columns, self._how.separator)

    def _gather_evidence(self, position: int) -> notation.Evidence:
        column = self._columns[position]
        while not column.marks and (chunk := next(self._unseen, None)):
            for place, values in enumerate(chunk):
                if place not in self._how.typed:
                    self._columns[place].add(values)
        return column

    def _decimal_mark(self, text: str, position: int) -> str:
        column = self._gather_evidence(position)
        mark = notation.decimal_mark(text, column, self._columns, self._how.separator)
        if mark is None:
            line = next(line for line, row in _complete_rows(self._path, self._how) if row[position] == text)
            raise Unreadable(
                f"{self._how.place(line)}, column {self._how.header[position]}: a number such as "
                f"{'1,250' if ',' in text else '1.250'} may be 1250 or 1.25; save the column without "
                "separators of thousands, or with four decimals"
            )
        return mark


def _positions(how: Layout, columns: Sequence[str]) -> list[int]:
    header = [name.casefold() for name in how.header]
    names = [notation.name(column).casefold() for column in columns]
    if missing := [column for column, name in zip(columns, names, strict=True) if name not in header]:
        hint = f"its columns are {', '.join(how.header[:30])}"
        if any(notation.number(name) is not None for name in header):  # it may be a person's row
            hint = "want a line with the names of the columns above the data"
        error_type = _NoKnownColumn if len(missing) == len(columns) else Unreadable
        raise error_type(f"{how.title} has no column {', '.join(missing)}; {hint}")
    for place, name in enumerate(header, start=1):
        if name not in names and (repeated := name.removesuffix(f" ({place})")) in names:
            raise Unreadable(f"{how.title} has two columns {repeated}; rename one")
    return [header.index(name) for name in names]


def _chunked(rows: Iterator[Row], size: int) -> Iterator[list[list[str]]]:
    while chunk := [values for _, values in itertools.islice(rows, size)]:
        yield chunk


def _columns(chunk: list[list[str]]) -> Columns:
    return zip(*chunk, strict=True)


def _complete_rows(path: Path, how: Layout, *, is_strict: bool = False) -> Iterator[Row]:
    """Yield rows with a text for each column. is_strict: a row may not leave out its last columns."""
    width = len(how.header)
    is_strict = is_strict or how.keeps_misshapen_rows or how.separator == table_formats.BLANKS
    for line, values in table_formats.rows(path, how):
        if len(values) != width:
            if any(values[width:]) or (is_strict and len(values) < width):
                problem = (
                    f"{len(values)} values for {width} columns; "
                    "correct the line, or put quotes around a text that has the separator in it"
                )
                if not how.keeps_misshapen_rows:
                    raise Unreadable(f"{how.place(line)}: {problem}")
                if len(values) < width:
                    problem = f"{len(values)} values for {width} columns, as if cut off; complete the line"
                values = Misshapen(values, how, problem)
            else:
                values = [*values[:width], *[""] * (width - len(values))]
        yield line, values


def _records(
    path: Path,
    how: Layout,
    *,
    is_strict: bool = False,
    on_summary: Callable[[list[str]], None] = lambda _: None,
) -> Iterator[Row]:
    """Yield the rows without the sums and averages that a spreadsheet has at its end."""
    last_rows: list[Row] = []
    for row in _complete_rows(path, how, is_strict=is_strict):
        if may_be_summary(row[1]) and not how.has_only_data:
            last_rows.append(row)
            if len(last_rows) > _MAXIMUM_SUMMARY_ROWS:
                yield last_rows.pop(0)
            continue
        while last_rows:
            yield last_rows.pop(0)
        yield row
    for row in last_rows:
        if _is_summary(path, how, row[1], last_rows[0][0]):
            on_summary(row[1])
        else:
            yield row


def may_be_summary(values: Sequence[str]) -> bool:
    """Whether the first cell of a row is a word such as Total."""
    label = _label(values[0] or next(filter(None, values), ""))
    return label in _SUMS or label in _MEANS


def _label(text: str) -> str:
    return text.lower().rstrip(":")


def _is_summary(path: Path, how: Layout, row: Sequence[str], end_line: int) -> bool:
    """Whether a row summarises those above `end_line`. Its first word may also be a category."""
    first = next(position for position, text in enumerate(row) if text)
    label, reader = _label(row[first]), NumberReader(path, how)
    ambiguous_columns = set[int]()

    def read(text: str, place: int) -> float | None:
        """Never refuse a column here. Nobody may use it, and its owner may have hidden its name."""
        if place not in ambiguous_columns:
            try:
                return reader.read(text, place)
            except Unreadable:
                ambiguous_columns.add(place)
        return notation.number(text)

    stated = {place: value for place, text in enumerate(row) if (value := read(text, place)) is not None}
    counts = dict.fromkeys([first, *stated], 0)
    sums, largest = dict.fromkeys(counts, 0.0), dict.fromkeys(counts, 0.0)
    texts, is_category = 0, False
    for _, values in itertools.takewhile(lambda above: above[0] < end_line, _complete_rows(path, how)):
        is_category = is_category or _label(values[first]) == label
        texts += values[first].lower() not in notation.NOT_MEASURED
        for place in counts:
            if (value := read(values[place], place)) is not None:
                counts[place] += 1
                sums[place] += value
                largest[place] = max(largest[place], abs(value))
    if 2 * counts[first] > texts:  # a word in a column of numbers
        return True
    if is_category:
        return False
    stated = {place: value for place, value in stated.items() if place not in ambiguous_columns}
    if label in _SUMS and (not all(row) or any(abs(stated[place]) > 2 * largest[place] for place in stated)):
        return True
    return bool(stated) and all(
        _is_rounded(sums[place] / (1 if label in _SUMS else counts[place] or 1), value)
        for place, value in stated.items()
    )


def _is_rounded(exact: float, rounded: float) -> bool:
    decimals = len(f"{rounded:.6f}".rstrip("0").partition(".")[2])
    return math.isclose(exact, rounded, abs_tol=_HALF_A_DIGIT / 10**decimals)
