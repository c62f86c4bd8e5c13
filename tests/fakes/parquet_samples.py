"""Parquet files with unusual columns. Each function of DIVISIBLE writes one, and returns what it holds."""

import datetime as dt
import functools
import shutil
from collections.abc import Iterable
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
from arro3 import io

ROWS = 30
_PAIR = pa.list_(pa.field("element", pa.float32()), 2)
_VALID_UNTIL = [dt.datetime(2020, 1, 2, 3, 4, 5, 6), None, dt.datetime(9999, 12, 31)] * 10


def _build_table(**columns: object) -> pa.Table:
    return pa.table({"id": range(ROWS), **columns, "ill": [0, 1] * (ROWS // 2)})


def _write(path: Path, **columns: object) -> pa.Table:
    pq.write_table(table := _build_table(**columns), path, row_group_size=7)
    return table


def write_missing_pairs(path: Path) -> pa.Table:
    pairs = pa.array([None, [1.5, None], [3, 4]] * 10, _PAIR)
    return _write(
        path,
        pair=pairs,
        scan=pa.StructArray.from_arrays([pairs], ["center"]),
        seen=pa.array(range(ROWS), pa.timestamp("us", "+02:00")),
        stay=pa.array(range(ROWS), pa.duration("s")),
    )


def write_infinite_times(path: Path) -> pa.Table:
    """Write `infinity` and `-infinity` as DuckDB does."""
    return _write(
        path,
        until=pa.array([2**63 - 1, None, 5, -(2**63 - 1), 0] * 6, pa.timestamp("us")),
        day=pa.array([7, 2**31 - 1, -(2**31 - 1)] * 10, pa.date32()),
    )


def write_far_microseconds(path: Path) -> pa.Table:
    """Write what the refusal of INT96 advises."""
    return _write(path, until=pa.array(_VALID_UNTIL, pa.timestamp("us")))


def write_int96_nanoseconds(path: Path) -> pa.Table:
    table = _build_table(seen=pa.array([1_600_000_000_123_456_789, None] * 15, pa.timestamp("ns")))
    pq.write_table(table, path, use_deprecated_int96_timestamps=True, store_schema=False)
    return table


def write_appended_categories(path: Path) -> pa.Table:
    """Write row groups of 100 categories each, whose codes have 8 bits."""
    table = pa.table({"id": range(600), "drug": [f"drug {row}" for row in range(600)], "ill": [0, 1] * 300})
    schema = table.schema.set(1, pa.field("drug", pa.dictionary(pa.int8(), pa.string())))
    with pq.ParquetWriter(path, schema) as writer:
        for month in table.to_batches(100):
            writer.write(month.set_column(1, "drug", month["drug"].dictionary_encode()).cast(schema))
    return table


def write_far_int96(path: Path, *, is_nested: bool) -> None:
    times = pa.array(_VALID_UNTIL, pa.timestamp("us"))
    if is_nested:
        times = pa.ListArray.from_arrays(range(ROWS + 1), pa.StructArray.from_arrays([times], ["time"]))
    pq.write_table(_build_table(until=times), path, use_deprecated_int96_timestamps=True, store_schema=False)


def write_intervals(path: Path) -> None:
    shutil.copy(Path(__file__).parents[1] / "golden" / "duckdb-intervals.parquet", path)


DIVISIBLE = [
    write_missing_pairs,
    write_infinite_times,
    write_far_microseconds,
    write_int96_nanoseconds,
    write_appended_categories,
]
REFUSED = [
    (write_intervals, 'column "stay" has the type INTERVAL.*save it as a number'),
    (functools.partial(write_far_int96, is_nested=False), 'column "until" has an INT96.*TIMESTAMP_MICROS'),
    (functools.partial(write_far_int96, is_nested=True), 'column "until.list.element.time" has an INT96'),
]


def read_parts(files: Iterable[Path]) -> pa.Table:
    """Return the rows of all parts by their id, with categories as strings. pyarrow fails on some."""
    tables = [pa.table(io.read_parquet(file).read_all()) for file in files]
    fields = [
        field.with_type(pa.string()) if pa.types.is_dictionary(field.type) else field
        for field in tables[0].schema
    ]
    return pa.concat_tables(table.cast(pa.schema(fields)) for table in tables).sort_by("id")
