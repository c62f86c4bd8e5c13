"""Writes the result of a sweep beside its runs: a table as CSV and as Markdown, and a picture."""

from __future__ import annotations

import csv
import dataclasses
import io
import math
import re
import statistics
from pathlib import Path

from coordinator.models.runs import Record
from federation.api import sentences
from federation.api.statuses.reasons import TrainingPhase
from federation.api.text import untrusted_text
from hanse.common.display import sweep_picture, tables
from hanse.common.session.session import Session
from hanse.results import earlier_runs, rankings

_PHASES = {
    "Evaluate": "the clients' evaluation",
    "ServerEvaluate": "the server's evaluation",
    "Train": "the clients' training",
    "Query": "the clients' queries",
}


def build_table(ranking: rankings.Ranking) -> list[list[str]]:
    """Return a header, and a row for each method with a cell for each partition."""
    cells: dict[rankings.Settings, dict[rankings.Settings, str]] = {}
    for group in ranking.groups:
        cells.setdefault(group.settings, {})[group.partition] = _format_cell(group)
    titles = [rankings.format_settings(partition) or ranking.metric for partition in ranking.partitions]
    rows = [
        [*dict(settings).values(), *(row.get(partition, "") for partition in ranking.partitions)]
        for settings, row in cells.items()
    ]
    return [[*dict(ranking.groups[0].settings), *titles], *rows]


def describe_table(ranking: rankings.Ranking) -> str:
    """Return the caption: the metric, who has measured it in which round, and what a cell has."""
    runs = ranking.counted_runs
    phases = sorted({_PHASES.get(record.phase, record.phase) for record in runs})
    rounds = sorted(set(map(_describe_round, runs)))
    source = f" from {' or '.join(phases)} in {' or '.join(rounds)}" if runs else ""
    cell = (
        f"mean ± standard deviation (number of {ranking.repetition}s)"
        if ranking.has_seeds
        else "one run each"
    )
    return f"{ranking.metric}{source}: {cell}"


def _describe_round(record: Record) -> str:
    if record.training.deciding_metric:
        return f"the best round by {record.training.deciding_metric}"
    return "the last round" if record.measured_round == record.rounds else f"round {record.measured_round}"


def list_notes(ranking: rankings.Ranking) -> list[str]:
    """Return the sentences below the table's caption."""
    notes = [*ranking.describe_caveats(), *(f"Not ranked: {text}" for text in ranking.describe_left_out())]
    for record in (record for group in ranking.groups for record in group.runs if not record.can_be_best):
        notes.append(f"Not ranked: {record.notes.name or record.run} has the state {record.shown_state}")
    return notes


def write_tables(session: Session, tag: str, ranking: rankings.Ranking) -> list[Path]:
    """Write the Markdown and the CSV file, and return them; none without a metric."""
    if not ranking.metric:
        return []
    paths = [(earlier_runs.RUNS / f"{tag}.{suffix}").resolve() for suffix in ("md", "csv")]
    try:
        for path, text in zip(paths, (format_markdown(ranking), format_csv(ranking)), strict=True):
            path.write_text(text, "utf-8")
    except OSError as error:
        session.note(f"{error.filename} could not be written: {error.strerror}")
        return []
    return paths


def format_markdown(ranking: rankings.Ranking) -> str:
    header, *rows = ([_escape(cell) for cell in row] for row in build_table(ranking))
    lines = [f"| {' | '.join(row)} |" for row in (header, ["---"] * len(header), *rows)]
    notes = [describe_table(ranking), *list_notes(ranking)]
    return "\n\n".join(["\n".join(lines), *map(_escape, notes)]) + "\n"


def format_csv(ranking: rankings.Ranking) -> str:
    """Return one row for each method and partition: the ranked metric, and then each metric of each phase."""
    first, buffer = ranking.groups[0], io.StringIO()
    metrics = {record.run: _name_by_phase(record) for record in ranking.counted_runs}
    names = sorted({name for values in metrics.values() for name in values})
    rows: list[list[object]] = [[*dict(first.partition + first.settings), "metric", "mean", "std", "seeds"]]
    rows[0] += [f"{name}.{statistic}" for name in names for statistic in ("mean", "std")]
    for group in ranking.groups:
        settings = dict(group.partition + group.settings).values()
        rows.append([*settings, ranking.metric, group.mean, group.deviation, len(group.values)])
        for name in names:
            values = {run: metrics[run].get(name, math.nan) for run in group.values}
            # A mean over only some of the seeds would look like the others.
            measured = dataclasses.replace(
                group, values=values if all(map(math.isfinite, values.values())) else {}
            )
            rows[-1] += [measured.mean, measured.deviation]
    csv.writer(buffer, lineterminator="\n").writerows(map(untrusted_text.cell, row) for row in rows)
    return buffer.getvalue()


def _name_by_phase(record: Record) -> dict[str, float]:
    return {
        name if name.partition(".")[0] in _PHASES else f"{record.phase}.{name}": value
        for name, value in record.metrics.items()
    }


def draw(session: Session, tag: str, ranking: rankings.Ranking) -> Path | None:
    """Draw the ranked metric. Return the file; None if no run has it, or if drawing fails."""
    lines = _list_lines(ranking)
    if not lines:
        return None
    file = (earlier_runs.RUNS / f"{tag}.png").resolve()
    title = f"{ranking.groups[0].runs[0].training.full_name}, {tag}"
    if ranking.incomparable:
        title += f" (runs that are not comparable, and left out: {len(ranking.incomparable)})"
    try:
        if ranking.has_seeds or len(ranking.partitions) > 1:
            panels = {
                rankings.format_settings(partition): [build_band(group, ranking.metric) for group in groups]
                for partition, groups in ranking.partitions.items()
            }
            sweep_picture.draw_bands(file, title, ranking.metric, panels)
        else:
            sweep_picture.draw(file, title, ranking.metric, lines)
    except Exception as error:  # matplotlib raises many kinds of errors, such as for very large numbers
        session.note(f"{file.name} could not be drawn: {error}")
        return None
    return file


def _format_cell(group: rankings.Group) -> str:
    if group.mean is None:
        return "no result"
    if group.seeds == 1:
        return sentences.number(group.mean)
    deviation = "" if group.deviation is None else f" ± {group.deviation:.{_count_decimals(group.mean)}f}"
    seeds = str(group.seeds) if group.is_complete else f"{len(group.values)} of {group.seeds}"
    return f"{group.mean:.{_count_decimals(group.mean)}f}{deviation} ({seeds})"


def _count_decimals(mean: float) -> int:
    """Return the decimals that give a mean four significant digits. Its deviation gets the same."""
    return max(3 - math.floor(math.log10(abs(mean))), 0) if mean else 3


def _escape(text: str) -> str:
    return re.sub(r"([\\`*_<>\[\]|&])", r"\\\1", tables.plain(text))


def _read_curve(record: Record, metric: str) -> dict[int, float]:
    """Return a run's finite values by round."""
    entries = (entry for entry in record.report.metrics if entry["phase"] == record.phase)
    values = {entry["round"]: entry["values"].get(metric) for entry in entries}
    return {
        number: value
        for number, value in sorted(values.items())
        if value is not None and math.isfinite(value)
    }


def _list_lines(ranking: rankings.Ranking) -> list[sweep_picture.Line]:
    lines = []
    for group in ranking.groups:
        for record in group.runs:
            if ranking.metric not in record.metrics or record.run in ranking.incomparable:
                continue
            label = rankings.format_settings(group.settings)
            if record.shown_state != TrainingPhase.COMPLETED:
                label += f" ({record.shown_state})"
            points = list(_read_curve(record, ranking.metric).items())
            lines.append(
                sweep_picture.Line(label, points, record.metrics[ranking.metric], bool(record.diverged))
            )
    return lines


def build_band(group: rankings.Group, metric: str) -> sweep_picture.Band:
    """Return the mean curve, in the rounds that all its seeds have measured."""
    curves = [_read_curve(record, metric) for record in group.counted_runs]
    rounds = sorted(set.intersection(*map(set, curves))) if curves else []
    samples = [[curve[number] for curve in curves] for number in rounds]
    return sweep_picture.Band(
        label=rankings.format_settings(group.settings) or "all runs",
        result=_format_cell(group),
        rounds=rounds,
        means=[statistics.fmean(sample) for sample in samples],
        deviations=[statistics.stdev(sample) if len(sample) > 1 else 0.0 for sample in samples],
    )
