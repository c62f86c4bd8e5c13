"""A table template's warnings about the cells and rows that an edge withholds, and their brief form."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from federation.api import sentences

DROPPED_ROWS: Final = (
    "the rows of a few persons are left out, because their inputs set them apart from all others."
)
HIDDEN_CELLS: Final = (
    "count as missing, as the usual value or as a mean, because they would show too few persons, or because "
    "the owner keeps the column."
)
HIDDEN_COLUMNS: Final = (
    "count as missing, because too few persons have a value or share a category, or because the owner keeps "
    "the column."
)
AVERAGED_LABELS: Final = (
    "some training labels are replaced with their mean, because a sum would otherwise show too few persons."
)
_BRIEF_FORMS: Final = {
    f"all cells of .+ {re.escape(HIDDEN_COLUMNS)}": "a whole column counts as missing",
    f"some cells of .+ {re.escape(HIDDEN_CELLS)}": "some cells are replaced",
    re.escape(AVERAGED_LABELS): "some labels are averaged",
    re.escape(DROPPED_ROWS): "a few rows are left out",
}


def merge_warnings(warnings: Sequence[str]) -> list[str]:
    """Return the warnings with one sentence for all that say which cells and rows an edge has withheld."""
    changes, merged = [], []
    for pattern, brief_form in _BRIEF_FORMS.items():
        matches = [match for warning in warnings if (match := re.fullmatch(rf"At (\S+), {pattern}", warning))]
        if matches:
            changes.append(f"{brief_form} at {sentences.listed([match[1] for match in matches], 4)}")
            merged += [match[0] for match in matches]
    if len(merged) < 2:
        return list(warnings)
    unmerged = [warning for warning in warnings if warning not in merged]
    return [*unmerged, f"To protect persons, {', and '.join(changes)}. The report has the details."]
