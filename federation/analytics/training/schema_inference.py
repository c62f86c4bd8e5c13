"""Chooses the task and the columns of the model from the summaries of all edges, and says why. Pure."""

from __future__ import annotations

import dataclasses
import math
import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from typing import Final

from federation.analytics.disclosure import columns, personal_columns
from federation.analytics.reader import cells, censored, notation
from federation.analytics.settings import Settings
from federation.analytics.training import model_check, questions, schema_drift, summaries, tasks
from federation.analytics.training.findings import Findings
from federation.analytics.training.schema import READS_LIMITS, REFUSES_LIMITS, Schema, SeenCells
from federation.analytics.training.summaries import ColumnSummary, Moments, Summary
from federation.api import sentences
from federation.apps.errors import NoResult

MAXIMUM_LEVELS: Final = 10
"""So few different numbers with a unit are categories."""

_TIME_NAME: Final = re.compile(r"(?<![a-z])(age|year|time|month|week|day|date)s?(?![a-z])")
_LEAST_IDS: Final = 10
_CERTAIN_COINCIDENCES: Final = 7
"""If so many pairs of equal numbers are expected, chance gives none in one table of a thousand."""

_Parts = Mapping[str, ColumnSummary]
"""A column's summaries by the name of their edge."""
_UNIQUE_SHARE: Final = 0.95
"""An id repeats if it has fewer different values than this share of its cells. A few duplicates are slips."""


@dataclasses.dataclass
class InferredSchema:
    """Holds the schema that follows from all summaries.

    remarks: by column, what was assumed about it, or why it is not used. warnings: whole sentences.
    """

    schema: Schema
    remarks: dict[str, list[str]] = dataclasses.field(default_factory=dict)
    warnings: list[str] = dataclasses.field(default_factory=list)


def infer(
    by_edge: Mapping[str, Summary],
    settings: Settings,
    *,
    only_warns: bool = False,
    asks: bool = True,
    has_older_edge: bool = False,
) -> InferredSchema:
    """Choose the task and the columns.

    Args:
        only_warns: Edges that disagree are no reason to stop, as in a training that 0.13.0 began.
        asks: False if a stored model's split answers the `questions`.
        has_older_edge: An edge has Hanse 0.13.0, which cannot read cells such as >300.

    Raises:
        NoResult: No meaningful model follows from the summaries, or it would misread a column.
    """
    names = {name for summary in by_edge.values() for name in summary.names}
    for name, key in settings.named_columns.items():
        if name not in names:
            raise NoResult(f"no edge has the column {name}; correct {key} in training.yaml")
    labels = {edge: summary.label for edge, summary in by_edge.items()}
    if len(set(labels.values())) > 1:
        raise NoResult(f"the last column is {schema_drift.by_value(labels)}; set label in training.yaml")
    findings = Findings(settings, min(labels.values()))
    inferred = _with_task(findings, by_edge)
    by_column = {
        name: {edge: summary.columns.get(name, ColumnSummary()) for edge, summary in by_edge.items()}
        for name in sorted({name for summary in by_edge.values() for name in summary.columns})
    }
    for name, parts in by_column.items():
        inferred.remarks[name] = _add_column(inferred, name, parts, findings, by_edge)
    if not only_warns:
        inferred.schema.censored = REFUSES_LIMITS if has_older_edge else READS_LIMITS
        if asks:
            knows_none = settings.asks_time or not has_older_edge
            findings.questions = _find_questions(by_edge, by_column, settings).describe(knows_none=knows_none)
        _check_edges(findings, inferred.schema, by_edge, by_column)
        findings.refuse()
    if not _are_random_parts(by_edge):
        for name, numeric in _list_numeric(inferred.schema, by_edge, by_column).items():
            unchecked = numeric if only_warns else schema_drift.accept_codes(numeric)
            inferred.warnings += schema_drift.about_numbers(name, unchecked)
    if not (settings.person or settings.has_no_person or any(summary.person for summary in by_edge.values())):
        ids = {name for summary in by_edge.values() for name in summary.repeated_ids}
        ids |= {name for name, parts in by_column.items() if _is_repeated_id(name, parts, settings)}
        inferred.warnings += map(about_repeated_id, sorted(ids))
    inferred.warnings += settings.warn_of_unmatched(
        {place for summary in by_edge.values() for place in summary.matched}
    )
    if not inferred.schema.inputs:
        reasons = "; ".join(
            f"{name}: {', '.join(texts)}" for name, texts in list(inferred.remarks.items())[:5]
        )
        raise NoResult(f"the model can use no column beside {inferred.schema.label}; {reasons or 'add one'}")
    inferred.schema.seen = _list_seen_cells(inferred.schema, by_column)
    inferred.schema = inferred.schema.with_split(settings)
    return inferred


def _find_questions(
    by_edge: Mapping[str, Summary], by_column: Mapping[str, _Parts], settings: Settings
) -> questions.Questions:
    """Return the edges' questions, and those that only all edges together or an edge on 0.13.0 raise."""
    asked = [summary.open_questions for summary in by_edge.values() if summary.open_questions]
    persons = {notation.key(title): title for entry in asked for title in entry.persons}
    times = {notation.key(title): title for entry in asked for title in entry.times}
    unsure = {edge for edge, summary in by_edge.items() if not (summary.knows_persons or summary.person)}
    for name in questions.list_undecided(by_column, "", settings):
        parts = [part for edge, part in by_column[name].items() if edge in unsure]
        rows = sum((Counter(part.categories) for part in parts if part.kind == "text"), Counter[str]())
        texts = [text for text, count in summaries.spellings(rows).items() if count > 1]
        has_many = len(texts) > columns.MOST_REPEATED and not columns.are_measurements(texts)
        older = [part for edge, part in by_column[name].items() if edge in unsure and by_edge[edge].is_older]
        is_open = not (settings.person or settings.has_no_person or name in settings.numbers)
        if is_open and (has_many or (is_id(name, older) and is_repeated(older))):
            persons.setdefault(name, _spell(name, by_edge))
        has_dates = any(part.dates for part in by_column[name].values())
        if settings.is_time_open and has_dates and not questions.is_birth(name):
            times.setdefault(name, _spell(name, by_edge))
    return questions.Questions(list(persons.values()), list(times.values()))


def _spell(name: str, by_edge: Mapping[str, Summary]) -> str:
    return next((summary.titles[name] for summary in by_edge.values() if name in summary.titles), name)


def _are_random_parts(by_edge: Mapping[str, Summary]) -> bool:
    return all(summary.is_random_part for summary in by_edge.values())


def _list_numeric(
    schema: Schema, by_edge: Mapping[str, Summary], by_column: Mapping[str, _Parts]
) -> dict[str, _Parts]:
    """Return the label and the inputs that are numbers."""
    numeric = {name: by_column[name] for name in schema.numbers}
    targets = {edge: summary.target for edge, summary in by_edge.items() if summary.target}
    return {schema.label: targets, **numeric} if schema.target else numeric


def _check_edges(
    findings: Findings, schema: Schema, by_edge: Mapping[str, Summary], by_column: Mapping[str, _Parts]
) -> None:
    """Compare the edges with each other, and then each with the model, as it would do itself."""
    settings = findings.settings
    for name, parts in _list_numeric(schema, by_edge, by_column).items():
        if name not in settings.numbers:
            title = _spell(name, by_edge)
            findings.add_codes(title, (code for part in parts.values() for code in part.list_gap_codes()))
            if not _are_random_parts(by_edge):
                schema_drift.check_scales(findings, title, parts)
    schema.sample = model_check.record_sample(schema, by_edge, settings)
    titles = {name: _spell(name, by_edge) for name in (schema.label, *schema.inputs)}
    for edge, summary in by_edge.items():
        model_check.compare(findings, schema, edge, dataclasses.replace(summary, titles=titles))


def _list_seen_cells(schema: Schema, by_column: Mapping[str, _Parts]) -> SeenCells:
    seen = SeenCells()
    for name in schema.inputs:
        parts = by_column[name].values()
        # An edge without the column trains on missing values.
        gaps = {part.gaps if part.has_values else summaries.COMMON_GAPS for part in parts}
        named = {cells.category(text) for part in parts for text in part.categories or ()}
        has_unnamed = name in schema.texts and (
            any(part.has_rare for part in parts) or len(named) > len(schema.texts[name])
        )
        if summaries.COMMON_GAPS in gaps:
            seen.with_gaps.append(name)
        elif gaps == {summaries.NO_GAPS} and not has_unnamed:
            seen.without_gaps.append(name)
        if name in schema.texts and not has_unnamed:
            seen.closed.append(name)
        if name in schema.numbers and (signs := schema_drift.list_signs(name, parts)):
            seen.signs[name] = signs
    return seen


def _with_task(findings: Findings, by_edge: Mapping[str, Summary]) -> InferredSchema:
    label, settings = findings.label, findings.settings
    classes = {edge: summary.classes for edge, summary in by_edge.items() if summary.classes is not None}
    targets = {edge: summary.target for edge, summary in by_edge.items() if summary.target is not None}
    withholding = [edge for edge, summary in by_edge.items() if summary.has_rare_label]
    if len(classes) == len(by_edge):
        counts = Counter[str]()
        for edge_classes in classes.values():
            counts.update(edge_classes)
        rows = summaries.spellings(counts + Counter({name: 1 for name in settings.classes}))
        if 2 <= len(rows) <= tasks.MAXIMUM_CLASSES:
            if settings.classes or not _are_random_parts(by_edge):
                schema_drift.check_classes(findings, _spell(label, by_edge), classes, withholding)
            warnings = schema_drift.about_classes(label, classes, list(rows), withholding)
            shares = [round(count / sum(rows.values()), 4) for count in rows.values()]
            return InferredSchema(Schema(label=label, classes=list(rows), shares=shares), warnings=warnings)
        if len(rows) < 2 and withholding:
            raise NoResult(
                f"{label} has no second class that may leave, because too few persons have it at "
                f"{sentences.listed(withholding, 3)}; merge classes with values, or ask an owner to lower "
                "spec.disclosure.minimumPersons"
            )
        if len(rows) < 2 or len(targets) < len(by_edge):
            raise NoResult(
                f"{label} has {len(rows)} classes, want 2 to {tasks.MAXIMUM_CLASSES}; set another label"
            )
    if len(targets) < len(by_edge):
        kinds = {edge: "numbers" if edge in targets else "text" for edge in by_edge}
        for edge in classes.keys() - targets.keys():
            mapping = schema_drift.propose_numbers(ColumnSummary(categories=classes[edge]))
            findings.add_spelling(_spell(label, by_edge), f"has {schema_drift.by_value(kinds)}", mapping)
        findings.refuse()
    if problem := schema_drift.about_units(targets):
        findings.units[_spell(label, by_edge)] = problem
    if not any(part.numbers for part in targets.values()):
        raise NoResult("no edge has enough persons to train on; add rows")
    units = {label: unit} if (unit := _unit(targets)) else {}
    schema = Schema(label=label, target=_scale(part.numbers for part in targets.values()), units=units)
    return InferredSchema(schema)


def _add_column(
    inferred: InferredSchema, name: str, parts: _Parts, findings: Findings, by_edge: Mapping[str, Summary]
) -> list[str]:
    """Add a column to the schema if the model can use it. Return remarks about it."""
    schema, settings = inferred.schema, findings.settings
    if name == settings.time:
        return _add_time_column(schema, name, parts)
    if name not in (*settings.categories, *settings.numbers):
        if kind := max((part.personal for part in parts.values()), default=""):
            inferred.warnings.append(_about_personal(name, kind))
            return [personal_columns.describe(kind)]
        if is_id(name, parts.values()):
            key = "numbers" if any(part.numbers for part in parts.values()) else "categories"
            return [f"it looks like an id or a row number; to use it, list it in {key} in training.yaml"]
    if _has_levels(parts.values()):
        parts = {edge: dataclasses.replace(part, numbers=None, remarks=[]) for edge, part in parts.items()}
    elif problem := schema_drift.about_units(parts):
        findings.units[_spell(name, by_edge)] = problem
        inferred.warnings.append(f"{name} {problem}. The model does not use it.")
        return [f"it {problem}"]
    elif problems := [f"at {edge}, {part.problem}" for edge, part in parts.items() if part.problem]:
        return problems[:1]
    kinds = {edge: part.kind for edge, part in parts.items() if part.kind}
    kinds = kinds or {edge: "text" for edge, part in parts.items() if part.categories}
    if len(set(kinds.values())) > 1:
        if not _are_random_parts(by_edge):
            _refuse_kinds(findings, _spell(name, by_edge), parts, kinds)
        problem = (
            f"has {schema_drift.by_value(kinds)}; map its values, or list it in categories in training.yaml"
        )
        inferred.warnings.append(f"{name} {problem}. The model does not use it.")
        return [f"it {problem}"]
    has_rare = any(part.has_rare for part in parts.values())
    if not kinds and has_rare:
        return ["no edge has enough persons with the same text, as with ids and free text"]
    refusing_edges = sentences.listed([edge for edge, part in parts.items() if part.is_kept], 3)
    refusals = [f"the owner of {refusing_edges} does not let templates use it"] if refusing_edges else []
    if not kinds:
        return refusals or ["no edge has values of enough persons in it"]
    remarks = {remark for part in parts.values() for remark in part.remarks}
    if "numbers" in kinds.values():
        schema.numbers[name] = _scale(part.numbers for part in parts.values())
        if unit := _unit(parts):
            schema.units[name] = unit
            remarks.update(
                summaries.WITHOUT_UNIT for part in parts.values() if part.numbers and not part.unit
            )
    elif "dates" in kinds.values():
        schema.dates[name] = _scale(part.dates for part in parts.values())
    else:
        counts = summaries.spellings(
            sum((Counter(part.categories) for part in parts.values()), Counter[str]())
        )
        common = sorted(counts, key=lambda text: (-counts[text], text))[: summaries.MAXIMUM_CATEGORIES]
        schema.texts[name] = sorted(common, key=cells.category)
        if not _are_random_parts(by_edge):
            inferred.warnings += schema_drift.about_categories(name, parts)
        if has_rare or len(counts) > len(common):
            remarks.add("rare ones may count as missing")
    lacking = sentences.listed(
        [edge for edge, part in parts.items() if not part.has_values and not part.is_kept], 3
    )
    about_lacking = [f"missing or nearly empty at {lacking}"] if lacking else []
    return [*sorted(remarks), *refusals, *about_lacking]


def _add_time_column(schema: Schema, name: str, parts: _Parts) -> list[str]:
    """Add the cycles of the time. Its trend would not carry over to later rows."""
    remarks = sorted({remark for part in parts.values() for remark in part.remarks})
    edges_with_numbers = [edge for edge, part in parts.items() if not part.dates]
    if not edges_with_numbers:
        schema.cycles.append(name)
        return remarks
    where = f" at {sentences.listed(edges_with_numbers, 3)}" if len(edges_with_numbers) < len(parts) else ""
    return [f"it only orders the rows, because its times are numbers{where}, which show no weekday", *remarks]


def _refuse_kinds(findings: Findings, title: str, parts: _Parts, kinds: Mapping[str, str]) -> None:
    cause = f"has {schema_drift.by_value(kinds)}"
    if "dates" in kinds.values():
        findings.units[title] = f"{cause}; write all dates as 2024-02-01"
        return
    for edge in (edge for edge, kind in kinds.items() if kind == "text"):
        findings.add_spelling(title, cause, schema_drift.propose_numbers(parts[edge]))


def is_id(name: str, all_parts: Iterable[ColumnSummary]) -> bool:
    """The order of the rows is no sign, because sorting a file must not change the model's columns."""
    parts = [part for part in all_parts if part.has_values]
    if not parts or not all(part.values for part in parts) or sum(part.values for part in parts) < _LEAST_IDS:
        return False
    if notation.is_concept_id(name):
        return False
    if columns.may_be_id(name) or any(part.is_coded and part.categories for part in parts):
        return True
    # Measurements in a narrow range meet by chance. Numbers that never do were given out.
    coincidences = sum(
        part.filled * (part.filled - 1) / 2 / (math.sqrt(4 * math.pi) * part.numbers.spread)
        for part in parts
        if part.numbers and part.numbers.spread
    )
    are_different = all(part.is_whole and part.values == part.filled for part in parts)
    return are_different and coincidences > _CERTAIN_COINCIDENCES and not _TIME_NAME.search(name)


def is_repeated(parts: Collection[ColumnSummary]) -> bool:
    return sum(part.values for part in parts) < _UNIQUE_SHARE * sum(part.filled for part in parts)


def _about_personal(name: str, kind: str) -> str:
    return (
        f"{name} seems to have {kind} of persons, so the model does not use it. To use it, list it in "
        "categories in training.yaml."
    )


def about_repeated_id(name: str) -> str:
    return (
        f"{name} looks like an id that repeats. If it names a person, set `person: {name}` in training.yaml. "
        "Otherwise a person is in the training and in the evaluation, and the figures are too good."
    )


def _is_repeated_id(name: str, parts: _Parts, settings: Settings) -> bool:
    if name in (settings.time, *settings.categories, *settings.numbers):
        return False
    return is_id(name, parts.values()) and is_repeated(parts.values())


def _has_levels(all_parts: Iterable[ColumnSummary]) -> bool:
    """Whether numbers with units or limits are better taken for categories, as 5 mg and 10 mg are."""
    parts = list(all_parts)
    measured = [part for part in parts if part.repeats is not None]
    if not measured or any(part.categories is None and (part.has_values or part.problem) for part in parts):
        return False
    if any(part.kind == "text" and part.repeats is None for part in parts):  # an edge has other texts
        return True
    if any(part.censored for part in measured) and not any(part.unit or part.problem for part in measured):
        common = {text for part in parts for text in part.categories or ()}
        return any(part.repeats for part in measured) and censored.are_levels(common)
    is_no_number = any(part.problem for part in measured) or schema_drift.about_units(
        dict(enumerate(measured))
    )
    levels = {text for part in measured for text in part.categories or ()}
    return all(part.repeats for part in measured) and bool(is_no_number or len(levels) <= MAXIMUM_LEVELS)


def _unit(parts: _Parts) -> str:
    return max(part.unit for part in parts.values())


def _scale(parts: Iterable[Moments | None]) -> tuple[float, float]:
    """Return mean and spread. A constant column has the spread 1."""
    pooled = schema_drift.pooled(filter(None, parts))
    varies = pooled.spread > schema_drift.CONSTANT_SPREAD * abs(pooled.mean)
    return pooled.mean, pooled.spread if varies else 1.0
