"""Takes the cells of a request, a data frame or a file to the model, as its training took them. Pure.

The steps are those of `reading.read`, with the same functions:

1. `files` parses each cell into a number, a text or a missing value.
2. The whole column decides about a number such as 1.250.
3. The `gaps` and `values` settings replace cells.
4. The whole column decides about a date such as 01/02/2024, and about `1,250 g`.

A training refuses a whole column for one cell that it cannot read. Here, only that cell's row gets an error.

A cell is accepted if the training has seen its kind, which `Schema.seen` records. Where that record leaves
open whether there were missing values or further categories, they get a warning.

A model without a `split` is from 0.12.0, and keeps its answers. In a file, a stray word among numbers is then
a missing value with a warning. A request is refused, because its caller may never see the warning.
"""

from __future__ import annotations

import dataclasses
import functools
import itertools
import math
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import numpy as np
import numpy.typing as npt

from federation.analytics import reading
from federation.analytics.reader import cells, censored, files, notation, times, whole_columns
from federation.analytics.settings import ALL_COLUMNS, Settings
from federation.analytics.training.schema import READS_LIMITS, Schema, SeenCells, day
from federation.api import sentences

_SHOWN_CHARACTERS: Final = 40
_UNMEASURED: Final = re.compile(r"none|[+-]?inf(inity)?", re.IGNORECASE)
"""Texts that have no value and are no typo."""


@dataclasses.dataclass
class Rows:
    """Holds rows as the model takes them. A cell that has an error is a missing value.

    warnings: each with the index of its row. errors: by that index.
    """

    table: reading.Table = dataclasses.field(default_factory=reading.Table)
    warnings: list[tuple[int, str]] = dataclasses.field(default_factory=list)
    errors: dict[int, str] = dataclasses.field(default_factory=dict)


class _Meaning(NamedTuple):
    value: cells.Value
    warning: str = ""
    error: str = ""


class CellReader:
    """Reads the inputs of one model.

    Args:
        table_columns: The names of the training's columns, as far as they are known.

    Attributes:
        skipped: The columns that the training has seen and the model does not use.
        gap_words: For each input, the words that mean a missing value.
        measures: The inputs in which a date, or a number with a unit, has a meaning.
        foreign_signs: For each input with numbers, the signs such as % that the training's cells lacked.
        keeps_old_answers: The model has no record of its training.
    """

    def __init__(self, schema: Schema, settings: Settings, table_columns: Iterable[str]) -> None:
        self._schema, self._settings = schema, settings
        names = {schema.label, *settings.named_columns, *map(notation.key, table_columns)}
        self.skipped = frozenset(names - {*schema.inputs})
        self.gap_words = {
            name: cells.GAPS - reading.find_mapped_words(name, settings, schema.label)
            for name in schema.inputs
        }
        self.measures = {name for name in schema.inputs if name not in schema.numbers or name in schema.units}
        self._categories = {name: set(map(cells.category, texts)) for name, texts in schema.texts.items()}
        self._seen = schema.seen or SeenCells()
        self.keeps_old_answers = schema.split is None
        self.foreign_signs = {
            name: "".join(sign for sign in notation.SIGNS if sign not in self._seen.signs.get(name, ""))
            for name in (schema.numbers if schema.seen else ())
        }

    def open(
        self, whole: whole_columns.WholeColumns, *, refuses_words: bool = False
    ) -> Callable[[Mapping[str, cells.Column]], Rows]:
        """Return a function that takes the parsed columns of one request or file, part by part."""
        refuses_words = refuses_words or not self.keeps_old_answers
        remember = functools.lru_cache(whole_columns.REMEMBERED_TEXTS)
        read_number = remember(functools.partial(self._read_number, whole))
        read_text = remember(functools.partial(self._read_text, whole, refuses_words=refuses_words))

        def read(columns: Mapping[str, cells.Column]) -> Rows:
            rows = Rows()
            for name, parsed in columns.items():
                column = _convert(parsed, functools.partial(read_number, name), rows)
                column = reading.replace_cells(column, name, self._settings)
                rows.table.columns[name] = _convert(column, functools.partial(read_text, name), rows)
                if not self.keeps_old_answers:
                    self._check_kinds(name, column, rows)
            return rows

        return read

    def _check_kinds(self, name: str, written: cells.Column, rows: Rows) -> None:
        """Add the errors and warnings about an input. written: its cells before their texts were read."""
        column, seen = rows.table[name], self._seen
        if name in seen.without_gaps:
            cause = f"{name} has no value, but the model was trained only on rows that have one; fill it in"
            _refuse(column.is_gap, cause, rows)
        elif name not in seen.with_gaps:
            _warn_of_gaps(name, np.flatnonzero(written.is_gap).tolist(), rows)
        if name in seen.closed:
            categories = self._schema.texts[name]
            is_unknown = (column.indices_in(categories) < 0) & ~column.is_gap
            texts, places = column[is_unknown].categories()
            choices = (
                sentences.listed([self.spell(name, text) for text in categories], 5) if texts[1:] else ""
            )
            for row, place in zip(np.flatnonzero(is_unknown).tolist(), places.tolist(), strict=True):
                shown = texts[place][:_SHOWN_CHARACTERS]
                rows.errors.setdefault(
                    row, f"the model does not know the {name} {shown!r}; use one of {choices}"
                )
        if name in (*self._schema.dates, *self._schema.cycles):
            _refuse(~np.isnan(column.numbers), f"{name} is a number; write it as a date, YYYY-MM-DD", rows)

    def read_request(
        self, values: Mapping[str, Sequence[Any]]
    ) -> tuple[dict[str, npt.NDArray[Any]], list[tuple[int, str]]]:
        """Return the arrays of the declared types for the cells of each input, and the warnings.

        Raises: ValueError with the first row that has an error.
        """
        written = {name: self._to_column(name, column) for name, column in values.items()}
        columns = {name: self._parse(name, column) for name, column in written.items()}

        def scan(names: Collection[str]) -> Iterator[dict[str, list[str]]]:
            yield {name: list(written[name].texts) for name in names}

        peers = [name for name in columns if name in self._schema.numbers]
        whole = whole_columns.WholeColumns(",", scan, peers, self.measures & columns.keys())
        rows = self.open(whole, refuses_words=True)(columns)
        if rows.errors:
            row = min(rows.errors)
            raise ValueError(f"row {row + 1}: {rows.errors[row]}")
        for name in () if self.keeps_old_answers else self._schema.inputs:
            if name not in values and name not in self._seen.with_gaps:
                _warn_of_gaps(name, range(len(rows.table)), rows)
        arrays = {
            name: np.require(column.numbers, requirements="W")
            if name in self._schema.numbers
            else _encode(column)
            for name, column in rows.table.columns.items()
        }
        return arrays, rows.warnings

    def spell(self, name: str, category: str) -> str:
        """Return what a request must say for a category. With `values: "sex: 1=0, 2=1"`, that is 2 for 1."""
        spellings = [category, *(old for column, old, _ in self._settings.replacements if column == name)]
        parsed = files.parse_texts(cells.Column.of(spellings), ())
        places = reading.replace_cells(parsed, name, self._settings).indices_in([category])
        return spellings[int(np.argmax(places == 0))]

    def _to_column(self, name: str, values: Sequence[Any] | npt.NDArray[Any]) -> cells.Column:
        """Return the cells of a request with their texts as written."""
        takes_numbers = name in self._schema.numbers
        if isinstance(values, np.ndarray):
            if values.dtype.kind == "f":
                return _of_floats(self._widen(name, values))
            if takes_numbers and values.dtype.kind in "iu":
                return cells.Column.of_numbers(values)
            values = list(values) if values.dtype.kind in "mM" else values.tolist()
        if {float, type(None), int if takes_numbers else float}.issuperset(map(type, values)):
            return _of_floats(np.array(values, np.float64))
        if not takes_numbers:
            return cells.Column.of_converted(values, _to_cell)
        mapped = {cells.category(old) for _, old, _ in self._settings.replacements}
        return cells.Column.of_converted(values, lambda value: _to_cell(_to_number(value, mapped)))

    def _widen(self, name: str, values: npt.NDArray[Any]) -> cells.Floats:
        """Return floats of 64 bits, in which -99.9 of fewer bits is the code or category -99.9 again."""
        widened = values.astype(np.float64, copy=False)
        if values.dtype.itemsize >= widened.dtype.itemsize:
            return widened
        codes = [old for column, old, _ in self._settings.replacements if column in (name, ALL_COLUMNS)]
        known = {notation.number(text) for text in (*codes, *self._categories.get(name, ()))}
        meanings: dict[float, list[float]] = {}
        for number in sorted(filter(None, known)):
            with np.errstate(over="ignore"):
                meanings.setdefault(float(values.dtype.type(number)), []).append(number)
        for rounded, numbers in meanings.items():
            is_meant = values == rounded
            if len(numbers) > 1 and is_meant.any():
                choices = " or ".join(map(cells.category, numbers))
                raise ValueError(f"{name} may be {choices} in so few bits; send it as FP64")
            widened[is_meant] = numbers[0]
        return widened

    def _parse(self, name: str, column: cells.Column) -> cells.Column:
        # A request may use the model's own spelling of a category, even if that is NA.
        gaps = self.gap_words[name] - self._categories.get(name, set())
        return files.parse_texts(column, gaps, self.foreign_signs.get(name, "")) if column.texts else column

    def _read_number(self, whole: whole_columns.WholeColumns, name: str, text: str) -> _Meaning:
        signs = [sign for sign in self.foreign_signs.get(name, "") if sign in text]
        if signs and notation.number(text) is not None:
            fault = f"{name} {text[:_SHOWN_CHARACTERS]!r} has {signs[0]}, which the training's cells lacked"
            return _Meaning(None, error=f"{fault}; convert it to their unit, and omit the sign")
        if not notation.has_two_meanings(text):
            return _Meaning(text)
        try:
            return _Meaning(whole.read_number(name, text))
        except whole_columns.TwoMeanings as error:
            if name in self._categories:
                return _Meaning(notation.number(text))
            return _Meaning(None, error=str(error))

    def _read_text(
        self, whole: whole_columns.WholeColumns, name: str, text: str, *, refuses_words: bool
    ) -> _Meaning:
        schema = self._schema
        if cells.category(text) in self._categories.get(name, ()):
            return _Meaning(text)
        if name in schema.numbers and (limit := censored.find_limit(text)):
            return self._read_limit(whole, name, text, limit)
        try:
            plain = whole.make_plain(name, text) if name in self.measures else text
            number = schema.read_quantity(name, plain) if name in schema.numbers else math.nan
        except whole_columns.TwoMeanings as error:
            return _Meaning(text) if name in schema.texts else _Meaning(None, error=str(error))
        except ValueError:
            shown = text[:_SHOWN_CHARACTERS]
            return _Meaning(None, error=f'{name} "{shown}" is not in {schema.units[name]}; convert it')
        if name in schema.texts:
            return _Meaning(plain)
        read_word = functools.partial(self._read_word, name, text, is_refused=refuses_words)
        if name in schema.numbers:
            return read_word("number") if math.isnan(number) else _Meaning(number)
        days = day(plain) if name in schema.dates else times.read_clock_days(plain)
        return read_word("date") if math.isnan(days) else _Meaning(plain)

    def _read_limit(self, whole: whole_columns.WholeColumns, name: str, text: str, limit: str) -> _Meaning:
        """A model that has learned nothing about cells such as >300 must not score them as missing values."""
        number = notation.number(limit)
        if notation.has_two_meanings(limit):
            number = whole.read_limit(name, limit, mean=self._schema.numbers[name][0])
        if self._schema.censored != READS_LIMITS or (number is None and censored.is_unclear(text)):
            fault = f"{name} {text[:_SHOWN_CHARACTERS]!r} is a limit that this model cannot read"
            return _Meaning(None, error=f"{fault}; replace it with a number")
        if number is None:
            return self._read_text(whole, name, limit, refuses_words=True)
        about_signs = self._read_number(whole, name, limit)
        return about_signs if about_signs.error else _Meaning(number)

    def _read_word(self, name: str, text: str, kind: str, *, is_refused: bool) -> _Meaning:
        fault = f"{name} {text[:_SHOWN_CHARACTERS]!r} is not a {kind}"
        if not is_refused or _UNMEASURED.fullmatch(text):
            return _Meaning(None, f"{fault}, so the model takes it for a gap")
        if name in self._seen.without_gaps:
            return _Meaning(None, error=f"{fault}; replace it with a {kind}")
        return _Meaning(None, error=f"{fault}; correct it, or leave it empty if the value is missing")


def _convert(column: cells.Column, read: Callable[[str], _Meaning], rows: Rows) -> cells.Column:
    """Return the column with the meanings of its texts, and add their warnings and errors to `rows`."""
    if not column.texts:
        return column
    meanings = {text: read(text) for text in column.text_counts}
    doubtful = [code for code, text in enumerate(column.texts) if any(meanings.get(text, ())[1:])]
    for row in np.flatnonzero(np.isin(column.codes, doubtful)).tolist() if doubtful else ():
        meaning = meanings[column.texts[column.codes[row]]]
        if meaning.error:
            rows.errors.setdefault(row, meaning.error)
        else:
            rows.warnings.append((row, meaning.warning))
    return column.with_texts(lambda text: meanings[text].value if text in meanings else None)


def _refuse(is_refused: cells.Flags, cause: str, rows: Rows) -> None:
    for row in np.flatnonzero(is_refused).tolist():
        rows.errors.setdefault(row, cause)


def _warn_of_gaps(name: str, places: Iterable[int], rows: Rows) -> None:
    sentence = f"{name} has no value, and the model may have been trained only on rows that have one"
    rows.warnings += zip(places, itertools.repeat(sentence), strict=False)


def _of_floats(numbers: cells.Floats) -> cells.Column:
    """Infinity is a word, as it is in a file."""
    column = cells.Column.of_numbers(numbers)
    for infinity in (math.inf, -math.inf):
        if (is_infinite := numbers == infinity).any():
            column = column.with_value(is_infinite, str(infinity))
    return column


def _to_number(value: Any, mapped: Collection[str]) -> Any:
    """In a column of numbers, true is 1 unless a setting maps it, and a long integer is not a code."""
    if isinstance(value, bool | np.bool_) and str(value).lower() in mapped:
        return value
    return float(value) if isinstance(value, int | np.integer | np.bool_) else value


def _to_cell(value: Any) -> cells.Value:
    """Return a finite number or a missing value as it is, and anything else as a file would have it."""
    if isinstance(value, bytes):
        return value.decode().strip()
    if isinstance(value, float | np.floating) and not math.isinf(value):
        return float(value)
    return None if value is None else str(value).strip()


def _encode(column: cells.Column) -> npt.NDArray[Any]:
    encoded: npt.NDArray[Any] = column.by_text(lambda text: text.encode("utf-8", "replace"), b"", object)
    has_number = ~np.isnan(column.numbers)
    numbers, places = np.unique(column.numbers[has_number], return_inverse=True)
    encoded[has_number] = np.array([cells.category(number).encode() for number in numbers.tolist()], object)[
        places
    ]
    return encoded
