"""Finds a number that stands for a missing value, such as -999, and words the refusal. Pure.

A code is one of a column's most extreme values, is not zero, is shared by enough persons, and lies far from
the other values. How far it must lie depends on how much else speaks for it; see `_is_far`.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from typing import Final

import numpy as np

from federation.analytics import settings as table_settings
from federation.analytics.disclosure.persons import Persons
from federation.analytics.reader import cells
from federation.api import sentences

_USUAL_CODE: Final = re.compile(r"-?9+(\.9+)?|-?9+[678]|-?77+|-?88+|-1")
_MOST_NEIGHBORS: Final = 3
"""Surveys have several codes side by side, such as 997, 998 and 999."""
_MOST_CODES: Final = 2 * _MOST_NEIGHBORS
_MOST_LEVELS: Final = 10
"""So few different values are doses or grades, between which any distance is normal."""
_FAR_SPREADS: Final = 3
_FAR_STEPS: Final = 10
_FAR_EXTENTS: Final = 2
"""Doses that double, a capped value, and the one large city among small ones all lie nearer."""


def find(numbers: cells.Floats, persons: Persons) -> float | None:
    """Return a column's code; None if it has none. numbers: for each row of `persons`, NaN for a gap."""
    values, rows = np.unique(numbers[~np.isnan(numbers)], return_counts=True)
    for ordered, counts in ((values, rows), (values[::-1], rows[::-1])):
        for size in range(1, min(_MOST_NEIGHBORS, len(ordered) - 2) + 1):
            place = int(counts[:size].argmax())
            code = float(ordered[place])
            if code == 0 or counts[place] < max(persons.minimum, 2):
                continue
            # The other end may have a code too, which would hide this one.
            end = -1 if len(ordered) - size > _MOST_LEVELS else None
            is_far = _is_far(ordered[:size], code, ordered[size:end], counts[size:end])
            if is_far and persons[numbers == code].are_enough:
                return code
    return None


def find_all(numbers: cells.Floats, persons: Persons) -> list[float]:
    """Return each code that `find` would report once the earlier ones are listed in `gaps`."""
    codes: list[float] = []
    while len(codes) < _MOST_CODES and (code := find(numbers, persons)) is not None:
        codes.append(code)
        numbers = np.where(numbers == code, np.nan, numbers)
    return codes


def _is_far(group: cells.Floats, code: float, others: cells.Floats, counts: cells.Indices) -> bool:
    """Whether a value lies too far from the others to be a measurement.

    Args:
        group: The code with its neighbors. The last one is nearest to the others.
        others: The other different values, the nearest first.
        counts: How many rows have each of them.
    """
    nearest = group[-1]
    distance, extent = abs(others[0] - nearest), abs(others[-1] - others[0])
    is_usual = bool(_USUAL_CODE.fullmatch(cells.category(code)))
    if len(others) < _MOST_LEVELS:  # 99 beside the grades 1 to 5, but not 9 beside 0 and 4
        return is_usual and distance > _FAR_SPREADS * extent
    spread = np.sqrt(np.average(np.square(others - np.average(others, weights=counts)), weights=counts))
    if nearest < 0 <= others.min() and (is_usual or code.is_integer()):  # as -200 beside concentrations
        return bool(distance > max(spread / 2, _FAR_STEPS * np.median(np.abs(np.diff(others)))))
    if is_usual:
        return bool(distance > _FAR_SPREADS * spread)
    if len(group) > 1:  # unusual values side by side are a series of their own, such as hospitals' numbers
        return False
    # A long tail makes far values likely on its side, so it counts as if the other side were as long.
    median = others[np.searchsorted(np.cumsum(counts), counts.sum() / 2)]
    return bool(distance > _FAR_EXTENTS * max(extent, 2 * abs(others[0] - median)))


def describe(codes: Mapping[str, float | Sequence[float]], settings: table_settings.Settings) -> str:
    """Return why a training stops, with both lines that let it continue. codes: by column."""
    pairs = _list_pairs(codes)
    entries = [(name, old) for name, old, new in settings.replacements if not new]
    for name, code in pairs:
        is_everywhere = code < -1 and sum(other == code for _, other in pairs) > 2
        entries.append((table_settings.ALL_COLUMNS if is_everywhere else name, cells.category(code)))
    gaps = json.dumps(table_settings.list_gaps(dict.fromkeys(entries)), ensure_ascii=False)
    numbers = table_settings.advise("numbers", [*settings.numbers, *codes])
    return f"{describe_cause(codes)}; set `gaps: {gaps}` in training.yaml, or {numbers} if it is real"


def describe_cause(codes: Mapping[str, float | Sequence[float]]) -> str:
    findings = sentences.listed([f"{cells.category(code)} in {name}" for name, code in _list_pairs(codes)], 3)
    return f"{findings} may stand for a missing value, because it is common and far from the other values"


def _list_pairs(codes: Mapping[str, float | Sequence[float]]) -> list[tuple[str, float]]:
    """A study passes one code for each column."""
    return [(name, float(code)) for name in codes for code in np.atleast_1d(codes[name])]
