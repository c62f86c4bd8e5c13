"""Puts one site's rows into the cells of Table 1 and of the survival curves."""

from collections.abc import Sequence

import numpy as np

from federation.tables.cells import Floats, Indices
from federation.tables.disclosure import studies

from . import families
from .site import Site

BINS = 200

Scale = Sequence[float]
"""Mean and spread."""
Column = tuple[Sequence[str] | None, Scale]
"""The levels, or None for numbers, and the scale."""


def bounds(mean: float, spread: float) -> Floats:
    """Return the bounds of a histogram. Its bins are finest near the mean."""
    return mean + spread * np.sinh(np.linspace(-4, 4, BINS + 1)) / 4


def groups_of(site: Site, levels: Sequence[str]) -> Indices:
    """Return each row's group. The last is for a gap and for any other value. Raises: Refusal."""
    if site.group:
        site.check.list_groups(site.group, site.formula.outcome.label)  # the hub may have skipped that step
    places = site.table[site.group].indices_in(levels) if site.group else np.full(len(site.table), -1)
    return np.where(places < 0, len(levels), places)


def table_one(
    site: Site, name: str, column: Column, groups: Indices, group_count: int
) -> tuple[Indices, Floats]:
    """Return counts and moments of a column: one row for all patients, and one for each group.

    The counts are those of the levels or bins, of other values and of gaps, and 1 for a withheld row.
    """
    cells, (levels, scale) = site.table[name], column
    if levels is None:
        places = np.where(np.isnan(cells.numbers), -1, np.searchsorted(bounds(*scale)[1:-1], cells.numbers))
    else:
        places = cells.indices_in(levels)
    size, centre = (BINS, scale[0]) if levels is None else (len(levels), None)
    places = np.where(cells.is_gap, size + 1, np.where(places < 0, size, places))
    return site.check.count_table_one(name, places, size, centre, groups, group_count)


def survival(
    site: Site, rows: families.Rows, times: Sequence[float], groups: Indices, group_count: int
) -> Indices | None:
    """Return groups x (events, censored) x intervals; None if the site withholds its curves.

    An interval ends with its time of the grid. The last one is beyond the grid.
    """
    if rows.time is None or len(times) > studies.MAXIMUM_TIMES:
        return None
    intervals, events = np.searchsorted(times, rows.time), rows.outcome > 0
    return site.check.count_survival(
        intervals, len(times) + 1, events, groups[site.included], group_count or 1
    )
