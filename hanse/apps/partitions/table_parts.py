"""Reads a table and writes its parts. Parquet stays Parquet; any other becomes plain CSV in UTF-8.

Numbers are written with a decimal point, because a part may lack the rows that show what `1,250` means. For
a template, the same holds for dates such as 01/02/2024 and for numbers with a unit.
"""

from __future__ import annotations

import contextlib
import csv
import dataclasses
import functools
import itertools
import re
import string
import time
import unicodedata
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path

import numpy as np
from arro3 import core, io

from federation.analytics import reading, settings
from federation.analytics.disclosure import columns as person_columns
from federation.analytics.disclosure import limits, personal_columns
from federation.analytics.reader import (
    batches,
    censored,
    codebooks,
    dates_and_units,
    files,
    json_lines,
    notation,
    row_reader,
    table_formats,
    times,
)
from federation.analytics.training import questions, schema_inference, summaries, tasks
from federation.api import sentences
from hanse.apps.partitions import open_questions, schemes, time_columns
from hanse.common.session.errors import SimulationError
from hanse.common.session.reporter import Reporter

MAX_BYTES = 2 * 2**30
MAX_ROWS = 20_000_000
SILENT_SECONDS = 2.0

_LABEL_NAMES = ("label", "labels", "target")
_NUMBERS = re.compile(r"[-+.\s]*\d[-+.,;\seE\d]*")
"""One number, or several if the reader has found no separator."""

_LEAST_PERSONS = 10
"""Of fewer, perhaps none is held out."""


class Partition:
    """A table whose rows are assigned to edges.

    label, by, person, time: the columns, as `notation.name` writes them.
    answers: what training.yaml gets for `person` and `time`: a column, `none`, or nothing.
    rows: their number at each edge, by its name.
    classes: with a Dirichlet distribution, the rows of each class at each edge.
    notes: sentences about what was left out or assumed.
    task, ignored: for a template, what it does with the label, and the columns that it must not use.
    personal: columns that a template leaves out by itself, unless its settings name them.
    coefficients: about how many a linear model of the table has.

    scheme: the given one with the columns that Hanse has chosen. A recipe of it gives the same parts.

    Args:
        recognizes_person: A column such as patient_id becomes the person, unless the scheme has an answer.
        asks: Raise OpenQuestions unless the scheme answers them. is_private: the edges will add noise.

    Raises: SimulationError, OSError.
    """

    def __init__(
        self,
        path: Path,
        scheme: schemes.Scheme,
        reporter: Reporter,
        *,
        for_template: bool = False,
        recognizes_person: bool = False,
        asks: bool = False,
        is_private: bool = False,
    ) -> None:
        self.answers = {
            key: settings.NONE for key in ("person", "time") if settings.is_none(getattr(scheme, key))
        }
        scheme = scheme.without_none()
        may_choose_person = "person" not in self.answers
        if not path.is_file():
            raise SimulationError(
                f"--partition {path}: no such file; pass a CSV, JSON Lines, Parquet or Excel file"
            )
        if path.stat().st_size > MAX_BYTES:
            raise SimulationError(f"--partition {path}: the limit is {MAX_BYTES >> 30} GiB; use a sample")
        self._path, self._reporter, self._for_template = path, reporter, for_template
        self._shown_at, self._spellings = time.monotonic(), dict[int, dates_and_units.Spelling]()
        self._settled_limits: dict[str, dict[str, float | None]] = {}
        with _explained():
            self._layout = row_reader.layout(path)
            self._check_header()
            self.by = self._column("--by", scheme.by)
            self.person = self._column("--person", scheme.person)
            self.time = self._column("--time", scheme.time)
            taken = (self.by, self.person, self.time)
            last = next((name for name in reversed(self._layout.header) if name not in taken), "")
            self.label = self._column(scheme.label_option, scheme.label) or last
            time_columns.check_roles(self.time, label=self.label, person=self.person, by=self.by)
            about_label = self._check_guessed_label() if scheme.dirichlet and not scheme.label else []
            self._content = files.read(path, self._layout, self._count_rows)
            if not self._content.rows:
                raise SimulationError(f"--partition {path}: there is a header and no row")
            self._check_lengths()
            recognized = (
                self._recognize_person(least_persons=1 if is_private else _LEAST_PERSONS)
                if recognizes_person and may_choose_person and not self.person
                else ""
            )
            # A study's sites each sum over their own persons, and each private edge spends its own budget.
            if recognized and (not for_template or (is_private and not scheme.by)):
                self.person, scheme = recognized, dataclasses.replace(scheme, person=recognized)
            self.scheme = scheme
            if self.person and not (scheme.by or scheme.dirichlet):  # a person's rows stay at one edge
                scheme = dataclasses.replace(
                    scheme, by=self.person, edges=scheme.edges or schemes.DEFAULT_EDGES
                )
            groups, values = self._groups(
                self._column("--by", scheme.by) or (self.label if scheme.dirichlet else "")
            )
        names, self._owners = schemes.assign(dataclasses.replace(scheme, label=self.label), groups, values)
        self.rows: dict[str, int] = dict(zip(names, np.bincount(self._owners).tolist(), strict=True))
        self.classes = schemes.count_classes(names, self._owners, groups, values) if scheme.dirichlet else {}
        self.notes = [f"{path.name}: {text}" for text in self._content.left_out]
        self.notes += about_label + _about_equal_names(self._layout.header)
        if scheme.by and scheme.edges is None:
            self.notes += schemes.describe_twins(self.by, values, self.rows)
        self._shuffle_seed = scheme.seed if scheme.shuffle else None
        if scheme.shuffle:
            self.notes.append(f"the rows of each part are shuffled, with the seed {scheme.seed}")
        self.personal: list[str] = []
        self.ignored, self.task, self.coefficients = [self.by] if self.by else [], "", 0
        self.header = self._layout.header
        # Machines that run side by side all begin at the same time, so none could be held out as a later one.
        if self.by and scheme.edges and may_choose_person and not self.person and not self.time:
            if len(values) >= _LEAST_PERSONS:
                self.person = self.by
            elif for_template:
                self.notes.append(
                    f"{self.by} has too few values to be the person, so single rows are held out"
                )
        if recognized and self.person in ("", recognized):
            self.person = recognized
            key = "recordKey" if is_private else "person"
            self.notes.append(
                f"{key} is set to {recognized}, because its values repeat and seem to identify people"
            )
        self.notes += self._describe_times(scheme)
        if for_template:
            table = self._read_table()
            self._choose_task(table)
            if asks:
                self._ask(table, is_private=is_private)
            self._examine_columns(table)
        self.answers = {"person": self.person, "time": self.time} | self.answers

    def count_persons(self) -> dict[str, int]:
        """Return the number of persons at each edge, by its name. Without a person, each row is one."""
        if not self.person:
            return self.rows
        ids = self._content.columns[self.header.index(self.person)].category_indices()
        return {name: len(np.unique(ids[self._owners == edge])) for edge, name in enumerate(self.rows)}

    def write(self, directories: Sequence[Path]) -> None:
        """Write each edge's part, in the order of `rows`. Raises: SimulationError, OSError."""
        with _explained():
            if self._layout.kind == table_formats.PARQUET:
                self._write_parquet([directory / "data.parquet" for directory in directories])
            else:
                self._write_csv([directory / "data.csv" for directory in directories])

    def write_codebooks(self, directories: Sequence[Path]) -> None:
        """Write the codes of the value labels beside each part, if the table has some. Raises: OSError."""
        for directory in directories if self._layout.codebooks else ():
            codebooks.write(directory / "data.csv", self.header, self._layout.codebooks)

    def describe_value_labels(self) -> list[str]:
        """Return a note for an app that gets no codebooks."""
        names = [self.header[place] for place in self._layout.codebooks]
        if not names:
            return []
        return [f"the parts have the value labels of {sentences.listed(names)} as texts, and not their codes"]

    def _recognize_person(self, least_persons: int) -> str:
        """Return the column that an edge with the whole table would take for the person; empty if none."""
        keys = {name.casefold(): name for name in self._layout.header}
        columns = dict(zip(keys, self._content.columns, strict=False))
        key = person_columns.choose_person(columns, limits.Limits())
        is_free = key and keys[key] not in (self.by, self.time, self.label if self._for_template else "")
        return keys[key] if is_free and columns[key].count_categories() >= least_persons else ""

    def _describe_times(self, scheme: schemes.Scheme) -> list[str]:
        """Return notes about the column of --time, or else about columns that it could name."""
        columns = dict(zip(self._layout.header, self._content.columns, strict=True))
        if self.time:
            return time_columns.describe(
                self.time,
                columns[self.time],
                self._owners,
                for_template=self._for_template,
                has_whole_series=bool(scheme.by),
            )
        if not scheme.shuffle or "time" in self.answers:
            return []
        inputs = {
            name: cells for name, cells in columns.items() if name not in (self.label, self.by, self.person)
        }
        return time_columns.suggest(inputs)

    def _check_header(self) -> None:
        """Refuse a first line of numbers, which each part would get as its header.

        Consecutive integers are names, such as years or the default of pandas.
        """
        if self._layout.kind == table_formats.PARQUET or self._layout.json_keys:
            return
        names = [re.sub(r" \(\d+\)$", "", name) for name in self._layout.header]
        if not all(_NUMBERS.fullmatch(name) for name in names):
            return
        integers = [int(name) for name in names if name.isdecimal() and len(name) < 10]
        if len(integers) > 1 and integers == list(range(integers[0], integers[0] + len(names))):
            return
        raise SimulationError(
            f"--partition {self._path}: the first line has only numbers, so the table seems to have no "
            "header; add a first line that names the columns"
        )

    def _check_guessed_label(self) -> list[str]:
        """Return a note if another column than the last may be the class.

        Refuse a last column that ends a numbered series, such as the pixels in MNIST's CSV files.
        """
        header = self._layout.header
        candidates = [name for name in header if name.casefold() in _LABEL_NAMES]
        if not candidates or self.label in candidates:
            return []
        doubt = f"--dirichlet: the class may be {candidates[0]} or the last column, {self.label}"
        stems = [name.rstrip(string.digits) for name in header]
        if stems.count(self.label.rstrip(string.digits)) > 1:
            raise SimulationError(f"{doubt}; choose one, as in --label {candidates[0]}")
        return [f"{doubt}; Hanse takes {self.label}, unless you add --label {candidates[0]}"]

    def _check_lengths(self) -> None:
        """Arrow reads a cell of any length, but an edge may have to read its part line by line."""
        limit = table_formats.MAXIMUM_LINE_CHARACTERS
        for name, column in zip(self._layout.header, self._content.columns, strict=True):
            if self._layout.kind != table_formats.PARQUET and max(map(len, column.texts), default=0) > limit:
                raise SimulationError(
                    f"--partition {self._path}: a cell of {name} has more than {limit:,} characters; shorten "
                    "it, or save the table as Parquet"
                )

    def _show(self, step: str) -> None:
        if time.monotonic() - self._shown_at > SILENT_SECONDS:
            self._reporter.progress(f"{self._path.name}: {step}")
            self._shown_at = time.monotonic()

    def _count_rows(self, rows: int) -> None:
        if rows > MAX_ROWS:
            raise SimulationError(f"--partition {self._path}: the limit is {MAX_ROWS:,} rows; use a sample")
        self._show(f"{rows:,} rows are read")

    def _column(self, option: str, typed: str) -> str:
        name, header = notation.name(settings.unquote(typed)), self._layout.header
        if typed and name not in header:
            raise SimulationError(
                f"{option} {typed}: {self._path} has no such column; it has {sentences.listed(header, 30)}"
            )
        return name

    def _read_table(self) -> reading.Table:
        """Return the whole table as a template will see its parts, which show less."""
        named = settings.Settings(label=self.label.casefold(), person=self.person.casefold())
        table = reading.Table(named.label)
        table.columns = reading.columns_of(self._content, self._layout, named, table)
        if self._layout.kind != table_formats.PARQUET:
            self._settle_spellings(table.spellings)
        self._settled_limits = table.settled_limits
        return table

    def _ask(self, table: reading.Table, *, is_private: bool) -> None:
        answered = settings.Settings(
            person=self.person.casefold(),
            time=self.time.casefold(),
            ignore=(self.by.casefold(),),
            has_no_person="person" in self.answers,
            has_no_time="time" in self.answers,
            asks_time=True,
        )
        if self.person == self.by and not self.scheme.person and questions.find(table, answered).times:
            answered = dataclasses.replace(answered, person="")  # with a time, --by would not be the person
        if asked := questions.find(table, answered):
            raise open_questions.OpenQuestions(asked, is_private=is_private)

    def _choose_task(self, table: reading.Table) -> None:
        labels = summaries.labels_of(table[table.label])
        task = tasks.CLASSIFICATION if notation.is_concept_id(table.label) else labels.task
        check = labels.why_no_numbers if task == tasks.REGRESSION else labels.why_no_classes
        if problem := check(self.label):
            raise SimulationError(
                f"--partition {self._path}: {problem}; fix it, or choose another column with --label"
            )
        self.task = task
        if self.task == tasks.CLASSIFICATION and (about_gaps := table.describe_label_gaps()):
            self.notes.append(f"{about_gaps}, or with --private in lower case in app/columns.json")

    def _examine_columns(self, table: reading.Table) -> None:
        self.coefficients = 1
        for name in self._layout.header:
            if name in (self.label, self.person, self.time, *self.ignored):
                continue
            self._show(f"looking at the column {name}")
            summary = summaries.of_column(
                table, name.casefold(), as_categories=notation.is_concept_id(name.casefold())
            )
            if kind := summaries.find_personal(name.casefold(), summary):
                self.personal.append(name)
                self.notes.append(
                    f"column {name} is left out: {personal_columns.describe(kind)}; to use it, list it in "
                    "categories in training.yaml, or with --private in app/columns.json"
                )
                continue
            if not schema_inference.is_id(name.casefold(), [summary]):
                self.coefficients += len(summary.categories or ()) or 2
                continue
            self.ignored.append(name)
            self.notes.append(f"column {name} is listed in ignore: it looks like an id or a row number")
        labels = summaries.labels_of(table[table.label])
        self.coefficients *= labels.count if self.task == tasks.CLASSIFICATION and labels.count > 2 else 1

    def _settle_spellings(self, spellings: dict[str, dates_and_units.Spelling]) -> None:
        """Note what is assumed about dates and units. A column with two meanings is ignored."""
        for position, name in enumerate(self._layout.header):
            if (spelling := spellings.get(name.casefold())) is None:
                continue
            if name == self.time:  # `_describe_times` has its guesses and problems
                self._spellings[position] = spelling
            elif not spelling.problem:
                self.notes += [f"column {name}: {guess}" for guess in spelling.guesses]
                self._spellings[position] = spelling
            elif name == self.label:
                raise SimulationError(f"--partition {self._path}, column {name}: {spelling.problem}")
            else:
                self.ignored.append(name)
                self.notes.append(f"column {name} is listed in ignore: {spelling.problem}")

    def _groups(self, column: str) -> tuple[schemes.Indices, list[str]]:
        """Return each row's index in the different values of a column, and these values."""
        if not column:
            return np.zeros(self._content.rows, np.int64), [""]
        position, indices, groups = self._layout.header.index(column), dict[str, int](), []
        plain = self._converter(position) or str.strip
        for batch in files.texts_of(self._path, self._layout, self._content):
            texts, places = batches.encoded(batch[position])
            values = [
                unicodedata.normalize("NFC", plain(text).removesuffix(".0")).casefold() for text in texts
            ]
            numbers = np.zeros(len(texts), np.int64)
            for row in np.sort(np.unique(places, return_index=True)[1]).tolist():
                numbers[places[row]] = indices.setdefault(" ".join(values[places[row]].split()), len(indices))
            groups.append(numbers[places])
            self._show(f"{sum(map(len, groups)):,} rows are assigned to edges")
        return np.concatenate(groups), list(indices)

    def _converter(self, position: int) -> Callable[[str], str] | None:
        """Return what a column's cells become in a part; None if they stay."""
        column, spelling = self._content.columns[position], self._spellings.get(position)
        settled = self._settled_limits.get(self._layout.header[position].casefold(), {})
        if self._content.is_plain[position] and spelling is None and not settled:
            return None
        is_numeric = (~np.isnan(column.numbers)).sum() >= column.text_counts.total()
        is_time = self._layout.header[position] == self.time

        def convert(cell: str) -> str:
            text = cell.strip()
            if is_numeric and (limit := settled.get(text)) is not None:  # it must fit the numbers' new mark
                return censored.write_with_point(text, limit)
            if spelling:
                text = times.make_plain(text, spelling) if is_time else spelling.plain(text)
            return self._plain(text, position) if is_numeric else text

        return functools.lru_cache(100_000)(convert)

    def _plain(self, text: str, position: int) -> str:
        """Return a number as programs write it. Codes such as 007 and all other texts stay."""
        value = self._content.reader.read(text, position)
        with contextlib.suppress(ValueError):
            if value is None or float(text) == value:
                return text
        signs = notation.SIGNS if self._for_template else "%"  # a template compares the edges' currencies
        return repr(value).removesuffix(".0") + "".join(sign for sign in signs if sign in text)

    def _original_header(self) -> list[str]:
        """Return the names in the file's own spelling, which an app may expect."""
        layout = self._layout
        if layout.json_keys:
            return list(map(json_lines.to_cell, layout.json_keys))
        all_rows = table_formats.rows(self._path, dataclasses.replace(layout, lines_above=0))
        top_rows = itertools.takewhile(lambda row: row[0] <= layout.lines_above, all_rows)
        spellings = {notation.name(cell): cell for _, cells in top_rows for cell in reversed(cells)}
        return [spellings.get(name, name) for name in layout.header]

    def _write_csv(self, paths: Sequence[Path]) -> None:
        header, count = self._original_header(), 0
        for file in paths:
            with file.open("w", encoding="utf-8", newline="") as stream:
                csv.writer(stream, lineterminator="\n").writerow(header)
        converted: Iterable[core.RecordBatch] = self._convert_rows()
        if self._shuffle_seed is not None:
            converted = core.Table.from_batches(list(converted)).combine_chunks().to_batches()
        for rows in converted:
            owners = self._owners[count : count + rows.num_rows]
            for edge in np.unique(owners).tolist():
                with paths[edge].open("ab") as output:  # a process may not open a thousand files at once
                    places = core.Array.from_numpy(self._list_rows(owners, edge))
                    io.write_csv(rows.take(places), output, header=False)
            count += rows.num_rows
            self._show(f"{count:,} of {len(self._owners):,} rows are written")

    def _convert_rows(self) -> Iterator[core.RecordBatch]:
        converters = [self._converter(position) for position in range(len(self.header))]
        for batch in files.texts_of(self._path, self._layout, self._content):
            columns = [
                texts if convert is None else batches.converted(texts, convert)
                for texts, convert in zip(batch, converters, strict=True)
            ]
            if self._shuffle_seed is not None:  # batches can be joined only if they have the same types
                columns = [texts.cast(core.DataType.large_string()) for texts in columns]
                self._show("reading the rows again, to shuffle them")
            yield core.RecordBatch.from_pydict({str(place): texts for place, texts in enumerate(columns)})

    def _list_rows(self, owners: schemes.Indices, edge: int) -> schemes.Indices:
        """Return the numbers of an edge's rows, in the order in which its part has them."""
        places = np.flatnonzero(owners == edge)
        if self._shuffle_seed is not None:
            np.random.RandomState([self._shuffle_seed, edge]).shuffle(places)
        return places

    def _write_parquet(self, paths: Sequence[Path]) -> None:
        from hanse.apps.partitions import parquet_files  # it imports pyarrow

        source = parquet_files.Source(self._path)
        for edge, file in enumerate(paths):
            source.write_part(self._list_rows(self._owners, edge), file)
            self._show(f"{edge + 1} of {len(paths)} parts are written")


@contextlib.contextmanager
def _explained() -> Iterator[None]:
    try:
        yield
    except row_reader.Unreadable as error:
        raise SimulationError(f"--partition: {error}") from error


def _about_equal_names(header: Sequence[str]) -> list[str]:
    """The reader ignores case, and adds its place to a name that came before."""
    return [
        f'columns {header.index(first) + 1} and {place} are both named {first}; the second is called "{name}"'
        for place, name in enumerate(header, start=1)
        if (first := name.removesuffix(f" ({place})")) != name and first in header
    ]
