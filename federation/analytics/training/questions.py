"""The two things about a table that only its user knows: who a person is, and whether time matters. Pure.

A wrong guess about either flatters the figures, and one about persons lets their names leave as categories.
So a table that leaves one open stops the training, until `person` or `time` is a column or `none`.
"""

from __future__ import annotations

import dataclasses
import json
import re
from collections.abc import Collection, Mapping, Sequence
from typing import Final

from federation.analytics import reading
from federation.analytics.disclosure import columns as person_columns
from federation.analytics.reader import cells, times
from federation.analytics.settings import NONE, Settings
from federation.api import sentences

UNLISTED: Final = "a column that spec.columns does not list"
"""Stands for a column whose name may not leave the edge."""

_NAME_OF_NUMBERS: Final = re.compile(r"(.*[\W_])?(time[\W_]?stamp|date[\W_]?time|unix[\W_]?time)([\W_].*)?")
"""Of a column whose numbers are probably times. `time` alone is as often a duration."""
_NAME_OF_BIRTH: Final = re.compile(
    r"birth|geburt|naissance|nacimiento|nascita|geboorte|(?<![a-z])(dob|born|geb|geboren|bday)(?![a-z])"
)


@dataclasses.dataclass
class Questions:
    """Holds the columns that raise each question, as the table spells them."""

    persons: list[str] = dataclasses.field(default_factory=list)
    times: list[str] = dataclasses.field(default_factory=list)

    def __bool__(self) -> bool:
        return bool(self.persons or self.times)

    def describe(self, *, knows_none: bool = True) -> list[str]:
        """Return each question with its answers. knows_none: all edges can read `person: none`."""
        questions = []
        if self.persons:
            otherwise = f"`person: {NONE}` if no column does"
            if not knows_none:
                otherwise = "list such a column in `categories` or `ignore` if it does not"
            question = (
                f"{describe_persons(self.persons)}; set `person: {_choose(self.persons)}` in training.yaml "
                f"if it identifies them, or {otherwise}"
            )
            if UNLISTED in self.persons:
                question += "; or have the edge's owner list it in spec.columns, as `person` or under `deny`"
            questions.append(question)
        if self.times:
            questions.append(
                f"{describe_times(self.times)}; set `time: {_choose(self.times)}` in training.yaml to hold "
                f"out the latest rows, or `time: {NONE}` to hold out rows at random"
            )
        return questions


def describe_persons(names: Sequence[str]) -> str:
    return (
        f"more than {person_columns.MOST_REPEATED} values repeat in {sentences.listed(names)}, so several "
        "rows may belong to one person or object"
    )


def describe_times(names: Sequence[str]) -> str:
    return f"there are dates in {sentences.listed(names)}, so the rows may be readings over time"


def _choose(names: Sequence[str]) -> str:
    is_clear = len(names) == 1 and names[0] != UNLISTED
    return json.dumps(names[0], ensure_ascii=False) if is_clear else "COLUMN"


def find(table: reading.Table, settings: Settings) -> Questions:
    """Return what neither the settings, nor the owner, nor the names of the columns answer."""
    questions, columns = Questions(), select_undecided(table.columns, table.label, settings)
    if not knows_persons(table, settings):
        questions.persons = [
            table.spell(name)
            for name, column in columns.items()
            if name not in settings.numbers and person_columns.may_identify(table.spell(name), column)
        ]
        if table.unlisted_identifiers - {*settings.ignore, *settings.categories, *settings.numbers}:
            questions.persons.append(UNLISTED)
    if settings.is_time_open:
        questions.times = [table.spell(name) for name in list_times(columns)]
    return questions


def knows_persons(table: reading.Table, settings: Settings) -> bool:
    """Whether the training, the owner or a column such as patient_id has said who a person is."""
    if settings.person or settings.has_no_person or table.person or table.split_person:
        return True
    return any(map(person_columns.is_person_id, table.columns))


def select_undecided(
    columns: Mapping[str, cells.Column], label: str, settings: Settings
) -> dict[str, cells.Column]:
    return {name: columns[name] for name in list_undecided(columns, label, settings)}


def list_undecided(names: Collection[str], label: str, settings: Settings) -> list[str]:
    """Return the columns to which no setting has given a role."""
    decided = {label, settings.person, settings.time, *settings.ignore}
    return [name for name in names if name not in decided and not settings.has_categories(name)]


def list_times(columns: Mapping[str, cells.Column]) -> list[str]:
    """Return the columns by which the rows may be a series."""
    return [
        name
        for name, column in columns.items()
        if not is_birth(name) and not column.is_gap.all()
        if times.has_dates(column) or _NAME_OF_NUMBERS.fullmatch(name)
    ]


def is_birth(name: str) -> bool:
    return bool(_NAME_OF_BIRTH.search(name))
