"""Says what a model predicts, and which files and columns it uses: see `federation.models.data_use`."""

from __future__ import annotations

import csv
import json
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import numpy as np

from federation.analytics import reading
from federation.analytics.disclosure import blending, training
from federation.analytics.reader import table_files
from federation.analytics.settings import Settings
from federation.analytics.training import profiling, schema_drift, schema_inference
from federation.analytics.training.schema import READS_LIMITS, Schema
from federation.api import gate_terms, sentences
from federation.api.text import untrusted_text
from federation.models import data_use, withheld_data

_FALLING_SHARE: Final = 0.01
"""A loss that one round lowers by more than this share has not come to rest."""


def document(
    profile: profiling.Profile, schema: Schema, settings: Settings, test_table: reading.Table | None = None
) -> dict[str, Any]:
    """Return the content of data-use.json.

    schema: that of the model, which may be older than the profile. test_table: on which the hub evaluates.
    """
    remarks, used = profile.inferred.remarks, schema.inputs
    names = {*remarks, *(name for summary in profile.summaries.values() for name in summary.names)}
    reasons = {name: ["the model of spec.model.from lacks it"] for name in profile.inferred.schema.inputs}
    recognized = sorted({summary.person for summary in profile.summaries.values()} - {"", settings.person})
    persons = [settings.person, *(recognized if schema.split else ())]
    reasons = (
        remarks | reasons | {name: ["it names the person, whose rows stay on one side"] for name in persons}
    )
    columns = [
        {"names": [name], "used": True, "reason": "; ".join([_kind(schema, name), *remarks.get(name, ())])}
        for name in used
    ]
    columns += [
        {"names": [name], "used": False, "reason": "; ".join(reasons.get(name, ["listed in ignore"]))}
        for name in sorted(names - {*used, schema.label})
    ]
    files = [
        {**group, "clusters": [edge]}
        for edge, summary in profile.summaries.items()
        for group in summary.files
    ]
    notes = list(_describe_validation(schema, settings, next(filter(None, persons), "")))
    if len(schema.classes) == 2 and not settings.positive:
        positive = schema.classes[schema.positive()]
        notes.append(
            f"Sensitivity counts the class {positive}; positive in training.yaml can name the other."
        )
    if test_table:
        groups = test_table.describe_files()
        files += [{**group, "clusters": ["the hub"]} for group in groups]
        if missing := [name for name in used if name not in test_table.columns]:
            notes.append(f"The hub's tables lack {', '.join(missing)}, which count as missing there.")
    if profile.silent_edges:
        notes.append(
            f"No description of files and columns has left {sentences.listed(profile.silent_edges)}. The "
            "client's log there lists them."
        )
    if not profile.summaries:
        notes.append(
            "The columns are those of columns.json, and the edges were not asked. Each client's log lists "
            "its files and its other columns."
        )
    warnings = [*_warn_of_dates(schema, settings), *profile.inferred.warnings]
    for name in schema.numbers:
        parts = {
            edge: summary.columns[name]
            for edge, summary in profile.summaries.items()
            if name in summary.columns
        }
        warnings += schema_drift.about_words(name, parts, reads_limits=schema.censored == READS_LIMITS)
    if not schema.split and not settings.person:
        warnings += map(schema_inference.about_repeated_id, recognized)
    texts = {"notes": notes, "warnings": warnings, "exhibits": []}
    return {"task": schema.description, "columns": columns, "files": files, **texts}


def _describe_validation(schema: Schema, settings: Settings, person: str) -> Iterator[str]:
    """Yield what the settings of `validation` mean for the figures."""
    if settings.time:
        share = f"{100 * settings.validation_fraction:g}% of its rows"
        if person:
            yield (
                f"Each edge holds out the values of {person} that begin last in {settings.time}, about "
                f"{share}{', or its latest rows if they begin together' if schema.split else ''}."
            )
        else:
            yield f"Each edge holds out the latest {share}, by {settings.time}."
    if settings.folds:
        yield (
            f"Each edge holds out fold {settings.fold} of the folds 0 to {settings.folds - 1}, regardless of "
            "validation-fraction. A sweep over fold gives the mean over the folds."
        )
    if schema.threshold:
        yield "The model predicts {} from a probability of {:g}.".format(*schema.threshold)


def _warn_of_dates(schema: Schema, settings: Settings) -> Iterator[str]:
    """Apps of earlier releases have no setting `time`, so the advice is a new project."""
    if settings.time or settings.has_no_time or not schema.dates:
        return
    names = list(schema.dates)
    subject = f"{sentences.listed(names, 3)} {'are dates' if names[1:] else 'is a date'}"
    column = "COLUMN" if names[1:] else shlex.quote(names[0])
    yield (
        f"{subject}, and rows are held out at random. If the rows are readings over time, the figures are "
        "too good, because the model is tested between times that it has seen. To hold out the latest rows, "
        f"create the project with `hanse new --time {column}`."
    )


def warn_of_withholding(
    use: dict[str, Any], schema: Schema, flags_by_edge: Mapping[str, Sequence[Any]]
) -> None:
    """Add to `document` which edge withholds what. flags_by_edge: see `training.read_flags`."""
    for edge, flags in sorted(flags_by_edge.items()):
        for sentence in describe_withheld(schema, flags):
            if (warning := f"At {edge}, {sentence}") not in use["warnings"]:
                use["warnings"].append(warning)


def name_absent_edges(
    use: dict[str, Any],
    flags_by_edge: Mapping[str, Sequence[Any]],
    causes: Mapping[str, training.Cause] | None = None,
) -> None:
    """Add to `document` which edges have added no row, why, and what includes them.

    flags_by_edge: empty for an edge without an update. causes: by edge that stays out.
    """
    silent = [edge for edge, flags in flags_by_edge.items() if not flags]
    known_causes = {
        edge: (causes or {}).get(edge, training.Cause.TOO_FEW_PERSONS)
        for edge, flags in flags_by_edge.items()
        if list(flags) == [training.STAYS_OUT]
    }
    use["without"] = sorted([*silent, *known_causes])
    warnings = []
    for cause in sorted(set(known_causes.values())):
        edges = sorted(edge for edge in known_causes if known_causes[edge] is cause)
        explanation = explain_absence([cause], len(flags_by_edge))
        warnings.append(
            f"The model is without {sentences.listed(edges)}: {explanation}. Without them, it may be biased."
        )
    warnings += [
        f"The model is without {edge}: it has sent no update. If it has refused, its client's log says why."
        for edge in sorted(silent)
    ]
    use["warnings"][:0] = warnings
    if known_causes:
        use["without_reason"] = explain_absence(known_causes.values(), len(flags_by_edge))


def describe_refusal(causes: Mapping[str, training.Cause], edge_count: int) -> str:
    """Return why a training that allows no dropouts ends. causes: by edge that stays out."""
    return (
        f"the model would be without {sentences.listed(sorted(causes))}, because "
        f"{explain_absence(causes.values(), edge_count)}. To accept a model that may be biased, set "
        "spec.round.minimumFraction"
    )


def explain_absence(causes: Iterable[training.Cause], edge_count: int) -> str:
    """Return why some edges stay out, and the one flag or setting that includes them all."""
    different = sorted(set(causes))
    if different == [training.Cause.RARE_CLASS] and edge_count >= gate_terms.MINIMUM_MEMBERS:
        step = "have the owners demand secure aggregation, as `hanse simulate --masks` does"
    elif different == [training.Cause.UNNAMED_CLASS]:
        step = "merge that class into another with `values` in training.yaml"
    else:
        step = "have the owner set `disclosure: {minimumPersons: 1}` in the dataset"
        if training.Cause.SET_APART in different:
            step = (
                f"list the columns that nearly determine the label or each other in `ignore`, or else {step}"
            )
    return f"{', or '.join(blending.EXPLANATIONS[cause] for cause in different)}; to include all rows, {step}"


def warn_of_falling_loss(use: dict[str, Any], losses: Sequence[float]) -> None:
    """Add to `document` that the rounds were too few, if they were. losses: after each round."""
    if len(losses) < 2 or not losses[-1] < (1 - _FALLING_SHARE) * losses[-2]:
        return
    use["warnings"].append(
        f"The loss still fell by {1 - losses[-1] / losses[-2]:.0%} in the last round, so the rounds were too "
        "few for the best model. Raise num-server-rounds in training.yaml."
    )


def note_joined_scores(use: dict[str, Any]) -> None:
    """Add to `document` why the AUC is approximate."""
    note = (
        "An edge joins scores that too few persons share. With few held-out rows, the AUC is then nearer "
        "to 0.5."
    )
    if note not in use["notes"]:
        use["notes"].append(note)


def describe_withheld(schema: Schema, flags: Sequence[Any]) -> Iterator[str]:
    """Yield what an edge that takes part has changed. flags: its `Division.withheld`."""
    if not flags or flags[0] == training.STAYS_OUT:
        return
    if flags[0] & training.DROPS_ROWS:
        yield withheld_data.DROPPED_ROWS
    if flags[0] & training.HOLDS_OUT_NOBODY:
        yield (
            "no row is held out, because too few persons would remain to train on. The metrics are without "
            "this edge. If a rare class is the cause, merge it with values, or try `hanse simulate --masks`."
        )
    if flags[0] & training.HAS_SMALL_FOLD:
        yield (
            "no row is held out in any fold, because one fold has too few persons, or too few of a class. "
            "The metrics are without this edge. Lower folds, or for a rare class try "
            "`hanse simulate --masks`."
        )
    if flags[0] & training.AVERAGES_LABELS:
        yield withheld_data.AVERAGED_LABELS
    if flags[0] & training.LACKS_TIMES:
        yield "rows without a time are left out, because they could be later than the held-out ones."
    input_flags = list(zip(schema.inputs, flags[1:], strict=False))
    if names := [name for name, flag in input_flags if flag == training.HIDES_COLUMN]:
        yield f"all cells of {sentences.listed(names)} {withheld_data.HIDDEN_COLUMNS}"
    if names := [name for name, flag in input_flags if flag not in (0, training.HIDES_COLUMN)]:
        yield f"some cells of {sentences.listed(names)} {withheld_data.HIDDEN_CELLS}"


def write(use: dict[str, Any]) -> None:
    Path(data_use.FILE).write_text(json.dumps(use, indent=1), "utf-8")


def write_table(name: str, rows: Iterable[Sequence[object]]) -> None:
    """Write a CSV file in which no text is a spreadsheet's formula."""
    with Path(name).open("w", encoding="utf-8", newline="") as stream:
        csv.writer(stream, lineterminator="\n").writerows(map(untrusted_text.cell, row) for row in rows)


def for_log(table: reading.Table, schema: Schema) -> Iterator[str]:
    """Yield lines for the log of an edge. They name no other files than a summary does."""
    yield from table_files.lines(table.describe_files())
    names = filter(table.limits.may_name, table.columns)
    if others := [name for name in names if name not in (*schema.inputs, table.label)]:
        yield f"columns that the model does not use: {', '.join(others)}"
    if missing := [name for name in schema.inputs if name not in table.columns]:
        yield f"columns of the model that no table has, and that count as missing: {', '.join(missing)}"
    plain = [name for name in schema.numbers if name not in schema.units]
    if wordy := [
        name for name in plain if np.isnan(schema.numbers_in(table, name)[~table[name].is_gap]).any()
    ]:
        yield f"columns of numbers with texts, which count as missing: {', '.join(wordy)}"


def _kind(schema: Schema, name: str) -> str:
    if name in schema.numbers:
        return f"numbers in {schema.units[name]}" if name in schema.units else "numbers"
    if name in schema.cycles:
        return "weekday and time of day, without the trend"
    return "categories" if name in schema.texts else "dates"
