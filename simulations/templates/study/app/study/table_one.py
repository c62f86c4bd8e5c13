"""Turns the sites' sums into the rows of Table 1. The hub's check of the results chooses the hidden cells."""

from collections.abc import Iterator, Sequence

import numpy as np

from federation.tables.cells import Flags, Floats, Indices
from federation.tables.disclosure import outputs

from . import descriptions
from .numerals import format_number

HIDDEN = "hidden"


def to_rows(
    names: Sequence[str],
    columns: Sequence[descriptions.Column],
    sums: Sequence[tuple[Indices, Floats]],
    are_whole: Sequence[bool],
    group_count: int,
) -> Iterator[list[str]]:
    """Yield the rows below the head. sums: for each column, those of `descriptions.table_one`."""
    by_group = next((counts[1:, :-1].sum(axis=1) for counts, _ in sums if not counts[:, -1].any()), None)
    total = next((counts[0, :-1].sum() for counts, _ in sums if not counts[0, -1]), None)
    sizes = by_group if by_group is not None else np.array([total or 0])
    hidden_sizes = outputs.find_hidden_sizes(sizes)
    cells = [
        HIDDEN if is_hidden or not size else f"{size:,}"
        for size, is_hidden in zip([sizes.sum(), *sizes], hidden_sizes, strict=False)
    ]
    yield _fill(["rows", *cells], group_count)
    for name, (levels, scale), (counts, moments), is_whole in zip(
        names, columns, sums, are_whole, strict=True
    ):
        labels = ["mean (SD)", "median (quartiles)"] if levels is None else [*levels, "other"]
        # Levels or bins x groups. If a site withholds its groups, all rows count as one group.
        table = (counts[:1] if counts[1:, -1].any() else counts[1:])[:, :-1].T
        if counts[0, -1]:
            printed = []
        elif levels is None:
            printed = _format_numbers(
                table, moments, scale, hidden_sizes[: table.shape[1]], is_whole=is_whole
            )
        else:
            printed = _format_levels(table, hidden_sizes[: table.shape[1]])
        is_listed = [True] * (len(labels) - 1) + [levels is None or table[-2].any(), table[-1].any()]
        for place, label in enumerate([*labels, "gaps"]):
            if is_listed[place]:
                yield _fill([f"{name}: {label}", *(column[place] for column in printed)], group_count)


def _fill(row: list[str], group_count: int) -> list[str]:
    return row + [HIDDEN] * (group_count + 2 - len(row))


def _with_total(table: Indices) -> Indices:
    """Return the printed columns: all rows, and each group without the rest."""
    return np.column_stack([table.sum(axis=1), table[:, :-1]]).T


def _format_levels(table: Indices, hidden_sizes: Flags) -> list[list[str]]:
    is_sensitive = outputs.is_small(table)
    is_sensitive[-1] = False  # a gap is no value of a person
    printed, is_hidden = [], outputs.find_hidden(table, is_sensitive, hidden_sizes).T
    for counts, hidden, hides_size in zip(_with_total(table), is_hidden, hidden_sizes, strict=True):
        cells = [f"{count:,}" for count in counts]
        if not (hidden[-1] or hides_size):  # else a percentage would show the number of filled rows
            cells[:-1] = [
                f"{count:,} ({100 * count / counts[:-1].sum():.1f} %)" if count else "0"
                for count in counts[:-1]
            ]
        printed.append(np.where(hidden, HIDDEN, cells).tolist())
    return printed


def _format_numbers(
    table: Indices, moments: Floats, scale: descriptions.Scale, hidden_sizes: Flags, *, is_whole: bool
) -> list[list[str]]:
    filled = table[:-2].sum(axis=0)
    # A mean also shows how many differ from all others, as with a rare 2 among ones.
    is_sensitive = outputs.is_small(filled) | outputs.is_small(filled - table[:-2].max(axis=0))
    is_hidden = outputs.find_hidden(filled[None], is_sensitive[None], None)[0]
    is_hidden |= outputs.is_small(filled.sum() - table[:-2].sum(axis=1).max())
    printed = []
    for place, (*bins, _, gaps) in enumerate(_with_total(table)):
        rows, (total, squares) = sum(bins), moments[place]
        cells = [HIDDEN if rows else "–"] * 2
        if rows and not is_hidden[place]:
            spread = np.sqrt(max(squares - total**2 / rows, 0) / (rows - 1))
            shares = np.array([0.5, 0.25, 0.75]) * rows
            quartiles = np.interp(shares, np.append(0, np.cumsum(bins)), descriptions.bounds(*scale))
            median, low, high = (
                format_number(round(own), 0) if is_whole else format_number(own, 3) for own in quartiles
            )
            cells = [
                f"{format_number(scale[0] + total / rows)} ({format_number(spread)})",
                f"{median} ({low} to {high})",
            ]
        printed.append([*cells, HIDDEN if hidden_sizes[place] else f"{gaps:,}"])
    return printed
