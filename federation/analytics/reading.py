"""Reads all tables of an edge into one, and records what it leaves out of them."""

from __future__ import annotations

import dataclasses
import functools
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import numpy as np

from federation.analytics import settings as table_settings
from federation.analytics.disclosure import columns as person_columns
from federation.analytics.disclosure import headers
from federation.analytics.disclosure.limits import LOWER_LIMIT, Limits, TooFewPersons, Withheld
from federation.analytics.disclosure.persons import Persons
from federation.analytics.reader import (
    cells,
    censored,
    dates_and_units,
    files,
    notation,
    table_files,
    table_formats,
    times,
)

_SAMPLED_TEXTS: Final = 2000
_SCANNED_TEXTS = 50 * _SAMPLED_TEXTS
"""The sample is spread over so many texts from the beginning of a column."""
_UNIT_CHARACTERS = 30
_UNLISTED_PERSON: Final = "unlisted ID"
"""Stands for a guessed column whose name may not leave. No column's key has capital letters."""


@dataclasses.dataclass
class Table:
    """The rows of all files that have a label, and who their persons are.

    used, unused: the files, each with what was left out of it, or with the reason why it is not used.
    without_label, copies: the unused files that lack the label's column, and those that copy another.
    named: the files with enough persons for their names to leave.
    guesses, problems: by column, what was assumed about its cells, and why it cannot be read.
    units: by column, what its signs of a currency and the rows of units say.
    spellings: by column with dates or units, what the last file has shown about them.
    person, person_keys: the column by which persons are counted, and each row's; None if each row is one.
    split_person, person_ids: the column whose rows stay on one side of a split, and its original cells.
    kept: the columns that the owner does not let templates use. The table lacks their cells.
    rewritten: by column, the rows whose cell a setting has replaced.
    identifiers: the rewritten columns that named persons before.
    matched: the places of the settings' replacements that a cell has, or whose column is not examined.
    codebooks: by column with value labels, the number of each label, by its `cells.category`.
    padded, gap_words: by column, see `files.Content`.
    time_order: of the rows by the column of the setting `time`; None without that setting.
    titles: by column, its name as a file spells it.
    unlisted_identifiers: the columns that may identify persons, and that the owner neither allows nor denies.
    settled_limits: by column, see `censored.settle`. A cell on which two files disagree stays open.
    lacks_times: some rows of the files are left out, because they have no time.
    """

    label: str = ""
    columns: dict[str, cells.Column] = dataclasses.field(default_factory=dict)
    used: dict[Path, str] = dataclasses.field(default_factory=dict)
    unused: dict[Path, str] = dataclasses.field(default_factory=dict)
    guesses: dict[str, set[str]] = dataclasses.field(default_factory=dict)
    problems: dict[str, str] = dataclasses.field(default_factory=dict)
    units: dict[str, set[str]] = dataclasses.field(default_factory=dict)
    spellings: dict[str, dates_and_units.Spelling] = dataclasses.field(default_factory=dict)
    named: set[Path] = dataclasses.field(default_factory=set)
    limits: Limits = dataclasses.field(default_factory=Limits)
    person: str = ""
    person_keys: cells.Indices | None = None
    kept: set[str] = dataclasses.field(default_factory=set)
    rewritten: dict[str, cells.Flags] = dataclasses.field(default_factory=dict)
    identifiers: set[str] = dataclasses.field(default_factory=set)
    matched: set[int] = dataclasses.field(default_factory=set)
    padded: dict[str, set[str]] = dataclasses.field(default_factory=dict)
    gap_words: dict[str, set[str]] = dataclasses.field(default_factory=dict)
    codebooks: dict[str, dict[str, float]] = dataclasses.field(default_factory=dict)
    copies: frozenset[Path] = frozenset()
    without_label: set[Path] = dataclasses.field(default_factory=set)
    time_order: times.Order | None = None
    lacks_times: bool = False
    split_person: str = ""
    person_ids: cells.Column | None = None
    titles: dict[str, str] = dataclasses.field(default_factory=dict)
    unlisted_identifiers: set[str] = dataclasses.field(default_factory=set)
    settled_limits: dict[str, dict[str, float | None]] = dataclasses.field(default_factory=dict)

    def __len__(self) -> int:
        return len(next(iter(self.columns.values()), ()))

    def __getitem__(self, name: str) -> cells.Column:
        """A column that no file has is all gaps."""
        return self.columns[name] if name in self.columns else cells.Column.of_gaps(len(self))

    def read_limits(self, name: str) -> cells.Column:
        """Return a column in which each cell such as >300 is its limit, unless that has two meanings."""
        return censored.read(self[name], self.settled_limits.get(name, {}))

    def spell(self, name: str) -> str:
        return self.titles.get(name, name)

    def rows(self, chosen: cells.Rows) -> Table:
        return dataclasses.replace(
            self,
            columns={name: column[chosen] for name, column in self.columns.items()},
            person_keys=None if self.person_keys is None else self.person_keys[chosen],
            person_ids=None if self.person_ids is None else self.person_ids[chosen],
            rewritten={name: flags[chosen] for name, flags in self.rewritten.items()},
            time_order=None if self.time_order is None else self.time_order[chosen],
        )

    def require(self, names: Iterable[str]) -> None:
        """Raise ValueError if one of these columns cannot be read."""
        for name in self.problems.keys() & set(names):
            raise table_formats.Unreadable(f"column {name}: {self.problems[name]}")

    def describe_files(self) -> list[dict[str, Any]]:
        return table_files.described(self.used, self.unused, self.named)

    @functools.cached_property
    def persons(self) -> Persons:
        keys = np.arange(len(self)) if self.person_keys is None else self.person_keys
        return Persons(keys, self.limits.minimum_persons)

    def find_rewritten(self, name: str) -> cells.Flags:
        return self.rewritten.get(name, np.zeros(len(self), np.bool_))

    def names_persons(self, name: str) -> bool:
        """Whether nearly each person has an own value in a column, which is then no class or category."""
        if self.limits.vouches_for(name):
            return False
        return name in self.identifiers or person_columns.names_persons(self[name], self.persons)

    def is_identifier(self, name: str) -> bool:
        """Whether a column names persons, and is no measurement. An income is each person's own too."""
        is_suspect = name == self.person or person_columns.may_be_person(name)
        return is_suspect and self.names_persons(name)

    def count_common(self, name: str) -> Counter[str]:
        """Return the rows of each value that may leave as a text, under its commonest spelling that may."""
        column = self[name]
        if self.names_persons(name):
            return Counter()
        texts, places = column.categories()
        rows = np.bincount(places, minlength=len(texts)) * ~self.persons.find_small(places, len(texts))
        written = [
            *sorted(self.padded.get(name, ())),
            *(text for text, _ in reversed(column.text_counts.most_common())),
        ]
        spellings = {cells.category(text): text for text in written}
        return Counter(
            {
                spellings.get(text, text): int(count)
                for text, count in zip(texts, rows, strict=True)
                if text and count
            }
        )

    def find_doubtful_gaps(self, name: str) -> list[str]:
        """Return the words of a column of texts that count as missing, and may be levels."""
        texts = self[name].text_counts
        are_codes = all(text.isupper() and len(text) <= 3 for text in texts)  # NA beside EU
        doubtful = {"nil", "null", "-", "--"}
        if are_codes:
            doubtful.add("na")
        return (
            sorted(self.gap_words.get(name, set()) & doubtful)
            if texts and np.isnan(self[name].numbers).all()
            else []
        )

    def describe_label_gaps(self) -> str:
        """Return a clause if the label's classes are words, and one of them counts as missing."""
        words = sorted(word.upper() for word in self.gap_words.get(self.label, ()))
        if not words or not self[self.label].text_counts:
            return ""
        return (
            f"{' or '.join(words)} in {self.label} counts as a missing value; if it is a class, list it with "
            "the others under classes in training.yaml"
        )

    def check_label(self, *, is_class: bool) -> None:
        """Raise Withheld if the label names persons."""
        if self.names_persons(self.label) if is_class else self.is_identifier(self.label):
            raise Withheld(
                f"this edge refuses the label {self.label}, because nearly each person has an own value in "
                "it; set label in training.yaml to another column"
            )

    def refuse(self, cause: str, step: str) -> TooFewPersons:
        """Return the error with which this edge stays out of a training."""
        limit = f"its limit is {self.limits.minimum_persons} persons"
        steps = [step, LOWER_LIMIT]
        if self.person:
            limit += f", counted by {self.person}"
        if self.has_guessed_persons:
            steps.insert(0, f"if {self.person} names no persons, have its owner set spec.columns.person")
        return TooFewPersons(f"{cause} ({limit}); {'; or '.join(filter(None, steps))}")

    @property
    def has_guessed_persons(self) -> bool:
        """Whether a column that the owner has not named joins rows into persons."""
        return not self.limits.person and self.persons.count < len(self)


class NoLabel(table_formats.Unreadable):
    """No table has the label's column, or no row has a value in it."""


def read(path: str | Path, settings: table_settings.Settings, *, keeps_all_rows: bool = False) -> Table:
    """Read a CSV, Parquet or Excel file, or all in a directory. Raises: ValueError, OSError.

    keeps_all_rows: also those in which the label is a gap, or is a column that the owner keeps.
    """
    file_list, limits = table_files.list_files({"data": path}), settings.limits
    layouts = table_files.read_layouts(file_list.tables, hides_names=limits.is_active)
    table = _choose_files(layouts, settings, file_list.unused, keeps_all_rows=keeps_all_rows)
    table.copies = file_list.copies
    originals, parts, notes_with_names = [], [], {}
    for file in table.used:
        layout = layouts[file]
        unused = [place for place, name in enumerate(layout.header) if not limits.permits(notation.key(name))]
        levels = {
            place: find_mapped_words(notation.key(name), settings, table.label)
            for place, name in enumerate(layout.header)
        }
        content = files.read(file, layout, levels=levels, unused=unused)
        originals.append(
            Table(columns=dict(zip(map(notation.key, layout.header), content.columns, strict=True)))
        )
        parts.append(Table(columns=columns_of(content, layout, settings, table)))
        table.used[file] = "; ".join(content.anonymous_left_out) if content.rows else "a header and no row"
        notes_with_names[file] = "; ".join(content.left_out) if content.rows else table.used[file]
    table.columns = _join(parts, dict.fromkeys(name for part in parts for name in part.columns))
    _record_persons(table, originals, settings)
    is_used = np.ones(len(table), np.bool_) if keeps_all_rows else ~table[table.label].is_gap
    _record_files(table, [len(part) for part in parts], is_used, notes_with_names)
    if keeps_all_rows and not is_used.any():  # the label may be a column whose name must not leave
        raise NoLabel("the dataset has a header and no row; its owner must add rows")
    if not is_used.any():
        raise NoLabel(f"the dataset has no row with a value in the column {table.label}; set another label")
    if settings.time:
        _check_time_column(table, settings)
        is_used = _record_times(table, settings.time, originals, is_used)
    table = table if is_used.all() else table.rows(is_used)
    _remove_kept_columns(table, settings.person)
    if table.label in table.kept and not keeps_all_rows:
        raise Withheld(f"this edge's owner does not let templates use {table.label}; set another label")
    return table


def _choose_files(
    layouts: Mapping[Path, table_formats.Layout],
    settings: table_settings.Settings,
    unused: dict[Path, str],
    *,
    keeps_all_rows: bool,
) -> Table:
    """Return an empty table that lists the files with a header and the label."""
    confirmed = dict.fromkeys(headers.find_confirmed(layouts, settings.limits))
    if not confirmed:
        raise headers.refuse(next(iter(layouts.values())), settings.limits)
    first_header = layouts[next(iter(confirmed))].header
    table = Table(
        settings.label or "".join(first_header[-1:]).casefold(), unused=unused, limits=settings.limits
    )
    label_title = table.label
    if not settings.label and not table.limits.may_name(table.label):
        if not keeps_all_rows:
            raise Withheld("this edge's owner does not let templates use the last column; set another label")
        label_title = "like the last one of the first table"
    for file, layout in layouts.items():
        if table.label not in map(str.casefold, layout.header):
            table.unused[file] = f"no column {label_title}"
            table.without_label.add(file)
        elif file not in confirmed:
            table.unused[file] = headers.explain(table.limits)
        else:
            table.used[file] = ""
    if not table.used:
        # With only a person or a list of denied columns, any other name may still be a patient's.
        limits, choices = table.limits, list(first_header)
        if limits.listed_columns:
            choices = [name for name in choices if limits.vouches_for(notation.key(name))]
        choice = f"one of {', '.join(choices)}" if choices else "a column of the table"
        raise NoLabel(f"no table has the column {table.label}; set label in training.yaml to {choice}")
    return table


def find_mapped_words(name: str, settings: table_settings.Settings, label: str) -> set[str]:
    """With `values: "region: NA=North America"` or `classes: "EU, NA"`, that word is no gap."""
    words = [(column, old) for column, old, new in settings.replacements if new]
    words += [(label, word) for word in settings.classes]
    return {word.lower() for column, word in words if column == name}


def _join(parts: Sequence[Table], names: Iterable[str]) -> dict[str, cells.Column]:
    return {name: cells.Column.joined([part[name] for part in parts]) for name in names}


def _record_persons(table: Table, originals: Sequence[Table], settings: table_settings.Settings) -> None:
    """Look at the cells as the files have them. With `gaps`, the hub could turn one person into several."""
    targets = {column for column, _, _ in settings.replacements}
    rewritten = [name for name in table.columns if {name, table_settings.ALL_COLUMNS} & targets]
    candidates = _join(originals, table.columns)
    table.person = person_columns.choose_person(candidates, table.limits, settings.person)
    if table.person:
        table.person_keys = person_columns.to_persons(candidates[table.person], table.limits).keys
    person = person_columns.choose_split_person(candidates, table.person, settings.person, table.limits)
    if person and person != table.label:  # rows must not be chosen by their label
        table.split_person, table.person_ids = person, candidates[person]
    for name in rewritten:
        original = candidates[name]
        matches = {
            place: original.equals(old)
            for place, (column, old, _) in enumerate(settings.replacements)
            if column in (name, table_settings.ALL_COLUMNS)
        }
        is_rewritten = np.any(list(matches.values()), axis=0)
        is_named = name in targets
        names_persons = (is_named or is_rewritten.any()) and person_columns.names_persons(
            original, table.persons
        )
        if is_rewritten.any():
            table.rewritten[name] = is_rewritten & ~table[name].is_gap
            if names_persons:
                table.identifiers.add(name)
        # Otherwise `gaps: "name: Anna Meier"` would ask whether she is a patient here.
        is_secret = not table.limits.permits(name) or (
            names_persons
            and (original.text_counts or name == table.person or person_columns.may_be_person(name))
        )
        named_places = {place for place in matches if settings.replacements[place][0] == name}
        table.matched |= (
            named_places if is_secret else {place for place, rows in matches.items() if rows.any()}
        )


def _record_files(
    table: Table, sizes: Sequence[int], is_used: cells.Flags, notes_with_names: Mapping[Path, str]
) -> None:
    """A file of few persons may have a person's name, and so may its sheet."""
    for file, end, size in zip(table.used, np.cumsum(sizes).tolist(), sizes, strict=True):
        rows, notes = np.arange(end - size, end), [table.used[file]]
        if table.persons[rows].are_enough:
            table.named.add(file)
            notes = [notes_with_names[file]]
        if gaps := int((~is_used[rows]).sum()):
            notes.append(f"{table.limits.format_count(gaps)} rows have no {table.label}, and are not used")
            if table.persons[rows[~is_used[rows]]].are_enough:
                notes.append(table.describe_label_gaps())
        table.used[file] = "; ".join(filter(None, notes))


def _check_time_column(table: Table, settings: table_settings.Settings) -> None:
    """Raise Withheld for a column by which the hub could choose rows that the owner protects."""
    name = settings.time
    if name == table.label:
        cause = "it is the label, and rows must not be chosen by their label"
    elif name in (table.person, table.limits.person, settings.person):
        cause = "it identifies the persons"
    elif not table.limits.permits(name):
        cause = "its owner does not let templates use that column"
    elif name not in table.columns:
        cause = "no table has that column"
    else:
        return
    raise Withheld(f'this edge refuses "{name}" as the time, because {cause}; set time to another column')


def _record_times(table: Table, name: str, originals: Sequence[Table], is_used: cells.Flags) -> cells.Flags:
    """Order the rows by their original cells, and return those of the used rows that have a time.

    A row without a time may be one of the latest, so it is neither trained on nor held out.
    """
    ends = np.cumsum([len(original) for original in originals])[:-1]
    gaps_by_file = np.split(table[name].is_gap, ends)  # with those that the setting `gaps` has made
    try:
        table.time_order = times.order(
            [part[name].with_value(gaps, None) for part, gaps in zip(originals, gaps_by_file, strict=True)]
        )
    except times.NoOrder as error:
        raise table_formats.Unreadable(f'the time column "{name}" cannot be ordered: {error}') from None
    has_time = table.time_order.ranks != times.NO_TIME
    if not (is_used & has_time).any():
        raise table_formats.Unreadable(f'the time column "{name}" cannot be ordered: {times.NO_TIMES}')
    for file, is_dropped in zip(table.used, np.split(is_used & ~has_time, ends), strict=True):
        if is_dropped.any():
            count = table.limits.format_count(int(is_dropped.sum()))
            note = f"{count} rows have no time in {name}, and are not used"
            table.used[file] = "; ".join(filter(None, (table.used[file], note)))
            table.lacks_times = True
    return np.asarray(is_used & has_time)


def _remove_kept_columns(table: Table, named_by_hub: str) -> None:
    """The owner's column of persons stays if the hub names it too, because it then groups the rows."""
    table.kept = {name for name in table.columns if not table.limits.permits(name)}
    if named_by_hub in table.kept - {table.limits.person}:
        step = (
            f"set person to {table.limits.person}" if table.limits.person else "ask for spec.columns.person"
        )
        raise Withheld(f"this edge's owner does not let templates use {named_by_hub}; {step}")
    if table.person and not table.limits.may_name(table.person):
        table.person = _UNLISTED_PERSON
    for name in table.kept - {named_by_hub}:
        is_undecided = name not in table.limits.listed_columns and not table.split_person
        if is_undecided and person_columns.may_identify(table.spell(name), table[name]):
            table.unlisted_identifiers.add(name)
        table.columns[name] = cells.Column.of_gaps(len(table))
        for facts in (
            table.guesses,
            table.problems,
            table.units,
            table.spellings,
            table.rewritten,
            table.gap_words,
            table.codebooks,
            table.settled_limits,
        ):
            facts.pop(name, None)


def columns_of(
    content: files.Content, layout: table_formats.Layout, settings: table_settings.Settings, table: Table
) -> dict[str, cells.Column]:
    """Return a file's columns with the settings' replacements. table: gets guesses, problems and units."""
    columns, stated_units = {}, dict(enumerate(layout.units))
    for place, name in enumerate(map(str.casefold, layout.header)):
        title = " ".join("".join(layout.titles[place : place + 1]).split())
        if notation.key(title) == name:  # the reader renames a column whose name is empty or taken
            table.titles.setdefault(name, title)
        column = replace_cells(content.columns[place], name, settings)
        if spelling := _spelling_of(column, layout):
            table.spellings[name] = spelling
            if spelling.problem:
                table.problems[name] = spelling.problem
            else:
                table.guesses.setdefault(name, set()).update(spelling.guesses)
                column = column.with_texts(spelling.plain)
        if units := _units(content.signs[place], stated_units.get(place, ""), settings.limits):
            table.units.setdefault(name, set()).update(units)
        read_limit = functools.partial(content.reader.read_limit, position=place)
        for text, limit in censored.settle(column, read_limit).items():
            settled = table.settled_limits.setdefault(name, {})
            settled[text] = limit if settled.get(text, limit) == limit else None
        table.padded.setdefault(name, set()).update(content.padded[place])
        table.gap_words.setdefault(name, set()).update(content.gap_words[place])
        for label, code in layout.codebooks.get(place, {}).items():
            table.codebooks.setdefault(name, {})[cells.category(label)] = code
        columns[name] = column
    return columns


def _spelling_of(column: cells.Column, layout: table_formats.Layout) -> dates_and_units.Spelling | None:
    """Return what the file shows about cells such as 01/02/2024 and `1,250 g`; None for other columns."""
    texts = sorted(set(column.texts[:_SCANNED_TEXTS]))
    if not dates_and_units.are_measures(texts[:: len(texts) // _SAMPLED_TEXTS + 1]):
        return None
    spelling = dates_and_units.Spelling(layout.separator)
    spelling.add(column.texts)
    return spelling


def _units(signs: set[str], stated: str, limits: Limits) -> set[str]:
    stated = stated.strip("[]() ")
    return (
        signs
        if stated.lower() in notation.NOT_MEASURED
        else {headers.release_unit(stated[:_UNIT_CHARACTERS], limits)}
    )


def replace_cells(column: cells.Column, name: str, settings: table_settings.Settings) -> cells.Column:
    """Each cell is replaced once, so that `1=0, 2=1` works."""
    result = column
    for target, old, new in settings.replacements:
        if target in (name, table_settings.ALL_COLUMNS) and np.any(matches := column.equals(old)):
            number = notation.number(new)
            result = result.with_value(matches, (new or None) if number is None else number)
    return result
