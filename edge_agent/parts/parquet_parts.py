"""Divides the rows of a Parquet file.

A part is built from its own rows and the columns' names and types. Dictionaries, statistics, row groups
and free metadata of the file depend on all persons, so they are not copied. The only exception is the list
of an ordered category of pandas, without which an app would compare its values wrongly.

A part of an unordered category knows only its own values, so an app must not rely on `.cat.codes`. The index
of pandas is kept, unless it is a range or an unnamed integer index, which each part renumbers.
"""

from __future__ import annotations

import dataclasses
import functools
import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import pydantic
from arro3 import core, io

from edge_agent.parts import ordered_categories, persons, table_parts
from federation.analytics.reader import table_formats
from federation.api import dataset_privacy

_UNNAMED_INDEX = "__index_level_"
_ALL_ROWS = 1 << 40
_KINDS: Any = core.DataType
"""For the tests of a type, whose results arro3's stubs declare wrongly."""


class _PandasColumn(pydantic.BaseModel):
    name: Any = None
    field_name: str | None = None
    pandas_type: str = "object"
    numpy_type: str = "object"
    metadata: dict[str, Any] | None = None

    @property
    def is_ordered(self) -> bool:
        return self.pandas_type == "categorical" and bool((self.metadata or {}).get("ordered"))


class _Pandas(pydantic.BaseModel):
    """What pandas needs of its metadata. `DataFrame.attrs` is left out, because it may hold anything."""

    index_columns: list[str | dict[str, Any]] = []
    column_indexes: list[_PandasColumn] = []
    columns: list[_PandasColumn] = []
    pandas_version: str = ""


@dataclasses.dataclass(frozen=True, slots=True)
class _Form:
    """What all parts have in common. categories: those of each ordered column, in their order."""

    fields: Sequence[core.Field]
    pandas: _Pandas | None
    categories: Mapping[str, Sequence[str]]


def assign(
    path: Path,
    title: str,
    privacy: dataset_privacy.DatasetPrivacy,
    part_of: Callable[[str], int],
    identify: Callable[[str], str],
) -> table_parts.AssignedTable:
    """Assign each row by its key; without a key, by its number. Raises: persons.NotDivisible, OSError."""
    key = privacy.record_key
    try:
        layout = table_formats.layout(path, title, ())
        if layout.kind != table_formats.PARQUET:
            raise persons.NotDivisible(f"{title} is not a Parquet file; correct the end of its name")
        position = None if key is None else table_parts.key_position(title, layout.header, key)
        row_persons = [
            str(row - 1)
            if position is None
            else table_parts.person_of(cells[position], f"{layout.place(row)}, column {key}", identify)
            for row, cells in table_formats.rows(path, layout)
        ]
    except table_formats.Unreadable as error:
        raise persons.NotDivisible(str(error)) from None
    schema = table_formats.parquet_batches(path).schema
    form, row_parts = _form(path, title, schema, row_persons), list(map(part_of, row_persons))
    write = functools.partial(_write, path, form, row_parts)
    read = functools.partial(_cells, path, layout)
    return table_parts.AssignedTable(title, layout.header, row_parts, _notes(schema, form), write, read)


def _cells(path: Path, layout: table_formats.Layout) -> Iterator[list[str]]:
    try:
        yield from (cells for _, cells in table_formats.rows(path, layout))
    except table_formats.Unreadable as error:
        raise persons.NotDivisible(str(error)) from None


def _form(path: Path, title: str, schema: core.Schema, row_persons: Sequence[str]) -> _Form:
    try:
        text = schema.metadata.get(b"pandas")
        pandas = None if text is None else _Pandas.model_validate_json(text)
    except pydantic.ValidationError:
        raise persons.NotDivisible(f"{title} has damaged metadata of pandas; export it again") from None
    fields = [schema.field(place) for place in range(len(schema))]
    ordered = {column.field_name for column in (pandas.columns if pandas else ()) if column.is_ordered}
    categories = {
        field.name: _categories(path, title, field, row_persons)
        for field in fields
        if field.name in ordered and _is_text(field.type)  # pandas reads other categories as plain values
    }
    return _Form([_public(field) for field in fields if not _numbers_rows(field)], pandas, categories)


def _numbers_rows(field: core.Field) -> bool:
    return field.name.startswith(_UNNAMED_INDEX) and _KINDS.is_integer(field.type)


def _values_type(data_type: Any) -> Any:
    return data_type.value_type if _KINDS.is_dictionary(data_type) else data_type


def _is_text(data_type: core.DataType) -> bool:
    values_type = _values_type(data_type)
    return bool(_KINDS.is_string(values_type) or _KINDS.is_large_string(values_type))


def _texts(column: core.Array | core.ChunkedArray) -> list[str | None]:
    return list(column.cast(core.DataType.string()).to_pylist())


def _public(field: core.Field) -> core.Field:
    """Return a column's name and type. The width of a dictionary's codes would show its size."""
    data_type = _values_type(field.type)
    if _KINDS.is_dictionary(field.type) and _is_text(data_type):
        data_type = core.DataType.dictionary(core.DataType.int32(), data_type)
    extension = {key: value for key, value in field.metadata.items() if key.startswith(b"ARROW:extension:")}
    return core.Field(field.name, data_type, nullable=True, metadata=extension)


def _categories(path: Path, title: str, field: core.Field, row_persons: Sequence[str]) -> list[str]:
    """Return an ordered category's values. Raises: persons.NotDivisible if they may show one person's."""
    holders, categories, remaining = dict[str, set[str]](), list[str](), iter(row_persons)
    for batch in table_formats.parquet_batches(path):
        column = batch.column(field.name)
        for value, person in zip(_texts(column), remaining, strict=False):
            if value is not None:
                holders.setdefault(value, set()).add(person)
        if _KINDS.is_dictionary(field.type) and not categories:
            categories = core.dictionary_dictionary(column).to_pylist()
    place = f"{title}, column {field.name}"
    if holders and not (set(holders) <= set(categories) and ordered_categories.is_first_batch_whole(path)):
        raise persons.NotDivisible(
            f"{place}: the order of its categories cannot be read; save the file with pyarrow in one row "
            "group and without empty or boolean categories, or save the column as text"
        )
    # A list that pandas has made of the values is sorted, or in the order of the rows.
    if 1 in map(len, holders.values()) and categories in (sorted(holders), list(holders)):
        raise persons.NotDivisible(
            f"{place}: all parts get its ordered categories, and a single person has one of them; add a "
            "category that no row has to confirm that the list is public, or save the column as text"
        )
    return categories


def _notes(schema: core.Schema, form: _Form) -> list[str]:
    notes = [table_parts.RENUMBERED] if len(form.fields) < len(schema) else []
    if form.categories:
        notes.append("all parts get the lists of ordered categories")
    if any(_KINDS.is_dictionary(field.type) and field.name not in form.categories for field in form.fields):
        notes.append("each part knows only its own unordered categories")
    return notes


def _write(path: Path, form: _Form, row_parts: Sequence[int], targets: Mapping[int, Path]) -> None:
    for part, target in targets.items():
        table = _rows(path, form, row_parts, part)
        metadata = {} if form.pandas is None else {"pandas": _pandas_metadata(form.pandas, form, table)}
        table = table.with_schema(table.schema.with_metadata(metadata))
        io.write_parquet(table, target, key_value_metadata=metadata, max_row_group_size=_ALL_ROWS)
        if form.categories:
            columns = {
                name: (categories, _texts(table[name])) for name, categories in form.categories.items()
            }
            ordered_categories.restore(target, table.column_names, columns)


def _rows(path: Path, form: _Form, row_parts: Sequence[int], part: int) -> core.Table:
    """Return a part as one batch, because the ends of batches would show the rows between its own."""
    plain = core.Schema([field.with_type(_values_type(field.type)) for field in form.fields])
    source, batches, first = table_formats.parquet_batches(path), [], 0
    places = [place for place in range(len(source.schema)) if not _numbers_rows(source.schema.field(place))]
    for batch in source:
        rows = [row for row, owner in enumerate(row_parts[first : first + batch.num_rows]) if owner == part]
        first += batch.num_rows
        if rows:
            chosen = batch.take(core.Array(rows, core.DataType.uint32()))
            columns = [
                chosen.column(place).cast(kind) for place, kind in zip(places, plain.types, strict=True)
            ]
            batches.append(core.RecordBatch.from_arrays(columns, schema=plain))
    schema = core.Schema(form.fields)
    if not batches:
        return core.Table.from_batches([], schema=schema)
    (joined,) = core.Table.from_batches(batches).combine_chunks().to_batches()
    columns = [joined.column(place).cast(kind) for place, kind in enumerate(schema.types)]
    return core.Table.from_batches([core.RecordBatch.from_arrays(columns, schema=schema)])


def _pandas_metadata(pandas: _Pandas, form: _Form, table: core.Table) -> str:
    """Return the file's metadata with the part's own numbers of rows and categories."""
    names = {*table.column_names}
    indexes = [
        index
        if isinstance(index, str)
        else {"kind": "range", "name": index.get("name"), "start": 0, "stop": table.num_rows, "step": 1}
        for index in pandas.index_columns
        if not isinstance(index, str) or index in names
    ]
    columns = [_described(column, form, table) for column in pandas.columns if column.field_name in names]
    described = pandas.model_copy(update={"index_columns": indexes, "columns": columns})
    return json.dumps(described.model_dump())


def _described(column: _PandasColumn, form: _Form, table: core.Table) -> _PandasColumn:
    if column.pandas_type != "categorical":
        return column
    name = column.field_name or ""
    if not _KINDS.is_dictionary(table[name].type):
        return _PandasColumn(name=column.name, field_name=name)
    part_categories = set(_texts(table[name])) - {None}
    metadata = {
        "num_categories": len(form.categories.get(name, part_categories)),
        "ordered": column.is_ordered,
    }
    return column.model_copy(update={"numpy_type": "int32", "metadata": metadata})
