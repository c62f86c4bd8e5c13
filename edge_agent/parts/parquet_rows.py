"""Reads the rows of a Parquet file with pyarrow, and writes some of them to another file.

A categorical column is stored as a dictionary of values, and a code for each row. pyarrow keeps the whole
dictionary when rows are selected, so a part without the one patient who has a rare disease would still
contain the name of that disease. `read` therefore decodes such columns, and `write` builds a new dictionary
from the rows that it is given.

Import this module only when a Parquet file is divided. pyarrow is not in the client images, and its newer
versions fail to import in the process of an app that locks numpy 1.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq

ERRORS = (pa.ArrowException, UnicodeError)
"""What the functions of this module raise for a file that pyarrow cannot handle, in addition to OSError."""

_BATCH_ROWS = 4096


def read_schema(path: Path) -> pa.Schema:
    with path.open("rb") as stream:
        return pq.read_schema(stream)


def read_encoded(path: Path) -> Iterator[pa.RecordBatch]:
    """Yield the rows in batches, each with the dictionaries of its own row group."""
    with path.open("rb") as stream:
        file = pq.ParquetFile(stream, pre_buffer=False)
        for group in range(file.num_row_groups):
            yield from file.iter_batches(_BATCH_ROWS, row_groups=[group], use_threads=False)


def read(path: Path) -> Iterator[pa.RecordBatch]:
    """Yield the rows in batches that have the types of `decode_schema`."""
    schema = decode_schema(read_schema(path))
    return (batch.cast(schema) for batch in read_encoded(path))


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
    elif pa.types.is_list(kind):
        kind = pa.list_(_decode_field(kind.value_field))
    elif pa.types.is_large_list(kind):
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
            codes = pc.index_in(column, value_set=values).cast(field.type.index_type)
            column = pa.DictionaryArray.from_arrays(codes, values, ordered=True)
        elif pa.types.is_dictionary(field.type):
            column = column.dictionary_encode().cast(pa.dictionary(field.type.index_type, column.type))
        fields.append(field.with_type(column.type))
        columns.append(column)
    table = pa.Table.from_arrays(columns, schema=pa.schema(fields, schema.metadata))
    # No column that `read` has left encoded, such as a list view of categories, may write its dictionary.
    flat = [field.name for field in fields if not field.type.num_fields and not _is_extension(field)]
    with target.open("wb") as stream:
        pq.write_table(table, stream, use_dictionary=flat)


def _is_extension(field: pa.Field) -> bool:
    return isinstance(field.type, pa.BaseExtensionType)
