"""The form in which an edge's counts arrive."""

from __future__ import annotations

from typing import Final

MINIMUM_ROWS: Final = 10
"""The fewest persons that a published count covers, as in NVFlare's statistics. An owner can demand more."""

Group = tuple[int, int, int]
"""The first cell, the last cell, and the number of rows in all of them together."""
