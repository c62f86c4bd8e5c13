"""Rows that a notebook shows as a table, with or without pandas."""

from __future__ import annotations

import html
import importlib
from typing import Any

from hanse.common.display import tables
from hanse.common.session import errors, suggestions
from hanse.results import model_cards

_SHOWN_ROWS = 30
_SHOWN_COLUMNS = 20


class Table(list[dict[str, Any]]):
    """A list with a dictionary for each row. pandas, Polars and Arrow accept it as it is."""

    @property
    def columns(self) -> list[str]:
        """The names in all rows."""
        return list(dict.fromkeys(name for row in self for name in row))

    def to_pandas(self) -> Any:
        """Return a pandas.DataFrame. Raises: Error if pandas is not installed."""
        try:
            pandas = importlib.import_module("pandas")
        except ModuleNotFoundError:
            raise errors.Refused(
                suggestions.sentence("a data frame needs pandas; run `pip install pandas`")
            ) from None
        return pandas.DataFrame(list(self))

    def __repr__(self) -> str:
        heads, *rows = self._cells()
        return f"{tables.table(heads, rows)}\n{self._size()}".lstrip()

    def _repr_html_(self) -> str:
        lines = (
            "".join(f"<{tag}>{html.escape(cell)}</{tag}>" for cell in row)
            for number, row in enumerate(self._cells())
            for tag in ["td" if number else "th"]
        )
        rows = "".join(f"<tr>{line}</tr>" for line in lines)
        return f'<table class="tex2jax_ignore mathjax_ignore">{rows}</table><p>{self._size()}</p>'

    def _cells(self) -> list[list[str]]:
        """Return the headings, and the first and last rows."""
        heads, half = self.columns[:_SHOWN_COLUMNS], _SHOWN_ROWS // 2
        rows = self if len(self) <= _SHOWN_ROWS else [*self[:half], dict.fromkeys(heads, "…"), *self[-half:]]
        cells = [[model_cards.shown(row.get(head))[:80] for head in heads] for row in rows]
        return [list(map(tables.plain, heads)), *cells]

    def _size(self) -> str:
        return f"rows: {len(self):,}, columns: {len(self.columns):,}"
