"""What `hanse new --partition` checks and says about a table's column of times. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Mapping

import numpy as np

from federation.analytics.reader import cells, times
from federation.analytics.training import questions
from federation.api import sentences
from hanse.apps.partitions import schemes
from hanse.common.session.errors import SimulationError


def check_roles(time: str, *, label: str, person: str, by: str) -> None:
    """Raise SimulationError if the column of --time has another role too."""
    for option, column in (("--label", label), ("--person", person), ("--by", by)):
        if time and time == column:
            raise SimulationError(
                f'--time and {option} both refer to "{time}"; choose another column for one'
            )


def describe(
    name: str, column: cells.Column, owners: schemes.Indices, *, for_template: bool, has_whole_series: bool
) -> list[str]:
    """Return notes about the column of --time.

    Args:
        owners: The index of each row's edge.
        has_whole_series: Whether a column has divided the rows, and not chance.

    Raises:
        SimulationError: The column cannot be ordered.
    """
    try:
        order = times.order([column])
    except times.NoOrder as error:
        raise SimulationError(f"--time {name}: {error}") from None
    has_time = order.ranks != times.NO_TIME
    if not has_time.any():
        raise SimulationError(f"--time {name}: {times.NO_TIMES}")
    notes = [f"column {name}: {guess}" for guess in sorted(order.guesses)]
    if not order.has_dates:
        notes.append(f"column {name} has numbers, so a larger number counts as a later time")
    if missing := int((~has_time).sum()):
        effect = "are not used" if for_template else "stay in their place"
        notes.append(f"{missing:,} of the rows have no time in {name}, and {effect}")
    if for_template:
        return [*notes, f"each edge holds out its latest rows, by {name}"]
    notes.append("the rows of each part keep the order that they have in the table")
    if not _is_ascending(order.ranks[has_time], owners[has_time]):
        notes.append(f"that order is not ascending in {name}, so sort the table unless the app does")
    if not has_whole_series:
        notes.append(
            "each edge gets a random choice of rows, so its series has holes; --by COLUMN avoids that"
        )
    return notes


def _is_ascending(ranks: cells.Indices, owners: schemes.Indices) -> bool:
    by_edge = np.argsort(owners, kind="stable")
    return bool(((np.diff(ranks[by_edge]) >= 0) | (np.diff(owners[by_edge]) > 0)).all())


def suggest(columns: Mapping[str, cells.Column]) -> list[str]:
    """Return a note for an own app if some columns have times, because its rows are shuffled."""
    names = questions.list_times(columns)
    if not names:
        return []
    subject = f"columns {sentences.listed(names, 3)} have" if names[1:] else f"column {names[0]} has"
    option = "--time COLUMN" if names[1:] else f"--time {shlex.quote(names[0])}"
    return [f"{subject} times; if the rows are readings over time, add {option} to keep them in order"]
