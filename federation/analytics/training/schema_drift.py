"""Names the edges whose tables do not mean the same as those of the others. Pure."""

from __future__ import annotations

import dataclasses
import math
import statistics
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from federation.analytics import settings as table_settings
from federation.analytics.reader import cells, dates_and_units, notation
from federation.analytics.training import gap_codes
from federation.analytics.training.summaries import ColumnSummary, Moments
from federation.api import sentences
from federation.apps.errors import NoResult

FAR_SPREADS: Final = 4
"""An edge is far off if its mean is so many spreads from the usual one."""
FAR_FACTOR: Final = 8
"""Or if its spread is so many times larger or smaller."""
_LEAST_ROWS: Final = 20
"""Fewer rows say little about a spread."""
_CERTAIN_ERRORS: Final = 3
"""A mean within so many standard errors of another may come from a few large values, as costs have them."""
_NAMED: Final = 3
_MAP_THEM: Final = "If some mean the same, map them with values in training.yaml."
_CURRENCIES: Final = {"€": "eur", "£": "gbp", "$": "usd"}
CONSTANT_SPREAD: Final = 1e-12
"""A column whose spread is a smaller share of its mean is constant, apart from rounding."""


def by_value(values: Mapping[Any, str]) -> str:
    """Return `kg at north, south and lb at west`. values: by edge."""
    edges: dict[str, list[str]] = {}
    for edge, value in values.items():
        edges.setdefault(value, []).append(str(edge))
    return " and ".join(f"{value} at {_edges(names)}" for value, names in list(edges.items())[:_NAMED])


def pooled(all_parts: Iterable[Moments]) -> Moments:
    parts = list(all_parts)
    count = sum(part.count for part in parts)
    mean = math.fsum(part.count * part.mean for part in parts) / count
    squares = math.fsum(part.count * (part.variance + (part.mean - mean) ** 2) for part in parts)
    return Moments(count, mean, squares / count)


def about_classes(
    label: str,
    by_edge: Mapping[str, Mapping[str, int]],
    classes: Sequence[str],
    allowed: Sequence[str],
    withholding: Sequence[str] = (),
) -> list[str]:
    """Return warnings, or raise NoResult if an edge spells the label in another way.

    allowed: the classes of the settings. withholding: the edges that have classes which they do not name.
    """
    categories = {edge: set(map(cells.category, names)) for edge, names in by_edge.items()}
    example = f'map them in training.yaml, as in values: "{label}: 1=yes, 0=no"'
    known = set(map(cells.category, allowed))
    if strange := {
        edge: _listed(names - known) for edge, names in categories.items() if allowed and names - known
    }:
        raise NoResult(f"{label} has {by_value(strange)}, which classes does not list; {example}")
    if not allowed and _have_nothing_in_common(categories):
        spelled = {edge: f"the classes {_listed(names)}" for edge, names in by_edge.items() if len(names) > 1}
        raise NoResult(
            f"{label} has {by_value(spelled)}; {example}, or list them in classes if they are all different"
        )
    if not allowed and _have_other_pairs(categories):
        spelled = {edge: _listed(names) for edge, names in by_edge.items()}
        return [f"{label} has {by_value(spelled)}. The model tells all these classes apart. {_MAP_THEM}"]
    lacking: dict[str, list[str]] = {}
    for edge, names in categories.items():
        if absent := [
            name for name in classes if cells.category(name) not in names and edge not in withholding
        ]:
            lacking.setdefault(_listed(absent), []).append(edge)
    return [f"No row of {_edges(edges)} has the {label} {absent}." for absent, edges in lacking.items()]


def about_categories(name: str, parts: Mapping[str, ColumnSummary]) -> list[str]:
    """Only an edge without rare values shows all that it has."""
    categories = {
        edge: set(map(cells.category, part.categories))
        for edge, part in parts.items()
        if part.categories and not part.has_rare
    }
    if not (_have_nothing_in_common(categories) or _have_other_pairs(categories)):
        return []
    spelled = by_value({edge: _listed(texts) for edge, texts in categories.items() if len(texts) > 1})
    return [f"{name} has {spelled}. {_MAP_THEM}"]


def list_signs(name: str, parts: Iterable[ColumnSummary]) -> str:
    """Return the signs such as % and $ that fit a column's name, its cells or its row of units."""
    units = " ".join(unit for part in parts for unit in (part.unit, *part.stated_units)).casefold()
    return "".join(
        sign for sign in notation.SIGNS if sign in name + units or _CURRENCIES.get(sign, sign) in units
    )


def about_units(parts: Mapping[Any, ColumnSummary]) -> str:
    """Return a clause if the numbers are in several units; otherwise an empty text."""
    units = {
        edge: edge_units
        for edge, part in parts.items()
        if (edge_units := {part.unit, *part.stated_units} - {""})
    }
    keys = {
        _CURRENCIES.get(unit, dates_and_units.unit_key(unit))
        for edge_units in units.values()
        for unit in edge_units
    }
    if len(keys) < 2:
        return ""
    places = by_value({edge: f"in {' and '.join(sorted(edge_units))}" for edge, edge_units in units.items()})
    return f"is {places}; convert it to one unit"


def check_numbers(
    columns: Mapping[str, Mapping[str, ColumnSummary]], settings: table_settings.Settings
) -> list[str]:
    """Return the warnings about columns of numbers, each with its summaries by edge.

    Raises:
        NoResult: A column has a code for a missing value or seems to be in several units, and `numbers` does
            not accept it.
    """
    doubted = {name: parts for name, parts in columns.items() if name not in settings.numbers}
    codes = {
        name: part.gap_code for name, parts in doubted.items() for part in parts.values() if part.gap_code
    }
    if codes:
        raise NoResult(gap_codes.describe(codes, settings))
    for name, parts in doubted.items():
        if problem := _about_scales(parts):
            raise NoResult(
                f"{name} seems to be in different units, because it is {problem}; convert it to one unit, or "
                f"set {table_settings.advise_numbers([name], settings)} in training.yaml if it is right"
            )
    warnings = []
    for name, parts in columns.items():
        accepted = {edge: dataclasses.replace(part, gap_code=None) for edge, part in parts.items()}
        warnings += about_numbers(name, accepted)
    return warnings


def _about_scales(parts: Mapping[str, ColumnSummary]) -> str:
    """Return a clause if mean and spread both differ by FAR_FACTOR, as those of meters and centimeters do."""
    moments = {
        edge: part.numbers
        for edge, part in parts.items()
        if part.numbers and part.numbers.count >= _LEAST_ROWS and _varies(part.numbers)
        if not (part.is_whole and part.values <= 2)  # a flag has no unit, however rare it is at one edge
    }
    if len(moments) < 2:
        return ""
    by_spread = sorted(moments, key=lambda edge: moments[edge].spread)
    middle = by_spread[(len(by_spread) - 1) // 2]
    for small, large in ((by_spread[0], middle), (middle, by_spread[-1])):
        first, second = moments[small], moments[large]
        if (
            second.spread >= FAR_FACTOR * first.spread
            and abs(second.mean) >= FAR_FACTOR * abs(first.mean)
            and abs(second.mean - first.mean) > _CERTAIN_ERRORS * second.spread / math.sqrt(second.count)
        ):
            return by_value({small: _scale(first), large: _scale(second)})
    return ""


def _varies(moments: Moments) -> bool:
    return moments.spread > CONSTANT_SPREAD * abs(moments.mean)


def about_numbers(name: str, parts: Mapping[str, ColumnSummary]) -> list[str]:
    """Only warn. A training that began on 0.12.0 gets this in place of `check_numbers`."""
    warnings = []
    codes = {edge: f"{part.gap_code:g}" for edge, part in parts.items() if part.gap_code is not None}
    if codes:
        warnings.append(
            f"{name} often has {by_value(codes)}, far from its other values. If that stands for a gap, set "
            f'`gaps: "{name}: {min(codes.values())}"` in training.yaml.'
        )
    if wordy := [edge for edge, part in parts.items() if part.has_words]:
        warnings.append(
            f"{name} has cells that are not numbers at {_edges(wordy)}. They count as missing, unless you "
            "map them with values in training.yaml."
        )
    moments = {edge: part.numbers for edge, part in parts.items() if part.numbers and edge not in codes}
    if far := _far_off({edge: part for edge, part in moments.items() if part.count >= _LEAST_ROWS}):
        usual = pooled(part for edge, part in moments.items() if edge not in far)
        warnings.append(
            f"{name} is {by_value({edge: _scale(moments[edge]) for edge in far})}, and {_scale(usual)} at "
            "the other edges. Check its unit and its code for missing values."
        )
    return warnings


def _far_off(moments: Mapping[str, Moments]) -> list[str]:
    """Compare each edge with the one in the middle. A constant column is a property of its edge."""
    varying = {edge: part for edge, part in moments.items() if _varies(part)}
    if len(varying) < 2:
        return []
    middle = statistics.median_low(part.spread for part in varying.values())
    usual = next(part for part in varying.values() if part.spread == middle)
    return [
        edge
        for edge, part in varying.items()
        if not 1 / FAR_FACTOR < part.spread / usual.spread < FAR_FACTOR
        or abs(part.mean - usual.mean) > FAR_SPREADS * max(part.spread, usual.spread)
    ]


def _have_nothing_in_common(values: Mapping[str, set[str]]) -> bool:
    """Whether some edges with several values share none of them with the others that have several."""
    groups = list({frozenset(texts) for texts in values.values() if len(texts) > 1})
    connected = groups.pop() if groups else frozenset()
    while joining := [group for group in groups if group & connected]:
        connected = connected.union(*joining)
        groups = [group for group in groups if group not in joining]
    return bool(groups)


def _have_other_pairs(values: Mapping[str, set[str]]) -> bool:
    """Whether each edge has two values, but not the same two, as with yes and no beside y and no."""
    return {len(texts) for texts in values.values()} == {2} and len(set().union(*values.values())) > 2


def _scale(moments: Moments) -> str:
    return f"{moments.mean:.4g} ± {moments.spread:.3g}"


def _edges(names: Iterable[str]) -> str:
    return sentences.listed(sorted(names), _NAMED)


def _listed(values: Iterable[str]) -> str:
    return sentences.listed(sorted(values), 5)
