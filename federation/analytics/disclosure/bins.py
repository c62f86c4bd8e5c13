"""Joins the neighbouring bins of a histogram until each has enough persons. Pure."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Mapping, Sequence

Group = tuple[int, int, int]
"""The first bin, the last bin, and the number of rows in all of them together."""


def join(members: Mapping[int, Collection[Hashable]], minimum: int) -> list[tuple[int, int]]:
    """Return the first and the last bin of each run, from left to right. The rest joins the last run.

    members: the persons of each filled bin. `minimum` of them are enough.
    There is no run if all bins together have too few persons.
    """
    runs: list[tuple[int, int]] = []
    first, waiting = 0, set[Hashable]()
    for place in sorted(members):
        first = first if waiting else place
        waiting.update(members[place])
        if len(waiting) >= minimum:
            runs.append((first, place))
            waiting = set()
    if runs and waiting:
        runs[-1] = (runs[-1][0], max(members))
    return runs


def cover(
    counts: Sequence[int],
    minimum: int,
    *,
    apart: int = 0,
    members: Mapping[int, Collection[Hashable]] | None = None,
) -> list[Group]:
    """Return all bins in groups of neighbours, each with its number of rows.

    apart: how many of the first bins are outside of the order, such as `missing`. They stay alone if empty.
    members: as for `join`; None if each row is a person.

    Invariant: a group has no rows or at least `minimum` persons, unless the column has fewer altogether.
    Invariant: no count from 1 to minimum - 1 follows from the result, even for a reader who knows the rule.
    Invariant: the bin of a lowest or highest value is only visible if it has at least `minimum` persons
    itself.
    """
    if members is None:
        filled = {place: rows for place, rows in enumerate(counts) if rows}
        members = {place: [(place, row) for row in range(min(filled[place], minimum))] for place in filled}
    runs = join(members, minimum)
    if members and not runs:
        runs = [(min(members), max(members))]
    following = next((place for place in range(apart) if counts[place]), apart)  # the first bin in no group
    empty = [(place, place, 0) for place in range(following)]

    # Empty bins join a neighbour with several bins, whose ends would otherwise show single values.
    groups: list[Group] = []
    for first, last in runs:
        if first > following:
            if _ends_with_several_bins(groups):
                _extend_last(groups, first - 1)
            elif first < last:
                first = following
            else:
                groups.append((following, first - 1, 0))
        groups.append((first, last, sum(counts[first : last + 1])))
        following = last + 1
    if following < len(counts):
        if _ends_with_several_bins(groups):
            _extend_last(groups, len(counts) - 1)
        else:
            groups.append((following, len(counts) - 1, 0))
    return empty + groups


def _ends_with_several_bins(groups: Sequence[Group]) -> bool:
    if not groups:
        return False
    first, last, _ = groups[-1]
    return first < last


def _extend_last(groups: list[Group], last: int) -> None:
    first, _, rows = groups[-1]
    groups[-1] = (first, last, rows)
