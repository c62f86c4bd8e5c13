"""Yields the cells of a table as Arrow arrays of texts, many rows at once. An empty cell is null.

Arrow's parser splits a regular file. It knows nothing of totals, short rows or blanks before a quote, so a
file that has one of these is read again, by the slower reader of rows.

The library is arro3 (46 MB), because pyarrow is three times as large, and the client images do not have it.
python-calamine (3 MB) reads workbooks, and limits the cells of a sheet. Hanse's own code finds the header and
reads numbers, because it must refuse a cell with two meanings. DuckDB's defaults fail on title rows, units,
decimal commas and marks for thousands.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator, Sequence
from io import RawIOBase
from pathlib import Path
from typing import IO, Final, TextIO, cast

import numpy as np
import numpy.typing as npt
from arro3 import compute, core, io

from federation.analytics.reader import row_reader, table_formats

Batch = list[core.Array]
"""An array for each column. Its texts may have blanks around them."""

TEXT: Final = core.DataType.string()
_DICTIONARY: Final = core.DataType.dictionary(core.DataType.int32(), TEXT)
_BATCH_CELLS: Final = 500_000
_MIN_BATCH_ROWS: Final = 1000
_LAST_ROWS: Final = 50


class Irregular(Exception):
    """Arrow's parser does not read this file as `by_rows` does."""


def by_library(path: Path, how: table_formats.Layout) -> Iterator[Batch]:
    """Rows without any value are included. Raises: Irregular, also after some batches; OSError."""
    if how.kind == table_formats.WORKBOOK or how.separator == table_formats.BLANKS or not how.header[1:]:
        raise Irregular
    if how.json_keys or how.skips_bad_rows:
        raise Irregular
    try:
        yield from _parquet(path) if how.kind == table_formats.PARQUET else _text(path, how)
    except (GeneratorExit, KeyboardInterrupt, SystemExit, MemoryError, OSError):
        raise
    except BaseException:  # Rust's PanicException is no Exception. The reader of rows names the line.
        raise Irregular from None


def by_rows(
    path: Path, how: table_formats.Layout, on_total: Callable[[list[str]], None] = lambda _: None
) -> Iterator[Batch]:
    """Yield the batches of a file that only the reader of rows can read.

    on_total: receives each row of sums or averages, which is left out. Raises: Unreadable, OSError.
    """
    rows = itertools.chain.from_iterable(row_reader.chunks(path, how, on_total))
    while chunk := list(itertools.islice(rows, count_batch_rows(how))):
        yield to_batch(chunk)


def to_batch(rows: Sequence[Sequence[str]]) -> Batch:
    return [core.Array([cell or None for cell in cells], TEXT) for cells in zip(*rows, strict=True)]


def encoded(texts: core.Array) -> tuple[list[str], npt.NDArray[np.int32]]:
    """Return the different texts, and each cell's index among them. An empty cell has an empty text."""
    is_filled = compute.is_not_null(texts)
    dictionary = compute.filter(texts, is_filled).cast(_DICTIONARY)
    different = cast(list[str], core.dictionary_dictionary(dictionary).to_pylist())
    places = np.full(len(texts), len(different), np.int32)
    places[flags(is_filled)] = core.dictionary_indices(dictionary).to_numpy()
    return ([*different, ""] if texts.null_count else different), places


def converted(texts: core.Array, convert: Callable[[str], str]) -> core.Array:
    different, places = encoded(texts)
    return core.Array(list(map(convert, different)), TEXT).take(core.Array.from_numpy(places))


def flags(booleans: core.Array) -> npt.NDArray[np.bool_]:
    return booleans.cast(core.DataType.uint8()).to_numpy().astype(np.bool_)


def count_batch_rows(how: table_formats.Layout) -> int:
    return max(_BATCH_CELLS // max(len(how.header), 1), _MIN_BATCH_ROWS)


class _Utf8(RawIOBase):
    """Gives Arrow the rest of a text stream. It asks for a number of bytes, and must not get more."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def read(self, size: int = -1) -> bytes:
        return self._stream.read(max(size // 4, 1)).encode()


def _text(path: Path, how: table_formats.Layout) -> Iterator[Batch]:
    schema = core.Schema([core.Field(str(place), TEXT) for place in range(len(how.header))])
    # Arrow clears the memory of a whole batch first, which takes longer than reading a small file.
    batch_rows = min(count_batch_rows(how), max(path.stat().st_size, _MIN_BATCH_ROWS))
    with table_formats.text_stream(path, how) as stream:
        for _ in range(how.lines_above):
            stream.readline()
        source, columns = cast(IO[bytes], _Utf8(stream)), []
        for batch in io.read_csv(
            source, schema, has_header=False, batch_size=batch_rows, delimiter=how.separator
        ):
            columns = batch.columns
            yield columns
    _check_end(columns)


def _check_end(columns: Batch) -> None:
    """A table may end with totals. A quote that is not closed makes the rest of the file one cell."""
    ends = (cells.slice(max(len(cells) - _LAST_ROWS, 0)).to_pylist() for cells in columns)
    rows = [[cell or "" for cell in row] for row in zip(*ends, strict=True)]
    last = next((row for row in reversed(rows) if "".join(row).strip()), None)
    if last is None or "\n" in last[-1] or row_reader.may_be_summary([cell.strip() for cell in last]):
        raise Irregular


def _parquet(path: Path) -> Iterator[Batch]:
    for batch in table_formats.parquet_batches(path):
        columns = zip(batch.column_names, batch.columns, strict=True)
        # As a text, a float32 stays 0.7.
        data_columns = [cells for name, cells in columns if not name.startswith("__index_level_")]
        if any(core.DataType.is_nested(cells.type) for cells in data_columns):
            raise Irregular
        yield [cells.cast(TEXT) for cells in data_columns]
