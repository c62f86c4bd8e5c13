"""Counts the rows of an edge's tables by column and cell, for `hanse datasets compare`.

It reads row by row, so its memory does not grow with the table.
"""

from __future__ import annotations

import collections
import dataclasses
import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from flwr.app import ConfigRecord, Context, Message, MetricRecord, RecordDict

from federation.analytics.disclosure import bins as joined_bins
from federation.analytics.disclosure import columns as person_columns
from federation.analytics.disclosure import headers
from federation.analytics.disclosure.limits import Limits, Withheld
from federation.analytics.disclosure.persons import Persons
from federation.analytics.reader import notation, row_reader, table_files, table_formats
from federation.apps import declared_records
from federation.apps.comparison.dataset_statistics import cells, comparison, grouping

_SAMPLED_ROWS: Final = 2000


@dataclasses.dataclass
class _Column:
    """Holds the counts of one column.

    members: some persons of each cell; empty if each row is a person.
    """

    cells: cells.Cells
    counts: list[int]
    members: dict[int, set[str]] = dataclasses.field(default_factory=dict)
    whole: bool = True

    def add(self, text: str, rows: int, reader: row_reader.NumberReader, position: int) -> int:
        """Count the rows with a text, and return their cell."""
        value = notation.number(text) if self.cells.values else reader.read(text, position)
        cell = self.cells.of(text) if value is None or self.cells.values else self.cells.of_number(value)
        self.counts[cell] += rows
        self.whole &= value is None or value.is_integer()
        return cell


@dataclasses.dataclass
class Files:
    """Records what was read of each file.

    left_out: for each file, what is not counted in it. named: those whose names may leave.
    """

    left_out: dict[Path, str] = dataclasses.field(default_factory=dict)
    named: set[Path] = dataclasses.field(default_factory=set)


def reply(message: Message, context: Context) -> Message:
    return build_reply(message, answer(context))


def build_reply(message: Message, counts: Mapping[str, Any]) -> Message:
    declared_records.declare(comparison.RECORD)
    record = ConfigRecord({comparison.RECORD: json.dumps(counts)})
    metrics = MetricRecord({"num-examples": int(counts["rows"])})
    return Message(RecordDict({comparison.RECORD: record, "metrics": metrics}), reply_to=message)


def answer(context: Context) -> dict[str, Any]:
    """Return all that leaves the edge: the counts and the list of files, or why there are none."""
    config, files = context.run_config, Files()
    try:
        bins = comparison.read_bins(str(config["bins"]))
        file_list = table_files.list_files(context.node_config, str(config["file"]))
        counts = count(file_list.tables, bins, Limits.parse(context.node_config), files)
    except (table_formats.Unreadable, Withheld) as error:
        return {"rows": 0, "problem": str(error)}
    except OSError as error:
        return {"rows": 0, "problem": f"a file of the dataset cannot be read: {error.strerror}"}
    return counts | {"files": table_files.described(files.left_out, file_list.unused, files.named)}


def count(
    paths: Sequence[Path],
    bins: Mapping[str, cells.Cells],
    limits: Limits | None = None,
    files: Files | None = None,
) -> dict[str, Any]:
    """Return the number of rows, the groups of cells of each column, and which have only whole numbers.

    bins: the cells that the user has named, by column in lower case. files: is filled in.

    Raises: Unreadable, Withheld, OSError.
    """
    limits, files = limits or Limits(), files or Files()
    limits = dataclasses.replace(limits, minimum_persons=max(limits.minimum_persons, grouping.MINIMUM_ROWS))
    layouts = table_files.read_layouts(paths, hides_names=True)
    names = _name_columns(layouts, bins, limits)
    header = names[paths[0]]
    person, identifiers = _examine(paths[0], layouts[paths[0]], header, bins, limits)
    chosen = {
        name: cells.STANDARD if name in identifiers else bins.get(name, cells.STANDARD) for name in header
    }
    columns = {
        name: _Column(column_cells, [0] * column_cells.number)
        for name, column_cells in chosen.items()
        if limits.permits(notation.key(name))
    }
    rows, persons = 0, set[object]()
    for path, layout in layouts.items():
        totals: list[list[str]] = []
        if person:
            counted_rows, file_persons = _count_persons(
                path, layout, names[path], person, columns, limits, totals
            )
        else:
            counted_rows = _count_rows(path, layout, names[path], columns, totals)
            file_persons = {(path, row) for row in range(min(counted_rows, limits.minimum_persons))}
        rows, persons = rows + counted_rows, persons | file_persons
        is_named = len(file_persons) >= limits.minimum_persons
        remarks = [*row_reader.left_out(layout, totals, names_sheet=is_named)]
        if names[path] != header:
            remarks.append("its columns are in a different order from the first file's")
        files.left_out[path] = "; ".join(remarks)
        if is_named:
            files.named.add(path)
    if len(persons) < limits.minimum_persons:
        counted = "persons" if person else "rows"
        raise table_formats.Unreadable(
            f"it has fewer than {limits.minimum_persons} {counted}, so nothing is counted"
        )
    groups = {name: _release(column, name in bins, limits) for name, column in columns.items()}
    for name in identifiers & groups.keys():  # the hub reads the groups by the cells that it has named
        groups[name] = [(0, bins[name].number - 1, rows)]
    return {"rows": rows, "whole": [name for name in columns if columns[name].whole], "columns": groups}


def _name_columns(
    layouts: Mapping[Path, table_formats.Layout], bins: Mapping[str, cells.Cells], limits: Limits
) -> dict[Path, list[str]]:
    """Return each file's columns, spelled alike. Raises: Unreadable, Withheld."""
    (first, layout), *later_files = layouts.items()
    if first not in headers.find_confirmed(layouts, limits):
        raise headers.refuse(layout, limits)
    names = {first: comparison.respelled(layout.header, bins)}
    for path, later_layout in later_files:
        names[path] = comparison.respelled(later_layout.header, names[first])
        if set(names[path]) != set(names[first]):
            raise table_formats.Unreadable(
                f"{later_layout.title} has other columns than the first; name one with --file"
            )
    return names


def _examine(
    path: Path,
    layout: table_formats.Layout,
    header: Sequence[str],
    bins: Mapping[str, cells.Cells],
    limits: Limits,
) -> tuple[str, set[str]]:
    """Return the column of the persons, and the columns whose named values would be single persons."""
    named = [
        name
        for name in header
        if name in bins and bins[name].values and not limits.vouches_for(notation.key(name))
    ]
    keys = [
        key for key in map(notation.key, header) if key == limits.person or person_columns.may_be_person(key)
    ]
    sample = headers.sample(path, layout, _SAMPLED_ROWS, {*keys, *map(notation.key, named)})
    person = person_columns.choose_person(sample, limits, must_repeat=False)
    identifiers = set()
    for name in named:
        column = sample[notation.key(name)]
        persons = Persons.one_per_row(len(column), limits.minimum_persons)
        persons = person_columns.to_persons(sample[person], limits) if person else persons
        if person_columns.names_persons(column, persons):
            identifiers.add(name)
    return person, identifiers


def _count_rows(
    path: Path,
    layout: table_formats.Layout,
    names: Sequence[str],
    columns: Mapping[str, _Column],
    totals: list[list[str]],
) -> int:
    rows = 0
    for counters, reader in row_reader.text_counts(path, layout, totals):
        rows += counters[0].total()
        for position, column in _place(names, columns):
            for text, counted_rows in counters[position].items():
                column.add(text, counted_rows, reader, position)
    return rows


def _count_persons(
    path: Path,
    layout: table_formats.Layout,
    names: Sequence[str],
    person: str,
    columns: Mapping[str, _Column],
    limits: Limits,
    totals: list[list[str]],
) -> tuple[int, set[object]]:
    """Count a file's rows, and return their number and some of their persons."""
    reader, at = row_reader.NumberReader(path, layout), [*map(notation.key, names)].index(person)
    rows, persons = 0, set[object]()
    for chunk in row_reader.chunks(path, layout, totals.append):
        keys = [headers.to_category(row[at]) for row in chunk]
        rows += len(chunk)
        persons.update(keys if len(persons) < limits.minimum_persons else ())
        for position, column in _place(names, columns):
            keys_by_text = collections.defaultdict[str, list[str]](list)
            for row, key in zip(chunk, keys, strict=True):
                keys_by_text[row[position]].append(key)
            for text, text_keys in keys_by_text.items():
                members = column.members.setdefault(column.add(text, len(text_keys), reader, position), set())
                members.update(text_keys if len(members) < limits.minimum_persons else ())
    return rows, persons


def _place(names: Sequence[str], columns: Mapping[str, _Column]) -> Iterator[tuple[int, _Column]]:
    return ((position, columns[name]) for position, name in enumerate(names) if name in columns)


def _release(column: _Column, is_named: bool, limits: Limits) -> list[grouping.Group]:
    counts, members = column.counts, dict(column.members)
    if not is_named and 2 * counts[cells.OTHER] > sum(counts) - counts[cells.MISSING]:
        # A column of texts. Its few numbers, if any, are texts as well.
        texts = sum(counts) - counts[cells.MISSING]
        counts = [texts, counts[cells.MISSING], *[0] * (len(counts) - cells.FIRST_BIN)]
        for cell in [cell for cell in members if cell >= cells.FIRST_BIN]:
            members[cells.OTHER] = members[cells.OTHER] | members.pop(cell)
    return joined_bins.cover(counts, limits.minimum_persons, apart=cells.FIRST_BIN, members=members or None)
