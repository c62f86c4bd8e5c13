"""Finds edges whose tables have the same columns in different orders. Pure.

Hanse's templates read columns by name. An app that reads them by position would average the weights of
different columns, although each column's histogram looks alike at all edges.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from federation.api import sentences


def find_moved(first: Sequence[str], second: Sequence[str]) -> list[str]:
    """Return the columns that two tables share but have in different places, in the first one's order."""
    shared = {*first} & {*second}
    pairs = zip(filter(shared.__contains__, first), filter(shared.__contains__, second), strict=True)
    return [name for name, other_name in pairs if name != other_name]


def describe(columns_by_cluster: Mapping[str, Sequence[str]]) -> list[str]:
    """Return a line for each order that differs from an earlier one, and the advice; none if all agree."""
    clusters_by_order: dict[tuple[str, ...], list[str]] = {}
    for cluster, columns in columns_by_cluster.items():
        clusters_by_order.setdefault(tuple(columns), []).append(cluster)
    orders = sorted(clusters_by_order, key=lambda order: -len(clusters_by_order[order]))
    lines = []
    for place, order in enumerate(orders):
        usual = next((earlier for earlier in orders[:place] if find_moved(order, earlier)), None)
        if usual is not None:
            ours, theirs = (sentences.listed(clusters_by_order[key], 4) for key in (order, usual))
            lines.append(
                f"{sentences.listed(find_moved(order, usual))} at {ours}, but "
                f"{sentences.listed(find_moved(usual, order))} at {theirs}"
            )
    if not lines:
        return []
    return [
        *lines,
        "An app that reads columns by position would mix them up. Read them by name, as Hanse's templates "
        "do, or export them in one order.",
    ]
