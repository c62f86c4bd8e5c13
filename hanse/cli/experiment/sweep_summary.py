"""The end of a sweep: a table with the best run first, and what to do next."""

from __future__ import annotations

import shlex
from collections.abc import Iterator

import typer

from federation.api.statuses.reasons import TrainingPhase
from hanse.cli.common import output
from hanse.common.display import tables
from hanse.common.session import suggestions
from hanse.common.session.session import Session
from hanse.results import rankings, selection
from hanse.simulation import sweep_files, sweep_results, undeclared_records


def show(session: Session, sweep: sweep_results.Results, form: output.Output) -> None:
    """Print the result, and fail unless some runs have completed and all others have diverged."""
    ranking, ended = sweep.ranking, sweep.sorted_runs
    has_files = sweep.is_simulated and not sweep.interruption
    picture = sweep_files.draw(session, sweep.tag, ranking) if has_files else None
    table_files = sweep_files.write_tables(session, sweep.tag, ranking) if has_files else []
    if form.is_document:
        selection.note_direction(
            session, ended, ranking.metric, f"use: {_other_order(sweep, ranking.metric)}"
        )
        document = {
            "tag": sweep.tag,
            "metric": ranking.metric,
            "mode": ranking.direction.mode if ranking.direction else None,
            "modeSource": ranking.direction.source if ranking.direction else None,
            "best": sweep.best.run if sweep.best else None,
            "picture": str(picture) if picture else None,
            "tables": list(map(str, table_files)),
            "groups": [group.document() for group in ranking.groups] if _has_groups(ranking) else [],
            "notRanked": dict(ranking.incomparable),
            "runs": [record.document() for record in ended],
        }
        output.show(form, document)
    elif ended:
        _print_tables(sweep)
        files = [("table", str(path)) for path in table_files] + (
            [("picture", str(picture))] if picture else []
        )
        for label, text in (
            *sweep_results.problems(sweep),
            *_describe_best(sweep),
            *files,
            *_next_steps(sweep),
        ):
            typer.echo(f"{label:<13}{tables.plain(text)}")
    if undeclared := sorted({name for record in ended for name in record.report.undeclaredRecords}):
        session.note(f"{undeclared_records.describe(undeclared)}.")
    if sweep.interruption:
        raise sweep.interruption
    failed = [record for record in ended if record.state != TrainingPhase.COMPLETED]
    if len(failed) == len(ended) or not all(record.diverged for record in failed):
        raise typer.Exit(output.FAILED)


def _has_groups(ranking: rankings.Ranking) -> bool:
    return bool(ranking.metric) and (ranking.has_seeds or len(ranking.partitions) > 1)


def _print_tables(sweep: sweep_results.Results) -> None:
    ended = sweep.sorted_runs
    metrics = dict.fromkeys(name for record in ended for name in record.main_metrics)
    if sweep.ranking.varies_threshold:
        metrics |= dict.fromkeys(("sensitivity", "specificity"))
    columns = [*selection.setting_columns(ended, sweep.settings), *metrics, "state", "run"]
    rows = [[selection.labelled_cell(record, column) for column in columns] for record in ended]
    typer.echo(f"\n{tables.table([tables.plain(column.upper()) for column in columns], rows)}\n")
    if sweep.ranking.metric:
        typer.echo(tables.plain(sweep_files.describe_table(sweep.ranking)))
    if _has_groups(sweep.ranking):
        header, *means = sweep_files.build_table(sweep.ranking)
        typer.echo(f"{tables.table([tables.plain(column.upper()) for column in header], means)}\n")


def _describe_best(sweep: sweep_results.Results) -> Iterator[tuple[str, str]]:
    ranking = sweep.ranking
    if not ranking.winners or ranking.direction is None:
        return
    extreme = "highest" if ranking.is_maximised else "lowest"
    for group in ranking.winners:
        place = f" with {rankings.format_settings(group.partition)}" if group.partition else ""
        if not ranking.has_seeds:
            yield "best", f"{group.runs[0].notes.name} has the {extreme} {ranking.metric}{place}"
        elif len(ranking.partitions[group.partition]) > 1:
            method = rankings.format_settings(group.settings)
            if any(rival.values and not rival.is_complete for rival in ranking.partitions[group.partition]):
                place += f", among the settings for which each {ranking.repetition} counts"
            yield (
                "best",
                f"{method} has the {extreme} mean of {ranking.metric} over the {ranking.repetition}s{place}",
            )
        else:
            yield "best", f"none, because the runs{place} differ only in their {ranking.repetition}s"
    yield "direction", ranking.direction.sentence()
    if not ranking.direction.is_known:
        yield "if not", _other_order(sweep, ranking.metric)
    if best := sweep.best:
        if best.directory:
            yield "its results", str(best.directory)
        yield "its report", suggestions.command("report", shlex.quote(best.run))


def _next_steps(sweep: sweep_results.Results) -> Iterator[tuple[str, str]]:
    completed = [record.run for record in sweep.sorted_runs if record.can_be_best]
    if not sweep.is_simulated:
        if completed:
            yield "next", suggestions.command("models", "fetch", completed[0])
        return
    yield "next", suggestions.command("runs", "list", "--tag", sweep.tag)
    if len(completed) > 1:
        yield "or", suggestions.command("runs", "compare", *map(shlex.quote, completed[:2]))


def _other_order(sweep: sweep_results.Results, metric: str) -> str:
    runs = ("--tag", sweep.tag) if sweep.is_simulated else ("-n", sweep.tag.partition("/")[0])
    return suggestions.command("runs", "list", *runs, "--sort", shlex.quote(metric), "--reverse")
