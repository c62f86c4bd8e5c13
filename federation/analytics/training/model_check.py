"""Compares one edge's table with the columns of a model. Pure.

Under an egress policy or secure aggregation the hub gets no summary, so each edge makes this comparison
itself. Otherwise the hub makes it from the summaries. Both call `compare`, so rows that have completed a
simulation also pass under its handout. `hanse datasets offer` makes it for the owner beforehand.

A model's scale is that of all edges together, and a children's hospital can be far from it although it agrees
with each adults' one. `record_sample` therefore keeps the scales of such edges in the model's columns.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping
from typing import Final

from federation.analytics import reading
from federation.analytics.reader import cells, censored, notation
from federation.analytics.settings import Settings
from federation.analytics.training import findings as all_findings
from federation.analytics.training import questions, schema_drift, summaries
from federation.analytics.training.findings import Findings
from federation.analytics.training.schema import READS_LIMITS, REFUSES_LIMITS, Sample, Schema
from federation.analytics.training.summaries import ColumnSummary, Moments, Summary
from federation.api import sentences

_HERE: Final = "this edge"
_MODEL: Final = "the model"
_EXAMPLE_LIMIT: Final = {">300": "300"}


def examine(table: reading.Table, schema: Schema, settings: Settings, *, asks: bool = False) -> Findings:
    """Return all that an edge's table and a model disagree on. asks: also the open questions."""
    findings = Findings(settings, schema.label)
    if asks:
        open_questions = questions.find(table, settings)
        findings.questions = open_questions.describe()
        if questions.UNLISTED in open_questions.persons:
            findings.unlisted = sorted(map(table.spell, table.unlisted_identifiers))
    summary = summaries.summarize_for(table, schema, settings)
    compare(findings, schema, _HERE, summary)
    return findings


def ask(table: reading.Table, schema: Schema, settings: Settings) -> None:
    """Raise Disagreement if a table leaves a question open, for a new model whose hub has no summaries."""
    if not table.limits.is_private and questions.find(table, settings):
        examine(table, schema, settings, asks=True).refuse()


def compare(findings: Findings, schema: Schema, edge: str, summary: Summary) -> None:
    """Add what one edge's summary and a model disagree on."""
    settings = findings.settings
    for name, part in _list_numeric(schema, summary).items():
        title = summary.spell(name)
        if name not in settings.numbers:
            findings.add_codes(title, part.list_gap_codes())
        _check_limits(findings, schema, title, part, edge)
        if summary.is_older:
            _check_older_edge(findings, title, part, edge)
        if not summary.is_random_part:
            _compare_numbers(findings, schema, title, part, edge)
    if schema.classes and not settings.classes and schema.label not in settings.numbers:
        findings.add_codes(summary.spell(schema.label), summary.list_class_codes())
    if summary.is_random_part:
        return
    _compare_classes(findings, schema, edge, summary)
    for name in schema.inputs:
        title, part = summary.spell(name), summary.columns.get(name, ColumnSummary())
        if summary.lacks(name) and name not in settings.optional:
            findings.lacking.setdefault(title, f"is missing at {edge}")
        elif name in schema.texts:
            _compare_categories(findings, schema.texts[name], title, part, edge)
        elif name in schema.dates and (kind := part.kind or ("text" if part.filled else "")) not in (
            "",
            "dates",
        ):
            findings.units.setdefault(title, f"has {kind} at {edge}, and not dates; write them as 2024-02-01")


def _list_numeric(schema: Schema, summary: Summary) -> dict[str, ColumnSummary]:
    parts = {name: summary.columns[name] for name in schema.numbers if name in summary.columns}
    return {schema.label: summary.target, **parts} if schema.target and summary.target else parts


def _check_limits(findings: Findings, schema: Schema, title: str, part: ColumnSummary, edge: str) -> None:
    """Refuse cells such as >300 unless all edges read them, and read them in one way."""
    is_label = notation.key(title) == schema.label
    if part.censored and part.censored.is_unclear:
        cause = "whose limit may be 1000 or 1"
        example = {">1,000": "1000"}
    elif part.censored and (is_label or schema.censored != READS_LIMITS):
        cause = "which a label cannot have" if is_label else "which the model cannot read"
        if schema.censored == REFUSES_LIMITS and not is_label:
            cause += ", because an edge has Hanse 0.13.0"
        example = _EXAMPLE_LIMIT
    else:
        return
    mapping = {
        text: all_findings.UNKNOWN if censored.is_unclear(text) else censored.find_limit(text)
        for text in part.censored.common
    }
    findings.add_spelling(title, f"has cells such as {min(example)} at {edge}, {cause}", mapping or example)


def _check_older_edge(findings: Findings, title: str, part: ColumnSummary, edge: str) -> None:
    """An edge on 0.13.0 reports only that a column of numbers has words."""
    if part.has_words and notation.key(title) not in findings.settings.numbers:
        cause = (
            f"has cells that are not numbers at {edge}, where Hanse 0.13.0 would take one such as >300 for a "
            "missing value (if that is right for all of them, list the column in `numbers`)"
        )
        findings.add_spelling(title, cause, _EXAMPLE_LIMIT)


def _compare_numbers(findings: Findings, schema: Schema, title: str, part: ColumnSummary, edge: str) -> None:
    name = notation.key(title)
    unit, sample = schema.units.get(name, ""), schema.sample or Sample()
    model = ColumnSummary(unit=unit, stated_units=sample.units.get(name, []))
    is_doubted = name not in findings.settings.numbers and not part.gap_code  # a code distorts the scale
    if part.dates or (part.filled and not part.numbers and not part.has_only_limits):
        cause = f"has {part.kind or 'text'} at {edge}, and numbers in {_MODEL}"
        findings.add_spelling(title, cause, schema_drift.propose_numbers(part))
    elif problem := schema_drift.about_units({_MODEL: model, edge: part}):
        findings.units.setdefault(title, problem)
    elif part.unit and not unit:
        cause = f"is in {part.unit} at {edge}, and has no unit in {_MODEL}; remove the unit from its cells"
        findings.units.setdefault(title, cause)
    elif is_doubted and part.numbers and (scale := _find_other_scale(schema, name, part)):
        of_edge, of_model = map(schema_drift.format_scale, (part.numbers, scale))
        findings.scales.setdefault(title, f"is {of_edge} at {edge} and {of_model} in {_MODEL}")


def _find_other_scale(schema: Schema, name: str, part: ColumnSummary) -> Moments | None:
    """Return the model's scale if an edge has neither that nor the scale of an edge of its sample."""
    if (moments := schema_drift.select_comparable(part)) is None:
        return None
    pooled = schema.target if schema.target and name == schema.label else schema.numbers[name]
    known = [pooled, *(schema.sample.scales.get(name, ()) if schema.sample else ())]
    # With the edge's number of rows, a scale has the standard error that the edge's mean would have.
    scales = [Moments(moments.count, mean, spread**2) for mean, spread in known]
    return scales[0] if all(schema_drift.are_other_scales(moments, scale) for scale in scales) else None


def _compare_classes(findings: Findings, schema: Schema, edge: str, summary: Summary) -> None:
    if (
        mapping := all_findings.propose_mapping(summary.classes or (), schema.classes)
        if schema.classes
        else {}
    ):
        cause = f"has {_list(mapping)} at {edge}, and the classes {_list(schema.classes)} in {_MODEL}"
        if all_findings.UNKNOWN in mapping.values():
            cause += " (a new class needs a new model whose columns.json lists it)"
        if summary.spell(schema.label) not in findings.spellings:
            findings.add_spelling(summary.spell(schema.label), cause, mapping)


def _compare_categories(
    findings: Findings, known: Collection[str], title: str, part: ColumnSummary, edge: str
) -> None:
    """Only common categories count, because a rare one is a missing value at any edge."""
    if notation.key(title) in findings.settings.optional or len(known) >= summaries.MAXIMUM_CATEGORIES:
        return
    if part.categories is None:
        if part.kind and not summaries.has_codes(known):
            findings.lacking.setdefault(title, f"has {part.kind} at {edge}, and {_list(known)} in {_MODEL}")
        return
    mapping = all_findings.propose_mapping(part.categories, known)
    if 2 * sum(part.categories[text] for text in mapping) <= part.filled:
        return
    cause = f"has mostly {_list(mapping)} at {edge}, and {_list(known)} in {_MODEL}"
    if all_findings.UNKNOWN in mapping.values():
        findings.lacking.setdefault(title, f"{cause} (`values` can map them)")
    else:
        findings.add_spelling(title, cause, mapping)


def record_sample(schema: Schema, by_edge: Mapping[str, Summary], settings: Settings) -> Sample | None:
    """Return what `compare` needs beside the scales, from edges that agree with each other."""
    sample = Sample()
    for summary in by_edge.values():
        for name, part in _list_numeric(schema, summary).items():
            if part.stated_units:
                sample.units[name] = sorted({*sample.units.get(name, ()), *part.stated_units})
            is_compared = not summary.is_random_part and name not in settings.numbers
            so_far = schema.model_copy(update={"sample": sample})
            if is_compared and part.numbers and _find_other_scale(so_far, name, part):
                sample.scales.setdefault(name, []).append(_round(part.numbers))
    return sample if sample.units or sample.scales else None


def _round(moments: Moments) -> tuple[float, float]:
    """All owners can read the model's columns, so they get only the first digit of an edge's spread."""
    decimals = -math.floor(math.log10(moments.spread))
    return round(moments.mean, decimals), round(moments.spread, decimals)


def _list(values: Collection[str]) -> str:
    return sentences.listed(sorted(values, key=cells.category), 5)
