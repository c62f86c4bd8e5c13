"""Reads the rows of a Parquet file with pyarrow, and writes some of them to another file.

A categorical column is stored as a dictionary of values, and a code for each row. pyarrow keeps the whole
dictionary when rows are selected, so a part without the one patient who has a rare disease would still
contain the name of that disease. `read` therefore decodes such columns, and `write` builds a new dictionary
from the rows that it is given.

Import this module only when a Parquet file is divided. pyarrow is not in the client images, and its newer
versions fail to import in the process of an app that locks numpy 1.
"""

from __future__ import annotations

import io
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq


class UnsupportedColumn(Exception):
    """A copy of a column would not have its values. The text names the column, and gives the next step."""


ERRORS = (pa.ArrowException, UnicodeError)
"""What the functions of this module raise for a file that pyarrow cannot handle, in addition to OSError."""

_BATCH_ROWS = 4096


def read_schema(path: Path) -> pa.Schema:
    with path.open("rb") as stream:
        return pq.read_schema(stream)


def check_columns(path: Path) -> None:
    """Raise UnsupportedColumn if pyarrow would silently change the meaning of a column's values."""
    with path.open("rb") as stream:
        file = pq.ParquetFile(stream, pre_buffer=False, coerce_int96_timestamp_unit="ms")
        for column in file.schema:
            if column.converted_type == "INTERVAL":
                raise UnsupportedColumn(
                    f'column "{column.path}" has the type INTERVAL, which would become plain bytes; '
                    "save it as a number, such as days or seconds, or as text"
                )
            if column.physical_type == "INT96" and not _fits_nanoseconds(file, column.path):
                raise UnsupportedColumn(
                    f'column "{column.path}" has an INT96 timestamp outside the years 1678 to 2261, which '
                    "would become another date; save it in microseconds (in Spark, set "
                    "spark.sql.parquet.outputTimestampType to TIMESTAMP_MICROS)"
                )


def _fits_nanoseconds(file: pq.ParquetFile, column: str) -> bool:
    """Whether 64 bits can count these times in nanoseconds, as which pyarrow reads INT96 without a check."""
    for batch in file.iter_batches(_BATCH_ROWS, columns=[column], use_threads=False):
        for times in (times for values in batch.columns for times in _list_timestamps(values)):
            try:
                times.cast(pa.timestamp("ns", times.type.tz))
            except pa.ArrowInvalid:
                return False
    return True


def _list_timestamps(values: pa.Array) -> list[pa.Array]:
    """Return the arrays of timestamps within a column, which may be nested."""
    if pa.types.is_struct(values.type):
        return [times for child in values.flatten() for times in _list_timestamps(child)]
    if values.type.num_fields:
        return _list_timestamps(values.values)
    return [values] if pa.types.is_timestamp(values.type) else []


def read_encoded(path: Path, column: str) -> Iterator[pa.Array]:
    """Yield a column in batches, each with the dictionary of its own row group."""
    with path.open("rb") as stream:
        for batch in _read_groups(pq.ParquetFile(stream, pre_buffer=False), [column]):
            yield batch.column(batch.column_names.index(column))


def read(path: Path) -> Iterator[pa.RecordBatch]:
    """Yield the rows in batches that have the types of `decode_schema`."""
    with path.open("rb") as stream:
        file = pq.ParquetFile(stream, pre_buffer=False)
        schema = decode_schema(file.schema_arrow)
        if any(map(_has_special_list, file.schema_arrow.types)):
            # pyarrow fails to read a missing list of a fixed size, and to cast a view of a list.
            file = pq.ParquetFile(stream, pre_buffer=False, metadata=_without_arrow_types(file.metadata))
        yield from (batch.cast(schema) for batch in _read_groups(file))


def _read_groups(file: pq.ParquetFile, columns: list[str] | None = None) -> Iterator[pa.RecordBatch]:
    for group in range(file.num_row_groups):
        yield from file.iter_batches(_BATCH_ROWS, row_groups=[group], columns=columns, use_threads=False)


def _has_special_list(kind: pa.DataType) -> bool:
    if isinstance(kind, pa.BaseExtensionType):
        kind = kind.storage_type
    children = (kind.field(place).type for place in range(kind.num_fields))
    is_special = isinstance(kind, (pa.FixedSizeListType, pa.ListViewType, pa.LargeListViewType))
    return is_special or any(map(_has_special_list, children))


def _without_arrow_types(metadata: pq.FileMetaData) -> pq.FileMetaData:
    """Return a footer with which the columns are read as Parquet's own types. pyarrow has no such option."""
    footer = io.BytesIO()
    metadata.write_metadata_file(footer)
    return pq.read_metadata(pa.BufferReader(footer.getvalue().replace(b"ARROW:schema", b"_RROW:schema")))


def decode_schema(schema: pa.Schema) -> pa.Schema:
    """Return the schema without dictionaries, and without views, from which pyarrow cannot select rows."""
    return pa.schema(map(_decode_field, schema))


def _decode_field(field: pa.Field) -> pa.Field:
    kind = field.type
    if pa.types.is_dictionary(kind):
        kind = kind.value_type
    if pa.types.is_string_view(kind):
        kind = pa.large_string()
    elif pa.types.is_binary_view(kind):
        kind = pa.large_binary()
    elif pa.types.is_struct(kind):
        kind = pa.struct(map(_decode_field, kind))
    elif pa.types.is_map(kind):
        kind = pa.map_(_decode_field(kind.key_field), _decode_field(kind.item_field), kind.keys_sorted)
    elif pa.types.is_list(kind) or pa.types.is_list_view(kind):
        kind = pa.list_(_decode_field(kind.value_field))
    elif pa.types.is_large_list(kind) or pa.types.is_large_list_view(kind):
        kind = pa.large_list(_decode_field(kind.value_field))
    elif pa.types.is_fixed_size_list(kind):
        kind = pa.list_(_decode_field(kind.value_field), kind.list_size)
    return field.with_type(kind)


def write(rows: pa.Table, schema: pa.Schema, categories: Mapping[str, Sequence[str]], target: Path) -> None:
    """Write rows to a file whose bytes depend only on these arguments, and not on the rows' batches.

    Args:
        rows: Rows from `read`, with one column for each field of `schema`.
        schema: The types and the metadata of the new file. Categories inside lists and structs are
            written as plain values.
        categories: All values of each ordered categorical column, in their order.
    """
    fields, columns = [], []
    for field, chunks in zip(schema, rows.columns, strict=True):
        column = chunks.combine_chunks()
        if pa.types.is_dictionary(field.type) and field.name in categories:
            values = pa.array(categories[field.name], column.type)
            codes = pc.index_in(column, value_set=values).cast(_choose_code_type(field, len(values)))
            column = pa.DictionaryArray.from_arrays(codes, values, ordered=True)
        elif pa.types.is_dictionary(field.type):
            encoded = column.dictionary_encode()
            column = encoded.cast(
                pa.dictionary(_choose_code_type(field, len(encoded.dictionary)), column.type)
            )
        fields.append(field.with_type(column.type))
        columns.append(column)
    table = pa.Table.from_arrays(columns, schema=pa.schema(fields, schema.metadata))
    # No column that `read` has left encoded, such as a list view of categories, may write its dictionary.
    flat = [field.name for field in fields if not field.type.num_fields and not _is_extension(field)]
    with target.open("wb") as stream:
        pq.write_table(table, stream, use_dictionary=flat)


def _choose_code_type(field: pa.Field, categories: int) -> pa.DataType:
    """Keep the type of the codes, unless the row groups together have more categories than it can count."""
    kind = field.type.index_type
    return kind if categories < 2 ** (kind.bit_width - pa.types.is_signed_integer(kind)) else pa.int32()


def _is_extension(field: pa.Field) -> bool:
    return isinstance(field.type, pa.BaseExtensionType)
