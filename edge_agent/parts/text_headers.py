"""Finds the lines of a text table that go to all parts.

These are the first `spec.privacy.headerLines`. Without that field, the header is the first line with the name
of the key's column, or else the first line with a value. The rows below never choose the header or its
separator. They can only show that the choice is doubtful, and the table is then refused.
"""

from __future__ import annotations

import dataclasses
import itertools
import re
from collections.abc import Iterable, Iterator, Sequence

from edge_agent.parts import persons, table_parts, text_records
from edge_agent.parts.text_records import Record, TextFile
from federation.analytics.reader import notation
from federation.api.owner_rules import dataset_privacy

SAMPLED_ROWS = 1000

_SEPARATOR_LINE = re.compile(r"\ufeff?sep=([^\r\n])\s*", re.IGNORECASE)
_STATE_LINES = "set spec.privacy.headerLines to the number of lines above the first record"


@dataclasses.dataclass(frozen=True, slots=True)
class Header:
    """Describes the first lines of a table.

    text: what each part begins with. lines: how many lines of the file it stands for.

    has_row_names: each row has a first cell for which the header has none, as R and pandas can write it.
    """

    text: str
    lines: int
    separator: str = ","
    columns: tuple[str, ...] = ()
    has_row_names: bool = False

    def rows(self, file: TextFile) -> Iterator[tuple[Record, list[str]]]:
        """Yield the records below the header that have a value, with their cells."""
        for record in file.records():
            if record.line > self.lines and not _is_empty(cells := record.cells(self.separator)):
                yield record, cells


def find(file: TextFile, privacy: dataset_privacy.DatasetPrivacy) -> Header:
    """Return the header that the owner states, or else the one that the file shows.

    Raises: persons.NotDivisible, OSError.
    """
    if privacy.header_lines is not None:
        return _with_row_names(file, _stated(file, privacy.header_lines, privacy.record_key))
    header = _with_row_names(file, _first(file, privacy.record_key))
    sample = list(itertools.islice(header.rows(file), SAMPLED_ROWS))
    rows = [cells for _, cells in sample]
    numeric = [place for place in range(len(header.columns)) if _is_numeric(_column(rows, place))]
    if privacy.record_key is None and rows and not (numeric and _has_only_names(header, rows)):
        raise persons.NotDivisible(
            f"{file.place(header.lines)} may be a record, and a header goes to all parts; set "
            f"spec.privacy.headerLines to {header.lines} if it names the columns, or to 0 if no line does"
        )
    if rows and _has_units(rows[0], numeric):
        raise persons.NotDivisible(
            f"{file.place(sample[0][0].line)} has words above numbers, so it may be units or a record; "
            f"{_STATE_LINES}"
        )
    return header


def _stated(file: TextFile, lines: int, record_key: str | None) -> Header:
    records = list(itertools.takewhile(lambda record: record.line <= lines, file.records()))
    if lines and (not records or records[-1].line != lines):
        raise persons.NotDivisible(f"no record of {file.title} ends in line {lines}; {_STATE_LINES}")
    choices = [choice for record in records for choice in _readings(record, record_key, _separators(records))]
    separator, columns = max(choices, key=lambda choice: len(choice[1]), default=(",", ()))
    first = next(file.records(), Record(0, ""))
    mark = text_records.BYTE_ORDER_MARK if first.text.startswith(text_records.BYTE_ORDER_MARK) else ""
    return Header("".join(record.text for record in records) or mark, lines, separator, columns)


def _first(file: TextFile, record_key: str | None) -> Header:
    above: list[Record] = []
    for record in itertools.islice(file.records(), dataset_privacy.MAXIMUM_HEADER_LINES):
        if choices := _readings(record, record_key, _separators(above)):
            separator, columns = max(choices, key=lambda choice: len(choice[1]))
            text = "".join(_blanked(file, title, separator, len(columns)) for title in above)
            return Header(text + record.text, record.line, separator, columns)
        above.append(record)
    if record_key is not None:
        raise table_parts.no_key_column(file.title, record_key)
    raise persons.NotDivisible(f"{file.title} begins with no header and no record; remove the empty lines")


def _separators(records: Sequence[Record]) -> str:
    """Return the separator that Excel's first line `sep=;` states, or else all usual ones."""
    stated = _SEPARATOR_LINE.fullmatch(records[0].text) if records else None
    return stated[1] if stated else text_records.SEPARATORS + text_records.BLANKS


def _readings(record: Record, record_key: str | None, separators: str) -> list[tuple[str, tuple[str, ...]]]:
    """Return the separators with which a record can be the header, and its columns with each."""
    if _SEPARATOR_LINE.fullmatch(record.text) or _is_empty(record.cells(",")):
        return []
    # Names have blanks too, so these separate only where nothing else does.
    used = [separator for separator in separators if len(record.cells(separator)) > 1]
    used = [separator for separator in used if separator != text_records.BLANKS] or [separators[0], *used]
    choices = [(separator, _without_empty_end(record.cells(separator))) for separator in used]
    return [
        (separator, columns)
        for separator, columns in choices
        if columns
        and (record_key is None or table_parts.folded(record_key) in map(table_parts.folded, columns))
    ]


def _blanked(file: TextFile, title: Record, separator: str, width: int) -> str:
    """Return a line above the header without its text, which may say "303 patients"."""
    if _SEPARATOR_LINE.fullmatch(title.text):
        return title.text
    cells = title.cells(separator)
    if separator != text_records.BLANKS and len(cells) >= width and 2 * sum(map(bool, cells)) > width:
        raise persons.NotDivisible(
            f"{file.place(title.line)} is above the header and may be a record; move it, or {_STATE_LINES}"
        )
    return re.sub(r"[^\ufeff\r\n]", "", title.text)


def _with_row_names(file: TextFile, header: Header) -> Header:
    """Add the column of row names if the first row has one. `text_parts` demands it of all rows then."""
    last_line = header.text.splitlines()[-1].removeprefix(text_records.BYTE_ORDER_MARK) if header.text else ""
    if header.separator not in (text_records.BLANKS, "\t") or not last_line.startswith(('"', " ")):
        return header
    _, cells = next(header.rows(file), (None, ()))
    if len(cells) != len(header.columns) + 1:
        return header
    return dataclasses.replace(header, columns=("", *header.columns), has_row_names=True)


def _has_only_names(header: Header, rows: Sequence[Sequence[str]]) -> bool:
    """Whether no cell of the header looks like a value, or occurs below it."""
    return not any(
        notation.number(name) is not None
        or (any(map(str.isdigit, name)) and not any(map(str.isalpha, name)))
        or (name and name in _column(rows, place))
        for place, name in enumerate(header.columns)
    )


def _has_units(first: Sequence[str], numeric: Iterable[int]) -> bool:
    cells = [first[place] for place in numeric if place < len(first) and not _is_missing(first[place])]
    return any(map(str.isalpha, "".join(cells))) and all(notation.number(cell) is None for cell in cells)


def _column(rows: Iterable[Sequence[str]], place: int) -> list[str]:
    return [row[place] for row in rows if place < len(row)]


def _is_numeric(cells: Iterable[str]) -> bool:
    values = [notation.number(cell) for cell in cells if not _is_missing(cell)]
    return 2 * values.count(None) < len(values)


def _is_missing(cell: str) -> bool:
    return cell.lower() in notation.NOT_MEASURED


def _is_empty(cells: Sequence[str]) -> bool:
    """Whether a record has no value. A table that was copied from Markdown has a fence around it."""
    return not any(cells) or (len(cells) == 1 and cells[0] in ("```", "```csv"))


def _without_empty_end(cells: Sequence[str]) -> tuple[str, ...]:
    width = max((place for place, cell in enumerate(cells, start=1) if cell), default=0)
    return tuple(cells[:width])
