"""Reads all tables of an edge into one, and records what it leaves out of them."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final

import numpy as np

from federation.apps.comparison.dataset_statistics import notation, table_files, table_formats, tables
from federation.tables import cells, files, measures
from federation.tables import settings as table_settings

MINIMUM_ROWS: Final = 5
"""A category, an average or a count of fewer rows does not leave the edge."""

_SAMPLED_TEXTS: Final = 2000


@dataclasses.dataclass
class Table:
    """The rows of all files that have a label.

    used, unused: the files, each with what was left out of it, or with the reason why it is not used.
    guesses, problems: by column, what was assumed about its cells, and why it cannot be read.
    units: by column, what its signs of a currency and the rows of units say.
    spellings: by column with dates or units, what the last file has shown about them.
    """

    label: str = ""
    columns: dict[str, cells.Column] = dataclasses.field(default_factory=dict)
    used: dict[Path, str] = dataclasses.field(default_factory=dict)
    unused: dict[Path, str] = dataclasses.field(default_factory=dict)
    guesses: dict[str, set[str]] = dataclasses.field(default_factory=dict)
    problems: dict[str, str] = dataclasses.field(default_factory=dict)
    units: dict[str, set[str]] = dataclasses.field(default_factory=dict)
    spellings: dict[str, measures.Spelling] = dataclasses.field(default_factory=dict)

    def __len__(self) -> int:
        return len(next(iter(self.columns.values()), ()))

    def __getitem__(self, name: str) -> cells.Column:
        """A column that no file has is all gaps."""
        return self.columns[name] if name in self.columns else cells.Column.of_gaps(len(self))

    def rows(self, chosen: cells.Rows) -> Table:
        columns = {name: column[chosen] for name, column in self.columns.items()}
        return dataclasses.replace(self, columns=columns)

    def require(self, names: Iterable[str]) -> None:
        """Raises: ValueError if one of these columns cannot be read."""
        for name in self.problems.keys() & set(names):
            raise ValueError(f"column {name}: {self.problems[name]}")


class NoLabel(ValueError):
    """No table has the label's column, or no row has a value in it."""


def read(path: str | Path, settings: table_settings.Settings, *, keeps_all_rows: bool = False) -> Table:
    """Read a CSV, Parquet or Excel file, or all in a directory. Raises: ValueError, OSError.

    keeps_all_rows: also those in which the label is a gap.
    """
    survey = table_files.survey({"data": path})
    layouts = {file: tables.layout(file) for file in survey.tables}
    first_header = layouts[survey.tables[0]].header
    table = Table(settings.label or "".join(first_header[-1:]).casefold(), unused=survey.unused)
    parts = []
    for file, layout in layouts.items():
        if table.label not in map(str.casefold, layout.header):
            table.unused[file] = f"no column {table.label}"
            continue
        content = files.read(file, layout)
        part, left_out = Table(columns=columns_of(content, layout, settings, table)), content.left_out
        if (gaps := int(part[table.label].is_gap.sum())) and not keeps_all_rows:
            part = part.rows(~part[table.label].is_gap)
            left_out.append(f"{vague(gaps)} rows have no {table.label}, and are not used")
        table.used[file] = "; ".join(left_out if content.rows else ["a header and no row"])
        parts.append(part)
    if not table.used:
        raise NoLabel(
            f"no table has the column {table.label}; set label in training.yaml to one of "
            f"{', '.join(first_header)}"
        )
    if not any(parts):
        raise NoLabel(f"{path} has no row with a value in the column {table.label}")
    names = dict.fromkeys(name for part in parts for name in part.columns)
    table.columns = {name: cells.Column.joined([part[name] for part in parts]) for name in names}
    return table


def vague(count: int) -> str:
    """Return a count as it may leave the edge."""
    return f"{count:,}" if count >= MINIMUM_ROWS else f"fewer than {MINIMUM_ROWS}"


def columns_of(
    content: files.Content, layout: table_formats.Layout, settings: table_settings.Settings, table: Table
) -> dict[str, cells.Column]:
    """Return a file's columns with the settings' replacements. table: gets guesses, problems and units."""
    columns, stated_units = {}, dict(enumerate(layout.units))
    for place, name in enumerate(map(str.casefold, layout.header)):
        column = _replaced(content.columns[place], name, settings)
        if spelling := _spelling_of(column, layout):
            table.spellings[name] = spelling
            if spelling.problem:
                table.problems[name] = spelling.problem
            else:
                table.guesses.setdefault(name, set()).update(spelling.guesses)
                column = column.with_texts(spelling.plain)
        if units := _units(content.signs[place], stated_units, place):
            table.units.setdefault(name, set()).update(units)
        columns[name] = column
    return columns


def _spelling_of(column: cells.Column, layout: table_formats.Layout) -> measures.Spelling | None:
    """Return what the file shows about cells such as 01/02/2024 and `1,250 g`; None for other columns."""
    texts = sorted(set(column.texts[: 50 * _SAMPLED_TEXTS]))
    if not measures.are_measures(texts[:: len(texts) // _SAMPLED_TEXTS + 1]):
        return None
    spelling = measures.Spelling(layout.separator)
    spelling.add(column.texts)
    return spelling


def _units(signs: set[str], stated_units: Mapping[int, str], place: int) -> set[str]:
    stated = stated_units.get(place, "").strip("[]() ")
    return signs if stated.lower() in notation.NOT_MEASURED else {stated[:30]}


def _replaced(column: cells.Column, name: str, settings: table_settings.Settings) -> cells.Column:
    """Each cell is replaced once, so that `1=0, 2=1` works."""
    result = column
    for target, old, new in settings.replacements:
        if target in (name, table_settings.ALL_COLUMNS) and np.any(matches := column.equals(old)):
            number = notation.number(new)
            result = result.with_value(matches, (new or None) if number is None else number)
    return result
