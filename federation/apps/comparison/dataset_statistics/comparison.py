"""The document with the answers of all edges, and what follows from it. Pure.

    {"format": 1, "bins": {"age": [40, 60]}, "clusters": {
      "zurich": {"rows": 123, "columns": {"age": [[0, 2, 20], ...]}, "whole": ["age"]}}}

A group is [first cell, last cell, rows], see `federation.tables.disclosure.bins`. An edge that could not be
read has a `problem` instead. `files` is as `table_files.described` returns it; earlier releases lack it.
"""

from __future__ import annotations

import dataclasses
import itertools
import json
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from . import cells, grouping, stability

FORMAT: Final = 1
"""The version of the document. It changes with the cells, whose numbers are in the groups."""

RECORD: Final = "statistics"
"""The name of the answer in a message, and of the document among the arrays of the result."""


@dataclasses.dataclass(frozen=True)
class Answer:
    """What one edge has answered."""

    name: str
    rows: int
    columns: Mapping[str, Sequence[grouping.Group]] = dataclasses.field(default_factory=dict)
    whole: frozenset[str] = frozenset()
    problem: str = ""
    files: Sequence[Mapping[str, Any]] = ()


@dataclasses.dataclass(frozen=True)
class Pair:
    """Two edges, or one edge at two times."""

    one: str
    other: str
    difference: stability.Difference


def read_bins(text: str) -> dict[str, cells.Cells]:
    """Return the cells of the columns that a user has named, from JSON. Raises: ValueError."""
    document = json.loads(text)
    return {str(column).lower(): cells.named(bins) for column, bins in document.items()}


def respelled(columns: Collection[str], spellings: Collection[str]) -> list[str]:
    """Return the names of one table's columns as in `spellings`: grösse, from GRÖSSE, becomes größe.

    A table that has both, such as maße and masse, keeps two columns.
    """
    unused = {spelling.casefold(): spelling for spelling in spellings if spelling not in columns}
    return [name if name in spellings else unused.pop(name.casefold(), name) for name in columns]


def _spelled_alike(answers: Iterable[Answer], bins: Collection[str]) -> Iterator[Answer]:
    """Name each column as the first answer does. One that was counted in `bins` has its name from there."""
    spellings: dict[str, None] = {}
    for answer in answers:
        standard = [name for name in answer.columns if name not in bins]
        names = dict(zip(standard, respelled(standard, spellings), strict=True))
        spellings |= dict.fromkeys(names.values())
        yield dataclasses.replace(
            answer,
            columns={names.get(name, name): groups for name, groups in answer.columns.items()},
            whole=frozenset(names.get(name, name) for name in answer.whole),
        )


def read_answers(document: Mapping[str, Any]) -> list[Answer]:
    """Return the answers in a document. Raises: ValueError if it is not one that this release can read."""
    if document.get("format") != FORMAT:
        raise ValueError("this is no comparison, or one of another release")
    try:
        answers = [
            Answer(
                str(name),
                int(answer["rows"]),
                {
                    str(column): [(int(first), int(last), int(rows)) for first, last, rows in groups]
                    for column, groups in answer.get("columns", {}).items()
                },
                frozenset(map(str, answer.get("whole", ()))),
                str(answer.get("problem", "")),
                [dict(group) for group in answer.get("files", ())],
            )
            for name, answer in document["clusters"].items()
        ]
        return list(_spelled_alike(answers, document.get("bins") or ()))
    except (AttributeError, KeyError, TypeError) as error:
        raise ValueError("this document has another form than a comparison") from error


def not_compared(answers: Sequence[Answer], named: Collection[str]) -> dict[str, str]:
    """Return the columns whose values no comparison covers, with the reason. named: those with own bins."""
    counted = [answer for answer in answers if answer.columns]
    reasons = {}
    for name in dict.fromkeys(name for answer in counted for name in answer.columns):
        columns = [answer.columns[name] for answer in counted if name in answer.columns]
        if len(columns) == 1 < len(counted):
            reasons[name] = "only one cluster has the column"
        elif name not in named and all(map(_has_only_texts, columns)):
            reasons[name] = "texts, dates or units, of which only the gaps are compared; --bins names texts"
    return reasons


def _has_only_texts(groups: Sequence[grouping.Group]) -> bool:
    starts = [first for first, _, rows in groups if rows]
    return cells.OTHER in starts and max(starts) < cells.FIRST_BIN


def pairs(answers: Sequence[Answer]) -> list[Pair]:
    """Compare each two edges, those that differ most first."""
    return _ordered((left, right) for left, right in itertools.combinations(answers, 2))


def since(before: Mapping[str, Any], now: Mapping[str, Any]) -> list[Pair]:
    """Compare each edge with itself in an earlier document, by the columns that had the same bins."""
    old, new = before.get("bins") or {}, now.get("bins") or {}
    changed = {
        str(column).lower() for column in old.keys() | new.keys() if old.get(column) != new.get(column)
    }
    earlier = {answer.name: answer for answer in read_answers(before)}
    return _ordered(
        _spelled_alike((_without(earlier[answer.name], changed), answer), new)
        for answer in read_answers(now)
        if answer.name in earlier
    )


def _without(answer: Answer, columns: Collection[str]) -> Answer:
    remaining = {name: groups for name, groups in answer.columns.items() if name not in columns}
    return dataclasses.replace(answer, columns=remaining)


def _ordered(compared: Iterable[Iterable[Answer]]) -> list[Pair]:
    differences = [
        Pair(left.name, right.name, difference)
        for left, right in compared
        if (difference := stability.difference(left.columns, right.columns)) is not None
    ]
    order = list(stability.Verdict)
    return sorted(
        differences, key=lambda pair: (-order.index(pair.difference.verdict), -pair.difference.index)
    )
