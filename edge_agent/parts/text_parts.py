"""Divides the rows of a text table. Each part keeps the file's format, so the app reads it as before.

A table is refused if a stray quote obscures where a record ends, or if a key is empty or rounded, as in
1.23457E+11. Without a key, so is a table whose first line may be a record, whose second may hold units, or
whose last may hold totals. Tables without a key are divided independently, so two that seem to describe the
same rows are refused too: the features in one would no longer match the labels in the other.
"""

from __future__ import annotations

import collections
import contextlib
import functools
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

from edge_agent.parts import persons, table_parts, text_headers, text_records
from federation.analytics.reader import notation, table_formats
from federation.api.owner_rules import dataset_privacy

_TOTALS = frozenset(
    {"total", "totals", "grand total", "sum", "summe", "gesamt"}
    | {"average", "mean", "mittelwert", "durchschnitt"}
)
_LAST_ROWS = 4
"""So many rows at the end may be totals."""
_UNNAMED = ("", "unnamed: 0")
_ROW_NUMBER = re.compile(r'\A *("?)[0-9]+\1(?=[,;\t| ])')


def assign(
    path: Path,
    title: str,
    privacy: dataset_privacy.DatasetPrivacy,
    part_of: Callable[[str], int],
    identify: Callable[[str], str],
) -> table_parts.AssignedTable:
    """Assign each row by its key; without a key, by its number. Raises: persons.NotDivisible, OSError."""
    file, key = text_records.text_file(path, title), privacy.record_key
    header = text_headers.find(file, privacy)
    position = None if key is None else table_parts.key_position(title, header.columns, key)
    row_parts: list[int | None] = []
    labels, bad_line = collections.Counter[str](), 0
    last_rows = collections.deque[tuple[int, str]](maxlen=_LAST_ROWS)
    for number, (record, cells) in enumerate(header.rows(file)):
        if key is not None or privacy.header_lines is None:
            _check_width(file.place(record.line), header, cells)
        if not bad_line and not record.is_utf8:
            bad_line = record.line
        label = _label(next(filter(None, cells)))
        person = str(number) if position is None else "".join(cells[position : position + 1])
        if label and (_label(person) == label or person.lower() in notation.NOT_MEASURED):
            row_parts.append(None)
            continue
        if position is not None:
            person = table_parts.person_of(person, f"{file.place(record.line)}, column {key}", identify)
        row_parts.append(part_of(person))
        labels[label] += 1
        last_rows.append((record.line, label))
    for line, label in last_rows:
        if label and labels[label] == 1:  # a category would occur in other rows too
            raise persons.NotDivisible(
                f"{file.place(line)} may have totals, which depend on all persons; remove the line, or move "
                "it to the top if it is a record"
            )
    is_numbered = _is_numbered(header) and position != 0
    notes = _notes(header, privacy, row_parts)
    if is_numbered:
        notes.append(table_parts.RENUMBERED)
    if bad_line:
        notes.append(
            f"the templates skip the rows that are not UTF-8, such as line {bad_line}; "
            f"{table_formats.SAVE_AS_UTF8}"
        )
    write = functools.partial(_write, file, header, row_parts, is_numbered=is_numbered)
    return table_parts.AssignedTable(
        title,
        header.columns,
        row_parts,
        notes,
        write,
        cells=functools.partial(_read_cells, file, header),
        has_row_numbers=_is_numbered(header),
    )


def _read_cells(file: text_records.TextFile, header: text_headers.Header) -> Iterator[Sequence[str]]:
    """Yield each row's cells, and none for a row that is not UTF-8. Raises: persons.NotDivisible, OSError."""
    if table_formats.has_bad_bytes(header.text):
        raise persons.NotDivisible(
            f"{file.place(header.lines)}: the header is not UTF-8; {table_formats.SAVE_AS_UTF8}"
        )
    return (cells if record.is_utf8 else () for record, cells in header.rows(file))


def _label(cell: str) -> str:
    """Return the word with which a spreadsheet marks totals; empty for other cells."""
    word = cell.lower().rstrip(":")
    return word if word in _TOTALS else ""


def _check_width(place: str, header: text_headers.Header, cells: Sequence[str]) -> None:
    """A shifted cell would be taken for the key. And a title would be taken for the header."""
    width = len(header.columns)
    is_exact = header.has_row_names or header.separator == text_records.BLANKS
    if any(cells[width:]) or (is_exact and len(cells) != width):
        raise persons.NotDivisible(
            f"{place}: {len(cells)} values for {width} columns; put quotes around a text that has the "
            f"separator in it, or set spec.privacy.headerLines if line {header.lines} is not the header"
        )


def _is_numbered(header: text_headers.Header) -> bool:
    """Whether the first column has no name, as that in which R and pandas number the rows."""
    return len(header.columns) > 1 and header.columns[0].lower() in _UNNAMED


def _notes(
    header: text_headers.Header, privacy: dataset_privacy.DatasetPrivacy, row_parts: Sequence[int | None]
) -> list[str]:
    notes = []
    if privacy.header_lines is None and privacy.record_key is None:
        notes.append(f"all parts get line {header.lines} as the header")
    if privacy.header_lines is None and header.text.removeprefix(text_records.BYTE_ORDER_MARK)[0] in "\r\n":
        notes.append("the lines above the header are emptied")
    if None in row_parts:
        notes.append("its totals are left out")
    return notes


def _write(
    file: text_records.TextFile,
    header: text_headers.Header,
    row_parts: Sequence[int | None],
    targets: Mapping[int, Path],
    *,
    is_numbered: bool,
) -> None:
    line_break = next((end for end in ("\r\n", "\r") if header.text.endswith(end)), "\n")
    row_counts = collections.Counter[int]()
    with contextlib.ExitStack() as files:
        outputs = {part: files.enter_context(file.writer(target)) for part, target in targets.items()}
        for output in outputs.values():
            output.write(header.text)
        # `partitioning` refuses a file that has changed meanwhile.
        for (record, _), part in zip(header.rows(file) if outputs else (), row_parts, strict=False):
            if part is None or part not in outputs:
                continue
            text = record.text.removeprefix(text_records.BYTE_ORDER_MARK)
            if is_numbered:
                text = _ROW_NUMBER.sub(rf"\g<1>{row_counts[part]}\g<1>", text)
                row_counts[part] += 1
            # Without a line break, a row would show that no person follows it.
            outputs[part].write(text if text.endswith(("\r", "\n")) else text + line_break)
