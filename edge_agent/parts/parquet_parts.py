"""Divides the rows of a Parquet file.

A part is built from its own rows and the columns' names and types. The file's dictionaries, statistics, row
groups and free-form metadata depend on all persons, so they are not copied. The only exception is the list
of an ordered pandas category, such as mild < severe < critical, because an app could not compare the values
without it.

A part of an unordered category knows only its own values, so an app must not rely on `.cat.codes`. The pandas
index is kept, unless it is a range or an unnamed integer index, which each part renumbers.

pyarrow copies the rows, but the keys come from `table_formats`, which reads with arro3. A person's part
follows from the text of their key, and the two libraries spell floats, timestamps and UUIDs differently. With
pyarrow's spelling, people would move to other parts in the middle of a training.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import pyarrow as pa
import pydantic

from edge_agent.parts import parquet_rows, persons, table_parts
from federation.analytics.reader import table_formats
from federation.api.owner_rules import dataset_privacy

_UNNAMED_INDEX = "__index_level_"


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
    """The metadata that pandas needs. `DataFrame.attrs` is omitted, because it may hold anything."""

    index_columns: list[str | dict[str, Any]] = []
    column_indexes: list[_PandasColumn] = []
    columns: list[_PandasColumn] = []
    pandas_version: str = ""


@dataclasses.dataclass(frozen=True, slots=True)
class _Form:
    """What all parts have in common.

    Attributes:
        categories: All values of each ordered categorical column, in their order.
    """

    fields: Sequence[pa.Field]
    pandas: _Pandas | None
    categories: Mapping[str, Sequence[str]]


def assign(
    path: Path,
    title: str,
    privacy: dataset_privacy.DatasetPrivacy,
    part_of: Callable[[str], int],
    identify: Callable[[str], str],
) -> table_parts.AssignedTable:
    """Assign each row to a part by its key, or by its row number if the dataset has no key.

    Args:
        title: The file's path within the volume, for messages.
        part_of: Returns the part of a person.
        identify: Returns the person for one spelling of a key.

    Raises: persons.NotDivisible, OSError.
    """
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
    with _explained(title):
        parquet_rows.check_columns(path)
        schema = parquet_rows.read_schema(path)
        form = _form(path, title, schema, row_persons)
    row_parts = list(map(part_of, row_persons))
    write = functools.partial(_write, path, title, form, row_parts)
    read = functools.partial(_cells, path, layout)
    return table_parts.AssignedTable(title, layout.header, row_parts, _notes(schema, form), write, read)


def _cells(path: Path, layout: table_formats.Layout) -> Iterator[list[str]]:
    try:
        yield from (cells for _, cells in table_formats.rows(path, layout))
    except table_formats.Unreadable as error:
        raise persons.NotDivisible(str(error)) from None


@contextlib.contextmanager
def _explained(title: str) -> Iterator[None]:
    try:
        yield
    except parquet_rows.UnsupportedColumn as error:
        raise persons.NotDivisible(f"{title}: {error}") from None
    except parquet_rows.ERRORS as error:
        raise persons.NotDivisible(f"pyarrow cannot divide {title} ({error}); export it again") from None


def _form(path: Path, title: str, schema: pa.Schema, row_persons: Sequence[str]) -> _Form:
    try:
        text = (schema.metadata or {}).get(b"pandas")
        pandas = None if text is None else _Pandas.model_validate_json(text)
    except pydantic.ValidationError:
        raise persons.NotDivisible(f"{title} has damaged metadata of pandas; export it again") from None
    ordered = {column.field_name for column in (pandas.columns if pandas else ()) if column.is_ordered}
    categories = {
        field.name: _categories(path, f"{title}, column {field.name}", field.name, row_persons)
        for field in schema
        if field.name in ordered and _is_text(field.type)  # pandas reads other categories as plain values
    }
    return _Form([_public(field) for field in schema if not _numbers_rows(field)], pandas, categories)


def _numbers_rows(field: pa.Field) -> bool:
    return bool(field.name.startswith(_UNNAMED_INDEX) and pa.types.is_integer(field.type))


def _values_type(data_type: pa.DataType) -> pa.DataType:
    return data_type.value_type if pa.types.is_dictionary(data_type) else data_type


def _is_text(data_type: pa.DataType) -> bool:
    return _values_type(data_type) in (pa.string(), pa.large_string())


def _public(field: pa.Field) -> pa.Field:
    """Return a column's name and type, without anything that depends on the rows.

    Writers choose the narrowest integer for a category's codes, so int8 would reveal that the whole table has
    at most 127 different values. Likewise, a required column would reveal that nobody's value is missing.
    """
    data_type = _values_type(field.type)
    if pa.types.is_dictionary(field.type) and _is_text(data_type):
        data_type = pa.dictionary(pa.int32(), data_type)
    metadata = field.metadata or {}
    extension = {key: value for key, value in metadata.items() if key.startswith(b"ARROW:extension:")}
    return pa.field(field.name, data_type, nullable=True, metadata=extension or None)


def _categories(path: Path, place: str, name: str, row_persons: Sequence[str]) -> list[str]:
    """Return the values of an ordered category, which every part receives.

    That is safe if the owner wrote the list, but `astype("category")` derives it from the rows. If only one
    person has the value "stage 4", such a list tells every part that this person is in the dataset.

    Raises: persons.NotDivisible if the list may reveal a person, or the row groups disagree about it.
    """
    holders, lists, remaining = dict[str, set[str]](), set[tuple[str, ...]](), iter(row_persons)
    for column in parquet_rows.read_encoded(path, name):
        for value, person in zip(column.to_pylist(), remaining, strict=False):
            if value is not None:
                holders.setdefault(value, set()).add(person)
        if pa.types.is_dictionary(column.type) and len(column.dictionary):
            lists.add(tuple(column.dictionary.to_pylist()))
    if holders and len(lists) != 1:
        raise persons.NotDivisible(
            f"{place}: the order of its categories cannot be read; save the file with pyarrow in one row "
            "group, or save the column as text"
        )
    categories = list(lists.pop()) if len(lists) == 1 else []
    # A list that pandas has derived from the values is sorted, or in the order of the rows.
    if 1 in map(len, holders.values()) and categories in (sorted(holders), list(holders)):
        raise persons.NotDivisible(
            f"{place}: all parts get its ordered categories, and a single person has one of them; add a "
            "category that no row has to confirm that the list is public, or save the column as text"
        )
    return categories


def _notes(schema: pa.Schema, form: _Form) -> list[str]:
    notes = [table_parts.RENUMBERED] if len(form.fields) < len(schema) else []
    if form.categories:
        notes.append("all parts get the lists of ordered categories")
    if any(pa.types.is_dictionary(field.type) and field.name not in form.categories for field in form.fields):
        notes.append("each part knows only its own unordered categories")
    return notes


def _write(
    path: Path, title: str, form: _Form, row_parts: Sequence[int], targets: Mapping[int, Path]
) -> None:
    for part, target in targets.items():
        with _explained(title):
            table = _read_part(path, row_parts, part)
            metadata = None if form.pandas is None else {"pandas": _pandas_metadata(form.pandas, form, table)}
            parquet_rows.write(table, pa.schema(form.fields, metadata), form.categories, target)


def _read_part(path: Path, row_parts: Sequence[int], part: int) -> pa.Table:
    """Return the rows of one part. The file is read in batches, so that only this part is in memory."""
    schema, batches, first = parquet_rows.read_schema(path), [], 0
    for batch in parquet_rows.read(path):
        owners = row_parts[first : first + batch.num_rows]
        batches.append(batch.filter(pa.array([owner == part for owner in owners], pa.bool_())))
        first += batch.num_rows
    table = pa.Table.from_batches(batches, parquet_rows.decode_schema(schema))
    return table.select([place for place, field in enumerate(schema) if not _numbers_rows(field)])


def _pandas_metadata(pandas: _Pandas, form: _Form, table: pa.Table) -> str:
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


def _described(column: _PandasColumn, form: _Form, table: pa.Table) -> _PandasColumn:
    if column.pandas_type != "categorical":
        return column
    name = column.field_name or ""
    position = table.column_names.index(name)
    if not pa.types.is_dictionary(form.fields[position].type):
        return _PandasColumn(name=column.name, field_name=name)
    part_categories = set(table.column(position).to_pylist()) - {None}
    metadata = {
        "num_categories": len(form.categories.get(name, part_categories)),
        "ordered": column.is_ordered,
    }
    return column.model_copy(update={"numpy_type": "int32", "metadata": metadata})
