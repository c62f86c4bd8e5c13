"""What the division of a text table and that of a Parquet file have in common."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

from edge_agent.parts import persons
from federation.analytics.reader import notation

RENUMBERED = "each part renumbers its rows"
"""A row's number depends on the persons above it."""


@dataclasses.dataclass(frozen=True, slots=True)
class AssignedTable:
    """A table whose rows are assigned.

    title: the file's path within the volume.
    row_parts: the part of each row; None for a row of totals.
    notes: what the division assumes, leaves out or changes, for the owner.
    write: writes the header and the rows of each of these parts. Raises: persons.NotDivisible, OSError.
    cells: reads the rows again, one for each of `row_parts`; an unreadable one is empty. Raises: the same.
    has_row_numbers: the first of `columns` numbers the rows.
    """

    title: str
    columns: tuple[str, ...]
    row_parts: Sequence[int | None]
    notes: Sequence[str]
    write: Callable[[Mapping[int, Path]], None]
    cells: Callable[[], Iterator[Sequence[str]]]
    has_row_numbers: bool = False


def key_position(title: str, columns: Sequence[str], record_key: str) -> int:
    """Return the place of the column that names the persons. Raises: persons.NotDivisible."""
    names, name = list(map(folded, columns)), folded(record_key)
    if name not in names:
        raise no_key_column(title, record_key)
    # The reader of Parquet files adds its place to a repeated name.
    if names.count(name) > 1 or any(
        column == f"{name} ({place})" for place, column in enumerate(names, start=1)
    ):
        raise persons.NotDivisible(f"{title} has two columns {record_key}; rename one")
    return names.index(name)


def no_key_column(title: str, record_key: str) -> persons.NotDivisible:
    return persons.NotDivisible(
        f"{title} has no column {record_key}; correct spec.privacy.recordKey, or list the file in "
        "spec.privacy.sharedFiles if it is about no person"
    )


def person_of(key: str, place: str, identify: Callable[[str], str]) -> str:
    """Return the canonical key of a row. Raises: persons.NotDivisible with the place."""
    try:
        return identify(key)
    except persons.NotDivisible as error:
        raise persons.NotDivisible(f"{place}: {error}") from None


def folded(name: str) -> str:
    return notation.name(name).casefold()
