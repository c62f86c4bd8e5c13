"""What one site adds to Table 1 and to the survival curves."""

import numpy as np

BINS = 200
MAXIMUM_TIMES = 50


def bounds(mean, spread):
    """Return the bounds of a histogram. Its bins are finest near the mean."""
    return mean + spread * np.sinh(np.linspace(-4, 4, BINS + 1)) / 4


def groups_of(site, levels):
    """Return each row's group. The last is for a gap and for any other value. Raises: Refusal."""
    if site.group:
        site.common_groups()  # the hub may have skipped that step
    places = site.table[site.group].indices_in(levels) if site.group else np.full(len(site.table), -1)
    return np.where(places < 0, len(levels), places)


def table_one(site, column, levels, scale, groups, group_count):
    """Return counts and moments of a column: one row for all patients, and one for each group.

    levels: None for numbers, whose bins follow from `scale`.
    The counts are those of the levels or bins, of other values and of gaps, and 1 for a withheld row.
    Unless its owner demands masks, a site withholds counts of too few persons.
    """
    cells, size = site.table[column], BINS if levels is None else len(levels)
    if levels is None:
        values = np.nan_to_num(cells.numbers - scale[0])
        places = np.where(np.isnan(cells.numbers), -1, np.searchsorted(bounds(*scale)[1:-1], cells.numbers))
    else:
        values, places = np.zeros(len(cells)), cells.indices_in(levels)
    places = np.where(cells.is_gap, size + 1, np.where(places < 0, size, places))
    counts, moments = np.zeros((group_count + 2, size + 3), int), np.zeros((group_count + 2, 2))
    for place, rows in enumerate([groups >= 0, *(groups == group for group in range(group_count + 1))]):
        counts[place, :-1] = np.bincount(places[rows], minlength=size + 2)
        moments[place] = values[rows].sum(), values[rows] @ values[rows]
        persons = site.count_persons(places[rows], rows, size + 2)[:-1]
        if levels is None and not site.is_masked:
            counts[place, :size] = _merged(counts[place, :size], persons[:size], site.least)
            # A mean shows how many differ from all others, as with a rare 1 among zeros.
            filled = rows & ~np.isnan(cells.numbers)
            persons = site.count_persons(1 * (values[filled] != _middle(values[filled])), filled, 2)
            persons = np.array([persons.sum(), persons[1]])
        counts[place, -1] = site.is_small(persons) and not site.is_masked
    is_withheld = counts[:, -1] > 0
    is_withheld[1:] = is_withheld.any()  # the other groups would give a withheld one away
    counts[is_withheld], moments[is_withheld] = 0, 0
    counts[:, -1] = is_withheld
    return counts, moments


def _middle(values):
    return np.partition(values, len(values) // 2)[len(values) // 2] if len(values) else 0


def _merged(counts, persons, least):
    """Join neighbouring bins until each has enough persons. Their rows count in their middle."""
    ends, waiting = [0], 0
    for place, count in enumerate(persons, start=1):
        if (waiting := waiting + count) >= least and persons[place:].sum() >= least:
            ends, waiting = [*ends, place], 0
    merged = np.zeros_like(counts)
    for start, end in zip(ends, [*ends[1:], len(counts)], strict=True):
        if rows := counts[start:end].sum():
            merged[round(np.average(np.arange(start, end), weights=counts[start:end]))] = rows
    return merged


def survival(site, rows, times, groups, group_count):
    """Return groups x (events, censored) x intervals, and whether a group is too small for that.

    An interval ends with its time of the grid. The last one is beyond the grid.
    """
    counts, groups = np.zeros((group_count + 1, 2, len(times) + 1), int), groups[site.included]
    if len(times) > MAXIMUM_TIMES or site.is_small(
        site.count_persons(groups, site.included, group_count + 1)[:-1]
    ):
        return {"withheld": [1]}
    np.add.at(counts, (groups, 1 - rows.outcome.astype(int), np.searchsorted(times, rows.time)), 1)
    return {"survival": counts[:-1] if group_count else counts}
