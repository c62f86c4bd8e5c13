"""What `hanse new --partition` checks and says about a table's column of times. Pure."""

from __future__ import annotations

import contextlib
import math
import re
import shlex
from collections.abc import Mapping
from typing import Final

import numpy as np

from federation.analytics.disclosure import limits
from federation.analytics.reader import cells, dates_and_units, times
from federation.analytics.settings import Settings
from federation.analytics.training import splits
from federation.api import sentences
from hanse.apps.partitions import schemes
from hanse.common.session.errors import SimulationError

_SAMPLED_TEXTS: Final = 100
_NAME_OF_NUMBERS: Final = re.compile(r"(.*[\W_])?(time[\W_]?stamp|date[\W_]?time|unix[\W_]?time)([\W_].*)?")
"""Of a column whose numbers are probably times. `time` alone is as often a duration."""
_NAME_OF_BIRTH: Final = re.compile(
    r"birth|geburt|naissance|nacimiento|nascita|geboorte|(?<![a-z])(dob|born|geb|geboren|bday)(?![a-z])"
)
_LEAST_LATER_ROWS: Final = limits.MINIMUM_PERSONS


def choose(columns: Mapping[str, cells.Column], owners: schemes.Indices) -> str:
    """Return the one column of dates by which each edge can hold out its latest rows; otherwise "".

    owners: the index of each row's edge.
    """
    ranks = {}
    for name, column in columns.items():
        if (column.codes == cells.NO_TEXT).any() or _NAME_OF_BIRTH.search(name):
            continue
        with contextlib.suppress(times.NoOrder):
            order = times.order([column]) if _has_times(name, column) else None
            if order and order.has_dates and (order.ranks != times.NO_TIME).all():
                ranks[name] = order.ranks
    if len(ranks) != 1:
        return ""
    ((name, all_ranks),) = ranks.items()
    by_edge = np.split(all_ranks[np.argsort(owners)], np.cumsum(np.bincount(owners))[:-1])
    return name if all(map(_has_later_rows, by_edge)) else ""


def _has_later_rows(ranks: cells.Indices) -> bool:
    """Whether the cut-off holds out enough rows, and leaves at least half of them to train on."""
    if ranks.min() == ranks.max():
        return False
    later_rows = int((ranks >= splits.find_cut_off(ranks, Settings.validation_fraction)).sum())
    return _LEAST_LATER_ROWS <= later_rows <= len(ranks) / 2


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


def suggest(columns: Mapping[str, cells.Column], *, for_template: bool) -> list[str]:
    """Return a note if some columns have times. Only the user knows whether they make the rows a series."""
    names = [
        name
        for name, column in columns.items()
        if _has_times(name, column) and not _NAME_OF_BIRTH.search(name)
    ]
    if not names:
        return []
    subject = f"columns {sentences.listed(names, 3)} have" if names[1:] else f"column {names[0]} has"
    option = "--time COLUMN" if names[1:] else f"--time {shlex.quote(names[0])}"
    effect = "hold out the latest rows instead of random ones" if for_template else "keep them in order"
    return [f"{subject} times; if the rows are readings over time, add {option} to {effect}"]


def _has_times(name: str, column: cells.Column) -> bool:
    if 2 * (~np.isnan(column.numbers)).sum() > len(column):
        return bool(_NAME_OF_NUMBERS.fullmatch(name))
    texts = column.texts[:_SAMPLED_TEXTS]
    dates = sum(
        dates_and_units.may_be_date(text) or not math.isnan(times.read_clock_days(text)) for text in texts
    )
    return 2 * dates > len(texts) or bool(texts and _NAME_OF_NUMBERS.fullmatch(name))
