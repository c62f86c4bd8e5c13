"""Finds out how a table is saved, and yields its rows as texts: CSV, JSON Lines, Parquet, or Excel."""

from __future__ import annotations

import collections
import contextlib
import csv
import dataclasses
import functools
import gzip
import io
import itertools
import mmap
import re
import zipfile
import zlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, BinaryIO, Final, cast

from federation.analytics.reader import censored, json_lines, notation, statistics_files
from federation.analytics.reader import codebooks as codebook_files
from federation.apps import owner_settings
from federation.apps.errors import ShareableValueError

BLANKS: Final = " "
SEPARATORS: Final = ",;\t|"
TEXT: Final = "text"
PARQUET: Final = "parquet"
WORKBOOK: Final = "workbook"
SAMPLED_LINES: Final = 2000
MAXIMUM_LINE_CHARACTERS: Final = 1_000_000
"""Also of a cell with several lines."""
MAXIMUM_WORKBOOK_BYTES: Final = 256 << 20
"""Unpacked. A workbook is read into memory as a whole."""
SAVE_AS_UTF8: Final = (
    'save it as "CSV UTF-8", or convert it from its encoding, as in '
    "`iconv -f WINDOWS-1252 -t UTF-8 OLD.csv > NEW.csv` (Western Europe; Central Europe has WINDOWS-1250)"
)
_BLOCK_BYTES: Final = 1 << 20
_BAD_BYTE: Final = re.compile("[\udc80-\udcff]")
"""What the error handler `surrogateescape` makes of a byte that is not UTF-8."""
_WORKBOOK_MARKS: Final = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")

Row = tuple[int, list[str]]
"""The number of a row's last line in the file, and its values."""
_COMPARED_ROWS: Final = 50
"""So many rows show whether a row has units, and whether columns are aligned by blanks."""


class Unreadable(ShareableValueError):
    """A file is not a table. The text is a sentence with the next step. It leaves, so it quotes no cell."""


class ContinuedSheet(Unreadable):
    """The rows of a workbook continue on another sheet. header: the names that both sheets have."""

    def __init__(self, title: str, header: Sequence[str]) -> None:
        super().__init__(
            f"{title} has several visible sheets with the same columns, and Hanse reads only one; hide all "
            "sheets but one, or save each sheet as a file of its own"
        )
        self.header = header


@dataclasses.dataclass(frozen=True)
class Layout:
    """How a file is written.

    title: the file's name in messages.
    kind: TEXT, PARQUET or WORKBOOK.
    header: the names of its columns, see `notation.name`.
    lines_above: how many lines are above the first row of data.
    typed: the positions of columns that the file stores as numbers.
    left_out: sentences about the parts of the file that are not read as data. They quote no cell.
    anonymous_left_out: the same without the name of a sheet, which may be a person's.
    units: the cells of the row of units below the header, if there is one.
    codebooks: see `statistics_files.Content`.
    json_keys: of JSON Lines, the key of each column; empty for any other file.
    titles: the names of the columns as the file spells them.
    keeps_misshapen_rows: a row with too many or too few values is marked; see `row_reader.Misshapen`.
    skips_bad_rows: some rows are not UTF-8, and are skipped. In a part of a private dataset, a refusal would
        cost the other people their rows.
    """

    title: str
    kind: str
    separator: str = ","
    header: tuple[str, ...] = ()
    lines_above: int = 0
    typed: frozenset[int] = frozenset()
    left_out: tuple[str, ...] = ()
    units: tuple[str, ...] = ()
    codebooks: Mapping[int, Mapping[str, float]] = dataclasses.field(default_factory=dict, compare=False)
    json_keys: tuple[str, ...] = ()
    anonymous_left_out: tuple[str, ...] = ()
    titles: tuple[str, ...] = dataclasses.field(default=(), compare=False)
    keeps_misshapen_rows: bool = False
    skips_bad_rows: bool = False

    @property
    def has_only_data(self) -> bool:
        """Whether a program has written the rows, so that there are no totals below them."""
        return self.kind == PARQUET or bool(self.json_keys)

    def place(self, line: int) -> str:
        return f"{self.title}, {'row' if self.kind in (PARQUET, WORKBOOK) else 'line'} {line}"


def layout(path: Path, title: str, columns: Sequence[str]) -> Layout:
    """Find the header: the first row with most of these columns, or else one that looks like names."""
    if path.suffix.lower() in statistics_files.READERS:
        sheet = _sheet(path, title)
        start = Layout(title, WORKBOOK, ";", typed=sheet.typed, codebooks=sheet.codebooks)
        return _with_titles(start, sheet.rows[0][1])
    start = Layout(title, _find_kind(path, title))
    if start.kind == PARQUET:
        with _parquet(path, title) as (batches, types):
            fields = [batches.schema.field(position) for position in _data_columns(batches)]
            typed = frozenset(place for place, field in enumerate(fields) if types.is_numeric(field.type))
            return _with_titles(dataclasses.replace(start, typed=typed), [field.name for field in fields])
    if start.kind == WORKBOOK:
        return _workbook_layout(path, title, columns)
    if bad_line := _find_bad_line(path, title):
        if owner_settings.get_published().get(owner_settings.PRIVATE) is not True:
            raise _refuse_encoding(title, bad_line)
        start = dataclasses.replace(start, skips_bad_rows=True)
    sample = list(itertools.islice(_lines(path, start), SAMPLED_LINES))
    if not any(map(str.strip, sample)):
        raise Unreadable(f"{title} is empty")
    if json_lines.is_json(path.name, sample[:_COMPARED_ROWS]):
        with _json_errors(title):
            keys, typed = json_lines.scan_keys(_json_lines(path, start))
        start = dataclasses.replace(start, typed=typed, json_keys=tuple(keys))
        return _with_titles(start, list(map(json_lines.to_cell, keys)))
    csv_layout = _csv_layout(start, sample, columns)
    if has_bad_bytes("".join((*csv_layout.titles, *csv_layout.units))):
        raise _refuse_encoding(title, bad_line)
    try:
        return dataclasses.replace(csv_layout, codebooks=codebook_files.read(path, csv_layout.header))
    except ValueError:
        raise Unreadable(
            f'the codebook beside {title} is not written as {{"drug": {{"placebo": 0, "active": 1}}}}; '
            "correct or remove it"
        ) from None


@contextlib.contextmanager
def _json_errors(title: str) -> Iterator[None]:
    try:
        yield
    except json_lines.Malformed as error:
        raise Unreadable(f"{title}{error}") from None


def _csv_layout(start: Layout, sample: Sequence[str], columns: Sequence[str]) -> Layout:
    parsed: dict[str, list[Row]] = {separator: [] for separator in SEPARATORS + BLANKS}
    for separator, sampled_rows in parsed.items():
        with contextlib.suppress(Unreadable):  # `rows` reports it if this is the file's separator
            for row in _split(sample, dataclasses.replace(start, separator=separator)):
                sampled_rows.append(row)
    choice = _header_with(columns, parsed) or _likely_header(parsed)
    if choice is None:
        raise Unreadable(
            f"{start.title} has no row with the names of its columns above the data; want a CSV file with a "
            "header"
        )
    separator, index = choice
    (line, header), *below = parsed[separator][index:]
    if separator in (BLANKS, "\t") and below and _has_row_names(sample[line - 1], header, below):
        header = ["", *header]
    return _with_header(dataclasses.replace(start, separator=separator), header, parsed[separator], index)


def _with_header(start: Layout, header: Sequence[str], sample: Sequence[Row], index: int) -> Layout:
    """Complete a layout whose header is the row of the sample with this index."""
    (line, _), *below = sample[index:]
    left_out = []
    if any(not values[0].lower().startswith(("sep=", "```")) for _, values in sample[:index]):
        left_out.append(f"the header is in row {line}, and what is above it is not used")
    if len(below) > 1 and _has_units(below[0][1], [values for _, values in below[1 : 1 + _COMPARED_ROWS]]):
        line, units = below[0]
        start = dataclasses.replace(start, units=tuple(units))
        left_out.append(f"row {line} is taken for units, and is not used")
    return dataclasses.replace(
        _with_titles(start, header[: _width(header)]),
        lines_above=line,
        left_out=(*start.left_out, *left_out),
        anonymous_left_out=(*start.anonymous_left_out, *left_out),
    )


def _with_titles(start: Layout, titles: Sequence[str]) -> Layout:
    return dataclasses.replace(start, header=_names(titles), titles=tuple(titles))


def rows(path: Path, how: Layout) -> Iterator[Row]:
    """Yield the rows below the header. They may have more or fewer values than there are columns."""
    if how.kind == WORKBOOK:
        width = len(how.header)  # without separators, no value can have slipped out of the table
        for line, values in _sheet(path, how.title).rows:
            if line > how.lines_above and any(values[:width]):
                yield line, values[:width]
        return
    if how.json_keys:
        with _json_errors(how.title):
            yield from json_lines.read_rows(_json_lines(path, how), how.json_keys)
        return
    if how.kind != PARQUET:
        all_rows = _split(_lines(path, how), how)
        yield from (row for row in all_rows if not (how.skips_bad_rows and has_bad_bytes("".join(row[1]))))
        return
    with _parquet(path, how.title) as (batches, types):
        positions, numbers = _data_columns(batches), itertools.count(1)
        for batch in batches:
            for row_texts in zip(
                *(_texts(batch.column(position), types) for position in positions), strict=True
            ):
                yield next(numbers), list(row_texts)


# ---- Parquet -----------------------------------------------------------------------------------------------


def parquet_batches(path: Path) -> Any:
    """Return arro3's reader of a Parquet file. Call this in place of `arro3.io.read_parquet`.

    arro3 aborts the process if the Arrow schema in the file's footer has a dictionary of booleans or of
    nulls, which pandas writes for such categories. Such a file is read without that schema: a category then
    has the type of its values, and a time with a zone is in UTC.

    It also aborts if a batch spans row groups that together have more categories than 8-bit codes can count.
    A file with such codes is read without the schema too, but its other columns get their types back.
    """
    from arro3.core import DataType
    from arro3.io import read_parquet

    batches = read_parquet(path)
    kinds = batches.schema.types
    is_unreadable = any(_has_unreadable_dictionary(kind, DataType) for kind in kinds)
    if not is_unreadable and not any("Dictionary(Int8" in repr(kind) for kind in kinds):
        return batches
    with path.open("rb") as stream:
        content = mmap.mmap(stream.fileno(), 0, access=mmap.ACCESS_COPY)  # the file stays as it is
    content[content.rfind(b"ARROW:schema")] = ord("_")
    plain = read_parquet(memoryview(content))
    return plain if is_unreadable else _DecodedBatches(batches.schema, plain)


@dataclasses.dataclass(frozen=True)
class _DecodedBatches:
    """Casts batches that were read without their schema back to it, except that categories stay decoded."""

    schema: Any
    plain: Any

    def __iter__(self) -> Iterator[Any]:
        from arro3.core import DataType, RecordBatch

        types: Any = DataType  # mypy would take its predicates for true of any value
        kinds = [kind.value_type if types.is_dictionary(kind) else kind for kind in self.schema.types]
        for batch in self.plain:
            columns = [
                column if types.is_nested(kind) else column.cast(kind)
                for column, kind in zip(batch.columns, kinds, strict=True)
            ]
            yield RecordBatch.from_arrays(columns, names=self.schema.names)


def _has_unreadable_dictionary(data_type: Any, types: Any) -> bool:
    if types.is_dictionary(data_type):
        unreadable = (types.is_boolean, types.is_null, types.is_fixed_size_binary)
        return any(is_of_kind(data_type.value_type) for is_of_kind in unreadable)
    # arro3 does not give the parts of each nested type, but its description has them.
    return types.is_nested(data_type) and "Dictionary(" in repr(data_type)


@contextlib.contextmanager
def _parquet(path: Path, title: str) -> Iterator[tuple[Any, Any]]:
    """Yield a reader of batches, and Arrow's types."""
    try:
        import arro3.io  # noqa: F401 - `parquet_batches` needs it
        from arro3.core import DataType
    except ImportError:
        raise Unreadable(
            f"{title} is a Parquet file, which needs the package arro3-io; run `pip install arro3-io`, or "
            "on a cluster use the current client image of Hanse"
        ) from None
    try:
        yield parquet_batches(path), DataType
    except (GeneratorExit, KeyboardInterrupt, SystemExit, MemoryError):
        raise
    except BaseException:  # a damaged footer raises Rust's PanicException, which is no Exception
        raise Unreadable(f"{title} is a damaged or incomplete Parquet file; export it again") from None


def _data_columns(batches: Any) -> list[int]:
    """Return the positions of all columns but the unnamed index of pandas."""
    return [place for place, name in enumerate(batches.schema.names) if not name.startswith("__index_level_")]


def _texts(column: Any, types: Any) -> list[str]:
    if types.is_timestamp(column.type) or types.is_date32(column.type):
        return _time_texts(column, types)
    if not (types.is_nested(column.type) or types.is_fixed_size_binary(column.type)):
        column = column.cast(types.string())  # a float32 stays 0.7, as in a CSV file
    return ["" if value is None else str(value).strip() for value in column.to_pylist()]


def _time_texts(column: Any, types: Any) -> list[str]:
    """Spell dates or timestamps. DuckDB stores `infinity` as the largest integer, which is no valid time."""
    from arro3 import compute, core

    is_date = types.is_date32(column.type)
    numbers = column.cast(types.int32() if is_date else types.int64()).to_pylist()
    largest = 2**31 - 1 if is_date else 2**63 - 1
    is_valid = not is_date and column.type.time_unit == "ns"  # in nanoseconds, that integer is in 2262
    infinite = {} if is_valid else {largest: "infinity", -largest: "-infinity"}
    if not infinite.keys().isdisjoint(numbers):
        column = compute.filter(
            column, core.Array([number not in infinite for number in numbers], types.bool())
        )
    texts = iter(column.cast(types.string()).to_pylist())
    return [infinite.get(number) or next(texts) or "" for number in numbers]


# ---- workbooks ---------------------------------------------------------------------------------------------


@dataclasses.dataclass(frozen=True)
class _Sheet:
    """The sheet of a workbook that is read.

    typed: the positions of the columns with numbers.
    other_headers: the names in each of the first rows of the other visible sheets, if a row follows it.
    """

    name: str
    rows: list[Row]
    other_sheets: int
    typed: frozenset[int]
    codebooks: Mapping[int, Mapping[str, float]]
    other_headers: Sequence[frozenset[str]]


def _workbook_layout(path: Path, title: str, columns: Sequence[str]) -> Layout:
    sheet = _sheet(path, title)
    sample = sheet.rows[:SAMPLED_LINES]
    named = _header_with(columns, {";": sample})
    index = named[1] if named else _header_index(sample, by_blanks=False)
    if index is None:
        raise Unreadable(
            f"{title} has no row with the names of its columns above the data in its largest sheet; add one"
        )
    is_private = owner_settings.get_published().get(owner_settings.PRIVATE) is True
    keys = _to_keys(sample[index][1])
    if any(_continues(keys, other) for other in sheet.other_headers) and not is_private:
        raise ContinuedSheet(title, _names(sample[index][1][: _width(sample[index][1])]))
    other_sheets = f"{sheet.other_sheets} other sheet{' is' if sheet.other_sheets == 1 else 's are'} not used"
    # With a semicolon as the separator, the text 1.250 alone does not show its decimal mark.
    start = Layout(title, WORKBOOK, ";", typed=sheet.typed)
    if sheet.other_sheets:
        start = dataclasses.replace(
            start,
            left_out=(f"its largest sheet, {sheet.name}, is read, and {other_sheets}",),
            anonymous_left_out=(f"its largest sheet is read, and {other_sheets}",),
        )
    table = _with_header(start, sample[index][1], sample, index)
    if not any(any(values[len(table.header) :]) for line, values in sheet.rows if line > table.lines_above):
        return table
    stray = "cells to the right of the last named column are not used"
    return dataclasses.replace(
        table, left_out=(*table.left_out, stray), anonymous_left_out=(*table.anonymous_left_out, stray)
    )


def _continues(keys: frozenset[str], other: frozenset[str]) -> bool:
    """Whether another sheet has all columns, or lacks only one. Two shared names may be a lookup table's."""
    return keys <= other or (other < keys and len(other) == len(keys) - 1 > 2)


def _to_keys(row: Iterable[object]) -> frozenset[str]:
    return frozenset(notation.key(_cell_text(cell)) for cell in row) - {""}


def _sheet(path: Path, title: str) -> _Sheet:
    status = path.stat()
    return _largest_sheet(path, title, (status.st_mtime_ns, status.st_size))


@functools.lru_cache(maxsize=1)  # a table is read several times
def _largest_sheet(path: Path, title: str, _version: tuple[int, int]) -> _Sheet:
    codebooks: Mapping[int, Mapping[str, float]] = {}
    headers: list[frozenset[str]] = []
    if path.suffix.lower() in statistics_files.READERS:
        content = _read_statistics(path, title)
        name, cells, other_sheets, codebooks = "", list(enumerate(content.rows)), 0, content.codebooks
    else:
        name, cells, other_sheets, headers = _cells(path, title)
    rows = [(line, [_cell_text(cell) for cell in row]) for line, row in cells]
    typed = {at for _, row in cells for at, cell in enumerate(row) if type(cell) in (int, float)}
    for line, row in cells:
        for position in typed:
            # The numbers around it do not show what a typist has meant.
            if isinstance(cell := row[position], str) and notation.has_two_meanings(cell.strip()):
                raise Unreadable(
                    f"{title}, row {line}, column {position + 1} of the table: a text such as 1,250 or 1.250 "
                    "may be 1250 or 1.25; store the cell as a number"
                )
    return _Sheet(
        name, [row for row in rows if any(row[1])], other_sheets, frozenset(typed), codebooks, headers
    )


def _cells(path: Path, title: str) -> tuple[str, list[tuple[int, list[Any]]], int, list[frozenset[str]]]:
    """Return the largest visible sheet's name and filled rows, and what `_Sheet` has of the others."""
    try:
        import python_calamine
    except ImportError:
        raise Unreadable(
            f"{title} is a workbook, which needs the package python-calamine; run `pip install "
            "python-calamine`, or on a cluster use the current client image of Hanse"
        ) from None
    try:
        if _unpacked_bytes(path) > MAXIMUM_WORKBOOK_BYTES:
            raise Unreadable(
                f"{title} has more than {MAXIMUM_WORKBOOK_BYTES >> 20} MiB when it is unpacked; save the "
                "table as CSV or Parquet"
            )
        with path.open("rb") as stream, python_calamine.CalamineWorkbook.from_filelike(stream) as workbook:
            sizes, largest, headers = [], None, {}
            for about in workbook.sheets_metadata:
                if about.typ == python_calamine.SheetTypeEnum.WorkSheet:
                    sheet = workbook.get_sheet_by_name(about.name)
                    is_visible = about.visible == python_calamine.SheetVisibleEnum.Visible
                    sizes.append(size := sheet.height * sheet.width)
                    if is_visible and size:
                        top_rows = filter(None, map(_to_keys, sheet.to_python(nrows=_COMPARED_ROWS)))
                        headers[about.name] = list(top_rows)[:-1]
                    if is_visible and size > (largest.height * largest.width if largest else 0):
                        largest = sheet
            if largest is None:
                raise Unreadable(f"{title} is empty")
            top = largest.start[0] if largest.start else 0
            rows = enumerate(largest.to_python(), start=top + 1)
            filled = [(line, row) for line, row in rows if any(cell != "" for cell in row)]
            others = [header for name in headers.keys() - {largest.name} for header in headers[name]]
            return largest.name, filled, sum(map(bool, sizes)) - 1, others
    except (Unreadable, PermissionError, KeyboardInterrupt, SystemExit, MemoryError):
        raise
    except BaseException:  # Rust's PanicException is no Exception. The library's texts may quote a cell.
        raise Unreadable(
            f"{title} is an archive, or a workbook that is damaged, has a password or has cells far from its "
            "table; save the table as CSV or Parquet"
        ) from None


def _read_statistics(path: Path, title: str) -> statistics_files.Content:
    if not statistics_files.is_available():
        raise Unreadable(
            f"{title} is a file of SPSS, Stata or SAS; run `pip install pyreadstat`, or save the table as "
            "CSV, Parquet or Excel"
        )
    if path.stat().st_size > statistics_files.MAXIMUM_BYTES:
        raise Unreadable(f"{title} has more than {statistics_files.MAXIMUM_BYTES >> 20} MiB; save it as CSV")
    try:
        return statistics_files.read(path)
    except (PermissionError, MemoryError):
        raise
    except Exception:  # the library's texts may quote a cell
        raise Unreadable(
            f"{title} is damaged, or no file of SPSS, Stata or SAS; save the table as CSV"
        ) from None


def _unpacked_bytes(path: Path) -> int:
    if not zipfile.is_zipfile(path):
        return path.stat().st_size
    with zipfile.ZipFile(path) as archive:
        return sum(entry.file_size for entry in archive.infolist())


def _cell_text(cell: object) -> str:
    """Return a cell as a CSV file has it. A spreadsheet shows 15 digits, and stores 3 as 3.0."""
    if isinstance(cell, bool):
        return str(cell).lower()
    if isinstance(cell, float) and notation.LONG_NUMBER <= abs(cell) < notation.LONG_CODE:
        return f"{cell:.0f}"
    return f"{cell:.15g}" if isinstance(cell, float) else str(cell).strip()


# ---- text --------------------------------------------------------------------------------------------------


def _find_kind(path: Path, title: str) -> str:
    """Return PARQUET, WORKBOOK or TEXT, by the file's first bytes. Raises: Unreadable."""
    with _binary(path, title) as stream:
        block = stream.read(_BLOCK_BYTES)
    if block.startswith(b"PAR1") and b"\0" in block:
        return PARQUET
    if block.startswith(_WORKBOOK_MARKS):
        return WORKBOOK
    if b"\0" in block[:4]:  # UTF-16 without a mark is often valid UTF-8
        raise _refuse_encoding(title, 1)
    return TEXT


def _find_bad_line(path: Path, title: str) -> int:
    """Return the number of the first line that is not UTF-8; 0 if there is none."""
    line = 1
    with text_stream(path, Layout(title, TEXT, skips_bad_rows=True)) as stream:
        while block := stream.read(_BLOCK_BYTES):
            if not block.isascii() and (bad_byte := _BAD_BYTE.search(block)):
                return line + block.count("\n", 0, bad_byte.start())
            line += block.count("\n")
    return 0


def has_bad_bytes(text: str) -> bool:
    """Whether a text that was decoded with `surrogateescape` is not UTF-8."""
    return not text.isascii() and _BAD_BYTE.search(text) is not None


def _refuse_encoding(title: str, line: int) -> Unreadable:
    return Unreadable(f"{title}, line {line}: the text is not UTF-8; {SAVE_AS_UTF8}")


@contextlib.contextmanager
def _binary(path: Path, title: str) -> Iterator[BinaryIO]:
    try:
        with gzip.open(path) if path.suffix.lower() == ".gz" else path.open("rb") as stream:
            yield cast(BinaryIO, stream)
    except (EOFError, gzip.BadGzipFile, zlib.error):
        raise Unreadable(f"{title} is a damaged or incomplete gzip file; copy it again") from None


@contextlib.contextmanager
def text_stream(path: Path, how: Layout) -> Iterator[io.TextIOWrapper]:
    errors = "surrogateescape" if how.skips_bad_rows else "strict"
    with _binary(path, how.title) as binary, io.TextIOWrapper(binary, "utf-8-sig", errors) as stream:
        yield stream


def _json_lines(path: Path, how: Layout) -> Iterator[str]:
    return ("" if has_bad_bytes(line) else line for line in _lines(path, how))


def _lines(path: Path, how: Layout) -> Iterator[str]:
    with text_stream(path, how) as stream:
        while line := stream.readline(MAXIMUM_LINE_CHARACTERS + 1):
            if len(line) > MAXIMUM_LINE_CHARACTERS:
                raise Unreadable(
                    f"{how.title} has a line of more than {MAXIMUM_LINE_CHARACTERS} characters; save the "
                    "table as Parquet"
                )
            yield line


def _split(lines: Iterable[str], how: Layout) -> Iterator[Row]:
    """Yield the rows below `how.lines_above` that have a value."""
    has_ended = False

    def until_the_end() -> Iterator[str]:
        nonlocal has_ended
        yield from map(str.strip, lines) if how.separator == BLANKS else lines
        has_ended = True

    # Python refuses a cell of more than 131,072 characters. The limit is global, so it only rises.
    csv.field_size_limit(max(csv.field_size_limit(), MAXIMUM_LINE_CHARACTERS))
    reader = csv.reader(until_the_end(), delimiter=how.separator, skipinitialspace=True)
    line = 0
    try:
        for row in reader:
            if has_ended:
                raise csv.Error("a quote is not closed")
            line, values = reader.line_num, list(map(str.strip, row))
            if (
                line > how.lines_above
                and any(values)
                and not (len(values) == 1 and values[0].startswith("```"))
            ):
                yield line, values
    except csv.Error as error:
        raise Unreadable(f"{how.place(line + 1)}: {error}; correct the line") from None


# ---- headers -----------------------------------------------------------------------------------------------


def _header_with(columns: Sequence[str], parsed: dict[str, list[Row]]) -> tuple[str, int] | None:
    """Return the separator and the index of the first row with most of the names, if that is over half."""
    names = {notation.name(name).casefold() for name in columns}
    best, most = None, len(names) // 2
    for separator, sample in parsed.items():
        for index, (_, values) in enumerate(sample):
            if most == len(names):
                return best
            matches = len(names.intersection(notation.name(value).casefold() for value in values))
            if matches > most and (
                separator != BLANKS or _is_aligned(sample[index : index + _COMPARED_ROWS])
            ):
                best, most = (separator, index), matches
    return best


def _likely_header(parsed: dict[str, list[Row]]) -> tuple[str, int] | None:
    """Return the separator that gives most values, and the index of its header."""
    best, most = None, -1
    for separator, sample in parsed.items():
        index = _header_index(sample, by_blanks=separator == BLANKS)
        if index is None:
            continue
        line, header = sample[index]
        if separator == BLANKS:
            # Texts have blanks too, so another separator wins unless it skips this header.
            is_free = best is None or most == 0 or parsed[best[0]][best[1]][0] > line
            return (separator, index) if is_free and _is_aligned(sample[index:]) else best
        fit = sum(_width(values) for _, values in sample[index:]) if _width(header) > 1 else 0
        if fit > most:
            best, most = (separator, index), fit
    return best


def _header_index(sample: Sequence[Row], *, by_blanks: bool) -> int | None:
    """Return the first row of names that is about as wide as most rows."""
    widths = [_width(values) for _, values in sample]
    counts = collections.Counter(widths)
    usual = max(counts, key=lambda width: (counts[width] if width > 1 else 0, width), default=0)
    for index, (_, values) in enumerate(sample):
        # R and pandas number their rows in a column without a name.
        is_numbered = by_blanks and index == 0 and len(sample) > 1 and sample[1][1][0] in ("0", "1")
        width = widths[index] + (is_numbered and widths[index] < usual)
        if width >= usual and _is_header(values[: widths[index]]) and not (by_blanks and width > usual):
            below = widths[index + 1 :]
            if 2 * sum(length > width for length in below) <= len(below):  # else it has names of groups
                return index
    return None


def _is_aligned(sample: Sequence[Row]) -> bool:
    """Whether a header and its rows, split at blanks, are a table and not texts of several words."""
    header, *below = (values for _, values in sample)
    if len(header) < 2 or not below or set("".join(header)) & set(SEPARATORS):
        return False
    if any(value.endswith(",") or set(value) & set(";\t|") for value in below[0]):
        return False
    if len(header) > 2 and all(len(row) == len(header) and "," not in "".join(row) for row in below):
        return True
    fitting = sum(len(row) - len(header) in (0, 1) and any(map(_is_number, row)) for row in below)
    return 2 * fitting > len(below)


def _has_row_names(header_line: str, header: Sequence[str], below: Sequence[Row]) -> bool:
    """Whether R or pandas has written a first column without a name."""
    is_marked = header_line.startswith(('"', " "))
    return is_marked and all(_width(values) == len(header) + 1 for _, values in below)


def _width(values: Sequence[str]) -> int:
    return next((width for width in range(len(values), 0, -1) if values[width - 1]), 0)


def _is_header(row: Sequence[str]) -> bool:
    """Whether most cells are names: neither numbers nor empty, and each only once."""
    names = {cell.lower() for cell in row if cell and not _is_number(cell)}
    return 2 * len(names) > len(row) and not row[0].lower().startswith("sep=")


def _names(header: Sequence[str]) -> tuple[str, ...]:
    names: dict[str, None] = {}
    for place, cell in enumerate(header, start=1):
        name = notation.name(cell) or f"column {place}"
        names[name if name not in names else f"{name} ({place})"] = None
    return tuple(names)


def _has_units(first: Sequence[str], data_rows: Sequence[Sequence[str]]) -> bool:
    """Whether the first row below the header has units where the other rows have numbers."""
    numeric = {
        place
        for place in range(len(first))
        if 2 * sum(place < len(row) and _is_number(row[place]) for row in data_rows) > len(data_rows)
    }
    if not numeric or any(_is_number(first[place]) or censored.find_limit(first[place]) for place in numeric):
        return False
    filled = {place for place, cell in enumerate(first) if cell.lower() not in notation.NOT_MEASURED}
    if not filled:
        return set(first) <= {"", "-"}  # columns without a unit; NA is a missing value
    return filled <= numeric or len(filled & numeric) > 1


def _is_number(cell: str) -> bool:
    return notation.number(cell) is not None
