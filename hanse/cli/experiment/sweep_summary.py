"""The end of `hanse simulate --sweep`: a table with the best run first, and what to do next."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path

import typer

from federation.api.reasons import TrainingPhase
from hanse.cli.common import output
from hanse.display import tables
from hanse.results import selection
from hanse.session import suggestions
from hanse.session.session import Session
from hanse.simulation import seed_groups, sweeps


def show(session: Session, sweep: sweeps.Sweep, form: output.Output) -> None:
    """Print the result, and end the command unless all runs have completed."""
    ranking, picture = sweep.ranking, None if sweep.is_interrupted else sweep.draw()
    if form.is_document:
        best, metric = sweep.best, selection.main_metric(ranking)
        direction = selection.direction(ranking, metric) if metric else None
        selection.note_direction(session, ranking, metric, f"use: {_other_order(sweep, metric)}")
        document = {
            "tag": sweep.tag,
            "metric": metric,
            "mode": direction.mode if direction else None,
            "modeSource": direction.source if direction else None,
            "best": best.run if best else None,
            "picture": str(picture) if picture else None,
            "groups": [group.document() for group in sweep.groups],
            "runs": [record.document() for record in ranking],
        }
        output.show(form, document)
    elif ranking:
        metrics = dict.fromkeys(name for record in ranking for name in record.main_metrics)
        columns = [*selection.setting_columns(ranking, sweep.settings), *metrics, "state", "run"]
        rows = [[selection.cell(record, column) for column in columns] for record in ranking]
        typer.echo(f"\n{tables.table([tables.plain(column.upper()) for column in columns], rows)}\n")
        if groups := sweep.groups:
            typer.echo(f"{_table_of_means(groups, selection.main_metric(ranking))}\n")
        for label, text in (*sweeps.problems(ranking), *_next_steps(sweep, picture)):
            typer.echo(f"{label:<13}{tables.plain(text)}")
    if sweep.is_interrupted:
        raise sweeps.interruption(sweep)
    if any(record.state != TrainingPhase.COMPLETED for record in ranking):
        raise typer.Exit(output.FAILED)


def _table_of_means(groups: Sequence[seed_groups.Group], metric: str) -> str:
    def cell(number: float | None) -> str:
        return "" if number is None else f"{number:.4g}"

    columns = [*groups[0].settings, f"mean {metric}", "deviation", "seeds"]
    rows = [
        [
            *group.settings.values(),
            cell(group.mean),
            cell(group.deviation),
            f"{len(group.values)} of {len(group.outcomes)}",
        ]
        for group in groups
    ]
    return tables.table([tables.plain(column.upper()) for column in columns], rows)


def _next_steps(sweep: sweeps.Sweep, picture: Path | None) -> Iterator[tuple[str, str]]:
    ranking = sweep.ranking
    metric = selection.main_metric(ranking)
    if (best := sweep.best) and (direction := selection.direction(ranking, metric)):
        groups, extreme = sweep.groups, "highest" if direction.is_maximised else "lowest"
        if not groups:
            yield "best", f"{best.notes.name} has the {extreme} {metric}"
        elif len(groups) > 1:
            yield "best", f"{groups[0].label} has the {extreme} mean of {metric} over the seeds"
        else:
            yield "best", "none, because the runs differ only in their seeds"
        yield "direction", direction.sentence()
        if not direction.is_known:
            yield "if not", _other_order(sweep, metric)
        yield "its results", str(best.directory)
        yield "its report", suggestions.command("report", shlex.quote(best.run))
    if picture:
        yield "picture", str(picture)
    yield "next", suggestions.command("runs", "list", "--tag", sweep.tag)
    completed = [record.run for record in ranking if record.can_be_best]
    if len(completed) > 1:
        yield "or", suggestions.command("runs", "compare", *map(shlex.quote, completed[:2]))


def _other_order(sweep: sweeps.Sweep, metric: str) -> str:
    return suggestions.command("runs", "list", "--tag", sweep.tag, "--sort", shlex.quote(metric), "--reverse")
