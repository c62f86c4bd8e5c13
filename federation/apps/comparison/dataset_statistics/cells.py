"""Says in which cell of a column a value is counted. Pure.

The cells of every column begin with `other`, for values that belong to no bin, and `missing`. The bins
are the same everywhere and depend on no data: a user names them, or numbers get `STANDARD_EDGES`.
"""

from __future__ import annotations

import bisect
import dataclasses
import functools
import itertools
import math
import unicodedata
from collections.abc import Sequence
from typing import Final

# Hubs of all releases have the reader at this path.
from federation.apps.comparison.dataset_statistics import notation

OTHER: Final = 0
MISSING: Final = 1
FIRST_BIN: Final = 2

_STEPS: Final = (1.0, 1.2, 1.4, 1.6, 1.8, 2.0, 2.5, 3.0, 3.5, 4.0, 4.5, 5.0, 6.0, 7.0, 8.0, 9.0)
_POSITIVE: Final = tuple(float(f"{step}e{power}") for power in range(-3, 9) for step in _STEPS)
STANDARD_EDGES: Final = (*(-edge for edge in reversed(_POSITIVE)), 0.0, *_POSITIVE)
"""Round numbers from -900 million to 900 million: 20, 25, 30, … and 100, 120, 140, …"""

MAXIMUM_BINS: Final = 500


@dataclasses.dataclass(frozen=True)
class Cells:
    """The cells of one column. Either `edges` or `values` has entries.

    edges: ascending. A bin has the values from one edge to below the next; the first and the last bin are
    open. values: texts in lower case, one for each cell.
    """

    edges: tuple[float, ...] = ()
    values: tuple[str, ...] = ()

    @property
    def number(self) -> int:
        """The number of cells, with `other` and `missing`."""
        return FIRST_BIN + (len(self.values) or len(self.edges) + 1)

    def of(self, text: str) -> int:
        """Return the cell of a value as it is written in a file."""
        plain = _plain(text)
        if plain in notation.NOT_MEASURED:
            return MISSING
        if self.values:
            return self._places.get(plain, OTHER)
        value = notation.number(text)
        return OTHER if value is None else self.of_number(value)

    def of_number(self, value: float) -> int:
        return FIRST_BIN + bisect.bisect_right(self.edges, value)

    @functools.cached_property
    def _places(self) -> dict[str, int]:
        return {value: FIRST_BIN + place for place, value in enumerate(self.values)}

    def name(self, first: int, last: int, *, integers: bool = False) -> str:
        """Return the words for neighbouring cells, such as `missing or below 30`; empty if no value fits.

        integers: the column has whole numbers only.
        """
        parts = [name for cell, name in ((OTHER, "other"), (MISSING, "missing")) if first <= cell <= last]
        start, end = max(first, FIRST_BIN) - FIRST_BIN, last - FIRST_BIN
        if start <= end and self.values:
            parts += self.values[start : end + 1]
        elif start <= end:
            parts.append(self._range(start, end, integers))
        return " or ".join(part for part in parts if part)

    def _range(self, start: int, end: int, integers: bool) -> str:
        low = None if start == 0 else self.edges[start - 1]
        high = None if end == len(self.edges) else self.edges[end]
        if integers:  # 1 to 1.2 is 1, and 20 to 25 is 20 to 24
            low = None if low is None else math.ceil(low)
            high = None if high is None else math.ceil(high)
        if low is None or high is None:
            return "any number" if low is high else f"below {high:g}" if low is None else f"{low:g} or more"
        if not integers:
            return f"{low:g} to {high:g}"
        if low == high:
            return ""
        return f"{low:g}" if low == high - 1 else f"{low:g} to {high - 1:g}"


STANDARD: Final = Cells(edges=STANDARD_EDGES)


def named(bins: Sequence[object]) -> Cells:
    """Return the cells that a user has named: numbers are edges, texts are values. Raises: ValueError."""
    if not 1 <= len(bins) <= MAXIMUM_BINS:
        raise ValueError(f"want 1 to {MAXIMUM_BINS} edges or values")
    if all(isinstance(boundary, str) for boundary in bins):
        values = tuple(_plain(str(value)) for value in bins)
        if len(set(values)) < len(values) or notation.NOT_MEASURED & set(values):
            raise ValueError("a value is there twice, or means that nothing was measured")
        return Cells(values=values)
    edges = tuple(
        float(boundary) for boundary in bins if isinstance(boundary, int | float) and math.isfinite(boundary)
    )
    if len(edges) < len(bins) or any(low >= high for low, high in itertools.pairwise(edges)):
        raise ValueError("want ascending numbers, or texts")
    return Cells(edges=edges)


def _plain(text: str) -> str:
    return unicodedata.normalize("NFC", text).strip().lower()
