"""Names the edges whose tables do not mean the same as those of the others. Pure."""

from __future__ import annotations

import dataclasses
import itertools
import math
import statistics
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from federation.analytics import settings as table_settings
from federation.analytics.reader import cells, censored, dates_and_units, notation
from federation.analytics.training import findings as all_findings
from federation.analytics.training.findings import Findings
from federation.analytics.training.summaries import ColumnSummary, Moments
from federation.api import sentences

FAR_SPREADS: Final = 4
"""An edge is far off if its mean is so many spreads from the usual one."""
FAR_FACTOR: Final = 8
"""Or if its spread is so many times larger or smaller."""
APART_SPREADS: Final = 10
"""Means that are so many of the larger spread apart are in other units, as Celsius and Fahrenheit are."""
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


def check_classes(
    findings: Findings, label: str, by_edge: Mapping[str, Mapping[str, int]], withholding: Sequence[str]
) -> None:
    """Add a finding if an edge spells the label in another way than the others, or than `classes` does.

    withholding: the edges that have classes which they do not name.
    """
    categories = {edge: set(map(cells.category, names)) for edge, names in by_edge.items()}
    if known := findings.settings.classes:
        listed = set(map(cells.category, known))
        strange = {edge: _listed(names - listed) for edge, names in categories.items() if names - listed}
        cause = f"has {by_value(strange)}, which classes does not list" if strange else ""
    else:
        complete = {edge: names for edge, names in categories.items() if edge not in withholding}
        differ = _have_nothing_in_common(categories) or _have_other_pairs(complete) or _have_twins(categories)
        spelled = {edge: f"the classes {_listed(names)}" for edge, names in by_edge.items()}
        cause = f"has {by_value(spelled)}" if differ else ""
        usual = statistics.mode(frozenset(names) for names in by_edge.values())
        is_fullest = len(usual) == max(map(len, by_edge.values()))
        known = tuple(usual) if is_fullest else max(map(tuple, by_edge.values()), key=len)
    for names in by_edge.values() if cause else ():
        findings.add_classes([*known, *names])
        findings.add_spelling(label, cause, all_findings.propose_mapping(names, known))


def about_classes(
    label: str, by_edge: Mapping[str, Mapping[str, int]], classes: Sequence[str], withholding: Sequence[str]
) -> list[str]:
    """Return warnings about the classes that an edge lacks."""
    categories = {edge: set(map(cells.category, names)) for edge, names in by_edge.items()}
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
    """Return the warnings about a study's columns of numbers, each with its summaries by edge.

    Raises:
        NoResult: A column has a code for a missing value or seems to be in several units, and `numbers` does
            not accept it.
    """
    findings = Findings(settings)
    for name, parts in columns.items():
        if name not in settings.numbers:
            findings.add_codes(name, (code for part in parts.values() for code in part.list_gap_codes()))
            check_scales(findings, name, parts)
    findings.refuse()
    warnings = []
    for name, parts in columns.items():
        warnings += [*about_words(name, parts), *about_numbers(name, accept_codes(parts))]
    return warnings


def accept_codes(parts: Mapping[str, ColumnSummary]) -> dict[str, ColumnSummary]:
    return {edge: dataclasses.replace(part, gap_code=None) for edge, part in parts.items()}


def check_scales(findings: Findings, name: str, parts: Mapping[str, ColumnSummary]) -> None:
    """Add a finding if two edges seem to have other units. A code would explain that, so it comes first."""
    moments = {
        edge: numbers
        for edge, part in parts.items()
        if (numbers := select_comparable(part)) and not (part.gap_code and name in findings.codes)
    }
    if len(moments) < 2:
        return
    by_spread = sorted(moments, key=lambda edge: moments[edge].spread)
    by_mean = sorted(moments, key=lambda edge: moments[edge].mean)
    middle = (len(moments) - 1) // 2
    for order, differ in ((by_spread, _differ_by_factor), (by_mean, _are_apart)):
        pairs = [(order[0], order[middle]), (order[middle], order[-1])]
        if order is by_mean:
            pairs.append((order[0], order[-1]))
        for pair in pairs:
            if differ(*(moments[edge] for edge in pair)):
                findings.scales[name] = f"is {by_value({edge: format_scale(moments[edge]) for edge in pair})}"
                return


def select_comparable(part: ColumnSummary) -> Moments | None:
    """Return the figures that show a unit. Neither a constant nor a flag has one, however rare it is."""
    is_flag = part.is_whole and part.values <= 2
    has_enough = part.numbers and part.numbers.count >= _LEAST_ROWS and _varies(part.numbers)
    return part.numbers if has_enough and not is_flag else None


def are_other_scales(first: Moments, second: Moments) -> bool:
    return _differ_by_factor(first, second) or _differ_by_factor(second, first) or _are_apart(first, second)


def _differ_by_factor(small: Moments, large: Moments) -> bool:
    """Whether mean and spread both differ by FAR_FACTOR, as those of meters and centimeters do."""
    return (
        large.spread >= FAR_FACTOR * small.spread
        and abs(large.mean) >= FAR_FACTOR * abs(small.mean)
        and abs(large.mean - small.mean) > _CERTAIN_ERRORS * large.spread / math.sqrt(large.count)
    )


def _are_apart(first: Moments, second: Moments) -> bool:
    return abs(first.mean - second.mean) > APART_SPREADS * max(first.spread, second.spread)


def propose_numbers(part: ColumnSummary) -> dict[str, str]:
    """Return the entries of `values` that make numbers of a column's texts."""
    texts = [text for text in part.categories or () if notation.number(text) is None]
    mapping = all_findings.propose_mapping(texts, ("0", "1"))
    return mapping or {"TEXT": all_findings.UNKNOWN}


def _varies(moments: Moments) -> bool:
    return moments.spread > CONSTANT_SPREAD * abs(moments.mean)


def about_words(name: str, parts: Mapping[str, ColumnSummary], *, reads_limits: bool = False) -> list[str]:
    """Return warnings about texts among numbers. reads_limits: a cell such as >300 counts as its limit."""
    warnings = []
    limits = {edge: part.censored for edge, part in parts.items() if part.censored and reads_limits}
    if limits:
        counts = by_value({edge: cells_at_edge.rows for edge, cells_at_edge in limits.items()})
        warnings.append(f"{name} has cells such as >300 or <5, which count as their limits: {counts}.")
        if any(part.repeats and censored.are_levels(part.categories or ()) for part in parts.values()):
            warnings[-1] += " If they are levels, list the column in categories in training.yaml."
    has_words = {edge: part.has_words for edge, part in parts.items()}
    has_words |= {edge: cells_at_edge.has_other_words for edge, cells_at_edge in limits.items()}
    if wordy := [edge for edge in parts if has_words[edge]]:
        warnings.append(
            f"{name} has cells that are not numbers at {_edges(wordy)}. They count as missing, unless you "
            "map them with values in training.yaml."
        )
    return warnings


def about_numbers(name: str, parts: Mapping[str, ColumnSummary]) -> list[str]:
    """Return warnings about codes, and about edges that are far off but need not be in another unit."""
    warnings = []
    codes = {edge: f"{part.gap_code:g}" for edge, part in parts.items() if part.gap_code is not None}
    if codes:
        warnings.append(
            f"{name} often has {by_value(codes)}, far from its other values. If that stands for a gap, set "
            f'`gaps: "{name}: {min(codes.values())}"` in training.yaml.'
        )
    moments = {edge: part.numbers for edge, part in parts.items() if part.numbers and edge not in codes}
    if far := _far_off({edge: part for edge, part in moments.items() if part.count >= _LEAST_ROWS}):
        usual = pooled(part for edge, part in moments.items() if edge not in far)
        warnings.append(
            f"{name} is {by_value({edge: format_scale(moments[edge]) for edge in far})}, and "
            f"{format_scale(usual)} at the other edges. Check its unit and its code for missing values."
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
    all_texts = set[str]().union(*values.values())
    are_stages = all(map(all_findings.STAGE.fullmatch, all_texts))
    return {len(texts) for texts in values.values()} == {2} and len(all_texts) > 2 and not are_stages


def _have_twins(values: Mapping[str, set[str]]) -> bool:
    """Whether two values such as y and yes occur, but never at the same edge."""
    return any(
        all_findings.are_alike(*pair) and not any(texts.issuperset(pair) for texts in values.values())
        for pair in itertools.combinations(set().union(*values.values()), 2)
    )


def format_scale(moments: Moments) -> str:
    return f"{moments.mean:.4g} ± {moments.spread:.3g}"


def _edges(names: Iterable[str]) -> str:
    return sentences.listed(sorted(names), _NAMED)


def _listed(values: Iterable[str]) -> str:
    return sentences.listed(sorted(values), 5)
