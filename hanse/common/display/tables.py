"""Prints tables like kubectl: upper-case headings and aligned columns, without lines, so that they can be
piped.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from hanse.common.display import escapes

GAP = "   "
Row = Mapping[str, object]
"""Cells by their heading."""


def table(heads: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Return lines with aligned columns. An empty cell becomes a dash."""
    lines = [tuple(heads), *(tuple(plain(cell) or "-" for cell in row) for row in rows)]
    widths = [max(len(row[column]) for row in lines) for column in range(len(heads))]
    return "\n".join(
        GAP.join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip() for row in lines
    )


def of_rows(rows: Sequence[Row], hidden: Collection[str] = ()) -> str:
    """Return a table of at least one row, without the hidden columns."""
    heads = [head for head in rows[0] if head not in hidden]
    return table(heads, [["" if row[head] is None else str(row[head]) for head in heads] for row in rows])


def plain(text: str) -> str:
    """Return one line with escapes for control and invisible characters. Hubs, edges and apps write some
    of the text, and two names that differ must look different.
    """
    return escapes.visible(text.replace("\n", " ").replace("\t", " ")).strip()
